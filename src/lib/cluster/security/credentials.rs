//! Generates the certificates, password and client properties of a local cluster. Only the owner
//! can read the files.

use std::fs;
use std::io;
use std::path::PathBuf;

use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};

use super::issuer;
use crate::client::{ClientConfig, LoginMechanism, Password, SecurityConfig, StoreSource};
use crate::cluster::store::home::{io_error_at, random_secret};
use crate::cluster::system::ports::HOST;
use crate::cluster::{ClusterError, ClusterState, Home, Options, Service};

/// The generated super user.
pub const USER: &str = "klog";
pub const BROKER_KEYSTORE: &str = "broker.pem";
pub const JWKS: &str = "jwks.json";
pub const ISSUER_KEY: &str = "issuer-key.pem";
const CA: &str = "ca.pem";
const CA_KEY: &str = "ca-key.pem";
pub const PASSWORD: &str = "password";
/// Client properties for Java and for librdkafka.
const LOCAL_FILES: [&str; 2] = ["java.properties", "librdkafka.properties"];
const EXPOSED_FILES: [&str; 2] = ["java-exposed.properties", "librdkafka-exposed.properties"];
const JAVA_PACKAGE: &str = "org.apache.kafka.common.security";
const CA_YEARS: i32 = 20;
/// The broker certificate is issued again whenever the whole cluster starts.
const BROKER_YEARS: i32 = 2;

impl Home {
    /// Explains why `user` must keep its password, if it is the cluster's generated super user.
    #[doc(hidden)]
    pub fn needs_user(&self, user: &str) -> Option<String> {
        let has_users = self.read().ok()??.options.sasl.is_some();
        (has_users && user == USER).then(|| {
            format!(
                "cannot change or delete user '{USER}': the commands and services of cluster '{}' \
                 sign in as this user, and would be locked out",
                self.name()
            )
        })
    }
}

/// Whether this module writes a file of that name.
pub fn is_generated(name: &str) -> bool {
    [BROKER_KEYSTORE, JWKS, ISSUER_KEY, CA, CA_KEY, PASSWORD]
        .iter()
        .chain(&LOCAL_FILES)
        .chain(&EXPOSED_FILES)
        .any(|own| *own == name)
}

/// Creates the files that nodes need in order to start.
pub fn generate(home: &Home, state: &ClusterState) -> Result<(), ClusterError> {
    let options = &state.options;
    let is_missing = |name| !home.dir().join(name).exists();
    if options.sasl.is_some() && is_missing(PASSWORD) {
        let password = random_secret().map_err(io_error_at(home.dir()))?;
        home.write_private(PASSWORD, &password)?;
    }
    if options.uses_oauth() {
        let key = key_pair(home, ISSUER_KEY)?;
        home.write_private(JWKS, &issuer::key_set(&key).to_string())?;
    }

    let needs_ca = is_missing(CA) || is_missing(CA_KEY);
    if options.tls && (needs_ca || is_missing(BROKER_KEYSTORE) || state.live_ids().is_empty()) {
        let ca_key = key_pair(home, CA_KEY)?;
        let issued = certificates(ca_key, options);
        let (ca, keystore) = issued
            .map_err(io::Error::other)
            .map_err(io_error_at(&home.dir().join(BROKER_KEYSTORE)))?;
        if needs_ca {
            home.write_private(CA, &ca)?;
        }
        home.write_private(BROKER_KEYSTORE, &keystore)?;
    }
    Ok(())
}

/// Reads a P-256 key, or generates it if the file is missing.
pub fn key_pair(home: &Home, name: &str) -> Result<KeyPair, ClusterError> {
    let invalid = |error| {
        io_error_at(&home.dir().join(name))(io::Error::other(format!(
            "{error}; delete the file to generate a new key"
        )))
    };
    if let Some(pem) = home.read_text(name)? {
        return KeyPair::from_pem(&pem).map_err(invalid);
    }
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(invalid)?;
    home.write_private(name, &key.serialize_pem())?;
    Ok(key)
}

/// Returns the CA certificate and the brokers' key store, both as PEM.
fn certificates(ca_key: KeyPair, options: &Options) -> Result<(String, String), rcgen::Error> {
    // Backdated for clients whose clock is behind.
    let start = (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24))
        .to_zoned_datetime(jiff::tz::TimeZone::UTC);
    let date = |years| {
        rcgen::date_time_ymd(i32::from(start.year()) + years, start.month().unsigned_abs(), 1)
    };
    let params = |name: &str, hosts: Vec<String>, years| {
        let mut params = CertificateParams::new(hosts)?;
        params.distinguished_name.push(DnType::CommonName, name);
        params.not_before = date(0);
        params.not_after = date(years);
        Ok::<_, rcgen::Error>(params)
    };

    let mut ca = params("klog local cluster CA", Vec::new(), CA_YEARS)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign];

    let hosts = ["localhost".to_owned(), HOST.to_string(), "::1".to_owned()]
        .into_iter()
        .chain(options.expose.clone())
        .chain(options.expose_on.filter(|ip| !ip.is_unspecified()).map(|ip| ip.to_string()))
        .collect();
    let mut broker = params("klog broker", hosts, BROKER_YEARS)?;
    broker.use_authority_key_identifier_extension = true;
    broker.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    broker.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];

    let ca_pem = ca.self_signed(&ca_key)?.pem();
    let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok((ca_pem, key.serialize_pem() + &broker.signed_by(&key, &Issuer::new(ca, ca_key))?.pem()))
}

impl ClusterState {
    fn path(&self, name: &str) -> PathBuf {
        self.dir().map(|dir| dir.join(name)).unwrap_or_default()
    }

    /// Returns the path of the CA certificate, if the cluster uses TLS.
    pub fn ca_file(&self) -> Option<String> {
        self.options.tls.then(|| self.path(CA).display().to_string())
    }

    /// Returns the TLS and SASL config with which a client connects as the generated super user.
    pub fn security(&self) -> SecurityConfig {
        let mut security = SecurityConfig { tls: self.options.tls, ..SecurityConfig::default() };
        security.trusted.source = self.ca_file().map(StoreSource::File);
        if let Some(mechanism) = self.options.password_mechanism() {
            security.login = true;
            security.mechanism = LoginMechanism::of_name(mechanism);
            security.username = USER.to_owned();
            // Without the file, authentication fails until the next start of a node sets a new
            // password.
            let password = fs::read_to_string(self.path(PASSWORD)).unwrap_or_default();
            security.password = Password::new(password.trim());
        }
        security
    }

    /// Returns a client config for `brokers`, which must be nodes of this cluster.
    pub fn client_config(&self, brokers: &str) -> ClientConfig {
        let mut config = ClientConfig::new(brokers);
        config.security = self.security();
        config
    }

    /// Returns the paths of the client properties for Java and for librdkafka. A cluster without
    /// options has none.
    pub fn client_files(&self) -> Option<[PathBuf; 2]> {
        (self.options != Options::default()).then(|| LOCAL_FILES.map(|name| self.path(name)))
    }
}

/// Updates the client properties after a change of addresses or options.
pub fn write_client_files(home: &Home, state: &ClusterState) -> Result<(), ClusterError> {
    if !home.has_options() {
        return Ok(());
    }
    let local = state.client_files().map(|_| state.brokers());
    for (names, brokers, host) in [
        (LOCAL_FILES, local, None),
        (EXPOSED_FILES, state.exposed_brokers(), state.options.expose.as_deref()),
    ] {
        let Some(brokers) = brokers else {
            for name in names {
                home.remove_file(name)?;
            }
            continue;
        };
        let texts =
            client_properties(state, &brokers, &|service| home.saved_service_url(service, host));
        for (name, text) in names.into_iter().zip(texts) {
            home.write_private(name, &text)?;
        }
    }
    Ok(())
}

/// Returns the client properties for Java and for librdkafka.
fn client_properties(
    state: &ClusterState,
    brokers: &str,
    url_of: &dyn Fn(Service) -> Option<String>,
) -> [String; 2] {
    let options = &state.options;
    let security = state.security();
    let mut properties = ClientProperties {
        ca: state.path(CA).display().to_string(),
        password: security.password.reveal(),
        common: format!("bootstrap.servers={brokers}\nsecurity.protocol={}\n", options.protocol()),
        java: String::new(),
        librdkafka: String::new(),
    };

    if options.tls {
        properties.add_tls();
    }
    if let Some(mechanism) = &options.sasl {
        properties.common += &format!("sasl.mechanism={mechanism}\n");
        if options.uses_oauth() {
            properties.add_oauth(&url_of(Service::Issuer).unwrap_or_default());
        } else {
            properties.add_password(mechanism);
        }
    }
    if options.services.contains_key(&Service::Registry)
        && let Some(url) = url_of(Service::Registry)
    {
        properties.add_registry(&url, security.login);
    }

    let ClientProperties { common, java, librdkafka, .. } = properties;
    [java, librdkafka].map(|specific| format!("{common}{specific}"))
}

/// The text of both properties files, while it is built.
struct ClientProperties<'a> {
    /// The path of the CA certificate.
    ca: String,
    password: &'a str,
    /// The lines with which both files start.
    common: String,
    java: String,
    librdkafka: String,
}

impl ClientProperties<'_> {
    fn add_tls(&mut self) {
        self.add_java_truststore("");
        self.librdkafka += &format!("ssl.ca.location={}\n", self.ca);
    }

    fn add_java_truststore(&mut self, prefix: &str) {
        let ca = java_escaped(&self.ca);
        self.java +=
            &format!("{prefix}ssl.truststore.type=PEM\n{prefix}ssl.truststore.location={ca}\n");
    }

    /// Adds the credentials for PLAIN or SCRAM.
    fn add_password(&mut self, mechanism: &str) {
        let password = self.password;
        let module = if mechanism == "PLAIN" { "plain.Plain" } else { "scram.Scram" };
        self.add_jaas_config(module, &format!("username=\"{USER}\" password=\"{password}\""));
        self.librdkafka += &format!("sasl.username={USER}\nsasl.password={password}\n");
    }

    /// Adds the client credentials for the token endpoint at `url`.
    fn add_oauth(&mut self, url: &str) {
        let password = self.password;
        self.common += &format!("sasl.oauthbearer.token.endpoint.url={url}\n");

        let mut jaas_options = format!("clientId=\"{USER}\" clientSecret=\"{password}\"");
        if url.starts_with("https:") {
            // The path is escaped twice: as a JAAS string, and then as a property.
            let quoted = self.ca.replace('\\', "\\\\").replace('"', "\\\"");
            jaas_options += &format!(
                " ssl.truststore.type=\"PEM\" ssl.truststore.location=\"{}\"",
                java_escaped(&quoted)
            );
            self.librdkafka += &format!("https.ca.location={}\n", self.ca);
        }

        self.java += &format!(
            "sasl.login.callback.handler.class=\
             {JAVA_PACKAGE}.oauthbearer.OAuthBearerLoginCallbackHandler\n"
        );
        // The default validator of Kafka 4.3 needs jose4j, which kafka-clients does not bring.
        self.java += &format!(
            "sasl.oauthbearer.jwt.validator.class={JAVA_PACKAGE}.oauthbearer.ClientJwtValidator\n"
        );
        self.add_jaas_config("oauthbearer.OAuthBearer", &jaas_options);

        self.librdkafka += "sasl.oauthbearer.method=oidc\n";
        self.librdkafka += &format!(
            "sasl.oauthbearer.client.id={USER}\nsasl.oauthbearer.client.secret={password}\n"
        );
    }

    fn add_jaas_config(&mut self, module: &str, options: &str) {
        self.java +=
            &format!("sasl.jaas.config={JAVA_PACKAGE}.{module}LoginModule required {options};\n");
    }

    /// Adds the schema registry for Java only. librdkafka rejects properties that it does not know.
    fn add_registry(&mut self, url: &str, uses_sasl: bool) {
        self.java += &format!("schema.registry.url={url}\n");
        if url.starts_with("https:") {
            self.add_java_truststore("schema.registry.");
        }
        if uses_sasl {
            self.java += "basic.auth.credentials.source=USER_INFO\n";
            self.java += &format!("basic.auth.user.info={USER}:{}\n", self.password);
        }
    }
}

/// Java reads properties as Latin-1 with backslash escapes.
fn java_escaped(text: &str) -> String {
    let escaped = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\\' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    text.encode_utf16().map(escaped).collect()
}
