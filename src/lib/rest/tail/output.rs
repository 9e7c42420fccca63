//! Writes a tail as JSON lines or as server-sent events, in chunks.

use std::time::{Duration, Instant};

use tokio::sync::mpsc;

use super::cursor::Cursor;
use crate::records::jsonl::{self, Embed};
use crate::records::record::RecordView;
use crate::rest::error::{Code, RestError, Result};
use crate::types::Offset;

/// The id of the last event. A browser that connects again with it gets a 204, and stops.
pub const END_ID: &str = "end";
const CHUNK_BYTES: usize = 64 << 10;
/// How long a browser waits before it connects again.
const RETRY_MS: u32 = 1000;
const GONE: Code = Code(410);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Framing {
    Lines,
    Events,
}

pub struct Output {
    pub cursor: Cursor,
    framing: Framing,
    count_max: Option<u64>,
    chunk: Vec<u8>,
    flushed_at: Instant,
    sender: mpsc::Sender<Result<Vec<u8>>>,
}

impl Output {
    pub fn new(
        framing: Framing,
        cursor: Cursor,
        count_max: Option<u64>,
        sender: mpsc::Sender<Result<Vec<u8>>>,
    ) -> Output {
        Output { cursor, framing, count_max, chunk: Vec::new(), flushed_at: Instant::now(), sender }
    }

    /// Returns whether it has all the records that were asked for.
    pub fn is_complete(&self) -> bool {
        self.count_max.is_some_and(|max| self.cursor.sent >= max)
    }

    pub fn since_flush(&self) -> Duration {
        self.flushed_at.elapsed()
    }

    /// Each event has its own id, because a connection can end after any of them.
    pub fn record(&mut self, view: &RecordView<'_>, embed: Embed) {
        if self.is_complete() {
            return;
        }
        self.cursor.sent += 1;
        self.cursor.set(view.partition, Offset::new(view.offset).unwrap_or_default().next());
        match self.framing {
            Framing::Lines => jsonl::write(&mut self.chunk, view, embed),
            Framing::Events => {
                self.chunk.extend_from_slice(format!("id: {}\ndata: ", self.cursor).as_bytes());
                jsonl::write(&mut self.chunk, view, embed);
                self.chunk.push(b'\n');
            }
        }
        if self.chunk.len() >= CHUNK_BYTES {
            self.flush();
        }
    }

    /// Sends what is buffered. The browser also gets the current id, without an event.
    pub fn checkpoint(&mut self) {
        if self.framing == Framing::Events {
            self.chunk.extend_from_slice(
                format!("retry: {RETRY_MS}\nid: {}\n\n", self.cursor).as_bytes(),
            );
        }
        self.send();
    }

    /// Reports records that no longer exist. Lines cannot say that and go on, so they fail.
    pub fn gap(&mut self, message: &str) -> Result<()> {
        let error = GONE.with(message);
        if self.framing == Framing::Lines {
            return Err(error);
        }
        self.chunk.extend(event("gap", &error));
        Ok(())
    }

    pub fn flush(&mut self) {
        if !self.chunk.is_empty() {
            self.send();
        }
    }

    /// Blocks while the reader is slow. The scan's next wait notices one that has disconnected.
    fn send(&mut self) {
        let _ = self.sender.blocking_send(Ok(std::mem::take(&mut self.chunk)));
        self.flushed_at = Instant::now();
    }

    pub fn finish(mut self, outcome: Result<()>) {
        if outcome.is_ok() && self.framing == Framing::Events {
            self.chunk
                .extend_from_slice(format!("id: {END_ID}\nevent: end\ndata: {{}}\n\n").as_bytes());
        }
        self.flush();
        if let Err(error) = outcome {
            let _ = self.sender.blocking_send(Err(error));
        }
    }
}

/// Returns whether the same request may succeed later.
pub fn is_temporary(error: &RestError) -> bool {
    [Code::KAFKA_RETRIABLE, Code::REGISTRY_FAILED, Code::TOO_MANY, Code::UNAVAILABLE]
        .contains(&error.code)
}

/// Returns the last chunk of a tail that has failed after its status was sent.
pub fn failure(framing: Framing, error: &RestError) -> Vec<u8> {
    match framing {
        Framing::Lines => format!("{}\n", serde_json::json!(error)).into_bytes(),
        Framing::Events if is_temporary(error) => event("failure", error),
        Framing::Events => {
            [format!("id: {END_ID}\n").into_bytes(), event("failure", error)].concat()
        }
    }
}

fn event(name: &str, error: &RestError) -> Vec<u8> {
    format!("event: {name}\ndata: {}\n\n", serde_json::json!(error)).into_bytes()
}
