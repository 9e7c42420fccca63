//! Runs a program on a pseudo-terminal, so that a test can read the screen and press keys.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread;

use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::pty::{Winsize, openpty};
use nix::sys::signal::{Signal, kill};
use nix::sys::termios::{FlowArg, Termios, tcflow, tcgetattr};
use nix::unistd::Pid;

use super::wait::{TEST_TIMEOUT, poll, until};

const COLUMNS: usize = 120;
const LINES: usize = 30;

/// A minimal terminal emulator: a grid of cells, a cursor and a few escape sequences.
#[derive(Debug)]
struct Screen {
    cells: Vec<Vec<char>>,
    cursor: (usize, usize),
    pending: String,
    /// Every byte that the program wrote.
    output: Vec<u8>,
    /// How much of `output` was applied. A read can end within a character.
    applied_len: usize,
    /// Every printed character in order, including those that were erased later.
    history: String,
    /// Whether the alternate screen is active.
    is_alternate: bool,
}

impl Screen {
    fn new(columns: usize, lines: usize) -> Screen {
        Screen {
            cells: vec![vec![' '; columns]; lines],
            cursor: (0, 0),
            pending: String::new(),
            output: Vec::new(),
            applied_len: 0,
            history: String::new(),
            is_alternate: false,
        }
    }

    fn feed(&mut self, bytes: &[u8]) {
        self.output.extend_from_slice(bytes);
        let fresh = &self.output[self.applied_len..];
        let tail = fresh.utf8_chunks().last().map_or(&[][..], |chunk| chunk.invalid());
        let is_incomplete = str::from_utf8(tail).is_err_and(|error| error.error_len().is_none());
        let len = fresh.len() - if is_incomplete { tail.len() } else { 0 };
        let text = String::from_utf8_lossy(&fresh[..len]).into_owned();
        self.applied_len += len;
        for character in text.chars() {
            match (self.pending.is_empty(), character) {
                (true, '\x1b') => self.pending.push(character),
                (true, '\r') => self.cursor.1 = 0,
                (true, '\n') if self.cursor.0 + 1 < self.cells.len() => self.cursor.0 += 1,
                (true, '\n') => {
                    self.cells[0].fill(' ');
                    self.cells.rotate_left(1);
                }
                (true, character) if !character.is_control() => {
                    self.history.push(character);
                    if let Some(cell) = self
                        .cells
                        .get_mut(self.cursor.0)
                        .and_then(|line| line.get_mut(self.cursor.1))
                    {
                        *cell = character;
                    }
                    self.cursor.1 += 1;
                }
                (true, _) => (),
                (false, character) => {
                    self.pending.push(character);
                    if character.is_ascii_alphabetic() {
                        let sequence = std::mem::take(&mut self.pending);
                        self.apply_escape(sequence.trim_start_matches("\x1b["));
                    }
                }
            }
        }
    }

    fn apply_escape(&mut self, sequence: &str) {
        let number = |text: &str| text.parse::<usize>().unwrap_or(1);
        match sequence {
            "2J" => self.cells.iter_mut().for_each(|line| line.fill(' ')),
            "K" | "0K" | "2K" => {
                let line = &mut self.cells[self.cursor.0];
                let start = if sequence == "2K" { 0 } else { self.cursor.1.min(line.len()) };
                line[start..].fill(' ');
            }
            "?1049h" => self.is_alternate = true,
            "?1049l" => self.is_alternate = false,
            _ => {
                if let Some(position) = sequence.strip_suffix('H') {
                    let mut numbers = position.split(';').map(|text| number(text) - 1);
                    self.cursor = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
                } else if let Some(lines) = sequence.strip_suffix('A') {
                    self.cursor.0 = self.cursor.0.saturating_sub(number(lines));
                }
            }
        }
    }

    fn text(&self) -> String {
        self.cells
            .iter()
            .map(|line| line.iter().collect::<String>().trim_end().to_owned() + "\n")
            .collect()
    }
}

/// A program that runs on its own pseudo-terminal.
pub struct Terminal {
    child: Child,
    keyboard: File,
    slave: OwnedFd,
    original_termios: Termios,
    cells: Arc<Mutex<Screen>>,
}

impl Terminal {
    pub fn start(command: Command) -> Terminal {
        Terminal::with_size(command, COLUMNS, LINES)
    }

    pub fn with_size(mut command: Command, columns: usize, lines: usize) -> Terminal {
        let size =
            Winsize { ws_row: lines as u16, ws_col: columns as u16, ws_xpixel: 0, ws_ypixel: 0 };
        let pty = openpty(&size, None).unwrap();
        let original_termios = tcgetattr(&pty.slave).unwrap();
        let side = || Stdio::from(pty.slave.try_clone().unwrap());
        let child = command
            .env("TERM", "xterm")
            .stdin(side())
            .stdout(side())
            .stderr(side())
            .spawn()
            .unwrap();
        drop(command);
        let cells = Arc::new(Mutex::new(Screen::new(columns, lines)));
        let shown = Arc::clone(&cells);
        let mut output = File::from(pty.master.try_clone().unwrap());
        thread::spawn(move || {
            let mut bytes = [0; 4096];
            while let Ok(read @ 1..) = output.read(&mut bytes) {
                shown.lock().unwrap().feed(&bytes[..read]);
            }
        });
        Terminal {
            child,
            keyboard: File::from(pty.master),
            slave: pty.slave,
            original_termios,
            cells,
        }
    }

    /// The current contents of the screen.
    pub fn text(&self) -> String {
        self.cells.lock().unwrap().text()
    }

    /// Waits until `words` is on the screen.
    #[track_caller]
    pub fn wait_for_text(&self, words: &str) {
        let shown = poll(TEST_TIMEOUT, || self.text().contains(words).then_some(()));
        assert!(shown.is_some(), "{words:?} is not on the screen:\n{}", self.text());
    }

    /// Waits until `words` has been printed, even if it was erased since.
    #[track_caller]
    pub fn wait_for_history(&self, words: &str) {
        until(words, TEST_TIMEOUT, || self.history().contains(words).then_some(()));
    }

    /// Everything printed so far, including erased text.
    pub fn history(&self) -> String {
        self.cells.lock().unwrap().history.clone()
    }

    /// Every byte that the program has written, including escape sequences.
    pub fn output(&self) -> Vec<u8> {
        self.cells.lock().unwrap().output.clone()
    }

    /// Makes every further write of the program fail.
    pub fn fail_writes(&self) {
        fcntl(&self.slave, FcntlArg::F_SETFL(OFlag::O_NONBLOCK)).unwrap();
        tcflow(&self.slave, FlowArg::TCOOFF).unwrap();
    }

    /// Whether the program has switched to the alternate screen.
    pub fn is_alternate_screen(&self) -> bool {
        self.cells.lock().unwrap().is_alternate
    }

    pub fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).unwrap();
    }

    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.child.id().cast_signed()), signal).unwrap();
    }

    /// Waits for the program to exit, asserts that it restored the terminal, and returns the exit
    /// code.
    #[track_caller]
    pub fn wait(mut self) -> Option<i32> {
        let code = self.wait_for_original_mode();
        until("the primary screen is restored", TEST_TIMEOUT, || {
            (!self.is_alternate_screen()).then_some(())
        });
        code
    }

    /// Like [`Self::wait`], for a program that can no longer leave the alternate screen.
    #[track_caller]
    pub fn wait_for_original_mode(&mut self) -> Option<i32> {
        let status = until("the program ends", TEST_TIMEOUT, || self.child.try_wait().unwrap());
        assert_eq!(tcgetattr(&self.slave).unwrap(), self.original_termios);
        status.code()
    }

    /// Like [`Self::wait`], and asserts exit code 0.
    #[track_caller]
    pub fn wait_for_success(self) {
        assert_eq!(self.wait(), Some(0));
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
