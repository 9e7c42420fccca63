//! Converts durations to the unit that the name of a config states.

use std::time::Duration;

use crate::types::duration::parse_duration;

/// The suffixes of Kafka's duration configs, each with its unit.
const CONFIG_UNITS: [(&str, Duration); 5] = [
    (".ms", Duration::from_millis(1)),
    (".secs", Duration::from_secs(1)),
    (".seconds", Duration::from_secs(1)),
    (".minutes", Duration::from_secs(60)),
    (".hours", Duration::from_secs(3600)),
];

/// Converts a duration such as `7d` to the unit in the config's name. Returns `None` for any other
/// value, including a duration that is not a whole number of that unit.
pub fn in_config_unit(key: &str, value: &str) -> Option<String> {
    let (_, unit) = CONFIG_UNITS.iter().find(|(suffix, _)| key.ends_with(suffix))?;
    if !value.ends_with(char::is_alphabetic) {
        return None;
    }
    let nanos = parse_duration(value)?.as_nanos();
    nanos.is_multiple_of(unit.as_nanos()).then(|| (nanos / unit.as_nanos()).to_string())
}
