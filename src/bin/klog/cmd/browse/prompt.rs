//! Edits one line of text.

use crossterm::event::KeyCode;
use klog::internal::types::visible;
use ratatui::style::Style;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthChar as _;

use crate::cmd::screen::Input;

const TEXT_BYTES_MAX: usize = 4096;

/// A line of text with a cursor. It holds only characters that are safe to draw.
#[derive(Default)]
pub struct LineEditor {
    before_cursor: String,
    after_cursor: String,
}

impl LineEditor {
    pub fn new(text: &str) -> LineEditor {
        LineEditor { before_cursor: text.to_owned(), after_cursor: String::new() }
    }

    pub fn text(&self) -> String {
        format!("{}{}", self.before_cursor, self.after_cursor)
    }

    /// Applies an editing key, and ignores any other input.
    pub fn handle(&mut self, input: &Input) {
        match input {
            Input::Key(KeyCode::Char(letter)) => self.insert(*letter),
            Input::Paste(text) => {
                for letter in text.trim().chars() {
                    self.insert(if letter.is_whitespace() { ' ' } else { letter });
                }
            }
            Input::Key(KeyCode::Backspace) => {
                self.before_cursor.pop();
            }
            Input::Key(KeyCode::Delete) => {
                self.pop_after_cursor();
            }
            Input::Key(KeyCode::Left) => {
                if let Some(letter) = self.before_cursor.pop() {
                    self.after_cursor.insert(0, letter);
                }
            }
            Input::Key(KeyCode::Right) => {
                let letter = self.pop_after_cursor();
                self.before_cursor.extend(letter);
            }
            Input::Key(KeyCode::Home) | Input::Control('a') => {
                self.after_cursor = self.text();
                self.before_cursor.clear();
            }
            Input::Key(KeyCode::End) | Input::Control('e') => *self = LineEditor::new(&self.text()),
            Input::Control('u') => self.before_cursor.clear(),
            Input::Control('k') => self.after_cursor.clear(),
            Input::Control('w') => {
                let kept = self.before_cursor.trim_end().trim_end_matches(|letter| letter != ' ');
                self.before_cursor.truncate(kept.len());
            }
            Input::Key(_) | Input::Control(_) | Input::Redraw | Input::Quit => {}
        }
    }

    fn insert(&mut self, letter: char) {
        let text = letter.to_string();
        let has_space = self.before_cursor.len() + self.after_cursor.len() < TEXT_BYTES_MAX;
        if has_space && visible(&text) == text {
            self.before_cursor.push(letter);
        }
    }

    fn pop_after_cursor(&mut self) -> Option<char> {
        if self.after_cursor.is_empty() { None } else { Some(self.after_cursor.remove(0)) }
    }

    /// Returns `label` and the text, scrolled so that the cursor is within `width` cells.
    pub fn line(&self, label: &str, width: usize) -> Line<'static> {
        // The ellipsis and the cursor take up to three cells.
        let space = width.saturating_sub(label.len() + 3);
        let mut used = 0;
        let mut start = self.before_cursor.len();
        for (index, letter) in self.before_cursor.char_indices().rev() {
            used += letter.width().unwrap_or(0);
            if used > space {
                break;
            }
            start = index;
        }
        let mut after = self.after_cursor.chars();
        let at_cursor = after.next().unwrap_or(' ');
        Line::from(vec![
            Span::styled(label.to_owned(), Style::new().bold()),
            Span::raw(if start > 0 { "…" } else { "" }),
            Span::raw(self.before_cursor[start..].to_owned()),
            Span::styled(at_cursor.to_string(), Style::new().reversed()),
            Span::raw(after.as_str().to_owned()),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_at_the_cursor_and_drops_control_characters() {
        let mut editor = LineEditor::new("one twö");
        for (input, expected) in [
            (Input::Key(KeyCode::Left), "one twö"),
            (Input::Paste("a\n\x1b\u{202e}b\n".to_owned()), "one twa bö"),
            (Input::Control('w'), "one twa ö"),
            (Input::Key(KeyCode::Delete), "one twa "),
            (Input::Key(KeyCode::Home), "one twa "),
            (Input::Key(KeyCode::Char('注')), "注one twa "),
            (Input::Key(KeyCode::End), "注one twa "),
        ] {
            editor.handle(&input);
            assert_eq!(editor.text(), expected, "{input:?}");
        }
        assert_eq!(editor.line("/", 8).to_string(), "/…twa  ");
    }
}
