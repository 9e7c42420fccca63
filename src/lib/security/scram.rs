//! SCRAM (RFC 5802, RFC 7677): deriving a credential from a password, and both sides of the
//! exchange.
//!
//! | Sender | Message | Purpose |
//! |---|---|---|
//! | client | `n,,n=USER,r=NONCE` | Names the user |
//! | server | `r=NONCE+MORE,s=SALT,i=ITERATIONS` | Sends the salt and iteration count |
//! | client | `c=biws,r=NONCE+MORE,p=PROOF` | Proves that the client has the password |
//! | server | `v=SIGNATURE` | Proves that the server has the credential |
//!
//! As in Kafka, passwords are used as UTF-8 without SASLprep.

use std::fmt;
use std::num::NonZeroU32;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use ring::pbkdf2;
use sha2::{Digest as _, Sha256, Sha512};
use subtle::ConstantTimeEq as _;

/// The GS2 header for no channel binding, the only one that Kafka clients send.
const NO_BINDING: &str = "n,,";
/// The highest iteration count that a client accepts from a server, which is not authenticated at
/// that point.
const CLIENT_ITERATIONS_MAX: u32 = 1 << 20;

/// A SCRAM mechanism, identified by its hash function.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mechanism {
    /// SCRAM-SHA-256.
    Sha256,
    /// SCRAM-SHA-512.
    Sha512,
}

impl Mechanism {
    /// Both mechanisms, in the order of their protocol codes.
    pub const ALL: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];
    /// The minimum iteration count of a credential (Kafka's `ScramMechanism.minIterations`).
    pub const ITERATIONS_MIN: i32 = 4096;
    /// The maximum iteration count of a credential (Kafka's `ScramControlManager.MAX_ITERATIONS`).
    pub const ITERATIONS_MAX: i32 = 16_384;

    /// Returns the SASL name.
    pub fn name(self) -> &'static str {
        match self {
            Mechanism::Sha256 => "SCRAM-SHA-256",
            Mechanism::Sha512 => "SCRAM-SHA-512",
        }
    }

    /// Returns the mechanism with this name, ignoring case.
    pub fn of_name(name: &str) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(name))
    }

    /// Returns the protocol code (KIP-554).
    pub fn number(self) -> i8 {
        match self {
            Mechanism::Sha256 => 1,
            Mechanism::Sha512 => 2,
        }
    }

    /// Returns the mechanism with this protocol code.
    pub fn of_number(number: i8) -> Option<Mechanism> {
        Mechanism::ALL.into_iter().find(|mechanism| mechanism.number() == number)
    }

    /// RFC 5802's `Hi`: PBKDF2 with this mechanism's HMAC, and an output of one digest length.
    pub fn salted(self, password: &str, salt: &[u8], iterations: u32) -> Vec<u8> {
        let (algorithm, mut salted) = match self {
            Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, vec![0; 32]),
            Mechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, vec![0; 64]),
        };
        pbkdf2::derive(
            algorithm,
            NonZeroU32::new(iterations).unwrap_or(NonZeroU32::MIN),
            salt,
            password.as_bytes(),
            &mut salted,
        );
        salted
    }

    pub(super) fn mac(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        match self {
            Mechanism::Sha256 => mac_with::<Hmac<Sha256>>(key, message),
            Mechanism::Sha512 => mac_with::<Hmac<Sha512>>(key, message),
        }
    }

    fn digest(self, message: &[u8]) -> Vec<u8> {
        match self {
            Mechanism::Sha256 => Sha256::digest(message).to_vec(),
            Mechanism::Sha512 => Sha512::digest(message).to_vec(),
        }
    }
}

impl fmt::Display for Mechanism {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

fn mac_with<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
    let mut mac = <M as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
    mac.update(message);
    mac.finalize().into_bytes().to_vec()
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

/// Constant-time equality. Only a difference in length returns early.
pub(super) fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

/// The stored form of a password. It can verify a client, but is not enough to authenticate as one.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// The random salt.
    pub salt: Vec<u8>,
    /// `StoredKey`, which verifies a client's proof.
    pub stored_key: Vec<u8>,
    /// `ServerKey`, which signs the server's final message.
    pub server_key: Vec<u8>,
    /// The PBKDF2 iteration count.
    pub iterations: u32,
}

impl Credential {
    /// Derives a credential from a salted password, the form in which admin clients send it
    /// (KIP-554).
    pub fn of_salted(
        mechanism: Mechanism,
        salted: &[u8],
        salt: Vec<u8>,
        iterations: u32,
    ) -> Credential {
        let client_key = mechanism.mac(salted, b"Client Key");
        let server_key = mechanism.mac(salted, b"Server Key");
        Credential { salt, stored_key: mechanism.digest(&client_key), server_key, iterations }
    }

    /// Returns whether the credential was derived from `password`. This runs PBKDF2, so it is slow.
    pub fn is_of(&self, mechanism: Mechanism, password: &str) -> bool {
        let salted = mechanism.salted(password, &self.salt, self.iterations);
        constant_time_eq(&mechanism.mac(&salted, b"Server Key"), &self.server_key)
    }
}

/// Omits the keys, so that they are never logged.
impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential({} iterations, …)", self.iterations)
    }
}

/// Why authentication failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScramError {
    /// The named part of the exchange is malformed.
    #[error("the {0} is not valid for this SASL mechanism")]
    Malformed(&'static str),
    /// The client requested an authorization id other than its user name.
    #[error("the authorization id differs from the username")]
    ForAnother,
    /// The peer's nonce does not match ours.
    #[error("the SCRAM nonce does not match")]
    Nonce,
    /// The server's iteration count is unsafely low or unreasonably high.
    #[error("the server's SCRAM iteration count, {0}, is out of range")]
    Iterations(u32),
    /// The password is wrong, or the user does not exist.
    #[error("the password is wrong")]
    Password,
    /// The server's signature is invalid.
    #[error(
        "invalid SCRAM server signature: the server did not prove that it has the user's \
         credential and may be an impostor"
    )]
    Server,
    /// The server sent this error.
    #[error("the server rejected the authentication: {0}")]
    Rejected(String),
}

/// Iterates over the `name=value` attributes of a message.
fn attributes(message: &str) -> impl Iterator<Item = (&str, &str)> {
    message.split(',').filter_map(|part| part.split_once('='))
}

fn attribute<'a>(message: &'a str, name: &str) -> Option<&'a str> {
    attributes(message).find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// RFC 5802, section 5.1: `m` marks a mandatory extension, and authentication must fail if any
/// message contains it.
fn reject_reserved(message: &str) -> Result<(), ScramError> {
    if attribute(message, "m").is_some() {
        Err(ScramError::Malformed("reserved attribute 'm'"))
    } else {
        Ok(())
    }
}

/// The client side of an exchange, waiting for the server-first message.
pub struct ClientExchange {
    mechanism: Mechanism,
    password: String,
    nonce: String,
    first_bare: String,
}

impl ClientExchange {
    /// Starts an exchange, and returns the client-first message.
    ///
    /// `nonce` is a random string without commas. `extensions` is empty, or has a comma before each
    /// extension.
    pub fn begin(
        mechanism: Mechanism,
        user: &str,
        password: &str,
        nonce: &str,
        extensions: &str,
    ) -> (ClientExchange, String) {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        let first_bare = format!("n={user},r={nonce}{extensions}");
        let first = format!("{NO_BINDING}{first_bare}");
        (
            ClientExchange {
                mechanism,
                password: password.to_owned(),
                nonce: nonce.to_owned(),
                first_bare,
            },
            first,
        )
    }

    /// Processes the server-first message. Returns the client-final message and the signature that
    /// the server must send.
    pub fn respond(self, server_first: &str) -> Result<(String, ServerProof), ScramError> {
        reject_reserved(server_first)?;
        if let Some(reason) = attribute(server_first, "e") {
            return Err(ScramError::Rejected(reason.to_owned()));
        }

        let malformed = || ScramError::Malformed("server's first message");
        let nonce = attribute(server_first, "r").ok_or_else(malformed)?;
        let salt = attribute(server_first, "s")
            .and_then(|salt| STANDARD.decode(salt).ok())
            .ok_or_else(malformed)?;
        let iterations: u32 = attribute(server_first, "i")
            .and_then(|count| count.parse().ok())
            .ok_or_else(malformed)?;
        if nonce.len() <= self.nonce.len() || !nonce.starts_with(&self.nonce) {
            return Err(ScramError::Nonce);
        }
        if iterations < Mechanism::ITERATIONS_MIN.unsigned_abs()
            || iterations > CLIENT_ITERATIONS_MAX
        {
            return Err(ScramError::Iterations(iterations));
        }

        let last_bare = format!("c={},r={nonce}", STANDARD.encode(NO_BINDING));
        let auth_message = format!("{},{server_first},{last_bare}", self.first_bare);
        let salted = self.mechanism.salted(&self.password, &salt, iterations);
        let client_key = self.mechanism.mac(&salted, b"Client Key");
        let signature =
            self.mechanism.mac(&self.mechanism.digest(&client_key), auth_message.as_bytes());
        let server_key = self.mechanism.mac(&salted, b"Server Key");
        let proof = STANDARD.encode(xor(&client_key, &signature));
        Ok((
            format!("{last_bare},p={proof}"),
            ServerProof(self.mechanism.mac(&server_key, auth_message.as_bytes())),
        ))
    }
}

/// The signature that a server with the right credential sends.
pub struct ServerProof(Vec<u8>);

impl ServerProof {
    /// Verifies the server-final message.
    pub fn check(&self, server_last: &str) -> Result<(), ScramError> {
        reject_reserved(server_last)?;
        if let Some(reason) = attribute(server_last, "e") {
            return Err(ScramError::Rejected(reason.to_owned()));
        }
        let given =
            attribute(server_last, "v").and_then(|signature| STANDARD.decode(signature).ok());
        let given = given.ok_or(ScramError::Malformed("server's last message"))?;
        if constant_time_eq(&given, &self.0) { Ok(()) } else { Err(ScramError::Server) }
    }
}

/// A parsed client-first message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientFirst {
    /// The claimed user name.
    pub user: String,
    nonce: String,
    header: String,
    bare: String,
}

impl ClientFirst {
    /// Parses the message.
    pub fn read(message: &str) -> Result<ClientFirst, ScramError> {
        reject_reserved(message)?;
        let malformed = || ScramError::Malformed("client's first message");
        let mut parts = message.splitn(3, ',');
        let (Some(binding), Some(authorization_id), Some(bare)) =
            (parts.next(), parts.next(), parts.next())
        else {
            return Err(malformed());
        };
        if !matches!(binding, "n" | "y") {
            return Err(malformed());
        }
        let user = attribute(bare, "n").and_then(unescape_user_name).ok_or_else(malformed)?;
        let nonce = attribute(bare, "r").filter(|nonce| !nonce.is_empty()).ok_or_else(malformed)?;
        if let Some(other) = authorization_id.strip_prefix("a=")
            && unescape_user_name(other).as_ref() != Some(&user)
        {
            return Err(ScramError::ForAnother);
        }
        let header = format!("{binding},{authorization_id},");
        Ok(ClientFirst { nonce: nonce.to_owned(), header, bare: bare.to_owned(), user })
    }
}

/// Unescapes a user name, in which `=2C` is a comma and `=3D` an equals sign.
fn unescape_user_name(escaped: &str) -> Option<String> {
    let plain = escaped.replace("=2C", ",").replace("=3D", "\u{0}");
    (!plain.contains('=') && !plain.is_empty()).then(|| plain.replace('\u{0}', "="))
}

/// The server side of an exchange, waiting for the client's proof.
pub struct ServerExchange {
    pub(super) mechanism: Mechanism,
    pub(super) credential: Credential,
    nonce: String,
    header: String,
    auth_message: String,
}

impl ServerExchange {
    /// Starts an exchange, and returns the server-first message. `server_nonce` is a random string
    /// without commas.
    pub fn begin(
        mechanism: Mechanism,
        first: &ClientFirst,
        credential: Credential,
        server_nonce: &str,
    ) -> (ServerExchange, String) {
        let nonce = format!("{}{server_nonce}", first.nonce);
        let server_first = format!(
            "r={nonce},s={},i={}",
            STANDARD.encode(&credential.salt),
            credential.iterations
        );
        let auth_message = format!("{},{server_first}", first.bare);
        (
            ServerExchange {
                mechanism,
                credential,
                nonce,
                header: first.header.clone(),
                auth_message,
            },
            server_first,
        )
    }

    /// Verifies the client-final message, and returns the server-final message.
    pub fn finish(self, client_last: &str) -> Result<String, ScramError> {
        reject_reserved(client_last)?;
        let malformed = || ScramError::Malformed("client's last message");
        let (last_bare, proof) = client_last.rsplit_once(",p=").ok_or_else(malformed)?;
        let proof = STANDARD.decode(proof).map_err(|_| malformed())?;
        if attribute(last_bare, "c") != Some(&STANDARD.encode(&self.header)) {
            return Err(malformed());
        }
        // librdkafka before 2.6.1, which many kcat builds use, prepends the client nonce a second
        // time. Kafka 3.9 accepts that and Kafka 4 does not. The suffix still contains the server
        // nonce, which prevents replays.
        if !attribute(last_bare, "r").is_some_and(|nonce| nonce.ends_with(&self.nonce)) {
            return Err(ScramError::Nonce);
        }

        let auth_message = format!("{},{last_bare}", self.auth_message);
        let signature = self.mechanism.mac(&self.credential.stored_key, auth_message.as_bytes());
        if proof.len() != signature.len()
            || !constant_time_eq(
                &self.mechanism.digest(&xor(&proof, &signature)),
                &self.credential.stored_key,
            )
        {
            return Err(ScramError::Password);
        }
        Ok(format!(
            "v={}",
            STANDARD
                .encode(self.mechanism.mac(&self.credential.server_key, auth_message.as_bytes()))
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn credential(mechanism: Mechanism, password: &str, salt: &[u8]) -> Credential {
        Credential::of_salted(
            mechanism,
            &mechanism.salted(password, salt, 4096),
            salt.to_vec(),
            4096,
        )
    }

    /// The example of RFC 7677.
    #[test]
    fn matches_the_rfc_7677_example() {
        let (client, first) =
            ClientExchange::begin(Mechanism::Sha256, "user", "pencil", "rOprNGfwEbeRWgbNEkqO", "");
        assert_eq!(first, "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        let salt = STANDARD.decode("W22ZaJ0SNY7soEsUEjb6gQ==").expect("base64");
        let known = credential(Mechanism::Sha256, "pencil", &salt);
        let first = ClientFirst::read(&first).expect("a first message");
        let (server, server_first) = ServerExchange::begin(
            Mechanism::Sha256,
            &first,
            known,
            "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0",
        );
        assert_eq!(
            server_first,
            "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"
        );
        let (last, proof) = client.respond(&server_first).expect("an answer");
        assert_eq!(
            last,
            "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="
        );
        let server_last = server.finish(&last).expect("the right password");
        assert_eq!(server_last, "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
        assert_eq!(proof.check(&server_last), Ok(()));
        assert_eq!(proof.check("v=AAAA"), Err(ScramError::Server));
        assert_eq!(
            proof.check("e=other-error"),
            Err(ScramError::Rejected("other-error".to_owned()))
        );
    }

    /// The expected value is from Python's `hashlib.pbkdf2_hmac`. RFC 7677 has an example only for
    /// SHA-256.
    #[test]
    fn sha512_salted_password_matches_a_known_value() {
        let expected = "LP46HBUWYrHqSdE/WVZ0ocZmrdcN8V09AiVOmQWZOHgmHadAf9EcL+5LCjDfUVSxp1L4ahM4Dd1L3Zp8lY7HaQ==";
        assert_eq!(STANDARD.encode(Mechanism::Sha512.salted("pencil", b"salt", 4096)), expected);
    }

    /// Runs an exchange against a server whose password for the user is `right`.
    fn check(mechanism: Mechanism, user: &str, password: &str) -> Result<(), ScramError> {
        let (client, first) = ClientExchange::begin(mechanism, user, password, "abc", "");
        let first = ClientFirst::read(&first)?;
        assert_eq!(first.user, user);
        let (server, server_first) = ServerExchange::begin(
            mechanism,
            &first,
            credential(mechanism, "right", b"salt"),
            "def",
        );
        let (last, proof) = client.respond(&server_first)?;
        proof.check(&server.finish(&last)?)
    }

    #[test]
    fn only_the_right_password_is_accepted() {
        for mechanism in Mechanism::ALL {
            assert_eq!(check(mechanism, "a,=b", "right"), Ok(()));
            assert_eq!(check(mechanism, "a,=b", "wrong"), Err(ScramError::Password));
            let known = credential(mechanism, "right", b"salt");
            assert!(known.is_of(mechanism, "right") && !known.is_of(mechanism, "wrong"));
            assert!(!format!("{known:?}").contains("salt"));
        }
    }

    #[test]
    fn reserved_attribute_is_rejected_at_every_position_of_every_message() {
        fn check_positions(valid: &str, receive: impl Fn(&str) -> Result<(), ScramError>) {
            assert_eq!(receive(valid), Ok(()), "{valid}");
            for position in 0..=valid.split(',').count() {
                let mut parts: Vec<&str> = valid.split(',').collect();
                parts.insert(position, "m=x");
                let message = parts.join(",");
                assert_eq!(
                    receive(&message),
                    Err(ScramError::Malformed("reserved attribute 'm'")),
                    "{message}"
                );
            }
        }

        // `m=` inside a value, or at the end of an extension's name, is not the attribute.
        let client = || ClientExchange::begin(Mechanism::Sha256, "m=,m=", "p", "m=", ",realm=x");
        let client_first = client().1;
        let first = ClientFirst::read(&client_first).expect("a valid message");
        let known = credential(Mechanism::Sha256, "p", b"salt");
        let server = || ServerExchange::begin(Mechanism::Sha256, &first, known.clone(), "def");
        let server_first = server().1;
        let (client_last, proof) = client().0.respond(&server_first).expect("a valid message");
        let server_last = server().0.finish(&client_last).expect("the right password");

        check_positions(&client_first, |message| ClientFirst::read(message).map(drop));
        check_positions(&server_first, |message| client().0.respond(message).map(drop));
        check_positions(&client_last, |message| server().0.finish(message).map(drop));
        check_positions(&server_last, |message| proof.check(message));
    }

    #[test]
    fn malformed_messages_are_rejected() {
        for first in [
            "",
            "n,,",
            "n,,n=u",
            "n,,r=x",
            "p=tls-unique,,n=u,r=x",
            "n,,n=,r=x",
            "n,,n=a=b,r=x",
            "n,,n=u,r=",
        ] {
            assert_eq!(
                ClientFirst::read(first),
                Err(ScramError::Malformed("client's first message")),
                "{first}"
            );
        }
        assert_eq!(ClientFirst::read("n,a=root,n=u,r=x"), Err(ScramError::ForAnother));
        assert!(ClientFirst::read("n,a=u,n=u,r=x").is_ok());
        let respond = |text: &str| {
            ClientExchange::begin(Mechanism::Sha256, "u", "p", "abc", "")
                .0
                .respond(text)
                .map(|(last, _)| last)
        };
        assert_eq!(respond("r=xyz1,s=AAAA,i=4096"), Err(ScramError::Nonce));
        assert_eq!(
            respond("r=abc,s=AAAA,i=4096"),
            Err(ScramError::Nonce),
            "the server must add to it"
        );
        assert_eq!(respond("r=abcd,s=AAAA,i=1"), Err(ScramError::Iterations(1)));
        assert_eq!(
            respond("r=abcd,s=AAAA,i=4000000000"),
            Err(ScramError::Iterations(4_000_000_000))
        );
        assert_eq!(respond("r=abcd"), Err(ScramError::Malformed("server's first message")));
        let server = || {
            let first = ClientFirst::read("n,,n=u,r=abc").expect("a first message");
            ServerExchange::begin(
                Mechanism::Sha256,
                &first,
                credential(Mechanism::Sha256, "p", b"salt"),
                "def",
            )
            .0
        };
        for (last, why) in [
            ("", ScramError::Malformed("client's last message")),
            ("c=biws,r=abcdef,p=?", ScramError::Malformed("client's last message")),
            ("c=eSws,r=abcdef,p=AAAA", ScramError::Malformed("client's last message")),
            ("c=biws,r=abc,p=AAAA", ScramError::Nonce),
            ("c=biws,r=abcdef,p=AAAA", ScramError::Password),
        ] {
            assert_eq!(server().finish(last), Err(why), "{last}");
        }
    }
}
