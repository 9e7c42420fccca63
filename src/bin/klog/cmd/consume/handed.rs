//! Stdout, and what of it was really handed over: a group's commits follow that, not what was fetched or formatted.
//!
//! ```text
//! record → buffer → write(2) → the pipe → the reader
//!                            └ handed ────┴ taken
//! ```
//! While the reader lives, handed is enough: it will take the rest. When it is gone, what still lies in the pipe was never taken,
//! and the kernel says how much that is. So that `| head -2` takes two and not a whole pipe's worth, the first records go through
//! the pipe one at a time, each after the one before was taken.
//!
//! Some programs give their children a socket instead, as Node.js does. What lies in one is thrown away with its reader, so only what
//! was seen to be taken counts then.

use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::time::Duration;

use klog::cluster::unsent_bytes;
use klog::types::{Offset, TopicPartition};

use crate::output::{is_abandoned, on_stdout};
use crate::signals::Stop;

/// When the buffer is written.
const FLUSH_BYTES: usize = 256 << 10;
/// How many records go through a pipe one at a time.
const ONE_BY_ONE: u64 = 1000;
/// The most that a pipe holds (`/proc/sys/fs/pipe-max-size`), and more than a socket does: older records than that were taken.
const PIPE_BYTES_MAX: u64 = 1 << 20;

/// Where a record ends in the stream of bytes, and the position after it.
#[derive(Debug)]
struct Mark {
    end: u64,
    tp: usize,
    next: Offset,
}

/// What stdout is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Pipe,
    Socket,
    /// A file or a terminal: what is written has arrived.
    Other,
}

/// Stdout.
pub struct Handed {
    file: File,
    kind: Kind,
    buffer: Vec<u8>,
    /// Bytes that write(2) took.
    written: u64,
    records: u64,
    /// Whether positions matter: only in a group.
    marked: bool,
    marks: VecDeque<Mark>,
    partitions: Vec<TopicPartition>,
    /// A signal ends the wait for a slow reader.
    stop: Option<Stop>,
    /// Positions that were taken for sure, by index in `partitions`.
    taken: BTreeMap<usize, Offset>,
}

impl Handed {
    /// Takes over stdout. `marked`: keep count of positions.
    pub fn stdout(marked: bool, stop: Stop) -> io::Result<Handed> {
        let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
        let kind = match file.metadata()?.file_type() {
            behind if behind.is_fifo() => Kind::Pipe,
            behind if behind.is_socket() => Kind::Socket,
            _ => Kind::Other,
        };
        Ok(Handed { stop: Some(stop), ..Handed::of(file, kind, marked) })
    }

    fn of(file: File, kind: Kind, marked: bool) -> Handed {
        Handed {
            file,
            kind,
            buffer: Vec::with_capacity(FLUSH_BYTES * 2),
            written: 0,
            records: 0,
            marked,
            marks: VecDeque::new(),
            stop: None,
            partitions: Vec::new(),
            taken: BTreeMap::new(),
        }
    }

    /// The number under which a partition's records are marked.
    pub fn index(&mut self, tp: &TopicPartition) -> usize {
        match self.partitions.iter().position(|known| known == tp) {
            Some(index) => index,
            None => {
                self.partitions.push(tp.clone());
                self.partitions.len() - 1
            }
        }
    }

    /// Reading of a partition began there: nothing before it is owed to anybody. Once for each partition that is ours.
    pub fn began(&mut self, tp: &TopicPartition, at: Offset) {
        if self.marked {
            let index = self.index(tp);
            self.taken.entry(index).or_insert(at);
        }
    }

    /// Where the next record is written to.
    #[inline]
    pub fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// A record was written to the buffer: `next` is the position after it.
    #[inline]
    pub fn ended(&mut self, tp: usize, next: Offset) -> io::Result<()> {
        self.records += 1;
        if self.marked {
            self.mark(tp, next);
            if self.kind != Kind::Other && self.records <= ONE_BY_ONE {
                self.flush()?;
                return self.wait_until_taken();
            }
        }
        if FLUSH_BYTES <= self.buffer.len() { self.flush() } else { Ok(()) }
    }

    /// What lies between the last record and `next` does not show: it counts as read with that record.
    pub fn passed(&mut self, tp: usize, next: Offset) {
        if self.marked {
            self.mark(tp, next);
        }
    }

    /// Positions of a partition without a byte between them are one mark: records that do not show cost no memory, however many there are.
    fn mark(&mut self, tp: usize, next: Offset) {
        let end = self.written + self.buffer.len() as u64;
        match self.marks.iter_mut().rev().take_while(|mark| mark.end == end).find(|mark| mark.tp == tp) {
            Some(mark) => mark.next = next,
            None => self.marks.push_back(Mark { end, tp, next }),
        }
    }

    /// Writes what is in the buffer.
    pub fn flush(&mut self) -> io::Result<()> {
        self.see_taken();
        let mut done = 0;
        let outcome = loop {
            match self.file.write(&self.buffer[done..]) {
                _ if done == self.buffer.len() => break Ok(()),
                Ok(0) => break Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => done += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => break Err(on_stdout(error)),
            }
        };
        self.written += done as u64;
        self.buffer.drain(..done);
        self.settle(self.written.saturating_sub(if self.kind == Kind::Other { 0 } else { PIPE_BYTES_MAX }));
        outcome
    }

    /// Positions of records that end at or before `bytes` are certain.
    fn settle(&mut self, bytes: u64) {
        while let Some(mark) = self.marks.front().filter(|mark| mark.end <= bytes) {
            self.taken.insert(mark.tp, mark.next);
            self.marks.pop_front();
        }
    }

    /// The positions that may be committed now: after the last record that was handed over, or, where the reader is gone, taken.
    pub fn positions(&self) -> BTreeMap<TopicPartition, Offset> {
        let bytes = match (self.reader_is_gone(), self.kind) {
            (true, Kind::Socket) => 0,
            (true, Kind::Pipe | Kind::Other) => self.written.saturating_sub(self.unread()),
            (false, _) => self.written,
        };
        let mut positions = self.taken.clone();
        positions.extend(self.marks.iter().take_while(|mark| mark.end <= bytes).map(|mark| (mark.tp, mark.next)));
        positions.into_iter().filter_map(|(tp, next)| Some((self.partitions.get(tp)?.clone(), next))).collect()
    }

    /// A partition was cut there: records behind that which are still on their way say nothing of those that take their offsets.
    pub fn rewind(&mut self, tp: &TopicPartition, cut: Offset) {
        let index = self.index(tp);
        let marks = self.marks.iter_mut().filter(|mark| mark.tp == index).map(|mark| &mut mark.next);
        marks.chain(self.taken.get_mut(&index)).for_each(|next| *next = cut.min(*next));
    }

    /// Forgets a partition that is no longer ours.
    pub fn forget(&mut self, tp: &TopicPartition) {
        if let Some(index) = self.partitions.iter().position(|known| known == tp) {
            self.taken.remove(&index);
            self.marks.retain(|mark| mark.tp != index);
        }
    }

    /// How much of what was written lies there still; of a socket, only whether something does.
    fn unread(&self) -> u64 {
        match self.kind {
            Kind::Pipe => rustix::io::ioctl_fionread(&self.file).unwrap_or(0),
            Kind::Socket => unsent_bytes(&self.file).unwrap_or(0),
            Kind::Other => 0,
        }
    }

    /// Whether nobody takes what is written any more.
    pub fn reader_is_gone(&self) -> bool {
        self.kind != Kind::Other && is_abandoned(&self.file)
    }

    /// Gives whether the reader has taken all of it, and remembers that of a socket.
    fn see_taken(&mut self) -> bool {
        let is_taken = self.unread() == 0;
        // Race: a reader that goes empties the socket, so it has to be there after the socket was seen empty.
        if is_taken && self.kind == Kind::Socket && !self.reader_is_gone() {
            self.settle(self.written);
        }
        is_taken
    }

    /// Waits until the reader has taken all of it; fails as a write would when it is gone.
    fn wait_until_taken(&mut self) -> io::Result<()> {
        let mut wait = Duration::from_micros(5);
        while !self.see_taken() && !self.stop.as_ref().is_some_and(Stop::asked) {
            if self.reader_is_gone() {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            // A reader that takes its time, such as a pager, holds us up as a full pipe would.
            std::thread::sleep(wait);
            wait = (wait * 2).min(Duration::from_millis(5));
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::io::Read;
    use std::os::fd::OwnedFd;
    use std::os::unix::net::UnixStream;

    use super::super::sample::{offset, tp};
    use super::*;

    fn pipe() -> (File, Handed) {
        let (reader, writer) = rustix::pipe::pipe().unwrap();
        (File::from(reader), Handed::of(File::from(writer), Kind::Pipe, true))
    }

    #[test]
    fn what_is_only_in_the_buffer_is_not_handed_over() {
        let (_reader, mut out) = pipe();
        out.records = ONE_BY_ONE;
        let one = out.index(&tp(1));
        out.buffer().extend_from_slice(b"a\n");
        out.ended(one, offset(5)).unwrap();
        assert!(out.positions().is_empty());
        out.flush().unwrap();
        assert_eq!(out.positions(), BTreeMap::from([(tp(1), offset(5))]));
        out.forget(&tp(1));
        assert!(out.positions().is_empty());
    }

    #[test]
    fn where_reading_began_counts_until_something_was_handed_over() {
        let (_reader, mut out) = pipe();
        out.records = ONE_BY_ONE;
        out.began(&tp(0), offset(3));
        out.began(&tp(1), offset(7));
        out.buffer().extend_from_slice(b"a\n");
        let one = out.index(&tp(1));
        out.ended(one, offset(8)).unwrap();
        out.flush().unwrap();
        out.began(&tp(1), offset(9));
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(3)), (tp(1), offset(8))]));
        (0..2).for_each(|partition| out.rewind(&tp(partition), offset(2)));
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(2)), (tp(1), offset(2))]), "none stays behind a cut");
    }

    #[test]
    fn what_a_reader_left_in_the_pipe_was_not_taken() {
        let (mut reader, mut out) = pipe();
        out.records = ONE_BY_ONE;
        let (zero, one) = (out.index(&tp(0)), out.index(&tp(1)));
        for (tp, next) in [(zero, 1), (one, 1), (zero, 2), (one, 2)] {
            out.buffer().extend_from_slice(b"ab\n");
            out.ended(tp, offset(next)).unwrap();
        }
        out.flush().unwrap();
        let mut taken = [0; 7];
        reader.read_exact(&mut taken).unwrap();
        drop(reader);
        // Two whole records and a byte of the third.
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(1)), (tp(1), offset(1))]));
        out.buffer().extend_from_slice(b"more\n");
        out.ended(zero, offset(3)).unwrap();
        assert_eq!(out.flush().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(1)), (tp(1), offset(1))]));
    }

    /// As Node.js gives it to its children.
    #[test]
    fn what_a_reader_left_in_a_socket_was_not_taken() {
        let (mut reader, writer) = UnixStream::pair().unwrap();
        let mut out = Handed::of(File::from(OwnedFd::from(writer)), Kind::Socket, true);
        out.records = ONE_BY_ONE;
        let zero = out.index(&tp(0));
        let mut write = |next: i64| {
            out.buffer().extend_from_slice(b"ab\n");
            out.ended(zero, offset(next)).unwrap();
            out.flush().unwrap();
            out.positions()
        };
        let at = |next| BTreeMap::from([(tp(0), offset(next))]);
        assert_eq!(write(1), at(1));
        reader.read_exact(&mut [0; 3]).unwrap();
        assert_eq!(write(2), at(2));
        reader.read_exact(&mut [0; 2]).unwrap();
        assert_eq!(write(3), at(3));
        drop(reader);
        assert!(out.reader_is_gone());
        assert_eq!(out.positions(), at(1));
        out.buffer().extend_from_slice(b"more\n");
        assert_eq!(out.flush().unwrap_err().kind(), io::ErrorKind::BrokenPipe);
        assert_eq!(out.positions(), at(1));
    }

    #[test]
    fn what_is_left_out_costs_no_memory() {
        let (_reader, mut out) = pipe();
        let (zero, one) = (out.index(&tp(0)), out.index(&tp(1)));
        out.records = ONE_BY_ONE;
        out.buffer().extend_from_slice(b"a\n");
        out.ended(zero, offset(1)).unwrap();
        for next in 2..=1_000_000 {
            out.passed(zero, offset(next));
            out.passed(one, offset(next));
        }
        assert_eq!(out.marks.len(), 2);
        out.flush().unwrap();
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(1_000_000)), (tp(1), offset(1_000_000))]));
    }

    #[test]
    fn the_first_records_go_one_by_one() {
        let (mut reader, mut out) = pipe();
        let head = std::thread::spawn(move || {
            let mut two = [0; 4];
            reader.read_exact(&mut two).unwrap();
        });
        let zero = out.index(&tp(0));
        let mut broken = None;
        for next in 1..=9 {
            out.buffer().extend_from_slice(b"x\n");
            if let Err(error) = out.ended(zero, offset(next)) {
                broken = Some(error.kind());
                break;
            }
        }
        head.join().unwrap();
        assert_eq!(broken, Some(io::ErrorKind::BrokenPipe));
        assert_eq!(out.positions(), BTreeMap::from([(tp(0), offset(2))]));
    }
}
