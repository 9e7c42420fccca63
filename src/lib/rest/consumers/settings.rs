//! The body of a request that creates a consumer instance.

use std::time::Duration;

use serde_json::{Map, Value};

use crate::client::{ClientConfig, Isolation, OffsetReset};
use crate::rest::error::{Code, Result};
use crate::rest::media::Format;

const INVALID_CONFIG: Code = Code(42204);
const NAME_BYTES_MAX: usize = 255;
const IDLE_TIMEOUT_MS_MAX: u64 = 3_600_000;

/// The defaults are those of Confluent's proxy.
pub struct Settings {
    pub name: Option<String>,
    pub format: Format,
    pub auto_commit: bool,
    /// How long a read waits if it names no timeout.
    pub read_timeout: Duration,
    /// A read waits for this many bytes until its timeout.
    pub read_bytes_min: usize,
    /// The instance ends after this time without a request.
    pub idle_timeout: Duration,
}

impl Settings {
    /// Also sets the consumer's properties in `config`. A value may be a string or have its own
    /// type.
    pub fn parse(members: Map<String, Value>, config: &mut ClientConfig) -> Result<Settings> {
        let mut settings = Settings {
            name: None,
            format: Format::Binary,
            auto_commit: !config.read_only,
            read_timeout: Duration::from_secs(1),
            read_bytes_min: 1,
            idle_timeout: Duration::from_secs(300),
        };
        config.consumer.offset_reset = OffsetReset::Latest;
        for (key, value) in members {
            let text = match value {
                Value::Null => continue,
                Value::String(text) => text,
                other => other.to_string(),
            };
            settings.set(&key, &text, config).map_err(|expected| {
                INVALID_CONFIG
                    .with(format!("invalid consumer config {key}={text}: expected {expected}"))
            })?;
        }
        Ok(settings)
    }

    /// The error says what was expected.
    fn set(
        &mut self,
        key: &str,
        text: &str,
        config: &mut ClientConfig,
    ) -> std::result::Result<(), &'static str> {
        let lowercase = text.to_ascii_lowercase();
        match key {
            "name" | "id" => {
                // A client would resolve dots in the instance's URL.
                if !(1..=NAME_BYTES_MAX).contains(&text.len()) || matches!(text, "." | "..") {
                    return Err("1 to 255 bytes, other than '.' and '..'");
                }
                self.name = Some(text.to_owned());
            }
            "format" => {
                self.format =
                    Format::of_name(text).ok_or("binary, json, avro, protobuf or jsonschema")?;
            }
            "auto.offset.reset" => {
                config.consumer.offset_reset = match lowercase.as_str() {
                    "earliest" | "smallest" => OffsetReset::Earliest,
                    "latest" | "largest" => OffsetReset::Latest,
                    "none" => OffsetReset::None,
                    _ => return Err("earliest, latest or none"),
                };
            }
            "isolation.level" => {
                config.consumer.isolation = match lowercase.as_str() {
                    "read_committed" => Isolation::ReadCommitted,
                    "read_uncommitted" => Isolation::ReadUncommitted,
                    _ => return Err("read_committed or read_uncommitted"),
                };
            }
            "auto.commit.enable" | "enable.auto.commit" => {
                self.auto_commit = lowercase.parse().map_err(|_| "true or false")?;
            }
            "fetch.min.bytes" => {
                let bytes: i64 = text.parse().map_err(|_| "a number of bytes")?;
                self.read_bytes_min = usize::try_from(bytes).unwrap_or(0).max(1);
            }
            "consumer.request.timeout.ms" => {
                self.read_timeout =
                    Duration::from_millis(text.parse().map_err(|_| "milliseconds")?);
            }
            "consumer.instance.timeout.ms" => {
                let ms = text.parse().ok().filter(|ms| (1..=IDLE_TIMEOUT_MS_MAX).contains(ms));
                self.idle_timeout = Duration::from_millis(ms.ok_or("1 to 3600000 milliseconds")?);
            }
            _ => {
                return Err(
                    "one of name, format, auto.offset.reset, auto.commit.enable, isolation.level, \
                     fetch.min.bytes, consumer.request.timeout.ms and consumer.instance.timeout.ms",
                );
            }
        }
        Ok(())
    }
}
