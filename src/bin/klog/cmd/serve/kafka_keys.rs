//! Maps Kafka's configs for the node id, the data directory and the voters to the equivalent flags
//! of `klog serve`.

use klog::internal::config::Settings;

use crate::args::items;

/// Returns the flag for `key`, with its value or the reason why klog does not support the value.
///
/// Returns `None` for other keys, and for an old key whose newer name is in `configs`. Listeners
/// are handled in `tools::admin::listeners`, because their meaning depends on other keys.
pub fn flag_of(
    key: &str,
    value: &str,
    configs: &Settings,
) -> Option<(&'static str, Result<String, String>)> {
    Some(match key {
        "node.id" => ("node-id", Ok(value.to_owned())),
        "broker.id" if value != "-1" && !configs.contains_key("node.id") => {
            ("node-id", Ok(value.to_owned()))
        }
        "log.dirs" => ("data", single_item(value).map(str::to_owned)),
        "log.dir" if !configs.contains_key("log.dirs") => {
            ("data", single_item(value).map(str::to_owned))
        }
        "controller.quorum.voters" if items(value).next().is_some() => {
            ("peers", Ok(value.to_owned()))
        }
        _ => return None,
    })
}

fn single_item(list: &str) -> Result<&str, String> {
    let mut items = items(list);
    match (items.next(), items.next()) {
        (Some(item), None) => Ok(item),
        (_, _) => Err(format!("expected exactly one directory, got '{list}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_map_to_flags() {
        let none = Settings::new();
        let newer =
            Settings::from(["node.id", "log.dirs"].map(|key| (key.to_owned(), String::new())));
        for (key, value, configs, expected) in [
            ("broker.id", "2", &none, "node-id 2"),
            ("broker.id", "2", &newer, "nothing"),
            ("broker.id", "-1", &none, "nothing"),
            ("log.dirs", "/data,", &newer, "data /data"),
            ("log.dirs", "/a,/b", &newer, "rejected"),
            ("log.dirs", "", &newer, "rejected"),
            ("log.dir", "/data", &none, "data /data"),
            ("log.dir", "/data", &newer, "nothing"),
            ("controller.quorum.voters", "1@a:1,2@b:1", &newer, "peers 1@a:1,2@b:1"),
            ("controller.quorum.voters", "", &newer, "nothing"),
            ("num.partitions", "3", &newer, "nothing"),
        ] {
            let actual = match flag_of(key, value, configs) {
                Some((flag, Ok(value))) => format!("{flag} {value}"),
                Some((_, Err(_))) => "rejected".to_owned(),
                None => "nothing".to_owned(),
            };
            assert_eq!(actual, expected, "{key}={value}");
        }
    }
}
