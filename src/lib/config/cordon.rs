//! `cordoned.log.dirs` (KIP-1066). A node has one log directory, so any valid entry cordons the
//! whole broker.

use std::path::Path;

use super::{ConfigError, Settings, items, items_of};

/// The name of the config.
pub(crate) const KEY: &str = "cordoned.log.dirs";

/// Returns whether one layer of a broker's configs cordons it, or `None` if the layer does not set
/// the key.
pub(crate) fn is_set_in(settings: &Settings) -> Option<bool> {
    settings.contains_key(KEY).then(|| items_of(settings, KEY).next().is_some())
}

/// Checks that a value is empty, `*` or the broker's own directory. It does not access any other
/// path, which a client may have sent.
pub(crate) fn check(value: &str, log_dir: &Path) -> Result<(), ConfigError> {
    let absolute = std::path::absolute(log_dir).unwrap_or_else(|_| log_dir.to_owned());
    let canonical = log_dir.canonicalize().unwrap_or_else(|_| absolute.clone());
    let is_own = |entry: &str| {
        std::path::absolute(entry).is_ok_and(|entry| entry == absolute || entry == canonical)
    };
    if items(value).eq(["*"]) || items(value).all(is_own) {
        return Ok(());
    }
    let allowed =
        format!("Value must be either * or this broker's log directory, {}", absolute.display());
    Err(ConfigError::NotAllowed { name: KEY, value: value.to_owned(), allowed })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_star_or_the_own_directory_is_valid() {
        for (value, is_valid) in [
            ("", true),
            (" * ", true),
            ("/data/klog", true),
            ("/data/klog/, /data/klog", true),
            ("/data", false),
            ("/data/klog,/other", false),
            ("*,/data/klog", false),
        ] {
            assert_eq!(check(value, Path::new("/data/klog")).is_ok(), is_valid, "{value}");
        }
    }
}
