//! The file of `-F`: client properties that were written for another program, such as the `client.properties` of Kafka's tools or
//! kcat's configuration. Owns which of them count here; must never know what a verb does with them.

use anyhow::Context;
use clap::ArgMatches;
use klog::client::{ClientConfig, ConfigError};

use crate::exit::Failure;
use crate::output::Talk;
use crate::text::properties::{self, Entry};

/// The property that names brokers.
pub const BROKERS: &str = "bootstrap.servers";

/// librdkafka's names, each with Kafka's.
const ALIASES: [(&str, &str); 7] = [
    ("metadata.broker.list", BROKERS),
    ("compression.codec", "compression.type"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", "delivery.timeout.ms"),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
];

/// These say who the other program is. With them a look at a topic would take records from its group, or put it out of that.
const OF_ITS_OWNER: [&str; 2] = ["group.id", "group.instance.id"];

/// Certificates and keys in the text itself, each with the property that names a file of them. Without the first two others would be
/// trusted than the file says, so they cannot be passed over.
const INLINE: [(&str, &str); 6] = [
    ("ssl.truststore.certificates", "ssl.ca.location"),
    ("ssl.ca.pem", "ssl.ca.location"),
    ("ssl.keystore.certificate.chain", "ssl.certificate.location"),
    ("ssl.certificate.pem", "ssl.certificate.location"),
    ("ssl.keystore.key", "ssl.key.location"),
    ("ssl.key.pem", "ssl.key.location"),
];

/// What counts of one.
#[derive(Debug, Default)]
pub struct ClientFile {
    /// As it was typed.
    pub path: String,
    /// Its [`BROKERS`].
    pub brokers: Option<String>,
    /// The others, by Kafka's names; a client takes them in this order.
    pub properties: Vec<(String, String)>,
}

/// The file that was typed, if any.
pub fn typed(matches: &ArgMatches) -> Option<&str> {
    matches.get_one::<String>("properties").map(String::as_str)
}

impl ClientFile {
    /// Reads the one that was typed, and says what of it does not count. Without one there are no properties.
    pub fn read(matches: &ArgMatches, talk: Talk) -> anyhow::Result<ClientFile> {
        let Some(path) = typed(matches) else { return Ok(ClientFile::default()) };
        let entries = properties::read(path).with_context(|| path.to_owned())?;
        let mut file = ClientFile { path: path.to_owned(), ..ClientFile::default() };
        let (mut probe, mut passed_over) = (ClientConfig::default(), Vec::new());
        for entry in entries {
            let is_named = entry.is_named();
            let Entry { line, key, value } = entry;
            let key = ALIASES.iter().find(|(alias, _)| *alias == key).map_or(key, |(_, name)| (*name).to_owned());
            let place = || format!("{path}, line {line}");
            if let Some((_, instead)) = INLINE.iter().find(|(inline, _)| *inline == key) {
                let failure = Failure::usage(format!("{}: klog does not read {key}", place()));
                return Err(failure.hint(format!("its value in a file of its own, which {instead} names")).into());
            }
            match probe.set(&key, &value) {
                _ if OF_ITS_OWNER.contains(&key.as_str()) => passed_over.push(key),
                Err(ConfigError::Unknown { .. }) => passed_over.push(if is_named { key } else { format!("line {line}") }),
                Err(error @ ConfigError::BadValue { .. }) => return Err(error).with_context(place),
                Ok(()) if key == BROKERS => file.brokers = Some(value),
                Ok(()) => file.properties.push((key, value)),
            }
        }
        if file.brokers.is_none() && file.properties.is_empty() && passed_over.iter().any(|key| !key.contains('.')) {
            let failure = Failure::usage(format!("{path} has no client properties"));
            return Err(failure.hint("they are lines of KEY=VALUE; klog profile properties lists the keys").into());
        }
        if !passed_over.is_empty() {
            talk.note(format!("{path}: not used: {}", passed_over.join(", ")));
        }
        Ok(file)
    }
}
