//! Converts durations and sizes to the unit that the name of a config states.

use std::time::Duration;

use super::keys::{Scope, key};
use super::value::Kind;
use crate::types::duration::parse_duration;

/// The suffixes of Kafka's duration configs, each with its unit.
const CONFIG_UNITS: [(&str, Duration); 5] = [
    (".ms", Duration::from_millis(1)),
    (".secs", Duration::from_secs(1)),
    (".seconds", Duration::from_secs(1)),
    (".minutes", Duration::from_secs(60)),
    (".hours", Duration::from_secs(3600)),
];

/// The suffixes of the configs that count bytes without saying so.
const BYTE_CONFIGS: [&str; 5] =
    ["batch.size", "buffer.memory", "buffer.size", "request.size", "throttled.rate"];

/// Parses a size with a unit, such as `10GiB` or `1.5MB`. A KB is 1,000 bytes, and a KiB 1,024. So
/// is a Ki, as in Kubernetes.
pub fn parse_size(text: &str) -> Option<u64> {
    let text = without_separators(text);
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = unit.to_ascii_lowercase();
    let (prefix, base) = match unit.strip_suffix("ib").or(unit.strip_suffix('i')) {
        Some(prefix) if !prefix.is_empty() => (prefix, 1024_u128),
        Some(_) | None => (unit.strip_suffix('b')?, 1000),
    };
    let exponent = ["", "k", "m", "g", "t", "p"].iter().position(|name| *name == prefix)? as u32;

    let (whole, fraction) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(base.pow(exponent))? / divisor).ok()
}

/// Removes the underscores of `604_800_000`. If one is not between two digits, all stay.
pub fn without_separators(text: &str) -> String {
    let parts: Vec<&str> = text.split('_').collect();
    let is_digit = |character: char| character.is_ascii_digit();
    let is_grouped =
        parts.windows(2).all(|pair| pair[0].ends_with(is_digit) && pair[1].starts_with(is_digit));
    if is_grouped { parts.concat() } else { text.to_owned() }
}

/// Converts a duration such as `7d`, a size such as `10GiB` or a number such as `604_800_000` to a
/// plain number of the unit in the config's name. Returns `None` for any other value, including a
/// duration that is not a whole number of that unit.
pub fn in_config_unit(key: &str, value: &str) -> Option<String> {
    let is_size = key.contains("byte") || BYTE_CONFIGS.iter().any(|suffix| key.ends_with(suffix));
    let time_unit = CONFIG_UNITS.iter().find(|(suffix, _)| key.ends_with(suffix));
    // A password may look like such a number.
    if value.contains('_')
        && (is_size || time_unit.is_some() || is_integer(key))
        && let Ok(number) = without_separators(value).parse::<i64>()
    {
        return Some(number.to_string());
    }
    if is_size {
        return parse_size(value).map(|bytes| bytes.to_string());
    }
    let (_, unit) = time_unit?;
    if !value.ends_with(char::is_alphabetic) {
        return None;
    }
    let nanos = parse_duration(value)?.as_nanos();
    nanos.is_multiple_of(unit.as_nanos()).then(|| (nanos / unit.as_nanos()).to_string())
}

fn is_integer(name: &str) -> bool {
    let known = [Scope::Topic, Scope::Broker, Scope::Group].map(|scope| key(scope, name));
    known.into_iter().flatten().any(|key| matches!(key.kind, Kind::Short | Kind::Int | Kind::Long))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_needs_a_unit_that_has_one_meaning() {
        for (text, bytes) in [("7B", 7), ("2kB", 2000), ("2 KiB", 2048), ("1.5gib", 3 << 29)] {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["7", "1G", "1i", "1iB", "GiB", "-1MB", "1.2.3MB", "1e3MB", "99999999PB"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
        assert_eq!(in_config_unit("group.max.size", "1kB"), None);
    }

    #[test]
    fn numbers_may_be_written_as_in_kubernetes_and_yaml_1_1() {
        for (key, value, expected) in [
            ("retention.bytes", "1Gi", Some("1073741824")),
            ("retention.bytes", "1_024Ki", Some("1048576")),
            ("retention.bytes", "1_000", Some("1000")),
            ("retention.ms", "604_800_000", Some("604800000")),
            ("flush.messages", "10_000", Some("10000")),
            ("retention.ms", "1__0", None),
            ("retention.ms", "_1", None),
            ("retention.ms", "1_", None),
            ("ssl.key.password", "123_456", None),
            ("broker.rack", "1_2", None),
        ] {
            assert_eq!(in_config_unit(key, value).as_deref(), expected, "{key}={value}");
        }
    }
}
