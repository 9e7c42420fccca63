//! The deserializers that a URL selects for keys and values.

use crate::console::Console;
use crate::console::error::{PageError, Result};
use crate::console::request::PageRequest;
use crate::records::command_line::CommandLine;
use crate::records::payload::Style;
use crate::records::record::RecordView;
use crate::registry::serdes::{Decoded, Decoding};
use crate::tools::read::OwnedRecord;
use crate::tools::read::pipeline::{
    Decodings, Need, Needs, Nesting, OnError, Pipeline, Presentation, Problem,
};
use crate::tools::read::scan::ScanError;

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

/// One record in the selected formats.
pub struct ShownRecord {
    pub record: OwnedRecord,
    /// How the key and the value were decoded.
    pub decoded: [Option<Decoded>; 2],
    pub problems: Vec<Problem>,
}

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

    /// Returns a pipeline without filters that needs this of keys and values.
    pub(in crate::console) fn pipeline(
        self,
        console: &Console,
        needs: Needs,
        on_error: OnError,
    ) -> Pipeline {
        let [key, value] = self
            .0
            .map(|name| (name != "auto").then(|| Decoding::parse(name).unwrap_or(Decoding::Raw)));
        let decodings = Decodings {
            key,
            value,
            raw_internal: self != Formats::AUTO,
            registry: console.config.registry.clone(),
            ..Decodings::default()
        };
        let output = Presentation { needs, nesting: Nesting::Decoded, ..Presentation::default() };
        Pipeline { decodings, output, on_error, ..Pipeline::default() }
    }

    /// Decodes one record. Blocks on the registry.
    pub(in crate::console) fn show(
        self,
        console: &Console,
        stored: &RecordView<'_>,
    ) -> Result<ShownRecord> {
        let mut worker =
            self.pipeline(console, Needs::both(Need::Displayed), OnError::Fail).worker();
        let shown = worker.process(stored, |selected| {
            Ok(ShownRecord {
                record: OwnedRecord::of(&selected.view),
                decoded: selected.decoded,
                problems: selected.problems.clone(),
            })
        });
        Ok(shown.map_err(ScanError::from)?.expect("the pipeline has no filter"))
    }

    /// Returns whether a key or value can fail to be decoded.
    pub(in crate::console) fn may_decode(self, console: &Console) -> bool {
        self.0.iter().any(|name| match *name {
            "auto" => console.config.registry.is_some(),
            name => !matches!(name, "raw" | "text" | "hex"),
        })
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
        let has_registry = request.console.config.registry.is_some();
        if self == Formats::AUTO {
            return command.flag("-s", if has_registry { "auto" } else { "" }).switch("-J", true);
        }
        self.add_deserializers([Some(if has_registry { "auto" } else { "raw" }); 2], command)
    }

    /// Adds the flags for these formats. `auto` has the deserializer of each part for the Auto
    /// format, if the command is to name one.
    pub(in crate::console) fn add_deserializers(
        self,
        auto: [Option<&str>; 2],
        mut command: CommandLine,
    ) -> CommandLine {
        let names = [0, 1].map(|index| match self.0[index] {
            "text" | "hex" => Some("raw"),
            "auto" => auto[index],
            name => Some(name),
        });
        if names == [Some("raw"); 2] {
            return command.switch("--raw", true).switch("-J", true);
        }
        for (part, name) in ["key", "value"].into_iter().zip(names) {
            if let Some(name) = name {
                command = command.flag("-s", &format!("{part}={name}"));
            }
        }
        command.switch("-J", true)
    }
}
