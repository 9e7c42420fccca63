//! The credentials in an `Authorization` header.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

const NAME_BYTES_MAX: usize = 512;

/// A user's password, or a bearer token.
pub struct Credentials {
    /// `None` for a bearer token.
    pub user: Option<String>,
    pub secret: String,
}

impl Credentials {
    /// Parses the Basic and Bearer schemes, whose names are case-insensitive (RFC 9110, section 11.1).
    pub fn parse(header: &str) -> Option<Credentials> {
        let (scheme, value) = header.split_once(' ')?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Some(Credentials { user: None, secret: value.trim().to_owned() });
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return None;
        }
        let user_info = String::from_utf8(STANDARD.decode(value.trim()).ok()?).ok()?;
        let (user, password) = user_info.split_once(':')?;
        Some(Credentials { user: Some(user.to_owned()), secret: password.to_owned() })
    }
}

/// Returns whether a name and a password are safe to send to the brokers. NUL separates the fields
/// of SASL/PLAIN, and the brokers log the name.
pub fn is_valid_login(user: &str, password: &str) -> bool {
    user.len() <= NAME_BYTES_MAX && !user.contains(char::is_control) && !password.contains('\0')
}
