//! A node, and the way to it, on which something happens between two requests: what otherwise takes bad luck. It must never know why.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use klog::wire::api::k00_produce::{ProduceRequest, ProduceResponse, RequestTopicData, ResponsePartitionResponse, ResponseTopic};
use klog::wire::api::{ApiKey, Request};
use klog::wire::codec::{Reader, Wire as _, Writer};
use klog::wire::error::ErrorCode;
use klog::wire::header::{RequestHeader, encode_request, write_response_header};

use crate::support::Node;

/// Gets the request, which it may change (an empty one ends the connection), what runs `klog` at the node, and the client's connection.
type Event = Box<dyn FnOnce(&mut Vec<u8>, &dyn Fn(&[&str]), &TcpStream) + Send>;

/// What is still to happen, in this order.
type Events = Mutex<Vec<(ApiKey, Event)>>;

/// What is said in the node's place: a whole answer without its length, to that request. `None` leaves it to the node.
type Said = Box<dyn Fn(&[u8]) -> Option<Vec<u8>> + Send>;

/// For which kinds of request, and how many more times.
type Sayings = Mutex<Vec<(ApiKey, usize, Said)>>;

/// See the file's head.
pub struct Watched {
    pub node: Node,
    /// Where the way begins.
    pub address: String,
    events: Arc<Events>,
    said: Arc<Sayings>,
    is_cut: Arc<AtomicBool>,
}

impl Watched {
    pub fn start() -> Watched {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = Node::start_with(&["--advertise", &address]);
        let events = Arc::<Events>::default();
        let is_cut = Arc::<AtomicBool>::default();
        let said = Arc::<Sayings>::default();
        let (shared, all_said, cut, to) = (Arc::clone(&events), Arc::clone(&said), Arc::clone(&is_cut), node.address().to_owned());
        thread::spawn(move || {
            for near in listener.incoming() {
                let (Ok(near), Ok(far)) = (near, TcpStream::connect(&to)) else { continue };
                let (mut from, mut into) = (far.try_clone().unwrap(), near.try_clone().unwrap());
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut into);
                    let _ = into.shutdown(Shutdown::Both);
                });
                let (events, said, is_cut, to) = (Arc::clone(&shared), Arc::clone(&all_said), Arc::clone(&cut), to.clone());
                thread::spawn(move || {
                    let _ = forward(near, &far, &events, &said, &is_cut, &to);
                    let _ = far.shutdown(Shutdown::Both);
                });
            }
        });
        Watched { node, address, events, said, is_cut }
    }

    /// Happens when the next request of this kind is on its way, and after what was to happen before.
    pub fn before(&self, api: ApiKey, event: impl FnOnce(&mut Vec<u8>, &dyn Fn(&[&str])) + Send + 'static) {
        self.events.lock().unwrap().push((api, Box::new(|request, klog, _| event(request, klog))));
    }

    /// The next request of this kind is held back until its connection brings more, or ends. Tells whether it brought more.
    pub fn holds(&self, api: ApiKey) -> mpsc::Receiver<bool> {
        let (tell, told) = mpsc::channel();
        self.events.lock().unwrap().push((api, Box::new(move |_, _, near| _ = tell.send(near.peek(&mut [0]).is_ok_and(|len| len == 1)))));
        told
    }

    /// The node does what the next request of this kind asks, and the connection ends without the answer.
    pub fn loses_answer(&self, api: ApiKey) {
        self.does_then(api, Vec::clear);
    }

    /// The node does what the next request of this kind asks, its answer goes nowhere, and the request is on its way still.
    pub fn does_then(&self, api: ApiKey, then: fn(&mut Vec<u8>)) {
        let to = self.node.address().to_owned();
        self.before(api, move |request, _| {
            let mut far = TcpStream::connect(to).unwrap();
            far.write_all(&framed(request)).unwrap();
            far.read_exact(&mut [0; 4]).unwrap();
            then(request);
        });
    }

    /// The node gets the next request of this kind otherwise than it was sent, and so answers what it never would.
    pub fn changes<R: Request>(&self, change: impl FnOnce(&mut R) + Send + 'static) {
        self.before(R::KEY, |bytes, _| {
            let (header, mut request) = decoded::<R>(bytes);
            change(&mut request);
            *bytes = encode_request(&header, &request).bytes;
        });
    }

    /// From now on requests of this kind get that answer, and the node does not hear of them. For clients that ask one thing at a time.
    pub fn answers<R: Request>(&self, response: R::Response)
    where
        R::Response: Send + 'static,
    {
        self.answers_next::<R>(usize::MAX, response);
    }

    /// The same for so many of them.
    pub fn answers_next<R: Request>(&self, count: usize, response: R::Response)
    where
        R::Response: Send + 'static,
    {
        let answer = move |request: &[u8]| Some(encoded::<R>(&decoded::<R>(request).0, &response));
        self.said.lock().unwrap().push((R::KEY, count, Box::new(answer)));
    }

    /// From now on those requests of this kind get an answer for which `say` has one.
    pub fn answers_some<R: Request>(&self, say: impl Fn(R) -> Option<R::Response> + Send + 'static) {
        let answer = move |request: &[u8]| {
            let (header, request) = decoded::<R>(request);
            Some(encoded::<R>(&header, &say(request)?))
        };
        self.said.lock().unwrap().push((R::KEY, usize::MAX, Box::new(answer)));
    }

    /// From now on partition 0 of whatever topic lacks replicas. Tells of each refusal.
    pub fn refuses_records(&self) -> mpsc::Receiver<()> {
        let (tell, told) = mpsc::channel();
        self.answers_some(move |request: ProduceRequest| {
            let RequestTopicData { name, topic_id, .. } = request.topic_data.into_iter().next()?;
            let partition_responses = vec![ResponsePartitionResponse { error_code: ErrorCode::NotEnoughReplicas.code(), ..<_>::default() }];
            tell.send(()).unwrap_or_default();
            Some(ProduceResponse { responses: vec![ResponseTopic { name, topic_id, partition_responses }], ..<_>::default() })
        });
        told
    }

    /// The node is one that others have replaced unbeknown to it: `say` answers, until a request of that kind finds it out.
    pub fn answers_until<R: Request>(&self, api: ApiKey, say: impl Fn(R) -> R::Response + Send + 'static) {
        let is_found_out = Arc::<AtomicBool>::default();
        let told = Arc::clone(&is_found_out);
        self.answers_some(move |request| (!told.load(Ordering::SeqCst)).then(|| say(request)));
        self.before(api, move |_, _| is_found_out.store(true, Ordering::SeqCst));
    }

    /// While the way is cut, each request ends its connection.
    pub fn set_cut(&self, is_cut: bool) {
        self.is_cut.store(is_cut, Ordering::Relaxed);
    }

    /// Whether all of it has happened.
    pub fn is_over(&self) -> bool {
        self.events.lock().unwrap().is_empty()
    }
}

/// A request has a length, and begins with a number that says its kind.
fn forward(mut near: TcpStream, mut far: &TcpStream, events: &Events, said: &Sayings, is_cut: &AtomicBool, to: &str) -> io::Result<()> {
    loop {
        let mut len = [0; 4];
        near.read_exact(&mut len)?;
        let mut request = vec![0; u32::from_be_bytes(len) as usize];
        near.read_exact(&mut request)?;
        let mut waiting = events.lock().unwrap();
        let is_next = waiting.first().is_some_and(|(api, _)| request.starts_with(&api.number().to_be_bytes()));
        let event = is_next.then(|| waiting.remove(0));
        drop(waiting);
        if let Some((_, event)) = event {
            let klog = |words: &[&str]| {
                let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
                assert!(command.args(["-b", to]).args(words).stdout(Stdio::null()).status().unwrap().success(), "{words:?}");
            };
            event(&mut request, &klog, &near);
        }
        if request.is_empty() || is_cut.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut said = said.lock().unwrap();
        let saying = said.iter_mut().find(|(api, count, _)| 0 < *count && request.starts_with(&api.number().to_be_bytes()));
        let answer = saying.and_then(|(_, count, say)| {
            *count -= 1;
            say(&request)
        });
        drop(said);
        match answer {
            Some(answer) => near.write_all(&framed(&answer))?,
            None => far.write_all(&framed(&request))?,
        }
    }
}

fn decoded<R: Request>(request: &[u8]) -> (RequestHeader, R) {
    let mut input = Reader::new(request.to_vec().into());
    let header = RequestHeader::read(&mut input).unwrap();
    let request = R::get(R::KEY.version(header.version), &mut input).unwrap();
    (header, request)
}

fn encoded<R: Request>(header: &RequestHeader, response: &R::Response) -> Vec<u8> {
    let mut out = Writer::default();
    write_response_header(R::KEY, header.version, header.correlation_id, &mut out);
    response.put(R::KEY.version(header.version), &mut out);
    out.bytes
}

fn framed(request: &[u8]) -> Vec<u8> {
    [&u32::try_from(request.len()).unwrap().to_be_bytes()[..], request].concat()
}
