//! The client of durability.py: one thread that replays prebuilt requests and checks each response.
//!
//! Usage: `generator ADDRESS TOPIC BATCH_FILE PRODUCERS IN_FLIGHT PARTITIONS PARTITIONS_PER_REQUEST GROUPS`.
//! It connects and prints `ready`. Then it runs each line of stdin, and prints the number of
//! requests and their seconds:
//!
//! - `produce SECONDS MAX_REQUESTS RATE` writes with acks=all, and ends when every group has read
//!   every record. RATE is requests per second, or 0 for no limit.
//! - `fetch SECONDS BATCHES` reads partition 0 repeatedly, with so many batches in each response.

mod frames;
mod sys;

use std::io::{self, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use frames::{
    API_VERSIONS, FETCH, FIND_COORDINATOR, Inbox, OFFSET_COMMIT, PRODUCE, Reader, Writer,
};
use sys::Poll;

const TIMEOUT: Duration = Duration::from_secs(120);
const COMMIT_INTERVAL: Duration = Duration::from_secs(1);
/// The Java consumer's defaults.
const FETCH_WAIT_MS: i64 = 500;
const FETCH_BYTES: i64 = 50 << 20;
const PARTITION_FETCH_BYTES: usize = 1 << 20;

struct Generator {
    topic: Topic,
    /// Together they write to every partition equally often.
    requests: Vec<Vec<u8>>,
    partitions_per_request: usize,
    in_flight: usize,
    sent: usize,
    acknowledged: usize,
    producers: Vec<Connection>,
    groups: Vec<Group>,
    /// Its tokens count the producers and then the groups.
    poll: Poll,
}

/// A topic in which all batches are equal.
struct Topic {
    name: Vec<u8>,
    partitions: usize,
    batch_bytes: usize,
    batch_records: i64,
}

fn main() -> io::Result<()> {
    let mut generator = Generator::connect(&std::env::args().skip(1).collect::<Vec<_>>())?;
    println!("ready");
    for line in io::stdin().lines() {
        let line = line?;
        let words: Vec<&str> = line.split(' ').collect();
        let began = Instant::now();
        let end = began + Duration::from_secs_f64(number(words[1]));
        let requests = match words[0] {
            "fetch" => generator.fetch(end, number(words[2]))?,
            _ if words[3] == "0" => generator.produce(end, number(words[2]))?,
            _ => generator.produce_at_rate(end, number(words[3]))?,
        };
        println!("{requests} {}", began.elapsed().as_secs_f64());
    }
    Ok(())
}

impl Generator {
    fn connect(args: &[String]) -> io::Result<Generator> {
        let address = &args[0];
        let batch = std::fs::read(&args[2])?;
        let [producers, in_flight, partitions, partitions_per_request, groups] =
            std::array::from_fn(|index| number(&args[3 + index]));
        let batch_records = Reader(&batch[57..]).int::<4>();
        let topic = Topic {
            name: args[1].clone().into_bytes(),
            partitions,
            batch_bytes: batch.len(),
            batch_records,
        };
        let requests = produce_requests(&topic, &batch, partitions_per_request);
        let producers: Vec<_> =
            (0..producers).map(|_| Connection::open(address)).collect::<io::Result<_>>()?;
        let groups: Vec<_> = (0..groups)
            .map(|index| Group::open(address, &topic, index))
            .collect::<io::Result<_>>()?;
        let poll = Poll::new()?;
        for (token, connection) in
            producers.iter().chain(groups.iter().map(|group| &group.fetches)).enumerate()
        {
            poll.add(&connection.socket, token)?;
        }
        Ok(Generator {
            topic,
            requests,
            partitions_per_request,
            in_flight,
            sent: 0,
            acknowledged: 0,
            producers,
            groups,
            poll,
        })
    }

    fn produce(&mut self, end: Instant, max_requests: usize) -> io::Result<usize> {
        let first = self.sent;
        for producer in 0..self.producers.len() {
            for _ in 0..self.in_flight {
                self.send(producer)?;
            }
        }
        while self.acknowledged < self.sent || self.has_lag() {
            // One connection needs no poll, which would add to each round trip.
            let is_alone = self.producers.len() + self.groups.len() == 1;
            let ready =
                if is_alone { vec![0] } else { self.poll.wait(TIMEOUT.as_millis() as i32)? };
            let now = Instant::now();
            assert!(
                now < end + TIMEOUT,
                "the broker did not acknowledge or deliver every record in time"
            );
            for token in ready {
                if let Some(group) = token.checked_sub(self.producers.len()) {
                    self.groups[group].receive(&self.topic, now)?;
                    continue;
                }
                for _ in 0..self.receive(token)? {
                    if now < end && self.sent - first < max_requests {
                        self.send(token)?;
                    }
                }
            }
        }
        Ok(self.sent - first)
    }

    fn produce_at_rate(&mut self, end: Instant, rate: u32) -> io::Result<usize> {
        let first = self.sent;
        let mut due = Instant::now();
        while due.max(Instant::now()) < end {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            while self.sent - self.acknowledged == self.in_flight {
                self.receive(0)?;
            }
            self.send(0)?;
            due += Duration::from_secs(1) / rate;
        }
        while self.acknowledged < self.sent {
            self.receive(0)?;
        }
        Ok(self.sent - first)
    }

    fn fetch(&mut self, end: Instant, batches: usize) -> io::Result<usize> {
        let topic = &self.topic;
        let records = batches as i64 * topic.batch_records;
        let mut requests = 0;
        while Instant::now() < end {
            let mut offsets = [(requests % (self.acknowledged / batches)) as i64 * records];
            let expected = offsets[0] + records;
            let request =
                fetch_request(topic, Session::NONE, &[0], &offsets, batches * topic.batch_bytes);
            read_fetch(self.producers[0].call(&request)?, topic, &mut offsets);
            assert_eq!(offsets[0], expected, "the offset after a fetch");
            requests += 1;
        }
        Ok(requests)
    }

    fn has_lag(&self) -> bool {
        let records = (self.sent * self.partitions_per_request) as i64 * self.topic.batch_records;
        self.groups.iter().any(|group| group.offsets.iter().sum::<i64>() < records)
    }

    fn send(&mut self, producer: usize) -> io::Result<()> {
        self.producers[producer]
            .socket
            .write_all(&self.requests[self.sent % self.requests.len()])?;
        self.sent += 1;
        Ok(())
    }

    /// Reads once, and returns the number of responses that arrived.
    fn receive(&mut self, producer: usize) -> io::Result<usize> {
        let Connection { socket, inbox } = &mut self.producers[producer];
        let before = self.acknowledged;
        inbox.fill(socket)?;
        while let Some(frame) = inbox.next_frame() {
            let mut response = Reader(&inbox.bytes[frame][4..]);
            assert_eq!(partition_count(&mut response), self.partitions_per_request);
            for _ in 0..self.partitions_per_request {
                response.take(4); // partition
                assert_eq!(response.int::<2>(), 0, "the error code of Produce");
                response.take(24); // offsets and time
            }
            self.acknowledged += 1;
        }
        Ok(self.acknowledged - before)
    }
}

/// A consumer that is assigned every partition, and always has a fetch in flight.
struct Group {
    id: String,
    fetches: Connection,
    commits: Connection,
    offsets: Vec<i64>,
    session: Session,
    commit_at: Instant,
}

/// A fetch session (KIP-227).
#[derive(Clone, Copy)]
struct Session {
    id: i64,
    epoch: i64,
}

impl Session {
    const NONE: Session = Session { id: 0, epoch: -1 };
    const NEW: Session = Session { id: 0, epoch: 0 };
}

impl Group {
    fn open(address: &str, topic: &Topic, index: usize) -> io::Result<Group> {
        let mut group = Group {
            id: format!("{}-{index}", String::from_utf8_lossy(&topic.name)),
            fetches: Connection::open(address)?,
            commits: Connection::open(address)?,
            offsets: vec![0; topic.partitions],
            session: Session::NEW,
            commit_at: Instant::now(),
        };
        group.wait_for_coordinator(topic)?;
        group.commit(topic)?;
        group.fetch(topic, &[])?;
        Ok(group)
    }

    fn wait_for_coordinator(&mut self, topic: &Topic) -> io::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut find = Writer::request(FIND_COORDINATOR, 2);
        find.sized::<2>(self.id.as_bytes()).int::<1>(0);
        let find = find.finish();
        loop {
            self.commits.call(&find)?;
            self.commit(topic)?;
            let code = self.commit_error()?;
            if code == 0 {
                return Ok(());
            }
            assert!(Instant::now() < deadline, "OffsetCommit failed with error code {code}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    fn receive(&mut self, topic: &Topic, now: Instant) -> io::Result<()> {
        let Connection { socket, inbox } = &mut self.fetches;
        inbox.fill(socket)?;
        let Some(frame) = inbox.next_frame() else { return Ok(()) };
        let (session_id, advanced) =
            read_fetch(Reader(&inbox.bytes[frame][4..]), topic, &mut self.offsets);
        self.session = if session_id == 0 {
            Session::NEW
        } else {
            Session { id: session_id, epoch: self.session.epoch + 1 }
        };
        self.fetch(topic, &advanced)?;
        if now >= self.commit_at {
            // This response is to the previous commit, so the thread seldom waits for it.
            assert_eq!(self.commit_error()?, 0, "the error code of OffsetCommit");
            self.commit(topic)?;
            self.commit_at = now + COMMIT_INTERVAL;
        }
        Ok(())
    }

    fn fetch(&mut self, topic: &Topic, advanced: &[usize]) -> io::Result<()> {
        let partitions =
            if self.session.id == 0 { &Vec::from_iter(0..topic.partitions) } else { advanced };
        self.fetches.socket.write_all(&fetch_request(
            topic,
            self.session,
            partitions,
            &self.offsets,
            PARTITION_FETCH_BYTES,
        ))
    }

    fn commit(&mut self, topic: &Topic) -> io::Result<()> {
        let mut request = Writer::request(OFFSET_COMMIT, 7);
        // No generation, member id or instance id.
        request
            .sized::<2>(self.id.as_bytes())
            .int::<4>(-1)
            .sized::<2>(b"")
            .int::<2>(-1)
            .topic(&topic.name, topic.partitions);
        for (partition, offset) in self.offsets.iter().enumerate() {
            request.int::<4>(partition as i64).int::<8>(*offset).int::<4>(-1).sized::<2>(b"");
        }
        self.commits.socket.write_all(&request.finish())
    }

    fn commit_error(&mut self) -> io::Result<i64> {
        let mut response = self.commits.read()?;
        response.take(4); // throttle time
        let mut code = 0;
        for _ in 0..partition_count(&mut response) {
            response.take(4); // partition
            code |= response.int::<2>();
        }
        Ok(code)
    }
}

struct Connection {
    socket: TcpStream,
    inbox: Inbox,
}

impl Connection {
    fn open(address: &str) -> io::Result<Connection> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(TIMEOUT))?;
        sys::use_reno(&socket)?;
        let mut connection = Connection { socket, inbox: Inbox::new() };
        // The round trip keeps thousands of connections from overflowing the listen backlog.
        connection.call(&Writer::request(API_VERSIONS, 0).finish())?;
        Ok(connection)
    }

    fn call(&mut self, request: &[u8]) -> io::Result<Reader<'_>> {
        self.socket.write_all(request)?;
        self.read()
    }

    /// Waits for a response, and returns what follows its correlation id.
    fn read(&mut self) -> io::Result<Reader<'_>> {
        loop {
            if let Some(frame) = self.inbox.next_frame() {
                return Ok(Reader(&self.inbox.bytes[frame][4..]));
            }
            self.inbox.fill(&self.socket)?;
        }
    }
}

fn produce_requests(topic: &Topic, batch: &[u8], partitions_per_request: usize) -> Vec<Vec<u8>> {
    let mut requests = Vec::new();
    let mut partition = 0;
    while requests.is_empty() || partition != 0 {
        let mut request = Writer::request(PRODUCE, 7);
        // No transactional id, and acks=all.
        request
            .int::<2>(-1)
            .int::<2>(-1)
            .int::<4>(TIMEOUT.as_millis() as i64)
            .topic(&topic.name, partitions_per_request);
        for _ in 0..partitions_per_request {
            request.int::<4>(partition as i64).sized::<4>(batch);
            partition = (partition + 1) % topic.partitions;
        }
        requests.push(request.finish());
    }
    requests
}

fn fetch_request(
    topic: &Topic,
    session: Session,
    partitions: &[usize],
    offsets: &[i64],
    max_bytes: usize,
) -> Vec<u8> {
    let mut request = Writer::request(FETCH, 11);
    request.int::<4>(-1).int::<4>(FETCH_WAIT_MS).int::<4>(1).int::<4>(FETCH_BYTES).int::<1>(0);
    request.int::<4>(session.id).int::<4>(session.epoch).topic(&topic.name, partitions.len());
    for &partition in partitions {
        request
            .int::<4>(partition as i64)
            .int::<4>(-1)
            .int::<8>(offsets[partition])
            .int::<8>(-1)
            .int::<4>(max_bytes as i64);
    }
    // No forgotten topics, and no rack.
    request.int::<4>(0).sized::<2>(b"");
    request.finish()
}

/// Advances `offsets` past the whole batches. Returns the session id and the partitions that advanced.
fn read_fetch(mut response: Reader, topic: &Topic, offsets: &mut [i64]) -> (i64, Vec<usize>) {
    response.take(4); // throttle time
    assert_eq!(response.int::<2>(), 0, "the error code of Fetch");
    let session_id = response.int::<4>();
    let mut advanced = Vec::new();
    for _ in 0..response.int::<4>() {
        response.sized::<2>(); // topic
        for _ in 0..response.int::<4>() {
            let partition = response.int::<4>() as usize;
            assert_eq!(response.int::<2>(), 0, "the error code of a fetched partition");
            response.take(32); // three offsets, no aborted transactions, the preferred replica
            let records = response.sized::<4>();
            if records.len() >= topic.batch_bytes {
                advanced.push(partition);
            }
            for batch in records.chunks_exact(topic.batch_bytes) {
                assert_eq!(
                    Reader(batch).int::<8>(),
                    offsets[partition],
                    "the base offset of a fetched batch"
                );
                offsets[partition] += topic.batch_records;
            }
        }
    }
    (session_id, advanced)
}

/// Reads the start of an array of one topic.
fn partition_count(response: &mut Reader) -> usize {
    assert_eq!(response.int::<4>(), 1, "the number of topics");
    response.sized::<2>();
    response.int::<4>() as usize
}

fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().unwrap_or_else(|_| panic!("{word} is not a number"))
}
