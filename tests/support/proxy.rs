//! A node behind a TCP proxy that delays, modifies or drops requests and mocks responses, to
//! reproduce races deterministically.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::thread;

use klog::internal::protocol::api::k00_produce::{
    ProduceRequest, ProduceResponse, RequestTopicData, ResponsePartitionResponse, ResponseTopic,
};
use klog::internal::protocol::api::{ApiKey, Request};
use klog::internal::protocol::codec::{Reader, Wire as _, Writer};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::{RequestHeader, encode_request};

use super::node::Node;
use super::wait::{TEST_TIMEOUT, until};

/// Runs before a request is forwarded. It gets the request, a function that runs `klog` against the
/// node, and the client's connection. It may modify the request; clearing it closes the connection.
type Hook = Box<dyn FnOnce(&mut Vec<u8>, &dyn Fn(&[&str]), &TcpStream) + Send>;

/// Pending hooks, in the order in which they must run.
type Hooks = Mutex<Vec<(ApiKey, Hook)>>;

/// Maps a request to a response frame without its length prefix. `None` forwards the request to the
/// node.
type Mock = Box<dyn Fn(&[u8]) -> Option<Vec<u8>> + Send>;

/// Each mock with its API key and its remaining number of uses.
type Mocks = Mutex<Vec<(ApiKey, usize, Mock)>>;

/// A node that advertises the proxy's address, so that clients send everything after the bootstrap
/// through the proxy.
pub struct ProxiedNode {
    pub node: Node,
    /// The proxy's address.
    pub address: String,
    hooks: Arc<Hooks>,
    mocks: Arc<Mocks>,
    is_disconnected: Arc<AtomicBool>,
}

impl ProxiedNode {
    pub fn start() -> ProxiedNode {
        ProxiedNode::advertising(None)
    }

    /// With `advertised`, clients must map that address to the proxy's.
    pub fn advertising(advertised: Option<&str>) -> ProxiedNode {
        ProxiedNode::launch(advertised, &[])
    }

    /// Passes `arguments` to `klog serve`.
    pub fn with_arguments(arguments: &[&str]) -> ProxiedNode {
        ProxiedNode::launch(None, arguments)
    }

    fn launch(advertised: Option<&str>, arguments: &[&str]) -> ProxiedNode {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let node = Node::start_with(
            &[&["--advertise", advertised.unwrap_or(&address)], arguments].concat(),
        );
        let hooks = Arc::<Hooks>::default();
        let is_disconnected = Arc::<AtomicBool>::default();
        let mocks = Arc::<Mocks>::default();
        let shared = Arc::clone(&hooks);
        let shared_mocks = Arc::clone(&mocks);
        let disconnected = Arc::clone(&is_disconnected);
        let to = node.address().to_owned();
        thread::spawn(move || {
            for client in listener.incoming() {
                let (Ok(client), Ok(broker)) = (client, TcpStream::connect(&to)) else { continue };
                let mut from = broker.try_clone().unwrap();
                let mut into = client.try_clone().unwrap();
                thread::spawn(move || {
                    let _ = io::copy(&mut from, &mut into);
                    let _ = into.shutdown(Shutdown::Both);
                });
                let hooks = Arc::clone(&shared);
                let mocks = Arc::clone(&shared_mocks);
                let is_disconnected = Arc::clone(&disconnected);
                let to = to.clone();
                thread::spawn(move || {
                    let _ = forward(client, &broker, &hooks, &mocks, &is_disconnected, &to);
                    let _ = broker.shutdown(Shutdown::Both);
                });
            }
        });
        ProxiedNode { node, address, hooks, mocks, is_disconnected }
    }

    /// Runs `event` before the next `api` request is forwarded, once all earlier hooks have run.
    pub fn before(
        &self,
        api: ApiKey,
        event: impl FnOnce(&mut Vec<u8>, &dyn Fn(&[&str])) + Send + 'static,
    ) {
        self.hooks.lock().unwrap().push((api, Box::new(|request, klog, _| event(request, klog))));
    }

    /// Holds the next `api` request until the client sends more bytes or disconnects. The receiver
    /// gets `true` if the client sent more.
    pub fn hold_next(&self, api: ApiKey) -> mpsc::Receiver<bool> {
        let (sender, receiver) = mpsc::channel();
        self.hooks.lock().unwrap().push((
            api,
            Box::new(move |_, _, client| {
                _ = sender.send(client.peek(&mut [0]).is_ok_and(|len| len == 1))
            }),
        ));
        receiver
    }

    /// Lets the node execute the next `api` request, then closes the connection without a response.
    pub fn drop_next_response(&self, api: ApiKey) {
        self.execute_copy_then(api, Vec::clear);
    }

    /// Lets the node execute a copy of the next `api` request and discards the response. `then`
    /// receives the original, which is still to be forwarded.
    pub fn execute_copy_then(&self, api: ApiKey, then: fn(&mut Vec<u8>)) {
        let to = self.node.address().to_owned();
        self.before(api, move |request, _| {
            let mut broker = TcpStream::connect(to).unwrap();
            broker.write_all(&framed(request)).unwrap();
            broker.read_exact(&mut [0; 4]).unwrap();
            then(request);
        });
    }

    /// Modifies the next request of type `R`, to provoke a response that the node would not
    /// otherwise send.
    pub fn modify_next<R: Request>(&self, change: impl FnOnce(&mut R) + Send + 'static) {
        self.before(R::KEY, |bytes, _| {
            let (header, mut request) = decode_request::<R>(bytes);
            change(&mut request);
            *bytes = encode_request(&header, &request).bytes;
        });
    }

    /// Responds to all further requests of type `R` with `response` instead of forwarding them. The
    /// client must not pipeline requests.
    pub fn mock<R: Request>(&self, response: R::Response)
    where
        R::Response: Send + 'static,
    {
        self.mock_next::<R>(usize::MAX, response);
    }

    /// Like [`Self::mock`], for the next `count` requests only.
    pub fn mock_next<R: Request>(&self, count: usize, response: R::Response)
    where
        R::Response: Send + 'static,
    {
        let answer = move |request: &[u8]| {
            Some(encode_response::<R>(&decode_request::<R>(request).0, &response))
        };
        self.mocks.lock().unwrap().push((R::KEY, count, Box::new(answer)));
    }

    /// Responds to each further request of type `R` for which `respond` returns a response.
    pub fn mock_with<R: Request>(
        &self,
        respond: impl Fn(R) -> Option<R::Response> + Send + 'static,
    ) {
        let response = move |request: &[u8]| {
            let (header, request) = decode_request::<R>(request);
            Some(encode_response::<R>(&header, &respond(request)?))
        };
        self.mocks.lock().unwrap().push((R::KEY, usize::MAX, Box::new(response)));
    }

    /// Sends a summary of each further request of type `R` to the receiver, and forwards it.
    pub fn record<R: Request, T: Send + 'static>(
        &self,
        summary: impl Fn(R) -> T + Send + 'static,
    ) -> mpsc::Receiver<T> {
        let (sender, receiver) = mpsc::channel();
        self.mock_with(move |request: R| {
            sender.send(summary(request)).unwrap_or_default();
            None
        });
        receiver
    }

    /// Rejects every further Produce request with `NOT_ENOUGH_REPLICAS` for partition 0. The
    /// receiver gets a message per rejection.
    pub fn reject_produce(&self) -> mpsc::Receiver<()> {
        let (sender, receiver) = mpsc::channel();
        self.mock_with(move |request: ProduceRequest| {
            let RequestTopicData { name, topic_id, .. } = request.topic_data.into_iter().next()?;
            let partition_responses = vec![ResponsePartitionResponse {
                error_code: ErrorCode::NotEnoughReplicas.code(),
                ..<_>::default()
            }];
            sender.send(()).unwrap_or_default();
            Some(ProduceResponse {
                responses: vec![ResponseTopic { name, topic_id, partition_responses }],
                ..<_>::default()
            })
        });
        receiver
    }

    /// Simulates a deposed leader or coordinator: `respond` supplies stale responses until the
    /// client sends an `api` request.
    pub fn mock_until<R: Request>(
        &self,
        api: ApiKey,
        respond: impl Fn(R) -> R::Response + Send + 'static,
    ) {
        let is_detected = Arc::<AtomicBool>::default();
        let detected = Arc::clone(&is_detected);
        self.mock_with(move |request| (!detected.load(Ordering::SeqCst)).then(|| respond(request)));
        self.before(api, move |_, _| is_detected.store(true, Ordering::SeqCst));
    }

    /// While this is set, every request closes its connection.
    pub fn set_disconnected(&self, is_disconnected: bool) {
        self.is_disconnected.store(is_disconnected, Ordering::Relaxed);
    }

    /// Waits until every connection has ended, so that no request of an earlier client can trigger
    /// a later hook.
    pub fn wait_until_idle(&self) {
        // The proxy and its listener hold one reference each, and so does every connection.
        until("the proxy's connections end", TEST_TIMEOUT, || {
            (Arc::strong_count(&self.hooks) == 2).then_some(())
        });
    }

    /// Whether all hooks have run.
    pub fn all_hooks_ran(&self) -> bool {
        self.hooks.lock().unwrap().is_empty()
    }
}

/// Forwards one connection's requests, applying hooks and mocks. A request frame starts with its
/// API key.
fn forward(
    mut client: TcpStream,
    mut broker: &TcpStream,
    hooks: &Hooks,
    mocks: &Mocks,
    is_disconnected: &AtomicBool,
    to: &str,
) -> io::Result<()> {
    loop {
        let mut len = [0; 4];
        client.read_exact(&mut len)?;
        let mut request = vec![0; u32::from_be_bytes(len) as usize];
        client.read_exact(&mut request)?;
        let mut waiting = hooks.lock().unwrap();
        let is_next = waiting
            .first()
            .is_some_and(|(api, _)| request.starts_with(&api.number().to_be_bytes()));
        let event = is_next.then(|| waiting.remove(0));
        drop(waiting);
        if let Some((_, event)) = event {
            let klog = |words: &[&str]| {
                let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
                assert!(
                    command
                        .args(["-b", to])
                        .args(words)
                        .stdout(Stdio::null())
                        .status()
                        .unwrap()
                        .success(),
                    "{words:?}"
                );
            };
            event(&mut request, &klog, &client);
        }
        if request.is_empty() || is_disconnected.load(Ordering::Relaxed) {
            return Ok(());
        }
        let mut mocks = mocks.lock().unwrap();
        let mock = mocks
            .iter_mut()
            .find(|(api, count, _)| *count > 0 && request.starts_with(&api.number().to_be_bytes()));
        let response = mock.and_then(|(_, count, respond)| {
            *count -= 1;
            respond(&request)
        });
        drop(mocks);
        match response {
            Some(response) => client.write_all(&framed(&response))?,
            None => broker.write_all(&framed(&request))?,
        }
    }
}

fn decode_request<R: Request>(request: &[u8]) -> (RequestHeader, R) {
    let mut input = Reader::new(request.to_vec().into());
    let header = RequestHeader::read(&mut input).unwrap();
    let request = R::get(R::KEY.version(header.version), &mut input).unwrap();
    (header, request)
}

fn encode_response<R: Request>(header: &RequestHeader, response: &R::Response) -> Vec<u8> {
    let mut out = Writer::default();
    R::KEY.write_response_header(header.version, header.correlation_id, &mut out);
    response.put(R::KEY.version(header.version), &mut out);
    out.bytes
}

fn framed(request: &[u8]) -> Vec<u8> {
    [&u32::try_from(request.len()).unwrap().to_be_bytes()[..], request].concat()
}
