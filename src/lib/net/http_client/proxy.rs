//! Selects the proxy for an HTTPS URL from the environment, by the rules of curl.

use std::fmt;
use std::net::IpAddr;

use ureq::http::Uri;
use ureq::{Proxy, ProxyProtocol};

use crate::types::{Subnet, without_brackets};

/// In order of precedence. `http_proxy` does not apply to HTTPS.
const PROXY_VARIABLES: [&str; 4] = ["https_proxy", "HTTPS_PROXY", "all_proxy", "ALL_PROXY"];
const NO_PROXY_VARIABLES: [&str; 2] = ["no_proxy", "NO_PROXY"];
/// The port of an `http://` proxy that names none.
const DEFAULT_PORT: u16 = 1080;

/// A proxy, and the variable that names it.
#[derive(Debug)]
pub(super) struct ProxyChoice {
    pub proxy: Proxy,
    variable: &'static str,
}

impl fmt::Display for ProxyChoice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the proxy {}:{} in {}", self.proxy.host(), self.proxy.port(), self.variable)
    }
}

/// Returns the proxy for `url`, or `None` to connect directly. The error omits the variable's
/// value, which may contain a password.
pub(super) fn choose(
    url: &str,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Option<ProxyChoice>, String> {
    let first_set = |names: &[&'static str]| {
        names.iter().find_map(|name| Some((*name, environment(name).filter(|it| !it.is_empty())?)))
    };
    let Some((variable, value)) = first_set(&PROXY_VARIABLES) else { return Ok(None) };
    let uri: Uri = url.parse().map_err(|error| format!("invalid URL: {error}"))?;
    let host = without_brackets(uri.host().unwrap_or_default());
    if first_set(&NO_PROXY_VARIABLES).is_some_and(|(_, list)| is_exempt(host, &list)) {
        return Ok(None);
    }
    match parse(&value) {
        Some(proxy) => Ok(Some(ProxyChoice { proxy, variable })),
        None => Err(format!(
            "{variable} is not an http:// or https:// proxy; set https_proxy to one, or add \
             {host} to no_proxy"
        )),
    }
}

fn parse(value: &str) -> Option<Proxy> {
    let (scheme, rest) = value.trim().split_once("://").unwrap_or(("http", value.trim()));
    let authority = rest.split('/').next()?;
    let proxy = Proxy::new(&format!("{scheme}://{authority}")).ok()?;
    let has_port = proxy.uri().port().is_some();
    match proxy.protocol() {
        _ if proxy.host().is_empty() || !(has_port || authority.ends_with(proxy.host())) => None,
        ProxyProtocol::Http if !has_port => {
            Proxy::new(&format!("http://{authority}:{DEFAULT_PORT}")).ok()
        }
        ProxyProtocol::Http | ProxyProtocol::Https => Some(proxy),
        _ => None,
    }
}

/// Whether `no_proxy` covers `host`. A name covers its subdomains, and an address is matched only
/// against addresses and CIDR blocks.
fn is_exempt(host: &str, no_proxy: &str) -> bool {
    let mut entries = no_proxy.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
    match host.parse::<IpAddr>() {
        _ if no_proxy == "*" => true,
        Ok(address) => entries.filter_map(Subnet::parse).any(|it| it.contains(address.into())),
        Err(_) => {
            let dotted = |name: &str| format!(".{}", name.trim_matches('.').to_ascii_lowercase());
            entries.any(|entry| dotted(host).ends_with(&dotted(entry)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn variables_have_the_precedence_of_curl() {
        for (variables, expected) in [
            ("", "direct"),
            ("http_proxy=a:1 HTTP_PROXY=a:1", "direct"),
            ("ALL_PROXY=a:1 all_proxy=b:2 HTTPS_PROXY=c:3 https_proxy=d:4", "d:4 in https_proxy"),
            ("ALL_PROXY=a:1 all_proxy=b:2 HTTPS_PROXY=c:3 https_proxy=", "c:3 in HTTPS_PROXY"),
            ("ALL_PROXY=a:1 all_proxy=http://user:secret@b:2/", "b:2 in all_proxy"),
            ("https_proxy=http://user:secret@a", "a:1080"),
            ("https_proxy=https://a", "a:443"),
            ("https_proxy=a:1 NO_PROXY=* no_proxy=other", "a:1"),
            ("https_proxy=a:1 NO_PROXY=* no_proxy=", "direct"),
            ("all_proxy=socks5://user:secret@a:1", "all_proxy is not an http://"),
            ("all_proxy=socks5://a:1 no_proxy=example", "direct"),
            ("https_proxy=http://a:99999", "https_proxy is not an http://"),
        ] {
            let environment = |name: &str| {
                variables
                    .split(' ')
                    .find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
            };
            let chosen = choose("https://registry.example:8081/path", &environment);
            let shown = chosen.map_or_else(
                |error| error,
                |choice| choice.map_or("direct".to_owned(), |choice| choice.to_string()),
            );
            assert!(shown.contains(expected) && !shown.contains("secret"), "{variables}: {shown}");
        }
    }

    #[test]
    fn no_proxy_matches_domains_and_address_blocks() {
        for (host, no_proxy, expected) in [
            ("example.com", "example.com", true),
            ("example.com", ".example.com", true),
            ("a.b.Example.com.", "other, EXAMPLE.com", true),
            ("badexample.com", "example.com", false),
            ("a.example.com", "*.example.com", false),
            ("example.com", "other,*", false),
            ("example.com", "example.com:443", false),
            ("example.com", ".,,", false),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "2.3", false),
            ("10.1.2.3", "10.0.0.0/15", true),
            ("10.1.2.3", "10.0.0.0/16,10.1.2.3/33,::/0", false),
            ("fd00::1", "fd00::/8", true),
            ("::1", "0:0:0:0:0:0:0:1", true),
            ("127.0.0.1", "localhost", false),
        ] {
            assert_eq!(is_exempt(host, no_proxy), expected, "{host} in {no_proxy}");
        }
    }
}
