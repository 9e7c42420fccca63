//! Resolves the paths that a file uses, and finds cycles among imports.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::{SourceFile, split_group};

static PATH_START: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?:^|[^\w:])((?:crate|super|self)::)").unwrap());

/// Every `crate::`, `super::` or `self::` path in the `code` of `module`, from the crate's root.
pub fn absolute_paths(module: &[&str], code: &str) -> Vec<Vec<String>> {
    let resolve = |path: String| {
        let mut resolved = module.to_vec();
        for part in path.split("::") {
            match part {
                "crate" => resolved.clear(),
                "super" => _ = resolved.pop(),
                "self" => (),
                name => resolved.push(name),
            }
        }
        resolved.into_iter().map(str::to_owned).collect()
    };
    PATH_START
        .captures_iter(code)
        .flat_map(|found| expand(&code[found.get(1).unwrap().start()..]))
        .map(resolve)
        .collect()
}

/// Describes the edges that lie on a cycle or between two cycles.
pub fn cycles(mut edges: BTreeSet<(String, String)>) -> Vec<String> {
    // An edge on a cycle always has both a successor and a predecessor.
    loop {
        let before = edges.clone();
        edges.retain(|(from, to)| {
            before.iter().any(|next| next.0 == *to)
                && before.iter().any(|previous| previous.1 == *from)
        });
        if edges == before {
            return edges.iter().map(|(from, to)| format!("{from} uses {to}")).collect();
        }
    }
}

pub fn code_of(source: &SourceFile) -> String {
    source.code.iter().map(|(_, line)| line.trim()).collect::<Vec<_>>().join(" ")
}

/// The paths at the start of `text`, with `{…}` groups expanded.
fn expand(text: &str) -> Vec<String> {
    let text = text.trim_start();
    let (prefix, rest) = text.split_at(
        text.find(|c: char| !c.is_alphanumeric() && !"_:*".contains(c)).unwrap_or(text.len()),
    );
    match rest.strip_prefix('{') {
        Some(group) => split_group(group)
            .into_iter()
            .flat_map(expand)
            .map(|path| format!("{prefix}{path}"))
            .collect(),
        None if prefix.is_empty() => Vec::new(),
        None => vec![prefix.to_owned()],
    }
}
