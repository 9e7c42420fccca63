//! The files of the library and of the binary import each other without cycles.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;

use super::imports::{absolute_paths, code_of, cycles};
use super::{SourceFile, assert_none, sources};

/// In these modules, even a parent and its child form no cycle.
const ACYCLIC: [(&str, &[&str]); 2] = [
    ("src/lib", &["cluster::containers"]),
    ("src/bin/klog", &["cmd::serve", "cmd::consume", "session"]),
];

/// The cycles that remain: one module of each, and how many modules it has. None may grow.
const KNOWN_CYCLES: &[(&str, usize)] = &[
    // A connection re-authenticates before a request, and SASL sends its requests over it.
    ("client::connection", 2),
    // The state stores the options, and the options, the home directory and the services each
    // derive paths, ports and credentials from the others.
    ("cluster::store::state", 17),
    // Records, commands and the image contain each other's types, and `decide` calls the rules,
    // which take its context.
    ("broker::controller::image", 19),
    // A group converts between the protocols, and each step continues after its append.
    ("broker::coordinator::group::state", 11),
    // Each facade calls its simulated twin, which implements the facade's traits or spawns tasks.
    ("host::net", 2),
    ("host::task", 7),
    // A segment holds its health, a read consults it, and verifying it is a read.
    ("broker::log::read", 5),
    // A repair drives the refetcher, which reads the old segments through the repair's job.
    ("broker::log::integrity::repair", 2),
    // A simulated node or world owns its actors, and each actor acts on its owner.
    ("sim::node", 8),
    ("sim::servers::world", 9),
];

#[test]
fn sibling_files_form_no_new_cycle() {
    let mut bad = Vec::new();
    let mut unseen = BTreeSet::from_iter(KNOWN_CYCLES);
    for root in ["src/lib", "src/bin/klog"] {
        let all = sources(root);
        let files = Vec::from_iter(all.iter().map(|source| (module_of(source), code_of(source))));
        for cycle in components(&sibling_edges(&files)) {
            let known = KNOWN_CYCLES
                .iter()
                .find(|(module, count)| cycle.contains(*module) && cycle.len() == *count);
            match known {
                Some(known) => _ = unseen.remove(known),
                None => bad.push(format!("{root}: these import each other: {cycle:?}")),
            }
        }
    }
    bad.extend(unseen.iter().map(|known| format!("{known:?} is no longer such a cycle")));
    assert_none(bad);
}

#[test]
fn sibling_cycle_is_found_through_a_reexport() {
    for (parent, child, cycles_count) in [
        ("", "use super::b::B;", 1),
        ("pub use b::B;", "use super::B;", 1),
        ("use self::b::{A, B};", "fn f() { crate::a::B::new() }", 1),
        ("pub use c::C; struct B;", "use super::B;", 0),
    ] {
        let files = [("a", parent), ("a::b", "use super::c::C;"), ("a::c", child)];
        let files = files.map(|(module, code)| (module.to_owned(), code.to_owned()));
        assert_eq!(components(&sibling_edges(&files)).len(), cycles_count, "{parent} {child}");
    }
}

#[test]
fn files_of_acyclic_modules_form_no_cycle() {
    for (directory, roots) in ACYCLIC {
        let all = sources(directory);
        for root in roots {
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
}

/// Two folders can import each other although no two of their files do.
#[test]
fn folders_of_cmd_form_no_cycle() {
    let all = sources("src/bin/klog/cmd");
    let files = Vec::from_iter(all.iter().map(|source| (module_of(source), code_of(source))));
    let folder = |module: &str| module.split("::").nth(1).map(str::to_owned);
    let between: BTreeSet<(String, String)> = edges(&files)
        .iter()
        .filter_map(|(from, to)| folder(from).zip(folder(to)))
        .filter(|(from, to)| from != to)
        .collect();
    assert!(!between.is_empty(), "cmd has no imports");
    assert_none(cycles(between));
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

/// Returns which file uses an item that another defines, unless one module contains the other.
fn sibling_edges(files: &[(String, String)]) -> BTreeSet<(String, String)> {
    let visibility = Regex::new(r"pub\(in [\w:]+\)").unwrap();
    let modules = BTreeSet::from_iter(files.iter().map(|(module, _)| module.as_str()));
    let imports = imported_names(files, &modules);
    let mut edges = BTreeSet::new();
    for (from, code) in files {
        let module: Vec<&str> = from.split("::").collect();
        for path in absolute_paths(&module, &visibility.replace_all(code, "")) {
            let path = definition_of(path, &imports);
            let mut enclosing = (1..=path.len()).rev().map(|len| path[..len].join("::"));
            let Some(to) = enclosing.find(|to| modules.contains(to.as_str())) else { continue };
            if !is_within(from, &to) && !is_within(&to, from) {
                edges.insert((from.clone(), to));
            }
        }
    }
    edges
}

/// Maps the path of each name that a `use` brings into a module to the path that it stands for.
type Imports = BTreeMap<Vec<String>, Vec<String>>;

fn imported_names(files: &[(String, String)], modules: &BTreeSet<&str>) -> Imports {
    let declaration = Regex::new(r"\buse ((\w+)[^;]*);").unwrap();
    let mut imports = Imports::new();
    for (from, code) in files {
        let module: Vec<&str> = from.split("::").collect();
        for found in declaration.captures_iter(code) {
            let names_child = modules.contains(format!("{from}::{}", &found[2]).as_str());
            let prefix = if names_child { "self::" } else { "" };
            for path in absolute_paths(&module, &format!("{prefix}{}", &found[1])) {
                let Some(name) = path.last() else { continue };
                let alias = format!("{from}::{name}");
                if !modules.contains(alias.as_str()) {
                    imports.insert(alias.split("::").map(str::to_owned).collect(), path);
                }
            }
        }
    }
    imports
}

/// Follows re-exports to the module that defines the item.
fn definition_of(mut path: Vec<String>, imports: &Imports) -> Vec<String> {
    const REEXPORTS_MAX: usize = 9;
    for _ in 0..REEXPORTS_MAX {
        let Some(len) = (1..=path.len()).find(|len| imports.contains_key(&path[..*len])) else {
            break;
        };
        path = [&imports[&path[..len]][..], &path[len..]].concat();
    }
    path
}

/// Returns the sets of modules that all reach each other (strongly connected components).
fn components(edges: &BTreeSet<(String, String)>) -> BTreeSet<BTreeSet<&str>> {
    let mut direct: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (from, to) in edges {
        direct.entry(from).or_default().push(to);
    }

    let mut reachable: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (from, next) in &direct {
        let reached = reachable.entry(from).or_default();
        let mut pending = next.clone();
        while let Some(module) = pending.pop() {
            if reached.insert(module) {
                pending.extend(direct.get(module).into_iter().flatten());
            }
        }
    }

    let mut components = BTreeSet::new();
    for (from, reached) in &reachable {
        if reached.contains(from) {
            let leads_back = |to: &&str| reachable.get(to).is_some_and(|next| next.contains(from));
            components.insert(reached.iter().copied().filter(leads_back).collect());
        }
    }
    components
}

fn module_of(source: &SourceFile) -> String {
    let path = source.path.trim_start_matches("src/bin/klog/").trim_start_matches("src/lib/");
    path.trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::")
}

fn is_within(path: &str, module: &str) -> bool {
    path.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}
