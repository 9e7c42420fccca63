//! Checks that the manual has every page, flag, variable and key that the code names.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use klog::cluster::Environment;
use regex::Regex;

use super::{Page, REPO, files_under, help_json};

#[test]
fn readme_links_to_every_page() {
    let readme = read("README.md");
    let mut unlisted = files_under("docs", "md");
    unlisted.retain(|path| {
        !readme.contains(&format!("]({})", path.strip_prefix(REPO).unwrap().display()))
    });
    assert!(unlisted.is_empty(), "README.md does not list {unlisted:?}");
}

#[test]
fn pages_named_in_the_source_exist() {
    let mention = Regex::new(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?").unwrap();
    let mut checked = 0;
    let mut errors = Vec::new();
    for path in [files_under("src", "rs"), files_under("src", "md")].concat() {
        for found in mention.captures_iter(&fs::read_to_string(&path).unwrap()) {
            checked += 1;
            let page = Path::new(REPO).join(&found[1]);
            let exists = page.exists()
                && found.get(2).is_none_or(|anchor| Page::read(&page).has_anchor(anchor.as_str()));
            if !exists {
                errors.push(format!("{}: there is no {}", path.display(), &found[0]));
            }
        }
    }
    assert!(checked > 0, "found no page in the source");
    assert!(errors.is_empty(), "{}", errors.join("\n"));
}

/// Only a subcommand's own pages count, because other subcommands have flags of the same names.
#[test]
fn every_flag_of_produce_and_consume_is_on_one_of_its_pages() {
    let help = help_json();
    let verbs = help["verbs"].as_array().unwrap();
    let mut missing = Vec::new();
    for (subcommand, pages) in [
        ("produce", ["producing.md", "generating.md", "shipping-logs.md", "schemas.md"]),
        ("consume", ["consuming.md", "processing.md", "share-groups.md", "schemas.md"]),
    ] {
        let mut shown = BTreeSet::new();
        for path in files_under("docs", "md") {
            if pages.iter().any(|name| path.ends_with(name)) {
                shown.extend(flags_shown(&Page::read(&path), subcommand));
            }
        }
        let verb = verbs.iter().find(|verb| verb["name"] == subcommand).unwrap();
        let flags = verb["flags"].as_array().unwrap();
        assert!(flags.len() > 20, "{subcommand} has only {} flags", flags.len());
        for flag in flags.iter().filter(|flag| flag["plain"] == false) {
            let long = format!("--{}", flag["name"].as_str().unwrap());
            let short = flag["short"].as_str().map(|letter| format!("-{letter}"));
            if !shown.contains(&long) && !short.is_some_and(|short| shown.contains(&short)) {
                missing.push(format!("{subcommand} {long} is in none of {pages:?}"));
            }
        }
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

#[test]
fn environment_reference_lists_exactly_the_variables_in_the_source() {
    let literal = Regex::new(r#""(KLOG_[A-Z0-9_]+)"#).unwrap();
    let mut in_source = BTreeSet::new();
    for path in files_under("src", "rs") {
        let relative = path.strip_prefix(REPO).unwrap().with_extension("");
        if relative.iter().any(|part| part == "tests" || part == "sim") {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let product = text.split("\nmod tests {").next().unwrap();
        in_source.extend(captures(&literal, product).map(family));
    }

    let page = read("docs/reference/environment.md");
    let name = Regex::new(r"`(KLOG_[A-Z0-9_]+)").unwrap();
    let listed: BTreeSet<_> = captures(&name, &page).map(family).collect();
    let different: Vec<_> = in_source.symmetric_difference(&listed).collect();
    assert!(different.is_empty(), "only in the source, or only in environment.md: {different:?}");
}

/// The error for an unknown key lists the valid keys at that place in the file.
#[test]
fn cluster_file_reference_lists_every_key() {
    let page = read("docs/reference/cluster-yaml.md");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.yaml");
    let quoted = Regex::new("(`[a-z-]+`)").unwrap();
    for (heading, yaml) in [
        ("Top-level keys", "unknown: 1"),
        ("Nodes", "nodes: [{unknown: 1}]"),
        ("Topics", "topics: {orders: {unknown: 1}}"),
        ("Users", "users: [{unknown: 1}]"),
        ("ACLs", "acls: [{unknown: 1}]"),
        ("ACLs", "acls: [{binding: {unknown: 1}}]"),
        ("Quotas", "quotas: [{unknown: 1}]"),
        ("Schemas", "schemas: [{unknown: 1}]"),
        ("Seeds", "seeds: [{unknown: 1}]"),
        ("Faults", "faults: [{unknown: 1}]"),
    ] {
        fs::write(&file, yaml).unwrap();
        let error = Environment::read(&file).unwrap_err().to_string();
        let (_, expected) = error.split_once(", expected").unwrap();
        let keys: Vec<_> = captures(&quoted, expected).collect();
        assert!(!keys.is_empty(), "{error}");
        let section = page.split("\n## ").find(|section| section.starts_with(heading)).unwrap();
        for key in keys {
            assert!(section.contains(key), "'{heading}' in cluster-yaml.md lacks {key}");
        }
    }
}

/// The flags in a page's commands of one subcommand, and in inline code that starts with a flag.
fn flags_shown(page: &Page, subcommand: &str) -> Vec<String> {
    let flag = Regex::new(r"(?:^|\s)(--[a-z-]+|-[A-Za-z])").unwrap();
    let invocations = page.invocations();
    let code = invocations.iter().map(String::as_str).chain(page.inline_code());
    code.filter(|code| code.starts_with('-') || code.starts_with(subcommand))
        .flat_map(|code| captures(&flag, code))
        .map(str::to_owned)
        .collect()
}

fn read(name: &str) -> String {
    fs::read_to_string(Path::new(REPO).join(name)).unwrap()
}

/// The first group of each match.
fn captures<'a>(pattern: &'a Regex, text: &'a str) -> impl Iterator<Item = &'a str> {
    pattern.captures_iter(text).map(|found| found.get(1).unwrap().as_str())
}

/// Reduces a variable of `--exec` to its prefix, because the source builds those names at run time.
fn family(variable: &str) -> String {
    let prefix = "KLOG_RECORD_";
    if variable.starts_with(prefix) { prefix.to_owned() } else { variable.to_owned() }
}
