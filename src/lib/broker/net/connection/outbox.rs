//! The send queue of one connection: encoded responses, with gaps that are filled from segment
//! files.
//!
//! Encoded bytes are sent in as few system calls as possible. File regions go from the page cache
//! to the socket with `sendfile`.

use std::io::{self, IoSlice};

use tokio::sync::oneshot;

use crate::broker::api::buffer::ResponseBuffer;
use crate::broker::runtime::supervisor::spawn_blocking_isolated;
use crate::host::net::TcpStream;
use crate::os::socket::{set_corked, try_send, try_send_file, try_send_parts};
use crate::os::sys::MORE_FOLLOWS;
use crate::os::{FileSlice, PAGE_BYTES};

/// The buffer capacity that an outbox keeps between responses.
const KEPT_BYTES: usize = 64 << 10;

/// The result of a non-blocking send.
pub enum SendStatus {
    /// Everything is sent.
    All,
    /// The socket's send buffer is full.
    Full,
    /// The next region is not in the page cache. Sending it now would block the worker thread, so
    /// the caller must [`load`] it.
    OnDisk(FileSlice),
}

/// How much of a file region is checked for residency and sent at a time.
const REGION_BYTES: usize = 1 << 20;

/// The unsent responses of one connection.
#[derive(Default)]
pub struct Outbox {
    responses: ResponseBuffer,
    /// How many of the encoded bytes have been sent.
    sent: usize,
    /// How many gaps have been sent completely, and how many bytes of the next one.
    gaps_sent: usize,
    gap_sent: usize,
    /// How many bytes of the next gap have been found in the page cache or loaded into it.
    gap_resident: usize,
}

/// The next part of an outbox, for a caller that needs a copy.
pub enum Chunk {
    /// The outbox is empty.
    Nothing,
    /// The next bytes.
    Copy(Vec<u8>),
    /// The next region is not in the page cache.
    OnDisk(FileSlice),
}

impl Outbox {
    /// Returns the buffer to which responses are appended.
    pub fn responses(&mut self) -> &mut ResponseBuffer {
        &mut self.responses
    }

    /// Appends responses that were encoded in another buffer.
    pub fn append(&mut self, responses: ResponseBuffer) {
        self.responses.append(responses);
    }

    /// Takes the time for which the connection must be muted, and resets it.
    pub fn take_throttle_ms(&mut self) -> u32 {
        std::mem::take(&mut self.responses.throttle_ms)
    }

    /// Returns the number of unsent bytes, including those in files.
    pub fn waiting(&self) -> usize {
        self.responses.writer.bytes.len() - self.sent
            + self.responses.slices.iter().map(|slice| slice.bytes_len).sum::<usize>()
            - self.gap_sent
    }

    /// Returns the file region that is being sent or is next.
    pub fn region(&self) -> Option<&FileSlice> {
        self.responses.slices.front()
    }

    /// Sends as much as the socket accepts without blocking.
    pub fn send_now(&mut self, stream: &TcpStream) -> io::Result<SendStatus> {
        // `sendfile` has no `MSG_MORE`, and in flexible versions at least three bytes follow a
        // region. Without corking, they would be a separate packet and wake the client again.
        let is_region_followed = self
            .responses
            .writer
            .gaps
            .get(self.gaps_sent)
            .is_some_and(|gap| gap.at < self.responses.writer.bytes.len());
        if !is_region_followed {
            return self.send_now_parts(stream);
        }

        let is_corked = set_corked(stream, true).is_ok();
        let sent = self.send_now_parts(stream);
        if is_corked {
            set_corked(stream, false)?;
        }
        sent
    }

    fn send_now_parts(&mut self, stream: &TcpStream) -> io::Result<SendStatus> {
        loop {
            if let Some(on_disk) = self.next_uncached() {
                return Ok(SendStatus::OnDisk(on_disk));
            }
            match self.send(stream) {
                Ok(true) => return Ok(SendStatus::All),
                Ok(false) => (),
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(SendStatus::Full),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => (),
                Err(e) => return Err(e),
            }
        }
    }

    /// Returns the next part of the current region if it is not in the page cache. Each part is
    /// returned only once, and is then sent even if it has been evicted again.
    fn next_uncached(&mut self) -> Option<FileSlice> {
        let slice = self.responses.slices.front()?;
        if self.gap_sent < self.gap_resident {
            return None;
        }
        let next = slice.part(self.gap_sent, REGION_BYTES);
        self.gap_resident = self.gap_sent + next.bytes_len;
        (!next.is_in_memory()).then_some(next)
    }

    /// Makes one system call, and returns whether everything has been sent.
    fn send(&mut self, stream: &TcpStream) -> io::Result<bool> {
        let gap = self.responses.writer.gaps.get(self.gaps_sent);
        let until = gap.map_or(self.responses.writer.bytes.len(), |gap| gap.at);
        if self.sent < until {
            let part = self.responses.writer.bytes.get(self.sent..until).unwrap_or(&[]);
            let Some(slice) = gap.and(self.responses.slices.front()) else {
                self.sent += try_send(stream, part)?;
                let is_done = self.sent == self.responses.writer.bytes.len();
                if is_done {
                    self.reset();
                }
                return Ok(is_done);
            };
            // `MSG_MORE` holds these bytes in the kernel, so that they share a packet with the
            // region. The part of a large region before its first page boundary is copied and sent
            // with them.
            let mut page = [0; PAGE_BYTES];
            let parts = [IoSlice::new(part), IoSlice::new(slice.unaligned(&mut page))];
            let sent = try_send_parts(stream, &parts, MORE_FOLLOWS)?;
            let of_part = sent.min(part.len());
            self.sent += of_part;
            self.advance_region(sent - of_part);
            return Ok(false);
        }

        let Some(slice) = self.responses.slices.front() else {
            self.reset();
            return Ok(true);
        };

        let sent = self.gap_sent;
        let next = slice.part(0, self.gap_resident);
        let sent = try_send_file(stream, &next, sent)?;
        self.advance_region(sent);
        Ok(false)
    }

    /// Removes and returns a copy of the next bytes, at most `bytes_max`. TLS needs this, because
    /// it cannot use `sendfile`.
    pub fn take_copy(&mut self, bytes_max: usize) -> io::Result<Chunk> {
        if let Some(on_disk) = self.next_uncached() {
            return Ok(Chunk::OnDisk(on_disk));
        }

        let gap = self.responses.writer.gaps.get(self.gaps_sent);
        let until = gap.map_or(self.responses.writer.bytes.len(), |gap| gap.at);
        if self.sent < until {
            let part = self
                .responses
                .writer
                .bytes
                .get(self.sent..until.min(self.sent + bytes_max))
                .unwrap_or(&[])
                .to_vec();
            self.sent += part.len();
            return Ok(Chunk::Copy(part));
        }

        let Some(slice) = self.responses.slices.front() else {
            self.reset();
            return Ok(Chunk::Nothing);
        };

        let part =
            slice.part(self.gap_sent, bytes_max.min(self.gap_resident - self.gap_sent)).to_vec()?;
        self.advance_region(part.len());
        Ok(Chunk::Copy(part))
    }

    /// Advances the position in the current region.
    fn advance_region(&mut self, bytes_len: usize) {
        self.gap_sent += bytes_len;
        if self.region().is_some_and(|slice| slice.bytes_len == self.gap_sent) {
            self.responses.slices.pop_front();
            self.gaps_sent += 1;
            self.gap_sent = 0;
            self.gap_resident = 0;
        }
    }

    /// Resets the outbox after everything was sent, and frees excess capacity.
    fn reset(&mut self) {
        self.responses.writer.bytes.clear();
        self.responses.writer.bytes.shrink_to(KEPT_BYTES);
        self.responses.writer.gaps.clear();
        self.sent = 0;
        self.gaps_sent = 0;
        self.gap_sent = 0;
        self.gap_resident = 0;
    }

    /// Frees all memory if the outbox is empty.
    pub fn release(&mut self) {
        if self.responses.is_empty() {
            *self = Outbox::default();
        }
    }
}

/// Waits until a region is in the page cache. The following data is then read ahead while the
/// region is sent, because a consumer of old records usually continues.
pub async fn load(region: FileSlice) {
    let (loaded, receiver) = oneshot::channel();
    spawn_blocking_isolated("a disk read", move || {
        let result = region.load();
        let _ = loaded.send(result);
        let _ = region.read_ahead();
    });
    // A read error recurs when the region is sent, and is reported there.
    let _ = receiver.await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use crate::host::net::TcpListener;
    use tokio::io::AsyncReadExt as _;

    use super::*;
    use crate::os::LogFile;
    use crate::protocol::codec::Gap;

    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    #[test]
    fn load_also_reads_ahead() {
        // More than the kernel reads ahead by itself.
        const REGION: usize = 16 << 20;
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("a");
        let file = Arc::new(LogFile::open(&path).expect("opens"));
        file.write_at(0, &vec![7; 2 * REGION - 1]).expect("writes");
        file.sync().expect("syncs");
        let both = FileSlice { file, position: 0, bytes_len: 2 * REGION - 1, lease: None };
        // The kernel may evict the pages at any time.
        let is_loaded = |_| {
            both.file.evict(0..2 * REGION as u64);
            // Dropping a runtime waits for its blocking threads.
            tokio::runtime::Builder::new_current_thread()
                .build()
                .expect("a runtime")
                .block_on(load(both.part(0, REGION)));
            both.is_in_memory()
        };
        assert!((0..3).any(is_loaded));
    }

    /// Sends file regions, given as position and length, with bytes before each and `suffix` after
    /// the last. Checks that everything arrives, and returns the sending socket.
    async fn check(regions: &[(usize, usize)], suffix: &[u8]) -> std::net::TcpStream {
        let dir = tempfile::tempdir().expect("a directory");
        let file = LogFile::open(&dir.path().join("a")).expect("opens");
        let bytes: Vec<u8> = (0..1u32 << 16).flat_map(u32::to_be_bytes).collect();
        file.write_at(0, &bytes).expect("writes");
        let file = Arc::new(file);
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("listens");
        let (ours, theirs) = tokio::join!(
            listener.accept(),
            TcpStream::connect(listener.local_addr().expect("an address"))
        );
        let ((ours, _), mut theirs) = (ours.expect("accepts"), theirs.expect("connects"));
        ours.set_nodelay(true).expect("a socket");
        let mut outbox = Outbox::default();
        let mut expected = Vec::<u8>::new();
        for (slot, &(position, bytes_len)) in (0..).zip(regions) {
            outbox.responses.writer.put(b"before");
            let at = outbox.responses.writer.bytes.len();
            outbox.responses.writer.gaps.push(Gap { at, slot, bytes_len });
            outbox.responses.slices.push_back(FileSlice {
                file: Arc::clone(&file),
                position: position as u64,
                bytes_len,
                lease: None,
            });
            expected.extend(b"before");
            expected.extend(&bytes[position..position + bytes_len]);
        }
        outbox.responses.writer.put(suffix);
        expected.extend(suffix);
        let reading = tokio::spawn(async move {
            let mut got = vec![0; expected.len()];
            theirs.read_exact(&mut got).await.expect("reads");
            got == expected
        });
        while !matches!(outbox.send_now(&ours).expect("sends"), SendStatus::All) {
            ours.writable().await.expect("can be written to");
        }
        let ours = ours.into_std().expect("is real");
        #[cfg(target_os = "linux")]
        assert_eq!(
            nix::sys::socket::getsockopt(&ours, nix::sys::socket::sockopt::TcpCork),
            Ok(false),
            "nothing is held back"
        );
        assert!(reading.await.expect("no panic"));
        ours
    }

    #[tokio::test]
    async fn regions_arrive_intact_at_any_alignment() {
        // Within a page, up to its end, across its end, page-aligned, and nearly the whole file.
        check(
            &[
                (5, 100),
                (5, PAGE_BYTES - 5),
                (4095, 2),
                (4096, 4096),
                (4097, 70_000),
                (4095, 140_000),
                (1, (1 << 18) - 1),
            ],
            b"",
        )
        .await;
    }

    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    #[tokio::test]
    async fn bytes_after_a_region_share_its_packet() {
        use crate::os::sys::packets_sent;
        assert_eq!(packets_sent(&check(&[(4000, 5000)], b"").await), 1);
        assert_eq!(packets_sent(&check(&[(4000, 5000)], b"end").await), 1);
        assert_eq!(packets_sent(&check(&[(4000, 500), (8192, 500), (0, 500)], b"").await), 1);
    }
}
