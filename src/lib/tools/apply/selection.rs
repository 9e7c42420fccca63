//! The patterns of `--prune` and of `klog export`. Both select the same things, so that pruning with
//! an export deletes nothing.

use std::cell::Cell;

use regex::Regex;

use crate::args;
use crate::error::Failure;

/// Selects names. Without patterns, it selects everything.
pub struct Selection(Vec<Pattern>);

struct Pattern {
    text: String,
    regex: Regex,
    has_matched: Cell<bool>,
}

impl Selection {
    pub fn new(patterns: &[String]) -> Result<Selection, Failure> {
        let pattern = |(text, regex)| Pattern { text, regex, has_matched: Cell::new(false) };
        Ok(Selection(args::patterns(patterns)?.into_iter().map(pattern).collect()))
    }

    /// Parses the values of `--prune`.
    pub fn of_prune(patterns: &[String]) -> Result<Selection, Failure> {
        if patterns.iter().any(String::is_empty) {
            let failure = Failure::usage("the pattern of --prune is empty");
            return Err(failure.hint("to prune among all names, give --prune without a value"));
        }
        let is_file = |text: &&String| [".yaml", ".yml", "/"].iter().any(|end| text.ends_with(end));
        if let Some(file) = patterns.iter().find(is_file) {
            let failure = Failure::usage(format!("--prune takes a pattern, not '{file}'"));
            return Err(failure.hint("give the file with -f"));
        }
        Selection::new(patterns)
    }

    pub fn is_everything(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, name: &str) -> bool {
        let mut has = self.is_everything();
        for pattern in self.0.iter().filter(|pattern| pattern.regex.is_match(name)) {
            pattern.has_matched.set(true);
            has = true;
        }
        has
    }

    /// Counts the matches among declared names, which may not exist yet.
    pub fn note<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        for name in names {
            self.has(name);
        }
    }

    /// Returns the patterns that no name has matched so far.
    pub fn unmatched(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter(|pattern| !pattern.has_matched.get()).map(|it| it.text.as_str())
    }
}
