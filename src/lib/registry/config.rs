//! The registry client's configuration, under the property names of Confluent's serializers.

use std::collections::BTreeMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use ureq::http::Uri;

use super::glue::{self, GlueAddress};
use super::model::CONTENT_TYPE;
use crate::client::sasl::{CredentialProvider, Secret};
use crate::client::{
    ClientConfig, ClientError, ConfigError, OAuthConfig, PROPERTIES, Password, Property,
    SecurityConfig,
};
use crate::net::blocking::block_on;
use crate::net::http_client::HttpEndpoint;

/// The property with the registry's URLs.
pub const URL_PROPERTY: &str = "schema.registry.url";
/// The property with `USER:PASSWORD` for basic authentication.
pub const USER_INFO_PROPERTY: &str = "basic.auth.user.info";
/// The property with the token endpoint for OAuth client credentials.
pub const ISSUER_PROPERTY: &str = "bearer.auth.issuer.endpoint.url";
/// Required before a TLS property, and optional before an authentication property.
const PREFIX: &str = "schema.registry.";
const AUTHORIZATION: &str = "authorization";

struct Row {
    key: &'static str,
    expects: &'static str,
    is_secret: bool,
    apply: fn(&mut RegistryConfig, &str) -> Option<()>,
}

const ROWS: &[Row] = &[
    Row {
        key: "basic.auth.credentials.source",
        expects: "USER_INFO, URL or SASL_INHERIT",
        is_secret: false,
        apply: |config, value| {
            config.inherits.take_if(|scheme| *scheme == Scheme::Basic);
            match value {
                "SASL_INHERIT" => config.inherits = Some(Scheme::Basic),
                "USER_INFO" | "URL" => (),
                _ => return None,
            }
            Some(())
        },
    },
    Row {
        key: USER_INFO_PROPERTY,
        expects: "USER:PASSWORD for the schema registry",
        is_secret: true,
        apply: RegistryConfig::set_user_info,
    },
    Row {
        key: "bearer.auth.client.id",
        expects: "an OAuth client id for the schema registry",
        is_secret: false,
        apply: |config, value| config.client.set("sasl.oauthbearer.client.id", value).ok(),
    },
    Row {
        key: "bearer.auth.client.secret",
        expects: "an OAuth client secret for the schema registry",
        is_secret: true,
        apply: |config, value| config.client.set("sasl.oauthbearer.client.secret", value).ok(),
    },
    Row {
        key: "bearer.auth.credentials.source",
        expects: "STATIC_TOKEN, OAUTHBEARER or SASL_OAUTHBEARER_INHERIT",
        is_secret: false,
        apply: RegistryConfig::set_bearer_source,
    },
    Row {
        key: "bearer.auth.identity.pool.id",
        expects: "a Confluent Cloud identity pool id",
        is_secret: false,
        apply: |config, value| config.set_header("confluent-identity-pool-id", "", value),
    },
    Row {
        key: ISSUER_PROPERTY,
        expects: "the token endpoint: an https:// or http:// URL without credentials, or file:/… \
             for a token file",
        is_secret: false,
        apply: |config, value| {
            config.client.set("sasl.oauthbearer.token.endpoint.url", value).ok()?;
            config.use_oauth(!value.is_empty());
            Some(())
        },
    },
    Row {
        key: "bearer.auth.logical.cluster",
        expects: "a Confluent Cloud registry id",
        is_secret: false,
        apply: |config, value| config.set_header("target-sr-cluster", "", value),
    },
    Row {
        key: "bearer.auth.scope",
        expects: "the OAuth scope for the schema registry",
        is_secret: false,
        apply: |config, value| config.client.set("sasl.oauthbearer.scope", value).ok(),
    },
    Row {
        key: "bearer.auth.token",
        expects: "a token for the schema registry",
        is_secret: true,
        apply: |config, value| config.set_header(AUTHORIZATION, "Bearer ", value),
    },
    Row {
        key: URL_PROPERTY,
        expects: "http[s]://HOST[:PORT][/PATH], comma-separated, or glue://REGION/REGISTRY",
        is_secret: false,
        apply: RegistryConfig::set_urls,
    },
];

/// Describes a property that [`RegistryConfig::set`] accepts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct RegistryProperty {
    /// The property name.
    pub key: String,
    /// A description of the valid values.
    pub expects: &'static str,
    /// Whether the value must not be shown.
    pub is_secret: bool,
    /// Whether the value is a path.
    pub is_file: bool,
}

impl RegistryProperty {
    /// Returns all properties.
    pub fn all() -> impl Iterator<Item = RegistryProperty> {
        let own = |row: &Row| RegistryProperty {
            key: row.key.to_owned(),
            expects: row.expects,
            is_secret: row.is_secret,
            is_file: false,
        };
        let tls = |property: &Property| RegistryProperty {
            key: format!("{PREFIX}{}", property.key),
            expects: property.expects,
            is_secret: property.is_secret(),
            is_file: property.is_file(),
        };
        ROWS.iter().map(own).chain(
            PROPERTIES
                .iter()
                .filter(|property| {
                    property.key.contains("ssl.") || property.key.starts_with("https.")
                })
                .map(tls),
        )
    }

    /// Looks up a property by either of its spellings.
    pub fn find(key: &str) -> Option<RegistryProperty> {
        RegistryProperty::all()
            .find(|property| property.key == key || key.strip_prefix(PREFIX) == Some(&property.key))
    }
}

/// A registry's URLs and credentials.
#[derive(Clone, Debug, Default)]
pub struct RegistryConfig {
    url: String,
    /// Whether the registry belongs to a local cluster, so that `https_proxy` does not apply.
    pub is_local: bool,
    /// Whether requests that could change the registry fail before they are sent.
    pub read_only: bool,
    /// Whether to request tokens with the `bearer.auth.*` client credentials.
    uses_oauth: bool,
    /// How to send the SASL credentials of the brokers, if the properties ask for that.
    inherits: Option<Scheme>,
    inherited: Option<(Scheme, ClientConfig)>,
    /// Sent to every URL.
    headers: BTreeMap<&'static str, Password>,
    /// The authorization header of each URL that contained credentials.
    url_credentials: BTreeMap<String, Password>,
    /// Only its TLS, OAuth and AWS properties and its proxy are used.
    pub(super) client: ClientConfig,
}

/// An HTTP authentication scheme.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scheme {
    Basic,
    Bearer,
}

/// Supplies an authorization header that can change between requests.
#[derive(Debug)]
pub(super) struct Authorizer {
    scheme: Scheme,
    security: SecurityConfig,
    provider: CredentialProvider,
}

impl Authorizer {
    /// Returns the header, and the secret in it. Blocks while a token endpoint or a command
    /// supplies a new one.
    pub fn header(&self) -> Result<(Password, Secret), ClientError> {
        Ok(match self.scheme {
            Scheme::Basic => {
                let password = block_on(self.provider.password(&self.security))?;
                (basic_auth(&self.security.username, password.text.reveal()), password)
            }
            Scheme::Bearer => {
                let token = block_on(self.provider.token(&self.security))?;
                (Password::new(format!("Bearer {}", token.text.reveal().trim())), token)
            }
        })
    }
}

impl RegistryConfig {
    /// Takes one URL, or several of the same registry separated by commas. A URL may contain
    /// `USER:PASSWORD@`, which is sent only to that URL.
    pub fn new(url: &str) -> Result<RegistryConfig, ConfigError> {
        let mut config = RegistryConfig::default();
        config.set(URL_PROPERTY, url)?;
        Ok(config)
    }

    /// Sets a [`RegistryProperty`]. The credentials that are set last are used.
    pub fn set(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        let property = RegistryProperty::find(key)
            .ok_or_else(|| ConfigError::Unknown { key: key.to_owned(), near: None })?;
        let Some(row) = ROWS.iter().find(|row| row.key == property.key) else {
            return self.client.set(key.trim_start_matches(PREFIX), value);
        };
        let shown = if row.is_secret || value.contains(['@', '=']) { "…" } else { value };
        (row.apply)(self, value.trim()).ok_or_else(|| ConfigError::BadValue {
            key: row.key,
            value: shown.into(),
            expected: row.expects.into(),
        })
    }

    /// Returns the URLs, without credentials.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Whether the URL names AWS Glue Schema Registry.
    pub fn is_glue(&self) -> bool {
        self.url.starts_with(glue::SCHEME)
    }

    /// Signs requests to Glue as the identity that the `sasl.aws.*` properties of a Kafka client
    /// select.
    pub fn inherit_aws(&mut self, client: &ClientConfig) {
        self.client.security.credential_source = client.security.credential_source.clone();
    }

    /// Whether requests carry a signature, a password, a token or a client certificate.
    pub fn has_credentials(&self) -> bool {
        self.is_glue()
            || self.headers.contains_key(AUTHORIZATION)
            || self.uses_oauth
            || self.inherited.is_some()
            || self.url.split(',').any(|url| self.url_credentials.contains_key(url))
            || self.client.security.own.source.is_some()
    }

    /// Sends all requests through the SOCKS5 proxy at `url`, or through none if it is empty.
    pub fn set_proxy(&mut self, url: &str) -> Result<(), ConfigError> {
        self.client.set(Property::PROXY, url)
    }

    /// Whether the caller should pass its SASL configuration to [`RegistryConfig::inherit_sasl`].
    pub fn inherits_sasl(&self) -> bool {
        match self.inherits {
            _ if self.is_glue() => false,
            Some(Scheme::Basic) => true,
            // The registry's own token endpoint takes precedence.
            Some(Scheme::Bearer) => self.client.security.oauth.endpoint.is_none(),
            None => false,
        }
    }

    /// Uses the credentials of a Kafka client: its token for `SASL_OAUTHBEARER_INHERIT`, and
    /// otherwise its user and password.
    pub fn inherit_sasl(&mut self, client: ClientConfig) {
        let scheme = self.inherits.unwrap_or(Scheme::Basic);
        self.url_credentials.clear();
        self.inherited = Some((scheme, client));
    }

    /// Returns whether requests carry the user and password of a Kafka client.
    pub(super) fn has_sasl_password(&self) -> bool {
        matches!(self.inherited, Some((Scheme::Basic, _)))
    }

    /// Uses basic authentication.
    pub fn set_basic_auth(&mut self, user: &str, password: &str) {
        self.insert_header(AUTHORIZATION, basic_auth(user, password));
    }

    /// Returns the source of the authorization header, unless that is fixed.
    pub(super) fn authorizer(&self) -> Result<Option<Authorizer>, String> {
        let own = &self.client.security;
        let (scheme, mut security, route) = match &self.inherited {
            Some((scheme, client)) => (*scheme, client.security.clone(), &client.route),
            None if self.uses_oauth => {
                let OAuthConfig { endpoint, client_id, client_secret, .. } = &own.oauth;
                let has_client = !client_id.is_empty() && !client_secret.reveal().is_empty();
                if !endpoint.as_ref().is_some_and(|url| has_client || url.starts_with("file:")) {
                    return Err(format!(
                        "OAuth needs {ISSUER_PROPERTY}, bearer.auth.client.id and \
                         bearer.auth.client.secret"
                    ));
                }
                let mut security = own.clone();
                // As in Confluent's client, the registry's truststore also verifies the token
                // endpoint.
                if security.oauth.trusted.source.is_none() {
                    security.oauth.trusted = own.trusted.clone();
                }
                (Scheme::Bearer, security, &self.client.route)
            }
            None => return Ok(None),
        };

        if !own.oauth.scope.is_empty() {
            security.oauth.scope.clone_from(&own.oauth.scope);
        }
        let provider = CredentialProvider::new(route.proxy.clone());
        Ok(Some(Authorizer { scheme, security, provider }))
    }

    /// Returns each URL with its request headers.
    pub(super) fn endpoints(&self) -> Vec<HttpEndpoint> {
        let endpoint = |url: &str| {
            let mut headers = self.headers.clone();
            if self.uses_oauth || self.inherited.is_some() {
                headers.remove(AUTHORIZATION);
            }
            headers.insert("accept", Password::new(format!("{CONTENT_TYPE}, application/json")));
            if let Some(credentials) = self.url_credentials.get(url) {
                headers.insert(AUTHORIZATION, credentials.clone());
            }
            HttpEndpoint {
                url: url.to_owned(),
                headers: headers.into_iter().collect(),
                is_local: self.is_local,
            }
        };
        self.url.split(',').map(endpoint).collect()
    }

    fn insert_header(&mut self, name: &'static str, value: Password) {
        if name == AUTHORIZATION {
            self.url_credentials.clear();
            self.use_oauth(false);
        }
        self.headers.insert(name, value);
    }

    /// Selects or deselects OAuth. Either replaces the credentials that were set before.
    fn use_oauth(&mut self, is_used: bool) {
        self.uses_oauth = is_used;
        self.inherited = None;
        self.inherits.take_if(|scheme| *scheme == Scheme::Bearer);
        if is_used {
            self.url_credentials.clear();
        }
    }

    fn set_bearer_source(&mut self, value: &str) -> Option<()> {
        if !["STATIC_TOKEN", "OAUTHBEARER", "SASL_OAUTHBEARER_INHERIT"].contains(&value) {
            return None;
        }
        self.use_oauth(value != "STATIC_TOKEN");
        if value == "SASL_OAUTHBEARER_INHERIT" {
            self.inherits = Some(Scheme::Bearer);
        }
        Some(())
    }

    fn set_user_info(&mut self, value: &str) -> Option<()> {
        if !value.is_empty() {
            let (user, password) = value.split_once(':')?;
            self.set_basic_auth(user, password);
        }
        Some(())
    }

    fn set_header(&mut self, name: &'static str, prefix: &str, value: &str) -> Option<()> {
        if !value.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        if !value.is_empty() {
            self.insert_header(name, Password::new(format!("{prefix}{value}")));
        }
        Some(())
    }

    fn set_urls(&mut self, value: &str) -> Option<()> {
        if value.starts_with(glue::SCHEME) {
            self.url = GlueAddress::parse(value)?.url();
            return Some(());
        }
        let mut urls = Vec::new();
        for url in value.split(',').map(str::trim) {
            let (scheme, rest) =
                url.split_once("://").filter(|(scheme, _)| ["http", "https"].contains(scheme))?;
            // Generated secrets often contain a slash and are pasted without escaping.
            let (user_info, location) = rest.rsplit_once('@').unwrap_or(("", rest));
            let url = format!("{scheme}://{}", location.trim_end_matches('/'));
            let authority = url.parse::<Uri>().ok()?.into_parts().authority?;
            let has_valid_port =
                authority.port_u16().is_some() || authority.as_str() == authority.host();
            if authority.host().is_empty() || !has_valid_port || rest.contains(['?', '#']) {
                return None;
            }
            if !user_info.is_empty() {
                let user_info = percent_decode_str(user_info).decode_utf8().ok()?;
                let (user, password) = user_info.split_once(':')?;
                self.url_credentials.insert(url.clone(), basic_auth(user, password));
            }
            urls.push(url);
        }
        self.url = urls.join(",");
        Some(())
    }
}

fn basic_auth(user: &str, password: &str) -> Password {
    Password::new(format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn credentials_move_from_the_url_to_a_header() {
        let config =
            RegistryConfig::new("https://key:a/b%40@one/path/, http://[::1]:8081").unwrap();
        assert_eq!(config.url(), "https://one/path,http://[::1]:8081");
        assert_eq!(
            config.url_credentials["https://one/path"].reveal(),
            format!("Basic {}", STANDARD.encode("key:a/b@"))
        );
    }

    #[test]
    fn invalid_urls_are_rejected_without_showing_passwords() {
        for url in [
            "",
            "host:8081",
            "ftp://host",
            "http://",
            "http://:1",
            "http://u:secret@host:99999",
            "http://host?key=secret",
            "http://a b",
        ] {
            assert!(!RegistryConfig::new(url).unwrap_err().to_string().contains("secret"), "{url}");
        }
    }
}
