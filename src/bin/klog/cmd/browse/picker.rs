//! The list from which the user chooses a topic.

use std::io;
use std::sync::Arc;

use crossterm::event::KeyCode;
use klog::client::{Cluster, TopicInfo};
use klog::internal::tools::read::browse::Browser;
use klog::types::TopicName;
use ratatui::Frame;
use ratatui::style::Style;
use ratatui::text::{Line, Text};

use super::page::with_vi_keys;
use super::prompt::LineEditor;
use crate::cmd::screen::table::{NameTable, Scroll};
use crate::cmd::screen::text::wrap_message;
use crate::cmd::screen::{Input, Screen, take_bottom, take_top};
use crate::output::report::count_of;

const HEADERS: &[&str] = &["topic", "partitions", "replicas"];
const ERROR_LINES_MAX: usize = 4;
const HELP: &str = "\
↑ ↓, k j      select a topic
PgUp, PgDn    move by a page
Home, End     select the first or last topic
Enter         browse the selected topic
/             filter by name
Esc           clear the filter
r             reload
q, Ctrl-C     quit

Press any key to return.";

#[derive(Default)]
pub struct Picker {
    /// The last metadata that was received.
    cluster: Option<Arc<Cluster>>,
    is_loading: bool,
    /// Why the last request failed.
    error: Option<String>,
    filter: LineEditor,
    is_editing_filter: bool,
    shows_help: bool,
    /// A name, because reloading can move the rows. `None` selects the first row.
    selected: Option<TopicName>,
    scroll: Scroll,
}

pub enum Choice {
    Topic(TopicName),
    Quit,
}

impl Picker {
    /// Fetches the topics, and shows them until the user has chosen.
    pub async fn choose(&mut self, screen: &mut Screen, browser: &Browser) -> io::Result<Choice> {
        self.is_loading = true;
        let mut request = None;
        loop {
            screen.draw(&mut |frame| self.draw(frame))?;
            let pending = request.get_or_insert_with(|| browser.topics());
            tokio::select! {
                input = screen.next() => {
                    if let Some(choice) = self.handle(&input?) {
                        return Ok(choice);
                    }
                }
                // The request starts when it is first polled.
                result = pending, if self.is_loading => {
                    request = None;
                    self.is_loading = false;
                    self.error = result.as_ref().err().cloned();
                    self.cluster = result.ok().or(self.cluster.take());
                }
            }
        }
    }

    /// Returns the topics whose names contain the filter, with the internal ones last.
    fn shown(&self) -> Vec<&TopicInfo> {
        let filter = self.filter.text().to_lowercase();
        let all = self.cluster.iter().flat_map(|cluster| cluster.topics.values());
        let mut shown: Vec<_> =
            all.filter(|topic| topic.name.as_str().to_lowercase().contains(&filter)).collect();
        shown.sort_by(|a, b| (a.internal, &a.name).cmp(&(b.internal, &b.name)));
        shown
    }

    fn selected_row(&self, shown: &[&TopicInfo]) -> usize {
        shown.iter().position(|topic| self.selected.as_ref() == Some(&topic.name)).unwrap_or(0)
    }

    fn handle(&mut self, input: &Input) -> Option<Choice> {
        match input {
            Input::Quit => return Some(Choice::Quit),
            Input::Key(_) if self.shows_help => self.shows_help = false,
            Input::Key(KeyCode::Enter) => {
                let shown = self.shown();
                let topic = shown.get(self.selected_row(&shown))?.name.clone();
                self.selected = Some(topic.clone());
                self.is_editing_filter = false;
                return Some(Choice::Topic(topic));
            }
            Input::Key(KeyCode::Esc | KeyCode::Char('/')) => {
                self.filter = LineEditor::default();
                self.is_editing_filter = *input != Input::Key(KeyCode::Esc);
            }
            Input::Key(KeyCode::Char('?')) => self.shows_help = true,
            Input::Key(
                key @ (KeyCode::Up | KeyCode::Down | KeyCode::PageUp | KeyCode::PageDown),
            ) => self.move_selection(*key),
            _ if self.is_editing_filter => self.filter.handle(input),
            Input::Key(KeyCode::Char('q')) => return Some(Choice::Quit),
            Input::Key(KeyCode::Char('r')) => self.is_loading = true,
            Input::Key(key) => self.move_selection(with_vi_keys(*key)),
            Input::Control(_) | Input::Paste(_) | Input::Redraw => {}
        }
        None
    }

    fn move_selection(&mut self, key: KeyCode) {
        let shown = self.shown();
        let Some(row) = self.scroll.row_after(key, self.selected_row(&shown)) else { return };
        self.selected = shown.get(row).or(shown.last()).map(|topic| topic.name.clone());
    }

    fn draw(&self, frame: &mut Frame<'_>) {
        let mut area = frame.area();
        if self.shows_help {
            frame.render_widget(Text::from(HELP), area);
            return;
        }
        let shown = self.shown();
        let title = Line::styled("Choose a topic", Style::new().bold());
        frame.render_widget(title, take_top(&mut area, 1));
        let footer = self.footer(shown.len(), area.width.into());
        let footer_area = take_bottom(&mut area, footer.len());
        frame.render_widget(Text::from(footer), footer_area);

        let row = |topic: &&TopicInfo| {
            let replicas = topic.partitions.first().map_or(0, |first| first.replicas.len());
            let cells = vec![
                topic.name.to_string(),
                topic.partitions.len().to_string(),
                replicas.to_string(),
            ];
            (cells, if topic.internal { Style::new().dim() } else { Style::new() })
        };
        let table = NameTable {
            headers: HEADERS,
            header_style: Style::new().dim(),
            rows: shown.iter().map(row).collect(),
            selected: Some(self.selected_row(&shown)),
            scroll: &self.scroll,
        };
        table.draw(frame, area);
    }

    fn footer(&self, shown_count: usize, width: usize) -> Vec<Line<'static>> {
        let filter = self.filter.text();
        let all_count = self.cluster.as_ref().map_or(0, |cluster| cluster.topics.len());
        let all = count_of(all_count as u64, "topic");
        let failed_count = self.cluster.as_ref().map_or(0, |cluster| cluster.failed.len());
        let mut status = if filter.is_empty() {
            all
        } else {
            format!("'{filter}' matches {shown_count} of {all}")
        };
        if failed_count > 0 {
            status += &format!("; {failed_count} more cannot be described");
        }
        let mut lines = match &self.error {
            _ if self.is_loading => vec![Line::from("Loading the topics")],
            Some(error) => {
                let message = format!("Cannot list the topics (r retries): {error}");
                wrap_message(&message, Style::new().red(), width, ERROR_LINES_MAX)
            }
            None => wrap_message(&status, Style::new(), width, 1),
        };
        lines.push(if self.is_editing_filter {
            self.filter.line("Filter: ", width)
        } else {
            Line::styled("↑ ↓ topic  Enter browse  / filter  ? help  q quit", Style::new().dim())
        });
        lines
    }
}
