//! Inherits a listening socket from the parent process.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsRawFd as _, FromRawFd as _, IntoRawFd as _, OwnedFd, RawFd};

use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::socket::{SockaddrStorage, getpeername, getsockname, setsockopt, sockopt};

use super::sys::{is_listening, listen_again};

/// Takes ownership of an inherited listening socket.
///
/// The descriptor must have been passed to this process for that purpose, and must be given only
/// once. A bound socket that was paused with [`stop_listening`](super::stop_listening) is resumed.
/// For anything else this fails and leaves the descriptor open.
pub fn inherited_listener(descriptor: RawFd) -> io::Result<TcpListener> {
    if descriptor < 0 {
        return Err(io::Error::new(
            io::ErrorKind::InvalidInput,
            "a file descriptor must not be negative",
        ));
    }
    // SAFETY: no other part of the process owns the descriptor. `klog serve` takes it from its
    // command line and checks that it differs from its other listeners. If it is not open, the
    // first call below fails and ownership is released without closing it.
    #[allow(unsafe_code)]
    let socket = unsafe { OwnedFd::from_raw_fd(descriptor) };
    if let Err(error) = ensure_listening(&socket) {
        // Release the descriptor without closing it.
        let _ = socket.into_raw_fd();
        return Err(error);
    }

    fcntl(&socket, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    // Accepted connections inherit this option. Without it they would block the port after
    // `stop_listening`.
    setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    let listener = TcpListener::from(socket);
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Resumes a socket that was stopped. Fails if it neither listens nor can be resumed.
fn ensure_listening(socket: &OwnedFd) -> io::Result<()> {
    fcntl(socket, FcntlArg::F_GETFD)?;
    if is_listening(socket)? {
        return Ok(());
    }

    let not_listening = || io::Error::new(io::ErrorKind::InvalidInput, "not a listening socket");
    // `listen_again` would disconnect a connected socket.
    let is_connected = getpeername::<SockaddrStorage>(socket.as_raw_fd()).is_ok();
    if is_connected {
        return Err(not_listening());
    }
    let bound = getsockname(socket.as_raw_fd()).ok();
    let Some(address) = bound.as_ref().and_then(address_of).filter(|at| at.port() != 0) else {
        return Err(not_listening());
    };
    listen_again(socket, address).map_err(|_| not_listening())
}

fn address_of(address: &SockaddrStorage) -> Option<SocketAddr> {
    address
        .as_sockaddr_in()
        .map(|at| (*at).into())
        .or_else(|| address.as_sockaddr_in6().map(|at| (*at).into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::TcpStream;

    #[test]
    fn only_a_listening_socket_is_inherited() {
        let bound = TcpListener::bind("127.0.0.1:0").expect("binds");
        let address = bound.local_addr().expect("is bound");
        let taken = inherited_listener(bound.into_raw_fd()).expect("it listens");
        assert_eq!(taken.local_addr().expect("is bound"), address);

        let stream = TcpStream::connect(address).expect("connects");
        assert!(inherited_listener(stream.as_raw_fd()).is_err());
        // It was left open.
        assert!(stream.peer_addr().is_ok());
        let file = tempfile::tempfile().expect("a file");
        assert!(inherited_listener(file.as_raw_fd()).is_err());
        assert!(file.metadata().is_ok());
        assert!(inherited_listener(-1).is_err());
        assert!(inherited_listener(1_000_000).is_err());
    }

    #[cfg(all(target_os = "linux", not(feature = "portable")))]
    #[test]
    fn paused_listener_keeps_its_port_and_resumes_with_open_connections() {
        use crate::os::stop_listening;
        use nix::sys::socket::{AddressFamily, SockFlag, SockType, bind, socket};
        // No other test binds ports on this loopback address.
        let address =
            TcpListener::bind("127.0.7.1:0").and_then(|free| free.local_addr()).expect("binds");
        let plain = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None)
            .expect("a socket");
        bind(plain.as_raw_fd(), &SockaddrStorage::from(address)).expect("binds");
        let listener = inherited_listener(plain.into_raw_fd()).expect("it has a port");
        listener.set_nonblocking(false).expect("is a socket");
        let _old =
            (TcpStream::connect(address).expect("connects"), listener.accept().expect("accepts"));
        stop_listening(&listener).expect("stops");
        assert!(TcpStream::connect(address).is_err() && TcpListener::bind(address).is_err());
        listen_again(&listener, address).expect("it kept its port");
        assert!(TcpStream::connect(address).is_ok());
        stop_listening(&listener).expect("stops");
        let _next =
            inherited_listener(listener.into_raw_fd()).expect("a paused listener is inherited");
        assert!(TcpStream::connect(address).is_ok());
    }
}
