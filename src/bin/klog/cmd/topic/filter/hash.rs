//! Identifies the filters and the map of a copy. Checkpoints store the results, so they must stay the
//! same in later releases.

use klog::internal::records::jq::JqFilter;
use klog::internal::records::offset_expr::{OffsetExpr, OffsetRange};
use regex::Regex;
use serde_json::{Value, json};
use siphasher::sip::SipHasher;

use super::{FilterArgs, MapFlags};
use crate::cmd::pipeline::PipelineArgs;

/// Returns a hash that does not depend on how the flags are spelled. It includes the environment
/// variables that the expressions name: with other values, they select other records, or `hmac`
/// gives other pseudonyms.
pub fn current(args: &FilterArgs, range: OffsetRange, map: Option<MapFlags<'_>>) -> Option<u64> {
    normalized(args, range, map, |code| {
        JqFilter::variables_of(code).iter().map(|name| std::env::var(name).ok()).collect()
    })
}

/// Returns the hashes of release 0.3.0, and of the earlier ones.
pub fn released(
    args: &FilterArgs,
    range: OffsetRange,
    map: Option<MapFlags<'_>>,
) -> [Option<u64>; 2] {
    let variables = |code: &str| released_variables(&without_layout(code));
    [normalized(args, range, map, variables), verbatim(args, range, map)]
}

fn normalized(
    args: &FilterArgs,
    range: OffsetRange,
    map: Option<MapFlags<'_>>,
    variables_in: fn(&str) -> Vec<Option<String>>,
) -> Option<u64> {
    let PipelineArgs { conditions, sample, deserializer, .. } = &args.pipeline;
    verbatim(args, range, map)?;
    let position = |bound| match bound {
        None | Some(OffsetExpr::Start | OffsetExpr::Stored) => json!(null),
        Some(OffsetExpr::End) => json!("end"),
        Some(OffsetExpr::At(offset)) => json!(offset),
        Some(OffsetExpr::AfterStart(distance)) => json!(format!("+{distance}")),
        Some(OffsetExpr::BeforeEnd(distance)) => json!(format!("-{distance}")),
        Some(OffsetExpr::Time(ms)) => json!(format!("@{ms}")),
    };
    let expression = |code: &str| json!([without_layout(code), variables_in(code)]);

    let mut flags = args.pipeline.filters();
    flags.retain(|(flag, _)| !["--where", "--sample"].contains(flag));
    flags.extend(deserializer.iter().map(|name| ("-s", name.as_str())));
    let mut filters: Vec<String> = flags.iter().map(|flag| json!(flag).to_string()).collect();
    filters.extend(conditions.iter().chain(&args.jq).map(|code| expression(code).to_string()));
    filters.sort();
    filters.dedup();
    let percent = sample.as_ref().and_then(|text| text.trim_end_matches('%').parse::<f64>().ok());
    let map = map.map(|MapFlags { code, schemas }| {
        json!([expression(&without_optional(code.unwrap_or("."))), schemas])
    });
    let range = [range.from, range.to].map(position);
    Some(hash_of(&json!([range, filters, percent.map(f64::to_bits), map])))
}

/// Returns the hash of the releases up to 0.2.0, which depends on the spelling of the flags.
fn verbatim(args: &FilterArgs, range: OffsetRange, map: Option<MapFlags<'_>>) -> Option<u64> {
    let PipelineArgs { grep, deserializer, .. } = &args.pipeline;
    let mut filters = args.pipeline.filters();
    if args.offset.is_empty() && filters.is_empty() && args.jq.is_none() && map.is_none() {
        return None;
    }
    let offset = (!args.offset.is_empty()).then(|| args.offset.join(" "));
    // The same text is another time in another time zone.
    let times = [range.from, range.to]
        .map(|bound| if let Some(OffsetExpr::Time(ms)) = bound { Some(ms) } else { None });
    let mut lists = [grep.clone(), deserializer.clone()];
    for list in &mut lists {
        list.sort();
    }
    let mut parts = vec![json!(offset), json!(times), json!(lists), json!(args.jq)];

    let map = map.map(|MapFlags { code, schemas }| {
        let mut flags = vec![code.map(without_optional)];
        flags.extend(schemas.map(|schema| schema.map(str::to_owned)));
        flags.extend(released_variables(code.unwrap_or(".")));
        flags
    });
    // The flags that 0.1.3 lacks count only if they are given.
    filters.retain(|(flag, _)| *flag != "--grep");
    filters.sort_unstable();
    if !filters.is_empty() || map.is_some() {
        parts.push(json!([filters, map]));
    }
    let conditions = filters.iter().filter(|(flag, _)| *flag == "--where");
    parts.extend(
        conditions.flat_map(|(_, code)| released_variables(code)).map(|value| json!(value)),
    );
    Some(hash_of(&json!(parts)))
}

fn hash_of(parts: &Value) -> u64 {
    SipHasher::new().hash(parts.to_string().as_bytes())
}

/// Returns the values of the variables that the releases up to 0.3.0 found in an expression.
fn released_variables(code: &str) -> Vec<Option<String>> {
    let reference = Regex::new(r#"(?:^|[^.\w$])(?:env|\$ENV)(?:\.|\.?\[)"?(\w+)"#).expect("valid");
    reference.captures_iter(code).map(|found| std::env::var(&found[1]).ok()).collect()
}

/// A resumed copy may need a `?` after a field that its source no longer has.
fn without_optional(code: &str) -> String {
    Regex::new(r#"(\.\w+|["\]])\?"#).expect("valid").replace_all(code, "$1").into_owned()
}

/// Removes the comments of a jq expression, and the spaces that do not separate two words.
fn without_layout(code: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || "_$@".contains(c);
    let mut plain = String::new();
    // For each open bracket, whether it is that of an interpolation.
    let mut open = Vec::new();
    let mut is_in_string = false;
    let mut has_space = false;
    let mut chars = code.chars();
    while let Some(c) = chars.next() {
        if !is_in_string && (c == '#' || c.is_whitespace()) {
            if c == '#' {
                chars.find(|c| *c == '\n');
            }
            has_space = true;
            continue;
        }
        if has_space && is_word(c) && plain.ends_with(|last| is_word(last) || last == '.') {
            plain.push(' ');
        }
        has_space = false;
        plain.push(c);
        match (is_in_string, c) {
            (_, '"') => is_in_string = !is_in_string,
            (true, '\\') => {
                let escaped = chars.next();
                plain.extend(escaped);
                if escaped == Some('(') {
                    open.push(true);
                    is_in_string = false;
                }
            }
            (false, '(') => open.push(false),
            (false, ')') => is_in_string = open.pop() == Some(true),
            _ => {}
        }
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_hashes_are_unchanged() {
        let pipeline = PipelineArgs {
            grep: vec!["v:b".to_owned(), "k:a".to_owned()],
            deserializer: vec!["int32".to_owned()],
            ..PipelineArgs::default()
        };
        let args = FilterArgs { offset: vec!["@7".to_owned()], pipeline, jq: Some(".a".into()) };
        let range = OffsetRange { from: Some(OffsetExpr::Time(7)), to: None };
        let old = br#"["@7",[7,null],[["k:a","v:b"],["int32"]],".a"]"#;
        let filters =
            [r#"["--grep","k:a"]"#, r#"["--grep","v:b"]"#, r#"["-s","int32"]"#, r#"[".a",[]]"#];
        let new = json!([["@7", null], filters, null, null]);
        assert_eq!(current(&args, range, None), Some(hash_of(&new)));
        let both = [hash_of(&new), SipHasher::new().hash(old)];
        assert_eq!(released(&args, range, None), both.map(Some));
    }

    #[test]
    fn only_spaces_between_words_and_in_strings_count() {
        for (code, expected) in [
            (" .a  == -1 # one\n and . or $x", ".a==-1 and. or $x"),
            (r##""a \" # \( .b + (" c" ) ) d" | f"##, r##""a \" # \(.b+(" c")) d"|f"##),
        ] {
            assert_eq!(without_layout(code), expected);
        }
    }
}
