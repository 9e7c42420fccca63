//! Finds out whether the process was started without a stdout. Before `main`, Rust opens `/dev/null`
//! in its place, so the check must run even earlier.
#![allow(unsafe_code)]

use std::sync::atomic::{AtomicBool, Ordering};

use nix::libc::{F_GETFD, STDOUT_FILENO, fcntl};

static WAS_CLOSED: AtomicBool = AtomicBool::new(false);

// SAFETY: the loader calls each pointer in this section once, and `check` needs no runtime.
#[used]
#[cfg_attr(target_os = "linux", unsafe(link_section = ".init_array"))]
#[cfg_attr(target_os = "macos", unsafe(link_section = "__DATA,__mod_init_func"))]
static CHECK: extern "C" fn() = check;

/// Returns whether stdout was closed at the start, as by `>&-`.
pub fn was_stdout_closed() -> bool {
    WAS_CLOSED.load(Ordering::Relaxed)
}

extern "C" fn check() {
    // SAFETY: `F_GETFD` takes no pointer, and only fails for a descriptor that is not open.
    let flags = unsafe { fcntl(STDOUT_FILENO, F_GETFD) };
    WAS_CLOSED.store(flags < 0, Ordering::Relaxed);
}
