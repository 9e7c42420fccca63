//! The deserializers that a URL selects for keys and values.

use crate::console::command::CommandLine;
use crate::console::error::{PageError, Result};
use crate::console::payload::Style;
use crate::console::request::PageRequest;
use crate::registry::serdes::Decoding;

/// The parameters that select formats. `raw` changes the default of both.
pub const FORMAT_PARAMS: &[&str] = &["key_format", "value_format", "raw"];
/// The names and labels. `text` and `hex` display the stored bytes, and the others are
/// deserializers of `klog consume -s`.
pub const FORMATS: &[(&str, &str)] = &[
    ("auto", "Auto"),
    ("raw", "Raw"),
    ("text", "Text"),
    ("hex", "Hex"),
    ("avro", "Avro"),
    ("protobuf", "Protobuf"),
    ("json-schema", "JSON Schema"),
    ("int16", "Int16"),
    ("int32", "Int32"),
    ("int64", "Int64"),
    ("float", "Float"),
    ("double", "Double"),
    ("uuid", "UUID"),
];

/// The names of the formats of the key and the value.
#[derive(Clone, Copy, PartialEq)]
pub struct Formats(pub [&'static str; 2]);

impl Formats {
    pub const AUTO: Formats = Formats(["auto"; 2]);

    pub(in crate::console) fn parse(request: &PageRequest) -> Result<Formats> {
        let format = |param| match request.text(param) {
            "" => Ok(if request.has("raw") { "raw" } else { "auto" }),
            given => {
                FORMATS.iter().map(|(name, _)| *name).find(|name| *name == given).ok_or_else(|| {
                    PageError::invalid(format!(
                        "unknown format '{given}': select one from the list"
                    ))
                })
            }
        };
        Ok(Formats([format("key_format")?, format("value_format")?]))
    }

    pub fn decodings(self) -> [Decoding; 2] {
        self.0.map(|name| Decoding::parse(name).unwrap_or(Decoding::Raw))
    }

    pub(in crate::console) fn styles(self) -> [Style; 2] {
        self.0.map(|name| match name {
            "text" => Style::Text,
            "hex" => Style::Hex,
            _ => Style::Detect,
        })
    }

    /// Adds the flags with which `klog consume` decodes records as the page does.
    pub(in crate::console) fn add_flags(
        self,
        request: &PageRequest,
        command: CommandLine,
    ) -> CommandLine {
        self.add_decoding_flags(request.console.config.registry.is_some(), command)
    }

    pub(super) fn add_decoding_flags(
        self,
        has_registry: bool,
        command: CommandLine,
    ) -> CommandLine {
        let names = self.0.map(|name| {
            if matches!(name, "text" | "hex") || (name == "auto" && !has_registry) {
                "raw"
            } else {
                name
            }
        });
        let command = match names {
            _ if self == Formats::AUTO => {
                command.flag("-s", if has_registry { "auto" } else { "" })
            }
            ["raw", "raw"] => command.switch("--raw", true),
            [key, value] => {
                command.flag("-s", &format!("key={key}")).flag("-s", &format!("value={value}"))
            }
        };
        command.switch("-J", true)
    }
}
