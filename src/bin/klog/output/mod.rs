//! Prints data to stdout and diagnostics to stderr, as text or JSON, and asks for confirmation.

mod apply;
pub mod keys;
mod progress;
pub mod report;
mod table;

use std::fs::{File, Metadata};
use std::io::{self, BufRead, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;
use std::process::ExitCode;
use std::sync::LazyLock;

use klog::internal::tools::{Reporter, Status};
use klog::internal::types::visible;
use nix::sys::termios::{FlushArg, tcflush};
use nix::unistd::{getpgrp, tcgetpgrp};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::{Serialize, Serializer};
use serde_json::{Value, json};

use self::progress::write_stderr;
pub use self::progress::{Progress, Unit};
use self::report::Row;
use self::table::Layout;
use crate::error::hints::HintContext;
use crate::error::{Code, Failure, SilentExit, classify, is_broken_pipe};

/// What this process has done. It is process-wide, as stderr is.
pub static STATUS: LazyLock<Status> = LazyLock::new(Status::default);

const SHORTENED_IDS: &str = "ids are shortened to fit; --json or a pipe shows them in full";

/// The warnings since [`Output::record_warnings`], until they are taken.
static RECORDED_WARNINGS: std::sync::Mutex<Option<Vec<String>>> = std::sync::Mutex::new(None);

/// The output options of an invocation, and the methods that print according to them.
#[derive(Clone, Copy, Debug)]
pub struct Output {
    pub json: bool,
    /// Whether errors are printed as JSON. This is decided before parsing, so that it also applies
    /// to usage errors.
    pub json_errors: bool,
    pub quiet: bool,
    pub verbose: bool,
    /// Whether tables have a header line.
    pub headers: bool,
    /// Whether the subcommand was given `--dry-run`.
    pub dry_run: bool,
    /// Leaked once per invocation, so that an `Output` can be copied into any thread or task.
    pub hints: &'static HintContext,
}

/// A [`Failure`] in JSON.
#[derive(Serialize)]
struct ErrorObject<'a> {
    code: Code,
    message: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<String>,
}

impl Default for Output {
    fn default() -> Output {
        let hints = Box::leak(Box::default());
        Output {
            json: false,
            json_errors: false,
            quiet: false,
            verbose: false,
            headers: false,
            dry_run: false,
            hints,
        }
    }
}

impl Output {
    /// Prints the error, unless it is a broken pipe or was already reported, and returns the exit
    /// code.
    pub fn report(&self, error: &anyhow::Error) -> ExitCode {
        if is_broken_pipe(error) {
            return ExitCode::SUCCESS;
        }
        if let Some(SilentExit(status)) = error.downcast_ref() {
            return ExitCode::from(*status);
        }
        let failure = classify(error);
        self.error(&failure);
        ExitCode::from(failure.status)
    }

    /// Prints a failure to stderr, or with `--json` as an object to stdout.
    pub fn error(&self, failure: &Failure) {
        // Earlier data must appear before the error.
        let _ = io::stdout().flush();
        if self.json_errors {
            let _ = writeln!(io::stdout(), "{}", json!({ "error": self.error_json(failure) }));
            return;
        }
        let hint = match (self.hints.spelling.suggest(failure), self.hint(failure)) {
            (Some(suggestion), Some(hint)) => Some(format!("{suggestion} If not, {hint}")),
            (suggestion, hint) => suggestion.or(hint),
        };
        let hint = hint.map(|hint| format!("  hint: {}\n", sanitize(&hint)));
        write_stderr(&format!(
            "klog: {}\n{}",
            sanitize(&failure.message),
            hint.unwrap_or_default()
        ));
    }

    pub fn error_json(&self, failure: &Failure) -> Value {
        json!(ErrorObject {
            code: failure.code,
            message: &failure.message,
            hint: self.hint(failure)
        })
    }

    /// Returns the text of a failure's hint.
    pub fn hint(&self, failure: &Failure) -> Option<String> {
        // The failure's own hint can only guess why a broker does not respond.
        let cause = if failure.code == Code::Unreachable { self.hints.cause() } else { None };
        cause.as_ref().or(failure.hint.as_ref()).map(|hint| self.hints.render(hint))
    }

    /// Returns whether a full-screen view has the terminal, which a message would garble.
    pub fn is_drawing(&self) -> bool {
        crossterm::terminal::is_raw_mode_enabled().unwrap_or(false)
    }

    /// Prints a message unless `-q` is set.
    pub fn info(&self, text: impl AsRef<str>) {
        if !self.quiet {
            self.print_message(text.as_ref());
        }
    }

    /// Prints a problem that does not end the command, even with `-q`.
    pub fn warn(&self, text: impl AsRef<str>) {
        self.print_message(text.as_ref());
        if let Ok(mut recorded) = RECORDED_WARNINGS.lock()
            && let Some(warnings) = recorded.as_mut()
        {
            warnings.push(sanitize(text.as_ref()));
        }
    }

    /// Keeps a copy of each later warning for [`Output::take_warnings`].
    pub fn record_warnings(&self) {
        if let Ok(mut recorded) = RECORDED_WARNINGS.lock() {
            *recorded = Some(Vec::new());
        }
    }

    /// Returns the recorded warnings, and stops recording.
    pub fn take_warnings(&self) -> Vec<String> {
        let Ok(mut recorded) = RECORDED_WARNINGS.lock() else { return Vec::new() };
        recorded.take().unwrap_or_default()
    }

    /// Like [`Output::info`], for a message that both the Kafka client's and the registry client's
    /// setup may produce.
    pub fn info_once(&self, text: String) {
        if !self.quiet {
            self.warn_once(text);
        }
    }

    /// Like [`Output::warn`], but never repeats a message.
    pub fn warn_once(&self, text: String) {
        static PRINTED: std::sync::Mutex<Vec<String>> = std::sync::Mutex::new(Vec::new());
        let mut printed = PRINTED.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
        if printed.contains(&text) {
            return;
        }
        printed.push(text.clone());
        drop(printed);
        self.warn(&text);
    }

    /// Prints a message if `-v` is set.
    pub fn debug(&self, text: impl AsRef<str>) {
        if self.verbose {
            self.print_message(text.as_ref());
        }
    }

    fn print_message(&self, text: &str) {
        let _ = io::stdout().flush();
        write_stderr(&format!("klog: {}\n", sanitize(&self.hints.add_cluster_flags(text))));
    }

    /// Prints the command's JSON object. A dry run is marked in the object, because its reader may
    /// not have seen the flags.
    pub fn print_json(&self, object: &impl Serialize) -> io::Result<()> {
        let mut value = json!(object);
        if self.dry_run
            && let Some(fields) = value.as_object_mut()
        {
            fields.insert("dry_run".to_owned(), Value::Bool(true));
        }
        self.line(value.to_string())
    }

    /// Prints a line of data.
    pub fn line(&self, text: impl AsRef<str>) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        ignore_broken_pipe(writeln!(stdout, "{}", text.as_ref()).and_then(|()| stdout.flush()))
    }

    /// Prints a table: fitted to a terminal, and tab-separated otherwise.
    pub fn table(&self, headers: &[&str], rows: &[Vec<String>]) -> io::Result<()> {
        // A newline or tab would split the cell, and an escape sequence could control the terminal.
        let rows: Vec<Vec<String>> =
            rows.iter().map(|row| row.iter().map(|cell| visible(cell)).collect()).collect();
        ignore_broken_pipe(self.write_table(headers, &rows))
    }

    /// Prints rows as a table, whatever the output format.
    pub fn print_rows<R: Row>(&self, rows: impl IntoIterator<Item = R>) -> io::Result<()> {
        let cells: Vec<Vec<String>> = rows.into_iter().map(|row| row.cells()).collect();
        self.table(R::HEADERS, &cells)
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

        let layout = Layout::new(headers, rows, self.headers, terminal_width());
        for line in &layout.lines {
            writeln!(stdout, "{line}")?;
        }
        if layout.has_shortened_ids {
            self.info_once(SHORTENED_IDS.to_owned());
        }
        stdout.flush()
    }

    /// Asks for confirmation unless `yes` is set. The default answer is no. Fails if there is no
    /// terminal to prompt on.
    pub fn confirm(&self, question: &str, yes: bool) -> Result<(), Failure> {
        if yes {
            return Ok(());
        }
        if !io::stdin().is_terminal() || !io::stderr().is_terminal() {
            return Err(Failure::failed(
                Code::Unconfirmed,
                format!(
                    "{question} Nothing was changed: confirmation is required, and klog cannot \
                     prompt without a terminal"
                ),
            )
            .hint("use -y to confirm, or --dry-run to preview"));
        }

        let _ = io::stdout().flush();
        // Discard input that was typed or pasted before the prompt appeared.
        let _ = tcflush(io::stdin(), FlushArg::TCIFLUSH);
        let _ = write!(io::stderr(), "{} [y/N] ", visible(question));
        let _ = io::stderr().flush();

        let mut answer = String::new();
        let read = io::stdin().lock().read_line(&mut answer);
        if !answer.ends_with('\n') {
            write_stderr("\n");
        }
        let is_yes = matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes");
        if read.is_err() || !is_yes {
            return Err(Failure::failed(Code::Unconfirmed, "cancelled: nothing was changed"));
        }
        Ok(())
    }
}

impl Reporter for Output {
    fn warn(&self, message: &str) {
        Output::warn(self, message);
    }

    fn info(&self, message: &str) {
        Output::info(self, message);
    }

    fn debug(&self, message: &str) {
        Output::debug(self, message);
    }

    fn status(&self) -> Option<&Status> {
        Some(&STATUS)
    }

    fn for_task(&self) -> Option<Box<dyn Reporter + Send>> {
        Some(Box::new(*self))
    }
}

/// Returns the number of columns. A terminal that reports no size has no limit.
fn terminal_width() -> usize {
    match crossterm::terminal::size() {
        Ok((columns @ 1.., _)) => usize::from(columns),
        Ok(_) | Err(_) => usize::MAX,
    }
}

/// Escapes control characters and marks continuation lines. Group and client names are untrusted,
/// and must not be able to control the terminal or forge a line of klog's output.
fn sanitize(text: &str) -> String {
    text.split('\n').map(visible).collect::<Vec<_>>().join("\n  | ")
}

/// Adds context to a failed write to stdout. A closed reader is reported as a broken pipe.
pub fn stdout_error(error: io::Error) -> io::Error {
    let kind = if is_reader_closed(&error) { io::ErrorKind::BrokenPipe } else { error.kind() };
    io::Error::new(kind, format!("cannot write to stdout: {error}"))
}

/// Returns whether the reader has closed its end. On a socket with unread data, the first write
/// fails with `ECONNRESET`.
fn is_reader_closed(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::BrokenPipe | io::ErrorKind::ConnectionReset)
}

/// Ignores a closed reader. The command then runs to completion, so that its exit code still
/// reports later failures.
pub fn ignore_broken_pipe(written: io::Result<()>) -> io::Result<()> {
    match written {
        Err(error) if is_reader_closed(&error) => Ok(()),
        written => written.map_err(stdout_error),
    }
}

/// Returns whether the other end of a pipe or socket is closed, without reading or writing.
pub fn is_peer_closed(pipe: &impl AsFd) -> bool {
    // macOS reports a hangup only together with a requested event.
    let mut fds = [PollFd::new(pipe, PollFlags::OUT)];
    let now = Timespec { tv_sec: 0, tv_nsec: 0 };
    poll(&mut fds, Some(&now)).is_ok()
        && fds[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}

/// Returns whether stdout is a terminal with another foreground process group, as after Ctrl-Z and
/// `bg`.
pub fn is_in_background() -> bool {
    tcgetpgrp(io::stdout()).is_ok_and(|group| group != getpgrp())
}

/// Clears the terminal for the next frame of `--watch`. Returns false if the process is in the
/// background and must not draw.
pub fn clear_screen(out: Output) -> io::Result<bool> {
    if io::stdout().is_terminal() && !out.json {
        if is_in_background() {
            return Ok(false);
        }
        // Moving the cursor home before clearing flickers less than the reverse order.
        io::stdout().write_all(b"\x1b[H\x1b[2J")?;
    }
    Ok(true)
}

/// Returns the metadata of the file, pipe or device behind a stream.
pub fn stream_metadata(stream: &impl AsFd) -> io::Result<Metadata> {
    File::from(stream.as_fd().try_clone_to_owned()?).metadata()
}

/// Returns whether stdout is a file or device, so that it cannot mix with a progress bar. A pipe
/// may still end at the terminal.
pub fn is_stdout_redirected() -> bool {
    let stdout = io::stdout();
    !stdout.is_terminal()
        && stream_metadata(&stdout)
            .is_ok_and(|file| file.is_file() || file.file_type().is_char_device())
}

/// Serializes a path for `#[serde(serialize_with)]`, with U+FFFD for bytes that are not UTF-8.
/// serde itself rejects such a path, which makes `json!` panic.
pub fn lossy_path<S: Serializer>(path: &Path, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&path.to_string_lossy())
}
