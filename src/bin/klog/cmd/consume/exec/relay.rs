//! Passes a command's output on through a pipe, and keeps its end.

use std::io::{self, PipeWriter, Write as _};
use std::os::fd::AsFd as _;

use rustix::buffer::spare_capacity;
use tokio::net::unix::pipe::Receiver;
use tokio::sync::watch;

use super::children::Children;

/// The size of the text that a dead letter gets.
const TAIL_BYTES_MAX: usize = 4096;
/// The default capacity of a pipe, so that a read does not split one of the command's writes.
const READ_BYTES: usize = 64 << 10;
/// The largest capacity that a command can give its pipe. What follows that much after the
/// command's exit comes from a background process.
const PIPE_BYTES_MAX: usize = 1 << 20;

/// One of klog's own output streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    Stdout,
    Stderr,
}

pub struct Relay {
    pipe: Receiver,
    target: Stream,
    tail: Vec<u8>,
}

impl Relay {
    /// Returns the relay and the command's end of its pipe.
    pub fn open(target: Stream) -> io::Result<(Relay, PipeWriter)> {
        let (reader, writer) = io::pipe()?;
        let pipe = Receiver::from_owned_fd(reader.into())?;
        Ok((Relay { pipe, target, tail: Vec::new() }, writer))
    }

    /// Copies everything that the command writes until it has exited, and returns the end of that
    /// as text.
    pub async fn run(
        mut self,
        mut exited: watch::Receiver<()>,
        children: &Children,
    ) -> io::Result<String> {
        loop {
            tokio::select! {
                biased;
                _ = exited.changed() => break,
                ready = self.pipe.readable() => ready?,
            }
            match self.pipe.try_io(|| self.read()) {
                Ok(bytes) if bytes.is_empty() => return Ok(tail_text(&self.tail)),
                Ok(bytes) => self.forward(bytes).await?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Err(error),
            }
        }

        // The runtime may not have seen the last write yet, so these reads do not ask it.
        let mut drained_bytes = 0;
        while drained_bytes <= PIPE_BYTES_MAX
            && let Ok(bytes) = self.read()
        {
            if bytes.is_empty() {
                return Ok(tail_text(&self.tail));
            }
            drained_bytes += bytes.len();
            self.forward(bytes).await?;
        }

        // A background process has the pipe. `cat` serves it, also after klog has exited.
        let pipe = self.pipe.into_blocking_fd()?;
        let script = match self.target {
            Stream::Stdout => "exec cat",
            Stream::Stderr => "exec cat >&2",
        };
        children.spawn_detached(script, [Some(pipe.as_fd()), None, None])?;
        Ok(tail_text(&self.tail))
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(READ_BYTES);
        rustix::io::read(&self.pipe, spare_capacity(&mut bytes))?;
        Ok(bytes)
    }

    async fn forward(&mut self, bytes: Vec<u8>) -> io::Result<()> {
        self.tail.extend_from_slice(&bytes[bytes.len().saturating_sub(TAIL_BYTES_MAX)..]);
        self.tail.drain(..self.tail.len().saturating_sub(TAIL_BYTES_MAX));
        let target = self.target;
        // A blocked stream must not stall the heartbeats. A closed one is no failure of the record.
        let write = tokio::task::spawn_blocking(move || {
            let _ = match target {
                Stream::Stdout => {
                    io::stdout().write_all(&bytes).and_then(|()| io::stdout().flush())
                }
                Stream::Stderr => io::stderr().write_all(&bytes),
            };
        });
        Ok(write.await?)
    }
}

/// Returns at most [`TAIL_BYTES_MAX`] bytes of UTF-8 without control characters other than newlines
/// and tabs.
fn tail_text(tail: &[u8]) -> String {
    // The start may have been cut inside a character.
    let cut_len = tail.iter().take(3).take_while(|byte| matches!(byte, 0x80..0xc0)).count();
    let text = String::from_utf8_lossy(&tail[cut_len..]).replace("\r\n", "\n").replace('\r', "\n");
    let text = text.replace(|it: char| it.is_control() && !matches!(it, '\n' | '\t'), "\u{fffd}");
    let text = text.trim_end();
    text[text.ceil_char_boundary(text.len().saturating_sub(TAIL_BYTES_MAX))..].to_owned()
}
