//! Checks the layering of the source tree, and the constructs that each layer may use.

mod broker;
mod cycles;
mod flags;
mod host;
mod imports;
mod json_paths;
mod lexer;

use std::borrow::Borrow;
use std::fs;
use std::path::{Path, PathBuf};

use self::imports::{absolute_paths, code_of};
use self::lexer::blank;

/// A file belongs to the innermost module with a row, and may name only the modules in that row.
/// Listing a module does not allow its children that have rows of their own.
const MAY_IMPORT: &[(&str, &[&str])] = &[
    ("host", &[]),
    ("types", &["host"]),
    ("os", &["host", "types"]),
    ("protocol", &["types"]),
    ("config", &["types"]),
    ("security", &["types"]),
    ("security::tls", &["host", "types", "config", "security"]),
    ("net", &["host", "types", "security", "security::tls"]),
    ("net::accept", &["host", "types", "os"]),
    ("net::monitor", &["host", "types", "os", "net::accept"]),
    ("net::http_server", &["host", "os", "security::tls", "net::accept"]),
    ("client", &["host", "types", "os", "protocol", "config", "security", "security::tls", "net"]),
    ("resources", &["types", "config", "client"]),
    ("broker::peer", &["host", "types", "os", "protocol", "net"]),
    ("broker::fault", &["types", "protocol"]),
    ("broker::log", &["host", "types", "os", "protocol", "config"]),
    ("broker::replica", &["types", "config"]),
    ("broker::quorum", &["host", "types", "os", "protocol", "config"]),
    ("broker::controller", &["types", "protocol", "config", "security"]),
    ("broker::coordinator", &[]),
    ("broker::coordinator::group", &["types", "protocol", "config", "security"]),
    ("broker::coordinator::txn", &["types", "protocol", "config"]),
    ("broker::coordinator::share", &["types", "protocol", "config"]),
    (
        "broker::partition",
        &["types", "os", "protocol", "broker::log", "broker::replica", "broker::controller"],
    ),
    ("broker::inspect", &["types", "os", "protocol", "broker::log", "broker::quorum"]),
    (
        "broker",
        &[
            "host",
            "types",
            "os",
            "protocol",
            "config",
            "security",
            "security::tls",
            "net",
            "net::accept",
            "net::monitor",
            "client",
            "broker::peer",
            "broker::fault",
            "broker::log",
            "broker::replica",
            "broker::quorum",
            "broker::controller",
            "broker::coordinator::group",
            "broker::coordinator::txn",
            "broker::coordinator::share",
            "broker::partition",
        ],
    ),
    ("schema", &["types"]),
    ("records", &["types", "client", "schema"]),
    ("registry", &["types", "os", "config", "net", "net::http_server", "client", "schema"]),
    ("tools", &["types", "os", "config", "client", "schema", "records"]),
    ("tools::read", &["types", "os", "config", "client", "schema", "records", "registry", "tools"]),
    (
        "tools::admin",
        &[
            "resources",
            "types",
            "os",
            "config",
            "net::monitor",
            "client",
            "schema",
            "records",
            "tools",
            "tools::read",
        ],
    ),
    (
        "tools::write",
        &[
            "types",
            "os",
            "config",
            "client",
            "schema",
            "records",
            "registry",
            "tools",
            "tools::read",
            "tools::admin",
        ],
    ),
    (
        "tools::copy",
        &[
            "protocol",
            "registry",
            "tools::write",
            "types",
            "os",
            "config",
            "client",
            "schema",
            "records",
            "tools",
            "tools::read",
            "tools::admin",
        ],
    ),
    (
        "tools::backup",
        &[
            "types",
            "os",
            "protocol",
            "config",
            "client",
            "schema",
            "records",
            "registry",
            "tools",
            "tools::read",
            "tools::admin",
            "tools::write",
            "tools::copy",
        ],
    ),
    (
        "tools::apply",
        &[
            "types",
            "config",
            "client",
            "resources",
            "schema",
            "records",
            "registry",
            "tools",
            "tools::admin",
        ],
    ),
    (
        "cluster",
        &[
            "types",
            "os",
            "protocol",
            "config",
            "net::accept",
            "client",
            "broker::peer",
            "broker::fault",
            "broker::log",
            "broker",
            "resources",
            // Only `lifecycle/apply.rs` names these, because they need the feature `console`.
            "registry",
            "tools",
            "tools::apply",
        ],
    ),
    ("cluster::containers", &["types", "os", "config", "client", "broker", "registry", "cluster"]),
    (
        "console",
        &[
            "types",
            "os",
            "config",
            "net::http_server",
            "client",
            "schema",
            "records",
            "registry",
            "tools",
            "tools::read",
            "tools::admin",
            "tools::write",
            "tools::copy",
            "cluster",
        ],
    ),
    (
        "rest",
        &[
            "types",
            "os",
            "net::http_server",
            "client",
            "schema",
            "records",
            "registry",
            "tools",
            "tools::read",
            "tools::admin",
            "tools::write",
        ],
    ),
    (
        "sim",
        &[
            "host",
            "types",
            "os",
            "protocol",
            "config",
            "client",
            "broker::peer",
            "broker::fault",
            "broker::log",
            "broker::replica",
            "broker::quorum",
            "broker::controller",
            "broker::coordinator::group",
            "broker::coordinator::txn",
            "broker::coordinator::share",
            "broker::partition",
            "broker::inspect",
            "broker",
        ],
    ),
];
/// The library modules that the binary may import.
const BINARY_MAY_IMPORT: &[&str] = &[
    "types",
    "os",
    "config",
    "client",
    "resources",
    "broker::peer",
    "broker::inspect",
    "broker",
    "schema",
    "records",
    "registry",
    "tools",
    "tools::read",
    "tools::admin",
    "tools::write",
    "tools::copy",
    "tools::backup",
    "tools::apply",
    "cluster",
    "cluster::containers",
    "console",
    "rest",
];
/// The modules of the binary. Each may import only those before it.
const BINARY_ORDER: &[&str] =
    &["error", "args", "output", "context", "process", "session", "command", "cmd", "cli", "main"];
/// The state machines. They use no clock, no threads and no hash-dependent iteration order.
const CORES: &[&str] = &[
    "security",
    "broker::replica",
    "broker::quorum",
    "broker::controller",
    "broker::coordinator::group",
    "broker::coordinator::txn",
    "broker::coordinator::share",
];
/// Modules in which futures may be awaited.
const ASYNC: &[&str] = &[
    "host",
    "security::tls",
    "net",
    "net::accept",
    "net::http_server",
    "net::monitor",
    "client",
    "broker::peer",
    "broker",
    "registry",
    "tools",
    "tools::read",
    "tools::admin",
    "tools::write",
    "tools::copy",
    "tools::backup",
    "tools::apply",
    "cluster",
    "console",
    "rest",
    "sim",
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

/// A Rust source file.
struct SourceFile {
    /// The path relative to the package root.
    path: String,
    /// Its row in [`MAY_IMPORT`]. Empty for the crate's root, `internal` and files outside the
    /// library.
    module: String,
    text: String,
    /// The numbered lines before any inline test module, with comments and strings blanked. Empty
    /// for a test-only file.
    code: Vec<(usize, String)>,
}

impl SourceFile {
    fn read(root: &Path, file: &Path) -> SourceFile {
        let path = file.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
        let text = fs::read_to_string(file).unwrap();
        let module = match path.strip_prefix("src/lib/") {
            Some(inside) if inside.contains('/') && !inside.starts_with("internal/") => {
                row_of(&module_path(inside))
            }
            _ => String::new(),
        };
        let tests_alone =
            path.starts_with("tests/") || path.contains("/tests/") || is_test_module(file);
        let end = text
            .rfind("#[cfg(test)]")
            .filter(|at| text[*at..].contains("mod tests {"))
            .unwrap_or(text.len());
        let body = if tests_alone { "" } else { &text[..end] };
        let code =
            blank(body).lines().enumerate().map(|(at, line)| (at + 1, line.to_owned())).collect();
        SourceFile { path, module, text, code }
    }

    fn ban(&self, pattern: &str, why: &str, bad: &mut Vec<String>) {
        for (number, line) in &self.code {
            if line.contains(pattern) {
                bad.push(format!("{}:{number}: `{}` {why}", self.path, pattern.trim()));
            }
        }
    }
}

/// Returns the module path of a file, which is given relative to `src/lib`.
fn module_path(file: &str) -> Vec<&str> {
    file.trim_end_matches(".rs").split('/').filter(|part| *part != "mod").collect()
}

/// Returns the innermost module of `path` that has a row in [`MAY_IMPORT`], or else its first part.
fn row_of(path: &[impl Borrow<str>]) -> String {
    let mut enclosing = (1..=path.len()).rev().map(|len| path[..len].join("::"));
    let row = enclosing.find(|module| MAY_IMPORT.iter().any(|(row, _)| row == module));
    row.unwrap_or_else(|| path.first().map_or("", |first| first.borrow()).to_owned())
}

/// Returns the rows of everything that `code` names by a path that starts with `root`.
fn rows_named(code: &str, root: &str) -> Vec<String> {
    let mut code = code.replace("$crate::", "other::");
    for start in ["crate::", "super::", "self::"].into_iter().filter(|start| *start != root) {
        code = code.replace(start, "other::");
    }
    let paths = absolute_paths(&[], &code.replace(root, "crate::"));
    let row =
        |path: &Vec<String>| row_of(path.strip_prefix(&["internal".to_owned()]).unwrap_or(path));
    paths.iter().map(row).collect()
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

fn sources(dir: &str) -> Vec<SourceFile> {
    let mut files = Vec::new();
    rust_files(&root().join(dir), &mut files);
    files.iter().map(|file| SourceFile::read(root(), file)).collect()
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
fn climbs_out(source: &SourceFile) -> bool {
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
        let own_path = module_path(source.path.trim_start_matches("src/lib/"));
        let outside_tests = absolute_paths(&own_path, &code_of(source).replace("$crate", "other"));
        let mut names = rows_named(&blank(&source.text), "crate::");
        names.extend(outside_tests.iter().map(|path| row_of(path)));
        for name in names {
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
        for name in rows_named(&blank(&source.text), "klog::") {
            if !BINARY_MAY_IMPORT.contains(&name.as_str()) {
                bad.push(format!("{}: the binary may not import {name}", source.path));
            }
        }
    }
    assert_none(bad);
}

#[test]
fn tidy_rows_list_only_rows_above() {
    for (at, (module, allowed)) in MAY_IMPORT.iter().enumerate() {
        for name in *allowed {
            assert!(MAY_IMPORT[..at].iter().any(|(row, _)| row == name), "{module}: {name}");
        }
    }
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
            for pattern in ["allow(unsafe_code", "expect(unsafe_code"] {
                source.ban(pattern, "is allowed only in os/", &mut bad);
            }
        }
        // There is no notification when a pipe has been drained, so this file must poll.
        if source.path != "src/bin/klog/cmd/consume/stdout.rs" {
            source.ban("thread::sleep(", "is not allowed: wait for an event", &mut bad);
        }
        if in_library {
            source.ban("anyhow", "is for the binary", &mut bad);
            source.ban("clap::", "is for the binary", &mut bad);
        }
        if !may_await {
            source.ban("async fn", "is only for the modules in `ASYNC`", &mut bad);
            source.ban(".await", "is only for the modules in `ASYNC`", &mut bad);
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
            && source.path != "tests/quick/tidy/mod.rs"
            && !source.path.starts_with("tests/support")
        {
            bad.push(format!(
                "{}: tests don't sleep: wait on a condition with a deadline",
                source.path
            ));
        }
    }
    assert_none(bad);
}

/// Keeps a new tool from missing the guards that `hazards` tests.
#[test]
fn tidy_tools_have_one_way_in_and_out() {
    // Benchmarks measure the client itself, and the registry is below the tools. The dead letters
    // of `--exec` are sent from a task, after `Target` has checked their topic.
    let clients = [
        "src/lib/client/",
        "src/lib/sim/",
        "src/lib/registry/",
        "src/bin/klog/cmd/bench/",
        "src/bin/klog/cmd/consume/exec/dead_letter.rs",
    ];
    let owners = [
        (" Event::Records(", "src/lib/tools/read/source/"),
        ("(Event::Records(", "src/lib/tools/read/source/"),
        ("producer.topic(", "src/lib/tools/write/"),
        ("Producer::transactional(", "src/lib/tools/write/job/"),
    ];
    let mut bad = Vec::new();
    for source in sources("src") {
        for (pattern, owner) in owners {
            if !clients.iter().chain([&owner]).any(|path| source.path.starts_with(path)) {
                source.ban(pattern, &format!("belongs in {owner}"), &mut bad);
            }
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
fn tidy_helpers_parse_source_correctly() {
    let text = "use crate::{types::{A, B}, protocol::C};\nlet x = crate::log::Log; $crate::no; // \
         crate::never";
    assert_eq!(modules_named(&blank(text), "crate::"), ["types", "protocol", "log"]);
    let text = "use klog::internal::broker::{Node, log::Log}; use crate::args; klog::types::A";
    assert_eq!(rows_named(text, "klog::"), ["broker", "broker::log", "types"]);
    assert_eq!(blank("a(\"b > \\\" c\") // d"), "a(\"        \") \n");
    let source = |path: &str, text: &str| SourceFile {
        path: path.to_owned(),
        module: String::new(),
        text: String::new(),
        code: vec![(1, text.to_owned())],
    };
    assert!(climbs_out(&source("src/lib/os/mod.rs", "use super::protocol::X;")));
    assert!(!climbs_out(&source("src/lib/os/segment.rs", "use super::index::X;")));
    assert!(climbs_out(&source("src/lib/os/segment.rs", "use super::super::protocol::X;")));
}
