//! Listening sockets: one that whoever started this process opened for it, and what its connections begin with.
//! Must never know what is listened for.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::os::fd::{AsFd, AsRawFd as _, FromRawFd as _, IntoRawFd as _, OwnedFd, RawFd};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::socket::{
    Backlog, Shutdown, SockaddrStorage, bind, getpeername, getsockname, getsockopt, listen, setsockopt, shutdown, sockopt,
};
use rustix::net::connect_unspec;

/// Takes over the listening socket at that descriptor. It is the caller's to see that each number is given once, and only one that this
/// process was started with for the purpose. One that has its port and has stopped listening, as a node leaves it that ends while it is cut
/// off, listens again. An error where there is no such socket; the descriptor is left alone then.
pub fn inherited_listener(descriptor: RawFd) -> io::Result<TcpListener> {
    if descriptor < 0 {
        return Err(io::Error::new(io::ErrorKind::InvalidInput, "a file descriptor must not be negative"));
    }
    // SAFETY: the descriptor is not one that any part of this process has opened and would close: `klog serve` takes it from its own command
    // line, and sees that it is none of its other listeners. One that is not open fails the first call below and is given back.
    #[allow(unsafe_code)]
    let socket = unsafe { OwnedFd::from_raw_fd(descriptor) };
    let listens = fcntl(&socket, FcntlArg::F_GETFD).and_then(|_| getsockopt(&socket, sockopt::AcceptConn));
    let stopped_at = || getsockname(descriptor).ok().as_ref().and_then(address_of).filter(|at| at.port() != 0);
    // Not a connection: it would be ended.
    let is_connected = || getpeername::<SockaddrStorage>(descriptor).is_ok();
    match listens.map(|listens| listens || (!is_connected() && stopped_at().is_some_and(|at| listen_again(&socket, at).is_ok()))) {
        Ok(true) => (),
        refused => {
            // Not ours after all.
            let _ = socket.into_raw_fd();
            let why = refused.err().map_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, "not a listening socket"), io::Error::from);
            return Err(why);
        }
    }
    fcntl(&socket, FcntlArg::F_SETFD(FdFlag::FD_CLOEXEC))?;
    // Connections take it over, and would keep the port from their own listener after `stop_listening`.
    setsockopt(&socket, sockopt::ReuseAddr, &true)?;
    let listener = TcpListener::from(socket);
    listener.set_nonblocking(true)?;
    Ok(listener)
}

fn address_of(address: &SockaddrStorage) -> Option<SocketAddr> {
    address.as_sockaddr_in().map(|at| (*at).into()).or_else(|| address.as_sockaddr_in6().map(|at| (*at).into()))
}

/// Has a listener refuse whoever comes, and keep its port from other programs: its clients would store their records there. A port that the system
/// has chosen is given back all the same.
pub fn stop_listening(listener: &impl AsFd) -> io::Result<()> {
    setsockopt(listener, sockopt::ReuseAddr, &false)?;
    Ok(shutdown(listener.as_fd().as_raw_fd(), Shutdown::Both)?)
}

/// Has it listen at its `address` again. Fails while somebody else has that.
pub fn listen_again(listener: &impl AsFd, address: SocketAddr) -> io::Result<()> {
    // One that was shut down twice would hand that down to every connection.
    let _ = connect_unspec(listener);
    setsockopt(listener, sockopt::ReuseAddr, &true)?;
    match bind(listener.as_fd().as_raw_fd(), &SockaddrStorage::from(address)) {
        // It is still bound.
        Ok(()) | Err(Errno::EINVAL) => Ok(listen(listener, Backlog::MAXALLOWABLE)?),
        Err(error) => Err(error.into()),
    }
}

/// Has connections that come to this listener send without pacing: by Reno, which every kernel has and allows anybody. Where the system's
/// choice is BBR, that saves a third of the CPU for answers of 1 MiB to this machine. Set on connections that had begun with BBR, it made them
/// slower. An error where the system does not let programs choose.
pub fn accept_unpaced(listener: &impl AsFd) -> io::Result<()> {
    Ok(setsockopt(listener, sockopt::TcpCongestion, &"reno".into())?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
    use std::net::TcpStream;

    #[test]
    fn a_listening_socket_is_taken_and_nothing_else() {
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

    #[test]
    fn one_that_has_stopped_keeps_its_port_and_listens_again_beside_old_clients() {
        // Nobody else chooses ports at that address.
        let address = TcpListener::bind("127.0.7.1:0").and_then(|free| free.local_addr()).expect("binds");
        let plain = socket(AddressFamily::Inet, SockType::Stream, SockFlag::SOCK_CLOEXEC, None).expect("a socket");
        bind(plain.as_raw_fd(), &SockaddrStorage::from(address)).expect("binds");
        let listener = inherited_listener(plain.into_raw_fd()).expect("it has a port");
        listener.set_nonblocking(false).expect("is a socket");
        let _old = (TcpStream::connect(address).expect("connects"), listener.accept().expect("accepts"));
        stop_listening(&listener).expect("stops");
        assert!(TcpStream::connect(address).is_err() && TcpListener::bind(address).is_err());
        listen_again(&listener, address).expect("the port is its own");
        assert!(TcpStream::connect(address).is_ok());
        stop_listening(&listener).expect("stops");
        let _next = inherited_listener(listener.into_raw_fd()).expect("is handed over as it was left");
        assert!(TcpStream::connect(address).is_ok());
    }
}
