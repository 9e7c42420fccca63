//! Skips tests that need something which the machine lacks.

use std::process::{Command, Stdio};

/// Reports that the calling test cannot run without `requirement`. With `CI=true`, that fails the
/// test.
#[track_caller]
pub fn skip(requirement: &str) {
    assert!(
        !std::env::var("CI").is_ok_and(|ci| ci == "true"),
        "this test needs {requirement}, and CI=true forbids skipping it"
    );
    println!("skipped: needs {requirement}");
}

/// Returns an `unshare` command that runs its arguments in a new mount namespace, or `None` if
/// those are unavailable.
pub fn in_mount_namespace() -> Option<Command> {
    let unshare = || super::system::unshare(&["--mount"]);
    let possible =
        unshare().args(["mount", "-t", "tmpfs", "none", "/mnt"]).stderr(Stdio::null()).status();
    if !possible.is_ok_and(|status| status.success()) {
        skip("mount namespaces");
        return None;
    }
    Some(unshare())
}
