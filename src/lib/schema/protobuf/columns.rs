//! The fields of a Protobuf message as the columns of a table.

use prost_reflect::Kind;

use super::ProtobufSchema;
use super::types::{Field, Types};
use super::well_known::{JsonForm, ScalarForm};
use crate::schema::{CellType, Column};

impl ProtobufSchema {
    pub fn columns(&self) -> Vec<Column> {
        let types = self.types();
        let Ok(message) = types.at(&self.message) else { return Vec::new() };
        let column = |field: &Field| Column {
            name: field.name.clone(),
            alias: None,
            cell_type: cell_type(types, field),
        };
        let mut columns: Vec<Column> = message.fields.iter().map(column).collect();
        for (name, position) in &message.by_name {
            if columns[*position].name != *name {
                columns[*position].alias = Some(name.clone());
            }
        }
        columns
    }
}

fn cell_type(types: &Types, field: &Field) -> CellType {
    match (&field.kind, types.of(field)) {
        _ if field.is_repeated() => CellType::Other,
        (_, Some(message)) => match message.form {
            JsonForm::Unwrapped => cell_type(types, &message.fields[0]),
            JsonForm::Scalar(ScalarForm::Timestamp) => CellType::Timestamp,
            JsonForm::Scalar(ScalarForm::Decimal) => CellType::Number,
            JsonForm::Scalar(ScalarForm::Duration | ScalarForm::FieldMask)
            | JsonForm::Object
            | JsonForm::Value
            | JsonForm::Any => CellType::Other,
        },
        (Kind::String | Kind::Bytes | Kind::Bool | Kind::Enum(_) | Kind::Message(_), None) => {
            CellType::Other
        }
        (_, None) => CellType::Number,
    }
}
