//! What a compatibility level requires of a new version.

use crate::schema::{CompatibilityPolicy, Schema};

/// The level that checks nothing.
pub(super) const NONE: &str = "NONE";

/// Returns against how many of the latest versions a new one is checked.
pub(super) fn checked_count(level: &str) -> usize {
    if level.ends_with("_TRANSITIVE") { usize::MAX } else { usize::from(level != NONE) }
}

/// Checks `new` against `old`, which has this `version`, in the directions that `level` requires.
pub(super) fn conflicts(
    level: &str,
    policy: CompatibilityPolicy,
    new: &Schema,
    old: &Schema,
    version: i32,
) -> Vec<String> {
    let mut reasons = Vec::new();
    if !level.starts_with("FORWARD") {
        for why in new.incompatibilities_under(policy, old) {
            reasons.push(format!("the new schema cannot read version {version}: {why}"));
        }
    }
    if !level.starts_with("BACKWARD") {
        for why in old.incompatibilities_under(policy, new) {
            reasons.push(format!("version {version} cannot read the new schema: {why}"));
        }
    }
    reasons
}
