//! The patterns of `--prune` and of `klog export`. Both select the same things, so that pruning with
//! an export deletes nothing.

use std::cell::Cell;

use regex::Regex;

/// Selects names. Without patterns, it selects everything.
#[derive(Default)]
pub struct Selection(Vec<Pattern>);

struct Pattern {
    text: String,
    regex: Regex,
    has_matched: Cell<bool>,
}

impl Selection {
    /// Takes each pattern with its source text.
    pub fn new(patterns: Vec<(String, Regex)>) -> Selection {
        let pattern = |(text, regex)| Pattern { text, regex, has_matched: Cell::new(false) };
        Selection(patterns.into_iter().map(pattern).collect())
    }

    pub(super) fn is_everything(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether `name` is selected, without counting that as a match.
    pub fn would_select(&self, name: &str) -> bool {
        self.is_everything() || self.0.iter().any(|pattern| pattern.regex.is_match(name))
    }

    pub(super) fn has(&self, name: &str) -> bool {
        let mut has = self.is_everything();
        for pattern in self.0.iter().filter(|pattern| pattern.regex.is_match(name)) {
            pattern.has_matched.set(true);
            has = true;
        }
        has
    }

    /// Counts the matches among declared names, which may not exist yet.
    pub(super) fn note<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        for name in names {
            self.has(name);
        }
    }

    /// Returns the patterns that no name has matched so far.
    pub fn unmatched(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|pattern| !pattern.has_matched.get()).map(|it| it.text.as_str())
    }
}
