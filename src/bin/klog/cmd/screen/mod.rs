//! The terminal session of `klog top` and `klog browse`. It delivers keys, draws with ratatui, and
//! restores the terminal however the command ends.

pub mod table;
pub mod text;

use std::io::{self, BufWriter, IsTerminal as _, Stdout};
use std::mem::ManuallyDrop;
use std::time::Duration;

use crossterm::event::{
    self, DisableBracketedPaste, EnableBracketedPaste, Event, KeyCode, KeyEventKind, KeyModifiers,
};
use crossterm::terminal::{
    self, Clear, ClearType, DisableLineWrap, EnableLineWrap, EnterAlternateScreen,
    LeaveAlternateScreen,
};
use crossterm::{cursor, execute, queue};
use nix::sys::signal::Signal;
use nix::sys::termios::{FlushArg, tcflush};
use ratatui::backend::{Backend, CrosstermBackend};
use ratatui::buffer::{Buffer, Cell};
use ratatui::layout::Rect;
use ratatui::{Frame, Terminal};
use tokio::signal::unix::{self, SignalKind};
use tokio::sync::mpsc;
use tokio::time::{Interval, interval};

use klog::internal::tools::CancellationToken;

use crate::output::{Output, is_peer_closed};
use crate::process::signals;

/// Holds a whole frame, so that the terminal gets it in one write.
const FRAME_BYTES: usize = 64 << 10;
const HANGUP_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A full-screen session. Dropping it restores the terminal, and so does a panic before it prints.
pub struct Screen {
    terminal: RawTerminal,
    events: mpsc::Receiver<io::Result<Event>>,
    shutdown: CancellationToken,
    quit_signal: unix::Signal,
    hangup_checks: Interval,
}

/// What the user did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A key without Ctrl or Alt.
    Key(KeyCode),
    /// A letter with Ctrl.
    Control(char),
    Paste(String),
    /// Only the screen has changed.
    Redraw,
    /// Ctrl-C, a termination signal or a closed terminal.
    Quit,
}

/// Returns whether stdout is a terminal that can move its cursor.
pub fn can_draw() -> bool {
    io::stdout().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

impl Screen {
    /// Takes over the terminal. Must be called within a Tokio runtime, and only once.
    pub fn open(out: Output) -> io::Result<Screen> {
        // The handlers come first, so that no signal can end the process in raw mode.
        let shutdown = signals::install(out)?;
        let quit_signal = unix::signal(SignalKind::quit())?;
        let terminal = RawTerminal::open()?;
        let (sender, events) = mpsc::channel(64);
        // This thread ends with the process.
        std::thread::Builder::new().spawn(move || {
            signals::block_in_this_thread();
            while sender.blocking_send(event::read()).is_ok() {}
        })?;
        let hangup_checks = interval(HANGUP_CHECK_INTERVAL);
        Ok(Screen { terminal, events, shutdown, quit_signal, hangup_checks })
    }

    /// Draws a frame, of which only the changes are written.
    pub fn draw(&mut self, render: &mut dyn FnMut(&mut Frame<'_>)) -> io::Result<()> {
        if !terminal::is_raw_mode_enabled()? {
            return Err(io::Error::other("a background task failed"));
        }
        self.terminal.draw(render)
    }

    /// Waits for input. Ctrl-Z suspends the process, and Ctrl-L repaints. Cancel safe.
    pub async fn next(&mut self) -> io::Result<Input> {
        let event = tokio::select! {
            biased;
            () = self.shutdown.cancelled() => None,
            _ = self.quit_signal.recv() => None,
            () = closed(&mut self.hangup_checks) => None,
            event = self.events.recv() => event,
        };
        let Some(event) = event else { return Ok(Input::Quit) };
        match input_of(event?) {
            Input::Control('z') => {
                restore();
                signals::send_to_foreground(Signal::SIGTSTP);
                self.terminal.enter()?;
            }
            Input::Control('l') => self.terminal.clear()?,
            input => return Ok(input),
        }
        Ok(Input::Redraw)
    }
}

/// The terminal in raw mode on its alternate screen.
///
/// ratatui's own destructor must not run: it panics if the terminal has been closed.
struct RawTerminal {
    inner: ManuallyDrop<Terminal<CrosstermBackend<BufWriter<Stdout>>>>,
    /// The previous frame.
    shown: Buffer,
}

impl RawTerminal {
    fn open() -> io::Result<RawTerminal> {
        let print_panic = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            restore();
            print_panic(panic);
        }));
        let backend = CrosstermBackend::new(BufWriter::with_capacity(FRAME_BYTES, io::stdout()));
        let inner = ManuallyDrop::new(Terminal::new(backend)?);
        let mut terminal = RawTerminal { inner, shown: Buffer::default() };
        terminal.enter()?;
        Ok(terminal)
    }

    fn enter(&mut self) -> io::Result<()> {
        terminal::enable_raw_mode()?;
        // Without bracketed paste, accidentally pasted text would act as keys and could kill nodes.
        execute!(io::stdout(), EnterAlternateScreen, cursor::Hide, EnableBracketedPaste)?;
        // Discard type-ahead for the same reason.
        let _ = tcflush(io::stdout(), FlushArg::TCIFLUSH);
        execute!(io::stdout(), DisableLineWrap)?;
        self.clear()
    }

    /// Writes the difference to the previous frame.
    ///
    /// Terminals disagree on the width of text other than ASCII, so such text may cover any cell of
    /// its row. A row that has it is therefore erased before it changes. Line wrap is off, so the
    /// text cannot reach another row.
    fn draw(&mut self, render: &mut dyn FnMut(&mut Frame<'_>)) -> io::Result<()> {
        // This clears the screen if its size has changed.
        self.inner.autoresize()?;
        render(&mut self.inner.get_frame());
        let buffer = self.inner.current_buffer_mut();
        let frame = std::mem::replace(buffer, Buffer::empty(buffer.area));
        if self.shown.area != frame.area {
            self.shown = Buffer::empty(frame.area);
        }

        let backend = self.inner.backend_mut();
        let width = usize::from(frame.area.width).max(1);
        let rows = self.shown.content.chunks_mut(width).zip(frame.content.chunks(width));
        for (y, (old, new)) in (0..frame.area.height).zip(rows) {
            if old != new && !old.iter().chain(new).all(|cell| cell.symbol().is_ascii()) {
                queue!(backend, cursor::MoveTo(0, y), Clear(ClearType::CurrentLine))?;
                old.fill(Cell::EMPTY);
            }
        }
        backend.draw(self.shown.diff(&frame).into_iter())?;
        self.shown = frame;
        Backend::flush(backend)
    }

    /// Makes the next frame write every cell. `Terminal::clear` would wait for the terminal to
    /// report its cursor.
    fn clear(&mut self) -> io::Result<()> {
        self.shown.reset();
        let size = self.inner.size()?;
        self.inner.resize(size.into())
    }
}

impl Drop for RawTerminal {
    fn drop(&mut self) {
        restore();
    }
}

fn restore() {
    // Errors mean that the terminal is gone, so there is nothing to restore.
    if terminal::is_raw_mode_enabled().unwrap_or(true) {
        let _ = execute!(
            io::stdout(),
            EnableLineWrap,
            DisableBracketedPaste,
            cursor::Show,
            LeaveAlternateScreen
        );
        let _ = terminal::disable_raw_mode();
    }
}

/// Waits until the terminal is closed. No signal reports that to a process that ignores SIGHUP.
async fn closed(checks: &mut Interval) {
    loop {
        checks.tick().await;
        if is_peer_closed(&io::stdout()) {
            return;
        }
    }
}

fn input_of(event: Event) -> Input {
    let key = match event {
        Event::Paste(text) => return Input::Paste(text),
        Event::Key(key) if key.kind != KeyEventKind::Release => key,
        _ => return Input::Redraw,
    };
    match (key.modifiers - KeyModifiers::SHIFT, key.code) {
        (KeyModifiers::NONE, code) => Input::Key(code),
        // In raw mode, Ctrl-C arrives as a key instead of a signal.
        (KeyModifiers::CONTROL, KeyCode::Char('c')) => Input::Quit,
        // Many terminals send Ctrl-H for Backspace.
        (KeyModifiers::CONTROL, KeyCode::Char('h')) => Input::Key(KeyCode::Backspace),
        (KeyModifiers::CONTROL, KeyCode::Char(letter)) => Input::Control(letter),
        _ => Input::Redraw,
    }
}

/// Removes up to `height` rows from the top of `area`, and returns them.
pub fn take_top(area: &mut Rect, height: usize) -> Rect {
    let height = u16::try_from(height).unwrap_or(u16::MAX).min(area.height);
    let top = Rect { height, ..*area };
    area.y += height;
    area.height -= height;
    top
}

/// Removes up to `height` rows from the bottom of `area`, and returns them.
pub fn take_bottom(area: &mut Rect, height: usize) -> Rect {
    let height = u16::try_from(height).unwrap_or(u16::MAX).min(area.height);
    area.height -= height;
    Rect { y: area.bottom(), height, ..*area }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::fs::File;
    use std::io::Read;
    use std::process::{Command, Stdio};

    use crossterm::event::KeyEvent;
    use nix::pty::openpty;
    use nix::sys::termios::tcgetattr;

    use super::*;

    /// Ctrl-K is a common editing key, and must not kill a node.
    #[test]
    fn letter_with_ctrl_or_alt_is_not_a_plain_key() {
        for (letter, modifiers, expected) in [
            ('k', KeyModifiers::NONE, Input::Key(KeyCode::Char('k'))),
            ('G', KeyModifiers::SHIFT, Input::Key(KeyCode::Char('G'))),
            ('k', KeyModifiers::CONTROL, Input::Control('k')),
            ('k', KeyModifiers::ALT, Input::Redraw),
            ('c', KeyModifiers::CONTROL, Input::Quit),
        ] {
            let event = Event::Key(KeyEvent::new(KeyCode::Char(letter), modifiers));
            assert_eq!(input_of(event), expected);
        }
    }

    /// The test runs itself in a child process on a pseudo-terminal, and the child panics while the
    /// screen is open.
    #[test]
    fn panic_restores_the_terminal_before_printing() {
        const PANICS: &str = "KLOG_TEST_PANICS";
        if std::env::var_os(PANICS).is_some() {
            let _terminal = RawTerminal::open().unwrap();
            panic!("on purpose");
        }
        let pty = openpty(None, None).unwrap();
        let before = tcgetattr(&pty.slave).unwrap();
        let side = || Stdio::from(pty.slave.try_clone().unwrap());
        let name = "cmd::screen::tests::panic_restores_the_terminal_before_printing";
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args([name, "--exact", "--nocapture"]).env(PANICS, "1").env("TERM", "xterm");
        let mut child = command.stdin(side()).stdout(side()).stderr(side()).spawn().unwrap();
        drop(command);
        let mut output = File::from(pty.master);
        let reader = std::thread::spawn(move || {
            let mut printed = Vec::new();
            let mut bytes = [0; 4096];
            // Reading fails once every slave descriptor is closed.
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                printed.extend_from_slice(&bytes[..read]);
            }
            String::from_utf8_lossy(&printed).into_owned()
        });
        assert!(!child.wait().unwrap().success());
        assert_eq!(tcgetattr(&pty.slave).unwrap(), before);
        drop(pty.slave);
        let printed = reader.join().unwrap();
        let entered = printed.find("\x1b[?1049h").unwrap();
        let restored = printed.find("\x1b[?1049l").unwrap();
        assert!(
            printed.find("\x1b[?2004h").unwrap() < printed.find("\x1b[?2004l").unwrap(),
            "bracketed paste is enabled and then disabled: {printed:?}"
        );
        assert!(
            entered < restored && restored < printed.find("on purpose").unwrap(),
            "{printed:?}"
        );
    }
}
