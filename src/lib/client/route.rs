//! The config that redirects a client's connections: a proxy and an address map.

use std::collections::BTreeMap;

use super::BrokerInfo;
use super::address_map::AddressMap;
use crate::net::socks::SocksProxy;
use crate::types::BrokerId;

/// How a client reaches brokers whose advertised addresses it cannot dial.
///
/// [`ClientConfig::set`](super::ClientConfig::set) sets it from `proxy.url`, `address.map` and
/// `address.map.sni`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RouteConfig {
    pub(super) address_map: AddressMap,
    /// Addresses that replace whatever these brokers advertise.
    pub(crate) pinned: BTreeMap<BrokerId, String>,
    pub(crate) proxy: Option<SocksProxy>,
}

impl RouteConfig {
    /// Returns the address of a broker, before `address.map` applies.
    pub(crate) fn address_of<'a>(&'a self, broker: &'a BrokerInfo) -> &'a str {
        self.pinned.get(&broker.id).unwrap_or(&broker.address)
    }
}
