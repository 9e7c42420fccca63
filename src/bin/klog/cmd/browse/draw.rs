//! Draws the screen of one topic.

use jiff::Timestamp;
use jiff::tz::TimeZone;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::read::browse::{Payload, Record, Search};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Style;
use ratatui::text::{Line, Span, Text};
use ratatui::widgets::Row;
use unicode_width::UnicodeWidthStr as _;

use super::detail::{format_time, span};
use super::list::RecordList;
use super::page::{Exit, HELP, Mode, Prompt, PromptKind, TopicPage};
use super::query::SearchMode;
use super::shell;
use super::status::{self, Notice};
use crate::cmd::screen::table::{SPACING, with_widths};
use crate::cmd::screen::text::{elide, truncate, wrap_message};
use crate::cmd::screen::{take_bottom, take_top};

/// From this width, times have the date and milliseconds.
const FULL_TIME_WIDTH: u16 = 120;
/// From this width, the detail pane is beside the list.
const SIDE_BY_SIDE_WIDTH: u16 = 180;
const NOTICE_LINES_MAX: usize = 3;

pub fn draw(frame: &mut Frame<'_>, page: &mut TopicPage) {
    let mut area = frame.area();
    let width = usize::from(area.width);
    let footer = match &page.mode {
        Mode::Help => return frame.render_widget(Text::from(HELP), area),
        Mode::Commands(commands) => {
            return frame.render_widget(command_text(commands, width), area);
        }
        Mode::Prompt(prompt) => prompt_lines(prompt, page.current_partition(), width),
        Mode::List | Mode::Record => {
            let summary = Line::from(truncate(&status::summary(&page.list), width));
            vec![summary, Line::styled(key_help(page), Style::new().dim())]
        }
    };
    frame.render_widget(title(page, width), take_top(&mut area, 1));
    let footer = [notice_lines(&page.list, width), footer].concat();
    let footer_area = take_bottom(&mut area, footer.len());
    frame.render_widget(Text::from(footer), footer_area);

    let mut detail_area = area;
    if !matches!(page.mode, Mode::Record) {
        detail_area = take_detail_area(&mut area);
        draw_list(frame, area, &page.list, &page.zone);
    }
    if let Some(record) = page.list.selected_record() {
        page.detail.draw(frame, detail_area, record, &page.zone);
    }
}

fn take_detail_area(area: &mut Rect) -> Rect {
    if area.width < SIDE_BY_SIDE_WIDTH {
        let height = usize::from(area.height) / 2;
        return take_bottom(area, height);
    }
    let width = area.width / 9 * 4;
    area.width -= width + 2;
    Rect { x: area.right() + 2, width, ..*area }
}

fn title(page: &TopicPage, width: usize) -> Line<'static> {
    let list = &page.list;
    let mut scope = String::new();
    if let Some(index) = list.selection.partition {
        scope += &format!("  partition {index}");
    }
    let filters = list.filters();
    if !filters.is_empty() {
        scope += &format!("  {filters}");
    }
    if list.selection.search != Search::All {
        let mode = page.search_mode.for_text(&page.search_text);
        scope += &format!("  {}: {}", mode.name(), page.search_text);
    }
    let following = if list.is_following { "  FOLLOWING" } else { "" };
    let space = width.saturating_sub(following.len());
    let topic = elide(list.selection.topic.as_str(), space - scope.width().min(space / 2));
    let scope = truncate(&scope, space.saturating_sub(topic.width()));
    Line::from(vec![
        Span::styled(topic, Style::new().bold()),
        Span::raw(scope),
        Span::styled(following, Style::new().green().bold()),
    ])
}

fn draw_list(frame: &mut Frame<'_>, area: Rect, list: &RecordList, zone: &TimeZone) {
    let page_len = usize::from(area.height.saturating_sub(1));
    if list.is_at_origin && list.origin != OffsetExpr::End {
        list.scroll.set_first(list.selected.saturating_sub(page_len / 2));
    }
    let window = list.scroll.window(list.records.len(), page_len, Some(list.selected));
    let records = Vec::from_iter(list.records.range(window.clone()));
    let time_format = time_format(&records, zone, area.width);

    // Records can load above the visible rows, and the top row must not pass for the newest.
    let value_header = match window.start {
        0 => "VALUE".to_owned(),
        above => format!("VALUE  ↑ {above} newer above"),
    };
    let mut rows = vec![["TIME", "PART", "OFFSET", "KEY", &value_header].map(Span::raw)];
    let preview = |payload: &Payload| span(payload.preview());
    rows.extend(records.iter().map(|record| {
        [
            Span::raw(format_time(record.timestamp, zone, time_format)),
            Span::raw(record.partition.to_string()),
            Span::raw(record.offset.to_string()),
            preview(&record.key),
            preview(&record.value),
        ]
    }));
    let ideal = |column: usize| rows.iter().map(|row| row[column].width()).max().unwrap_or(0);
    // The key gets up to a third of what the time and the numbers leave.
    let fixed: usize = (0..3).map(|column| ideal(column) + SPACING).sum();
    let space = usize::from(area.width).saturating_sub(fixed + SPACING);
    let key_width = ideal(3).min(space / 3);
    let mut widths = vec![ideal(0), ideal(1), ideal(2), key_width, space - key_width];
    if key_width == 0 {
        // A truncated number would read as a different one.
        widths = vec![0, 0, 0, 0, usize::from(area.width).saturating_sub(4 * SPACING)];
    }

    let selected_row = 1 + list.selected.saturating_sub(window.start);
    let rows = rows.into_iter().enumerate().map(|(index, mut cells)| {
        cells[3].content = elide(&cells[3].content, widths[3]).into();
        cells[4].content = truncate(&cells[4].content, widths[4]).into();
        let style = match index {
            0 => Style::new().dim(),
            _ if index == selected_row => Style::new().reversed(),
            _ => Style::new(),
        };
        Row::new(cells).style(style)
    });
    frame.render_widget(with_widths(rows.collect(), &widths), area);
}

/// On a narrow screen, omits the date if all records are from today, or else the milliseconds.
fn time_format(records: &[&Record], zone: &TimeZone, width: u16) -> &'static str {
    let date = |ms| Timestamp::from_millisecond(ms).ok().map(|time| zone.to_datetime(time).date());
    let today = date(Timestamp::now().as_millisecond());
    if width >= FULL_TIME_WIDTH {
        "%F %T%.3f"
    } else if records.iter().all(|record| date(record.timestamp) == today) {
        "%T%.3f"
    } else {
        "%F %T"
    }
}

fn notice_lines(list: &RecordList, width: usize) -> Vec<Line<'static>> {
    let wrap = |notice: &Notice| match notice {
        Notice::Error(text) => wrap_message(text, Style::new().red(), width, NOTICE_LINES_MAX),
        Notice::Warning(text) => wrap_message(text, Style::new().yellow(), width, NOTICE_LINES_MAX),
    };
    status::notices(list).iter().flat_map(wrap).collect()
}

fn key_help(page: &TopicPage) -> &'static str {
    match (&page.mode, page.on_q) {
        (Mode::Record, _) => "↑ ↓ scroll  ← newer  → older  c command  Esc back  ? help",
        (_, Exit::Quit) => {
            "Enter open  / search  f follow  t time  o offset  c command  ? help  q quit"
        }
        (_, Exit::Back) => {
            "Enter open  / search  f follow  t time  o offset  c command  ? help  q back"
        }
    }
}

fn prompt_lines(prompt: &Prompt, partition: i32, width: usize) -> Vec<Line<'static>> {
    let (label, help) = match prompt.kind {
        PromptKind::Search(chosen) => {
            let mode = chosen.for_text(&prompt.editor.text());
            let others = (1..SearchMode::ALL.len()).map(|steps| chosen.advanced(steps).name());
            let others = Vec::from_iter(others).join(", ");
            (format!("Search {}: ", mode.name()), format!("{}. Tab: {others}", mode.help()))
        }
        PromptKind::Time => {
            ("Jump to time: ".to_owned(), "Such as -15m, 14:30 or 2026-01-31 14:30".to_owned())
        }
        PromptKind::Offset => (
            "Jump to offset: ".to_owned(),
            format!("OFFSET in partition {partition}, or PARTITION:OFFSET"),
        ),
        PromptKind::Partition => {
            ("Partition: ".to_owned(), "A number, or nothing for all partitions".to_owned())
        }
    };
    let mut lines = match &prompt.error {
        Some(error) => wrap_message(error, Style::new().red(), width, NOTICE_LINES_MAX),
        None => vec![Line::styled(truncate(&help, width), Style::new().dim())],
    };
    lines.push(prompt.editor.line(&label, width));
    lines
}

/// Has no border, so that the commands can be copied with the mouse.
fn command_text(commands: &[(&'static str, String)], width: usize) -> Text<'static> {
    let mut lines = Vec::new();
    for (description, command) in commands {
        lines.push(Line::styled(*description, Style::new().bold()));
        lines.extend(shell::break_lines(command, width).into_iter().map(Line::from));
        lines.push(Line::default());
    }
    lines.push(Line::styled("Press any key to return.", Style::new().dim()));
    Text::from(lines)
}
