//! One statement does one thing: keeps the most frequent folded statements out of `src/`.

use std::sync::LazyLock;

use regex::Regex;

use super::{assert_none, sources};

/// A tuple of variables or fields.
const NAMES: &str = r"\((?:\s*(?:mut )?\*?[\w.]+\s*,)+\s*(?:(?:mut )?\*?[\w.]+\s*)?\)";
/// The usual names of a `Fetched`, `FetchedBatch` or `ShareRecords`. Their `for_each` is a public
/// visitor of borrowed records, not an iterator's.
const VISITED: [&str; 4] = ["fetched", "batch", "batch?", "records"];

/// Each form, and what to write instead.
static FORMS: LazyLock<[(Regex, &str); 5]> = LazyLock::new(|| {
    [
        (format!(r"\blet {NAMES}\s*=\s*\("), "declare one variable per statement"),
        (format!(r"(?m)^ *{NAMES}\s*=\s*\("), "assign one variable per statement"),
        (r"\.filter\((?:move )?\|_\|".to_owned(), "test the condition with `if`"),
        (r"(?<receiver>\w*\??)\s*\.for_each\(".to_owned(), "use a `for` loop"),
        (r"\.extend\([^;]*?\.then(?:_some)?\(".to_owned(), "use `if` and `push` or `insert`"),
    ]
    .map(|(form, advice)| (Regex::new(&form).unwrap(), advice))
});

/// Returns the line number and the advice for each folded statement.
fn folds(code: &str) -> Vec<(usize, &'static str)> {
    let mut folds = Vec::new();
    for (form, advice) in FORMS.iter() {
        for found in form.captures_iter(code) {
            if found.name("receiver").is_some_and(|name| VISITED.contains(&name.as_str())) {
                continue;
            }
            let end = found.get(0).unwrap().end();
            folds.push((code[..end].lines().count(), *advice));
        }
    }
    folds
}

#[test]
fn statements_are_not_folded() {
    let mut bad = Vec::new();
    for source in sources("src") {
        let lines: Vec<&str> = source.code.iter().map(|(_, line)| line.as_str()).collect();
        for (number, advice) in folds(&lines.join("\n")) {
            bad.push(format!("{}:{number}: {advice}", source.path));
        }
    }
    assert_none(bad);
}

#[test]
fn every_form_is_found() {
    for (code, count) in [
        ("let (a, mut b) =\n    (1, 2);", 1),
        ("f();\n    (self.a, *b) = (1, 2);", 1),
        ("a.filter(|_| b)", 1),
        ("records.iter()\n    .for_each(drop);", 1),
        ("a.extend(b.then(|| c));", 1),
        ("let (a, b) = split(); a.extend(b); c.then(d);", 0),
        ("self.fetched\n    .for_each(|record| visit(record))", 0),
    ] {
        assert_eq!(folds(code).len(), count, "{code}");
    }
}
