//! Completes the listener of an HTTP service.

use std::io;
use std::net::TcpListener;

use klog::os::{Acceptor, bind_ipv6_loopback};

use crate::output::Output;

/// Also serves `[::1]` if the listener serves `localhost`, or warns that the port is in use there.
/// Needs a Tokio runtime.
pub fn with_ipv6_loopback(listener: TcpListener, out: Output) -> io::Result<Acceptor> {
    match bind_ipv6_loopback(listener.local_addr()?, &[]) {
        Ok(ipv6_loopback) => Acceptor::new(listener, ipv6_loopback),
        Err(in_use) => {
            out.warn(in_use.to_string());
            Acceptor::new(listener, None)
        }
    }
}
