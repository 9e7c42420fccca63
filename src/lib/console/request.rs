//! The input of a page handler, and the URLs that lead to pages.

use std::borrow::Cow;
use std::str::FromStr;
use std::sync::Arc;

use axum::extract::{Form, FromRequest, FromRequestParts, Query, RawPathParams, Request};
use axum::http::{HeaderMap, Method};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;

use super::Console;
use super::error::{PageError, Result};
use crate::records::command_line::CommandLine;
use crate::types::TopicName;

/// The paths under the root at which a browser signs in, signs out and checks its session.
pub const LOGIN_ENDPOINTS: [&str; 3] = ["login", "logout", "session"];

type Params = Vec<(String, String)>;

#[derive(Clone)]
pub struct PageRequest {
    pub console: Arc<Console>,
    pub path: String,
    /// The path, query and form parameters, in that order.
    params: Params,
}

impl PageRequest {
    pub fn new(console: Arc<Console>, request: &Request) -> PageRequest {
        PageRequest { console, path: request.uri().path().to_owned(), params: Vec::new() }
    }

    pub async fn read_params(&mut self, request: Request) -> Result<()> {
        let (mut parts, body) = request.into_parts();
        if let Ok(captures) = RawPathParams::from_request_parts(&mut parts, &()).await {
            self.params
                .extend(captures.iter().map(|(name, value)| (name.to_owned(), value.to_owned())));
        }
        self.params
            .extend(Query::<Params>::try_from_uri(&parts.uri).map_err(PageError::invalid)?.0);
        if parts.method == Method::POST {
            let form = Form::<Params>::from_request(Request::from_parts(parts, body), &()).await;
            self.params.extend(form.map_err(PageError::invalid)?.0);
        }
        Ok(())
    }

    /// Returns a copy with one more parameter. One that is already set takes precedence.
    pub fn with(&self, name: &str, value: String) -> PageRequest {
        let mut request = self.clone();
        request.params.push((name.to_owned(), value));
        request
    }

    /// Returns a copy in which a parameter has this value.
    pub fn replacing(&self, name: &str, value: String) -> PageRequest {
        let mut request = self.clone();
        request.params.retain(|(key, _)| key != name);
        request.with(name, value)
    }

    pub fn all<'a>(&'a self, name: &str) -> impl Iterator<Item = &'a str> {
        self.params.iter().filter(move |(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns a parameter, or an empty string if it is missing.
    pub fn text(&self, name: &str) -> &str {
        self.all(name).next().unwrap_or_default()
    }

    pub fn has(&self, name: &str) -> bool {
        !self.text(name).is_empty()
    }

    /// Parses an optional non-negative integer.
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        match self.text(name).trim() {
            "" => Ok(None),
            text => match text.parse() {
                Ok(number) if !text.starts_with('-') => Ok(Some(number)),
                _ => Err(PageError::invalid(format!(
                    "invalid {name} '{text}': expected a non-negative integer within range"
                ))),
            },
        }
    }

    pub fn required_number<T: FromStr>(&self, name: &str) -> Result<T> {
        self.number(name)?.ok_or_else(|| PageError::invalid(format!("enter a number for '{name}'")))
    }

    pub fn topic(&self) -> Result<TopicName> {
        TopicName::new(self.text("topic")).map_err(PageError::invalid)
    }

    pub fn params_json(&self) -> Value {
        self.params.iter().rev().cloned().collect()
    }

    /// Returns a query string with those of the named parameters that are set.
    pub fn query(&self, names: &[&str]) -> String {
        let pairs = names
            .iter()
            .filter(|name| self.has(name))
            .map(|name| format!("{name}={}", encode(self.text(name))));
        pairs.collect::<Vec<_>>().join("&")
    }

    /// Returns whether a name passes the filter box of a list.
    pub fn filter_matches(&self, name: &str) -> bool {
        !self.has("q") || name.to_lowercase().contains(&self.text("q").trim().to_lowercase())
    }

    /// Starts a command that connects to the same brokers as the console.
    pub fn command(&self, subcommand: &'static str) -> CommandLine {
        CommandLine::new(subcommand, self.console.config.broker_flags.clone())
    }

    /// Starts a command that also uses the same schema registry.
    pub fn registry_command(&self, subcommand: &'static str) -> CommandLine {
        CommandLine::new(
            subcommand,
            format!("{}{}", self.console.config.broker_flags, self.console.config.registry_flags),
        )
    }
}

/// Returns the URL of the console's root, as seen from `path`. All links start with it.
///
/// Without a public URL it is relative, and works under any path prefix. That needs the slash after
/// the prefix, and a proxy that removes the prefix hides whether the browser has it.
pub fn root_of(path: &str, public_prefix: Option<&str>) -> String {
    if let Some(prefix) = public_prefix {
        return format!("{prefix}/");
    }
    match path.matches('/').count() {
        0 | 1 => "./".to_owned(),
        count => "../".repeat(count - 1),
    }
}

/// Percent-encodes a query value.
pub fn encode(value: &str) -> String {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');
    utf8_percent_encode(value, RESERVED).to_string()
}

pub fn header_text<'a>(headers: &'a HeaderMap, name: &str) -> Option<Cow<'a, str>> {
    headers.get(name).map(|value| String::from_utf8_lossy(value.as_bytes()))
}
