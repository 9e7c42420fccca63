//! The effective config of a streams group (KIP-1071), and the broker's limits on it.

use std::collections::BTreeSet;

use super::share::{broker_number, group_value, not_allowed};
use super::{ConfigError, Layers, Settings, Value};

const RACK_AWARE_TAGS: &str = "streams.rack.aware.assignment.tags";
/// Each group key `streams.X` that the broker limits, and the keys of its minimum and maximum.
const LIMITED: [(&str, Option<&str>, Option<&str>); 5] = [
    ("heartbeat.interval.ms", Some("min.heartbeat.interval.ms"), Some("max.heartbeat.interval.ms")),
    ("num.standby.replicas", None, Some("max.standby.replicas")),
    ("num.warmup.replicas", None, Some("max.warmup.replicas")),
    ("session.timeout.ms", Some("min.session.timeout.ms"), Some("max.session.timeout.ms")),
    ("task.offset.interval.ms", Some("min.task.offset.interval.ms"), None),
];

/// The configs of one streams group: its overrides `own`, and the broker's defaults.
#[derive(Clone, Copy)]
pub struct StreamsConfig<'a> {
    pub layers: &'a Layers<'a>,
    pub own: &'a Settings,
}

impl StreamsConfig<'_> {
    /// Returns the value of `streams.{suffix}`, clamped to the broker's current limits.
    pub fn number(self, suffix: &str) -> u64 {
        let mut number = self.unlimited(suffix);
        if let Some((_, min, max)) = LIMITED.iter().find(|(limited, ..)| *limited == suffix) {
            number = number.max(min.map_or(0, |name| self.limit(name)));
            number = number.min(max.map_or(u64::MAX, |name| self.limit(name)));
        }
        number
    }

    /// Returns the client tags that each member should set.
    pub fn rack_aware_tags(self) -> Vec<String> {
        match group_value(self.layers, self.own, RACK_AWARE_TAGS) {
            Value::List(tags) => tags,
            other => unreachable!("{other} is not a list"),
        }
    }

    /// Checks the values against the limits and against each other.
    pub fn check(self) -> Result<(), ConfigError> {
        let invalid = |name: &str, allowed| Err(not_allowed(self.layers, self.own, name, allowed));
        for (suffix, min, max) in LIMITED {
            let number = self.unlimited(suffix);
            let (words, limit) = match (min, max) {
                (Some(min), _) if number < self.limit(min) => ("at least", min),
                (_, Some(max)) if number > self.limit(max) => ("no more than", max),
                _ => continue,
            };
            let allowed =
                format!("Value must be {words} {} (group.streams.{limit})", self.limit(limit));
            return invalid(&format!("streams.{suffix}"), allowed);
        }

        let heartbeat_ms = self.number("heartbeat.interval.ms");
        if self.number("session.timeout.ms") <= heartbeat_ms {
            let allowed =
                format!("Value must be more than the heartbeat interval ({heartbeat_ms})");
            return invalid("streams.session.timeout.ms", allowed);
        }

        let tags = self.rack_aware_tags();
        if tags.iter().collect::<BTreeSet<_>>().len() < tags.len() {
            return invalid(RACK_AWARE_TAGS, "Value must not repeat a tag".to_owned());
        }
        Ok(())
    }

    fn unlimited(self, suffix: &str) -> u64 {
        match group_value(self.layers, self.own, &format!("streams.{suffix}")) {
            Value::Number(number) => number.unsigned_abs(),
            other => unreachable!("{other} is not a number"),
        }
    }

    fn limit(self, suffix: &str) -> u64 {
        broker_number(self.layers, &format!("group.streams.{suffix}")).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;

    fn settings(name: &str, value: &str) -> Settings {
        [(name.to_owned(), value.to_owned())].into()
    }

    /// Returns a group's heartbeat interval on a broker that starts with one config.
    fn interval_ms(name: &str, value: &str, own: &Settings) -> Result<u64, String> {
        let set = settings(&format!("group.streams.{name}"), value);
        BrokerConfig::check(&set).map_err(|error| error.to_string())?;
        let none = Settings::new();
        let layers = Layers { node: &none, cluster: &none, fixed: &BrokerConfig::fixed(&set) };
        Ok(StreamsConfig { layers: &layers, own }.number("heartbeat.interval.ms"))
    }

    #[test]
    fn a_broker_config_that_kafka_accepts_starts() {
        let none = Settings::new();
        assert_eq!(interval_ms("max.size", "9", &none), Ok(1_000));
        assert_eq!(interval_ms("heartbeat.interval.ms", "700", &none), Ok(700));
        assert_eq!(interval_ms("min.heartbeat.interval.ms", "100", &none), Ok(1_000));
        assert_eq!(interval_ms("min.heartbeat.interval.ms", "5000", &none), Ok(5_000));
    }

    #[test]
    fn a_default_beyond_its_limit_is_rejected_by_name() {
        let expected = "Invalid value 3 for configuration group.streams.num.standby.replicas: Value \
                        must be no more than 2 (group.streams.max.standby.replicas)";
        let started = interval_ms("num.standby.replicas", "3", &Settings::new());
        assert_eq!(started, Err(expected.to_owned()));
    }

    #[test]
    fn a_stored_value_is_clamped_to_narrower_limits() {
        let own = settings("streams.heartbeat.interval.ms", "15000");
        assert_eq!(interval_ms("max.heartbeat.interval.ms", "6000", &own), Ok(6_000));
    }
}
