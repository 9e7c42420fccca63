//! The effective config of a share group (KIP-932) and of its dead-letter topic (KIP-1191), and the
//! broker's limits on it.

use super::{ConfigError, Layers, Scope, Settings, Value, key};
use crate::types::TopicName;

/// The topic config that lets share groups write dead letters to a topic.
pub const DEAD_LETTERS_ENABLE: &str = "errors.deadletterqueue.group.enable";
/// The group config that names its dead-letter topic.
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const OFFSET_RESET: &str = "share.auto.offset.reset";
/// The group keys `share.X` that `group.share.min.X` and `group.share.max.X` limit.
const LIMITED: [&str; 5] = [
    "delivery.count.limit",
    "heartbeat.interval.ms",
    "partition.max.record.locks",
    "record.lock.duration.ms",
    "session.timeout.ms",
];

/// The offset at which a share group starts in a partition for which it has no state
/// (`share.auto.offset.reset`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    Earliest,
    Latest,
    /// At the first record that is at most this many milliseconds old.
    ByDuration(i64),
}

/// The config of one share group.
#[derive(Clone, Copy, Debug)]
pub struct ShareConfig {
    pub offset_reset: OffsetReset,
    pub is_read_committed: bool,
    pub may_renew: bool,
    pub has_dead_letter_topic: bool,
    pub lock_ms: u32,
    pub deliveries_max: i16,
    /// The size of a share-partition's in-flight window, in offsets.
    pub locks_max: u32,
    pub session_timeout_ms: u32,
    pub heartbeat_interval_ms: u32,
    pub members_max: u32,
    /// The limit for all groups on one broker.
    pub sessions_max: u32,
}

/// Where and how a share group writes its dead letters.
pub struct DeadLetterConfig {
    pub topic: String,
    /// Whether a dead letter has the key and value of its record.
    pub copies_records: bool,
    /// The broker's required start of `topic`.
    pub prefix: String,
    /// Whether the broker creates `topic` if it is missing.
    pub may_create: bool,
}

impl DeadLetterConfig {
    /// Reads the config of a group with the overrides `own`. Returns `None` if the group has no
    /// dead-letter topic.
    pub fn read(layers: &Layers<'_>, own: &Settings) -> Option<DeadLetterConfig> {
        Some(DeadLetterConfig {
            topic: dead_letter_topic(layers, own)?,
            copies_records: group_value(layers, own, "errors.deadletterqueue.copy.record.enable")
                == Value::Boolean(true),
            prefix: broker_value(layers, "errors.deadletterqueue.topic.name.prefix").to_string(),
            may_create: broker_value(layers, "errors.deadletterqueue.auto.create.topics.enable")
                == Value::Boolean(true),
        })
    }

    /// Returns whether a topic with the overrides `own` accepts dead letters.
    pub fn is_enabled_on(layers: &Layers<'_>, own: &Settings) -> bool {
        key(Scope::Topic, DEAD_LETTERS_ENABLE).and_then(|key| layers.own(key, own))
            == Some(Value::Boolean(true))
    }
}

impl ShareConfig {
    /// Reads the config of a group with the overrides `own`. Overrides are clamped to the broker's
    /// current limits.
    pub fn read(layers: &Layers<'_>, own: &Settings) -> ShareConfig {
        let text = |name| group_value(layers, own, name).to_string();
        let limited = |suffix| {
            let (min, max) = limits(layers, suffix);
            number(group_value(layers, own, &format!("share.{suffix}"))).max(min).min(max)
        };
        ShareConfig {
            offset_reset: OffsetReset::parse(&text(OFFSET_RESET)).unwrap_or(OffsetReset::Latest),
            is_read_committed: text("share.isolation.level") == "read_committed",
            may_renew: text("share.renew.acknowledge.enable") == "true",
            has_dead_letter_topic: dead_letter_topic(layers, own).is_some(),
            lock_ms: limited("record.lock.duration.ms"),
            deliveries_max: i16::try_from(limited("delivery.count.limit")).unwrap_or(i16::MAX),
            locks_max: limited("partition.max.record.locks"),
            session_timeout_ms: limited("session.timeout.ms"),
            heartbeat_interval_ms: limited("heartbeat.interval.ms"),
            members_max: broker_number(layers, "group.share.max.size"),
            sessions_max: broker_number(layers, "group.share.max.share.sessions"),
        }
    }

    /// Checks a group's overrides, and the broker's defaults for all other keys, against the limits
    /// and against each other.
    pub fn check(layers: &Layers<'_>, own: &Settings) -> Result<(), ConfigError> {
        let invalid = |name: &str, allowed| Err(not_allowed(layers, own, name, allowed));

        if OffsetReset::parse(&group_value(layers, own, OFFSET_RESET).to_string()).is_none() {
            return invalid(
                OFFSET_RESET,
                "Value must be earliest, latest, or an ISO 8601 duration as in by_duration:PT1H"
                    .to_owned(),
            );
        }
        // As in Kafka, the prefix and the topic's own config are checked when a dead letter is
        // written, because they can change.
        if let Some(topic) = dead_letter_topic(layers, own) {
            if topic.starts_with("__") {
                return invalid(DEAD_LETTER_TOPIC, "Value must not start with '__'".to_owned());
            }
            if let Err(error) = TopicName::new(&topic) {
                return invalid(DEAD_LETTER_TOPIC, error.to_string());
            }
        }

        for suffix in LIMITED {
            let name = format!("share.{suffix}");
            let (min, max) = limits(layers, suffix);
            if !(min..=max).contains(&number(group_value(layers, own, &name))) {
                return invalid(
                    &name,
                    format!(
                        "Value must be from {min} (group.share.min.{suffix}) to {max} \
                         (group.share.max.{suffix})"
                    ),
                );
            }
        }

        let ShareConfig { session_timeout_ms, heartbeat_interval_ms, .. } =
            ShareConfig::read(layers, own);
        if session_timeout_ms <= heartbeat_interval_ms {
            return invalid(
                "share.session.timeout.ms",
                format!("Value must be more than the heartbeat interval ({heartbeat_interval_ms})"),
            );
        }
        Ok(())
    }
}

#[cfg(test)]
impl Default for ShareConfig {
    fn default() -> ShareConfig {
        let none = Settings::new();
        ShareConfig::read(&Layers { node: &none, cluster: &none, fixed: &none }, &none)
    }
}

impl OffsetReset {
    fn parse(text: &str) -> Option<OffsetReset> {
        match text {
            "earliest" => Some(OffsetReset::Earliest),
            "latest" => Some(OffsetReset::Latest),
            _ => duration_ms(&text.strip_prefix("by_duration:")?.to_ascii_uppercase())
                .map(OffsetReset::ByDuration),
        }
    }
}

/// Parses `PnDTnHnMn.nS`. Each part is optional, but there must be one.
fn duration_ms(text: &str) -> Option<i64> {
    let text = text.strip_prefix('P').filter(|rest| !rest.is_empty() && !rest.ends_with('T'))?;
    let (date, time) = text.split_once('T').unwrap_or((text, ""));
    let mut total_ms = 0.0;
    for (mut rest, units) in
        [(date, &[('D', 86_400e3)][..]), (time, &[('H', 3_600e3), ('M', 60e3), ('S', 1e3)])]
    {
        for &(unit, ms) in units {
            let Some((digits, after)) = rest.split_once(unit) else { continue };
            let is_plain = digits.chars().all(|c| c.is_ascii_digit() || (c == '.' && unit == 'S'));
            if !is_plain {
                return None;
            }
            total_ms += digits.parse::<f64>().ok()? * ms;
            rest = after;
        }
        if !rest.is_empty() {
            return None;
        }
    }
    Some(total_ms as i64)
}

fn limits(layers: &Layers<'_>, suffix: &str) -> (u32, u32) {
    ["min", "max"]
        .map(|bound| broker_number(layers, &format!("group.share.{bound}.{suffix}")))
        .into()
}

/// Rejects the effective value of a group key, under the name of the broker key if it is a default.
pub(super) fn not_allowed(
    layers: &Layers<'_>,
    own: &Settings,
    name: &str,
    allowed: String,
) -> ConfigError {
    let key = key(Scope::Group, name).expect("the key is in the table");
    let source = match key.synonyms.first() {
        Some(default) if !own.contains_key(name) => default.name,
        Some(_) | None => key.name,
    };
    let value = group_value(layers, own, name).to_string();
    ConfigError::NotAllowed { name: source, value, allowed }
}

pub(super) fn group_value(layers: &Layers<'_>, own: &Settings, name: &str) -> Value {
    key(Scope::Group, name).and_then(|key| layers.own(key, own)).expect("the key has a default")
}

fn dead_letter_topic(layers: &Layers<'_>, own: &Settings) -> Option<String> {
    Some(group_value(layers, own, DEAD_LETTER_TOPIC).to_string()).filter(|name| !name.is_empty())
}

fn broker_value(layers: &Layers<'_>, name: &str) -> Value {
    key(Scope::Broker, name).and_then(|key| layers.broker(key)).expect("the key has a default")
}

pub(super) fn broker_number(layers: &Layers<'_>, name: &str) -> u32 {
    number(broker_value(layers, name))
}

fn number(value: Value) -> u32 {
    let Value::Number(number) = value else { unreachable!("{value} is not a number") };
    u32::try_from(number).expect("the table allows only positive ints")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations() {
        assert_eq!(
            ["P1DT2H3M4.5S", "PT0S", "P2D"].map(duration_ms),
            [Some(93_784_500), Some(0), Some(172_800_000)]
        );
        for text in ["", "P", "P1DT", "P1M", "PT1", "PT-1S", "PT1.5H", "PT1S1H", "PTINFS"] {
            assert_eq!(duration_ms(text), None, "{text}");
        }
    }
}
