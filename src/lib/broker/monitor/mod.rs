//! What an operator sees of a node over HTTP: `/metrics` for Prometheus, `/healthz` and `/readyz` for whoever starts and replaces nodes.
//! Owns the counters of requests and the few lines of HTTP that these pages need; must never know what a request asks.
//!
//! A node without `--http` has no [`Meter`] and measures nothing.

mod metrics;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use super::disk::DiskState;
use super::dispatch::{Begun, Close, Later, Resume, SERVED};
use super::node::Node;
use super::strangers::{Stranger, Strangers};
use crate::controller::ClusterImage;
use crate::types::{BrokerId, limits};

/// How long a caller may take for its request, and for taking the answer.
const CALL_MAX: Duration = Duration::from_secs(5);
/// How long accepting rests after the system refused another socket.
const ACCEPT_REST: Duration = Duration::from_millis(50);
/// Upper ends of the classes that latencies are counted in, in microseconds.
const CLASSES_US: [u64; 12] = [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 100_000, 500_000, 5_000_000];

/// Counts what clients ask.
pub struct Meter {
    /// In the order of [`SERVED`].
    requests: Vec<Requests>,
    /// Bytes of answers.
    sent: AtomicU64,
    /// Whether the node has begun to serve clients.
    has_joined: AtomicBool,
    /// Whether it has been seen in sync since. Once is enough: a replica that falls behind later is no reason to send clients elsewhere.
    has_caught_up: AtomicBool,
}

/// The requests of one API key.
#[derive(Default)]
struct Requests {
    bytes: AtomicU64,
    total_us: AtomicU64,
    /// One more than there are classes, for what is slower than all of them.
    classes: [AtomicU64; CLASSES_US.len() + 1],
}

/// A request whose answer is not there yet.
#[derive(Clone, Copy)]
pub struct Asked {
    /// Its place in [`SERVED`].
    place: Option<usize>,
    at: Instant,
}

impl Meter {
    /// Nothing was counted yet.
    pub fn new() -> Meter {
        let requests = SERVED.iter().map(|_| Requests::default()).collect();
        Meter { requests, sent: AtomicU64::new(0), has_joined: AtomicBool::new(false), has_caught_up: AtomicBool::new(false) }
    }

    /// The node serves clients from now on.
    pub fn set_joined(&self) {
        self.has_joined.store(true, Ordering::Relaxed);
    }

    /// Whether the node is, or has been, in the ISR of each of its partitions that somebody leads; not counting those that a move brings.
    fn has_caught_up(&self, image: &ClusterImage, me: BrokerId) -> bool {
        let mut led = image.topics().flat_map(|topic| &topic.partitions).filter(|partition| partition.leader.is_some());
        if !self.has_caught_up.load(Ordering::Relaxed) && !led.any(|partition| partition.misses(me)) {
            self.has_caught_up.store(true, Ordering::Relaxed);
        }
        self.has_caught_up.load(Ordering::Relaxed)
    }

    /// So many bytes of answers leave.
    pub fn sent(&self, bytes_len: usize) {
        self.sent.fetch_add(bytes_len as u64, Ordering::Relaxed);
    }

    /// A request has come now. Its bytes count at once: its client may not wait for the answer.
    pub fn asked(&self, frame: &[u8]) -> Asked {
        let key = frame.first_chunk::<2>().map(|key| i16::from_be_bytes(*key));
        let place = key.and_then(|key| SERVED.binary_search_by_key(&key, |served| served.api_key).ok());
        if let Some(requests) = place.and_then(|place| self.requests.get(place)) {
            requests.bytes.fetch_add(frame.len() as u64, Ordering::Relaxed);
        }
        Asked { place, at: Instant::now() }
    }

    fn answered(&self, asked: Asked) {
        let Some(requests) = asked.place.and_then(|place| self.requests.get(place)) else { return };
        let us = u64::try_from(asked.at.elapsed().as_micros()).unwrap_or(u64::MAX);
        requests.total_us.fetch_add(us, Ordering::Relaxed);
        let class = CLASSES_US.iter().position(|end| us <= *end).unwrap_or(CLASSES_US.len());
        requests.classes[class].fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a request when its answer is there, which may be later.
    pub fn watch(node: &Arc<Node>, asked: Asked, begun: Begun) -> Begun {
        let later = |answer: Later| -> Later {
            let node = node.clone();
            Box::pin(async move {
                let answers: Result<_, Close> = answer.await;
                node.meter.iter().for_each(|meter| meter.answered(asked));
                answers
            })
        };
        match begun {
            Begun::Done => {
                node.meter.iter().for_each(|meter| meter.answered(asked));
                Begun::Done
            }
            Begun::InWork(answer) => Begun::InWork(later(answer)),
            Begun::Waits(answer) => Begun::Waits(later(answer)),
            Begun::Computes(work) => {
                let node = node.clone();
                Begun::Computes(Box::pin(async move {
                    let resume = work.await;
                    Box::new(move |out: &mut _, turn: &mut _| Ok(Meter::watch(&node, asked, resume(out, turn)?))) as Resume
                }))
            }
        }
    }
}

/// Answers callers until it is dropped.
pub async fn serve(listener: TcpListener, node: Arc<Node>) {
    let (mut calls, mut strangers) = (JoinSet::new(), Strangers::default());
    let turns = Arc::new(Semaphore::new(limits::MONITOR_CALLS_MAX));
    loop {
        tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((stream, from)) => {
                    let call = call(stream, strangers.enter(from.ip()), turns.clone(), node.clone());
                    // Whoever does not end its call in time, or leaves, has lost nothing but the answer.
                    calls.spawn(async move { drop(tokio::time::timeout(CALL_MAX, call).await) });
                }
                Err(_) => tokio::time::sleep(ACCEPT_REST).await,
            },
            Some(_) = calls.join_next() => (),
        }
    }
}

/// One request, one answer. Only the page of metrics takes time and memory, and so a turn; who waits for one may have to make room.
async fn call(mut stream: TcpStream, stranger: Stranger, turns: Arc<Semaphore>, node: Arc<Node>) -> Option<()> {
    let mut head = Vec::new();
    let asked = async {
        while !is_whole(&head) {
            if limits::MONITOR_REQUEST_BYTES_MAX <= head.len() || stream.read_buf(&mut head).await.ok()? == 0 {
                return None;
            }
        }
        Some(if asked_by(&head).1 == b"/metrics" { Some(turns.acquire().await.ok()?) } else { None })
    };
    let _turn = stranger.during(asked).await?;
    answer(stream, &head, node).await.ok()
}

/// Whether the empty line has come that ends a request's head. A line may end in LF alone (RFC 9112 §2.2).
fn is_whole(head: &[u8]) -> bool {
    head.split_inclusive(|byte| *byte == b'\n').skip(1).any(|line| matches!(line, b"\r\n" | b"\n"))
}

/// Method and path.
fn asked_by(head: &[u8]) -> (&[u8], &[u8]) {
    let line = head.split(|byte| matches!(byte, b'\r' | b'\n')).next().unwrap_or_default();
    let mut words = line.split(|byte| *byte == b' ');
    let (method, target) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    (method, target.split(|byte| *byte == b'?').next().unwrap_or_default())
}

async fn answer(mut stream: TcpStream, head: &[u8], node: Arc<Node>) -> std::io::Result<()> {
    let (method, path) = asked_by(head);
    let (status, body) = match (method, path) {
        (b"GET" | b"HEAD", b"/metrics") => ("200 OK", metrics::page(&node)),
        (b"GET" | b"HEAD", b"/healthz") => ("200 OK", "ok\n".to_owned()),
        (b"GET" | b"HEAD", b"/readyz") => match unready(&node) {
            None => ("200 OK", "ok\n".to_owned()),
            Some(why) => ("503 Service Unavailable", format!("{why}\n")),
        },
        (b"GET" | b"HEAD", _) => ("404 Not Found", "there are /metrics, /healthz and /readyz\n".to_owned()),
        _ => ("405 Method Not Allowed", "only GET\n".to_owned()),
    };
    let kind = if path == b"/metrics" { "text/plain; version=0.0.4; charset=utf-8" } else { "text/plain; charset=utf-8" };
    let length = body.len();
    let head = format!("HTTP/1.1 {status}\r\nContent-Type: {kind}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
    stream.write_all(head.as_bytes()).await?;
    if method != b"HEAD" {
        stream.write_all(body.as_bytes()).await?;
    }
    stream.shutdown().await
}

/// Why clients had better ask another node now, or no other node should be stopped yet.
fn unready(node: &Node) -> Option<&'static str> {
    let Some(meter) = node.meter.as_ref().filter(|meter| meter.has_joined.load(Ordering::Relaxed)) else {
        return Some("the node has not joined its cluster yet");
    };
    let image = node.metadata.image();
    match image.broker(node.id()) {
        _ if node.disk.state() == DiskState::Full => Some("the disk is full"),
        _ if node.disk.state() == DiskState::Unwritable => Some("the data folder cannot be written to"),
        _ if node.disk.state() == DiskState::Failing => Some("the disk failed"),
        _ if node.quorum.is_cut_off() => Some("the node is cut off from the others, or cannot follow what they decide"),
        Some(broker) if broker.is_active() => {
            (!meter.has_caught_up(&image, node.id())).then_some("the node has not caught up with all its partitions yet")
        }
        Some(_) | None => Some("the cluster does not count on the node: it is fenced or about to go"),
    }
}
