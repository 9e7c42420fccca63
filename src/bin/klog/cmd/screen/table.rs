//! Scrolls and draws tables whose columns are sized to their contents.

use std::cell::Cell;
use std::ops::Range;

use crossterm::event::KeyCode;
use klog::internal::types::visible;
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::Line;
use ratatui::widgets::{Row, Table};
use unicode_width::UnicodeWidthStr as _;

use super::take_bottom;
use super::text::elide;

/// The cells between two columns.
pub const SPACING: usize = 2;

/// A table with names in its first column. A column that does not fit is omitted or visibly elided,
/// because a truncated number reads as a different number.
pub struct NameTable<'a> {
    pub headers: &'a [&'a str],
    pub header_style: Style,
    pub rows: Vec<(Vec<String>, Style)>,
    pub selected: Option<usize>,
    pub scroll: &'a Scroll,
}

impl NameTable<'_> {
    pub fn draw(self, frame: &mut Frame<'_>, mut area: Rect) {
        let all_count = self.rows.len();
        let space = usize::from(area.height.saturating_sub(1));
        let page_len = if all_count <= space { space } else { space.saturating_sub(1) };
        let window = self.scroll.window(all_count, page_len, self.selected);
        let more_count = all_count - window.len();
        if more_count > 0 && space > 0 {
            let text = match window.start {
                0 => format!("… and {more_count} more"),
                above => format!("… {above} above, {} below", more_count - above),
            };
            frame.render_widget(Line::styled(text, Style::new().dim()), take_bottom(&mut area, 1));
        }

        let headers = self.headers.iter().map(|header| header.to_uppercase());
        let mut rows = vec![(Vec::from_iter(headers), self.header_style)];
        for index in window {
            let (cells, style) = &self.rows[index];
            let style = if self.selected == Some(index) { style.reversed() } else { *style };
            rows.push((cells.iter().map(|cell| visible(cell)).collect(), style));
        }
        let column_width = |column: usize| {
            let cells = rows.iter().filter_map(|(cells, _)| cells.get(column));
            cells.map(|cell| cell.width()).max().unwrap_or(0)
        };
        let ideal: Vec<usize> = (0..self.headers.len()).map(column_width).collect();
        let widths = fit_columns(&ideal, area.width.into());
        let rows = rows.iter().map(|(cells, style)| {
            let cells = cells.iter().zip(&widths).map(|(cell, width)| elide(cell, *width));
            Row::new(cells).style(*style)
        });
        frame.render_widget(with_widths(rows.collect(), &widths), area);
    }
}

/// Returns a table with fixed column widths.
pub fn with_widths<'a>(rows: Vec<Row<'a>>, widths: &[usize]) -> Table<'a> {
    let widths = widths.iter().map(|width| u16::try_from(*width).unwrap_or(u16::MAX));
    Table::new(rows, widths).column_spacing(SPACING as u16)
}

/// A scroll position. Drawing updates it, because only then is the height known.
#[derive(Clone, Debug, Default)]
pub struct Scroll {
    first: Cell<usize>,
    page_len: Cell<usize>,
}

impl Scroll {
    /// Returns the visible rows, which include `selected`.
    pub fn window(
        &self,
        rows_count: usize,
        page_len: usize,
        selected: Option<usize>,
    ) -> Range<usize> {
        let mut first = self.first.get();
        if let Some(selected) = selected {
            first = first.min(selected).max((selected + 1).saturating_sub(page_len));
        }
        first = first.min(rows_count.saturating_sub(page_len));
        self.first.set(first);
        self.page_len.set(page_len);
        first..rows_count.min(first + page_len)
    }

    pub fn first(&self) -> usize {
        self.first.get()
    }

    pub fn set_first(&self, first: usize) {
        self.first.set(first);
    }

    /// Returns the number of rows that fitted at the last draw.
    pub fn page_len(&self) -> usize {
        self.page_len.get()
    }

    /// Scrolls by an arrow or paging key. Returns false for other keys.
    pub fn handle(&self, key: KeyCode) -> bool {
        let Some(first) = self.row_after(key, self.first.get()) else { return false };
        self.first.set(first);
        true
    }

    /// Returns where an arrow or paging key leads from `row`. It may be past the last row.
    pub fn row_after(&self, key: KeyCode, row: usize) -> Option<usize> {
        Some(match key {
            KeyCode::Up => row.saturating_sub(1),
            KeyCode::Down => row.saturating_add(1),
            KeyCode::PageUp => row.saturating_sub(self.page_len.get()),
            KeyCode::PageDown => row.saturating_add(self.page_len.get()),
            KeyCode::Home => 0,
            KeyCode::End => usize::MAX,
            _ => return None,
        })
    }
}

/// Returns the widths of the columns that fit. The first column, with the names, shrinks to at
/// least half of `space`. The last takes what remains.
fn fit_columns(ideal: &[usize], space: usize) -> Vec<usize> {
    /// A narrower last column would be useless.
    const LAST_MIN: usize = 8;
    let Some((names, others)) = ideal.split_first() else { return Vec::new() };
    let others_width: usize = others.iter().map(|width| SPACING + width).sum();
    let first = space.saturating_sub(others_width).max(space / 2).min(*names);
    let mut widths = vec![first];
    let mut remaining = space - first;
    for (index, width) in others.iter().enumerate() {
        remaining = remaining.saturating_sub(SPACING);
        if *width > remaining {
            if index + 1 == others.len() && remaining >= LAST_MIN {
                widths.push(remaining);
            }
            break;
        }
        widths.push(*width);
        remaining -= width;
    }
    widths
}
