//! Draws one record: its position, time, key, headers and formatted value.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use klog::internal::tools::read::browse::{Fragment, Payload, Record, Syntax};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::{Block, Borders};

use crate::cmd::screen::table::Scroll;
use crate::cmd::screen::take_bottom;
use crate::cmd::screen::text::{truncate, wrap};

/// The detail pane. It keeps its lines, because a large record is slow to format.
#[derive(Default)]
pub struct Detail {
    pub scroll: Scroll,
    /// The partition, offset and width that `lines` are for.
    formatted: Option<(i32, i64, u16)>,
    lines: Vec<Line<'static>>,
}

impl Detail {
    pub fn draw(&mut self, frame: &mut Frame<'_>, area: Rect, record: &Record, zone: &TimeZone) {
        let time = format_time(record.timestamp, zone, "%F %T%.3f %:z");
        let title = format!("─ partition {}, offset {}, {time} ", record.partition, record.offset);
        let block = Block::new()
            .borders(Borders::TOP)
            .border_style(Style::new().dim())
            .title(truncate(&title, area.width.into()));
        let mut inner = block.inner(area);
        frame.render_widget(block, area);

        let wanted = Some((record.partition, record.offset, inner.width));
        if self.formatted != wanted {
            self.formatted = wanted;
            self.lines =
                lines(record).iter().flat_map(|line| wrap(line, inner.width.into())).collect();
            self.scroll.set_first(0);
        }
        let count = self.lines.len();
        let footer_height = usize::from(count > usize::from(inner.height));
        let footer = take_bottom(&mut inner, footer_height);
        let window = self.scroll.window(count, inner.height.into(), None);
        let position = format!("… lines {}-{} of {count}", window.start + 1, window.end);
        frame.render_widget(Line::styled(position, Style::new().dim()), footer);
        frame.render_widget(Text::from(self.lines[window].to_vec()), inner);
    }
}

fn lines(record: &Record) -> Vec<Line<'static>> {
    let label = |text: &'static str| Span::styled(text, Style::new().bold());
    let mut lines = labelled(vec![label("key    ")], &record.key);
    for (name, value) in &record.headers {
        let prefix = vec![label("header "), span(name.preview()), Span::raw(": ")];
        match value.integer() {
            Some(number) => {
                let note = span((Syntax::Note, format!(" ({number})")));
                lines.push(Line::from([prefix, vec![span(value.preview()), note]].concat()));
            }
            None => lines.extend(labelled(prefix, value)),
        }
    }
    if record.omitted_headers > 0 {
        let note = format!("… {} more headers are not shown", record.omitted_headers);
        lines.push(Line::from(span((Syntax::Note, note))));
    }
    lines.extend(labelled(vec![label("value  ")], &record.value));
    lines
}

/// Returns the lines of a payload, with `prefix` before the first. The others are indented, so that
/// none looks like a label.
fn labelled(mut prefix: Vec<Span<'static>>, payload: &Payload) -> Vec<Line<'static>> {
    let mut lines = Vec::new();
    for fragments in payload.lines() {
        // A hex dump needs nearly 80 columns, so it starts on its own line.
        let is_dump = matches!(fragments.first(), Some((Syntax::Hex, _)));
        if is_dump && lines.is_empty() {
            lines.push(Line::from(std::mem::take(&mut prefix)));
        }
        let mut spans = std::mem::take(&mut prefix);
        if spans.is_empty() {
            spans.push(Span::raw("       "));
        }
        spans.extend(fragments.into_iter().map(span));
        lines.push(Line::from(spans));
    }
    lines
}

pub fn span((syntax, text): Fragment) -> Span<'static> {
    let plain = Style::new();
    let style = match syntax {
        Syntax::Text => plain,
        Syntax::Hex => plain.magenta(),
        Syntax::Note => plain.dim().italic(),
        Syntax::JsonName => plain.cyan(),
        Syntax::JsonString => plain.green(),
        Syntax::JsonLiteral => plain.yellow(),
    };
    Span::styled(text, style)
}

/// Formats a record's timestamp. One that is no date is shown as it is stored.
pub fn format_time(ms: i64, zone: &TimeZone, format: &str) -> String {
    match Timestamp::from_millisecond(ms) {
        _ if ms == -1 => "-".to_owned(),
        Ok(time) if ms >= 0 => time.to_zoned_datetime(zone.clone()).strftime(format).to_string(),
        Ok(_) | Err(_) => ms.to_string(),
    }
}
