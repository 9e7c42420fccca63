//! The server side of SASL authentication with PLAIN and SCRAM.

use std::fmt;

use super::scram::{ClientFirst, Credential, Mechanism, ScramError, ServerExchange};

/// A secret string that `Debug` does not reveal.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// Wraps a secret.
    pub fn new(text: impl Into<String>) -> Password {
        Password(text.into())
    }

    /// Returns the secret. Do not log it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("…")
    }
}

/// A password-based SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SaslMechanism {
    /// PLAIN, which sends the password itself (RFC 4616).
    Plain,
    /// SCRAM, which proves knowledge of the password without sending it.
    Scram(Mechanism),
}

impl SaslMechanism {
    /// All password-based mechanisms.
    pub const ALL: [SaslMechanism; 3] = [
        SaslMechanism::Plain,
        SaslMechanism::Scram(Mechanism::Sha256),
        SaslMechanism::Scram(Mechanism::Sha512),
    ];

    /// Returns the SASL name.
    pub fn name(self) -> &'static str {
        match self {
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::Scram(mechanism) => mechanism.name(),
        }
    }

    /// Returns the mechanism with this SASL name.
    pub fn of_name(name: &str) -> Option<SaslMechanism> {
        SaslMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// The server's state in an authentication exchange, named for the message that it expects next.
pub enum Login {
    /// Expects a PLAIN user name and password.
    Plain,
    /// Expects the SCRAM client-first message.
    First(Mechanism),
    /// Expects the SCRAM client-final message of this user.
    Proof(Box<ServerExchange>, String),
}

/// The result of processing a client's message.
pub enum LoginStep {
    /// Send this challenge, and continue in the new state.
    Challenge(Login, String),
    /// The user (the first field) is authenticated. Send the final message (the second field).
    Proven(String, String),
    /// The client sent this user name and password, which the caller must verify.
    Claimed(String, Password),
}

impl Login {
    /// Returns the initial state for a mechanism.
    pub fn begin(mechanism: SaslMechanism) -> Login {
        match mechanism {
            SaslMechanism::Plain => Login::Plain,
            SaslMechanism::Scram(mechanism) => Login::First(mechanism),
        }
    }

    /// Processes a client's message.
    ///
    /// `nonce` is a random string without commas, and `known` looks up a user's credential. An
    /// unknown user gets the same error as a wrong password.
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
                let (Some(authorization_id), Some(user), Some(password), None) =
                    (parts.next(), parts.next(), parts.next(), parts.next())
                else {
                    return Err(ScramError::Malformed("message"));
                };
                if user.is_empty() || password.is_empty() {
                    return Err(ScramError::Malformed("message"));
                }
                if !authorization_id.is_empty() && authorization_id != user {
                    return Err(ScramError::ForAnother);
                }
                Ok(LoginStep::Claimed(user.to_owned(), Password::new(password)))
            }
            Login::First(mechanism) => {
                let first = ClientFirst::read(text)?;
                let credential = known(&first.user, mechanism).ok_or(ScramError::Password)?;
                let (exchange, server_first) =
                    ServerExchange::begin(mechanism, &first, credential, nonce);
                Ok(LoginStep::Challenge(Login::Proof(Box::new(exchange), first.user), server_first))
            }
            // The password may have been changed or deleted since the client's first message.
            Login::Proof(exchange, user) => {
                let current = known(&user, exchange.mechanism);
                if current.as_ref() != Some(&exchange.credential) {
                    return Err(ScramError::Password);
                }
                Ok(LoginStep::Proven(user, exchange.finish(text)?))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_messages() {
        let check = |message: &str| match Login::begin(SaslMechanism::Plain).step(
            message.as_bytes(),
            "",
            |_, _| None,
        ) {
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
    fn credential_change_during_exchange_fails_authentication() {
        let mechanism = Mechanism::Sha256;
        let credential = |password| {
            Credential::of_salted(
                mechanism,
                &mechanism.salted(password, b"salt", 4096),
                b"salt".to_vec(),
                4096,
            )
        };
        for (current_password, is_proven) in
            [(Some("old"), true), (Some("new"), false), (None, false)]
        {
            let (client, first) =
                crate::security::ClientExchange::begin(mechanism, "alice", "old", "x", "");
            let step =
                Login::First(mechanism).step(first.as_bytes(), "y", |_, _| Some(credential("old")));
            let Ok(LoginStep::Challenge(login, challenge)) = step else {
                panic!("it is asked for its proof")
            };
            let (proof, _) = client.respond(&challenge).expect("is answered");
            assert_eq!(
                login.step(proof.as_bytes(), "", |_, _| current_password.map(credential)).is_ok(),
                is_proven,
                "{current_password:?}"
            );
        }
    }

    #[test]
    fn unknown_user_fails_like_a_wrong_password() {
        let step = Login::begin(SaslMechanism::Scram(Mechanism::Sha256)).step(
            b"n,,n=nobody,r=x",
            "y",
            |_, _| None,
        );
        assert!(matches!(step, Err(ScramError::Password)));
    }
}
