//! The screen of one topic: its state, and what each key does.

use crossterm::event::KeyCode;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::read::browse::{Browser, Extent, Search, Selection};
use klog::types::TopicName;

use super::detail::Detail;
use super::list::RecordList;
use super::prompt::LineEditor;
use super::query::{self, SearchMode};
use crate::cmd::screen::Input;

pub const HELP: &str = "\
↑ ↓, k j      select a record
PgUp, PgDn    move by a page
Home, g       load the newest records
End, G        load the oldest records
Enter         show the record on the whole screen; ← → show its neighbours

/             search by text, regex or jq; Tab changes how
Esc           cancel a search, then clear it, then leave the topic
Space         continue after a cancelled search or an error

f             follow new records, until you move
t             jump to a time
o             jump to an offset
p             show one partition, or all
r             reload

c             show the equal klog consume command
q, Ctrl-C     quit

Press any key to return.";

/// The least `--tail` in a command. A list that is still loading has fewer records.
const TAIL_MIN: usize = 100;

pub struct TopicPage {
    browser: Browser,
    pub list: RecordList,
    pub detail: Detail,
    pub mode: Mode,
    /// The current search as it was typed.
    pub search_mode: SearchMode,
    pub search_text: String,
    pub zone: TimeZone,
    /// Whether the key `q` returns to the previous screen or quits.
    pub on_q: Exit,
}

/// How the user leaves a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// To the previous screen.
    Back,
    Quit,
}

/// The view that receives key presses.
pub enum Mode {
    List,
    /// The selected record fills the screen.
    Record,
    Prompt(Prompt),
    Help,
    /// Each command with its description.
    Commands(Vec<(&'static str, String)>),
}

pub struct Prompt {
    pub kind: PromptKind,
    pub editor: LineEditor,
    /// Why the text was rejected.
    pub error: Option<String>,
}

#[derive(Clone, Copy)]
pub enum PromptKind {
    Search(SearchMode),
    Time,
    Offset,
    Partition,
}

impl TopicPage {
    pub fn new(browser: &Browser, topic: TopicName, partition: Option<i32>, on_q: Exit) -> Self {
        let selection = Selection { topic, partition, search: Search::All };
        TopicPage {
            browser: browser.clone(),
            list: RecordList::new(browser, selection, OffsetExpr::End),
            detail: Detail::default(),
            mode: Mode::List,
            search_mode: SearchMode::default(),
            search_text: String::new(),
            zone: TimeZone::system(),
            on_q,
        }
    }

    /// Applies an input, and returns whether it leaves the topic.
    pub fn handle(&mut self, input: Input) -> Option<Exit> {
        match (&self.mode, input) {
            (_, Input::Quit) => return Some(Exit::Quit),
            (_, Input::Redraw) => {}
            (Mode::Prompt(_), input) => self.handle_in_prompt(&input),
            (Mode::Help | Mode::Commands(_), Input::Key(_)) => self.mode = Mode::List,
            (Mode::Record, Input::Key(key)) => self.handle_in_record(with_vi_keys(key)),
            (Mode::List, Input::Key(key)) => return self.handle_in_list(with_vi_keys(key)),
            (_, Input::Control(_) | Input::Paste(_)) => {}
        }
        None
    }

    fn handle_in_list(&mut self, key: KeyCode) -> Option<Exit> {
        let is_search = self.list.selection.search != Search::All;
        match key {
            KeyCode::Char('q') => return Some(self.on_q),
            KeyCode::Esc if !is_search => return Some(Exit::Back),
            KeyCode::Esc if self.list.is_reading() => self.list.cancel(),
            KeyCode::Esc => self.search(SearchMode::default(), String::new(), Search::All),
            KeyCode::Char(' ') => self.list.resume(),
            KeyCode::Enter if self.list.selected_record().is_some() => {
                self.list.select(self.list.selected);
                self.mode = Mode::Record;
            }
            KeyCode::Char('/') => self.open_prompt(PromptKind::Search(self.search_mode)),
            KeyCode::Char('t') => self.open_prompt(PromptKind::Time),
            KeyCode::Char('o') => self.open_prompt(PromptKind::Offset),
            KeyCode::Char('p') => self.open_prompt(PromptKind::Partition),
            KeyCode::Char('f') => self.list.set_following(!self.list.is_following),
            KeyCode::Char('r') => self.reload(self.list.selection.clone()),
            KeyCode::Home => self.load(self.list.selection.clone(), OffsetExpr::End),
            KeyCode::End => self.load(self.list.selection.clone(), OffsetExpr::Start),
            KeyCode::Char('c') => self.mode = Mode::Commands(self.commands()),
            KeyCode::Char('?') => self.mode = Mode::Help,
            _ => {
                if let Some(row) = self.list.scroll.row_after(key, self.list.selected) {
                    self.list.select(row);
                }
            }
        }
        None
    }

    fn handle_in_record(&mut self, key: KeyCode) {
        match key {
            KeyCode::Esc | KeyCode::Enter | KeyCode::Char('q') => {
                self.detail.scroll.set_first(0);
                self.mode = Mode::List;
            }
            KeyCode::Left => self.list.select(self.list.selected.saturating_sub(1)),
            KeyCode::Right => self.list.select(self.list.selected + 1),
            KeyCode::Char('c') => self.mode = Mode::Commands(self.commands()),
            KeyCode::Char('?') => self.mode = Mode::Help,
            _ => {
                self.detail.scroll.handle(key);
            }
        }
    }

    fn open_prompt(&mut self, kind: PromptKind) {
        let text = if matches!(kind, PromptKind::Search(_)) { &self.search_text } else { "" };
        self.mode = Mode::Prompt(Prompt { kind, editor: LineEditor::new(text), error: None });
    }

    fn handle_in_prompt(&mut self, input: &Input) {
        let Mode::Prompt(mut prompt) = std::mem::replace(&mut self.mode, Mode::List) else {
            return;
        };
        prompt.error = None;
        match (input, &mut prompt.kind) {
            (Input::Key(KeyCode::Esc), _) => return,
            (Input::Key(KeyCode::Enter), kind) => match self.submit(*kind, prompt.editor.text()) {
                Ok(()) => return,
                Err(message) => prompt.error = Some(message),
            },
            (Input::Key(KeyCode::Tab), PromptKind::Search(mode)) => *mode = mode.advanced(1),
            (Input::Key(KeyCode::BackTab), PromptKind::Search(mode)) => {
                *mode = mode.advanced(SearchMode::ALL.len() - 1);
            }
            _ => prompt.editor.handle(input),
        }
        self.mode = Mode::Prompt(prompt);
    }

    fn submit(&mut self, kind: PromptKind, text: String) -> Result<(), String> {
        let selection = self.list.selection.clone();
        match kind {
            PromptKind::Search(mode) => {
                let search = mode.parse(&text)?;
                self.search(mode, text, search);
            }
            PromptKind::Time => {
                let time = query::parse_time(&text, Timestamp::now(), &self.zone)?;
                self.load(selection, time);
            }
            PromptKind::Offset => {
                let (partition, offset) = query::parse_position(&text)?;
                let partition = Some(partition.unwrap_or(self.current_partition()));
                self.load(Selection { partition, ..selection }, offset);
            }
            PromptKind::Partition => {
                let partition = query::parse_partition(&text)?;
                // An offset means nothing in another partition.
                if !matches!(self.list.origin, OffsetExpr::Time(_) | OffsetExpr::Start) {
                    self.list.origin = OffsetExpr::End;
                }
                self.reload(Selection { partition, ..selection });
            }
        }
        Ok(())
    }

    /// Returns the partition that an offset without one refers to.
    pub fn current_partition(&self) -> i32 {
        let selected = self.list.selected_record().map(|record| record.partition);
        self.list.selection.partition.or(selected).unwrap_or(0)
    }

    fn search(&mut self, mode: SearchMode, text: String, search: Search) {
        self.search_mode = mode;
        self.search_text = text;
        self.reload(Selection { search, ..self.list.selection.clone() });
    }

    /// Reloads the list from its starting position. Follow mode stays on.
    fn reload(&mut self, selection: Selection) {
        let is_following = self.list.is_following || self.list.was_following;
        self.load(selection, if is_following { OffsetExpr::End } else { self.list.origin });
        self.list.set_following(is_following);
    }

    fn load(&mut self, selection: Selection, origin: OffsetExpr) {
        self.list = RecordList::new(&self.browser, selection, origin);
        self.detail = Detail::default();
    }

    fn commands(&self) -> Vec<(&'static str, String)> {
        let list = &self.list;
        let count = list.records.len().max(TAIL_MIN);
        let (description, extent) = match list.origin {
            _ if list.is_following => ("Follow this list:", Extent::Following(count)),
            OffsetExpr::End => ("Print the newest records of this list:", Extent::Newest(count)),
            origin => ("Print this list from where you jumped to:", Extent::From(origin)),
        };
        let mut commands = vec![(description, self.browser.list_command(&list.selection, extent))];
        if let Some(record) = list.selected_record() {
            let command = self.browser.record_command(&list.selection.topic, record);
            commands.push(("Print the selected record:", command));
        }
        commands
    }
}

/// Maps the movement keys of vi and less to the arrow keys.
pub fn with_vi_keys(key: KeyCode) -> KeyCode {
    match key {
        KeyCode::Char('k') => KeyCode::Up,
        KeyCode::Char('j') => KeyCode::Down,
        KeyCode::Char('g') => KeyCode::Home,
        KeyCode::Char('G') => KeyCode::End,
        other => other,
    }
}
