//! Logging in: which ways there are, and the server's side of each. Must never know how messages travel, or where passwords are looked up.

use std::fmt;

use super::scram::{ClientFirst, Credential, Mechanism, ScramError, ServerExchange};

/// A text that must not get into any log.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// As it was given.
    pub fn new(text: impl Into<String>) -> Password {
        Password(text.into())
    }

    /// For whoever has to use it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// A way to log in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    /// The password as it is (RFC 4616).
    Plain,
    /// A proof that one knows it.
    Scram(Mechanism),
}

impl SaslMechanism {
    /// Those that klog has.
    pub const ALL: [SaslMechanism; 3] =
        [SaslMechanism::Plain, SaslMechanism::Scram(Mechanism::Sha256), SaslMechanism::Scram(Mechanism::Sha512)];

    /// Its name in SASL.
    pub fn name(self) -> &'static str {
        match self {
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::Scram(mechanism) => mechanism.name(),
        }
    }

    /// The one of that name.
    pub fn of_name(name: &str) -> Option<SaslMechanism> {
        SaslMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// A login that waits for the client's next message.
pub enum Login {
    /// For its user and password.
    Plain,
    /// For who it is.
    First(Mechanism),
    /// For its proof.
    Proof(Box<ServerExchange>, String),
}

/// What a message leads to.
pub enum LoginStep {
    /// The client has to answer that.
    Challenge(Login, String),
    /// It has proven who it is, and is told this.
    Proven(String, String),
    /// It is that user if that is their password.
    Claimed(String, Password),
}

impl Login {
    /// Begins.
    pub fn begin(mechanism: SaslMechanism) -> Login {
        match mechanism {
            SaslMechanism::Plain => Login::Plain,
            SaslMechanism::Scram(mechanism) => Login::First(mechanism),
        }
    }

    /// Takes a message. `nonce` is random text without commas; `known` finds a user's credential. Who is not there fails as with a wrong
    /// password.
    pub fn step(
        self,
        message: &[u8],
        nonce: &str,
        known: impl FnOnce(&str, Mechanism) -> Option<Credential>,
    ) -> Result<LoginStep, ScramError> {
        let text = std::str::from_utf8(message).map_err(|_| ScramError::Malformed("message"))?;
        match self {
            Login::Plain => {
                let mut parts = text.split('\0');
                let (Some(acts_for), Some(user), Some(password), None) = (parts.next(), parts.next(), parts.next(), parts.next()) else {
                    return Err(ScramError::Malformed("message"));
                };
                match user.is_empty() || password.is_empty() {
                    true => Err(ScramError::Malformed("message")),
                    false if !acts_for.is_empty() && acts_for != user => Err(ScramError::ForAnother),
                    false => Ok(LoginStep::Claimed(user.to_owned(), Password::new(password))),
                }
            }
            Login::First(mechanism) => {
                let first = ClientFirst::read(text)?;
                let credential = known(&first.user, mechanism).ok_or(ScramError::Password)?;
                let (exchange, answer) = ServerExchange::begin(mechanism, &first, credential, nonce);
                Ok(LoginStep::Challenge(Login::Proof(Box::new(exchange), first.user), answer))
            }
            // The password may have been changed or taken away since the client's first message.
            Login::Proof(exchange, user) => match known(&user, exchange.mechanism).as_ref() == Some(&exchange.credential) {
                true => Ok(LoginStep::Proven(user, exchange.finish(text)?)),
                false => Err(ScramError::Password),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_messages() {
        let check = |message: &str| match Login::begin(SaslMechanism::Plain).step(message.as_bytes(), "", |_, _| None) {
            Ok(LoginStep::Claimed(user, password)) => format!("{user} {}", password.reveal()),
            Ok(_) => "more".to_owned(),
            Err(error) => error.to_string(),
        };
        let malformed = "the message is not valid for this SASL mechanism";
        for (message, outcome) in [
            ("\0alice\0secret", "alice secret"),
            ("alice\0alice\0secret", "alice secret"),
            ("root\0alice\0secret", "the authorization id differs from the username"),
            ("\0alice\0", malformed),
            ("\0\0secret", malformed),
            ("alice", malformed),
            ("\0alice\0a\0b", malformed),
        ] {
            assert_eq!(check(message), outcome, "{message:?}");
        }
        assert_eq!(format!("{:?}", Password::new("secret")), "…");
    }

    #[test]
    fn a_password_that_is_gone_before_the_proof_proves_nothing() {
        let mechanism = Mechanism::Sha256;
        let credential = |password| Credential::of_salted(mechanism, &mechanism.salted(password, b"salt", 4096), b"salt".to_vec(), 4096);
        for (by_then, is_proven) in [(Some("old"), true), (Some("new"), false), (None, false)] {
            let (client, first) = crate::access::ClientExchange::begin(mechanism, "alice", "old", "x", "");
            let step = Login::First(mechanism).step(first.as_bytes(), "y", |_, _| Some(credential("old")));
            let Ok(LoginStep::Challenge(login, challenge)) = step else { panic!("it is asked for its proof") };
            let (proof, _) = client.answer(&challenge).expect("is answered");
            assert_eq!(login.step(proof.as_bytes(), "", |_, _| by_then.map(credential)).is_ok(), is_proven, "{by_then:?}");
        }
    }

    #[test]
    fn a_stranger_fails_as_a_wrong_password_does() {
        let step = Login::begin(SaslMechanism::Scram(Mechanism::Sha256)).step(b"n,,n=nobody,r=x", "y", |_, _| None);
        assert!(matches!(step, Err(ScramError::Password)));
    }
}
