//! Decides whether a legacy, vendor or misspelled key in a properties file or the environment can
//! be ignored.

use crate::config::{Scope, keys, start_key};

/// Prefixes of components that klog does not run. Their credentials protect nothing in the broker.
const ABSENT_COMPONENTS: &str = "zookeeper. cruise.control. kafka.rest. password.encoder. \
     delegation.token. remote.log. rsm.config. rlmm.config. schema.registry. producer. consumer.";
/// Confluent's components that are named after security but protect no listener: the audit log, and
/// the stores of the broker's own client of the schema registry.
const CONFLUENT_CLIENTS: &str = "security.event. ssl.key ssl.truststore. ssl.protocol";
/// Client properties that are common in broker configs. `Ignored::into_warnings` compares them with
/// the listeners.
const CLIENT_PROPERTIES: [&str; 3] =
    ["security.protocol", "sasl.mechanism", "sasl.inter.broker.protocol"];
/// A key is about security if one of its words starts with one of these.
const SECURITY_STEMS: &str = "acl auth cert cipher credential encrypt fips jaas jwks jwt kerberos \
     keystore ldap mtls oauth password principal rbac sasl scram secret secur ssl super tls \
     truststore";
/// Keys without such a word that decide who can connect or what clients can do.
const ACCESS_KEYS: &str = "listeners advertised.listeners host.name controller.listener.names \
     inter.broker.listener.name connections.max.reauth.ms max.connections max.connections.per.ip \
     max.connections.per.ip.overrides max.connection.creation.rate controller.quorum.voters \
     delete.topic.enable alter.config.policy.class.name create.topic.policy.class.name \
     client.quota.callback.class";

/// Whether the key belongs to a component that klog does not run.
pub fn is_of_absent_component(key: &str) -> bool {
    let Some(rest) = key.strip_prefix("confluent.") else {
        return ABSENT_COMPONENTS.split(' ').any(|prefix| key.starts_with(prefix));
    };
    // The first word names the component. Later words, as in `tier.s3.ssl.…`, configure only it.
    let component = rest.split('.').next().unwrap_or_default();
    let may_protect_listener = is_about_security(component) || component.starts_with("listener");
    !may_protect_listener || CONFLUENT_CLIENTS.split(' ').any(|prefix| rest.starts_with(prefix))
}

/// Fails if ignoring this unknown key could weaken security or delete records. The message does not repeat the key.
pub fn check(key: &str) -> Result<(), String> {
    if is_of_absent_component(key) || CLIENT_PROPERTIES.contains(&key) {
        return Ok(());
    }
    let is_override = key.starts_with("listener.name.");
    let mut suffixes = key.match_indices('.').map(|(dot, _)| &key[dot + 1..]);
    if is_override && suffixes.any(|suffix| start_key(suffix).is_some_and(|key| key.is_ignored())) {
        return Ok(());
    }
    match intended_key(key) {
        Some(intended) => Err(format!("unknown config (did you mean {intended}?)")),
        None if key.starts_with("listener")
            || key.contains("protocol.map")
            || is_about_security(key) =>
        {
            Err("klog does not implement this config, and ignoring it could weaken security; \
                 correct it or remove it"
                .to_owned())
        }
        None => Ok(()),
    }
}

/// Like [`check`], for an environment variable in a properties file, where it has no effect.
pub fn check_variable(name: &str) -> Result<(), String> {
    let rest = name.strip_prefix("KAFKA_CFG_").or(name.strip_prefix("KAFKA_")).unwrap_or(name);
    let key = rest.to_ascii_lowercase().replace('_', ".");
    let is_meant = start_key(&key).is_some() || CLIENT_PROPERTIES.contains(&key.as_str());
    if is_meant { Err(format!("unknown config (did you mean {key}?)")) } else { check(&key) }
}

fn is_about_security(key: &str) -> bool {
    key.split(['.', '_', '-'])
        .any(|word| SECURITY_STEMS.split(' ').any(|stem| word.starts_with(stem)))
}

fn is_about_retention(key: &str) -> bool {
    key.contains("retention") || key.ends_with("cleanup.policy")
}

/// The security or retention key that differs from `key` only by separators and a typo or two.
fn intended_key(key: &str) -> Option<&'static str> {
    let letters = |key: &str| key.replace(['.', '_', '-'], "");
    let typed = letters(key);
    let candidates: Vec<&str> = keys(Scope::Broker)
        .map(|key| key.name)
        .filter(|name| is_about_security(name) || is_about_retention(name))
        .chain(ACCESS_KEYS.split(' '))
        .collect();
    let candidates = candidates.into_iter();
    // A topic config has no effect here, and no key counts days or seconds.
    let in_logs = key.strip_prefix("log.").unwrap_or(key);
    if let Some(unit) = in_logs.strip_prefix("retention.").filter(|unit| !unit.contains('.')) {
        let exact =
            candidates.clone().find(|name| name.strip_prefix("log.retention.") == Some(unit));
        return exact.or(Some(if unit.starts_with('b') {
            "log.retention.bytes"
        } else {
            "log.retention.hours"
        }));
    }
    if key == "cleanup.policy" {
        return Some("log.cleanup.policy");
    }
    let (distance, name) =
        candidates.map(|name| (strsim::osa_distance(&typed, &letters(name)), name)).min()?;
    (distance <= if typed.len() < 8 { 1 } else { 2 }).then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_and_vendor_keys_are_ignored() {
        let harmless = "zookeeper.ssl.keystore.password \
             confluent.metrics.reporter.sasl.jaas.config confluent.cluster.link.enable \
             max.request.size inter.broker.protocol.version auto.create.topics \
             listener.name.a.num.network.threads";
        for key in harmless.split(' ') {
            assert_eq!(check(key), Ok(()), "{key}");
        }
        for key in [
            "confluent.authorizer.access.rule.providers",
            "ldap.user.search.base",
            "listener.name.a.max.connections",
        ] {
            assert!(check(key).is_err(), "{key}");
        }
    }

    #[test]
    fn variable_in_a_file_is_ignored_unless_it_stands_for_a_config() {
        for name in ["JMX_PORT", "KAFKA_HEAP_OPTS", "KAFKA_JMX_HOSTNAME"] {
            assert_eq!(check_variable(name), Ok(()), "{name}");
        }
        for name in ["KAFKA_LISTENERS", "LOG_DIRS", "SSL_CLIENT_AUHT", "SECURITY_PROTOCOL"] {
            assert!(check_variable(name).is_err(), "{name}");
        }
    }

    #[test]
    fn near_miss_of_a_retention_key_is_an_error() {
        for (key, intended) in [
            ("log.retension.hours", "log.retention.hours"),
            ("log.retention.days", "log.retention.hours"),
            ("retention.ms", "log.retention.ms"),
            ("log.retention.byte", "log.retention.bytes"),
            ("offset.retention.minutes", "offsets.retention.minutes"),
            ("cleanup.policy", "log.cleanup.policy"),
        ] {
            assert_eq!(check(key), Err(format!("unknown config (did you mean {intended}?)")));
        }
    }

    #[test]
    fn no_single_typo_hides_a_security_key() {
        for key in [
            "authorizer.class.name",
            "ssl.client.auth",
            "sasl.enabled.mechanisms",
            "listeners",
            "connections.max.reauth.ms",
        ] {
            for at in 0..key.len() {
                for replacement in ["", "q"] {
                    let typo = format!("{}{replacement}{}", &key[..at], &key[at + 1..]);
                    assert!(check(&typo).is_err_and(|reason| reason.contains(key)), "{typo}");
                }
            }
        }
    }
}
