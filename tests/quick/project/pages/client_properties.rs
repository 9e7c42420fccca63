//! Generates the table of `docs/reference/client-properties.md` from the properties and the default
//! client config.

use std::time::Duration;

use klog::client::{ClientConfig, PROPERTIES};
use klog::internal::registry::RegistryProperty;

use super::markdown::{check_generated, code, escape, heading, row};

/// The limits that no user meets. An error names them.
const UNSTATED_LIMITS: [&str; 3] =
    [", 0 to 4294967295", ", 1 to 2147483647", " of up to 32767 bytes"];

#[test]
fn client_property_reference_is_up_to_date() {
    let client = PROPERTIES.iter().map(|property| (property.key.to_owned(), property.expects));
    let registry = RegistryProperty::all().map(|property| (property.key, property.expects));
    let mut properties: Vec<_> = client.chain(registry).collect();
    properties.sort();

    let mut table = heading("All properties", &["Property", "Values", "Default"]);
    for (key, expects) in &properties {
        // The page says that the registry has the client's TLS properties, with a prefix.
        if is_tls(key) {
            let twin = format!("schema.registry.{key}");
            assert!(properties.iter().any(|(key, _)| *key == twin), "{twin} is missing");
        }
        if key.strip_prefix("schema.registry.").is_some_and(is_tls) {
            continue;
        }
        let values = UNSTATED_LIMITS.iter().find_map(|limit| expects.strip_suffix(limit));
        let values = escape(values.unwrap_or(expects));
        table.push_str(&row(&[code(key), values, default_cell(key, expects)]));
    }
    check_generated("docs/reference/client-properties.md", &table);
}

/// Proves that `default_value` reads the right field, and spells each enum's default correctly.
#[test]
fn setting_a_documented_default_changes_nothing() {
    let default = ClientConfig::default();
    for property in PROPERTIES {
        let Some(value) = default_value(property.key) else { continue };
        let mut config = default.clone();
        config.set(property.key, &value).unwrap();
        // Any explicit `default.api.timeout.ms` also sets this field, as the page says.
        config.leader_timeout = default.leader_timeout;
        assert_eq!(config, default, "{}={value}", property.key);
    }
}

fn is_tls(key: &str) -> bool {
    ["ssl.", "https.", "enable.ssl."].iter().any(|prefix| key.starts_with(prefix))
}

fn default_cell(key: &str, expects: &str) -> String {
    if key == "linger.ms" {
        return "5 to 100, rising with the number of active partitions".to_owned();
    }
    match default_value(key) {
        Some(value) => code(&value),
        None => {
            let needs_default =
                ["milliseconds", "bytes", "true"].iter().any(|kind| expects.starts_with(kind));
            assert!(!needs_default, "add {key} to default_value");
            String::new()
        }
    }
}

/// The default of a property as `-X` takes it, or `None` if it is unset.
fn default_value(key: &str) -> Option<String> {
    let client = ClientConfig::default();
    let ClientConfig { producer, consumer, security, .. } = &client;
    let ms = |duration: Duration| duration.as_millis().to_string();
    Some(match key {
        "acks" => "all".to_owned(),
        "allow.auto.create.topics" => client.allow_auto_create.to_string(),
        "auto.commit.interval.ms" => ms(consumer.auto_commit_interval),
        "auto.offset.reset" => "earliest".to_owned(),
        "batch.size" => producer.batch_bytes.to_string(),
        "bootstrap.servers" => client.bootstrap_servers.join(","),
        "buffer.memory" => producer.buffer_bytes.to_string(),
        "check.crcs" => consumer.check_crcs.to_string(),
        "client.id" => client.client_id.clone(),
        "compression.type" => "none".to_owned(),
        "default.api.timeout.ms" => ms(client.api_timeout),
        "delivery.timeout.ms" => ms(producer.delivery_timeout),
        "enable.auto.commit" => consumer.auto_commit.to_string(),
        "enable.idempotence" => producer.idempotence.to_string(),
        "enable.ssl.certificate.verification" => (!security.any_certificate).to_string(),
        "fetch.max.bytes" => consumer.fetch_bytes_max.to_string(),
        "fetch.max.wait.ms" => ms(consumer.fetch_wait_max),
        "fetch.min.bytes" => consumer.fetch_bytes_min.to_string(),
        "group.protocol" => "classic".to_owned(),
        "heartbeat.interval.ms" => ms(consumer.heartbeat_interval),
        "isolation.level" => "read_committed".to_owned(),
        "max.in.flight.requests.per.connection" => producer.in_flight_max.to_string(),
        "max.partition.fetch.bytes" => consumer.partition_bytes_max.to_string(),
        "max.poll.interval.ms" => ms(consumer.poll_interval_max),
        "max.request.size" => producer.request_bytes_max.to_string(),
        "metadata.max.age.ms" => ms(client.metadata_age_max),
        "partition.assignment.strategy" => "range,cooperative-sticky".to_owned(),
        "partitioner" => "murmur2".to_owned(),
        "partitioner.adaptive.partitioning.enable" => producer.adaptive.to_string(),
        "queued.max.messages.kbytes" => (consumer.queued_bytes_max / 1024).to_string(),
        "reconnect.backoff.max.ms" => ms(client.reconnect_backoff_max),
        "reconnect.backoff.ms" => ms(client.reconnect_backoff),
        "request.timeout.ms" => ms(client.request_timeout),
        "retries" => producer.retries.to_string(),
        "retry.backoff.max.ms" => ms(client.retry_backoff_max),
        "retry.backoff.ms" => ms(client.retry_backoff),
        "sasl.oauthbearer.header.urlencode" => security.oauth.is_url_encoded.to_string(),
        "security.protocol" => "PLAINTEXT".to_owned(),
        "session.timeout.ms" => ms(consumer.session_timeout),
        "socket.connection.setup.timeout.ms" => ms(client.connect_timeout),
        "socket.keepalive.enable" => client.keeps_alive.to_string(),
        "ssl.endpoint.identification.algorithm" => "https".to_owned(),
        "transaction.timeout.ms" => ms(producer.transaction_timeout),
        "address.map.sni" => "false".to_owned(),
        "sasl.command.timeout.ms" => "30000".to_owned(),
        _ => return None,
    })
}
