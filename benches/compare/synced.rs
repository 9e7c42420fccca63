//! The ceiling with syncs: the least that a broker must do before it acknowledges a write.
//!
//! One thread reads every ready connection, checks each batch's CRC, appends the batches of all
//! partitions to one file, syncs it once, and responds. It has one topic, and cannot recover it.
//! It serves Produce v7, ListOffsets v2, and Fetch v11 for a topic with one partition.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, IoSlice, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::os::unix::fs::FileExt;

use crate::frames::{API_VERSIONS, FETCH, Inbox, LIST_OFFSETS, PRODUCE, Reader, Writer};
use crate::sys::{self, Poll};

const LISTENER: usize = usize::MAX;
/// Limits how often the connections are read before one sync.
const MAX_READS_PER_SYNC: usize = 16;
/// Smaller batches are copied, so that many connections share one write.
const DIRECT_BYTES: usize = 8 << 10;
/// Smaller syncs go to blocks that were filled with zeros, which spares the file system a commit.
const SMALL_SYNC_BYTES: usize = 128 << 10;
const ZEROED_BYTES: usize = 1 << 20;
const ALLOCATED_BYTES: usize = 256 << 20;

struct Connection {
    socket: TcpStream,
    inbox: Inbox,
    /// Responses that wait for the next sync.
    responses: Vec<u8>,
}

pub fn serve(listener: &TcpListener, folder: &str) -> io::Result<()> {
    let mut log = Log::create(folder)?;
    let mut poll = Poll::new()?;
    let mut connections: Vec<Option<Connection>> = Vec::new();
    sys::use_reno(listener)?;
    poll.add(listener, LISTENER)?;
    loop {
        let mut waiting = Vec::new();
        for _ in 0..MAX_READS_PER_SYNC {
            let ready = poll.wait(if waiting.is_empty() { -1 } else { 0 })?;
            if ready.is_empty() {
                break;
            }
            for token in ready {
                if token == LISTENER {
                    let (socket, _) = listener.accept()?;
                    socket.set_nodelay(true)?;
                    poll.add(&socket, connections.len())?;
                    connections.push(Some(Connection {
                        socket,
                        inbox: Inbox::new(),
                        responses: Vec::new(),
                    }));
                    continue;
                }
                let Some(connection) = &mut connections[token] else { continue };
                if connection.inbox.fill(&connection.socket).is_err() {
                    connections[token] = None;
                    continue;
                }
                connection.handle_requests(&mut log)?;
                if !connection.responses.is_empty() {
                    waiting.push(token);
                }
            }
        }
        log.sync()?;
        for token in waiting {
            if let Some(connection) = &mut connections[token] {
                connection.socket.write_all(&connection.responses)?;
                connection.responses.clear();
            }
        }
    }
}

impl Connection {
    fn handle_requests(&mut self, log: &mut Log) -> io::Result<()> {
        let mut batches = Vec::new();
        while let Some(frame) = self.inbox.next_frame() {
            let mut request = Reader(&self.inbox.bytes[frame.clone()]);
            let api_key = request.int::<2>();
            request.take(2); // version
            let mut response = Writer::response(request.int::<4>());
            request.sized::<2>(); // client id
            match api_key {
                PRODUCE => {
                    for _ in 0..echo_topic(&mut request, 8, &mut response) {
                        let partition = request.int::<4>();
                        let batch = request.sized::<4>();
                        let offset = log.admit(partition, batch);
                        let end = frame.end - request.0.len();
                        batches.push((end - batch.len()..end, offset));
                        response
                            .int::<4>(partition)
                            .int::<2>(0)
                            .int::<8>(offset)
                            .int::<8>(-1)
                            .int::<8>(0);
                    }
                    response.int::<4>(0);
                }
                LIST_OFFSETS => {
                    response.int::<4>(0);
                    for _ in 0..echo_topic(&mut request, 5, &mut response) {
                        let partition = request.int::<4>();
                        request.take(8); // timestamp
                        response
                            .int::<4>(partition)
                            .int::<2>(0)
                            .int::<8>(-1)
                            .int::<8>(log.end_offset(partition));
                    }
                }
                FETCH => {
                    fetch(request, response, log, &self.socket)?;
                    continue;
                }
                API_VERSIONS => {
                    response.int::<2>(0).int::<4>(0);
                }
                _ => panic!("API key {api_key} is not part of the load"),
            }
            self.responses.extend(response.finish());
        }
        for (batch, offset) in &batches {
            self.inbox.bytes[batch.start..][..8].copy_from_slice(&offset.to_be_bytes());
        }
        log.append(
            batches.into_iter().map(|(batch, _)| IoSlice::new(&self.inbox.bytes[batch])).collect(),
        )
    }
}

fn fetch(
    mut request: Reader,
    mut response: Writer,
    log: &Log,
    socket: &TcpStream,
) -> io::Result<()> {
    response.int::<4>(0).int::<2>(0).int::<4>(0);
    echo_topic(&mut request, 25, &mut response);
    request.take(8); // partition, leader epoch
    let offset = request.int::<8>();
    request.take(8); // log start offset
    let range = log.locate(offset, request.int::<4>() as usize);
    let end = log.end_offset(0);
    response.int::<4>(0).int::<2>(0).int::<8>(end).int::<8>(end).int::<8>(0);
    response.int::<4>(0).int::<4>(-1).int::<4>(range.len() as i64);
    sys::send_file(socket, &response.finish_before(range.len()), &log.file, range)
}

/// Skips the fields before the request's only topic, copies its name, and returns its partition count.
fn echo_topic(request: &mut Reader, skipped_bytes: usize, response: &mut Writer) -> usize {
    request.take(skipped_bytes + 4);
    let name = request.sized::<2>();
    let partitions = request.int::<4>() as usize;
    response.topic(name, partitions);
    partitions
}

/// Its `usize` fields are positions in the file.
struct Log {
    file: File,
    end_offsets: HashMap<i64, i64>,
    /// The base offset and the position of each batch of partition 0.
    index: Vec<(i64, usize)>,
    unwritten: Vec<u8>,
    end: usize,
    synced: usize,
    zeroed: usize,
    allocated: usize,
}

impl Log {
    fn create(folder: &str) -> io::Result<Log> {
        let file = File::create_new(format!("{folder}/log"))?;
        Ok(Log {
            file,
            end_offsets: HashMap::new(),
            index: Vec::new(),
            unwritten: Vec::new(),
            end: 0,
            synced: 0,
            zeroed: 0,
            allocated: 0,
        })
    }

    fn end_offset(&self, partition: i64) -> i64 {
        self.end_offsets.get(&partition).copied().unwrap_or(0)
    }

    /// Checks the batch and returns its base offset. The caller must then append it.
    fn admit(&mut self, partition: i64, batch: &[u8]) -> i64 {
        assert_eq!(sys::crc32c(&batch[21..]).to_be_bytes(), batch[17..21], "the CRC of a batch");
        let end_offset = self.end_offsets.entry(partition).or_default();
        let offset = *end_offset;
        *end_offset += Reader(&batch[57..]).int::<4>();
        if partition == 0 {
            self.index.push((offset, self.end));
        }
        self.end += batch.len();
        offset
    }

    fn append(&mut self, mut batches: Vec<IoSlice>) -> io::Result<()> {
        if self.end > self.allocated {
            sys::allocate(&self.file, self.allocated, ALLOCATED_BYTES)?;
            self.allocated += ALLOCATED_BYTES;
        }
        if batches.iter().all(|batch| batch.len() < DIRECT_BYTES) {
            for batch in batches {
                self.unwritten.extend_from_slice(&batch);
            }
            return Ok(());
        }
        self.flush()?;
        let mut rest = &mut batches[..];
        while !rest.is_empty() {
            let written = self.file.write_vectored(rest)?;
            IoSlice::advance_slices(&mut rest, written);
        }
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.unwritten)?;
        self.unwritten.clear();
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.synced == self.end {
            return Ok(());
        }
        self.flush()?;
        if self.end > self.zeroed && self.end - self.synced < SMALL_SYNC_BYTES {
            self.file.write_all_at(&vec![0; ZEROED_BYTES], self.end as u64)?;
            self.zeroed = self.end + ZEROED_BYTES;
        }
        self.synced = self.end;
        self.file.sync_data()
    }

    /// Returns where the bytes from the batch at `offset` on are.
    fn locate(&self, offset: i64, max_bytes: usize) -> Range<usize> {
        let (_, start) = self.index[self.index.partition_point(|(base, _)| *base < offset)];
        start..self.synced.min(start + max_bytes)
    }
}
