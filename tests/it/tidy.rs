//! Checks the source tree: the layering of modules, banned constructs and the length of files.

mod broker;
mod cycles;
mod flags;
mod folds;
mod host;
mod imports;
mod json_paths;
mod lexer;

use std::fs;
use std::path::{Path, PathBuf};

use self::lexer::blank;

/// A file of module X may name `crate::Y` only if X's row lists Y. The modules between `log` and
/// `txn` do not import each other.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("host", &[]),
    ("types", &["host"]),
    ("os", &["host", "types"]),
    ("accept", &["host", "types", "os"]),
    ("wire", &["types"]),
    ("config", &["types"]),
    ("access", &["types"]),
    ("fault", &["types", "wire"]),
    ("schema", &["types"]),
    ("log", &["host", "types", "os", "wire", "config"]),
    ("replica", &["types", "config"]),
    ("raft", &["host", "types", "os", "wire", "config"]),
    ("controller", &["types", "wire", "config", "access"]),
    ("group", &["types", "wire", "config", "access"]),
    ("txn", &["types", "wire", "config"]),
    ("share", &["types", "wire", "config"]),
    ("partition", &["types", "os", "wire", "log", "replica", "controller"]),
    ("inspect", &["types", "os", "wire", "log", "raft"]),
    ("client", &["host", "types", "os", "wire", "config", "access"]),
    (
        "broker",
        &[
            "host",
            "types",
            "os",
            "accept",
            "wire",
            "config",
            "access",
            "fault",
            "log",
            "replica",
            "raft",
            "controller",
            "group",
            "txn",
            "share",
            "partition",
            "client",
        ],
    ),
    ("toolkit", &["types", "os", "config", "schema", "client"]),
    ("http", &["host", "os", "accept", "client"]),
    ("registry", &["types", "os", "config", "schema", "client", "http"]),
    ("cluster", &["types", "os", "accept", "wire", "config", "fault", "log", "client", "broker"]),
    ("console", &["types", "os", "schema", "client", "http", "registry", "toolkit", "cluster"]),
    (
        "sim",
        &[
            "host",
            "fault",
            "inspect",
            "client",
            "broker",
            "types",
            "os",
            "wire",
            "config",
            "log",
            "replica",
            "raft",
            "controller",
            "group",
            "txn",
            "share",
            "partition",
        ],
    ),
];
/// The library modules that the binary may import.
const BINARY_MAY_IMPORT: &[&str] = &[
    "types", "os", "config", "client", "broker", "cluster", "inspect", "toolkit", "schema",
    "registry", "console",
];
/// The modules of the binary. Each may import only those before it.
const BINARY_ORDER: &[&str] = &[
    "error",
    "args",
    "output",
    "context",
    "process",
    "session",
    "command",
    "containers",
    "cmd",
    "cli",
    "main",
];
/// The state machines. They use no clock, no threads and no hash-dependent iteration order.
const CORES: &[&str] = &["access", "replica", "raft", "controller", "group", "txn", "share"];
/// Modules in which futures may be awaited.
const ASYNC: &[&str] = &[
    "host", "accept", "sim", "client", "broker", "cluster", "toolkit", "http", "registry",
    "console",
];
/// Parts of names that exist only on some systems. `.ci/macos` finds any others, but takes minutes.
const SYSTEM_SPECIFIC: &[&str] = &[
    "target_os",
    "target_env",
    "target_vendor",
    "os::linux",
    "os::macos",
    "pidfd",
    "signalfd",
    "epoll",
    "prctl",
    "ptracer",
    "death_signal",
    "fallocate",
    "fadvise",
    "sendfile64",
    "syncfs",
    "statfs",
    "sysinfo",
    "ReadWriteFlags",
    "setpipe_size",
    "RDHUP",
    "si_code",
    "MsgFlags::MSG_NOSIGNAL",
    "MSG_MORE",
    "TcpCork",
    "TcpCongestion",
    "TcpKeepIdle",
    "TcpUserTimeout",
    "tcp_user_timeout",
    "AcceptConn",
];
const LINES_MAX: usize = 1000;

/// A Rust source file.
struct Source {
    /// The path relative to the package root.
    path: String,
    /// Its top-level library module. Empty for files outside the library.
    module: String,
    text: String,
    /// The numbered lines before any inline test module, with comments and strings blanked. Empty
    /// for a test-only file.
    code: Vec<(usize, String)>,
}

impl Source {
    fn read(root: &Path, file: &Path) -> Source {
        let path = file.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
        let text = fs::read_to_string(file).unwrap();
        let module = path
            .strip_prefix("src/lib/")
            .and_then(|rest| rest.split_once('/'))
            .map_or("", |(module, _)| module)
            .to_owned();
        let tests_alone =
            path.starts_with("tests/") || path.contains("/tests/") || is_test_module(file);
        let end = text
            .rfind("#[cfg(test)]")
            .filter(|at| text[*at..].contains("mod tests {"))
            .unwrap_or(text.len());
        let body = if tests_alone { "" } else { &text[..end] };
        let code =
            blank(body).lines().enumerate().map(|(at, line)| (at + 1, line.to_owned())).collect();
        Source { path, module, text, code }
    }

    fn ban(&self, pattern: &str, why: &str, bad: &mut Vec<String>) {
        for (number, line) in &self.code {
            if line.contains(pattern) {
                bad.push(format!("{}:{number}: `{}` {why}", self.path, pattern.trim()));
            }
        }
    }
}

/// Returns whether the parent module declares this file under `#[cfg(test)]`.
fn is_test_module(file: &Path) -> bool {
    let name = file.file_stem().unwrap().to_str().unwrap();
    let parents = [file.with_file_name("mod.rs"), file.parent().unwrap().with_extension("rs")];
    let parent =
        parents.iter().find_map(|parent| fs::read_to_string(parent).ok()).unwrap_or_default();
    parent.lines().zip(parent.lines().skip(1)).any(|(attribute, declared)| {
        attribute == "#[cfg(test)]"
            && declared.trim_start_matches("pub(crate) ").trim_start_matches("pub(super) ")
                == format!("mod {name};")
    })
}

fn rust_files(dir: &Path, out: &mut Vec<PathBuf>) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for entry in entries {
        let path = entry.unwrap().path();
        if path.is_dir() {
            rust_files(&path, out);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            out.push(path);
        }
    }
    out.sort();
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn sources(dir: &str) -> Vec<Source> {
    let mut files = Vec::new();
    rust_files(&root().join(dir), &mut files);
    files.iter().map(|file| Source::read(root(), file)).collect()
}

/// Returns every module name that follows `prefix`, also inside `use crate::{a, b::c}`.
fn modules_named(text: &str, prefix: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (at, _) in text.match_indices(prefix) {
        if text[..at].ends_with(|c: char| c.is_alphanumeric() || "$_:".contains(c)) {
            continue;
        }
        let rest = &text[at + prefix.len()..];
        let names = match rest.strip_prefix('{') {
            None => vec![rest],
            Some(group) => split_group(group),
        };
        for name in names {
            let ident: String = name
                .trim_start()
                .chars()
                .take_while(|c| c.is_alphanumeric() || *c == '_')
                .collect();
            if !ident.is_empty() {
                found.push(ident);
            }
        }
    }
    found
}

/// Splits a `{…}` group into its items. `group` starts after the opening brace.
fn split_group(group: &str) -> Vec<&str> {
    let mut depth = 0;
    let mut start = 0;
    let mut names = Vec::new();
    for (at, c) in group.char_indices() {
        match c {
            '{' => depth += 1,
            '}' if depth == 0 => {
                names.push(&group[start..at]);
                break;
            }
            '}' => depth -= 1,
            ',' if depth == 0 => {
                names.push(&group[start..at]);
                start = at + 1;
            }
            _ => (),
        }
    }
    names
}

/// Returns whether a `super::` path reaches the crate root, which would bypass the layering table.
fn climbs_out(source: &Source) -> bool {
    let inside = source.path.trim_start_matches("src/lib/");
    let depth = inside.split('/').count() - usize::from(inside.ends_with("/mod.rs"));
    source.code.iter().any(|(_, line)| line.contains(&"super::".repeat(depth)))
}

fn assert_none(bad: Vec<String>) {
    assert!(bad.is_empty(), "\n{}", bad.join("\n"));
}

#[test]
fn tidy_layers_hold() {
    let mut bad = Vec::new();
    for source in sources("src/lib").iter().filter(|source| !source.module.is_empty()) {
        let Some((module, allowed)) =
            MAY_IMPORT.iter().find(|(module, _)| *module == source.module)
        else {
            bad.push(format!(
                "{}: no row in the layering table for {}",
                source.path, source.module
            ));
            continue;
        };
        for name in modules_named(&blank(&source.text), "crate::") {
            if name != *module && !allowed.contains(&name.as_str()) {
                bad.push(format!("{}: {module} may not import {name}", source.path));
            }
        }
        if climbs_out(source) {
            bad.push(format!(
                "{}: name the crate's root as `crate::`, not by `super::`",
                source.path
            ));
        }
    }
    for source in sources("src/bin") {
        for name in modules_named(&blank(&source.text), "klog::") {
            if !BINARY_MAY_IMPORT.contains(&name.as_str()) {
                bad.push(format!("{}: the binary may not import {name}", source.path));
            }
        }
    }
    assert_none(bad);
}

#[test]
fn tidy_binary_modules_have_no_cycles() {
    let mut bad = Vec::new();
    for source in sources("src/bin") {
        let module =
            source.path.strip_prefix("src/bin/klog/").unwrap().split(['/', '.']).next().unwrap();
        let own = BINARY_ORDER
            .iter()
            .position(|known| *known == module)
            .unwrap_or_else(|| panic!("{module} has no place in the order"));
        let code: Vec<&str> = source.code.iter().map(|(_, line)| line.as_str()).collect();
        let later = modules_named(&code.join("\n"), "crate::")
            .into_iter()
            .filter(|name| !BINARY_ORDER[..=own].contains(&name.as_str()));
        bad.extend(later.map(|name| format!("{}: {module} may not import {name}", source.path)));
    }
    assert_none(bad);
}

#[test]
fn tidy_banned_constructs_are_absent() {
    let mut bad = Vec::new();
    for source in sources("src") {
        let in_library = source.path.starts_with("src/lib/");
        let is_core = CORES.contains(&source.module.as_str());
        let may_await = !in_library || ASYNC.contains(&source.module.as_str());
        if source.module != "os" {
            for pattern in [
                "unsafe {",
                "unsafe fn",
                "unsafe impl",
                "unsafe extern",
                "allow(unsafe_code)",
                "expect(unsafe_code)",
            ] {
                source.ban(pattern, "is allowed only in os/", &mut bad);
            }
        }
        source.ban(".unwrap()", "gives no reason: use `expect`, or return an error", &mut bad);
        source.ban("todo!(", "marks unfinished code", &mut bad);
        source.ban("unimplemented!(", "marks unfinished code", &mut bad);
        source.ban("dbg!(", "is debugging output", &mut bad);
        // There is no notification when a pipe has been drained, so this file must poll.
        if source.path != "src/bin/klog/cmd/consume/stdout.rs" {
            source.ban("thread::sleep(", "is not allowed: wait for an event", &mut bad);
        }
        if in_library {
            source.ban(
                " panic!(",
                "is not allowed: return an error, or assert an invariant",
                &mut bad,
            );
            source.ban("anyhow", "is for the binary", &mut bad);
            source.ban("clap::", "is for the binary", &mut bad);
            source.ban("println!(", "is for the binary", &mut bad);
        }
        if !may_await {
            source.ban("async fn", "is for broker, client, cluster and toolkit", &mut bad);
            source.ban(".await", "is for broker, client, cluster and toolkit", &mut bad);
        }
        if is_core {
            for pattern in [
                "HashMap",
                "HashSet",
                "Instant::now",
                "SystemTime::now",
                "std::thread",
                "tokio::",
                "std::fs",
                "getrandom",
            ] {
                source.ban(pattern, "is not allowed in a state machine", &mut bad);
            }
        }
    }
    for source in sources("tests") {
        // `support/wait.rs` has the only polling loop, which has a deadline.
        let sleeps = ["sleep(", "park_timeout("].iter().any(|call| source.text.contains(call));
        if sleeps
            && source.path != "tests/it/tidy.rs"
            && !source.path.starts_with("tests/it/support")
        {
            bad.push(format!(
                "{}: tests don't sleep: wait on a condition with a deadline",
                source.path
            ));
        }
    }
    assert_none(bad);
}

#[test]
fn tidy_only_os_is_system_specific() {
    let mut bad = Vec::new();
    for source in sources("src").iter().filter(|source| source.module != "os") {
        SYSTEM_SPECIFIC.iter().for_each(|name| {
            source.ban(name, "is system-specific: add a function to os/sys/", &mut bad)
        });
        for (line, (number, _)) in
            source.text.lines().zip(&source.code).filter(|(_, (_, code))| code.contains('"'))
        {
            let found = ["\"/proc", "\"/sys", "feature = \"portable\""]
                .into_iter()
                .filter(|text| line.contains(text));
            bad.extend(found.map(|text| {
                format!(
                    "{}:{number}: `{text}` is system-specific: add a function to os/sys/",
                    source.path
                )
            }));
        }
    }
    assert_none(bad);
}

#[test]
fn tidy_files_are_short_and_have_a_module_comment() {
    let mut bad = Vec::new();
    for source in ["src", "tests", "benches", "fuzz", "examples"].into_iter().flat_map(sources) {
        let lines_count = source.text.lines().count();
        if lines_count > LINES_MAX {
            bad.push(format!("{}: {lines_count} lines", source.path));
        }
        let opened = source.text.starts_with("//!") || source.text.starts_with("#!");
        if !opened {
            bad.push(format!("{}: open with `//!`: state the one job of the file", source.path));
        }
    }
    assert_none(bad);
}

#[test]
fn tidy_helpers_parse_source_correctly() {
    let text = "use crate::{types::{A, B}, wire::C};\nlet x = crate::log::Log; $crate::no; // \
         crate::never";
    assert_eq!(modules_named(&blank(text), "crate::"), ["types", "wire", "log"]);
    assert_eq!(blank("a(\"b > \\\" c\") // d"), "a(\"        \") \n");
    let source = |path: &str, text: &str| Source {
        path: path.to_owned(),
        module: String::new(),
        text: String::new(),
        code: vec![(1, text.to_owned())],
    };
    assert!(climbs_out(&source("src/lib/log/mod.rs", "use super::wire::X;")));
    assert!(!climbs_out(&source("src/lib/log/segment.rs", "use super::index::X;")));
    assert!(climbs_out(&source("src/lib/log/segment.rs", "use super::super::wire::X;")));
}
