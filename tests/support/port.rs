//! Reserves free ports.

use std::net::{SocketAddr, TcpListener};
use std::os::fd::IntoRawFd as _;

use nix::sys::socket::{setsockopt, sockopt};
use tokio::net::TcpSocket;

/// A free port. On Linux it stays reserved until this is dropped, even while nothing listens on it.
pub struct Port {
    address: SocketAddr,
    _reservation: Option<TcpSocket>,
    /// `SO_SNDBUF` of accepted connections.
    pub send_buffer_bytes: Option<usize>,
}

impl Port {
    pub fn free() -> Port {
        Port::free_at("127.0.0.1:0")
    }

    pub fn free_at(address: &str) -> Port {
        let socket = TcpSocket::new_v4().unwrap();
        // With `SO_REUSEADDR` on both, another socket can listen on the port as long as this one
        // does not.
        socket.set_reuseaddr(true).unwrap();
        socket.bind(address.parse().unwrap()).unwrap();
        let address = socket.local_addr().unwrap();
        // Only Linux allows that for the same address.
        let _reservation = cfg!(target_os = "linux").then_some(socket);
        Port { address, _reservation, send_buffer_bytes: None }
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Listens on the port and returns the `fd:N` address through which a node adopts the socket.
    pub fn listen(&self) -> String {
        let listener = TcpListener::bind(self.address()).unwrap();
        if let Some(bytes) = self.send_buffer_bytes {
            setsockopt(&listener, sockopt::SndBuf, &bytes).unwrap();
        }
        format!("fd:{}", listener.into_raw_fd())
    }
}
