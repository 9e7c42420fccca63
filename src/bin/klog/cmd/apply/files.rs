//! Reads the files and directories of `klog apply`.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context as _;
use klog::internal::resources::Resources;
use klog::internal::tools::apply::{Declared, Kind};

use crate::cmd::cluster::secrets;
use crate::cmd::plan::read_text;
use crate::error::Failure;

/// Reads files and directories, and leaves out the kinds in `without`. Also returns the first file
/// that has no key.
pub fn read(paths: &[PathBuf], without: &[Kind]) -> anyhow::Result<(Declared, Option<PathBuf>)> {
    let mut declared = Declared::default();
    let mut empty_file = None;
    for path in paths {
        for file in if path.is_dir() { files_in(path)? } else { vec![path.clone()] } {
            let in_file = |failure: Failure| Failure {
                message: format!("{}: {}", file.display(), failure.message),
                ..failure
            };
            let mut resources =
                Resources::parse(&read_text(&file)?).map_err(Failure::usage).map_err(in_file)?;
            if resources.is_empty() && empty_file.is_none() {
                empty_file = Some(file.clone());
            }
            for kind in without {
                kind.remove_from(&mut resources);
            }
            declared.merge(resources, &file).map_err(Failure::from).map_err(in_file)?;
        }
    }
    declared.resolve_passwords(&secrets::substitute)?;
    Ok((declared, empty_file))
}

/// Returns the YAML files of a directory, sorted by name.
fn files_in(directory: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let entries = directory.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let mut files = BTreeSet::new();
    for entry in entries.with_context(|| directory.display().to_string())? {
        let name = entry.file_name().to_string_lossy().to_ascii_lowercase();
        if !name.starts_with('.') && (name.ends_with(".yaml") || name.ends_with(".yml")) {
            files.insert(entry.path());
        }
    }
    if files.is_empty() {
        let message = format!("{} has no .yaml or .yml file", directory.display());
        return Err(Failure::usage(message).hint("give each subdirectory its own -f").into());
    }
    Ok(files.into_iter().collect())
}
