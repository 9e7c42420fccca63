//! The files within each large module of the binary import each other without cycles.

use std::collections::BTreeSet;

use regex::Regex;

use super::imports::{absolute_paths, code_of, cycles};
use super::{Source, assert_none, sources};

const ACYCLIC: [&str; 4] = ["cmd::serve", "cmd::consume", "session", "containers"];

#[test]
fn files_of_the_binary_form_no_cycle() {
    let all = sources("src/bin/klog");
    for root in ACYCLIC {
        let files: Vec<(String, String)> = all
            .iter()
            .filter(|source| is_within(&module_of(source), root))
            .map(|source| (module_of(source), code_of(source)))
            .collect();
        let edges = edges(&files);
        assert!(!edges.is_empty(), "{root} has no imports");
        assert_none(cycles(edges));
    }
}

#[test]
fn cycle_is_found_in_every_spelling() {
    for (parent, child, is_cycle) in [
        ("mod b; use self::b::B;", "use super::A;", true),
        ("mod b; fn f() { b::g() }", "use crate::a::{A, c::C};", true),
        ("mod b; use b::B;", "pub(in crate::a) struct B; use super::c::C;", false),
    ] {
        let files = [("a", parent), ("a::b", child), ("a::c", "")];
        let files = files.map(|(module, code)| (module.to_owned(), code.to_owned()));
        assert_eq!(!cycles(edges(&files)).is_empty(), is_cycle, "{parent} {child}");
    }
}

/// Returns which file uses which. A file is given by its module path and its code.
fn edges(files: &[(String, String)]) -> BTreeSet<(String, String)> {
    let visibility = Regex::new(r"pub\(in [\w:]+\)").unwrap();
    let bare_path = Regex::new(r"(?:^|[^\w:])(\w+)::").unwrap();
    let mut edges = BTreeSet::new();
    for (from, code) in files {
        let code = visibility.replace_all(code, "");
        let module: Vec<&str> = from.split("::").collect();
        let absolute = absolute_paths(&module, &code).into_iter().map(|path| path.join("::"));
        // A parent can name its child without `self::`.
        let children = bare_path.captures_iter(&code).map(|name| format!("{from}::{}", &name[1]));
        for path in absolute.chain(children) {
            let enclosing = files.iter().map(|(to, _)| to).filter(|to| is_within(&path, to));
            let Some(to) = enclosing.max_by_key(|to| to.len()) else { continue };
            if to != from {
                edges.insert((from.clone(), to.clone()));
            }
        }
    }
    edges
}

fn module_of(source: &Source) -> String {
    let path = source.path.trim_start_matches("src/bin/klog/");
    path.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::")
}

fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}
