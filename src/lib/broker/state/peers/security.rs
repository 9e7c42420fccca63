//! Secures connections between nodes: TLS, the handshake, and warnings about mismatched security
//! configs.

use std::io;
use std::sync::{Arc, OnceLock};

use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConnection;

use crate::broker::config::ServerConfig;
use crate::broker::config::inter_broker::{TlsMode, key_requesting_tls};
use crate::broker::config::listeners::inter_broker_settings;
use crate::broker::peer::{
    self, AcceptOptions, AcceptedPeer, FaultGate, HandshakeConfig, HandshakeError, PeerConnection,
    PeerConnectionClass, PeerError, PeerInfo,
};
use crate::broker::state::tls::{HANDSHAKE_RECORD, Tls};
use crate::broker::telemetry::notices::{Notice, Notices};
use crate::host::net::TcpStream;
use crate::security::Authorizer;
use crate::security::tls::{connect_tls_with, explain, invalid_input};
use crate::types::BrokerId;

use super::IncomingPeer;

/// The security configuration of a node's inter-broker connections.
#[derive(Default)]
pub struct PeerSecurity {
    mode: TlsMode,
    tls: Option<Tls>,
    authorizer: String,
    /// The first other node that was seen to have an authorizer.
    authorizing_peer: OnceLock<BrokerId>,
    pub(super) notices: Arc<Notices>,
    /// See [`Peers::foreign_caller`](super::Peers::foreign_caller).
    pub(super) foreign_caller: watch::Sender<Option<IncomingPeer>>,
}

/// The other end of an outgoing connection.
pub struct Destination<'a> {
    pub id: BrokerId,
    /// The configured `host:port`, which the certificate must match.
    pub address: &'a str,
    pub class: PeerConnectionClass,
    pub gate: FaultGate,
}

impl PeerSecurity {
    /// Loads the key store and trust store, if TLS is enabled. Blocks.
    pub fn load(
        config: &ServerConfig,
        authorizer: Option<&Authorizer>,
        notices: Arc<Notices>,
    ) -> io::Result<PeerSecurity> {
        let mode = if config.cluster.is_some() {
            TlsMode::of(&config.settings)
        } else {
            TlsMode::Disabled
        };

        let tls = if mode == TlsMode::Disabled {
            None
        } else {
            Some(Tls::read(inter_broker_settings(&config.settings))?)
        };

        if let Some(client) = tls.as_ref().map(Tls::client_config) {
            if client.any_name && client.trusted.source.is_none() {
                return Err(invalid_input(
                    "required if host names are not verified, or any public certificate would \
                     pass as a node's",
                    "ssl.truststore.location",
                ));
            }
            client.check_files()?;
        }

        if config.cluster.is_some()
            && mode != TlsMode::Require
            && let Some(key) = key_requesting_tls(&config.settings)
        {
            notices.log_once(&Notice::PeerTlsOptional { key });
        }

        Ok(PeerSecurity {
            mode,
            tls,
            authorizer: describe(authorizer),
            authorizing_peer: OnceLock::new(),
            notices,
            foreign_caller: watch::Sender::default(),
        })
    }

    /// Returns another node that has an authorizer, among those that this node has connected to.
    pub fn authorizing_peer(&self) -> Option<BrokerId> {
        self.authorizing_peer.get().copied()
    }

    /// Authenticates an outgoing connection. It never falls back from TLS to plaintext.
    pub async fn initiate(
        &self,
        mut stream: TcpStream,
        to: Destination<'_>,
        config: &HandshakeConfig,
    ) -> Result<(PeerConnection, PeerInfo), PeerError> {
        let Destination { id, address, class, gate } = to;
        let tls = if self.mode >= TlsMode::Connect { self.tls.as_ref() } else { None };
        let handshake = async {
            let Some(tls) = tls else {
                let info = peer::initiate(&mut stream, id, class, config).await?;
                return Ok((PeerConnection::over(stream, id, gate), info));
            };
            let mut stream =
                connect_tls_with(stream, address, &tls.client_config(), tls.provider()?).await?;
            let info = peer::initiate(&mut stream, id, class, config).await?;
            Ok((PeerConnection::over_tls(stream, id, gate), info))
        };
        let connected = match handshake.await {
            Err(PeerError::Io(error)) => Err(PeerError::Io(explain(error))),
            connected => connected,
        };

        match &connected {
            Ok((_, info)) if class == PeerConnectionClass::Raft => {
                let peer = id.get();
                let protocol_version = info.version;
                let tls = tls.is_some();
                let node = config.me.map(BrokerId::get);
                tracing::info!(
                    target: "klog::broker", node, peer, protocol_version, tls,
                    "connected to node"
                );
                if info.authorizer != describe(None) {
                    self.authorizing_peer.get_or_init(|| id);
                }
                if info.authorizer != self.authorizer {
                    self.notices.log_once(&Notice::AuthorizerMismatch {
                        id,
                        ours: self.authorizer.clone(),
                        theirs: info.authorizer.clone(),
                    });
                }
            }
            Err(PeerError::Io(error))
                if tls.is_some() || error.kind() == io::ErrorKind::PermissionDenied =>
            {
                // The message for an expired certificate contains the current time.
                let key = format!(
                    "peer TLS {id} {}",
                    error.to_string().replace(|c: char| c.is_ascii_digit(), "")
                );
                self.notices.log_once_per(
                    key,
                    &Notice::PeerTls { id, address: address.to_owned(), why: error.to_string() },
                );
            }
            Ok(_) | Err(_) => (),
        }
        connected
    }

    /// Authenticates an incoming connection. Returns its TLS session too, if it has one.
    pub async fn accept(
        &self,
        stream: &mut TcpStream,
        me: BrokerId,
        config: &HandshakeConfig,
    ) -> Result<(AcceptedPeer, Option<ServerConnection>), PeerError> {
        let on_other_cluster = |id: BrokerId, address: &str| {
            let caller = Some(IncomingPeer { id, address: address.to_owned() });
            if *self.foreign_caller.borrow() != caller {
                self.foreign_caller.send_replace(caller);
            }
        };
        let mut options = AcceptOptions {
            authorizer: &self.authorizer,
            on_other_cluster: Some(&on_other_cluster),
            ..AcceptOptions::default()
        };

        // A plaintext handshake starts with a zero byte, the top of its length.
        let mut first = [0];
        stream.peek(&mut first).await?;
        if first == [HANDSHAKE_RECORD]
            && let Some(tls) = &self.tls
        {
            let mut stream = TlsAcceptor::from(tls.config(&self.notices)).accept(stream).await?;
            let admitted = peer::accept(&mut stream, me, config, options).await;
            let admitted = admitted.inspect_err(|error| self.log_if_old_node(error))?;
            return Ok((admitted, Some(stream.into_inner().1)));
        }

        options.nodes_need_tls = self.mode == TlsMode::Require;
        // The launcher of local clusters has the secret but no certificates, and its traffic stays
        // on this machine.
        options.operators_need_tls =
            options.nodes_need_tls && !stream.peer_addr()?.ip().to_canonical().is_loopback();
        let admitted = peer::accept(stream, me, config, options).await;
        let admitted = admitted.inspect_err(|error| self.log_if_old_node(error))?;
        Ok((admitted, None))
    }

    /// A dialer logs why it was rejected, but an old one cannot name the release to upgrade to.
    fn log_if_old_node(&self, error: &PeerError) {
        if let PeerError::Rejected(why @ HandshakeError::OldNode(_)) = error {
            self.notices.log_once(&Notice::CallerRejected(*why));
        }
    }
}

/// Nodes compare this text, so it is part of the protocol. The super users are hashed to bound its
/// length.
fn describe(authorizer: Option<&Authorizer>) -> String {
    let Some(Authorizer { super_users, open }) = authorizer else { return "none".to_owned() };
    let checksum =
        crc_fast::crc32_iscsi(Vec::from_iter(super_users.iter().cloned()).join(";").as_bytes());
    format!("allow.everyone.if.no.acl.found={open}, super.users checksum {checksum:08x}")
}
