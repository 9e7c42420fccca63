//! Describes a schema as the columns of a table, so that a CSV reader can convert the spellings of
//! spreadsheets.

use super::Schema;
use super::avro::AvroSchema;
use super::json_schema::JsonSchema;
use super::protobuf::ProtobufSchema;

/// A top-level field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// The name of the field.
    pub name: String,
    /// Another name that the encoder accepts: Protobuf's JSON name.
    pub alias: Option<String>,
    /// What a cell that is not empty must hold.
    pub cell_type: CellType,
}

/// The types whose spelling depends on the locale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CellType {
    /// An integer, a float or a decimal.
    Number,
    /// A date without a time.
    Date,
    /// A time of day.
    Time,
    /// A date and time with a UTC offset.
    Timestamp,
    /// A date and time without a UTC offset.
    LocalTimestamp,
    /// A date and time that is stored as text, with or without a UTC offset.
    TimestampText,
    /// Any other type, or a choice of several.
    Other,
}

impl Schema {
    /// Returns the fields of the top-level record, message or object. Other schemas have none.
    pub fn columns(&self) -> Vec<Column> {
        let avro = self.downcast().map(AvroSchema::columns);
        let protobuf = || self.downcast().map(ProtobufSchema::columns);
        avro.or_else(protobuf)
            .or_else(|| self.downcast().map(JsonSchema::columns))
            .unwrap_or_default()
    }
}
