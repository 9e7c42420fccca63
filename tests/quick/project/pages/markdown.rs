//! Builds Markdown tables, and keeps them up to date in a page of the manual.

use std::fs;
use std::path::Path;

/// The text above this line is edited in the page itself.
const MARKER: &str = "<!-- Generated from here on. To update: UPDATE_EXPECT=1 cargo test --test quick project::pages -->\n";

/// Checks that `generated` follows the marker line of a page. `UPDATE_EXPECT=1` writes it there.
pub fn check_generated(name: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    let page = fs::read_to_string(&path).unwrap();
    let (intro, _) = page.split_once(MARKER).expect("the page has the marker line");
    let expected = format!("{intro}{MARKER}{generated}");
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(&path, expected).unwrap();
    } else {
        assert!(
            page == expected,
            "{name} is stale: UPDATE_EXPECT=1 cargo test --test quick project::pages"
        );
    }
}

/// A section's heading, followed by the header of its table.
pub fn heading(title: &str, columns: &[&str]) -> String {
    format!("\n## {title}\n\n| {} |\n|{}\n", columns.join(" | "), "---|".repeat(columns.len()))
}

pub fn row(cells: &[String]) -> String {
    format!("| {} |\n", cells.join(" | "))
}

pub fn code(text: &str) -> String {
    format!("`{text}`")
}

/// Escapes plain text for a table cell.
pub fn escape(text: &str) -> String {
    text.replace('|', r"\|").replace('*', r"\*").replace('<', r"\<").replace("__", r"\_\_")
}
