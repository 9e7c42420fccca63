//! The scroll positions, name filter and help page of `klog top`, and the keys that change them.

use std::cell::Cell;
use std::ops::Range;

use crossterm::event::{Event, KeyCode, KeyEventKind, KeyModifiers};

pub const HELP: &str = "\
n, t, g      move the focus to nodes, topics or groups
↑, ↓         select a node, or scroll the focused table
PgUp, PgDn   scroll by a page
Home, End    scroll to the first or last row
/            filter topics and groups by name; Enter confirms
Esc          clear the filter
q, Ctrl-C    quit

In a local cluster:
0-9          select a node
k, x, s      kill it, stop it gracefully, start it
p, r         pause it, resume it
i, h         isolate it, heal all network faults

Press any key to return.";

/// The table that the arrow keys move in.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Focus {
    #[default]
    Nodes,
    Topics,
    Groups,
}

#[derive(Clone, Debug, Default)]
pub struct View {
    pub focus: Focus,
    pub topics: Scroll,
    pub groups: Scroll,
    pub filter: String,
    pub is_editing_filter: bool,
    pub shows_help: bool,
}

/// A table's scroll position. Drawing updates it, because only then is the table's height known.
#[derive(Clone, Debug, Default)]
pub struct Scroll {
    first: Cell<usize>,
    page_len: Cell<usize>,
}

impl Scroll {
    /// Returns the visible rows.
    pub fn window(&self, rows_count: usize, page_len: usize) -> Range<usize> {
        self.page_len.set(page_len);
        self.first.update(|first| first.min(rows_count.saturating_sub(page_len)));
        self.first.get()..rows_count.min(self.first.get() + page_len)
    }
}

impl View {
    /// Returns whether the name contains the filter, ignoring case.
    pub fn shows(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// Returns whether the event was handled. The help page and the filter prompt take every
    /// letter, so that none acts on a node.
    pub fn handle(&mut self, event: &Event, can_select_nodes: bool) -> bool {
        let code = match event {
            Event::Paste(text) if self.is_editing_filter => {
                self.filter.push_str(text.trim());
                return true;
            }
            Event::Key(key)
                if key.kind != KeyEventKind::Release
                    && (key.modifiers - KeyModifiers::SHIFT).is_empty() =>
            {
                key.code
            }
            _ => return false,
        };

        let Scroll { first, page_len } =
            if self.focus == Focus::Groups { &self.groups } else { &self.topics };
        match code {
            _ if self.shows_help => self.shows_help = false,
            KeyCode::Char(letter) if self.is_editing_filter => self.filter.push(letter),
            KeyCode::Backspace if self.is_editing_filter => {
                self.filter.pop();
            }
            KeyCode::Enter => self.is_editing_filter = false,
            KeyCode::Esc | KeyCode::Char('/') => {
                *self = View {
                    focus: self.focus,
                    is_editing_filter: code != KeyCode::Esc,
                    ..View::default()
                }
            }
            KeyCode::Char('?') => self.shows_help = true,
            KeyCode::Char('n') => self.focus = Focus::Nodes,
            KeyCode::Char('t') => self.focus = Focus::Topics,
            KeyCode::Char('g') => self.focus = Focus::Groups,
            KeyCode::Up | KeyCode::Down if can_select_nodes && self.focus == Focus::Nodes => {
                return false;
            }
            KeyCode::Up => first.update(|row| row.saturating_sub(1)),
            KeyCode::Down => first.update(|row| row.saturating_add(1)),
            KeyCode::PageUp => first.update(|row| row.saturating_sub(page_len.get())),
            KeyCode::PageDown => first.update(|row| row.saturating_add(page_len.get())),
            KeyCode::Home => first.set(0),
            KeyCode::End => first.set(usize::MAX),
            _ => return false,
        }
        true
    }
}
