//! The terminal transcripts in `tests/scripts/cli`. `transcript.rs` describes their format.

use std::fs;

use crate::support::Node;
use crate::support::registry::{SCHEMAS, broken_registry, node_with_registry};
use crate::transcript::{SCRIPTS, check_against, matches_pattern};

fn check(name: &str) {
    check_against(name, &Node::start(), &[]);
}

#[test]
fn ellipsis_matches_any_text() {
    for (expected, line, fit) in [
        ("a", "a", true),
        ("a", "ab", false),
        ("a…", "abc", true),
        ("a…c", "abc", true),
        ("a…c", "abcd", false),
        ("…b…", "abc", true),
        ("a…a", "a", false),
        ("a…b…c", "a1b2bc", true),
    ] {
        assert_eq!(matches_pattern(expected, line), fit, "{expected} {line}");
    }
}

#[test]
fn transcripts_need_neither_gnu_tools_nor_linux() {
    let padded = regex::Regex::new(r"\b(wc|uniq -c|od) [^|;]*(\| \w+)?").unwrap();
    // Error numbers above 34 differ between systems.
    let unportable = regex::Regex::new(
        r"^\$.*( timeout | setsid |sed -[iu]|date -d|/dev/full|/proc/|\\[|?+])|os error (3[5-9]|[4-9]\d|\d{3})",
    );
    let unportable = unportable.unwrap();
    for file in fs::read_dir(SCRIPTS).unwrap() {
        let path = file.unwrap().path();
        for line in fs::read_to_string(&path).unwrap().lines() {
            let is_padded = line.starts_with("$ ")
                && padded.find_iter(line).any(|found| !found.as_str().ends_with("| squeeze"));
            assert!(!is_padded && !unportable.is_match(line), "{}: {line}", path.display());
        }
    }
}

#[test]
fn rules_common_to_all_subcommands() {
    check("rules");
}

#[test]
fn produce() {
    check("produce");
}

#[test]
fn consume() {
    check("consume");
}

#[test]
fn input_formats() {
    check("input");
}

#[test]
fn text_from_other_programs() {
    check("text");
}

#[test]
fn generated_records() {
    check("generate");
}

#[test]
fn replayed_records() {
    check("replay");
}

#[test]
fn traffic_of_a_local_cluster() {
    check("traffic");
}

#[test]
fn csv_from_spreadsheets() {
    check("spreadsheets");
}

#[test]
fn jq_and_csv_output() {
    check("output");
}

#[test]
fn flags_of_other_tools() {
    check("aliases");
}

#[test]
fn topics() {
    check("topic");
}

#[test]
fn groups() {
    check("group");
}

#[test]
fn input_file_variants() {
    check("files");
}

#[test]
fn nodes() {
    check("serve");
}

#[test]
fn brokers_and_clients() {
    check("brokers");
}

#[test]
fn redrive_and_copy_filters() {
    check("redrive");
}

#[test]
fn redrive_checks_its_sources_and_targets() {
    check("redrive_checks");
}

#[test]
fn current_state_backlog_and_lag() {
    check("state");
}

#[test]
fn retries_dead_letters_and_batches() {
    check("exec");
}

#[test]
fn records_with_schemas() {
    let (node, url) = node_with_registry();
    check_against("schemas", &node, &[("KLOG_SCHEMA_REGISTRY_URL", &url), ("SCHEMAS", SCHEMAS)]);
}

#[test]
fn windowed_keys() {
    let (node, url) = node_with_registry();
    check_against("windows", &node, &[("KLOG_SCHEMA_REGISTRY_URL", &url)]);
}

#[test]
fn bad_records() {
    let (node, url) = node_with_registry();
    check_against(
        "bad_records",
        &node,
        &[("REGISTRY", &url), ("BROKEN_REGISTRY", &broken_registry())],
    );
}
