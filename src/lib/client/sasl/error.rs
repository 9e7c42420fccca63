//! Builds the errors for credentials that cannot be obtained.

use crate::client::ClientError;

pub fn no_token(from: &str, reason: impl std::fmt::Display) -> ClientError {
    ClientError::NoToken { from: from.to_owned(), reason: reason.to_string(), cause: None }
}

/// Truncates and escapes a server's text for use in an error.
pub fn sanitize(text: &str) -> String {
    crate::types::visible(&format!("{text:.300}"))
}
