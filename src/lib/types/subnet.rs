//! A range of IP addresses in CIDR notation.

use std::net::IpAddr;

/// The addresses that share a prefix. An IPv4-mapped IPv6 address counts as its IPv4 address.
#[derive(Clone, Copy, Debug)]
pub struct Subnet {
    address: IpAddr,
    /// The number of trailing bits in which the addresses may differ.
    host_bits: u32,
}

impl Subnet {
    /// Parses `ADDRESS/PREFIX_LENGTH`, or a single address.
    pub fn parse(text: &str) -> Option<Subnet> {
        let Some((address, prefix_len)) = text.split_once('/') else {
            return text.parse::<IpAddr>().ok().map(Subnet::from);
        };
        if prefix_len.starts_with('+') {
            return None;
        }
        let address: IpAddr = address.parse().ok()?;
        let width = if address.is_ipv4() { u32::BITS } else { u128::BITS };
        let host_bits = width.checked_sub(prefix_len.parse().ok()?)?;
        let address = if host_bits <= u32::BITS { address.to_canonical() } else { address };
        Some(Subnet { address, host_bits })
    }

    /// Returns whether every address of `other` is in this subnet.
    pub fn contains(self, other: Subnet) -> bool {
        let difference = match (self.address, other.address) {
            (IpAddr::V4(own), IpAddr::V4(other)) => u128::from(own.to_bits() ^ other.to_bits()),
            (IpAddr::V6(own), IpAddr::V6(other)) => own.to_bits() ^ other.to_bits(),
            _ => return false,
        };
        other.host_bits <= self.host_bits && difference.unbounded_shr(self.host_bits) == 0
    }
}

impl From<IpAddr> for Subnet {
    fn from(address: IpAddr) -> Subnet {
        Subnet { address: address.to_canonical(), host_bits: 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subnet_contains_the_addresses_with_its_prefix() {
        for (outer, inner, expected) in [
            ("10.0.0.0/8", "10.0.0.0", true),
            ("10.0.0.0/8", "10.255.255.255", true),
            ("10.0.0.0/8", "11.0.0.0", false),
            ("10.9.9.9/8", "10.0.0.1", true),
            ("10.0.0.128/25", "10.0.0.127", false),
            ("10.0.0.1/32", "10.0.0.1", true),
            ("10.0.0.1", "10.0.0.0", false),
            ("10.0.0.0/8", "10.1.0.0/16", true),
            ("10.0.0.0/16", "10.0.0.0/8", false),
            ("0.0.0.0/0", "203.0.113.9", true),
            ("0.0.0.0/0", "2001:db8::1", false),
            ("::/0", "2001:db8::1", true),
            ("::/0", "10.0.0.1", false),
            ("2001:db8::/32", "2001:db8:ffff:0:0:0:0:1", true),
            ("2001:db8::/32", "2001:db9::", false),
            ("10.0.0.0/8", "::ffff:10.0.0.1", true),
            ("::ffff:10.0.0.0/104", "10.0.0.1", true),
        ] {
            let parse = |text| Subnet::parse(text).expect("a subnet");
            assert_eq!(parse(outer).contains(parse(inner)), expected, "{outer} {inner}");
        }
        for text in ["", "*", "a/8", "10.0.0.0/", "10.0.0.0/33", "10.0.0.0/+8", "::/129", "10/8"] {
            assert!(Subnet::parse(text).is_none(), "{text}");
        }
    }
}
