//! Finds this machine's addresses on the bridges of container engines. Containers reach them, and
//! other machines have no route to them.

use std::io;
use std::net::Ipv4Addr;

/// The variable with which the launcher of local clusters makes loopback listeners also serve the
/// bridges. It lists their ports, or is [`ALL_PORTS`].
pub const BRIDGED_PORTS: &str = "KLOG_CLUSTER_BRIDGED_PORTS";
pub const ALL_PORTS: &str = "all";

/// The names of the bridges of Docker, Podman, nerdctl, LXC, LXD and Incus, before their number.
const BRIDGE_NAMES: [&str; 7] =
    ["docker", "podman", "cni-podman", "nerdctl", "lxcbr", "lxdbr", "incusbr"];
/// A network that Docker or nerdctl creates has `br-` and this many digits of its id.
const NETWORK_ID_LEN: usize = 12;

/// Returns the IPv4 addresses of the bridges.
pub fn bridge_addresses() -> io::Result<Vec<Ipv4Addr>> {
    addresses_where(is_bridge)
}

/// Returns whether `ip` is an address of this machine that other machines may reach.
pub fn is_network_address(ip: Ipv4Addr) -> io::Result<bool> {
    Ok(!ip.is_loopback() && addresses_where(|name| !is_bridge(name))?.contains(&ip))
}

/// Returns whether [`BRIDGED_PORTS`] selects this port.
pub(super) fn is_bridged(port: u16) -> bool {
    let ports = std::env::var(BRIDGED_PORTS).unwrap_or_default();
    ports == ALL_PORTS || ports.split(',').any(|listed| listed.parse() == Ok(port))
}

fn addresses_where(is_selected: fn(&str) -> bool) -> io::Result<Vec<Ipv4Addr>> {
    let mut addresses = Vec::new();
    for interface in nix::ifaddrs::getifaddrs()? {
        let ip = interface.address.and_then(|address| Some(address.as_sockaddr_in()?.ip()));
        if let Some(ip) = ip
            && is_selected(&interface.interface_name)
            && !addresses.contains(&ip)
        {
            addresses.push(ip);
        }
    }
    Ok(addresses)
}

/// Goes by the name, because a bridge such as `br0` usually includes a physical interface.
fn is_bridge(name: &str) -> bool {
    let is_network_id =
        |id: &str| id.len() == NETWORK_ID_LEN && id.chars().all(|c| c.is_ascii_hexdigit());
    BRIDGE_NAMES.contains(&name.trim_end_matches(|c: char| c.is_ascii_digit()))
        || name.strip_prefix("br-").is_some_and(is_network_id)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_bridges_of_container_engines_count() {
        for name in ["docker0", "br-0123456789ab", "podman12", "cni-podman0", "incusbr0"] {
            assert!(is_bridge(name), "{name}");
        }
        for name in ["lo", "eth0", "wlp3s0", "br0", "br-lan", "bridge100", "tun0"] {
            assert!(!is_bridge(name), "{name}");
        }
    }
}
