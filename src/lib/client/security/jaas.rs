//! Parses `sasl.jaas.config`, the property that holds a Java client's credentials.

use std::collections::BTreeMap;

use super::{LoginMechanism, SecurityConfig};
use crate::access::{Password, SaslMechanism, jaas_options};
use crate::types::CollectMap as _;

/// Each property with its equivalent options of an `OAuthBearerLoginModule`. The options that start with `oauth.` are Strimzi's.
const OAUTH_OPTIONS: [(&str, &[&str]); 7] = [
    ("https.ca.location", &["ssl.truststore.location", "oauth.ssl.truststore.location"]),
    ("https.ca.password", &["ssl.truststore.password", "oauth.ssl.truststore.password"]),
    ("sasl.oauthbearer.client.id", &["clientId", "oauth.client.id"]),
    ("sasl.oauthbearer.client.secret", &["clientSecret", "oauth.client.secret"]),
    ("sasl.oauthbearer.scope", &["scope", "oauth.scope"]),
    ("sasl.oauthbearer.token.endpoint.url", &["oauth.token.endpoint.uri"]),
    ("sasl.password", &["oauth.access.token"]),
];

/// Returns the properties that are equivalent to a `sasl.jaas.config` value, if that is an `OAuthBearerLoginModule`.
///
/// Code that merges properties from several sources must substitute these, so that each setting has one name. An empty value unsets a
/// property.
pub fn oauth_module_properties(jaas: &str) -> Option<Vec<(&'static str, String)>> {
    let options = jaas_options(jaas).filter(|options| jaas.contains("OAuthBearerLoginModule") && !options.contains_key("username"))?;
    let mut properties: BTreeMap<&str, String> = OAUTH_OPTIONS
        .iter()
        .filter_map(|(key, names)| Some((*key, names.iter().find_map(|name| options.get(name))?.clone())))
        .collect_map();
    // A module that sets any part of the identity replaces all of it.
    let identity = ["sasl.oauthbearer.client.id", "sasl.oauthbearer.client.secret", "sasl.password", "sasl.username"];
    if identity.iter().any(|key| properties.contains_key(key)) {
        let provider = properties.contains_key("sasl.password").then_some("sasl.oauthbearer.token.endpoint.url");
        identity.into_iter().chain(provider).for_each(|key| _ = properties.entry(key).or_default());
    }
    let extension = |(name, value): (&&str, &String)| Some(format!("{}={value}", name.strip_prefix("extension_")?));
    let extensions: Vec<String> = options.iter().filter_map(extension).collect();
    let extensions = (!extensions.is_empty()).then(|| ("sasl.oauthbearer.extensions", extensions.join(",")));
    Some(properties.into_iter().chain(extensions).chain([("sasl.mechanism", LoginMechanism::OAuthBearer.name().to_owned())]).collect())
}

impl SecurityConfig {
    /// Takes the credentials from a value of `sasl.jaas.config`, such as `ScramLoginModule required username="…" password="…";`. Returns
    /// `None` if it is malformed or lacks either option.
    pub(in crate::client) fn set_jaas(&mut self, text: &str) -> Option<()> {
        let mut options = jaas_options(text)?;
        self.username = options.remove("username")?;
        self.password = Password::new(options.remove("password")?);
        self.is_delegated = options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        self.mechanism.take_if(|mechanism| *mechanism == LoginMechanism::OAuthBearer && !text.contains("OAuth"));
        if text.contains("PlainLoginModule") {
            self.mechanism.get_or_insert(LoginMechanism::Password(SaslMechanism::Plain));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(jaas: &str, expected: Option<(&str, &str, Option<&str>)>) {
        let mut config = SecurityConfig::default();
        let set = config
            .set_jaas(jaas)
            .map(|()| (config.username.as_str(), config.password.reveal(), config.mechanism.map(LoginMechanism::name)));
        assert_eq!(set, expected, "{jaas}");
    }

    #[test]
    fn login_modules() {
        let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required";
        check(&format!("{scram} username=\"a\" password=\"b c\\\"d\";"), Some(("a", "b c\"d", None)));
        check(&format!("{scram} username='a' password=b;"), Some(("a", "b", None)));
        let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"b\";";
        check(plain, Some(("a", "b", Some("PLAIN"))));
        check(&format!("{scram} username=\"a\";"), None);
        check(&format!("{scram} username=\"a\" password=\"b"), None);
    }
}
