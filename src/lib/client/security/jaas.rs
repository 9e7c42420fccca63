//! Parses `sasl.jaas.config`, the property that holds a Java client's credentials.

use std::collections::BTreeMap;
use std::path::Path;

use super::{LoginMechanism, SecurityConfig};
use crate::client::ConfigError;
use crate::client::sasl::KerberosConfig;
use crate::security::{Password, SaslMechanism, jaas_options};

/// Each property with its equivalent options of an `OAuthBearerLoginModule`. The options that start
/// with `oauth.` are Strimzi's.
const OAUTH_OPTIONS: [(&str, &[&str]); 7] = [
    ("https.ca.location", &["ssl.truststore.location", "oauth.ssl.truststore.location"]),
    ("https.ca.password", &["ssl.truststore.password", "oauth.ssl.truststore.password"]),
    ("sasl.oauthbearer.client.id", &["clientId", "oauth.client.id"]),
    ("sasl.oauthbearer.client.secret", &["clientSecret", "oauth.client.secret"]),
    ("sasl.oauthbearer.scope", &["scope", "oauth.scope"]),
    ("sasl.oauthbearer.token.endpoint.url", &["oauth.token.endpoint.uri"]),
    ("sasl.password", &["oauth.access.token"]),
];

/// The prefixes of the options that set a SASL extension, for Kafka and for Strimzi.
const EXTENSION_PREFIXES: [&str; 2] = ["extension_", "oauth.sasl.extension."];
/// Strimzi's option for a file that holds the token.
const TOKEN_FILE_OPTION: &str = "oauth.access.token.location";
/// The prefixes of Strimzi's options for grants that klog lacks. Without them, the client
/// credentials would give another identity.
const OTHER_GRANT_PREFIXES: [&str; 3] =
    ["oauth.password.grant.", "oauth.refresh.token", "oauth.client.assertion"];

/// Each property with its equivalent option of AWS's login modules.
const AWS_OPTIONS: [(&str, &str); 5] = [
    ("sasl.aws.profile", "awsProfileName"),
    ("sasl.aws.role.arn", "awsRoleArn"),
    ("sasl.aws.role.external.id", "awsRoleExternalId"),
    ("sasl.aws.role.session.name", "awsRoleSessionName"),
    ("sasl.aws.sts.region", "awsStsRegion"),
];
/// Ignoring this option would assume the role with other credentials than the file names.
const AWS_KEY_OPTION: &str = "awsRoleAccessKeyId";

const KERBEROS_MODULE: &str = "Krb5LoginModule";
/// The options of a `Krb5LoginModule` that klog applies, and those that change nothing for a client
/// that never prompts and always reads `krb5.conf`.
const KERBEROS_OPTIONS: [&str; 13] = [
    "keyTab",
    "principal",
    "serviceName",
    "ticketCache",
    "useCcache",
    "useKeyTab",
    "useKeytab",
    "useTicketCache",
    "client",
    "doNotPrompt",
    "isInitiator",
    "refreshKrb5Config",
    "storeKey",
];

/// Returns the properties that are equivalent to a `sasl.jaas.config` value, if that is AWS's
/// `IAMLoginModule`, a `Krb5LoginModule`, or an `OAuthBearerLoginModule` whose way to authenticate
/// klog supports.
///
/// Code that merges properties from several sources must substitute these, so that each setting has
/// one name. An empty value unsets a property.
pub fn login_module_properties(jaas: &str) -> Option<Vec<(&'static str, String)>> {
    let mut options = jaas_options(jaas).filter(|options| !options.contains_key(AWS_KEY_OPTION))?;
    if is_module(jaas, KERBEROS_MODULE) {
        return Some(kerberos_module_properties(&options));
    }
    let mut properties = if is_module(jaas, "IAMLoginModule") {
        vec![("sasl.mechanism", LoginMechanism::MskIam.name().to_owned())]
    } else {
        oauth_module_properties(jaas)?
    };
    // AWS's library prefers the profile, and then does not assume the role.
    if options.contains_key("awsProfileName") {
        options.remove("awsRoleArn");
    }
    // A module that sets any part of the identity replaces all of it.
    if AWS_OPTIONS.iter().any(|(_, option)| options.contains_key(option)) {
        for (key, option) in AWS_OPTIONS {
            let value = options.remove(option).unwrap_or_default();
            properties.push((key, value));
        }
    }
    Some(properties)
}

/// Returns the options in a `sasl.jaas.config` value that have no effect in klog.
pub fn ignored_login_options(jaas: &str) -> Vec<&str> {
    let is_expanded = login_module_properties(jaas).is_some();
    let is_applied = |name: &str| {
        if is_module(jaas, KERBEROS_MODULE) {
            KERBEROS_OPTIONS.contains(&name)
        } else if is_expanded {
            is_oauth_option(name) || AWS_OPTIONS.iter().any(|(_, option)| *option == name)
        } else {
            ["username", "password", "tokenauth"].contains(&name)
        }
    };
    // After a stray quote, a part of a password looks like a name.
    let is_name = |name: &str| {
        !name.is_empty()
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte))
    };
    jaas_options(jaas)
        .unwrap_or_default()
        .into_keys()
        .filter(|name| is_name(name) && !is_applied(name))
        .collect()
}

/// Fails if a `sasl.jaas.config` value selects an identity that klog cannot take.
pub fn check_identity_options(jaas: &str) -> Result<(), ConfigError> {
    let expected = if jaas.contains(AWS_KEY_OPTION) {
        format!(
            "no {AWS_KEY_OPTION}: put the keys and the role in an AWS profile, and name it in \
             awsProfileName"
        )
    } else if let Some(option) = unsupported_identity_option(jaas) {
        format!(
            "no {option}, because klog would authenticate as someone else: use only client \
             credentials, or get the token with --password-command"
        )
    } else {
        return Ok(());
    };
    Err(ConfigError::BadValue { key: "sasl.jaas.config", value: "…".to_owned(), expected })
}

/// Ignores the package of the class, which differs between vendors.
fn is_module(jaas: &str, class: &str) -> bool {
    jaas.split_whitespace().next().is_some_and(|module| module.ends_with(class))
}

/// The part of [`login_module_properties`] for a `Krb5LoginModule`, which replaces the whole
/// identity.
fn kerberos_module_properties(options: &BTreeMap<&str, String>) -> Vec<(&'static str, String)> {
    let option = |name: &str| options.get(name).map_or("", String::as_str);
    let is_true = |name: &str| option(name).eq_ignore_ascii_case("true");
    let principal = option("principal");
    // IBM's module has other names for the two files.
    let file = |name: &str, ibm_name: &str| {
        let value = options.get(name).or_else(|| options.get(ibm_name));
        KerberosConfig::file_path(value.map_or("", String::as_str))
    };
    let keytab = file("keyTab", "useKeytab");

    // Java tries the cache first. A keytab gives the same identity if the principal is named, and
    // its tickets never run out.
    let uses_keytab = if is_true("useTicketCache") {
        is_true("useKeyTab") && !principal.is_empty() && Path::new(keytab).is_file()
    } else {
        is_true("useKeyTab") || option("useKeyTab").is_empty()
    };
    let mut properties = vec![
        ("sasl.mechanism", LoginMechanism::Gssapi.name()),
        ("sasl.kerberos.principal", principal),
        ("sasl.kerberos.keytab", if uses_keytab { keytab } else { "" }),
        ("sasl.kerberos.ticket.cache", file("ticketCache", "useCcache")),
    ];
    if !option("serviceName").is_empty() {
        properties.push(("sasl.kerberos.service.name", option("serviceName")));
    }
    properties.into_iter().map(|(key, value)| (key, value.to_owned())).collect()
}

/// The part of [`login_module_properties`] for an `OAuthBearerLoginModule`.
fn oauth_module_properties(jaas: &str) -> Option<Vec<(&'static str, String)>> {
    let options = jaas_options(jaas).filter(|options| {
        jaas.contains("OAuthBearerLoginModule") && !options.contains_key("username")
    })?;
    if unsupported_identity_option(jaas).is_some() {
        return None;
    }

    let mut properties: BTreeMap<&str, String> = OAUTH_OPTIONS
        .iter()
        .filter_map(|(key, names)| {
            Some((*key, names.iter().find_map(|name| options.get(name))?.clone()))
        })
        .collect();

    // A module that sets any part of the identity replaces all of it.
    let identity = [
        "sasl.oauthbearer.client.id",
        "sasl.oauthbearer.client.secret",
        "sasl.password",
        "sasl.username",
    ];
    if identity.iter().any(|key| properties.contains_key(key)) {
        if properties.contains_key("sasl.password") {
            properties.entry("sasl.oauthbearer.token.endpoint.url").or_default();
        }
        for key in identity {
            properties.entry(key).or_default();
        }
    }

    // As in Strimzi, a token file takes precedence over a token and over the token endpoint.
    if let Some(path) = options.get(TOKEN_FILE_OPTION).filter(|path| !path.is_empty()) {
        properties.insert(
            "sasl.oauthbearer.token.endpoint.url",
            format!("file:{}", std::path::absolute(path).ok()?.display()),
        );
    }

    let extension =
        |(name, value): (&&str, &String)| Some(format!("{}={value}", extension_name(name)?));
    let extensions: Vec<String> = options.iter().filter_map(extension).collect();
    let extensions =
        (!extensions.is_empty()).then(|| ("sasl.oauthbearer.extensions", extensions.join(",")));
    Some(
        properties
            .into_iter()
            .chain(extensions)
            .chain([("sasl.mechanism", LoginMechanism::OAuthBearer.name().to_owned())])
            .collect(),
    )
}

/// Returns an option of a `sasl.jaas.config` value that selects the identity in a way that klog
/// cannot apply.
fn unsupported_identity_option(jaas: &str) -> Option<&str> {
    let is_unsupported = |name: &str, value: &str| match name {
        "oauth.client.credentials.grant.type" => value != "client_credentials",
        _ => OTHER_GRANT_PREFIXES.iter().any(|prefix| name.starts_with(prefix)),
    };
    jaas_options(jaas)?
        .into_iter()
        .find(|(name, value)| !value.is_empty() && is_unsupported(name, value))
        .map(|(name, _)| name)
}

/// Returns whether [`oauth_module_properties`] applies this option.
fn is_oauth_option(name: &str) -> bool {
    name == TOKEN_FILE_OPTION
        || extension_name(name).is_some()
        || OAUTH_OPTIONS.iter().any(|(_, names)| names.contains(&name))
}

fn extension_name(option: &str) -> Option<&str> {
    EXTENSION_PREFIXES.iter().find_map(|prefix| option.strip_prefix(prefix))
}

impl SecurityConfig {
    /// Takes the credentials from a value of `sasl.jaas.config`, such as `ScramLoginModule required
    /// username="…" password="…";`. Returns `None` if it is malformed or lacks either option.
    pub(in crate::client) fn set_jaas(&mut self, text: &str) -> Option<()> {
        let mut options = jaas_options(text)?;
        self.username = options.remove("username")?;
        self.password = Password::new(options.remove("password")?);
        self.credential_source.command = None;
        self.is_delegated =
            options.get("tokenauth").is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let is_replaced_token =
            self.mechanism == Some(LoginMechanism::OAuthBearer) && !text.contains("OAuth");
        if is_replaced_token || self.mechanism == Some(LoginMechanism::Gssapi) {
            self.mechanism = None;
        }
        if text.contains("PlainLoginModule")
            && matches!(self.mechanism, None | Some(LoginMechanism::MskIam))
        {
            self.mechanism = Some(LoginMechanism::Password(SaslMechanism::Plain));
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ClientConfig;

    fn check(jaas: &str, expected: Option<(&str, &str, Option<&str>)>) {
        let mut config = SecurityConfig::default();
        let set = config.set_jaas(jaas).map(|()| {
            (
                config.username.as_str(),
                config.password.reveal(),
                config.mechanism.map(LoginMechanism::name),
            )
        });
        assert_eq!(set, expected, "{jaas}");
    }

    #[test]
    fn a_kerberos_module_selects_the_keytab_or_the_cache() {
        let file = tempfile::NamedTempFile::new().expect("creates");
        let path = file.path().to_str().expect("is UTF-8");
        for (options, expected) in [
            ("useTicketCache=true", ["", "", "", "old"]),
            ("useTicketCache=true ticketCache='FILE:/c' serviceName=k", ["", "", "/c", "k"]),
            ("useKeyTab=true keyTab='PATH' principal='a@R'", ["a@R", path, "", "old"]),
            ("keyTab='file:PATH'", ["", path, "", "old"]),
            ("useKeytab='file:PATH' principal=a", ["a", path, "", "old"]),
            ("useCcache='file:/c'", ["", "", "/c", "old"]),
            ("useKeyTab=false keyTab='PATH'", ["", "", "", "old"]),
            ("useTicketCache=true keyTab='PATH' principal=a", ["a", "", "", "old"]),
            ("useTicketCache=true useKeyTab=true keyTab='PATH'", ["", "", "", "old"]),
            (
                "useTicketCache=true useKeyTab=TRUE keyTab='PATH' principal=a",
                ["a", path, "", "old"],
            ),
            ("useTicketCache=true useKeyTab=true keyTab='PATH2' principal=a", ["a", "", "", "old"]),
        ] {
            let mut config = ClientConfig::default();
            config.set("sasl.kerberos.keytab", path).expect("is valid");
            for key in ["principal", "ticket.cache", "service.name"] {
                config.set(&format!("sasl.kerberos.{key}"), "old").expect("is valid");
            }
            let jaas = format!("a.Krb5LoginModule required {};", options.replace("PATH", path));
            config.set("sasl.jaas.config", &jaas).expect("is valid");

            assert_eq!(config.security.mechanism, Some(LoginMechanism::Gssapi));
            assert_eq!(ignored_login_options(&jaas), Vec::<&str>::new());
            let KerberosConfig { principal, keytab, ticket_cache, service } =
                config.security.credential_source.kerberos;
            assert_eq!([principal, keytab, ticket_cache, service], expected, "{options}");
        }
    }

    #[test]
    fn another_users_credentials_never_fall_back_to_the_ticket_cache() {
        for (key, value) in [("sasl.mechanism", "GSSAPI"), ("sasl.kerberos.service.name", "kafka")]
        {
            let mut config = ClientConfig::default();
            config.set(key, value).expect("is valid");
            assert!(config.security.uses_kerberos());
            config.security.replace_credentials(String::new(), Password::new("guess"));
            assert!(!config.security.uses_kerberos());
        }
    }

    #[test]
    fn login_modules() {
        let scram = "org.apache.kafka.common.security.scram.ScramLoginModule required";
        check(
            &format!("{scram} username=\"a\" password=\"b c\\\"d\";"),
            Some(("a", "b c\"d", None)),
        );
        check(&format!("{scram} username='a' password=b;"), Some(("a", "b", None)));
        let plain = "org.apache.kafka.common.security.plain.PlainLoginModule required \
             username=\"a\" password=\"b\";";
        check(plain, Some(("a", "b", Some("PLAIN"))));
        check(&format!("{scram} username=\"a\";"), None);
        check(&format!("{scram} username=\"a\" password=\"b"), None);
    }
}
