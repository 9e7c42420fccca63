//! Translates the variables of the apache/kafka, Confluent and Bitnami images into broker configs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use super::bitnami;
use super::mounts::Mounts;
use crate::cluster::containers::ContainerError;
use crate::config::properties;
use crate::config::{Settings, items, start_key, text};

/// Variables of the JVM and the images' scripts, without `KAFKA_`.
const NOT_CONFIGS: &str = "VERSION HOME DEBUG HOSTNAME ENABLE_KRAFT KRAFT_MODE \
     SKIP_KRAFT_STORAGE_INIT MOUNTED_CONF_DIR VOLUME_DIR CLIENT_LISTENER_NAME \
     CLIENT_SASL_MECHANISM KRAFT_BOOTSTRAP_SCRAM_USERS";
const NOT_CONFIG_PREFIXES: [&str; 3] = ["JMX_", "LOG4J", "TOOLS_"];
/// The variables without the `KAFKA_` prefix that matter.
const UNPREFIXED: [&str; 7] = [
    "CLUSTER_ID",
    "KLOG_DATA",
    "ALLOW_PLAINTEXT_LISTENER",
    "BROKER_ID_COMMAND",
    "HOSTNAME_COMMAND",
    "EXTRA_ARGS",
    "JAVA_TOOL_OPTIONS",
];
/// Where the apache/kafka and Confluent images look for `*_FILENAME` and `*_CREDENTIALS`.
const SECRETS_DIR: &str = "/etc/kafka/secrets";

/// The variables that concern a Kafka container. It has no `Debug`, because values may be secrets.
pub struct Environment {
    variables: BTreeMap<String, OsString>,
    /// The files of the container, if this process runs outside it.
    pub mounts: Option<Mounts>,
}

/// A broker config from the environment.
pub struct Variable {
    pub name: String,
    pub key: String,
    pub value: String,
}

impl Environment {
    /// Empty variables count as unset, as compose files produce them from undefined references. The
    /// exception has a meaning when empty.
    pub fn new(variables: impl Iterator<Item = (OsString, OsString)>) -> Environment {
        let relevant = variables.filter_map(|(name, value)| {
            let name = name.to_string_lossy().into_owned();
            let is_set = !value.is_empty() || name.ends_with("_IDENTIFICATION_ALGORITHM");
            let is_ours = name.starts_with("KAFKA_") || UNPREFIXED.contains(&name.as_str());
            (is_set && is_ours && !is_service_link(&name, &value.to_string_lossy()))
                .then_some((name, value))
        });
        Environment { variables: relevant.collect(), mounts: None }
    }

    /// Reads a text file of the container.
    pub fn read(&self, path: &Path) -> io::Result<String> {
        match &self.mounts {
            Some(mounts) => mounts.read_text(path),
            None => text::read(path),
        }
    }

    /// A file that cannot be inspected must fail when it is read, instead of being skipped.
    fn may_exist(&self, path: &Path) -> bool {
        match &self.mounts {
            Some(mounts) => mounts.may_exist(path),
            None => path.try_exists().unwrap_or(true),
        }
    }

    /// The error omits the path, because a password is easily put in its place.
    fn read_secret(&self, variable: &str, path: &Path) -> Result<String, ContainerError> {
        let text = self.read(path);
        let text = text.map_err(|error| {
            ContainerError::new(format!("cannot read the file that {variable} names: {error}"))
        })?;
        Ok(text.trim_end_matches('\n').to_owned())
    }

    /// Returns the names of the variables that are set.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.variables.keys().map(String::as_str)
    }

    /// Returns a variable, or the contents of the file in `NAME_FILE`.
    pub fn get(&self, name: &str) -> Result<Option<String>, ContainerError> {
        let of_file = format!("{name}_FILE");
        if let Some(path) = self.variables.get(&of_file) {
            return self.read_secret(&of_file, Path::new(path)).map(Some);
        }
        let value = self.variables.get(name).map(|value| value.clone().into_string());
        value.transpose().map_err(|_| ContainerError::new(format!("{name} is not valid UTF-8")))
    }

    /// The warning for a broker that was started without `--env`.
    pub fn unread_warning(&self) -> Option<String> {
        let is_config = |name: &&str| {
            name.starts_with("KAFKA_") && key_of(name).is_some_and(|key| start_key(&key).is_some())
        };
        let names: Vec<&str> = self.names().filter(is_config).collect();
        (!names.is_empty())
            .then(|| format!("these variables are read only with --env: {}", names.join(", ")))
    }

    /// Returns whether a variable is one that only Bitnami's image reads.
    pub fn is_bitnami(&self) -> bool {
        self.names().any(|name| {
            name.starts_with("KAFKA_CFG_")
                || name == "ALLOW_PLAINTEXT_LISTENER"
                || bitnami::is_security_variable(name)
        })
    }

    fn bitnami_volume(&self) -> PathBuf {
        self.variables.get("KAFKA_VOLUME_DIR").map_or("/bitnami/kafka".into(), PathBuf::from)
    }

    /// Finds a file in Bitnami's config directories.
    pub fn bitnami_file(&self, name: &str) -> Option<PathBuf> {
        let mounted = self
            .variables
            .get("KAFKA_MOUNTED_CONF_DIR")
            .map_or(self.bitnami_volume().join("config"), PathBuf::from);
        [mounted.join(name), Path::new("/opt/bitnami/kafka/config").join(name)]
            .into_iter()
            .find(|path| self.may_exist(path))
    }

    /// A `server.properties` that is mounted where one of the images would read it.
    pub fn mounted_config(&self) -> Option<PathBuf> {
        let apache = PathBuf::from("/mnt/shared/config/server.properties");
        if self.may_exist(&apache) { Some(apache) } else { self.bitnami_file("server.properties") }
    }

    /// The data directory if no config sets one.
    pub fn default_data(&self) -> Option<PathBuf> {
        let data = self.bitnami_volume().join("data");
        // A stray KAFKA_CFG_ variable must not move the data off the volume of another image.
        let mount_points = crate::os::sys::mount_points();
        let is_mounted =
            mount_points.iter().any(|point| point.parent().is_some() && data.starts_with(point));
        let has_volume =
            self.is_bitnami() && (is_mounted || self.variables.contains_key("KAFKA_VOLUME_DIR"));
        if has_volume { Some(data) } else { self.variables.get("KLOG_DATA").map(PathBuf::from) }
    }

    /// Returns one variable per config. `from_file` may name listeners that the variables refer to.
    pub fn configs(&self, from_file: &Settings) -> Result<Vec<Variable>, ContainerError> {
        if let Some(name) = self.names().find(|name| name.ends_with("_COMMAND")) {
            return Err(ContainerError::new(format!(
                "{name}: klog does not run commands from the environment"
            ))
            .hint("set the value itself"));
        }

        let listeners = self.listener_names(from_file);
        let mut names: Vec<_> = self
            .names()
            .map(|name| without_file_suffix(name, &listeners))
            .filter_map(|name| Some((name, key_of(name)?)))
            .collect();
        // The last variable for a key wins.
        names.sort_by_key(|(name, key)| (alias_of(key).is_none(), name.starts_with("KAFKA_CFG_")));
        let by_key: BTreeMap<String, &str> = names
            .into_iter()
            .map(|(name, key)| {
                (alias_of(&key).map_or_else(|| with_listener(key, &listeners), str::to_owned), name)
            })
            .collect();

        let mut variables = Vec::new();
        for (key, name) in by_key {
            let raw = self.get(name)?.unwrap_or_default();
            let is_alias = key_of(name).is_some_and(|key| alias_of(&key).is_some());
            let alias_suffix = if is_alias { name.rsplit('_').next() } else { None };
            let value = match alias_suffix {
                Some("FILENAME") => Path::new(SECRETS_DIR).join(raw).display().to_string(),
                Some("CREDENTIALS") => self.read_secret(name, &Path::new(SECRETS_DIR).join(raw))?,
                // Each entry is ID@HOST:PORT:DIRECTORY_ID.
                Some("CONTROLLERS") => Vec::from_iter(
                    items(&raw).map(|all| all.rsplit_once(':').map_or(all, |(voter, _)| voter)),
                )
                .join(","),
                // The images paste values into a properties file.
                _ => properties::parse_value(&raw),
            };
            variables.push(Variable { name: name.to_owned(), key, value });
        }
        Ok(variables)
    }

    /// In lower case, longest first.
    fn listener_names(&self, from_file: &Settings) -> Vec<String> {
        let lists = self
            .variables
            .iter()
            .filter(|(name, _)| name.ends_with("_LISTENERS"))
            .filter_map(|(_, list)| list.to_str());
        let listeners = lists.chain(from_file.get("listeners").map(String::as_str)).flat_map(items);
        let mut names: Vec<String> = listeners
            .filter_map(|listener| Some(listener.split_once("://")?.0.to_ascii_lowercase()))
            .collect();
        names.sort_by_key(|name| Reverse(name.len()));
        names
    }
}

/// Kubernetes and Docker links define these for each service whose name starts with "kafka".
fn is_service_link(name: &str, value: &str) -> bool {
    let is_protocol = |word: &str| {
        ["tcp", "udp", "sctp"].iter().any(|protocol| word.eq_ignore_ascii_case(protocol))
    };
    let words: Vec<&str> = name.split('_').collect();
    words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]))
        || words
            .windows(3)
            .any(|three| matches!(three, ["PORT", _, protocol] if is_protocol(protocol)))
        || (name.ends_with("_PORT")
            && value.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme)))
}

fn without_file_suffix<'a>(name: &'a str, listeners: &[String]) -> &'a str {
    let is_known = |key: String| {
        alias_of(&key).is_some() || start_key(&with_listener(key, listeners)).is_some()
    };
    name.strip_suffix("_FILE").filter(|base| key_of(base).is_some_and(is_known)).unwrap_or(name)
}

/// Returns `None` if the variable is not a broker config.
fn key_of(name: &str) -> Option<String> {
    let rest = name
        .strip_prefix("KAFKA_CFG_")
        .or(name.strip_prefix("KAFKA_"))
        .or((name == "CLUSTER_ID").then_some(name))?;
    let is_other = name.trim_end_matches("_FILE").ends_with("_OPTS")
        || NOT_CONFIGS.split(' ').any(|other| other == rest)
        || NOT_CONFIG_PREFIXES.iter().any(|prefix| rest.starts_with(prefix))
        || bitnami::is_security_variable(name);
    (!is_other).then(|| {
        rest.to_ascii_lowercase()
            .replace('_', ".")
            .replace("...", "-")
            .replace("..", "_")
            .replace("scram.sha.", "scram-sha-")
    })
}

/// The config that an image derives from a variable of its own.
fn alias_of(key: &str) -> Option<&'static str> {
    Some(match key {
        "kraft.cluster.id" => "cluster.id",
        "initial.controllers" => "controller.quorum.voters",
        "ssl.keystore.filename" => "ssl.keystore.location",
        "ssl.keystore.credentials" => "ssl.keystore.password",
        "ssl.key.credentials" => "ssl.key.password",
        "ssl.truststore.filename" => "ssl.truststore.location",
        "ssl.truststore.credentials" => "ssl.truststore.password",
        _ => return None,
    })
}

/// Restores a listener name such as `sasl_ssl`, whose underscore has become a dot.
fn with_listener(key: String, listeners: &[String]) -> String {
    let mut candidates = listeners.iter().filter_map(|name| {
        let rest =
            key.strip_prefix(&format!("listener.name.{}.", name.replace(['_', '-'], ".")))?;
        Some(format!("listener.name.{name}.{rest}"))
    });
    candidates.find(|candidate| start_key(candidate).is_some()).unwrap_or(key)
}
