//! Fits text into terminal cells. Whatever is left out is marked.

use klog::internal::types::visible;
use ratatui::buffer::CellWidth as _;
use ratatui::style::Style;
use ratatui::text::{Line, Span};
use unicode_width::UnicodeWidthStr as _;

/// Elides the middle of `text`, because similar names differ at the end as often as at the start.
pub fn elide(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    let head = take_cells(&mut text.chars(), width / 2);
    let tail = take_cells(&mut text.chars().rev(), width.saturating_sub(1) / 2);
    head.chars().chain(['…']).chain(tail.chars().rev()).collect()
}

/// Elides the end of `text`.
pub fn truncate(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.to_owned();
    }
    take_cells(&mut text.chars(), width.saturating_sub(1)) + "…"
}

/// Splits a line into lines of at most `width` cells. No character is lost.
pub fn wrap(line: &Line<'_>, width: usize) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    let mut current = Line::default();
    let mut used = 0;
    for grapheme in line.styled_graphemes(Style::new()) {
        let cells = usize::from(grapheme.symbol.cell_width());
        if used + cells > width && used > 0 {
            lines.push(std::mem::take(&mut current));
            used = 0;
        }
        used += cells;
        match current.spans.last_mut() {
            Some(span) if span.style == grapheme.style => {
                span.content.to_mut().push_str(grapheme.symbol);
            }
            _ => current.push_span(Span::styled(grapheme.symbol.to_owned(), grapheme.style)),
        }
    }
    lines.push(current);
    lines
}

/// Escapes a message, and wraps it between words into at most `lines_max` lines.
pub fn wrap_message(
    text: &str,
    style: Style,
    width: usize,
    lines_max: usize,
) -> Vec<Line<'static>> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split_whitespace().map(visible) {
        let is_last_line = lines.len() >= lines_max;
        match lines.last_mut() {
            Some(line) if is_last_line || line.width() + 1 + word.width() <= width => {
                line.push(' ');
                line.push_str(&word);
            }
            _ => lines.push(word),
        }
    }
    lines.iter().map(|line| Line::styled(truncate(line, width), style)).collect()
}

/// Returns the first characters that fit into `space` terminal cells.
fn take_cells(characters: &mut dyn Iterator<Item = char>, space: usize) -> String {
    let mut used = 0;
    let mut taken = String::new();
    for character in characters {
        used += character.encode_utf8(&mut [0; 4]).width();
        if used > space {
            break;
        }
        taken.push(character);
    }
    taken
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrapping_keeps_every_character_within_the_width() {
        let text = "ab注文❤\u{fe0f}e\u{301}🦀 z";
        for width in 2..16 {
            let lines = wrap(&Line::from(text), width);
            assert!(lines.iter().all(|line| line.width() <= width), "{lines:?}");
            assert_eq!(lines.iter().map(Line::to_string).collect::<String>(), text);
        }
    }

    #[test]
    fn long_message_is_escaped_and_visibly_shortened() {
        let lines = wrap_message("a \x1b b\nccc ddd eee", Style::new(), 8, 2);
        assert_eq!(Vec::from_iter(lines.iter().map(Line::to_string)), [r"a \x1b b", "ccc ddd…"]);
    }
}
