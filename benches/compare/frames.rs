//! Reads and writes the frames of the Kafka protocol, in versions without tagged fields.
#![allow(dead_code, reason = "each program uses a part")]

use std::io::{self, Read};
use std::net::TcpStream;
use std::ops::Range;

pub const PRODUCE: i64 = 0;
pub const FETCH: i64 = 1;
pub const LIST_OFFSETS: i64 = 2;
pub const OFFSET_COMMIT: i64 = 8;
pub const FIND_COORDINATOR: i64 = 10;
pub const API_VERSIONS: i64 = 18;

/// A buffer grows beyond this size only for a frame that is larger.
const READ_BYTES: usize = 1 << 20;

/// The bytes that a socket has received.
pub struct Inbox {
    pub bytes: Vec<u8>,
    unread: Range<usize>,
}

impl Inbox {
    pub fn new() -> Inbox {
        Inbox { bytes: vec![0; 4096], unread: 0..0 }
    }

    /// Reads once, which invalidates the ranges of earlier frames.
    pub fn fill(&mut self, mut socket: &TcpStream) -> io::Result<()> {
        let was_full = self.unread.end == self.bytes.len();
        if self.unread.start > 0 {
            self.bytes.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        if was_full && (self.bytes.len() < READ_BYTES || self.unread.end == self.bytes.len()) {
            self.bytes.resize(2 * self.bytes.len(), 0);
        }
        let count = socket.read(&mut self.bytes[self.unread.end..])?;
        if count == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.unread.end += count;
        Ok(())
    }

    /// Returns where the next complete frame is in `bytes`, without its length.
    pub fn next_frame(&mut self) -> Option<Range<usize>> {
        let length = u32::from_be_bytes(*self.bytes[self.unread.clone()].first_chunk()?) as usize;
        let frame = self.unread.start + 4..self.unread.start + 4 + length;
        if frame.end > self.unread.end {
            return None;
        }
        self.unread.start = frame.end;
        Some(frame)
    }
}

pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn take(&mut self, length: usize) -> &'a [u8] {
        self.0.split_off(..length).expect("the frame has this field")
    }

    /// Reads a signed integer of `N` bytes.
    pub fn int<const N: usize>(&mut self) -> i64 {
        let mut bytes = [0; 8];
        bytes[..N].copy_from_slice(self.take(N));
        i64::from_be_bytes(bytes) >> (64 - 8 * N)
    }

    /// Reads bytes that follow a length of `N` bytes. Null is empty.
    pub fn sized<const N: usize>(&mut self) -> &'a [u8] {
        let length = self.int::<N>().max(0);
        self.take(length as usize)
    }
}

pub struct Writer(Vec<u8>);

impl Writer {
    pub fn request(api_key: i64, version: i64) -> Writer {
        let mut writer = Writer(vec![0; 4]);
        writer.int::<2>(api_key).int::<2>(version).int::<4>(1).sized::<2>(b"generator");
        writer
    }

    pub fn response(correlation_id: i64) -> Writer {
        let mut writer = Writer(Vec::with_capacity(128));
        writer.int::<4>(0).int::<4>(correlation_id);
        writer
    }

    pub fn int<const N: usize>(&mut self, value: i64) -> &mut Writer {
        self.0.extend_from_slice(&value.to_be_bytes()[8 - N..]);
        self
    }

    pub fn sized<const N: usize>(&mut self, bytes: &[u8]) -> &mut Writer {
        self.int::<N>(bytes.len() as i64);
        self.0.extend_from_slice(bytes);
        self
    }

    /// Starts an array of one topic.
    pub fn topic(&mut self, name: &[u8], partitions: usize) -> &mut Writer {
        self.int::<4>(1).sized::<2>(name).int::<4>(partitions as i64)
    }

    pub fn finish(self) -> Vec<u8> {
        self.finish_before(0)
    }

    /// Returns the start of a frame whose last `rest_bytes` are sent separately.
    pub fn finish_before(mut self, rest_bytes: usize) -> Vec<u8> {
        let length = (self.0.len() - 4 + rest_bytes) as u32;
        self.0[..4].copy_from_slice(&length.to_be_bytes());
        self.0
    }
}
