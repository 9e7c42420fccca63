//! Non-blocking reads and writes on a connection's socket, in plaintext or through TLS.

use std::io::{self, BufRead as _, IoSlice, Read, Write};

use std::sync::Arc;

use bytes::{BufMut as _, BytesMut};
use nix::sys::socket::MsgFlags;
use tokio::io::Interest;
use tokio_rustls::rustls::{self, ServerConfig, ServerConnection};

use crate::broker::state::tls::HANDSHAKE_RECORD;
use crate::broker::telemetry::notices::{CloseReason, Notice, Notices};
use crate::host::net::TcpStream;
use crate::os::socket::try_send_parts;
use crate::security::tls::UnsupportedAlgorithm;

use super::outbox::{Chunk, Outbox, SendStatus};

/// How many bytes are encrypted at a time.
const ENCRYPT_BYTES: usize = 64 << 10;

/// Explains a length prefix that exceeds the frame limit. A TLS handshake starts with its record
/// type and major version.
pub fn oversized_frame_reason(prefix: [u8; 4]) -> CloseReason {
    if prefix.starts_with(&[HANDSHAKE_RECORD, 3]) {
        CloseReason::Tls
    } else {
        CloseReason::FrameTooLarge
    }
}

fn log_failed_handshake(error: &rustls::Error, notices: &Notices) {
    match UnsupportedAlgorithm::of_error(error) {
        // The client chooses the algorithm, so it is no part of the key.
        Some(algorithm) => {
            notices.log_once_per("client algorithm".to_owned(), &Notice::ClientAlgorithm(algorithm))
        }
        None => notices.log_closed(CloseReason::Handshake),
    }
}

/// A connection's socket, and its TLS session if it has one.
pub struct Transport {
    socket: Arc<TcpStream>,
    tls: Option<Box<ServerConnection>>,
    /// Whether rustls may hold decrypted bytes that have not been read.
    has_more: bool,
}

/// Adapts a Tokio socket to the non-blocking `Read` and `Write` that rustls needs.
struct SocketIo<'a>(&'a TcpStream);

impl Read for SocketIo<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        self.0.try_read(into)
    }
}

impl Write for SocketIo<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.try_write(bytes)
    }

    /// The default would make one system call per TLS record.
    fn write_vectored(&mut self, records: &[IoSlice<'_>]) -> io::Result<usize> {
        try_send_parts(self.0, records, MsgFlags::empty())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn would_block(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::WouldBlock
}

impl Transport {
    /// Wraps a socket and its established TLS session, if any.
    pub fn new(socket: Arc<TcpStream>, mut tls: Option<Box<ServerConnection>>) -> Transport {
        // `send` bounds the buffer itself.
        if let Some(tls) = &mut tls {
            tls.set_buffer_limit(None);
        }
        Transport { socket, has_more: tls.is_some(), tls }
    }

    /// Returns a handle that does not keep the socket open.
    pub(super) fn weak_socket(&self) -> std::sync::Weak<TcpStream> {
        Arc::downgrade(&self.socket)
    }

    /// Performs the server side of a TLS handshake. A plaintext client gets no TLS alert, because
    /// it would read that as the length of a response.
    pub async fn secure(
        socket: Arc<TcpStream>,
        config: Arc<ServerConfig>,
        notices: &Notices,
    ) -> io::Result<Transport> {
        let mut first = [0];
        if socket.peek(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }

        if first != [HANDSHAKE_RECORD] {
            notices.log_closed(CloseReason::NoTls);
            // Closing a socket with unread data sends a reset, which would look like a network
            // failure.
            let _ = socket.try_read(&mut [0; 4096]);
            return Err(io::ErrorKind::InvalidData.into());
        }

        let mut tls = Box::new(ServerConnection::new(config).map_err(io::Error::other)?);
        while tls.is_handshaking() || tls.wants_write() {
            if tls.wants_write() {
                match tls.write_tls(&mut SocketIo(&socket)) {
                    Err(error) if would_block(&error) => socket.writable().await?,
                    Err(error) => return Err(error),
                    Ok(_) => (),
                }
                continue;
            }
            match tls.read_tls(&mut SocketIo(&socket)) {
                Err(error) if would_block(&error) => socket.readable().await?,
                Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
                read => {
                    read?;
                    if let Err(error) = tls.process_new_packets() {
                        log_failed_handshake(&error, notices);
                        // Send the TLS alert.
                        let _ = tls.write_tls(&mut SocketIo(&socket));
                        return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                    }
                }
            }
        }
        Ok(Transport::new(socket, Some(tls)))
    }

    /// Returns the socket, to wait for readiness.
    pub fn socket(&self) -> &TcpStream {
        &self.socket
    }

    /// Returns the client's certificate, if it presented one.
    pub fn certificate(&self) -> Option<&[u8]> {
        Some(self.tls.as_ref()?.peer_certificates()?.first()?.as_ref())
    }

    /// Returns the server name that the client requested with SNI. Clients do not send IP addresses
    /// there.
    pub fn server_name(&self) -> Option<&str> {
        self.tls.as_ref()?.server_name()
    }

    /// Returns whether data may be readable even if the socket is not.
    pub fn has_more(&self) -> bool {
        self.has_more
    }

    /// Reads at most `limit` bytes into the spare capacity of `into`. Returns 0 at the end of the
    /// stream.
    pub fn receive(&mut self, into: &mut BytesMut, limit: usize) -> io::Result<usize> {
        let capacity = (into.capacity() - into.len()).min(limit);
        let Some(tls) = &mut self.tls else { return receive_plain(&self.socket, into, capacity) };
        let mut received = 0;
        while received < capacity {
            match tls.reader().fill_buf() {
                // The peer has closed the connection, with or without `close_notify`.
                Ok([]) => break,
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                Ok(some) => {
                    let taken = some.len().min(capacity - received);
                    into.put_slice(some.get(..taken).unwrap_or(some));
                    tls.reader().consume(taken);
                    received += taken;
                }
                Err(error) if would_block(&error) => {
                    match tls.read_tls(&mut SocketIo(&self.socket)) {
                        // As in plaintext, data received before a reset is delivered. The next read
                        // reports the end.
                        Err(_) if received > 0 => break,
                        read => {
                            self.has_more = false;
                            read?;
                            tls.process_new_packets().map_err(|error| {
                                io::Error::new(io::ErrorKind::InvalidData, error)
                            })?;
                        }
                    }
                }
                Err(error) => return Err(error),
            }
        }
        self.has_more = received == capacity;
        Ok(received)
    }

    /// Sends as much of the outbox as the socket accepts without blocking.
    pub fn send(&mut self, outbox: &mut Outbox) -> io::Result<SendStatus> {
        if self.tls.is_none() {
            return outbox.send_now(&self.socket);
        }
        loop {
            match self.flush() {
                Err(error) if would_block(&error) => return Ok(SendStatus::Full),
                flushed => flushed?,
            }
            let Some(tls) = &mut self.tls else { return Ok(SendStatus::All) };
            match outbox.take_copy(ENCRYPT_BYTES)? {
                Chunk::Nothing => return Ok(SendStatus::All),
                Chunk::Copy(bytes) => tls.writer().write_all(&bytes)?,
                Chunk::OnDisk(region) => return Ok(SendStatus::OnDisk(region)),
            }
        }
    }

    /// Sends the buffered TLS records. Returns `WouldBlock` if the socket is full.
    fn flush(&mut self) -> io::Result<()> {
        let Some(tls) = &mut self.tls else { return Ok(()) };
        while tls.wants_write() {
            tls.write_tls(&mut SocketIo(&self.socket))?;
        }
        Ok(())
    }
}

/// Sends `close_notify`, so that the client does not suspect a truncation attack.
impl Drop for Transport {
    fn drop(&mut self) {
        if let Some(tls) = &mut self.tls {
            tls.send_close_notify();
            let _ = self.flush();
        }
    }
}

fn receive_plain(socket: &TcpStream, into: &mut BytesMut, capacity: usize) -> io::Result<usize> {
    let mut received = Err(io::ErrorKind::WouldBlock.into());
    let all = socket.try_io(Interest::READABLE, || {
        received = socket.try_read_buf(&mut (&mut *into).limit(capacity));
        match received {
            // A short read means that the socket is drained. `WouldBlock` clears Tokio's readiness
            // flag, which saves a system call on the next read.
            Ok(bytes_len) if bytes_len < capacity => Err(io::ErrorKind::WouldBlock.into()),
            Ok(_) | Err(_) => Ok(()),
        }
    });
    match all {
        Err(error) if !would_block(&error) => Err(error),
        Ok(()) | Err(_) => received,
    }
}
