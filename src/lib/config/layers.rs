//! Resolves the effective value of a config from its sources, in Kafka's order of precedence
//! (KIP-226).

use super::Settings;
use super::keys::{Key, Scope, key};
use super::value::Value;

/// The source of a config value, in order of precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigLayer {
    /// A topic override.
    Topic,
    /// A group override.
    Group,
    /// A dynamic config of one broker.
    DynamicBroker,
    /// A dynamic cluster-wide default.
    DynamicDefault,
    /// A static config, given at the broker's start.
    Static,
    /// The key's default in [`KEYS`](super::KEYS).
    Default,
}

/// The keys that must be the same on all nodes, so that a dynamic config of a single broker is
/// ignored.
///
/// The controller uses them in elections, and does not read per-broker values. A leader also uses
/// `min.insync.replicas` to advance the high watermark (KIP-966). If its value were lower than the
/// controller's, an elected replica could lack committed records.
pub const OF_ALL_NODES: [&str; 2] = ["min.insync.replicas", "unclean.leader.election.enable"];

/// One candidate for the value of a config. DescribeConfigs calls it a synonym.
///
/// It is a value from one source, either for the key itself or for one of the broker keys in
/// [`Key::synonyms`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The key that was set.
    pub name: &'static str,
    /// The value in that key's unit, or `None` if it is sensitive.
    pub value: Option<String>,
    /// The source of the value.
    pub source: ConfigLayer,
}

/// The effective value of a config and its origin, as DescribeConfigs reports them.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The key.
    pub key: &'static Key,
    /// The effective value, or `None` if it is null or sensitive.
    pub value: Option<String>,
    /// The source of the effective value.
    pub source: ConfigLayer,
    /// All values of the key and its synonyms, in order of precedence.
    pub synonyms: Vec<Setting>,
}

/// A broker's config sources, in order of precedence. They also supply the defaults of topics and
/// groups.
#[derive(Clone, Copy, Debug)]
pub struct Layers<'a> {
    /// The dynamic configs of this broker.
    pub node: &'a Settings,
    /// The dynamic cluster-wide defaults.
    pub cluster: &'a Settings,
    /// The static configs.
    pub fixed: &'a Settings,
}

impl<'a> Layers<'a> {
    /// Returns the values set for a broker key, in order of precedence. Skips invalid values, which
    /// an older klog may have stored.
    fn settings(
        &self,
        key: &'static Key,
    ) -> impl Iterator<Item = (ConfigLayer, &'a str)> + use<'a> {
        let layers = [
            (ConfigLayer::DynamicBroker, self.node),
            (ConfigLayer::DynamicDefault, self.cluster),
            (ConfigLayer::Static, self.fixed),
        ];
        let applies = move |source: &ConfigLayer| match source {
            ConfigLayer::DynamicBroker => !OF_ALL_NODES.contains(&key.name),
            ConfigLayer::DynamicDefault => key.name != super::cordon::KEY,
            ConfigLayer::Topic
            | ConfigLayer::Group
            | ConfigLayer::Static
            | ConfigLayer::Default => true,
        };
        layers
            .into_iter()
            .filter(move |(source, _)| applies(source))
            .filter_map(|(source, settings)| Some((source, set(key, settings)?)))
    }

    /// Returns the effective value of a broker key. `None` is null.
    pub fn broker(&self, key: &'static Key) -> Option<Value> {
        let text = self.settings(key).next().map(|(_, text)| text).or(key.default)?;
        key.check(text).ok()
    }

    /// Returns the effective value of a topic or group key, given that resource's overrides `own`.
    /// `None` is null.
    pub fn own(&self, key: &'static Key, own: &Settings) -> Option<Value> {
        if let Some(text) = set(key, own) {
            return key.check(text).ok();
        }
        let inherited = key.synonyms.iter().find_map(|synonym| {
            let value = self.broker(broker_key(synonym.name))?;
            Some(convert_unit(value, synonym.factor))
        });
        // A broker key may use any negative number for "no limit". Tools write back the values that
        // they read, so the result must be valid for this key. If the number is not, use -1, and if
        // that is not valid either, the key's default.
        let inherited = inherited.and_then(|value| match value {
            Value::Number(..0) if key.rule.check(&value).is_err() => key.check("-1").ok(),
            value => Some(value),
        });
        inherited.or_else(|| key.default.and_then(|text| key.check(text).ok()))
    }

    /// Returns whether a topic's overrides `own`, or a broker config, set the topic key `name`.
    pub(crate) fn is_set(&self, name: &str, own: &Settings) -> bool {
        key(Scope::Topic, name)
            .is_some_and(|key| self.own_entry(key, own).source != ConfigLayer::Default)
    }

    /// Describes a broker key with its source and synonyms.
    pub fn broker_entry(&self, key: &'static Key) -> Entry {
        let synonyms = self.synonyms(key, true);
        Entry::new(key, self.broker(key), synonyms)
    }

    /// Describes a topic or group key with its source and synonyms.
    pub fn own_entry(&self, key: &'static Key, own: &Settings) -> Entry {
        let source =
            if key.scope == Scope::Topic { ConfigLayer::Topic } else { ConfigLayer::Group };
        let set = set(key, own).map(|text| Setting::new(key, text, source));
        // Only the first synonym lists its default. The others, such as the variant in hours,
        // appear only if they are set.
        let inherited = key
            .synonyms
            .iter()
            .enumerate()
            .flat_map(|(i, synonym)| self.synonyms(broker_key(synonym.name), i == 0));
        Entry::new(key, self.own(key, own), set.into_iter().chain(inherited).collect())
    }

    fn synonyms(&self, key: &'static Key, with_default: bool) -> Vec<Setting> {
        let set = self.settings(key).map(|(source, text)| Setting::new(key, text, source));
        let default = if with_default { key.default } else { None };
        let default = default.map(|text| Setting::new(key, text, ConfigLayer::Default));
        set.chain(default).collect()
    }
}

impl Setting {
    fn new(key: &'static Key, text: &str, source: ConfigLayer) -> Setting {
        let value = if key.is_sensitive() { None } else { Some(text.to_owned()) };
        Setting { name: key.name, value, source }
    }
}

impl Entry {
    fn new(key: &'static Key, value: Option<Value>, synonyms: Vec<Setting>) -> Entry {
        let source = synonyms.first().map_or(ConfigLayer::Default, |setting| setting.source);
        let value = if key.is_sensitive() { None } else { value.map(|value| value.to_string()) };
        Entry { key, value, source, synonyms }
    }

    /// Replaces the default of the key `name`, for a default that depends on the cluster.
    pub(crate) fn with_default(mut self, name: &str, default: impl ToString) -> Entry {
        if self.key.name != name {
            return self;
        }
        if self.source == ConfigLayer::Default {
            self.value = Some(default.to_string());
        }
        for synonym in self.synonyms.iter_mut().filter(|it| it.source == ConfigLayer::Default) {
            synonym.value = Some(default.to_string());
        }
        self
    }
}

/// Returns the value of `key` in `settings` if it is present and valid.
fn set<'a>(key: &Key, settings: &'a Settings) -> Option<&'a str> {
    settings.get(key.name).map(String::as_str).filter(|text| key.check(text).is_ok())
}

fn broker_key(name: &str) -> &'static Key {
    key(Scope::Broker, name).expect("a test checks that every synonym is a key of the table")
}

fn convert_unit(value: Value, factor: i64) -> Value {
    match value {
        // A negative value means "forever" in every unit.
        Value::Number(n) if n >= 0 => Value::Number(n.saturating_mul(factor)),
        Value::Number(_)
        | Value::Boolean(_)
        | Value::Fraction(..)
        | Value::Text(_)
        | Value::List(_) => value,
    }
}

#[cfg(test)]
mod tests {
    use super::super::set;
    use super::*;

    fn settings(texts: &[&str]) -> Settings {
        let mut settings = Settings::new();
        for text in texts {
            set(&mut settings, text).unwrap_or_else(|error| panic!("{error}"));
        }
        settings
    }

    /// Checks the effective value, source and synonyms of a topic key.
    fn check(
        name: &str,
        node: &[&str],
        cluster: &[&str],
        fixed: &[&str],
        own: &[(&str, &str)],
        expected: &str,
    ) {
        let node = settings(node);
        let cluster = settings(cluster);
        let fixed = settings(fixed);
        let own =
            own.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let layers = Layers { node: &node, cluster: &cluster, fixed: &fixed };
        let entry = layers.own_entry(key(Scope::Topic, name).expect("a topic's key"), &own);
        let synonyms: Vec<_> = entry
            .synonyms
            .iter()
            .map(|s| format!("{:?} {}={}", s.source, s.name, s.value.as_deref().unwrap_or("null")))
            .collect();
        assert_eq!(
            format!(
                "{} {:?} [{}]",
                entry.value.as_deref().unwrap_or("null"),
                entry.source,
                synonyms.join(", ")
            ),
            expected
        );
    }

    #[test]
    fn highest_precedence_wins() {
        let default = "Default log.segment.bytes=1073741824";
        check("segment.bytes", &[], &[], &[], &[], &format!("1073741824 Default [{default}]"));
        let fixed = &["log.segment.bytes=2000000"];
        check(
            "segment.bytes",
            &[],
            &[],
            fixed,
            &[],
            &format!("2000000 Static [Static log.segment.bytes=2000000, {default}]"),
        );
        let all = "DynamicBroker log.segment.bytes=4000000, DynamicDefault \
             log.segment.bytes=3000000, Static log.segment.bytes=2000000";
        let node = &["log.segment.bytes=4000000"];
        let cluster = &["log.segment.bytes=3000000"];
        check(
            "segment.bytes",
            node,
            cluster,
            fixed,
            &[],
            &format!("4000000 DynamicBroker [{all}, {default}]"),
        );
        let own = &[("segment.bytes", "5000000")];
        check(
            "segment.bytes",
            node,
            cluster,
            fixed,
            own,
            &format!("5000000 Topic [Topic segment.bytes=5000000, {all}, {default}]"),
        );
    }

    #[test]
    fn per_broker_min_insync_replicas_is_ignored() {
        let node = &["min.insync.replicas=1"];
        let cluster = &["min.insync.replicas=2"];
        let shown = "DynamicDefault min.insync.replicas=2, Default min.insync.replicas=1";
        check(
            "min.insync.replicas",
            node,
            cluster,
            &[],
            &[],
            &format!("2 DynamicDefault [{shown}]"),
        );
    }

    #[test]
    fn milliseconds_override_minutes_and_hours() {
        check("retention.ms", &[], &[], &[], &[], "604800000 Default []");
        check(
            "retention.ms",
            &[],
            &[],
            &["log.retention.hours=2"],
            &[],
            "7200000 Static [Static log.retention.hours=2]",
        );
        check(
            "retention.ms",
            &[],
            &[],
            &["log.retention.hours=-1"],
            &[],
            "-1 Static [Static log.retention.hours=-1]",
        );
        let both = &["log.retention.hours=2", "log.retention.minutes=3"];
        let shown = "Static log.retention.minutes=3, Static log.retention.hours=2";
        check("retention.ms", &[], &[], both, &[], &format!("180000 Static [{shown}]"));
        let shown = format!("DynamicDefault log.retention.ms=9, {shown}");
        check(
            "retention.ms",
            &[],
            &["log.retention.ms=9"],
            both,
            &[],
            &format!("9 DynamicDefault [{shown}]"),
        );
    }

    #[test]
    fn inherited_value_is_valid_for_the_topic_key() {
        for (name, fixed, value) in [
            ("retention.ms", "log.retention.ms=-5", "-1"),
            ("retention.bytes", "log.retention.bytes=-5", "-5"),
            ("segment.jitter.ms", "log.roll.jitter.ms=-1", "0"),
            ("flush.ms", "log.flush.interval.ms=-1", "9223372036854775807"),
        ] {
            let none = Settings::new();
            let fixed = settings(&[fixed]);
            let layers = Layers { node: &none, cluster: &none, fixed: &fixed };
            assert_eq!(
                layers
                    .own_entry(key(Scope::Topic, name).expect("a topic's key"), &none)
                    .value
                    .as_deref(),
                Some(value)
            );
        }
    }

    #[test]
    fn effective_values_are_normalized() {
        let own = &[
            ("retention.ms", " 1000 "),
            ("cleanup.policy", "compact, delete"),
            ("preallocate", "TRUE"),
        ];
        check("retention.ms", &[], &[], &[], own, "1000 Topic [Topic retention.ms= 1000 ]");
        let default = "Default log.cleanup.policy=delete";
        check(
            "cleanup.policy",
            &[],
            &[],
            &[],
            own,
            &format!("compact,delete Topic [Topic cleanup.policy=compact, delete, {default}]"),
        );
        check(
            "preallocate",
            &[],
            &[],
            &[],
            own,
            "true Topic [Topic preallocate=TRUE, Default log.preallocate=false]",
        );
    }

    #[test]
    fn secrets_are_never_shown() {
        let fixed = settings(&["ssl.key.password=open sesame"]);
        let none = Settings::new();
        let layers = Layers { node: &none, cluster: &none, fixed: &fixed };
        let entry = layers.broker_entry(key(Scope::Broker, "ssl.key.password").expect("a key"));
        assert_eq!((entry.value, entry.source), (None, ConfigLayer::Static));
        assert!(entry.synonyms.iter().all(|setting| setting.value.is_none()));
    }
}
