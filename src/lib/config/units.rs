//! Converts durations and sizes to the unit that the name of a config states.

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

/// The suffixes of the configs that count bytes without saying so.
const BYTE_CONFIGS: [&str; 5] =
    ["batch.size", "buffer.memory", "buffer.size", "request.size", "throttled.rate"];

/// Parses a size with a unit, such as `10GiB` or `1.5MB`. A KB is 1,000 bytes, and a KiB 1,024.
pub fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit = unit.to_ascii_lowercase();
    let (prefix, base) = match unit.strip_suffix("ib") {
        Some(prefix) if !prefix.is_empty() => (prefix, 1024_u128),
        Some(_) | None => (unit.strip_suffix('b')?, 1000),
    };
    let exponent = ["", "k", "m", "g", "t", "p"].iter().position(|name| *name == prefix)? as u32;

    let (whole, fraction) = number.trim_end().split_once('.').unwrap_or((number.trim_end(), ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(base.pow(exponent))? / divisor).ok()
}

/// Converts a duration such as `7d` or a size such as `10GiB` to the unit in the config's name.
/// Returns `None` for any other value, including a duration that is not a whole number of that unit.
pub fn in_config_unit(key: &str, value: &str) -> Option<String> {
    if key.contains("byte") || BYTE_CONFIGS.iter().any(|suffix| key.ends_with(suffix)) {
        return parse_size(value).map(|bytes| bytes.to_string());
    }
    let (_, unit) = CONFIG_UNITS.iter().find(|(suffix, _)| key.ends_with(suffix))?;
    if !value.ends_with(char::is_alphabetic) {
        return None;
    }
    let nanos = parse_duration(value)?.as_nanos();
    nanos.is_multiple_of(unit.as_nanos()).then(|| (nanos / unit.as_nanos()).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_needs_a_unit_that_has_one_meaning() {
        for (text, bytes) in [("7B", 7), ("2kB", 2000), ("2 KiB", 2048), ("1.5gib", 3 << 29)] {
            assert_eq!(parse_size(text), Some(bytes), "{text}");
        }
        for text in ["7", "1G", "1iB", "GiB", "-1MB", "1.2.3MB", "1e3MB", "99999999PB"] {
            assert_eq!(parse_size(text), None, "{text}");
        }
        assert_eq!(in_config_unit("group.max.size", "1kB"), None);
    }
}
