//! Opens tunnels through a SOCKS5 proxy without authentication (RFC 1928), such as `ssh -D`. The
//! proxy resolves host names.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::IpAddr;
use std::time::Duration;

use super::blocking::run_detached;
use crate::host::net::TcpStream;
use crate::types::HostPort;

const VERSION: u8 = 5;
const NO_AUTHENTICATION: u8 = 0;
const CONNECT: u8 = 1;
const IPV4: u8 = 1;
const HOST_NAME: u8 = 3;
const IPV6: u8 = 4;
const DEFAULT_PORT: u16 = 1080;

/// The value of `proxy.url`.
#[derive(Clone, Debug, PartialEq)]
pub struct SocksProxy {
    /// `host:port`.
    pub address: String,
}

/// A failure of the proxy, or of its connection to the target.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ProxyError {
    pub cause: ProxyFailure,
    message: String,
}

/// Which hop of a tunnel failed.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ProxyFailure {
    /// The proxy cannot be reached, or does not speak SOCKS5.
    Unusable,
    /// The proxy cannot reach the target.
    TargetUnreachable,
}

impl SocksProxy {
    /// Parses `socks5://HOST[:PORT]`. curl's `socks5h://` means the same here.
    pub fn parse(url: &str) -> Option<SocksProxy> {
        let rest = url.strip_prefix("socks5://").or_else(|| url.strip_prefix("socks5h://"))?;
        let address = HostPort::parse_strict(rest.trim_end_matches('/'), DEFAULT_PORT)?;
        if address.host.is_empty() {
            return None;
        }
        Some(SocksProxy { address: address.to_string() })
    }

    /// Runs [`SocksProxy::handshake`] on an async socket. `timeout` limits each read and write.
    pub async fn tunnel(
        &self,
        stream: TcpStream,
        target: &str,
        timeout: Duration,
    ) -> io::Result<TcpStream> {
        let proxy = self.clone();
        let mut stream = stream.into_std()?;
        let target = target.to_owned();
        let handshake = move || -> io::Result<std::net::TcpStream> {
            // A socket rejects a timeout of zero.
            let timeout = Some(timeout.max(Duration::from_millis(1)));
            stream.set_nonblocking(false)?;
            stream.set_read_timeout(timeout)?;
            stream.set_write_timeout(timeout)?;
            proxy.handshake(&mut stream, &target)?;
            stream.set_nonblocking(true)?;
            Ok(stream)
        };
        let stream = run_detached("socks", handshake).await??;
        TcpStream::from_std(stream)
    }

    /// Asks the proxy at the other end of `stream` to connect to `target` (`host:port`). Blocks.
    pub fn handshake(&self, stream: &mut (impl Read + Write), target: &str) -> io::Result<()> {
        let request = connect_request(target)
            .ok_or_else(|| io::Error::new(ErrorKind::InvalidInput, "invalid host name or port"))?;
        greet(stream).map_err(|error| self.unusable(&error))?;
        stream.write_all(&request).map_err(|error| self.cannot_reach_target(&error))?;
        read_reply(stream).map_err(|error| self.cannot_reach_target(&error))
    }

    /// Returns the error for a proxy that cannot be reached, or does not speak SOCKS5.
    pub fn unusable(&self, error: &io::Error) -> io::Error {
        proxy_error(ProxyFailure::Unusable, &format!("cannot use {self}"), error)
    }

    fn cannot_reach_target(&self, error: &io::Error) -> io::Error {
        proxy_error(ProxyFailure::TargetUnreachable, &format!("{self} cannot reach it"), error)
    }
}

impl fmt::Display for SocksProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the SOCKS5 proxy {}", self.address)
    }
}

fn greet(stream: &mut (impl Read + Write)) -> io::Result<()> {
    let mut choice = [0; 2];
    stream.write_all(&[VERSION, 1, NO_AUTHENTICATION])?;
    stream.read_exact(&mut choice)?;
    match choice {
        [VERSION, NO_AUTHENTICATION] => Ok(()),
        [VERSION, _] => {
            Err(io::Error::other("it requires authentication, which klog does not support"))
        }
        _ => Err(io::Error::other("the response is not SOCKS5")),
    }
}

fn connect_request(target: &str) -> Option<Vec<u8>> {
    let HostPort { host, port } = HostPort::parse_strict(target, 0)?;
    if port == 0 {
        return None;
    }
    let address = match host.parse() {
        Ok(IpAddr::V4(ip)) => [&[IPV4], &ip.octets()[..]].concat(),
        Ok(IpAddr::V6(ip)) => [&[IPV6], &ip.octets()[..]].concat(),
        Err(_) => [&[HOST_NAME, u8::try_from(host.len()).ok()?], host.as_bytes()].concat(),
    };
    Some([&[VERSION, CONNECT, 0], &address[..], &port.to_be_bytes()].concat())
}

fn read_reply(stream: &mut dyn Read) -> io::Result<()> {
    let mut head = [0; 4];
    stream.read_exact(&mut head)?;
    let address_len = match head {
        [VERSION, 0, _, IPV4] => 4,
        [VERSION, 0, _, IPV6] => 16,
        [VERSION, 0, _, HOST_NAME] => {
            let mut len = [0];
            stream.read_exact(&mut len)?;
            usize::from(len[0])
        }
        [VERSION, 2, ..] => {
            return Err(io::Error::new(
                ErrorKind::PermissionDenied,
                "the proxy's rules forbid the connection",
            ));
        }
        [VERSION, 3, ..] => return Err(ErrorKind::NetworkUnreachable.into()),
        [VERSION, 4, ..] => return Err(ErrorKind::HostUnreachable.into()),
        [VERSION, 5, ..] => return Err(ErrorKind::ConnectionRefused.into()),
        [VERSION, 6, ..] => return Err(ErrorKind::TimedOut.into()),
        [_, code, ..] => return Err(io::Error::other(format!("SOCKS5 reply {code}"))),
    };
    // The proxy's own address and port are of no use.
    stream.read_exact(&mut vec![0; address_len + 2])
}

fn proxy_error(cause: ProxyFailure, what: &str, error: &io::Error) -> io::Error {
    let (kind, reason) = match error.kind() {
        ErrorKind::WouldBlock => (ErrorKind::TimedOut, "timed out".to_owned()),
        ErrorKind::UnexpectedEof => {
            (ErrorKind::UnexpectedEof, "the connection was closed".to_owned())
        }
        kind => (kind, error.to_string()),
    };
    io::Error::new(kind, ProxyError { cause, message: format!("{what}: {reason}") })
}
