//! Reads the chunks of a followed file in the ways that depend on its start: its encoding, and the
//! header of its table.

use std::borrow::Cow;
use std::io::Read as _;
use std::time::Instant;

use encoding_rs::Encoding;
use klog::client::Header;
use klog::internal::records::input::RecordParser;
use klog::internal::tools::follow::{Chunk, Flush};
use klog::internal::types::text::{TextReader, bom_len};
use memchr::{memchr, memchr2_iter, memrchr};

use super::multiline::TextFeeder;
use super::sink::Sink;
use crate::error::{Code, Failure};

#[derive(Default)]
pub struct FileReader<'a> {
    encoding: Option<&'static Encoding>,
    table: Option<RecordParser<'a>>,
    has_given_columns: bool,
}

impl<'a> FileReader<'a> {
    /// `head` has the first lines of the file, and `chunk` is where the reading continues.
    /// `columns` are those that its log had before.
    pub fn new(
        sink: &Sink<'a>,
        head: &[u8],
        chunk: &Chunk<'_>,
        columns: &[String],
    ) -> Result<FileReader<'a>, Failure> {
        let options = sink.options();
        let encoding = if bom_len(head) == 0 { options.encoding } else { None };
        let mut table = options
            .has_cells()
            .then(|| RecordParser::new(&options.framing).with_schema(sink.table_schema()));
        if let Some(table) = &mut table {
            let (text, _) = decode(&head[bom_len(head)..], encoding);
            table.continue_table(&text, columns);
            if chunk.offset > 0 {
                table.step(&text, true).map_err(|error| unreadable(chunk, &error.reason))?;
            }
        }
        Ok(FileReader { encoding, table, has_given_columns: false })
    }

    /// Returns the columns of the table once, after its header is found.
    pub fn take_columns(&mut self) -> Option<Vec<String>> {
        let columns =
            self.table.as_ref().filter(|it| it.has_header() && !self.has_given_columns)?.columns();
        self.has_given_columns = true;
        Some(columns.to_vec())
    }

    /// Sends the complete records of a chunk, and returns their length in it.
    pub fn feed(
        &mut self,
        feeder: &mut TextFeeder<'_>,
        sink: &mut Sink<'_>,
        chunk: &Chunk<'_>,
        headers: &[Header<'_>],
        deadline: Option<Instant>,
    ) -> anyhow::Result<usize> {
        let mut bytes = chunk.bytes;
        feeder.sent = chunk.sent;
        if self.encoding.is_none() && self.table.is_none() {
            return feeder.feed(sink, bytes, chunk.flush, headers, deadline);
        }
        // Half a line may end within a character.
        if chunk.flush != Flush::All {
            bytes = complete_lines(bytes);
        }
        let (text, is_valid) = decode(bytes, self.encoding);
        let flush = if is_valid { chunk.flush } else { Flush::Parts };
        let fed_len = match &mut self.table {
            Some(table) => {
                let mark_len = if chunk.offset == 0 { bom_len(&text) } else { 0 };
                let fed =
                    feeder.feed_rows(sink, (table, &text[mark_len..]), flush, headers, deadline)?;
                match fed.map_err(|reason| unreadable(chunk, &reason))? {
                    0 => 0,
                    len => mark_len + len,
                }
            }
            None => feeder.feed(sink, &text, flush, headers, deadline)?,
        };

        let Some(encoding) = self.encoding else { return Ok(fed_len) };
        if is_valid && fed_len == text.len() {
            return Ok(bytes.len());
        }
        if !is_valid && fed_len == 0 && !feeder.is_delayed {
            let line = &bytes[..memchr(b'\n', bytes).map_or(bytes.len(), |at| at + 1)];
            feeder.reject(line, &format!("not valid {}; check --encoding", encoding.name()));
            return Ok(line.len());
        }
        // A record ends at a line break, and those are the same in both encodings.
        let breaks_count = memchr2_iter(b'\r', b'\n', &text[..fed_len]).count();
        Ok(memchr2_iter(b'\r', b'\n', bytes).take(breaks_count).last().map_or(0, |at| at + 1))
    }
}

/// Returns the lines before the first invalid one as UTF-8, and whether that is all.
fn decode<'t>(bytes: &'t [u8], encoding: Option<&'static Encoding>) -> (Cow<'t, [u8]>, bool) {
    let Some(encoding) = encoding else { return (bytes.into(), true) };
    let mut text = Vec::new();
    let is_valid = TextReader::with_encoding(bytes, encoding, "").read_to_end(&mut text).is_ok();
    if !is_valid {
        text.truncate(complete_lines(&text).len());
    }
    (text.into(), is_valid)
}

fn complete_lines(bytes: &[u8]) -> &[u8] {
    &bytes[..memrchr(b'\n', bytes).map_or(0, |at| at + 1)]
}

fn unreadable(chunk: &Chunk<'_>, reason: &str) -> Failure {
    Failure::failed(Code::BadInput, format!("{}: {reason}", chunk.name))
        .hint("to ship the other files, leave this one out with --exclude")
}
