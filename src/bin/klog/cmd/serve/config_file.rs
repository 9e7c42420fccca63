//! Reads the config file of `klog serve -c`, and reports errors with their line.
//!
//! The file is either Kafka's `server.properties`, or one YAML mapping of long flags and Kafka
//! broker configs.

use std::fmt;
use std::path::Path;

use anyhow::Context as _;
use klog::internal::cluster::containers::image::server_properties::{self, Apply};
use klog::internal::config::properties;
use klog::internal::config::{self, is_text, text, yaml};
use serde::de::{DeserializeSeed, Deserializer, MapAccess, Visitor};

use super::flags::FLAGS;
use crate::error::Failure;

/// Calls `apply` with the name and value of each config, in order. Its errors get the line number.
/// The legacy and vendor keys of a properties file go to `foreign`.
pub fn read(path: &Path, foreign: &mut config::Settings, apply: Apply<'_>) -> anyhow::Result<()> {
    let context = || format!("cannot read {}", path.display());
    if path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("properties")) {
        let entries = properties::read(path).with_context(context)?;
        let flags = [&FLAGS[..], &["secret"]].concat();
        let result = server_properties::apply_file(entries, &flags, foreign, apply);
        return result
            .map_err(|reason| Failure::usage(format!("{}, {reason}", path.display())).into());
    }

    let text = text::read(path).with_context(context)?;
    yaml::read_with(&text, YamlVisitor { apply })
        .map_err(|reason| Failure::usage(format!("{}: {reason}", path.display())).into())
}

struct YamlVisitor<'a> {
    apply: Apply<'a>,
}

impl<'de> DeserializeSeed<'de> for YamlVisitor<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for YamlVisitor<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "a mapping of configs, such as 'listen: 127.0.0.1:9092' (a KEY=VALUE file must be \
             named *.properties)",
        )
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(name) = map.next_key::<String>()? {
            let is_text = is_text(&name) || ["secret", "data"].contains(&name.as_str());
            map.next_value_seed(yaml::Scalar {
                name: &name,
                is_text,
                parse: |value: &str| (self.apply)(&name, value),
            })?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str) -> Result<Vec<(String, String)>, String> {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let path = dir.path().join("klog.yaml");
        std::fs::write(&path, text).expect("writes");
        let mut applied = Vec::new();
        let mut apply = |name: &str, value: &str| {
            if name == "wrong" {
                return Err(format!("'{value}' is wrong"));
            }
            applied.push((name.to_owned(), value.to_owned()));
            Ok(())
        };
        let read = read(&path, &mut config::Settings::new(), &mut apply);
        read.map(|()| applied)
            .map_err(|error| error.to_string().replace(&path.display().to_string(), "klog.yaml"))
    }

    #[test]
    fn configs_are_applied_in_order_as_text() {
        let got = check(
            "# a node\nlisten: 127.0.0.1:0\nnum.partitions: 3\nauto.create.topics.enable: false\n",
        )
        .expect("reads");
        let pairs: Vec<_> =
            got.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        assert_eq!(
            pairs,
            [
                ("listen", "127.0.0.1:0"),
                ("num.partitions", "3"),
                ("auto.create.topics.enable", "false")
            ]
        );
        assert_eq!(check("# nothing yet\n"), Ok(Vec::new()));
    }

    #[test]
    fn errors_name_the_line_and_hide_secrets() {
        for (text, expected) in [
            ("listen: a\n\nwrong: 7\n", "'7' is wrong at line 3"),
            ("a: 1\nb:\n", "b has no value"),
            ("a: 1\na: 2\n", "duplicate key 'a' at line 2"),
            ("a:\n  b: 1\n", "a takes one value"),
            ("- a\n", "a mapping of configs"),
            ("log.segment.bytes: 1e9\nssl.key.password: 2024.10\n", "put it in quotes at line 2"),
            ("secret: -12345678901234567890123456789012\n", "put it in quotes"),
            ("secret: 12345678901234567890123456789012\n", "put it in quotes"),
            (
                "{a.password=s3cret}\n",
                "a.password…: write a colon and a space between key and value at line 1",
            ),
            ("{A_PASSWORD = s3cret}\n", "A_PASSWORD…: write a colon"),
            ("{a.password s3cret}\n", "a.password…: write a colon"),
            ("{a.password !s3cret}\n", "a.password…: write a colon"),
            ("wrong: 3\n  a.password=s3cret\n", "'3 a.password…: write a colon"),
            ("wrong: 3\n  a.password s3cret\n", "'3 a.password…: write a colon"),
            ("# the password has moved\na.password:\n", "a.password has no value"),
            ("my key:\n", "my key has no value"),
            ("secret=s3cret\n", ": found a string, expected a mapping"),
        ] {
            let error = check(text).expect_err(text);
            assert!(error.contains(expected) && !error.contains("s3cret"), "{text:?}: {error}");
            assert!(error.starts_with("klog.yaml: "), "{error}");
        }
    }
}
