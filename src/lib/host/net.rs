//! TCP sockets. The calls that need a descriptor are in `os::socket`.

use std::os::fd::{AsFd as _, BorrowedFd, OwnedFd};

#[cfg(test)]
pub use super::simulated::socket::{OwnedReadHalf, StoppedListener, TcpListener, TcpStream};
#[cfg(not(test))]
pub use {
    std::net::TcpListener as StoppedListener,
    tokio::net::{TcpListener, TcpStream, tcp::OwnedReadHalf},
};

#[cfg(test)]
use super::simulated::network::Endpoint;

/// What a system call needs of a connected socket.
#[derive(Clone, Copy)]
pub enum Descriptor<'a> {
    Real(BorrowedFd<'a>),
    #[cfg(test)]
    Simulated(&'a std::sync::Arc<Endpoint>),
}

/// A second handle of a socket, which stays open while any handle exists.
#[derive(Debug)]
pub enum OwnedDescriptor {
    Real(OwnedFd),
    #[cfg(test)]
    Simulated(std::sync::Arc<Endpoint>),
}

/// A connected socket.
pub trait Socket {
    fn descriptor(&self) -> Descriptor<'_>;

    /// Creates a second handle.
    fn duplicate(&self) -> std::io::Result<OwnedDescriptor> {
        match self.descriptor() {
            Descriptor::Real(fd) => fd.try_clone_to_owned().map(OwnedDescriptor::Real),
            #[cfg(test)]
            Descriptor::Simulated(endpoint) => Ok(OwnedDescriptor::Simulated(endpoint.clone())),
        }
    }
}

impl Socket for tokio::net::TcpStream {
    #[inline]
    fn descriptor(&self) -> Descriptor<'_> {
        Descriptor::Real(self.as_fd())
    }
}

impl Socket for OwnedDescriptor {
    fn descriptor(&self) -> Descriptor<'_> {
        match self {
            OwnedDescriptor::Real(fd) => Descriptor::Real(fd.as_fd()),
            #[cfg(test)]
            OwnedDescriptor::Simulated(endpoint) => Descriptor::Simulated(endpoint),
        }
    }
}
