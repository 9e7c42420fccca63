//! The handshake in which two nodes prove to each other that they know the cluster secret. Each
//! frame is a 4-byte length and one message:
//!
//! | From | Message | Contents |
//! |---|---|---|
//! | dialer | `Hello` | Its node id, the expected node id, cluster id, connection class, a 32-byte nonce, its own address |
//! | listener | `Challenge` | Its node id, cluster id, incarnation id, a 32-byte nonce, its time |
//! | dialer | `Proof` | HMAC-SHA-256 of a label and both messages above, keyed with the secret |
//! | listener | `Verdict` | 0 and the same HMAC with another label, or the reason for a rejection |
//!
//! The dialer proves first, so the listener reveals nothing derived from the secret to an
//! unauthenticated caller. A rejected dialer learns the reason. Without TLS, later traffic is
//! neither encrypted nor signed. With TLS, the handshake runs inside it.
//!
//! `Hello` and `Challenge` each carry a range of protocol versions, and the connection uses the
//! highest that is in both. The proofs cover both ranges. `Hello::version` is the minimum.
//!
//! | Version | Adds |
//! |---|---|
//! | 3 | The oldest that is accepted |
//! | 4 | A follower fetches past its synced records, and reports their end apart |
//! | 5 | The node reads the records of streams groups |

use std::fmt;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::Sha256;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

use super::{HandshakeError, PeerConnectionClass, PeerError};
use crate::host;
use crate::host::net::TcpStream;
use crate::net::dial::connect_tcp;
use crate::protocol::codec::{DecodeError, Reader, Version, Wire, Writer, message};
use crate::types::{BrokerId, Uuid, WallMs, limits};

const MAGIC: &str = "klog";
/// The protocol versions that this build supports: those of the two previous releases, and its own.
/// The text of [`HandshakeError::OldNode`] names the releases below the minimum.
const VERSIONS: RangeInclusive<i16> = 3..=5;
const NONCE_LEN: usize = 32;
const ACCEPTED: i8 = 0;
/// The rejection code for a connection that lacks TLS. It is numbered after the codes of
/// [`HandshakeError`].
const TLS_REQUIRED: i8 = 6;
/// The id of a caller that has the secret but is not a node, such as the cluster launcher.
const OPERATOR: i32 = -1;
const ENCODING: Version = Version { number: 0, flexible: true };

message! {
    Hello {
        magic: String => 0..,
        version: i16 => 0..,
        from: i32 => 0..,
        to: i32 => 0..,
        cluster: Uuid => 0..,
        lane: i8 => 0..,
        nonce: Bytes => 0..,
        address: Option<String> => 0..; tag 0; null 0..,
        version_max: i16 => 0..; tag 1,
    }
    Challenge {
        from: i32 => 0.., cluster: Uuid => 0.., incarnation: Uuid => 0.., nonce: Bytes => 0..,
        version_min: i16 => 0..; tag 0, version_max: i16 => 0..; tag 1,
        time_ms: i64 => 0..; tag 2,
    }
    Proof { mac: Bytes => 0.. }
    Verdict { outcome: i8 => 0.., mac: Bytes => 0.., authorizer: String => 0..; tag 0 }
}

/// The secret that the nodes of a cluster share.
#[derive(Clone)]
pub struct Secret(Arc<[u8]>);

impl Secret {
    /// Returns `None` if `text` is empty.
    pub fn new(text: &str) -> Option<Secret> {
        (!text.is_empty()).then(|| Secret(text.as_bytes().into()))
    }

    fn mac(&self, label: &str, hello: &[u8], challenge: &[u8]) -> Hmac<Sha256> {
        let mut mac =
            Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes keys of any length");
        mac.update(label.as_bytes());
        for part in [hello, challenge] {
            mac.update(&u32::try_from(part.len()).expect("these are short").to_be_bytes());
            mac.update(part);
        }
        mac
    }

    fn proof(&self, label: &str, hello: &[u8], challenge: &[u8]) -> Bytes {
        Bytes::copy_from_slice(&self.mac(label, hello, challenge).finalize().into_bytes())
    }

    /// Compares in constant time.
    fn check(
        &self,
        label: &str,
        hello: &[u8],
        challenge: &[u8],
        proof: &[u8],
    ) -> Result<(), HandshakeError> {
        self.mac(label, hello, challenge).verify_slice(proof).map_err(|_| HandshakeError::Secret)
    }
}

/// Keeps the secret out of logs.
impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

const DIALER: &str = "klog dialer 1";
const LISTENER: &str = "klog listener 1";

/// One side's parameters for a handshake.
#[derive(Clone, Debug)]
pub struct HandshakeConfig {
    /// The own node id, or `None` for a caller that is not a node.
    pub me: Option<BrokerId>,
    /// The cluster id. [`Uuid::ZERO`] means that it is not known yet, and matches any cluster.
    pub cluster: Uuid,
    /// Distinguishes this process from earlier ones with the same node id. Only the listener sends
    /// it.
    pub incarnation: Uuid,
    /// The own inter-broker listener, as `host:port`. Only the dialer sends it.
    pub address: Option<String>,
    /// The cluster secret.
    pub secret: Secret,
}

/// An authenticated dialer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AcceptedPeer {
    /// The dialer's node id, or `None` if it is not a node.
    pub peer: Option<BrokerId>,
    /// The purpose of the connection.
    pub class: PeerConnectionClass,
    /// The dialer's own inter-broker listener.
    pub address: Option<String>,
}

/// The listener's data from a handshake.
#[derive(Debug)]
pub(crate) struct PeerInfo {
    pub incarnation: Uuid,
    pub cluster: Uuid,
    /// The negotiated protocol version.
    pub version: i16,
    /// See [`AcceptOptions::authorizer`].
    pub authorizer: String,
    /// The peer's clock.
    pub time: WallMs,
}

/// The listener's handshake parameters beyond its [`HandshakeConfig`].
#[derive(Clone, Copy, Default)]
pub(crate) struct AcceptOptions<'a> {
    /// A short description of the node's authorizer, which the dialer compares with its own.
    pub authorizer: &'a str,
    /// Rejects nodes because the connection lacks TLS.
    pub nodes_need_tls: bool,
    /// Rejects callers without a node id because the connection lacks TLS.
    pub operators_need_tls: bool,
    /// Called for a node that has proved the secret, and is rejected only because of its cluster
    /// id.
    pub on_other_cluster: Option<CallerHook<'a>>,
}

/// Receives a dialer's node id and its own inter-broker address.
type CallerHook<'a> = &'a (dyn Fn(BrokerId, &str) + Sync);

/// A connection with or without TLS.
pub(crate) trait Transport: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Transport for T {}

/// Connects to a node and performs the handshake. There is no timeout: a paused node responds when
/// it resumes.
pub(super) async fn dial(
    address: &str,
    to: BrokerId,
    class: PeerConnectionClass,
    config: &HandshakeConfig,
) -> Result<TcpStream, PeerError> {
    let mut stream = connect_to(address).await?;
    initiate(&mut stream, to, class, config).await?;
    Ok(stream)
}

pub(crate) async fn connect_to(address: &str) -> Result<TcpStream, PeerError> {
    let stream = connect_tcp(address)
        .await
        .map_err(|source| PeerError::Connect { address: address.to_owned(), source })?;
    let _ = stream.set_nodelay(true);
    Ok(stream)
}

/// Runs the dialer's side of the handshake.
pub(crate) async fn initiate(
    stream: &mut dyn Transport,
    to: BrokerId,
    class: PeerConnectionClass,
    config: &HandshakeConfig,
) -> Result<PeerInfo, PeerError> {
    let hello = encode(&Hello {
        magic: MAGIC.to_owned(),
        version: *VERSIONS.start(),
        version_max: *VERSIONS.end(),
        from: config.me.map_or(OPERATOR, BrokerId::get),
        to: to.get(),
        cluster: config.cluster,
        lane: class.code(),
        nonce: nonce(),
        address: config.address.clone(),
    });
    send(stream, &hello).await?;

    let challenge = receive(stream).await?;
    let listener: Challenge = decode(&challenge)?;
    if listener.nonce.len() != NONCE_LEN {
        return Err(DecodeError::BadLength.into());
    }
    let proof = Proof { mac: config.secret.proof(DIALER, &hello, &challenge) };
    send(stream, &encode(&proof)).await?;

    let verdict = receive(stream).await?;
    let verdict: Verdict = decode(&verdict)?;
    if verdict.outcome == TLS_REQUIRED {
        return Err(tls_required());
    }
    if verdict.outcome != ACCEPTED {
        let reason = HandshakeError::from_code(verdict.outcome).unwrap_or(HandshakeError::Version);
        if reason == HandshakeError::Version {
            // The verdict does not say which side is too old, but the listener's range does.
            negotiate(Some(to), listener.version_min..=listener.version_max)?;
        }
        return Err(reason.into());
    }
    config.secret.check(LISTENER, &hello, &challenge, &verdict.mac)?;
    if listener.from != to.get() {
        return Err(HandshakeError::Node.into());
    }
    check_cluster(config.cluster, listener.cluster)?;

    let version = negotiate(Some(to), listener.version_min..=listener.version_max)?;
    Ok(PeerInfo {
        incarnation: listener.incarnation,
        cluster: listener.cluster,
        version,
        authorizer: verdict.authorizer,
        time: WallMs(listener.time_ms),
    })
}

/// Returns the highest version that both sides support. A bound that the peer did not send is 0.
/// `peer` is `None` for a caller that is not a node.
fn negotiate(peer: Option<BrokerId>, theirs: RangeInclusive<i16>) -> Result<i16, HandshakeError> {
    if theirs.end() < VERSIONS.start() {
        return Err(peer.map_or(HandshakeError::Version, HandshakeError::OldNode));
    }
    let version = *theirs.end().min(VERSIONS.end());
    if version < *theirs.start() {
        return Err(HandshakeError::Version);
    }
    Ok(version)
}

fn tls_required() -> PeerError {
    io::Error::new(io::ErrorKind::PermissionDenied, "the node accepts only TLS connections").into()
}

/// Performs the listener's side of the handshake. The caller must set a timeout, because a dialer
/// may never send anything.
pub async fn admit(
    stream: &mut TcpStream,
    me: BrokerId,
    config: &HandshakeConfig,
) -> Result<AcceptedPeer, PeerError> {
    accept(stream, me, config, AcceptOptions::default()).await
}

/// Runs the listener's side of the handshake.
pub(crate) async fn accept(
    stream: &mut dyn Transport,
    me: BrokerId,
    config: &HandshakeConfig,
    options: AcceptOptions<'_>,
) -> Result<AcceptedPeer, PeerError> {
    let hello = receive(stream).await?;
    let dialer: Hello = decode(&hello)?;
    if dialer.magic != MAGIC || dialer.nonce.len() != NONCE_LEN {
        return Err(DecodeError::BadLength.into());
    }

    let challenge = encode(&Challenge {
        from: me.get(),
        cluster: config.cluster,
        incarnation: config.incarnation,
        nonce: nonce(),
        version_min: *VERSIONS.start(),
        version_max: *VERSIONS.end(),
        time_ms: WallMs::from(host::system_time()).0,
    });
    send(stream, &challenge).await?;

    let proof = receive(stream).await?;
    let proof: Proof = decode(&proof)?;
    let checked = config
        .secret
        .check(DIALER, &hello, &challenge, &proof.mac)
        .and_then(|()| check_hello(me, config.cluster, &dialer));
    if checked == Err(HandshakeError::Cluster)
        && let Some(hook) = options.on_other_cluster
        && let Some(id) = BrokerId::new(dialer.from)
        && let Some(address) = &dialer.address
    {
        hook(id, address);
    }

    let needs_tls = if BrokerId::new(dialer.from).is_some() {
        options.nodes_need_tls
    } else {
        options.operators_need_tls
    };
    let verdict = match &checked {
        Ok(_) if needs_tls => Verdict { outcome: TLS_REQUIRED, ..Verdict::default() },
        Ok(_) => Verdict {
            outcome: ACCEPTED,
            mac: config.secret.proof(LISTENER, &hello, &challenge),
            authorizer: options.authorizer.to_owned(),
        },
        Err(refused) => Verdict { outcome: refused.code(), ..Verdict::default() },
    };
    send(stream, &encode(&verdict)).await?;
    let admitted = checked?;
    if needs_tls { Err(tls_required()) } else { Ok(admitted) }
}

/// Checks the `Hello` of a dialer that has proved the secret.
fn check_hello(
    me: BrokerId,
    cluster: Uuid,
    dialer: &Hello,
) -> Result<AcceptedPeer, HandshakeError> {
    let peer = BrokerId::new(dialer.from);
    negotiate(peer, dialer.version..=dialer.version_max)?;
    let class = PeerConnectionClass::from_code(dialer.lane).ok_or(HandshakeError::Version)?;
    if dialer.to != me.get() {
        return Err(HandshakeError::Node);
    }
    if dialer.from == me.get() {
        return Err(HandshakeError::Same);
    }
    check_cluster(cluster, dialer.cluster)?;
    Ok(AcceptedPeer { peer, class, address: dialer.address.clone() })
}

/// A node without a cluster id may join any cluster whose secret it has.
fn check_cluster(ours: Uuid, theirs: Uuid) -> Result<(), HandshakeError> {
    let fits = ours == theirs || ours == Uuid::ZERO || theirs == Uuid::ZERO;
    if fits { Ok(()) } else { Err(HandshakeError::Cluster) }
}

fn nonce() -> Bytes {
    let mut nonce = [0; NONCE_LEN];
    host::random::fill(&mut nonce);
    Bytes::copy_from_slice(&nonce)
}

fn encode(message: &impl Wire) -> Bytes {
    let mut out = Writer::default();
    message.put(ENCODING, &mut out);
    out.bytes.into()
}

fn decode<M: Wire>(bytes: &Bytes) -> Result<M, DecodeError> {
    M::get(ENCODING, &mut Reader::new(bytes.clone()))
}

async fn send(stream: &mut dyn Transport, message: &[u8]) -> Result<(), PeerError> {
    let mut frame = u32::try_from(message.len()).expect("these are short").to_be_bytes().to_vec();
    frame.extend_from_slice(message);
    stream.write_all(&frame).await?;
    Ok(stream.flush().await?)
}

/// Reads exactly one message, without buffering, because the following bytes belong to the next
/// protocol.
async fn receive(stream: &mut dyn Transport) -> Result<Bytes, PeerError> {
    let len = stream.read_u32().await?;
    let len = usize::try_from(len)
        .ok()
        .filter(|len| *len <= limits::HANDSHAKE_BYTES_MAX)
        .ok_or(DecodeError::BadLength)?;
    let mut message = vec![0; len];
    stream.read_exact(&mut message).await?;
    Ok(message.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::net::TcpListener;
    use std::time::Duration;

    fn id(number: i32) -> BrokerId {
        BrokerId::new(number).expect("not negative")
    }

    fn config(me: i32, cluster: u8, secret: &str) -> HandshakeConfig {
        let cluster = if cluster == 0 { Uuid::ZERO } else { Uuid::from_random([cluster; 16]) };
        HandshakeConfig {
            me: BrokerId::new(me),
            cluster,
            incarnation: Uuid::ZERO,
            address: None,
            secret: Secret::new(secret).expect("a secret"),
        }
    }

    type Outcome = (Result<(), PeerError>, Result<AcceptedPeer, PeerError>);

    /// Returns the result of each side. The listener is node 2.
    async fn handshake(dialer: HandshakeConfig, to: i32, listener: HandshakeConfig) -> Outcome {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = socket.local_addr().expect("is bound").to_string();
        let accepting = async {
            let (mut stream, _) = socket.accept().await.expect("accepts");
            admit(&mut stream, id(2), &listener).await
        };
        let dialing =
            async { dial(&address, id(to), PeerConnectionClass::Fetch, &dialer).await.map(drop) };
        tokio::join!(dialing, accepting)
    }

    #[tokio::test]
    async fn nodes_with_the_same_secret_authenticate() {
        let check = |got: Outcome, peer| {
            let (dialed, admitted) = got;
            dialed.expect("is accepted");
            assert_eq!(
                admitted.expect("is accepted"),
                AcceptedPeer { peer, class: PeerConnectionClass::Fetch, address: None }
            );
        };
        check(handshake(config(1, 7, "s"), 2, config(2, 7, "s")).await, Some(id(1)));
        check(handshake(config(1, 0, "s"), 2, config(2, 7, "s")).await, Some(id(1)));
        check(handshake(config(-1, 0, "s"), 2, config(2, 7, "s")).await, None);
    }

    #[tokio::test]
    async fn a_mismatch_fails_on_both_sides() {
        for (dialer, to, listener, expected) in [
            (config(1, 7, "s"), 2, config(2, 7, "t"), HandshakeError::Secret),
            (config(1, 7, "s"), 2, config(2, 8, "s"), HandshakeError::Cluster),
            (config(1, 7, "s"), 3, config(2, 7, "s"), HandshakeError::Node),
            (config(2, 7, "s"), 2, config(2, 7, "s"), HandshakeError::Same),
        ] {
            let (dialed, admitted) = handshake(dialer, to, listener).await;
            assert!(
                matches!(dialed, Err(PeerError::Rejected(refused)) if refused == expected),
                "{dialed:?}"
            );
            assert!(
                matches!(admitted, Err(PeerError::Rejected(refused)) if refused == expected),
                "{admitted:?}"
            );
        }
    }

    /// A listener without the secret can accept any proof, so the dialer must verify its verdict.
    #[tokio::test]
    async fn a_listener_must_prove_itself_too() {
        let socket = TcpListener::bind("127.0.0.1:0").await.expect("binds");
        let address = socket.local_addr().expect("is bound").to_string();
        let accepting = async {
            let (mut stream, _) = socket.accept().await.expect("accepts");
            receive(&mut stream).await.expect("a hello");
            send(
                &mut stream,
                &encode(&Challenge { from: 2, nonce: nonce(), ..Challenge::default() }),
            )
            .await
            .expect("sends");
            let proof: Proof =
                decode(&receive(&mut stream).await.expect("a proof")).expect("decodes");
            // Without the secret, the listener can only replay the dialer's proof.
            send(
                &mut stream,
                &encode(&Verdict { outcome: ACCEPTED, mac: proof.mac, ..Verdict::default() }),
            )
            .await
            .expect("sends");
        };
        let door = config(1, 7, "s");
        let (dialed, ()) =
            tokio::join!(dial(&address, id(2), PeerConnectionClass::Raft, &door), accepting);
        assert!(matches!(dialed, Err(PeerError::Rejected(HandshakeError::Secret))), "{dialed:?}");
    }

    #[tokio::test]
    async fn malformed_and_oversized_frames_are_rejected() {
        let oversized = u32::MAX.to_be_bytes().to_vec();
        let garbage = [&[0, 0, 0, 8][..], b"whatever"].concat();
        let http = b"GET / HTTP/1.1\r\n\r\n".to_vec();
        let foreign = {
            let hello = Hello { magic: "kafka".to_owned(), nonce: nonce(), ..Hello::default() };
            let hello = encode(&hello);
            [&u32::try_from(hello.len()).expect("short").to_be_bytes()[..], &hello].concat()
        };
        for bytes in [oversized, garbage, http, foreign] {
            let socket = TcpListener::bind("127.0.0.1:0").await.expect("binds");
            let mut client =
                TcpStream::connect(socket.local_addr().expect("is bound")).await.expect("connects");
            client.write_all(&bytes).await.expect("writes");
            let (mut stream, _) = socket.accept().await.expect("accepts");
            let listener = config(2, 7, "s");
            let admitted =
                tokio::time::timeout(Duration::from_secs(10), admit(&mut stream, id(2), &listener))
                    .await;
            assert!(matches!(admitted, Ok(Err(PeerError::Malformed(_)))), "{admitted:?}");
        }
    }

    /// Node 1, which has these versions, dials this build. Returns the outcome in the verdict, and
    /// the listener's result.
    async fn accept_from(version: i16, version_max: i16) -> (i8, Result<AcceptedPeer, PeerError>) {
        let (mut ours, mut theirs) = tokio::io::duplex(4096);
        let listener = config(2, 7, "s");
        let dialing = async {
            let hello = encode(&Hello {
                magic: MAGIC.to_owned(),
                version,
                version_max,
                from: 1,
                to: 2,
                nonce: nonce(),
                ..Hello::default()
            });
            send(&mut theirs, &hello).await.expect("sends");
            let challenge = receive(&mut theirs).await.expect("a challenge");
            let mac = listener.secret.proof(DIALER, &hello, &challenge);
            send(&mut theirs, &encode(&Proof { mac })).await.expect("sends");
            let verdict = receive(&mut theirs).await.expect("a verdict");
            decode::<Verdict>(&verdict).expect("decodes").outcome
        };
        tokio::join!(dialing, accept(&mut ours, id(2), &listener, AcceptOptions::default()))
    }

    /// This build dials node 2, which has these versions and responds with `outcome`.
    async fn initiate_to(
        version_min: i16,
        version_max: i16,
        outcome: i8,
    ) -> Result<PeerInfo, PeerError> {
        let (mut ours, mut theirs) = tokio::io::duplex(4096);
        let dialer = config(1, 7, "s");
        let accepting = async {
            let hello = receive(&mut theirs).await.expect("a hello");
            let offered: Hello = decode(&hello).expect("decodes");
            assert_eq!(offered.version..=offered.version_max, VERSIONS);
            let challenge = encode(&Challenge {
                from: 2,
                nonce: nonce(),
                version_min,
                version_max,
                ..Challenge::default()
            });
            send(&mut theirs, &challenge).await.expect("sends");
            let mac = dialer.secret.proof(LISTENER, &hello, &challenge);
            let verdict = Verdict { outcome, mac, ..Verdict::default() };
            send(&mut theirs, &encode(&verdict)).await.expect("sends");
        };
        let dialing = initiate(&mut ours, id(2), PeerConnectionClass::Raft, &dialer);
        tokio::join!(dialing, accepting).0
    }

    #[tokio::test]
    async fn a_listener_accepts_any_overlapping_version_range() {
        for (min, max, expected) in [
            (1, 3, ACCEPTED),
            (1, 4, ACCEPTED),
            (5, 9, ACCEPTED),
            (6, 9, HandshakeError::Version.code()),
        ] {
            let (outcome, admitted) = accept_from(min, max).await;
            assert_eq!(outcome, expected, "{min}..={max}");
            assert_eq!(admitted.is_ok(), expected == ACCEPTED, "{min}..={max}");
        }
    }

    #[tokio::test]
    async fn a_dialer_uses_the_highest_common_version() {
        for (min, max, expected) in
            [(1, 3, Some(3)), (1, 4, Some(4)), (2, 9, Some(5)), (6, 9, None)]
        {
            let peer = initiate_to(min, max, ACCEPTED).await;
            assert_eq!(peer.ok().map(|peer| peer.version), expected, "{min}..={max}");
        }
    }

    #[tokio::test]
    async fn an_old_node_is_rejected_in_both_directions_with_the_step_to_take() {
        let check = |error: PeerError, node: i32| {
            let expected = HandshakeError::OldNode(id(node));
            assert!(matches!(error, PeerError::Rejected(why) if why == expected), "{error:?}");
            assert!(error.to_string().contains("upgrade it to 0.3.0"), "{error}");
        };
        let rejected = HandshakeError::Version.code();
        // The first release sends no range, and the next two end theirs at version 2.
        for (min, max) in [(0, 0), (1, 2)] {
            let (outcome, admitted) = accept_from(1, max).await;
            assert_eq!(outcome, rejected, "the old node must know the code");
            check(admitted.expect_err("is too old"), 1);
            for outcome in [rejected, ACCEPTED] {
                check(initiate_to(min, max, outcome).await.expect_err("is too old"), 2);
            }
        }

        let newer = initiate_to(5, 9, rejected).await;
        assert!(matches!(newer, Err(PeerError::Rejected(HandshakeError::Version))), "{newer:?}");
    }

    #[test]
    fn debug_output_hides_the_secret() {
        let secret = Secret::new("hunter2").expect("a secret");
        assert!(
            !format!(
                "{:?}",
                HandshakeConfig {
                    me: None,
                    cluster: Uuid::ZERO,
                    incarnation: Uuid::ZERO,
                    address: None,
                    secret
                }
            )
            .contains("hunter2")
        );
        assert!(Secret::new("").is_none());
    }
}
