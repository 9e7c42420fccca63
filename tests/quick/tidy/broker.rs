//! The layers of `broker/`: no upward import, no cycle inside a layer, and no way around panic
//! supervision.

use std::collections::BTreeSet;

use super::imports::{absolute_paths, code_of, cycles};
use super::{SourceFile, assert_none, row_of, sources};

/// Bottom first. A layer may use only those before it.
const LAYERS: [&str; 11] = [
    "config",
    "error",
    "runtime",
    "telemetry",
    "storage",
    "state",
    "to_wire",
    "drivers",
    "api",
    "net",
    "server",
];

/// The files of the running node, without the modules that have their own row in `MAY_IMPORT`.
fn layered_sources() -> Vec<SourceFile> {
    sources("src/lib/broker").into_iter().filter(|source| source.module == "broker").collect()
}

/// The module path of a file, relative to `broker`.
fn module_of(source: &SourceFile) -> Vec<&str> {
    source
        .path
        .trim_start_matches("src/lib/broker/")
        .trim_end_matches(".rs")
        .split('/')
        .filter(|part| *part != "mod")
        .collect()
}

/// Every `crate::` or `super::` path in `code` that leads into a layer, relative to `broker`.
fn imports(module: &[&str], code: &str) -> Vec<Vec<String>> {
    let code = code.replace("pub(in crate::broker)", "");
    absolute_paths(&[&["broker"], module].concat(), &code)
        .into_iter()
        .filter(|path| row_of(path) == "broker")
        .filter_map(|path| Some(path.strip_prefix(&["broker".to_owned()])?.to_vec()))
        .collect()
}

/// The paths that `module` must not use. A re-export from the root would hide its layer, so it is
/// one of them.
fn forbidden(module: &[&str], code: &str) -> Vec<String> {
    let own = LAYERS
        .iter()
        .position(|layer| *layer == module[0])
        .unwrap_or_else(|| panic!("{module:?} is in no layer"));
    let is_allowed = |path: &[String]| {
        path.first().is_some_and(|layer| LAYERS[..=own].contains(&layer.as_str()))
    };
    imports(module, code)
        .iter()
        .filter(|path| !is_allowed(path))
        .map(|path| path.join("::"))
        .collect()
}

#[test]
fn no_import_runs_upward() {
    let mut bad = Vec::new();
    for source in layered_sources().iter().filter(|source| !module_of(source).is_empty()) {
        bad.extend(
            forbidden(&module_of(source), &code_of(source))
                .iter()
                .map(|path| format!("{}: may not use broker::{path}", source.path)),
        );
    }
    assert_none(bad);
}

#[test]
fn the_modules_of_a_layer_form_no_cycle() {
    let mut edges = BTreeSet::new();
    for source in layered_sources() {
        let module = module_of(&source);
        let Some(from) = module.get(..2).map(|from| from.join("::")) else { continue };
        let targets = imports(&module, &code_of(&source))
            .into_iter()
            .filter_map(|path| Some(path.get(..2)?.join("::")));
        edges.extend(targets.filter(|to| *to != from).map(|to| (from.clone(), to)));
    }
    assert!(edges.contains(&("api::dispatch".to_owned(), "api::handlers".to_owned())));
    assert_none(cycles(edges));
}

/// A method call needs no import, so a method of `Node` in a higher layer would escape the import
/// check.
#[test]
fn node_has_methods_only_in_its_own_file() {
    let mut bad = Vec::new();
    for source in layered_sources().iter().filter(|source| module_of(source) != ["api", "node"]) {
        source.ban("impl Node ", "belongs in api/node.rs", &mut bad);
    }
    assert_none(bad);
}

#[test]
fn panics_and_poisoned_locks_are_handled_in_one_place() {
    let mut bad = Vec::new();
    for source in
        layered_sources().iter().filter(|source| !module_of(source).starts_with(&["runtime"]))
    {
        for pattern in ["tokio::spawn", "task::spawn", "thread::spawn"] {
            source.ban(pattern, "can lose a panic: use runtime::supervisor", &mut bad);
        }
        source.ban("PoisonError", "can expose half-updated state: use runtime::lock", &mut bad);
    }
    assert_none(bad);
}

#[test]
fn the_layer_check_sees_every_spelling() {
    for (code, expected) in [
        ("use crate::broker::api::node::Node;", &["api::node::Node"][..]),
        ("use super::super::net::accept;", &["net::accept"]),
        ("fn f(node: &crate::broker::Node) {}", &["Node"]),
        (
            "use crate::{os::A, broker::{log::Log, runtime::lock, state::{a, b}, }};",
            &["state::a", "state::b"],
        ),
        ("use super::super::*;", &["*"]),
        ("use crate::broker;", &[""]),
        (
            "use super::watch::Watch; use crate::broker::telemetry::notices; use crate::protocol::api;",
            &[],
        ),
    ] {
        assert_eq!(forbidden(&["storage", "disk"], code), expected, "{code}");
    }
}
