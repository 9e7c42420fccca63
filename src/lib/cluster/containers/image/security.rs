//! Applies the images' users and certificates, which depend on the protocols of the listeners.
//! Explicit broker configs win over them, but a conflict about which clients to trust is an error.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::bitnami;
use super::environment::Environment;
use super::jaas_file::{self, PLAIN_MODULE};
use crate::broker::ServerConfig;
use crate::broker::config::protocol_map::protocol_of;
use crate::cluster::containers::ContainerError;
use crate::config::{JAAS, Settings, items};

const JVM_OPTIONS: [&str; 3] = ["JAVA_TOOL_OPTIONS", "EXTRA_ARGS", "KAFKA_OPTS"];
const JVM_TLS_RESTRICTIONS: [&str; 4] = [
    "-Djdk.tls.server.",
    "-Djdk.tls.disabledAlgorithms",
    "-Djava.security.properties",
    "-Dcom.sun.net.ssl.checkRevocation=true",
];
const MECHANISMS: &str = "sasl.enabled.mechanisms";

/// Completes the configs of the SASL and TLS listeners. Returns the variables that had no effect.
pub fn apply(
    environment: &Environment,
    config: &mut ServerConfig,
) -> Result<Vec<String>, ContainerError> {
    let mut names: Vec<String> =
        config.listeners().iter().map(|listener| listener.name.to_ascii_lowercase()).collect();
    let protocol = |name: &str| protocol_of(&config.settings, name).to_ascii_uppercase();
    let sasl: Vec<String> =
        names.iter().filter(|name| protocol(name).starts_with("SASL_")).cloned().collect();
    if config.cluster.is_some()
        && let Some(controllers) = config.settings.get("controller.listener.names")
    {
        names.extend(items(controllers).map(str::to_ascii_lowercase));
    }
    names.retain(|name| protocol(name).ends_with("SSL"));

    let mut image = Image { environment, settings: &mut config.settings, used: BTreeSet::new() };
    for listener in &sasl {
        image.configure_sasl(listener)?;
    }
    for listener in &names {
        image.configure_tls(listener)?;
    }

    let unused = environment.names().filter(|name| {
        bitnami::is_security_variable(name) && !image.used.contains(name.trim_end_matches("_FILE"))
    });
    let unused: Vec<String> = unused.map(str::to_owned).collect();
    for name in unused.iter().filter(|name| {
        name.ends_with("_CLIENT_AUTH") && *name != "KAFKA_TLS_CONTROLLER_CLIENT_AUTH"
    }) {
        if environment.get(name)?.is_some_and(|value| value != "none") {
            return Err(ContainerError::new(format!(
                "{name} applies to no listener that uses TLS"
            ))
            .hint("correct it or remove it"));
        }
    }
    Ok(unused)
}

struct Image<'a> {
    environment: &'a Environment,
    settings: &'a mut Settings,
    used: BTreeSet<String>,
}

impl Image<'_> {
    fn variable(&mut self, name: &str) -> Result<Option<String>, ContainerError> {
        self.used.insert(name.trim_end_matches("_FILE").to_owned());
        self.environment.get(name)
    }

    fn read(&self, path: &Path) -> Result<String, ContainerError> {
        let text = self.environment.read(path);
        text.map_err(|error| {
            ContainerError::new(format!("cannot read {}: {error}", path.display()))
        })
    }

    fn jvm_options(&self) -> Result<Vec<String>, ContainerError> {
        let mut all = Vec::new();
        for name in JVM_OPTIONS {
            all.push(self.environment.get(name)?);
        }
        Ok(all
            .iter()
            .flatten()
            .flat_map(|options| options.split_whitespace())
            .map(|option| option.replace(['"', '\''], ""))
            .collect())
    }

    fn config(&self, listener: &str, key: &str) -> Option<&str> {
        self.settings
            .get(&format!("listener.name.{listener}.{key}"))
            .or(self.settings.get(key))
            .map(String::as_str)
    }

    fn set_default(&mut self, listener: &str, key: &str, value: &str) {
        if self.config(listener, key).is_none() {
            self.settings.insert(format!("listener.name.{listener}.{key}"), value.to_owned());
        }
    }

    fn configure_sasl(&mut self, listener: &str) -> Result<(), ContainerError> {
        if self.environment.is_bitnami() {
            self.set_default(listener, MECHANISMS, "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512");
        }
        let mechanisms = self.config(listener, MECHANISMS).unwrap_or_default().to_ascii_uppercase();
        if mechanisms.contains("SCRAM") {
            let is_inter_broker = self
                .config(listener, "sasl.mechanism.inter.broker.protocol")
                .is_some_and(|name| name.contains("SCRAM"));
            let users = self.users(is_inter_broker)?;
            let users: Vec<String> =
                users.iter().map(|(name, password)| format!("{name}={password}")).collect();
            self.settings.entry("sasl.scram.initial.users".to_owned()).or_insert(users.join(" "));
        }

        let key = format!("plain.{JAAS}");
        if mechanisms.contains("PLAIN")
            && self.config(listener, &key).is_none()
            && let Some(module) = self.plain_module(listener)?
        {
            self.set_default(listener, &key, &module);
        }
        Ok(())
    }

    fn plain_module(&mut self, listener: &str) -> Result<Option<String>, ContainerError> {
        let options = self.jvm_options()?;
        let named = options
            .iter()
            .rev()
            .find_map(|option| option.strip_prefix("-Djava.security.auth.login.config="));
        let named = named
            .map(|path| PathBuf::from(path.trim_start_matches('=').trim_start_matches("file:")));
        let path = named.or_else(|| self.environment.bitnami_file("kafka_jaas.conf"));
        if let Some(path) = path {
            let text = self.read(&path)?;
            let module = jaas_file::plain_module(&text, listener);
            return module.map(Some).map_err(|reason| {
                ContainerError::new(format!("invalid JAAS file {}: {reason}", path.display()))
            });
        }

        let is_inter_broker = self
            .config(listener, "inter.broker.listener.name")
            .unwrap_or("INTERNAL")
            .eq_ignore_ascii_case(listener);
        let escape = |text: &str| text.replace('\\', "\\\\").replace('"', "\\\"");
        let users = self.users(is_inter_broker)?;
        let options: String = users
            .iter()
            .map(|(name, password)| format!(" \"user_{}\"=\"{}\"", escape(name), escape(password)))
            .collect();
        Ok((!users.is_empty()).then(|| format!("{PLAIN_MODULE} required{options};")))
    }

    /// Bitnami's users and passwords. Unlike that image, klog has no default password.
    fn users(&mut self, with_inter_broker: bool) -> Result<Vec<(String, String)>, ContainerError> {
        let split = |list: String| {
            Vec::from_iter(list.replace([',', ';'], " ").split_whitespace().map(str::to_owned))
        };
        let passwords = self.variable("KAFKA_CLIENT_PASSWORDS")?;
        let names =
            self.variable("KAFKA_CLIENT_USERS")?.or(passwords.as_ref().map(|_| "user".to_owned()));
        let [names, passwords] = [names, passwords].map(|list| split(list.unwrap_or_default()));
        if names.len() != passwords.len() {
            return Err(ContainerError::new(
                "KAFKA_CLIENT_PASSWORDS must have one password for each user in KAFKA_CLIENT_USERS",
            ));
        }

        let mut users: Vec<_> = names.into_iter().zip(passwords).collect();
        if with_inter_broker && let Some(password) = self.variable("KAFKA_INTER_BROKER_PASSWORD")? {
            if password.contains(char::is_whitespace) {
                return Err(ContainerError::new(
                    "KAFKA_INTER_BROKER_PASSWORD must not contain whitespace",
                ));
            }
            let name = self.variable("KAFKA_INTER_BROKER_USER")?.unwrap_or("user".to_owned());
            // A client user of the same name comes later and wins.
            users.insert(0, (name, password));
        }
        Ok(users)
    }

    fn configure_tls(&mut self, listener: &str) -> Result<(), ContainerError> {
        let options = self.jvm_options()?;
        if let Some(option) = JVM_TLS_RESTRICTIONS
            .iter()
            .find(|prefix| options.iter().any(|option| option.starts_with(**prefix)))
        {
            return Err(ContainerError::new(format!(
                "klog cannot apply the JVM option {option}…, and ignoring it could weaken TLS"
            ))
            .hint("remove it, and restrict TLS with ssl.enabled.protocols and ssl.cipher.suites"));
        }
        if !self.environment.is_bitnami() {
            return Ok(());
        }

        let own_name = format!("KAFKA_TLS_{}_CLIENT_AUTH", listener.to_ascii_uppercase());
        let own = self.variable(&own_name)?;
        if let Some(own) = &own {
            self.settings
                .entry(format!("listener.name.{listener}.ssl.client.auth"))
                .or_insert_with(|| own.clone());
        }

        // The image defaults to mutual TLS, which Kafka does not apply to SASL_SSL listeners.
        let default = if protocol_of(self.settings, listener).eq_ignore_ascii_case("SSL") {
            "required"
        } else {
            "none"
        };
        let client_auth = self.variable("KAFKA_TLS_CLIENT_AUTH")?;
        self.set_default(listener, "ssl.client.auth", client_auth.as_deref().unwrap_or(default));
        let name = if own.is_some() { own_name.as_str() } else { "KAFKA_TLS_CLIENT_AUTH" };
        let effective = self.config(listener, "ssl.client.auth").unwrap_or_default().trim();
        if own.or(client_auth).is_some_and(|value| !value.trim().eq_ignore_ascii_case(effective)) {
            return Err(conflict(name, "ssl.client.auth", listener));
        }

        if let Some(password) = self.variable("KAFKA_CERTIFICATE_PASSWORD")? {
            for key in ["ssl.key.password", "ssl.keystore.password", "ssl.truststore.password"] {
                self.set_default(listener, key, &password);
            }
        }
        self.find_stores(listener)
    }

    fn find_stores(&mut self, listener: &str) -> Result<(), ContainerError> {
        let is_pem =
            self.variable("KAFKA_TLS_TYPE")?.is_some_and(|kind| kind.eq_ignore_ascii_case("PEM"));
        let environment = self.environment;
        let find = |name: &str| environment.bitnami_file(&format!("certs/kafka.{name}"));

        let truststore = self.variable("KAFKA_TLS_TRUSTSTORE_FILE")?.map(PathBuf::from);
        for key in ["ssl.truststore.location", "ssl.truststore.certificates"] {
            if truststore
                .as_deref()
                .zip(self.config(listener, key))
                .is_some_and(|(path, value)| path != Path::new(value))
            {
                return Err(conflict("KAFKA_TLS_TRUSTSTORE_FILE", key, listener));
            }
        }
        if let Some(path) =
            truststore.or_else(|| find(if is_pem { "truststore.pem" } else { "truststore.jks" }))
            && self.config(listener, "ssl.truststore.certificates").is_none()
        {
            self.set_default(listener, "ssl.truststore.location", &path.to_string_lossy());
        }

        if ["ssl.keystore.location", "ssl.keystore.key"]
            .iter()
            .any(|key| self.config(listener, key).is_some())
        {
            return Ok(());
        }
        let require = |name: &str| {
            find(name).ok_or_else(|| {
                ContainerError::new(format!(
                    "listener {} uses TLS but has no keystore",
                    listener.to_ascii_uppercase()
                ))
                .hint(format!(
                    "mount /bitnami/kafka/config/certs/kafka.{name}, or set \
                     KAFKA_CFG_SSL_KEYSTORE_LOCATION"
                ))
            })
        };
        if is_pem {
            let chain = self.read(&require("keystore.pem")?)?;
            self.set_default(listener, "ssl.keystore.certificate.chain", &chain);
            let key = self.read(&require("keystore.key")?)?;
            self.set_default(listener, "ssl.keystore.key", &key);
        } else {
            let keystore = require("keystore.jks")?;
            self.set_default(listener, "ssl.keystore.location", &keystore.to_string_lossy());
        }
        Ok(())
    }
}

fn conflict(variable: &str, key: &str, listener: &str) -> ContainerError {
    ContainerError::new(format!(
        "{variable} conflicts with {key} on listener {}",
        listener.to_ascii_uppercase()
    ))
    .hint("remove one of them")
}
