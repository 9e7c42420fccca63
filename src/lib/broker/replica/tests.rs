//! Runs the scripts in `tests/scripts/replica`, which specify the replication rules.

use super::script;
use crate::types::script::check_all;

#[test]
fn scripts() {
    check_all("tests/scripts/replica", script::run);
}
