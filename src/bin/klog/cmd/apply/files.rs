//! Reads the files and directories of `klog apply`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use klog::internal::resources::Resources;
use klog::internal::tools::apply::{Declared, Kind};
use serde_json::Value;

use crate::cmd::plan::read_text;
use crate::error::Failure;
use crate::output::Output;

/// Reads files and directories, and leaves out the kinds in `without`. Also returns the first file
/// that has no key.
pub fn read(
    paths: &[PathBuf],
    without: &[Kind],
    out: Output,
) -> anyhow::Result<(Declared, Option<PathBuf>)> {
    let mut declared = Declared::default();
    let mut empty_file = None;
    for path in paths {
        for file in if path.is_dir() { files_in(path, out)? } else { vec![path.clone()] } {
            let in_file = |failure: Failure| Failure {
                message: format!("{}: {}", file.display(), failure.message),
                ..failure
            };
            let documents = Resources::parse_all(&read_text(&file)?)
                .map_err(Failure::usage)
                .map_err(in_file)?;
            if documents.iter().all(Resources::is_empty) && empty_file.is_none() {
                empty_file = Some(file.clone());
            }
            for mut resources in documents {
                for kind in without {
                    kind.remove_from(&mut resources);
                }
                declared.merge(resources, &file).map_err(Failure::from).map_err(in_file)?;
            }
        }
    }
    Ok((declared, empty_file))
}

/// Returns the declarations in a directory and below it, sorted by path. Hidden names are skipped.
fn files_in(root: &Path, out: Output) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    collect_files(root, &mut BTreeSet::new(), &mut files, out)?;
    if files.is_empty() {
        let message = format!("{} has no YAML or JSON file that declares anything", root.display());
        return Err(Failure::usage(message).into());
    }
    Ok(files)
}

fn collect_files(
    directory: &Path,
    visited: &mut BTreeSet<PathBuf>,
    files: &mut Vec<PathBuf>,
    out: Output,
) -> anyhow::Result<()> {
    let shown = || directory.display().to_string();
    // Symbolic links can form a loop.
    if !visited.insert(directory.canonicalize().with_context(shown)?) {
        return Ok(());
    }
    let entries = directory.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut entries = entries.with_context(shown)?;
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        let path = entry.path();
        if name.starts_with('.') {
            continue;
        }
        if path.is_dir() {
            collect_files(&path, visited, files, out)?;
        } else if name.ends_with(".json") && is_other_json(&read_text(&path)?) {
            out.debug(format!("skipping {}, which declares nothing", path.display()));
        } else if [".yaml", ".yml", ".json"].iter().any(|end| name.ends_with(end)) {
            files.push(path);
        }
    }
    Ok(())
}

/// Returns whether a file is JSON for another purpose, such as a schema or seed records. One that
/// is invalid, empty or misspelled is not, because `--prune` would delete what it should declare.
fn is_other_json(text: &str) -> bool {
    let values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
    let Ok(values) = values.collect::<Result<Vec<_>, _>>() else { return false };
    let kinds = || Kind::ALL.iter().map(|(key, _)| *key);
    let has_kind = |value: &Value| kinds().any(|kind| value.get(kind).is_some());
    let is_almost_kind =
        |key: &String| kinds().any(|kind| strsim::osa_distance(kind, &key.to_lowercase()) <= 1);
    match &values[..] {
        [] | [Value::Null] => false,
        [Value::Object(object)] if object.keys().all(is_almost_kind) => false,
        values => !values.iter().any(has_kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_json_without_a_kind_is_skipped() {
        for other in
            [r#"{"$schema":"x","type":"object"}"#, r#""int""#, r#"{"topic":1} {"topic":2}"#]
        {
            assert!(is_other_json(other), "{other}");
        }
        for own in
            [r#"{"name":"a","topics":{}}"#, r#"{"topic":{}}"#, r#"{"topics":"#, "{}", "null", ""]
        {
            assert!(!is_other_json(own), "{own}");
        }
    }
}
