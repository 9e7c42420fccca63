//! Prints the first differences and the totals of `klog topic diff`.

use std::io;

use klog::internal::records::time::format_time;
use klog::internal::tools::read::diff::{Content, Diff, Difference, Field, Part};
use klog::internal::types::visible;
use klog::types::TopicName;
use serde::Serialize;

use crate::output::Output;
use crate::output::report::count_of;

/// The most characters that a line shows of a field.
const SHOWN_CHARS: usize = 100;
/// How many of them precede the first difference.
const CONTEXT_CHARS: usize = 30;

#[derive(Serialize)]
struct DiffJson {
    equal: bool,
    same: u64,
    changed: u64,
    only_in_a: u64,
    only_in_b: u64,
    differences: Vec<DifferenceJson>,
}

#[derive(Serialize)]
struct DifferenceJson {
    fields: Vec<&'static str>,
    a: Option<RecordJson>,
    b: Option<RecordJson>,
}

#[derive(Serialize)]
struct RecordJson {
    partition: i32,
    offset: i64,
    #[serde(flatten)]
    content: Option<ContentJson>,
}

/// Bytes that are not UTF-8 are escaped.
#[derive(Serialize)]
struct ContentJson {
    key: Option<String>,
    value: Option<String>,
    headers: Vec<(String, Option<String>)>,
    timestamp: i64,
}

/// `unit` is what the totals count.
pub fn print(diff: &Diff, names: &[TopicName; 2], unit: &str, out: Output) -> io::Result<()> {
    let [only_in_a, only_in_b] = diff.only_in;
    if out.json {
        return out.print_json(&DiffJson {
            equal: diff.differences_count() == 0,
            same: diff.equal,
            changed: diff.changed,
            only_in_a,
            only_in_b,
            differences: diff.differences.iter().map(DifferenceJson::of).collect(),
        });
    }
    if diff.differences_count() == 0 {
        return out.line(format!("equal: {}", count_of(diff.equal, unit)));
    }

    for difference in &diff.differences {
        for line in describe(difference, names) {
            out.line(visible(&line))?;
        }
    }
    let hidden_count = diff.differences_count() - diff.differences.len() as u64;
    if hidden_count > 0 && !diff.differences.is_empty() {
        out.line(format!("and {hidden_count} more"))?;
    }
    out.line(format!(
        "different: {} the same, {} changed, {only_in_a} only in A, {only_in_b} only in B",
        count_of(diff.equal, unit),
        diff.changed
    ))
}

fn describe(difference: &Difference, names: &[TopicName; 2]) -> Vec<String> {
    let Difference { positions, fields, contents } = difference;
    let place = |side: usize| {
        let at = positions[side]?;
        Some(format!("{}-{}, offset {}", names[side], at.partition, at.offset))
    };
    let mut lines = vec![match [place(0), place(1)] {
        [Some(a), Some(b)] => format!("changed: A {a}; B {b}"),
        [Some(a), None] => format!("only in A: {a}"),
        [None, b] => format!("only in B: {}", b.unwrap_or_default()),
    }];
    let Some(content) = contents.iter().flatten().next() else { return lines };

    let common: &[Field] =
        if fields.is_empty() { &[Field::Key, Field::Value] } else { &[Field::Key] };
    for field in common.iter().filter(|field| !fields.contains(field)) {
        lines.push(format!("  {}: {}", name_of(*field), excerpt(&show(content, *field), 0)));
    }
    let [Some(a), Some(b)] = contents else { return lines };
    for field in fields {
        let texts = [show(a, *field), show(b, *field)];
        let common_len = texts[0].chars().zip(texts[1].chars()).take_while(|(a, b)| a == b).count();
        let start =
            if common_len < SHOWN_CHARS - CONTEXT_CHARS { 0 } else { common_len - CONTEXT_CHARS };
        for (side, text) in ["A", "B"].into_iter().zip(&texts) {
            lines.push(format!("  {} in {side}: {}", name_of(*field), excerpt(text, start)));
        }
    }
    lines
}

impl DifferenceJson {
    fn of(Difference { positions, fields, contents }: &Difference) -> DifferenceJson {
        let record = |side: usize| {
            positions[side].map(|at| RecordJson {
                partition: at.partition.get(),
                offset: at.offset.get(),
                content: contents[side].as_ref().map(ContentJson::of),
            })
        };
        let fields = fields.iter().copied().map(name_of).collect();
        DifferenceJson { fields, a: record(0), b: record(1) }
    }
}

impl ContentJson {
    fn of(content: &Content) -> ContentJson {
        let text = |part: &Part<Vec<u8>>| match part {
            Part::Null => None,
            Part::Stored(bytes) | Part::Decoded(bytes) => Some(escaped(bytes)),
        };
        ContentJson {
            key: text(&content.key),
            value: text(&content.value),
            headers: headers_of(content),
            timestamp: content.timestamp_ms,
        }
    }
}

fn name_of(field: Field) -> &'static str {
    match field {
        Field::Key => "key",
        Field::Value => "value",
        Field::Headers => "headers",
        Field::Timestamp => "timestamp",
    }
}

fn show(content: &Content, field: Field) -> String {
    let part = |part: &Part<Vec<u8>>| match part {
        Part::Null => "(null)".to_owned(),
        Part::Stored(bytes) if bytes.is_empty() => "(empty)".to_owned(),
        Part::Stored(bytes) => escaped(bytes),
        Part::Decoded(bytes) => format!("(decoded) {}", escaped(bytes)),
    };
    match field {
        Field::Key => part(&content.key),
        Field::Value => part(&content.value),
        Field::Headers if content.headers.is_empty() => "(none)".to_owned(),
        Field::Headers => {
            let pairs = headers_of(content).into_iter().map(|(name, value)| match value {
                Some(value) => format!("{name}={value}"),
                None => name,
            });
            Vec::from_iter(pairs).join(", ")
        }
        Field::Timestamp => format_time(content.timestamp_ms),
    }
}

fn headers_of(content: &Content) -> Vec<(String, Option<String>)> {
    let headers = content.headers.iter();
    headers.map(|(name, value)| (escaped(name), value.as_deref().map(escaped))).collect()
}

fn escaped(bytes: &[u8]) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text += chunk.valid();
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

/// Returns the characters from `start` that fit a line, and marks what it leaves out.
fn excerpt(text: &str, start: usize) -> String {
    let mut chars = text.chars().skip(start);
    let shown: String = chars.by_ref().take(SHOWN_CHARS).collect();
    let before = if start > 0 { "…" } else { "" };
    let after = if chars.next().is_some() { "…" } else { "" };
    format!("{before}{shown}{after}")
}
