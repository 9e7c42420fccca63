//! Parses and formats `host:port`, and decides which IP addresses are one host.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// A host and a TCP port. It is displayed as `host:port`, with brackets around an IPv6 address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HostPort {
    /// A host name, or an IP address without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

impl HostPort {
    /// Parses `HOST:PORT`. The host is not validated and may be empty. The brackets around an IPv6
    /// address are optional.
    pub fn parse(text: &str) -> Option<HostPort> {
        let (host, port) = split_host_port(text)?;
        Some(HostPort { host: host.to_owned(), port: port.parse().ok()? })
    }

    /// Parses `HOST[:PORT]` as in a URL, and gives the host its canonical spelling. The host is
    /// empty, an IPv6 address in brackets, or made of letters, digits and `.-_`. A port in `text`
    /// must not be 0.
    pub(crate) fn parse_strict(text: &str, default_port: u16) -> Option<HostPort> {
        let (host, port) = match text.rsplit_once(':') {
            Some((host, port)) if !text.ends_with(']') => {
                (host, port.parse().ok().filter(|port| *port != 0)?)
            }
            Some(_) | None => (text, default_port),
        };
        if let Some(rest) = host.strip_prefix('[') {
            let ip: Ipv6Addr = rest.strip_suffix(']')?.parse().ok()?;
            return Some(HostPort { host: ip.to_string(), port });
        }
        if !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte)) {
            return None;
        }
        Some(HostPort { host: host.to_ascii_lowercase(), port })
    }

    /// Returns whether the host is `0.0.0.0` or `::`, which can be bound but not advertised.
    pub(crate) fn is_wildcard(&self) -> bool {
        self.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified())
    }
}

impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&join_host_port(&self.host, self.port))
    }
}

/// Splits `HOST:PORT` like [`HostPort::parse`], but accepts any text as the port.
pub fn split_host_port(text: &str) -> Option<(&str, &str)> {
    let (host, port) = text.rsplit_once(':')?;
    Some((without_brackets(host), port))
}

/// Formats `host:port` like a [`HostPort`]. The port need not be valid: it may be the text of a
/// config, or the `i32` of a response.
pub fn join_host_port(host: &str, port: impl fmt::Display) -> String {
    format!("{}:{port}", with_brackets(host))
}

/// Returns whether `host` is `localhost` or a loopback address, with or without brackets.
pub fn is_loopback(host: &str) -> bool {
    match without_brackets(host).parse::<IpAddr>() {
        Ok(ip) => ip.is_loopback(),
        Err(_) => host.eq_ignore_ascii_case("localhost"),
    }
}

/// Puts brackets around an IPv6 address that has none.
pub fn with_brackets(host: &str) -> String {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]") } else { host.to_owned() }
}

/// Removes the brackets around an IPv6 address.
pub fn without_brackets(host: &str) -> &str {
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Returns the address that identifies the host of `address` for ACLs, quotas and connection
/// limits.
///
/// A client of `localhost` arrives from 127.0.0.1 or from `::1`, often at random, so a rule for one
/// must hold for the other.
pub fn host_identity(address: IpAddr) -> IpAddr {
    if address == Ipv6Addr::LOCALHOST { Ipv4Addr::LOCALHOST.into() } else { address.to_canonical() }
}

/// Returns the addresses under which a limit for the host of `address` may be set. Its own comes
/// first, and takes precedence.
pub fn host_addresses(address: IpAddr) -> impl Iterator<Item = IpAddr> {
    let own = address.to_canonical();
    let other =
        LOCALHOST.into_iter().filter(move |other| LOCALHOST.contains(&own) && *other != own);
    [own].into_iter().chain(other)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_leniently_or_strictly() {
        let shown = |parsed: Option<HostPort>| parsed.map_or("-".to_owned(), |at| at.to_string());
        for (text, lenient, strict) in [
            ("Host:9", "Host:9", "host:9"),
            ("h", "-", "h:7"),
            (":9", ":9", ":9"),
            ("h:0", "h:0", "-"),
            ("h:", "-", "-"),
            ("h:65536", "-", "-"),
            ("a b:9", "a b:9", "-"),
            ("[0::1]:9", "[0::1]:9", "[::1]:9"),
            ("[::1]", "-", "[::1]:7"),
            ("::1:9", "[::1]:9", "-"),
            ("[h]:9", "h:9", "-"),
        ] {
            assert_eq!(shown(HostPort::parse(text)), lenient, "{text}");
            assert_eq!(shown(HostPort::parse_strict(text, 7)), strict, "{text}");
        }
    }

    #[test]
    fn ipv6_hosts_get_brackets() {
        assert_eq!(join_host_port("h", 9), "h:9");
        assert_eq!(join_host_port("::1", 9), "[::1]:9");
        assert_eq!(join_host_port("[::1]", 9), "[::1]:9");
    }
}
