//! A TCP proxy in front of inter-broker listeners. It can slow down single connections.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use klog::internal::broker::peer::PeerConnectionClass;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::support::{TEST_TIMEOUT, transmit};

/// The connection classes, by their code in the handshake.
const CLASSES: [PeerConnectionClass; 8] = {
    use PeerConnectionClass::{
        Control, Fetch, Forward, Heartbeat, Markers, Ping, Raft, Transactions,
    };

    [Raft, Heartbeat, Control, Forward, Fetch, Ping, Markers, Transactions]
};
/// The positions of two fields in the first message of the handshake.
const HELLO_FROM_AT: usize = 7;
const HELLO_CLASS_AT: usize = 31;
/// Data is passed on in pieces of this size.
const PIECE_BYTES: usize = 1_000;
const SLOW_BYTES_PER_S: usize = 10_000;

/// Serves until the test's runtime shuts down.
#[derive(Default)]
pub struct Relay {
    links: Arc<Mutex<Vec<Arc<Link>>>>,
}

/// One connection between two nodes.
pub struct Link {
    pub from: i32,
    pub to: i32,
    pub class: PeerConnectionClass,
    state: watch::Sender<State>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub enum Mode {
    #[default]
    Forward,
    Slow,
}

#[derive(Default)]
struct State {
    mode: Mode,
    delivered_bytes: usize,
}

impl Relay {
    /// Returns an address that leads to node `to` at `target`.
    pub fn listen(&self, to: i32, target: SocketAddr) -> SocketAddr {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let listener = TcpListener::from_std(listener).unwrap();
        let address = listener.local_addr().unwrap();
        let links = Arc::clone(&self.links);
        tokio::spawn(async move {
            while let Ok((dialer, _)) = listener.accept().await {
                tokio::spawn(serve(dialer, to, target, Arc::clone(&links)));
            }
        });
        address
    }

    /// Returns all connections so far, oldest first.
    fn all(&self) -> Vec<Arc<Link>> {
        self.links.lock().unwrap().clone()
    }

    /// Returns the connections of one class from one node to another, oldest first.
    pub fn links(&self, from: i32, to: i32, class: PeerConnectionClass) -> Vec<Arc<Link>> {
        self.all()
            .into_iter()
            .filter(|link| (link.from, link.to, link.class) == (from, to, class))
            .collect()
    }
}

impl Link {
    pub fn set(&self, mode: Mode) {
        self.state.send_modify(|state| state.mode = mode);
    }

    /// Waits until `bytes` more have been forwarded.
    pub async fn wait_for_bytes(&self, bytes: usize) {
        let end = self.state.borrow().delivered_bytes + bytes;
        self.wait_for(|state| state.delivered_bytes >= end).await;
    }

    async fn wait_for(&self, condition: impl Fn(&State) -> bool) {
        timeout(TEST_TIMEOUT, self.state.subscribe().wait_for(condition))
            .await
            .expect("the link gets there in time")
            .unwrap();
    }

    /// Forwards one direction until it ends. Like a tunnel, it reads nothing more while it passes
    /// on a large chunk.
    async fn pump(&self, mut input: OwnedReadHalf, mut output: OwnedWriteHalf) {
        let mut buffer = vec![0; 256 << 10];
        loop {
            let len = input.read(&mut buffer).await.unwrap_or(0);
            if len == 0 {
                return;
            }
            for piece in buffer[..len].chunks(PIECE_BYTES) {
                let is_slow = self.state.borrow().mode == Mode::Slow;
                if is_slow {
                    transmit(piece.len(), SLOW_BYTES_PER_S).await;
                }
                self.state.send_modify(|state| state.delivered_bytes += piece.len());
                if output.write_all(piece).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn serve(
    mut dialer: TcpStream,
    to: i32,
    target: SocketAddr,
    links: Arc<Mutex<Vec<Arc<Link>>>>,
) -> std::io::Result<()> {
    let len = dialer.read_u32().await?;
    let mut hello = vec![0; len as usize];
    dialer.read_exact(&mut hello).await?;
    let mut listener = TcpStream::connect(target).await?;
    dialer.set_nodelay(true)?;
    listener.set_nodelay(true)?;
    let from = i32::from_be_bytes(*hello[HELLO_FROM_AT..].first_chunk().unwrap());
    let link = Arc::new(Link {
        from,
        to,
        class: CLASSES[usize::from(hello[HELLO_CLASS_AT])],
        state: watch::Sender::default(),
    });
    links.lock().unwrap().push(Arc::clone(&link));
    listener.write_u32(len).await?;
    listener.write_all(&hello).await?;
    let (from_dialer, to_dialer) = dialer.into_split();
    let (from_listener, to_listener) = listener.into_split();
    tokio::join!(link.pump(from_dialer, to_listener), link.pump(from_listener, to_dialer));
    Ok(())
}
