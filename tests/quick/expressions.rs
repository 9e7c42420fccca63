//! Ordinary expressions give jq's result on records with similar names at several depths, unless
//! `docs/reference/guards.md` names the case.

use std::process::Command;

use klog::internal::records::record::RecordView;
use klog::internal::tools::Silent;
use klog::internal::tools::read::pipeline::{
    Decodings, Map, Pipeline, PipelineErrorKind, Progress, Survey,
};
use serde_json::{Value, json};

use crate::support::random::Xorshift;
use crate::support::skip;

const CASES_COUNT: usize = 200;
/// The names of a group are likely typos of each other, and no others are.
const NAMES: &[&[&str]] = &[
    &["status", "Status", "STATUS"],
    &["user_id", "userId"],
    &["from", "form"],
    &["state", "stage"],
    &["code"],
    &["node"],
    &["error"],
    &["errors"],
    &["line1"],
    &["line2"],
    &["host"],
    &["hostname"],
];
const PARENTS: &[&[&str]] = &[&[], &["req"], &["meta"], &["req", "meta"]];
const SHAPES: &[&str] = &[
    "select(@)",
    "select(@ == 1)",
    "select(@ > 1 or @ == null)",
    r#"@ = "web-1""#,
    "@ |= tostring",
    "@ += 1",
    "@ //= 0",
    ".value = {picked: @}",
    "if @ then .value.flag = true else . end",
    "del(@)",
];

fn object(rng: &mut Xorshift, depth: usize) -> Value {
    let mut members = serde_json::Map::new();
    for group in NAMES {
        if rng.below(3) == 0 {
            members.insert(group[rng.below(group.len())].to_owned(), json!(rng.below(4)));
        }
    }
    for parent in ["req", "meta"] {
        if depth > 0 && rng.below(4) > 0 {
            members.insert(parent.to_owned(), object(rng, depth - 1));
        }
    }
    members.into()
}

fn view(value: &str) -> RecordView<'_> {
    RecordView {
        topic: "t",
        partition: 0,
        offset: 0,
        timestamp: 0,
        batch: Default::default(),
        key: None,
        value: Some(value.as_bytes()),
        headers: &[],
        offsets: Default::default(),
        index: 0,
    }
}

/// Samples all values, and then maps them.
fn klog(code: &str, values: &[Value], progress: Progress) -> Result<Value, PipelineErrorKind> {
    let map = Some(Map::parse(code).unwrap());
    let pipeline = Pipeline { map, decodings: Decodings::raw(), ..Pipeline::default() };
    let texts = Vec::from_iter(values.iter().map(Value::to_string));
    let mut survey = Survey::new(&pipeline, "the sample");
    for text in &texts {
        survey.observe(&view(text));
    }
    survey.judge(progress, &Silent).map_err(|error| error.kind)?;
    let mut worker = pipeline.worker();
    let mut results = Vec::new();
    for text in &texts {
        for record in worker.map(&view(text)).map_err(|error| error.kind)? {
            results.push(serde_json::from_slice::<Value>(&record.value.unwrap()).unwrap());
        }
    }
    Ok(results.into())
}

fn jq(code: &str, values: &[Value]) -> Value {
    let program = format!("{} | map({{value: .}} | {code} | .value)", json!(values));
    let output = Command::new("jq").args(["-n", &program]).output().unwrap();
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn only_a_typo_or_a_mask_departs_from_jq() {
    if Command::new("jq").arg("--version").output().is_err() {
        return skip("jq");
    }
    let mut rng = Xorshift(0x9e37_79b9_7f4a_7c15);
    let mut typos_count = 0;
    for _ in 0..CASES_COUNT {
        let values = Vec::from_iter((0..=rng.below(4)).map(|_| object(&mut rng, 2)));
        let parents = PARENTS[rng.below(PARENTS.len())];
        let group = NAMES[rng.below(NAMES.len())];
        let name = group[rng.below(group.len())];
        let path = [&[".value"], parents, &[name]].concat().join(".");
        let code = SHAPES[rng.below(SHAPES.len())].replace('@', &path);
        let count_of = |name: &str| {
            let pointer = [&[""], parents, &[name]].concat().join("/");
            values.iter().filter(|value| value.pointer(&pointer).is_some()).count()
        };
        let is_mask = code.starts_with("del");
        let is_assigned = code.starts_with(&format!("{path} = ")) || code.contains("//=");
        let is_new_word = is_assigned && group.contains(&"stage");
        let has_similar = group.iter().any(|other| count_of(other) > 0);
        let is_typo = count_of(name) == 0 && has_similar && !is_new_word;
        typos_count += usize::from(is_typo);

        let expected = jq(&code, &values);
        for progress in [Progress::None, Progress::Advanced] {
            let case = format!("{code} on {} with {progress:?}", json!(values));
            let is_refused =
                progress == Progress::None && (is_typo || (is_mask && count_of(name) == 0));
            match klog(&code, &values, progress) {
                Ok(results) => assert!(!is_refused && results == expected, "{case}: {results}"),
                Err(PipelineErrorKind::UnknownField { .. }) => assert!(is_refused, "{case}"),
                Err(PipelineErrorKind::Unmasked { .. }) => {
                    assert!(is_mask && !is_refused && count_of(name) < values.len(), "{case}");
                }
                Err(other) => panic!("{case}: {other:?}"),
            }
        }
    }
    assert!(typos_count > 0);
}
