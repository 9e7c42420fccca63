//! The binary's JSON output must accept paths that are not UTF-8.

use regex::Regex;

use super::{assert_none, sources};

#[test]
fn serialized_paths_are_lossy() {
    let path_type = Regex::new(r"\b(Path|PathBuf|OsStr|OsString)\b").unwrap();
    let mut bad = Vec::new();
    for source in sources("src/bin") {
        let mut is_serialized = false;
        let mut previous = "";
        for (number, line) in &source.code {
            if line.contains("#[derive(") {
                is_serialized = line.contains("Serialize");
            } else if line.trim() == "}" {
                is_serialized = false;
            }
            let is_handled = previous.contains("serialize_with") || previous.contains("(skip)");
            if is_serialized && path_type.is_match(line) && !is_handled {
                bad.push(format!("{}:{number}: serialize it with output::lossy_path", source.path));
            }
            previous = line;
        }
    }
    assert_none(bad);
}
