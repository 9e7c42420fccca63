//! Splits concatenated JSON objects that arrive in arbitrary chunks.

use bytes::Bytes;

use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::produce::embedded::StringTracker;
use crate::rest::request::{BYTE_ORDER_MARK, Buffer};

/// Looks at each byte once. A parser would start again for each chunk of a large object.
#[derive(Default)]
pub struct Splitter {
    /// The start of an object from earlier chunks.
    started: Option<Buffer>,
    depth: usize,
    strings: StringTracker,
}

impl Splitter {
    /// Takes bytes from `chunk` up to the end of the next object. Returns `None` if it needs more.
    pub fn next_object(&mut self, caller: &Caller, chunk: &mut Bytes) -> Result<Option<Bytes>> {
        if self.depth == 0 {
            let is_filler =
                |byte: &&u8| byte.is_ascii_whitespace() || BYTE_ORDER_MARK.contains(byte);
            *chunk = chunk.slice(chunk.iter().take_while(is_filler).count()..);
            match chunk.first() {
                None => return Ok(None),
                Some(b'{') => (),
                Some(_) => {
                    let message = "expected a JSON object for each record, without commas or brackets between them";
                    return Err(Code::BAD_REQUEST.with(message));
                }
            }
        }

        let end = self.find_end(chunk);
        let taken = chunk.split_to(end.unwrap_or(chunk.len()));
        self.started.get_or_insert_default().push(caller, &taken)?;
        if end.is_none() {
            return Ok(None);
        }
        Ok(self.started.take().map(Bytes::from_owner))
    }

    /// Fails if the input has ended within an object.
    pub fn finish(&self) -> Result<()> {
        if self.depth > 0 {
            return Err(Code::BAD_REQUEST.with("the body ends in the middle of a record"));
        }
        Ok(())
    }

    fn find_end(&mut self, chunk: &[u8]) -> Option<usize> {
        for (index, &byte) in chunk.iter().enumerate() {
            let is_in_string = self.strings.step(byte);
            match byte {
                b'{' if !is_in_string => self.depth += 1,
                b'}' if !is_in_string => self.depth -= 1,
                _ => continue,
            }
            if self.depth == 0 {
                return Some(index + 1);
            }
        }
        None
    }
}
