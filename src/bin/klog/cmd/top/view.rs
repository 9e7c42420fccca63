//! The selection, scroll positions, name filter and help page of `klog top`, and the keys that
//! change them.

use crossterm::event::KeyCode;

use super::dashboard::{Dashboard, TopicRow};
use crate::cmd::screen::Input;
use crate::cmd::screen::table::Scroll;

pub const HELP: &str = "\
n, t, g      move the focus to nodes, topics or groups
↑, ↓         select a node or a topic, or scroll the groups
PgUp, PgDn   scroll by a page
Home, End    scroll to the first or last row
Enter        browse the records of the selected topic
v            show or hide the replicas of the selected topic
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

/// The state that the user's keys control.
#[derive(Clone, Debug, Default)]
pub struct View {
    /// True for a local cluster.
    pub has_node_actions: bool,
    /// The selected row of the node table. There is none at first, so that keys meant for the shell
    /// cannot act on a node.
    pub selected_node: Option<usize>,
    /// A name, because the rows are reordered as their rates change. `None` selects the first row.
    pub selected_topic: Option<String>,
    /// The progress or result of the last action.
    pub message: String,
    pub focus: Focus,
    pub topics: Scroll,
    pub groups: Scroll,
    pub filter: String,
    pub is_editing_filter: bool,
    pub shows_help: bool,
    /// The topic whose replicas are shown in place of the groups.
    pub replicas_of: Option<String>,
    /// Whether the replicas were asked for before there was a topic.
    pub awaits_topic: bool,
    /// The rows of that table.
    pub replicas: Vec<Vec<String>>,
}

impl View {
    /// Returns whether the name contains the filter, ignoring case.
    pub fn shows(&self, name: &str) -> bool {
        name.to_lowercase().contains(&self.filter.to_lowercase())
    }

    /// Moves the node selection up. Without a selection, selects the first node.
    pub fn select_previous_node(&mut self) {
        self.selected_node = Some(self.selected_node.map_or(0, |index| index.saturating_sub(1)));
    }

    /// Moves the node selection down. Without a selection, selects the first node.
    pub fn select_next_node(&mut self, dashboard: &Dashboard) {
        let last = dashboard.nodes.len().saturating_sub(1);
        self.selected_node = Some(self.selected_node.map_or(0, |index| last.min(index + 1)));
    }

    /// Selects the node with this id, if there is one.
    pub fn select_node(&mut self, id: i32, dashboard: &Dashboard) {
        if let Some(index) = dashboard.nodes.iter().position(|node| node.id.get() == id) {
            self.selected_node = Some(index);
        }
    }

    pub fn shown_topics<'a>(&self, dashboard: &'a Dashboard) -> impl Iterator<Item = &'a TopicRow> {
        dashboard.topics.iter().filter(|topic| self.shows(&topic.name))
    }

    /// Returns the table that the arrow keys move in. Only the nodes of a local cluster can be
    /// selected.
    pub fn active_table(&self) -> Focus {
        if self.focus == Focus::Nodes && !self.has_node_actions {
            Focus::Topics
        } else {
            self.focus
        }
    }

    /// Returns the highlighted topic and its row.
    pub fn selected_topic<'a>(&self, dashboard: &'a Dashboard) -> Option<(usize, &'a TopicRow)> {
        if self.active_table() != Focus::Topics {
            return None;
        }
        let rows = || self.shown_topics(dashboard).enumerate();
        let named = rows().find(|(_, topic)| self.selected_topic.as_ref() == Some(&topic.name));
        named.or_else(|| rows().next())
    }

    /// Returns whether the input was handled. The help page and the filter prompt take every
    /// letter, so that none acts on a node.
    pub fn handle(&mut self, input: &Input, dashboard: &Dashboard) -> bool {
        let key = match input {
            Input::Paste(text) if self.is_editing_filter => {
                self.filter.push_str(text.trim());
                return true;
            }
            Input::Key(key) => *key,
            Input::Paste(_) | Input::Control(_) | Input::Redraw | Input::Quit => return false,
        };
        match key {
            _ if self.shows_help => self.shows_help = false,
            KeyCode::Char(letter) if self.is_editing_filter => self.filter.push(letter),
            KeyCode::Backspace if self.is_editing_filter => {
                self.filter.pop();
            }
            KeyCode::Enter if self.is_editing_filter => self.is_editing_filter = false,
            KeyCode::Esc | KeyCode::Char('/') => {
                self.filter.clear();
                self.is_editing_filter = key != KeyCode::Esc;
                self.selected_topic = None;
                self.topics.set_first(0);
                self.groups.set_first(0);
            }
            KeyCode::Char('?') => self.shows_help = true,
            KeyCode::Char('v') => self.toggle_replicas(dashboard),
            KeyCode::Char('n') => self.focus = Focus::Nodes,
            KeyCode::Char('t') => self.focus = Focus::Topics,
            KeyCode::Char('g') => self.focus = Focus::Groups,
            KeyCode::Up | KeyCode::Down if self.active_table() == Focus::Nodes => return false,
            _ if self.focus == Focus::Groups => return self.groups.handle(key),
            _ => {
                self.move_topic_selection(key, dashboard);
                return self.topics.handle(key);
            }
        }
        true
    }

    /// Shows the replicas that the user is waiting for, once a topic exists.
    pub fn update(&mut self, dashboard: &Dashboard) {
        if self.awaits_topic && self.shown_topics(dashboard).next().is_some() {
            self.toggle_replicas(dashboard);
        }
    }

    /// Without a selection it shows the first topic, so that the keys can still act on nodes.
    fn toggle_replicas(&mut self, dashboard: &Dashboard) {
        let selected = self.selected_topic(dashboard).map(|(_, topic)| topic);
        let name = selected.or(self.shown_topics(dashboard).next()).map(|topic| topic.name.clone());
        self.awaits_topic = name.is_none() && !self.awaits_topic && self.replicas_of.is_none();
        self.replicas_of = name.filter(|name| self.replicas_of.as_ref() != Some(name));
        self.replicas.clear();
    }

    fn move_topic_selection(&mut self, key: KeyCode, dashboard: &Dashboard) {
        let Some((row, _)) = self.selected_topic(dashboard) else { return };
        let Some(row) = self.topics.row_after(key, row) else { return };
        let topic = self.shown_topics(dashboard).take(row.saturating_add(1)).last();
        self.selected_topic = topic.map(|topic| topic.name.clone());
    }
}
