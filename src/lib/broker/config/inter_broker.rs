//! Configuration of TLS between nodes.

use crate::config::{Settings, items_of};

/// The key that selects the [`TlsMode`].
pub const TLS_MODE: &str = "inter.broker.tls.mode";
/// The keys that name listeners whose `ssl.*` overrides apply between nodes. The last takes
/// precedence.
pub const LISTENER_KEYS: [&str; 2] = ["inter.broker.listener.name", "controller.listener.names"];

/// Adjacent modes interoperate, so a running cluster can move by one step per rolling restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum TlsMode {
    #[default]
    Disabled,
    /// Accepts TLS and plaintext, and connects in plaintext.
    Accept,
    /// Accepts TLS and plaintext, and connects with TLS.
    Connect,
    Require,
}

impl TlsMode {
    pub fn of(settings: &Settings) -> TlsMode {
        match items_of(settings, TLS_MODE).next() {
            None | Some("disabled") => TlsMode::Disabled,
            Some("accept") => TlsMode::Accept,
            Some("connect") => TlsMode::Connect,
            Some(_) => TlsMode::Require,
        }
    }
}
