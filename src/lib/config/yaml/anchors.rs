//! Rejects the anchors that serde_yaml would resolve to another value.
//!
//! YAML lets a file define an anchor again. serde_yaml then gives the next anchor the same number,
//! so the aliases of the redefined one silently get the value of that next one.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

/// An anchor at the start of a line or after any indicator that a node can follow.
static ANCHOR: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?-u)(?:^|[-?:\[{,])\s*(?:![!-~]*\s+)?&([\w-]+)").expect("the pattern is valid")
});

/// Fails if an anchor that has aliases is defined again, and another anchor follows.
pub fn check(text: &str) -> Result<(), String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || "_-".contains(c);
    let after_stars = text.split('*').skip(1);
    let aliases: BTreeSet<&str> =
        after_stars.filter_map(|after| after.split(|c| !is_name(c)).next()).collect();

    let mut defined = BTreeSet::new();
    let mut redefined = None;
    for (line, number) in text.lines().zip(1..) {
        if line.starts_with("---") {
            defined.clear();
            redefined = None;
        }
        if !line.contains('&') || line.trim_start().starts_with('#') {
            continue;
        }
        for found in ANCHOR.captures_iter(line) {
            if let Some((name, number)) = redefined {
                return Err(format!("line {number} defines the anchor &{name} again; rename it"));
            }
            let (_, [name]) = found.extract();
            let is_new = defined.insert(name);
            if !is_new && aliases.contains(name) {
                redefined = Some((name, number));
            }
        }
    }
    Ok(())
}
