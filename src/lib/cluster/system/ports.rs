//! Allocates ports for nodes, and finds the process that holds a port.
//!
//! A port is reserved by binding it and passing the socket to the node, so no other process can
//! take it in between. The node binds the same port on `[::1]` by itself. That address is only
//! checked here, so the node warns if it loses a race for it.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::fd::OwnedFd;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use super::process::{self, Process};
use crate::os::sys::{self, port_holder};
use crate::os::{bind_listener, is_ipv6_loopback_in_use};

/// The address that local clusters listen on.
pub const HOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// The lowest automatic port. Lower ones are left to well-known services.
const AUTO_PORT_MIN: u16 = 20_000;
/// How many ports to try before letting the kernel choose.
const ATTEMPTS_MAX: u16 = 1_000;
/// The search for a free port starts one port higher after each such interval.
const ADVANCE_INTERVAL: Duration = Duration::from_millis(10);
/// The most intervals that [`release_for_later`] waits.
const WAIT_INTERVALS_MAX: u32 = 100;
/// The lowest descriptor for a bound socket. See [`BoundPort::fd`].
const DESCRIPTOR_MIN: i32 = 14;

/// A listening socket that is not served yet. Connections queue until a node takes it over, and are
/// refused once it is dropped.
#[derive(Debug)]
pub struct BoundPort {
    /// The socket. Its number is above the descriptors that a node inherits, so `dup2` cannot
    /// overwrite it.
    pub fd: OwnedFd,
    pub port: u16,
}

/// Why a port could not be bound.
#[derive(Debug)]
pub enum PortError {
    /// The port is in use.
    Taken {
        /// A description of the process that uses it, if known.
        holder: Option<String>,
    },
    Io(io::Error),
}

impl PortError {
    fn taken(port: u16) -> PortError {
        PortError::Taken { holder: port_holder(port).map(process::describe) }
    }
}

/// Binds the given port, unless it is in use at `ip` or on `[::1]`.
pub fn take(ip: IpAddr, port: u16) -> Result<BoundPort, PortError> {
    if is_ipv6_loopback_in_use((ip, port).into()) {
        return Err(PortError::taken(port));
    }
    take_again(ip, port)
}

/// Binds a port that the cluster has had before, even if it is in use on `[::1]`. The cluster's
/// clients still need it at `ip`.
pub fn take_again(ip: IpAddr, port: u16) -> Result<BoundPort, PortError> {
    match bind(ip, port) {
        Ok(bound) => Ok(bound),
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(PortError::taken(port)),
        Err(error) => Err(PortError::Io(error)),
    }
}

/// Binds a free port that is not in `reserved`, the ports of stopped nodes.
///
/// The port is below the ephemeral range. Otherwise the kernel could give a dead node's port to an
/// outgoing connection. That would block the node's restart, and a client could even connect to
/// itself and mistake the node for alive.
///
/// The start of the search advances with the clock and wraps around in about two minutes. A port
/// that another cluster took recently is therefore tried last, in case its node is briefly down.
pub fn take_free(ip: IpAddr, reserved: &BTreeSet<u16>) -> Result<BoundPort, PortError> {
    for port in candidates().filter(|port| !reserved.contains(port)) {
        if is_ipv6_loopback_in_use((ip, port).into()) {
            continue;
        }
        match bind(ip, port) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => (),
            bound => return bound.map_err(PortError::Io),
        }
    }
    // Nearly all ports are ephemeral or in use.
    bind(ip, 0).map_err(PortError::Io)
}

/// Releases a port that a node will bind at a later start. Waits until the search has moved past
/// it, because another cluster would otherwise pick it next.
pub async fn release_for_later(bound: BoundPort) {
    if let Some((steps, _)) =
        (1..=WAIT_INTERVALS_MAX).zip(candidates()).find(|(_, port)| *port == bound.port)
    {
        tokio::time::sleep(ADVANCE_INTERVAL * steps).await;
    }
}

/// Returns the ports to try at the current time, in order.
fn candidates() -> impl Iterator<Item = u16> {
    let ephemeral_min = sys::ephemeral_port_min().unwrap_or(AUTO_PORT_MIN);
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    search_offsets(since, ephemeral_min.saturating_sub(AUTO_PORT_MIN))
        .map(|number| AUTO_PORT_MIN + number)
}

/// Returns the offsets below `width` to try at the time `since`, in order.
fn search_offsets(since: Duration, width: u16) -> impl Iterator<Item = u16> {
    let from = since.as_millis() / ADVANCE_INTERVAL.as_millis();
    (0..ATTEMPTS_MAX.min(width))
        .filter_map(move |next| u16::try_from((from + u128::from(next)) % u128::from(width)).ok())
}

fn bind(ip: IpAddr, port: u16) -> io::Result<BoundPort> {
    let listener = bind_listener((ip, port))?;
    let port = listener.local_addr()?.port();
    Ok(BoundPort { fd: rustix::io::fcntl_dupfd_cloexec(&listener, DESCRIPTOR_MIN)?, port })
}

/// Returns the ports that a process listens on.
pub fn listening_ports_of(pid: i32) -> Vec<u16> {
    sys::listeners_of(pid).into_iter().map(|(_, port)| port).collect()
}

/// Returns the local port of a listener in another process. If the system has process handles, the
/// listener may be paused.
pub fn port_of(process: &Process, descriptor: i32) -> Option<u16> {
    let Ok(handle) = process.handle() else {
        return sys::listeners_of(process.pid)
            .into_iter()
            .find(|(own, _)| *own == descriptor)
            .map(|(_, port)| port);
    };
    let socket = sys::borrow_descriptor(&handle?, descriptor).ok()?;
    let address = TcpListener::from(socket).local_addr().ok()?;
    Some(address.port())
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use std::os::fd::AsRawFd;

    use super::*;

    #[test]
    fn a_taken_port_names_its_holder() {
        let bound = take_free(HOST, &BTreeSet::new()).unwrap();
        let me = std::process::id().cast_signed();
        assert!(bound.fd.as_raw_fd() >= DESCRIPTOR_MIN);
        assert_eq!(port_holder(bound.port), Some(me));
        assert_eq!(port_of(&Process::of(me).unwrap(), bound.fd.as_raw_fd()), Some(bound.port));
        let Err(PortError::Taken { holder }) = take(HOST, bound.port) else {
            panic!("taken twice")
        };
        assert!(holder.unwrap().starts_with(&format!("process {me} (")));
    }

    #[test]
    fn a_free_port_can_be_taken_by_number() {
        // A released listener would not do: another test may pick its port, or fork and keep it
        // open until the exec.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.set_reuseaddr(true).unwrap();
        socket.bind((HOST, 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        drop(socket);
        let bound = take(HOST, port).unwrap();
        assert_eq!(
            (bound.port, TcpListener::from(bound.fd).local_addr().unwrap().port()),
            (port, port)
        );
    }

    #[test]
    fn reserved_ports_are_skipped() {
        let reserved: BTreeSet<u16> = candidates().take(500).collect();
        assert!(!reserved.contains(&take_free(HOST, &reserved).unwrap().port));
    }

    #[tokio::test]
    async fn port_released_for_later_is_not_picked_next() {
        let bound = take_free(HOST, &candidates().take(5).collect()).unwrap();
        let port = bound.port;
        release_for_later(bound).await;
        assert!(candidates().take(20).all(|next| next != port));
    }

    #[test]
    fn search_start_cycles_through_all_offsets() {
        let first = |ms| search_offsets(Duration::from_millis(ms), 100).next().unwrap();
        let firsts: BTreeSet<u16> = (0..100).map(|step| first(7 + 10 * step)).collect();
        assert_eq!(firsts.len(), 100);
        assert_eq!(first(7), first(1007));
        assert_eq!(
            search_offsets(Duration::from_millis(990), 100).take(3).collect::<Vec<_>>(),
            [99, 0, 1]
        );
        assert_eq!(search_offsets(Duration::ZERO, 0).count(), 0);
    }
}
