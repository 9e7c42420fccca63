//! The URL of a Glue registry, and the endpoint of its API.

use ureq::http::Uri;

use crate::client::sasl::aws::{region_in, variable};

pub const SCHEME: &str = "glue://";
/// The registry that AWS's serializers use unless they are given one.
const DEFAULT_REGISTRY: &str = "default-registry";
const NAME_LEN_MAX: usize = 255;
/// In order of precedence.
const ENDPOINT_VARIABLES: [&str; 2] = ["AWS_ENDPOINT_URL_GLUE", "AWS_ENDPOINT_URL"];
/// Regions with these prefixes have another domain than `amazonaws.com`.
const DOMAINS: [(&str, &str); 2] = [("cn-", "amazonaws.com.cn"), ("eusc-", "amazonaws.eu")];

/// `glue://REGION[/REGISTRY]`
#[derive(Clone, Debug)]
pub struct GlueAddress {
    pub region: String,
    pub registry: String,
}

/// The URL of the API, in the parts that a signed request needs.
#[derive(Debug)]
pub struct GlueEndpoint {
    /// The scheme, the host and the port.
    pub origin: String,
    /// The `Host` header.
    pub host: String,
    pub path: String,
}

impl GlueAddress {
    pub fn parse(url: &str) -> Option<GlueAddress> {
        let rest = url.strip_prefix(SCHEME)?.trim_end_matches('/');
        let (region, registry) = rest.split_once('/').unwrap_or((rest, DEFAULT_REGISTRY));
        // The region becomes part of the host that receives the session token.
        let is_region = region_in(region).is_some_and(|found| found == region)
            && region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-');
        (is_region && is_name(registry))
            .then(|| GlueAddress { region: region.to_owned(), registry: registry.to_owned() })
    }

    pub fn url(&self) -> String {
        format!("{SCHEME}{}/{}", self.region, self.registry)
    }

    /// Returns the endpoint that the environment names, or else that of the region.
    pub fn endpoint(&self) -> Result<GlueEndpoint, String> {
        let named = ENDPOINT_VARIABLES.iter().find_map(|name| Some((name, variable(name)?)));
        let Some((name, url)) = named else { return Ok(self.regional_endpoint()) };
        GlueEndpoint::parse(url.trim())
            .ok_or_else(|| format!("invalid {name}: expected http[s]://HOST[:PORT][/PATH]"))
    }

    fn regional_endpoint(&self) -> GlueEndpoint {
        let special = DOMAINS.iter().find(|(start, _)| self.region.starts_with(start));
        let domain = special.map_or("amazonaws.com", |(_, domain)| domain);
        let host = format!("glue.{}.{domain}", self.region);
        GlueEndpoint { origin: format!("https://{host}"), host, path: "/".to_owned() }
    }
}

impl GlueEndpoint {
    fn parse(url: &str) -> Option<GlueEndpoint> {
        let uri: Uri = url.parse().ok().filter(|_| !url.contains(['@', '?', '#']))?;
        let scheme = uri.scheme_str().filter(|scheme| ["http", "https"].contains(scheme))?;
        let host = uri.authority()?.to_string();
        Some(GlueEndpoint {
            origin: format!("{scheme}://{host}"),
            host,
            path: uri.path().to_owned(),
        })
    }
}

/// Returns whether Glue allows this name for a registry or a schema.
pub fn is_name(name: &str) -> bool {
    (1..=NAME_LEN_MAX).contains(&name.len())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_$#.".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn url_names_a_region_and_a_registry() {
        for (url, expected) in [
            ("glue://eu-west-1/shop", Some("shop at https://glue.eu-west-1.amazonaws.com")),
            (
                "glue://us-gov-east-1/",
                Some("default-registry at https://glue.us-gov-east-1.amazonaws.com"),
            ),
            ("glue://cn-north-1/a.b", Some("a.b at https://glue.cn-north-1.amazonaws.com.cn")),
            ("glue://shop", None),
            ("glue://s3-us-west-2/shop", None),
            ("glue://us-iso.example.com:1-east-1/shop", None),
            ("glue://eu-west-1/a/b", None),
            ("glue://eu-west-1/a,glue://eu-west-2/a", None),
        ] {
            let address = GlueAddress::parse(url);
            let found =
                address.map(|it| format!("{} at {}", it.registry, it.regional_endpoint().origin));
            assert_eq!(found.as_deref(), expected, "{url}");
        }
    }
}
