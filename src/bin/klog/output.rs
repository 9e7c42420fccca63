//! What a command says: data on stdout, talk on stderr; tables for a person, one JSON object for a script; questions before
//! anything is destroyed. It must never know what the data means.

pub mod report;

use std::fmt;
use std::fs::{File, Metadata};
use std::io::{self, BufRead, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use clap::ArgMatches;
use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width, presets};
use indicatif::{HumanBytes, HumanCount, HumanDuration, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle, WeakProgressBar};
use klog::toolkit::Reporter;
use klog::types::visible;
use nix::sys::termios::{FlushArg, tcflush};
use nix::unistd::{getpgrp, tcgetpgrp};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde_json::{Value, json};

use crate::exit::{Failure, Silent, advice, explain, is_broken_pipe};

/// Whether failures go to stdout as JSON. It is a static because a failure may come before any flag is understood.
static JSON: AtomicBool = AtomicBool::new(false);

/// The progress line, while there is one.
static DRAWN: Mutex<Option<WeakProgressBar>> = Mutex::new(None);

/// Failures are JSON objects from here on.
pub fn use_json() {
    JSON.store(true, Ordering::Relaxed);
}

/// Says what went wrong, if anything, and gives the exit code.
pub fn finish(outcome: anyhow::Result<()>) -> ExitCode {
    outcome.map_or_else(|error| tell(&error), |()| ExitCode::SUCCESS)
}

/// Says what went wrong, unless that was said or nobody reads it, and gives the exit code that stands for it.
pub fn tell(error: &anyhow::Error) -> ExitCode {
    if is_broken_pipe(error) {
        return ExitCode::SUCCESS;
    }
    if let Some(Silent(status)) = error.downcast_ref::<Silent>() {
        return ExitCode::from(*status);
    }
    let why = explain(error);
    failure(&why);
    ExitCode::from(why.status)
}

/// Reports why the command failed, or one part of it: for a person on stderr, with `--json` as an object on stdout.
pub fn failure(failure: &Failure) {
    // Data that was written before must not appear after the reason.
    let _ = io::stdout().flush();
    if JSON.load(Ordering::Relaxed) {
        let _ = writeln!(io::stdout(), "{}", json!({ "error": failure.json() }));
        return;
    }
    let hint = failure.hint.as_ref().map(|hint| format!("  hint: {}\n", harmless(hint)));
    to_stderr(&format!("klog: {}\n{}", harmless(&failure.message), hint.unwrap_or_default()));
}

/// In one write, so that nobody else's comes between its parts; and above the progress line, whose next picture would wipe some of it away.
fn to_stderr(lines: &str) {
    let write = || _ = io::stderr().write_all(lines.as_bytes());
    let drawn = DRAWN.lock().ok().and_then(|drawn| drawn.as_ref()?.upgrade());
    drawn.map_or_else(write, |bar| bar.suspend(write));
}

/// Names of groups and clients hold whatever somebody chose: a terminal must not take it for commands, nor a person a line of it for one of
/// ours.
fn harmless(text: &str) -> String {
    text.split('\n').map(visible).collect::<Vec<_>>().join("\n  | ")
}

/// Says what could not be written; a broken pipe stays one.
pub fn on_stdout(error: io::Error) -> io::Error {
    let kind = if is_unheard(&error) { io::ErrorKind::BrokenPipe } else { error.kind() };
    io::Error::new(kind, format!("cannot write to stdout: {error}"))
}

/// Whether nobody reads any more. Of a socket whose reader left something in it, the first write says so in its own way.
fn is_unheard(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

/// What came of writing what a command has to show. A reader that went away is no failure, and hides none: the command goes on to its end,
/// which decides on the exit code.
pub fn shown(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if is_unheard(&error) => Ok(()),
        written => written.map_err(on_stdout),
    }
}

/// Whether this is a pipe or a socket with nobody at its other end any more. It has that to tell, though nothing is written or read.
pub fn is_abandoned(pipe: &impl AsFd) -> bool {
    let mut fds = [PollFd::new(pipe, PollFlags::empty())];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut fds, Some(&now)).is_ok() && fds[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}

/// Whether the terminal of stdout works for somebody else just now, as after ^Z and `bg`.
pub fn is_in_background() -> bool {
    tcgetpgrp(io::stdout()).is_ok_and(|group| group != getpgrp())
}

/// Makes room for the next picture of what is watched, where stdout is a terminal. False where that works for somebody else just now, and
/// nothing is to be drawn.
pub fn next_picture(talk: Talk) -> io::Result<bool> {
    if io::stdout().is_terminal() && !talk.json {
        if is_in_background() {
            return Ok(false);
        }
        // Home, then clear: less flicker than the other way round.
        io::stdout().write_all(b"\x1b[H\x1b[2J")?;
    }
    Ok(true)
}

/// The file, pipe or device behind a stream of this process.
pub fn behind(stream: &impl AsFd) -> io::Result<Metadata> {
    File::from(stream.as_fd().try_clone_to_owned()?).metadata()
}

/// Whether nobody sees what goes to stdout at once, so that progress lines do not stand in it. A pipe may lead to the terminal, too.
pub fn is_out_of_sight() -> bool {
    let stdout = io::stdout();
    !stdout.is_terminal() && behind(&stdout).is_ok_and(|behind| behind.is_file() || behind.file_type().is_char_device())
}

/// How this command was asked to talk.
#[derive(Clone, Copy, Debug, Default)]
pub struct Talk {
    /// `--json`.
    pub json: bool,
    /// `-q`.
    pub quiet: bool,
    /// `-v`.
    pub verbose: bool,
    /// Not `--no-headers`.
    pub headers: bool,
    /// `--dry-run`, of a verb that has it.
    pub dry: bool,
}

impl Talk {
    /// Reads the flags that every verb has.
    pub fn of(matches: &ArgMatches) -> Talk {
        Talk {
            json: matches.get_flag("json"),
            quiet: matches.get_flag("quiet"),
            verbose: matches.get_flag("verbose"),
            headers: !matches.get_flag("no-headers"),
            dry: matches!(matches.try_get_one("dry-run"), Ok(Some(true))),
        }
    }

    /// Something a person wants to know; `-q` silences it.
    pub fn note(&self, text: impl AsRef<str>) {
        if !self.quiet {
            self.say(text.as_ref());
        }
    }

    /// Something that went wrong and did not end the command. Never silenced.
    pub fn warn(&self, text: impl AsRef<str>) {
        self.say(text.as_ref());
    }

    /// What happens behind the scenes; only `-v` shows it.
    pub fn explain(&self, text: impl AsRef<str>) {
        if self.verbose {
            self.say(text.as_ref());
        }
    }

    fn say(&self, text: &str) {
        let _ = io::stdout().flush();
        to_stderr(&format!("klog: {}\n", harmless(&advice::aimed(text))));
    }

    /// Writes the one JSON object of this command. That of a dry run says so: whoever reads it later has not seen the flags.
    pub fn object(&self, value: &Value) -> io::Result<()> {
        let Some(mut object) = value.as_object().filter(|_| self.dry).cloned() else { return self.line(value.to_string()) };
        object.insert("dry_run".to_owned(), Value::Bool(true));
        self.line(Value::Object(object).to_string())
    }

    /// Writes a line of data.
    pub fn line(&self, text: impl AsRef<str>) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        shown(writeln!(stdout, "{}", text.as_ref()).and_then(|()| stdout.flush()))
    }

    /// Writes a table: aligned for a person, one tab-separated line a row when stdout is not a terminal.
    pub fn table(&self, headers: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
        // A line break or a tab within a cell would make more cells of it, and an escape would command the terminal.
        let rows: Vec<Vec<String>> = rows.iter().map(|row| row.iter().map(|cell| visible(cell)).collect()).collect();
        shown(self.write_table(headers, &rows))
    }

    fn write_table(&self, headers: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        if !stdout.is_terminal() {
            if self.headers {
                writeln!(stdout, "{}", headers.join("\t").to_uppercase())?;
            }
            for row in rows {
                writeln!(stdout, "{}", row.join("\t"))?;
            }
            return stdout.flush();
        }
        let mut table = Table::new();
        table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Dynamic);
        if self.headers {
            table.set_header(headers.iter().map(|header| header.to_uppercase()));
        }
        table.add_rows(rows);
        // A narrow terminal breaks lines between words: an address in pieces could not be copied.
        for (at, column) in table.column_iter_mut().enumerate() {
            let cells = rows.iter().filter_map(|row| row.get(at)).map(String::as_str);
            let words = cells.chain(headers.get(at).copied()).flat_map(str::split_whitespace);
            let longest = words.map(|word| word.chars().count()).max().unwrap_or(0) + usize::from(column.padding_width());
            column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(u16::try_from(longest).unwrap_or(u16::MAX))));
        }
        for line in table.lines() {
            writeln!(stdout, "{}", line.trim_end())?;
        }
        stdout.flush()
    }

    /// Asks before something is destroyed. The default answer is No, and without a terminal to ask on it is a failure.
    pub fn confirm(&self, question: &str, yes: bool) -> Result<(), Failure> {
        if yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Err(Failure::failed(
                "unconfirmed",
                format!("{question} Nothing was changed: confirmation is required, and klog cannot prompt without a terminal"),
            )
            .hint("use -y to confirm, or --dry-run to preview"));
        }
        let _ = io::stdout().flush();
        // What was typed or pasted before the question stood there is no answer to it.
        let _ = tcflush(io::stdin(), FlushArg::TCIFLUSH);
        let _ = write!(io::stderr(), "{} [y/N] ", visible(question));
        let _ = io::stderr().flush();
        let mut answer = String::new();
        let read = io::stdin().lock().read_line(&mut answer);
        if !answer.ends_with('\n') {
            to_stderr("\n");
        }
        match (read, answer.trim().to_ascii_lowercase().as_str()) {
            (Ok(_), "y" | "yes") => Ok(()),
            (Ok(_) | Err(_), _) => Err(Failure::failed("unconfirmed", "cancelled: nothing was changed")),
        }
    }

    /// Whether a person looks at stderr and wants to see more than the outcome.
    pub fn draws(&self) -> bool {
        !self.quiet && !self.json && io::stderr().is_terminal()
    }

    /// A progress line on stderr, drawn only when the work lasts longer than a second and a person is looking.
    pub fn progress(&self, what: &str, length: Option<u64>, unit: Unit) -> Progress {
        Progress { shown: self.draws(), started: Instant::now(), what: what.to_owned(), length, unit, bar: None }
    }

    /// The same for work of which nobody knows how far it is.
    pub async fn waiting<T>(self, what: &str, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        tokio::select! {
            done = &mut work => return done,
            () = tokio::time::sleep(SHOWN_AFTER), if self.draws() => (),
        }
        // It goes from the screen when it is dropped, whatever ends the wait.
        let bar = drawn(ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_message(what.to_owned()));
        bar.enable_steady_tick(Duration::from_millis(100));
        work.await
    }
}

/// What a progress line counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Bytes of a file.
    Bytes,
    /// Records.
    Records,
    /// Partitions.
    Partitions,
}

/// A progress line that appears after a second.
#[derive(Debug)]
pub struct Progress {
    shown: bool,
    started: Instant,
    what: String,
    length: Option<u64>,
    unit: Unit,
    bar: Option<ProgressBar>,
}

/// When a person begins to wonder.
const SHOWN_AFTER: Duration = Duration::from_secs(1);

/// From here on what is said stands above it.
fn drawn(bar: ProgressBar) -> ProgressBar {
    if let Ok(mut drawn) = DRAWN.lock() {
        *drawn = Some(bar.downgrade());
    }
    bar
}

impl Progress {
    /// Tells how far the work is. Cheap enough to call for every chunk.
    pub fn set(&mut self, position: u64) {
        if !self.shown {
            return;
        }
        if self.bar.is_none() && SHOWN_AFTER < self.started.elapsed() {
            self.bar = Some(self.draw(position));
        }
        if let Some(bar) = &self.bar {
            bar.set_position(position);
        }
    }

    fn draw(&self, position: u64) -> ProgressBar {
        let bar = match self.length {
            Some(length) => ProgressBar::new(length),
            None => ProgressBar::new_spinner(),
        };
        // What was done before it appeared was not done in no time.
        let bar = bar.with_position(position).with_elapsed(self.started.elapsed());
        bar.set_draw_target(ProgressDrawTarget::stderr_with_hz(5));
        let template = match (self.unit, self.length) {
            (Unit::Bytes, Some(_)) => "{msg} {wide_bar} {bytes}/{total_bytes} {rate} {left}",
            (Unit::Bytes, None) => "{msg} {bytes} {rate}",
            (Unit::Records | Unit::Partitions, Some(_)) => "{msg} {wide_bar} {human_pos}/{human_len} {rate} {left}",
            (Unit::Records | Unit::Partitions, None) => "{msg} {human_pos} {rate}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            let unit = self.unit;
            let rate =
                move |state: &ProgressState, out: &mut dyn fmt::Write| _ = out.write_str(&rate_of(unit, state.pos(), state.elapsed()));
            let left = |state: &ProgressState, out: &mut dyn fmt::Write| {
                _ = out.write_str(&time_left(state.pos(), state.len().unwrap_or(0), state.elapsed()));
            };
            bar.set_style(style.with_key("rate", rate).with_key("left", left));
        }
        bar.set_message(self.what.clone());
        drawn(bar)
    }

    /// Takes the line away.
    pub fn clear(&mut self) {
        if let Some(bar) = self.bar.take() {
            bar.finish_and_clear();
        }
        self.shown = false;
    }
}

/// Over all of the time so far.
fn rate_of(unit: Unit, done: u64, took: Duration) -> String {
    let rate = u64::try_from(u128::from(done) * 1000 / took.as_millis().max(1)).unwrap_or(u64::MAX);
    match unit {
        Unit::Bytes => format!("{}/s", HumanBytes(rate)),
        Unit::Records | Unit::Partitions => format!("{}/s", HumanCount(rate)),
    }
}

/// At that rate; nothing where there is none yet.
fn time_left(done: u64, all: u64, took: Duration) -> String {
    let left = Duration::try_from_secs_f64(took.as_secs_f64() * all.saturating_sub(done) as f64 / done as f64);
    left.map(|left| format!("{:#}", HumanDuration(left))).unwrap_or_default()
}

impl Reporter for Talk {
    fn warn(&self, message: &str) {
        Talk::warn(self, message);
    }

    fn info(&self, message: &str) {
        Talk::note(self, message);
    }

    fn debug(&self, message: &str) {
        Talk::explain(self, message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_counts_from_the_beginning() {
        let took = Duration::from_secs(2);
        assert_eq!([rate_of(Unit::Records, 300_001, took), rate_of(Unit::Bytes, 4096, took)], ["150,000/s", "2.00 KiB/s"]);
        assert_eq!([time_left(100, 600, took), time_left(0, 600, took)], ["10s", ""]);
    }
}
