//! The URL under which a reverse proxy serves the console.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use axum::http::Uri;

use super::request::LOGIN_ENDPOINTS;

/// A scheme, a host and an optional path prefix.
#[derive(Clone, Debug)]
pub struct PublicUrl {
    /// Spelled as browsers do in the Origin header.
    pub(super) origin: String,
    /// Empty, or a path without a trailing slash.
    pub(super) prefix: String,
}

impl PublicUrl {
    pub(super) fn is_https(&self) -> bool {
        self.origin.starts_with("https:")
    }
}

impl FromStr for PublicUrl {
    type Err = String;

    fn from_str(text: &str) -> Result<PublicUrl, String> {
        let invalid = || "expected a URL such as https://ops.example.com/kafka".to_owned();
        if text.contains(['@', '?', '#']) {
            return Err(invalid());
        }
        let uri: Uri = text.parse().map_err(|_| invalid())?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("http") => ("http", ":80"),
            Some("https") => ("https", ":443"),
            _ => return Err(invalid()),
        };
        let host = uri.authority().ok_or_else(invalid)?.as_str().to_ascii_lowercase();
        let prefix = uri.path().trim_end_matches('/');
        let is_plain = |segment: &str| {
            !segment.trim_matches('.').is_empty() && super::request::encode(segment) == segment
        };
        if !prefix.split('/').skip(1).all(is_plain) {
            return Err(
                "the path may contain only names of letters, digits, '.', '-' and '_'".to_owned()
            );
        }

        // A proxy may or may not remove the prefix, so the console's own paths must not start with
        // it.
        let is_own =
            |first: &&str| super::pages::is_section(first) || LOGIN_ENDPOINTS.contains(first);
        if let Some(first) = prefix.split('/').nth(1).filter(is_own) {
            return Err(format!(
                "the console itself uses the path /{first}: choose another prefix"
            ));
        }

        Ok(PublicUrl {
            origin: format!("{scheme}://{}", host.strip_suffix(default_port).unwrap_or(&host)),
            prefix: prefix.to_owned(),
        })
    }
}

impl fmt::Display for PublicUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.origin, self.prefix)
    }
}

/// Returns whether a URL may lead to another machine.
pub(super) fn is_remote(url: &str) -> bool {
    let Ok(uri) = url.parse::<Uri>() else { return true };
    let host = uri.host().unwrap_or_default().to_ascii_lowercase();
    let is_loopback =
        host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    !is_loopback && host != "localhost" && !host.ends_with(".localhost")
}
