//! The TLS and SASL configuration.

use std::collections::BTreeMap;
use std::io;

mod jaas;

pub(super) use jaas::check_identity_options;
pub use jaas::{ignored_login_options, login_module_properties};

use super::sasl::{CredentialSource, GSSAPI, KerberosConfig, MSK_IAM};
use crate::security::tls::{KeyStore, TlsClientConfig, TrustStore};
use crate::security::{Password, SaslMechanism};

/// TLS and SASL configuration. Both Kafka's and librdkafka's property names are supported.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SecurityConfig {
    /// `security.protocol`: whether to use TLS.
    pub tls: bool,
    /// `security.protocol`: whether to authenticate with SASL.
    pub login: bool,
    /// `sasl.mechanism`.
    pub mechanism: Option<LoginMechanism>,
    /// `sasl.username`, or the `username` option of `sasl.jaas.config`.
    pub username: String,
    /// `sasl.password`, or the `password` option of `sasl.jaas.config`.
    pub password: Password,
    /// `tokenauth` of `sasl.jaas.config`: user and password are those of a delegation token
    /// (KIP-48).
    pub is_delegated: bool,
    /// For [`LoginMechanism::OAuthBearer`].
    pub oauth: OAuthConfig,
    /// The password command, and the AWS and Kerberos identities.
    pub credential_source: CredentialSource,
    /// Trusted CA certificates or broker certificates.
    pub trusted: TrustStore,
    /// The client certificate and key, for mutual TLS.
    pub own: KeyStore,
    /// Skips host name verification (`ssl.endpoint.identification.algorithm=none`).
    pub any_name: bool,
    /// Accepts any broker certificate (`enable.ssl.certificate.verification=false`). Insecure.
    pub any_certificate: bool,
}

/// A SASL mechanism that the client supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LoginMechanism {
    /// PLAIN or SCRAM, with a username and password.
    Password(SaslMechanism),
    /// OAUTHBEARER, with a token (KIP-255).
    OAuthBearer,
    /// `AWS_MSK_IAM`, with a request that is signed with AWS credentials.
    MskIam,
    /// GSSAPI, with a Kerberos ticket from the user's cache or from a keytab.
    Gssapi,
}

/// OAUTHBEARER configuration. Property names below omit the `sasl.oauthbearer.` prefix.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct OAuthConfig {
    /// `token.endpoint.url`: the provider's URL, or a `file:` URL that is read at each
    /// authentication. If unset, `sasl.password` is the token.
    pub endpoint: Option<String>,
    /// `client.id`.
    pub client_id: String,
    /// `client.secret`.
    pub client_secret: Password,
    /// `scope`; may be empty.
    pub scope: String,
    /// `header.urlencode`: URL-encodes the client id, secret and scope (RFC 6749). Default: false,
    /// as in Java and librdkafka.
    pub is_url_encoded: bool,
    /// `extensions`: SASL extensions sent with the token.
    pub extensions: BTreeMap<String, String>,
    /// `https.ca.location` (no prefix): the truststore for the token endpoint. The broker
    /// truststore is not used for it.
    pub trusted: TrustStore,
}

impl LoginMechanism {
    /// Returns the SASL mechanism name.
    pub fn name(self) -> &'static str {
        match self {
            LoginMechanism::Password(mechanism) => mechanism.name(),
            LoginMechanism::OAuthBearer => "OAUTHBEARER",
            LoginMechanism::MskIam => MSK_IAM,
            LoginMechanism::Gssapi => GSSAPI,
        }
    }

    /// Parses the name of a mechanism that klog's brokers support, so neither `AWS_MSK_IAM` nor
    /// `GSSAPI`.
    pub fn of_name(name: &str) -> Option<LoginMechanism> {
        SaslMechanism::ALL
            .map(LoginMechanism::Password)
            .into_iter()
            .chain([LoginMechanism::OAuthBearer])
            .find(|one| one.name() == name)
    }
}

impl OAuthConfig {
    /// Sets the token endpoint, or unsets it if `url` is empty. Returns `None` if `url` is invalid
    /// or contains credentials, which error messages would reveal.
    pub(super) fn set_endpoint(&mut self, url: &str) -> Option<()> {
        let is_http = ["https://", "http://"].iter().any(|scheme| url.starts_with(scheme));
        let has_credentials = url.split('/').nth(2).is_some_and(|host| host.contains('@'));
        let is_valid = url.is_empty() || url.starts_with("file:/") || (is_http && !has_credentials);
        if !is_valid {
            return None;
        }
        self.endpoint = (!url.is_empty()).then(|| url.to_owned());
        Some(())
    }

    /// Sets the SASL extensions. Returns `None` if an item is `None`, or has a key or value that
    /// RFC 7628 does not allow (section 3.1).
    pub(super) fn set_extensions<'a>(
        &mut self,
        all: impl Iterator<Item = Option<(&'a str, &'a str)>>,
    ) -> Option<()> {
        let checked = |(key, value): (&str, &str)| {
            let is_key = !key.is_empty()
                && key != "auth"
                && key.bytes().all(|byte| byte.is_ascii_alphabetic());
            let is_value = !value.is_empty()
                && value.bytes().all(|byte| byte == b' ' || byte.is_ascii_graphic());
            (is_key && is_value).then(|| (key.to_owned(), value.to_owned()))
        };
        self.extensions = all.map(|one| checked(one?)).collect::<Option<_>>()?;
        Some(())
    }
}

impl SecurityConfig {
    /// Returns whether a command, AWS or Kerberos supplies the secret, so that no password is needed.
    pub fn has_external_credentials(&self) -> bool {
        self.credential_source.command.is_some() || self.uses_iam() || self.uses_kerberos()
    }

    /// Replaces every SASL credential, to connect on behalf of someone else. A password command, an
    /// IAM identity or a ticket cache that remained would authenticate anyone.
    pub(crate) fn replace_credentials(&mut self, username: String, password: Password) {
        self.username = username;
        self.password = password;
        self.is_delegated = false;
        self.oauth = OAuthConfig::default();
        self.credential_source = CredentialSource::default();
        if self.mechanism == Some(LoginMechanism::Gssapi) {
            self.mechanism = None;
        }
    }

    /// Returns the mechanism to use. GSSAPI is the default of Java and librdkafka, so their files
    /// often have only the Kerberos properties.
    pub(crate) fn selected_mechanism(&self) -> Option<LoginMechanism> {
        let has_kerberos = self.credential_source.kerberos != KerberosConfig::default();
        let implied = (has_kerberos && self.username.is_empty()).then_some(LoginMechanism::Gssapi);
        self.mechanism.or(implied)
    }

    pub(super) fn uses_kerberos(&self) -> bool {
        self.selected_mechanism() == Some(LoginMechanism::Gssapi)
    }

    pub(super) fn uses_iam(&self) -> bool {
        match self.mechanism {
            Some(LoginMechanism::MskIam) => true,
            Some(LoginMechanism::OAuthBearer) => self.credential_source.has_iam_handler,
            Some(LoginMechanism::Password(_) | LoginMechanism::Gssapi) | None => false,
        }
    }

    /// Returns the username, OAuth client id or Kerberos principal, which may be empty.
    pub(super) fn user(&self) -> &str {
        if self.mechanism == Some(LoginMechanism::OAuthBearer) {
            &self.oauth.client_id
        } else if self.uses_kerberos() {
            &self.credential_source.kerberos.principal
        } else {
            &self.username
        }
    }

    /// Checks that the truststore and keystore can be loaded, if TLS is enabled. The error names
    /// the file.
    ///
    /// The client loads them for each connection, so without this check a bad file is reported as
    /// unreachable brokers.
    pub fn check_files(&self) -> io::Result<()> {
        if !self.tls {
            return Ok(());
        }
        self.tls_client().check_files()
    }

    /// Returns the part of this config that a TLS handshake needs.
    pub(crate) fn tls_client(&self) -> TlsClientConfig {
        TlsClientConfig {
            trusted: self.trusted.clone(),
            own: self.own.clone(),
            any_name: self.any_name,
            any_certificate: self.any_certificate,
        }
    }

    /// Applies a value of `security.protocol`. Returns `None` if it is unknown.
    pub(super) fn set_protocol(&mut self, name: &str) -> Option<()> {
        (self.login, self.tls) = match name.to_ascii_uppercase().as_str() {
            "PLAINTEXT" => (false, false),
            "SSL" => (false, true),
            "SASL_PLAINTEXT" => (true, false),
            "SASL_SSL" => (true, true),
            _ => return None,
        };
        Some(())
    }
}
