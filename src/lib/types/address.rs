//! Decides which IP addresses are one host for ACLs, quotas and connection limits.
//!
//! A client of `localhost` arrives from 127.0.0.1 or from `::1`, often at random, so a rule for one
//! must hold for the other.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

const LOCALHOST: [IpAddr; 2] = [IpAddr::V4(Ipv4Addr::LOCALHOST), IpAddr::V6(Ipv6Addr::LOCALHOST)];

/// Returns the address that identifies the host of `address`.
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
