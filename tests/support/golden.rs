//! Reads the frames and segments in `tests/golden`, and holds other data in Kafka's formats.

use std::fs;
use std::path::PathBuf;

pub fn unhex(text: &str) -> Vec<u8> {
    assert!(text.len().is_multiple_of(2));
    (0..text.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap())
        .collect()
}

/// Returns every line of the golden frames with its location.
pub fn frame_lines() -> Vec<(String, String)> {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/frames");
    let mut paths: Vec<_> =
        std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    let mut lines = Vec::new();
    for path in paths {
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        let text = std::fs::read_to_string(&path).unwrap();
        lines.extend(
            text.lines()
                .enumerate()
                .map(|(at, line)| (format!("{name} line {}", at + 1), line.to_owned())),
        );
    }
    lines
}

/// The full path of a file in `tests/golden`.
pub fn golden(path: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden").join(path)
}

/// Kafka's segment files.
pub fn segments() -> Vec<PathBuf> {
    let dirs = fs::read_dir(golden("kafka-data"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.is_dir());
    let files = dirs.flat_map(|dir| fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).collect()
}

/// A Kafka 0.10 message: offset, length, CRC-32, magic 1, attributes, timestamp, null key and a
/// value.
pub const OLD_MESSAGE: &[u8] = b"\0\0\0\0\0\0\0\0\0\0\0\x19\x16\x86\xe8\xdb\x01\0\0\0\x01\x8b\xcf\xe5\x68\0\xff\xff\xff\xff\0\0\0\x03old";
