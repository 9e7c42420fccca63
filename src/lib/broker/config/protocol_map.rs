//! Reads `listener.security.protocol.map`.

use crate::config::{Settings, items_of};

pub const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// Returns a listener's security protocol as configured: its entry in
/// `listener.security.protocol.map`, or else the name itself.
pub fn protocol_of<'a>(settings: &'a Settings, name: &'a str) -> &'a str {
    let mut pairs = items_of(settings, PROTOCOL_MAP).filter_map(|pair| pair.split_once(':'));
    pairs
        .find(|(named, _)| named.trim().eq_ignore_ascii_case(name))
        .map_or(name, |(_, protocol)| protocol.trim())
}
