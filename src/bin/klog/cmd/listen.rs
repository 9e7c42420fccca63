//! Completes the listener of an HTTP service.

use std::io;
use std::net::TcpListener;

use klog::internal::os::{Acceptor, bind_ipv6_loopback};

use crate::output::Output;

/// Also serves `[::1]` if the listener serves `localhost`, or warns that the port is in use there.
/// An exposed service of a local cluster may also serve the container bridges. Needs a Tokio
/// runtime.
pub fn with_ipv6_loopback(listener: TcpListener, out: Output) -> io::Result<Acceptor> {
    let ipv6_loopback = match bind_ipv6_loopback(listener.local_addr()?, &[]) {
        Ok(ipv6_loopback) => ipv6_loopback,
        Err(in_use) => {
            out.warn(in_use.to_string());
            None
        }
    };
    Acceptor::new(listener, ipv6_loopback)?.with_requested_bridges()
}
