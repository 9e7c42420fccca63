//! Collects the results of an operation on many items. Each failure is reported, and any failure
//! makes the command fail.

use std::marker::PhantomData;

pub use klog::toolkit::format::text::{count_of, list_of};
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

/// A result list that is printed as a table, or with `--json` as an array of objects.
pub struct Report<R> {
    results: OldReport,
    row_type: PhantomData<R>,
}

impl<R: Row> Report<R> {
    /// `list` is the key of the array in the JSON object.
    pub fn new(out: Output, list: &'static str) -> Report<R> {
        Report { results: OldReport::new(out, list, R::HEADERS), row_type: PhantomData }
    }

    /// Adds an item that succeeded.
    pub fn add(&mut self, row: R) {
        self.results.add(row.cells(), json!(row));
    }

    /// Adds an item that failed. `key` is a struct with the fields that identify it.
    pub fn fail(&mut self, key: impl Serialize, error: impl Into<anyhow::Error>) {
        self.results.fail(json!(key), error);
    }

    /// Prints the results. Fails if any item failed.
    pub fn finish(self) -> anyhow::Result<()> {
        self.results.finish()
    }
}

/// A result list that is printed as a table, or with `--json` as an array of objects.
pub struct OldReport {
    out: Output,
    list: &'static str,
    headers: &'static [&'static str],
    rows: Vec<Vec<String>>,
    objects: Vec<Value>,
    failed: bool,
}

impl OldReport {
    /// `list` is the key of the array in the JSON object.
    pub fn new(out: Output, list: &'static str, headers: &'static [&'static str]) -> OldReport {
        OldReport { out, list, headers, rows: Vec::new(), objects: Vec::new(), failed: false }
    }

    /// Adds an item that succeeded.
    pub fn add(&mut self, row: Vec<String>, object: Value) {
        self.rows.push(row);
        self.objects.push(object);
    }

    /// Adds an item that failed. `object` identifies it.
    pub fn fail(&mut self, mut object: Value, error: impl Into<anyhow::Error>) {
        let failure = error::classify(&error.into());
        self.failed = true;
        if self.out.json {
            object["error"] = self.out.error_json(&failure);
            self.objects.push(object);
        } else {
            self.out.error(&failure);
        }
    }

    /// Prints the results. Fails if any item failed.
    pub fn finish(self) -> anyhow::Result<()> {
        match self.out.json {
            true => self.out.print_json(&json!({ self.list: self.objects }))?,
            false if self.rows.is_empty() && self.failed => {}
            false => self.out.table(self.headers, &self.rows)?,
        }
        if self.out.dry_run && !self.out.json && !self.headers.contains(&"result") {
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
