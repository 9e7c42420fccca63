//! A blocking connection for sending single requests or arbitrary bytes to a broker.

use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use bytes::Bytes;
use klog::internal::protocol::api::Request;
use klog::internal::protocol::api::k03_metadata::{self, MetadataRequest};
use klog::internal::protocol::api::k19_create_topics::{self, CreateTopicsRequest};
use klog::internal::protocol::codec::{Reader, Wire};
use klog::internal::protocol::header::{RequestHeader, encode_request};

use super::wait::{TEST_TIMEOUT, until};

/// A connection with read and write timeouts that assigns correlation ids.
pub struct RawConnection {
    stream: TcpStream,
    correlation_id: i32,
}

impl RawConnection {
    /// Connects to `host:port`.
    pub fn connect(address: &str) -> io::Result<RawConnection> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TEST_TIMEOUT))?;
        stream.set_write_timeout(Some(TEST_TIMEOUT))?;
        Ok(RawConnection { stream, correlation_id: 0 })
    }

    pub fn set_read_timeout(&self, deadline: Duration) {
        self.stream.set_read_timeout(Some(deadline)).unwrap();
    }

    /// Sends bytes without a length prefix.
    pub fn send_bytes(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.stream.write_all(bytes)
    }

    /// Sends `frame` with its length prefix.
    pub fn send_frame(&mut self, frame: &[u8]) -> io::Result<()> {
        let mut bytes = i32::try_from(frame.len()).unwrap().to_be_bytes().to_vec();
        bytes.extend_from_slice(frame);
        self.stream.write_all(&bytes)
    }

    /// Reads the next frame. Returns `None` if the peer has closed the connection.
    pub fn read_frame(&mut self) -> io::Result<Option<Bytes>> {
        let mut length = [0; 4];
        match self.stream.read_exact(&mut length) {
            Err(error)
                if matches!(
                    error.kind(),
                    ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
                ) =>
            {
                return Ok(None);
            }
            other => other?,
        }
        let mut frame = vec![0; usize::try_from(i32::from_be_bytes(length)).unwrap()];
        self.stream.read_exact(&mut frame)?;
        Ok(Some(frame.into()))
    }

    /// Reads only the length prefix of the next frame.
    pub fn read_length(&mut self) -> usize {
        let mut length = [0; 4];
        self.stream.read_exact(&mut length).unwrap();
        usize::try_from(i32::from_be_bytes(length)).unwrap()
    }

    /// Sends a request and returns its correlation id.
    pub fn send<R: Request>(&mut self, version: i16, request: &R) -> io::Result<i32> {
        self.correlation_id += 1;
        let header = RequestHeader {
            key: R::KEY.number(),
            version,
            correlation_id: self.correlation_id,
            client_id: Some("by hand".to_owned()),
        };
        self.send_frame(&encode_request(&header, request).bytes)?;
        Ok(self.correlation_id)
    }

    /// Sends requests in one write and returns their correlation ids.
    pub fn send_pipelined<R: Request>(
        &mut self,
        version: i16,
        requests: &[R],
    ) -> io::Result<Vec<i32>> {
        let (bytes, ids) = self.frames(version, requests);
        self.send_bytes(&bytes).map(|()| ids)
    }

    /// Encodes requests as frames. Returns the bytes and the correlation ids.
    pub fn frames<R: Request>(&mut self, version: i16, requests: &[R]) -> (Vec<u8>, Vec<i32>) {
        let mut bytes = Vec::new();
        let mut ids = Vec::new();
        for request in requests {
            self.correlation_id += 1;
            ids.push(self.correlation_id);
            let header = RequestHeader {
                key: R::KEY.number(),
                version,
                correlation_id: self.correlation_id,
                client_id: Some("by hand".to_owned()),
            };
            let frame = encode_request(&header, request).bytes;
            bytes.extend_from_slice(&i32::try_from(frame.len()).unwrap().to_be_bytes());
            bytes.extend_from_slice(&frame);
        }
        (bytes, ids)
    }

    /// Reads the next response and its correlation id. Returns `None` if the peer has closed the
    /// connection.
    pub fn read<R: Request>(&mut self, version: i16) -> io::Result<Option<(i32, R::Response)>> {
        let Some(frame) = self.read_frame()? else { return Ok(None) };
        let mut input = Reader::new(frame);
        let correlation_id = R::KEY.read_response_header(version, &mut input).unwrap();
        let response = R::Response::get(R::KEY.version(version), &mut input).unwrap();
        assert_eq!(input.left(), 0, "bytes after the response");
        Ok(Some((correlation_id, response)))
    }

    /// Sends a request and reads its response.
    pub fn call<R: Request>(&mut self, version: i16, request: &R) -> R::Response {
        let sent = self.send(version, request).unwrap();
        let (correlation_id, response) =
            self.read::<R>(version).unwrap().expect("the node closed the connection");
        assert_eq!(correlation_id, sent);
        response
    }

    /// Creates a topic with one partition, and waits until the broker's metadata has it.
    pub fn create_topic(&mut self, name: &str) {
        let topic = k19_create_topics::RequestTopic {
            name: name.to_owned(),
            num_partitions: 1,
            replication_factor: 1,
            ..<_>::default()
        };
        self.call(4, &CreateTopicsRequest { topics: vec![topic], ..<_>::default() });
        until("the topic exists", TEST_TIMEOUT, || {
            let response = self.call(12, &metadata_request([name]));
            (response.topics[0].error_code == 0).then_some(())
        });
    }

    /// Reads the response to a version 12 [`metadata_request`], and returns whether its first topic
    /// existed when the broker handled the request.
    pub fn read_topic_exists(&mut self) -> bool {
        let (_, response) = self.read::<MetadataRequest>(12).unwrap().unwrap();
        response.topics[0].error_code == 0
    }
}

/// Builds a Metadata request that does not create its topics.
pub fn metadata_request<'a>(names: impl IntoIterator<Item = &'a str>) -> MetadataRequest {
    let topic =
        |name: &str| k03_metadata::RequestTopic { name: Some(name.to_owned()), ..<_>::default() };
    MetadataRequest {
        topics: Some(names.into_iter().map(topic).collect()),
        allow_auto_topic_creation: false,
        ..<_>::default()
    }
}

/// Builds an ApiVersions frame of `bytes_len` bytes, with its length prefix. Its version is
/// unknown, so the broker ignores the body.
pub fn padded_request(bytes_len: usize) -> Vec<u8> {
    [&u32::try_from(bytes_len).unwrap().to_be_bytes()[..], &[0, 18, 0, 99], &vec![0; bytes_len - 4]]
        .concat()
}
