//! What all YAML files have in common: merge keys, durations, limits, and errors with their line.

use std::fs;

use klog::cluster::Environment;
use klog::internal::cluster::Description;

use crate::support::Node;
use crate::support::cli::{ok_words, topic_config};
use crate::support::sandbox::Sandbox;

const TOPICS: &str = "\
x-week: &week {retention.ms: 7d, segment.ms: 1h}
x-small: &small {partitions: 2, configs: *week}
x-large: &large {partitions: 9, replicas: 1}
topics:
  a:
    <<: [*small, *large]
  1.50:
    partitions: 3
    <<: *small
    configs: {<<: *week, retention.ms: 1d}
";

fn read_cluster_file(text: &str) -> Result<Description, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("cluster.yaml");
    fs::write(&path, text).unwrap();
    Environment::read(&path).map(|(description, _)| description).map_err(|error| error.to_string())
}

#[test]
fn topic_apply_merges_and_converts_durations() {
    let node = Node::start();
    ok_words(&node, "topic apply -f -", TOPICS);
    assert_eq!(topic_config(&node, "a", "retention.ms"), "604800000");
    assert_eq!(topic_config(&node, "1.50", "retention.ms"), "86400000");
    assert_eq!(topic_config(&node, "1.50", "segment.ms"), "3600000");
}

#[test]
fn own_keys_win_and_then_earlier_mappings() {
    let text = format!(
        "{TOPICS}settings: {{log.retention.hours: 2d}}\n\
         nodes: [&one {{id: 1, settings: {{broker.rack: 7d}}}}, {{<<: *one, id: 2}}]\n---\n"
    );
    let Description { topics, settings, nodes, .. } = read_cluster_file(&text).unwrap();
    let topics: Vec<_> = topics
        .iter()
        .map(|t| (t.name.as_str(), t.partitions, t.replicas, t.configs["retention.ms"].as_str()))
        .collect();
    assert_eq!(topics, [("a", Some(2), Some(1), "604800000"), ("1.50", Some(3), None, "86400000")]);
    assert_eq!(settings["log.retention.hours"], "48");
    assert_eq!(nodes.unwrap()[1].settings["broker.rack"], "7d");
}

#[test]
fn errors_name_the_line_on_which_a_value_is_written() {
    for (text, problem, line) in [
        ("x-a: &a\n  partitions: 0\ntopics:\n  t: {<<: *a}", "at least 1", 2),
        ("x-a: &a\n  replicas: 1\n  partition: 1\ntopics:\n  t: {<<: *a}", "`partition`", 3),
        ("x-a: &a {replicas: 1}\ntopics:\n  t:\n    <<: *a\n    partitions: 0", "at least 1", 5),
        ("x-a: &a\n  replicas: 1\n  replicas: 2\ntopics: {t: {<<: *a}}", "duplicate", 3),
        ("x-a: &a [*a]", "inside its own anchor", 1),
        ("settings:\n  log.retention.hours: 1\n  log.retention.hours: 2", "duplicate key", 3),
        ("topics:\n  t:\n    <<: a", "expected a mapping to merge", 3),
        ("topics:\n  t:\n    <<: *a", "unknown anchor", 3),
        ("name: n\nbase: &a {replicas: 1}\ntopics: {t: {<<: *a}}", "must start with 'x-'", 2),
        ("settings:\n  log.retention.hours: 90m", "Invalid value 90m", 2),
        ("users:\n  - {name: a, password: !s3cret x}", "in quotes", 2),
        ("name: a\n---\nname: b", "more than one document", 3),
    ] {
        let error = read_cluster_file(text).unwrap_err();
        let has_line = error.contains(&format!("line {line}"));
        assert!(
            has_line && error.contains(problem) && !error.contains("s3cret"),
            "{text}\n{error}"
        );
    }
}

#[test]
fn alias_names_the_latest_definition_of_its_anchor() {
    let description = read_cluster_file("x-a: &a 1\nx-b: &a 2\nx-c: &c 3\nnodes: *a").unwrap();
    assert_eq!(description.nodes.unwrap().len(), 2);
}

#[test]
fn brackets_and_quotes_may_continue_with_any_indentation() {
    let text = "settings: {\nbroker.rack: \"a\nb\"\n}";
    assert_eq!(read_cluster_file(text).unwrap().settings["broker.rack"], "a b");
}

#[test]
fn sizes_are_converted_to_bytes() {
    let node = Node::start();
    ok_words(&node, "topic apply -f -", "topics: {a: {configs: {retention.bytes: 10GiB}}}");
    ok_words(&node, "topic create b -c retention.bytes=1.5MB", "");
    let bytes = ["a", "b"].map(|topic| topic_config(&node, topic, "retention.bytes"));
    assert_eq!(bytes, ["10737418240", "1500000"]);

    let file = "topics: {c: {configs: {retention.bytes: 1Gi, retention.ms: 604_800_001}}}";
    ok_words(&node, "topic apply -f -", file);
    ok_words(&node, "topic create d -c retention.bytes=1Gi -c retention.ms=604_800_001", "");
    for topic in ["c", "d"] {
        let values = ["retention.bytes", "retention.ms"].map(|key| topic_config(&node, topic, key));
        assert_eq!(values, ["1073741824", "604800001"]);
    }
}

#[test]
fn brackets_in_strings_and_comments_are_not_nesting() {
    let brackets = "[".repeat(1_000);
    let text = format!("# {brackets}\nsettings: {{broker.rack: \"\\\"{brackets}\"}}");
    assert_eq!(read_cluster_file(&text).unwrap().settings["broker.rack"], format!("\"{brackets}"));
}

#[test]
fn every_reader_rejects_deep_nesting_and_alias_bombs() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let config_home = sandbox.path("other-config");
    let file = config_home.join("klog/config.yaml");
    fs::create_dir_all(config_home.join("klog")).unwrap();
    let path = file.to_str().unwrap();
    let too_deep = "nested more than 128 levels deep at line 2";
    for (value, expected) in [
        ("[".repeat(100_000) + &"]".repeat(100_000), too_deep),
        ("{a: ".repeat(100_000), too_deep),
        ("[\"]\", ".repeat(100_000), too_deep),
        ("- ".repeat(100_000), too_deep),
        (format!("[&a {0}{1}, {0}*a{1}]", "[".repeat(100), "]".repeat(100)), too_deep),
        (format!("[&a {}, {}]", "x".repeat(100_000), "*a, ".repeat(10_000)), "aliases expand"),
    ] {
        fs::write(&file, format!("topics:\n  {value}\n")).unwrap();
        for words in [
            &["topic", "apply", "-f", path, "-b", node.address()][..],
            &["cluster", "up", "-d", "--port", "auto", "-f", path],
            &["serve", "--listen", "127.0.0.1:0", "-c", path],
            &["profile", "list"],
        ] {
            let mut command = sandbox.command(words);
            if words[0] == "profile" {
                command.env("XDG_CONFIG_HOME", &config_home);
            }
            let output = command.output().unwrap();
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert_eq!(output.status.code(), Some(2), "{words:?}: {stderr}");
            assert!(stderr.contains(expected), "{words:?}: {stderr}");
        }
    }
}
