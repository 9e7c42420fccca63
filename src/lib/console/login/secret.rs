//! The secret that a browser sends with every request, and how it travels.

use std::io;
use std::net::SocketAddr;

use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;
use subtle::ConstantTimeEq as _;

use crate::console::public_url::{PublicUrl, is_remote};
use crate::console::render;
use crate::console::request::header_text;
use crate::net::http_server::credentials::Credentials;

/// Where a browser keeps its secret. Scripts send theirs as a bearer token.
pub enum Carrier {
    /// As the password of HTTP Basic authentication. A browser sends that only to the same scheme,
    /// host and port (RFC 9110, section 11.5), whereas a cookie goes to every port of the host.
    Basic,
    /// In a `Secure` cookie, which only a server with a certificate for the public host name can
    /// receive. This leaves the `Authorization` header to the proxy.
    Cookie { name: String, path: String },
}

impl Carrier {
    pub fn new(address: SocketAddr, public_url: Option<&PublicUrl>) -> Carrier {
        match public_url {
            // The port in the name lets several consoles share a host.
            Some(url) if url.is_https() && is_remote(&url.origin) => Carrier::Cookie {
                name: format!("klog_console_{}", address.port()),
                path: format!("{}/", url.prefix),
            },
            Some(_) | None => Carrier::Basic,
        }
    }

    /// Returns the response that hands `secret` to the browser.
    pub fn deliver(&self, secret: &str) -> Response {
        match self {
            Carrier::Basic => render::json(&json!({ "secret": secret })),
            Carrier::Cookie { name, path } => {
                let cookie =
                    format!("{name}={secret}; Path={path}; HttpOnly; SameSite=Lax; Secure");
                ([(header::SET_COOKIE, cookie)], render::json(&json!({}))).into_response()
            }
        }
    }

    /// Returns everything in a request that may be a secret.
    pub fn presented(&self, headers: &HeaderMap) -> Vec<String> {
        let authorization = header_text(headers, "authorization").unwrap_or_default();
        let mut secrets = Vec::from_iter(Credentials::parse(&authorization).map(|it| it.secret));
        if let Carrier::Cookie { name, .. } = self {
            let cookies = header_text(headers, "cookie").unwrap_or_default();
            let pairs = cookies.split(';').filter_map(|cookie| cookie.trim().split_once('='));
            let own = pairs.filter(|(key, _)| *key == name.as_str());
            secrets.extend(own.map(|(_, value)| value.to_owned()));
        }
        secrets
    }
}

/// Returns a random, URL-safe secret.
pub fn generate() -> io::Result<String> {
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(URL_SAFE_NO_PAD.encode(random))
}

/// Compares in constant time.
pub fn matches(given: &str, secret: &str) -> bool {
    given.as_bytes().ct_eq(secret.as_bytes()).into()
}
