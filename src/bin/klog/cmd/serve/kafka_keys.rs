//! Kafka's keys for where a node listens, who it is and where its data lies, as the flags of `klog serve` that say the same.
//! Must never know what a flag does.

use klog::config::Settings;

use crate::flags::items;

/// The flag that a key stands for and its value there, or why klog cannot do that. Nothing where the key is a setting like any other, or `set`
/// holds its newer name, which counts. Listeners are not among them: other keys say what they are for (see `toolkit::listeners`).
pub fn flag_of(key: &str, value: &str, set: &Settings) -> Option<(&'static str, Result<String, String>)> {
    Some(match key {
        "node.id" => ("node-id", Ok(value.to_owned())),
        "broker.id" if value != "-1" && !set.contains_key("node.id") => ("node-id", Ok(value.to_owned())),
        "log.dirs" => ("data", only(value).map(str::to_owned)),
        "log.dir" if !set.contains_key("log.dirs") => ("data", only(value).map(str::to_owned)),
        "controller.quorum.voters" if items(value).next().is_some() => ("peers", Ok(value.to_owned())),
        _ => return None,
    })
}

/// The one thing in a list.
fn only(list: &str) -> Result<&str, String> {
    let mut items = items(list);
    match (items.next(), items.next()) {
        (Some(only), None) => Ok(only),
        (_, _) => Err(format!("expected exactly one directory, got '{list}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_flags() {
        let none = Settings::new();
        let newer = Settings::from(["node.id", "log.dirs"].map(|key| (key.to_owned(), String::new())));
        for (key, value, set, expected) in [
            ("broker.id", "2", &none, "node-id 2"),
            ("broker.id", "2", &newer, "nothing"),
            ("broker.id", "-1", &none, "nothing"),
            ("log.dirs", "/data,", &newer, "data /data"),
            ("log.dirs", "/a,/b", &newer, "refused"),
            ("log.dirs", "", &newer, "refused"),
            ("log.dir", "/data", &none, "data /data"),
            ("log.dir", "/data", &newer, "nothing"),
            ("controller.quorum.voters", "1@a:1,2@b:1", &newer, "peers 1@a:1,2@b:1"),
            ("controller.quorum.voters", "", &newer, "nothing"),
            ("num.partitions", "3", &newer, "nothing"),
        ] {
            let got = match flag_of(key, value, set) {
                Some((flag, Ok(value))) => format!("{flag} {value}"),
                Some((_, Err(_))) => "refused".to_owned(),
                None => "nothing".to_owned(),
            };
            assert_eq!(got, expected, "{key}={value}");
        }
    }
}
