//! Encoded responses that wait to be sent.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::os::FileSlice;
use crate::protocol::api::ApiKey;
use crate::protocol::codec::{Wire, Writer};

/// Encoded responses in request order.
///
/// Records may stay in their segment files. The encoder then writes only their length, and notes
/// their position as a [`Gap`](crate::protocol::codec::Gap). The connection sends the file region at
/// that position with `sendfile`.
#[derive(Default)]
pub struct ResponseBuffer {
    pub writer: Writer,
    /// The file regions that fill the gaps of `writer`, in order.
    pub slices: VecDeque<FileSlice>,
    /// How long the connection is muted after these responses.
    pub throttle_ms: u32,
    /// For a traced request, the first error in its response.
    pub error_code: Option<i16>,
    /// For a traced request, whether its response has records.
    pub has_records: bool,
}

impl ResponseBuffer {
    /// Encodes one response. Each `Records::Elsewhere` field in it leaves a gap, and its `slot` is
    /// the index of the file region in `slices`.
    pub fn put(
        &mut self,
        api: ApiKey,
        version: i16,
        correlation_id: i32,
        response: &impl Wire,
        slices: &[FileSlice],
    ) {
        let start = self.writer.bytes.len();
        let gaps = self.writer.gaps.len();
        self.writer.put(&[0; 4]);
        api.write_response_header(version, correlation_id, &mut self.writer);
        response.put(api.version(version), &mut self.writer);
        let mut length = self.writer.bytes.len() - start - 4;
        for gap in self.writer.gaps.iter().skip(gaps) {
            let slice = slices
                .get(gap.slot as usize)
                .expect("a handler gives a slice for each gap that it leaves");
            assert!(slice.bytes_len == gap.bytes_len, "the length written is the length sent");
            length += gap.bytes_len;
            self.slices.push_back(slice.clone());
        }
        let length = i32::try_from(length).expect("request limits keep a response below 2 GiB");
        if let Some(prefix) = self.writer.bytes.get_mut(start..start + 4) {
            prefix.copy_from_slice(&length.to_be_bytes());
        }
    }

    /// Adds a length-prefixed message without a response header, as SASL uses after SaslHandshake
    /// version 0.
    pub fn put_bare(&mut self, bytes: &[u8]) {
        self.writer.put(&u32::try_from(bytes.len()).expect("these are short").to_be_bytes());
        self.writer.put(bytes);
    }

    /// Raises the time for which the connection is muted after these responses.
    pub fn throttle(&mut self, ms: u32) {
        self.throttle_ms = self.throttle_ms.max(ms);
    }

    /// The time for which the connection is muted after these responses.
    pub fn throttle_ms(&self) -> u32 {
        self.throttle_ms
    }

    /// Wraps a response that another node encoded. `frame` has no length prefix.
    pub fn of_frame(frame: &[u8]) -> ResponseBuffer {
        let mut buffer = ResponseBuffer::default();
        let length = i32::try_from(frame.len()).expect("it came in a frame of that length");
        buffer.writer.put(&length.to_be_bytes());
        buffer.writer.put(frame);
        buffer
    }

    /// Returns the only response, without its length prefix. It must not refer to files.
    pub fn into_frame(self) -> Bytes {
        assert!(self.slices.is_empty(), "a controller response contains no records");
        Bytes::from(self.writer.bytes).split_off(4)
    }

    /// Returns whether the buffer has no response.
    pub fn is_empty(&self) -> bool {
        self.writer.bytes.is_empty()
    }

    /// Adds the responses of `later` after these.
    pub fn append(&mut self, later: ResponseBuffer) {
        self.throttle(later.throttle_ms);
        if self.is_empty() {
            *self = ResponseBuffer { throttle_ms: self.throttle_ms, ..later };
            return;
        }
        let shift = self.writer.bytes.len();
        self.writer.put(&later.writer.bytes);
        self.writer.gaps.extend(later.writer.gaps.into_iter().map(|mut gap| {
            gap.at += shift;
            gap
        }));
        self.slices.extend(later.slices);
    }
}
