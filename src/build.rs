//! Links the debug binary at a fixed address on Linux.
//!
//! An unoptimised klog has 400,000 relocations, and applying them is most of the time that it takes
//! to start. The tests start it 20,000 times. A release build stays position-independent.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=src/build.rs");
    let is = |name: &str, value: &str| env::var(name).is_ok_and(|actual| actual == value);
    let is_glibc = is("CARGO_CFG_TARGET_OS", "linux") && is("CARGO_CFG_TARGET_ENV", "gnu");
    if is_glibc && is("PROFILE", "debug") {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
}
