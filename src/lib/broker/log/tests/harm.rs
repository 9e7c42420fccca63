//! Seeded damage to a file. The integration tests include this file too.

use std::fs;
use std::path::{Path, PathBuf};

/// The non-empty files directly in `dir`, sorted.
pub(crate) fn files_in(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).expect("lists").map(|entry| entry.expect("lists").path());
    let mut files: Vec<PathBuf> = entries
        .filter(|path| path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0))
        .collect();
    files.sort();
    files
}

/// Damages a non-empty file in one of nine ways, and describes it.
pub(crate) fn harm(path: &Path, rng: &mut fastrand::Rng) -> String {
    let mut bytes = fs::read(path).expect("reads");
    let at = rng.usize(..bytes.len());
    let range = at..bytes.len().min(at + rng.usize(1..600));
    let kind = rng
        .choice([
            "flip",
            "flip header",
            "zero",
            "scramble",
            "truncate",
            "empty",
            "excise",
            "extend",
            "remove",
        ])
        .expect("there are some");
    match kind {
        "flip" => bytes[at] ^= 1 << rng.u8(..8),
        "flip header" => {
            // Offset, length, epoch and magic byte, which no CRC covers.
            let next = |at: &usize| {
                Some(at + 12 + u32::from_be_bytes(*bytes.get(at + 8..)?.first_chunk()?) as usize)
            };
            let batch = std::iter::successors(Some(0), next)
                .take_while(|batch| *batch <= at)
                .last()
                .unwrap_or(0);
            let byte = (batch + rng.usize(..17)).min(bytes.len() - 1);
            bytes[byte] ^= 1 << rng.u8(..8);
        }
        "zero" => bytes[range].fill(0),
        "scramble" => rng.fill(&mut bytes[range]),
        "truncate" => bytes.truncate(at),
        "empty" => bytes.clear(),
        "excise" => drop(bytes.drain(range)),
        "extend" => bytes.extend_from_within(range),
        _ => (),
    }
    if kind == "remove" { fs::remove_file(path) } else { fs::write(path, bytes) }.expect("writes");
    format!("{kind} at {at} of {}", path.display())
}
