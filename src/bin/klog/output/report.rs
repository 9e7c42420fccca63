//! Collects the results of an operation on many items. Each failure is reported, and any failure
//! makes the command fail.

use std::marker::PhantomData;

pub use klog::internal::records::text::{count_of, list_of};
use serde::Serialize;
use serde_json::{Value, json};

use crate::error::{self, FAILED, SilentExit};
use crate::output::Output;

/// One item of a result list. Its fields declare its JSON object, which is a released interface.
pub trait Row: Serialize {
    /// The table's columns.
    const HEADERS: &'static [&'static str];

    /// Returns the text of each column.
    fn cells(&self) -> Vec<String>;
}

/// An item that is one JSON object but any number of table rows, such as a topic with its
/// partitions. A [`Row`] is an item with one row.
pub trait Item: Serialize {
    /// The table's columns.
    const COLUMNS: &'static [&'static str];

    /// Returns the cells of each row.
    fn rows(&self) -> Vec<Vec<String>>;
}

impl<R: Row> Item for R {
    const COLUMNS: &'static [&'static str] = R::HEADERS;

    fn rows(&self) -> Vec<Vec<String>> {
        vec![self.cells()]
    }
}

/// A result list that is printed as a table, or with `--json` as an array of objects.
pub struct Report<R> {
    out: Output,
    list: &'static str,
    rows: Vec<Vec<String>>,
    objects: Vec<Value>,
    failed: bool,
    item_type: PhantomData<R>,
}

impl<R: Item> Report<R> {
    /// `list` is the key of the array in the JSON object.
    pub fn new(out: Output, list: &'static str) -> Report<R> {
        Report {
            out,
            list,
            rows: Vec::new(),
            objects: Vec::new(),
            failed: false,
            item_type: PhantomData,
        }
    }

    /// Adds an item that succeeded.
    pub fn add(&mut self, item: R) {
        self.rows.extend(item.rows());
        self.objects.push(json!(item));
    }

    /// Adds an item that failed. `key` is a struct with the fields that identify it.
    pub fn fail(&mut self, key: impl Serialize, error: impl Into<anyhow::Error>) {
        let failure = error::classify(&error.into());
        self.failed = true;
        if self.out.json {
            let mut object = json!(key);
            object["error"] = self.out.error_json(&failure);
            self.objects.push(object);
        } else {
            self.out.error(&failure);
        }
    }

    /// Prints the results. Fails if any item failed.
    pub fn finish(mut self) -> anyhow::Result<()> {
        let rows = std::mem::take(&mut self.rows);
        self.finish_with(R::COLUMNS, &rows)
    }

    /// Like [`Report::finish`], with another table for the same items.
    pub fn finish_with(self, columns: &[&str], rows: &[Vec<String>]) -> anyhow::Result<()> {
        if self.out.json {
            self.out.print_json(&json!({ self.list: self.objects }))?;
        } else if !rows.is_empty() || !self.failed {
            self.out.table(columns, rows)?;
        }
        if self.out.dry_run && !self.out.json && !R::COLUMNS.contains(&"result") {
            self.out.info("nothing was changed (--dry-run)");
        }
        if self.failed { Err(SilentExit(FAILED).into()) } else { Ok(()) }
    }
}

/// Formats a value, or `-` if there is none.
pub fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Formats node ids as "node 1" or "nodes 1,2".
pub fn format_nodes(ids: impl IntoIterator<Item = impl ToString>) -> String {
    let list = list_of(ids);
    format!("node{} {list}", if list.contains(',') { "s" } else { "" })
}

/// Formats a byte count with a binary unit.
pub fn format_size(bytes: u64) -> String {
    const UNITS: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let mut size = bytes as f64;
    let mut unit = 0;
    while size >= 1024.0 && unit + 1 < UNITS.len() {
        size /= 1024.0;
        unit += 1;
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{size:.1} {}", UNITS[unit]) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_use_binary_units() {
        for (bytes, expected) in [
            (0, "0 B"),
            (1023, "1023 B"),
            (1024, "1.0 KiB"),
            (1_572_864, "1.5 MiB"),
            (u64::MAX, "16384.0 PiB"),
        ] {
            assert_eq!(format_size(bytes), expected);
        }
    }
}
