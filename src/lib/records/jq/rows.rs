//! Writes results as CSV rows. The rows are those of their JSON, which only a nested value needs.

use super::memory::{self, Charge};
use super::number::Number;
use super::value::exception::Flow;
use super::value::{Object, Value};
use super::write::{self, Style};
use crate::records::csv_rows::{CsvRows, RowKind};

/// Adds the results of one evaluation to rows.
pub(super) struct RowWriter<'r> {
    rows: &'r mut CsvRows,
    /// The memory of the rows before this evaluation.
    earlier_bytes: usize,
    charge: Charge,
}

impl<'r> RowWriter<'r> {
    pub fn new(rows: &'r mut CsvRows) -> RowWriter<'r> {
        RowWriter { earlier_bytes: rows.bytes_len(), rows, charge: Charge::default() }
    }

    pub fn push<'a>(&mut self, result: &Value<'a>) -> Flow<'a> {
        match result {
            _ if prints_as_null(result) => {}
            // Of two cells with one name the last counts, as it does for members.
            Value::Object(Object::Parsed(node)) => {
                self.rows.start_row(RowKind::Object);
                for child in node.children() {
                    self.push_cell(&child.name(), &child.value())?;
                }
            }
            Value::Object(object) => {
                self.rows.start_row(RowKind::Object);
                let members = object.members();
                for (name, value) in members.iter() {
                    self.push_cell(name, value)?;
                }
            }
            Value::Array(array) => {
                self.rows.start_row(RowKind::List);
                let items = array.items();
                for item in items.iter() {
                    self.push_cell("", item)?;
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                self.rows.start_row(RowKind::List);
                self.push_cell("", result)?;
            }
        }
        Ok(())
    }

    fn push_cell<'a>(&mut self, name: &str, value: &Value<'a>) -> Flow<'a> {
        let name = name.as_bytes();
        let rows = &mut *self.rows;
        match value {
            _ if prints_as_null(value) => rows.push_cell(name, None),
            Value::String(text) => rows.push_cell(name, Some(text.as_bytes())),
            Value::Number(Number::Integer(integer)) => {
                rows.push_cell(name, Some(itoa::Buffer::new().format(*integer).as_bytes()));
            }
            Value::Number(number) => rows.push_cell(name, Some(number.to_json().as_bytes())),
            Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => {
                let json = write::to_bytes(value, Style::Result)?;
                rows.push_cell(name, Some(json.as_slice()));
            }
        }
        // A small row can have a huge text, because its cells can be shared.
        self.charge.set(rows.bytes_len() - self.earlier_bytes);
        memory::check()
    }
}

fn prints_as_null(value: &Value<'_>) -> bool {
    value.is_null() || matches!(value, Value::Number(Number::Float(float)) if float.is_nan())
}
