//! `klog topic apply`, `copy` and `replicas`, `klog config`, `klog profile` and `klog bench`.

use std::path::Path;

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::records::{BatchView, Compression};

use crate::support::cli::{check, klog, lines, ok, ok_words, run_words};
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

fn apply(node: &Node, file: &Path, text: &str, more: &[&str]) -> (Option<i32>, String, String) {
    std::fs::write(file, text).unwrap();
    let output =
        klog(node, &[&["topic", "apply", "-f", file.to_str().unwrap()], more].concat(), b"");
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
}

#[test]
fn apply_makes_topics_match_the_file() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("topics.yaml");
    let head = "TOPIC\tWHAT\tFROM\tTO\tRESULT\n";
    let text = "topics:\n  a:\n    partitions: 2\n    configs: {retention.ms: 5000}\n  b: {}\n";
    let created = |result: &str| {
        format!(
            "{head}a\tcreate\t-\t2 partitions, retention.ms=5000\t{result}\n\
             b\tcreate\t-\t-\t{result}\n"
        )
    };
    assert_eq!(
        apply(&node, &file, text, &["--dry-run"]),
        (Some(0), created("would be done"), String::new())
    );
    check(&node, &["topic", "list", "--no-headers"], "");
    assert_eq!(apply(&node, &file, text, &[]), (Some(0), created("done"), String::new()));
    let (code, stdout, stderr) = apply(&node, &file, text, &[]);
    assert_eq!((code, stdout.as_str()), (Some(0), head), "nothing differs any more");
    assert!(stderr.contains("topics already match"), "{stderr}");

    // Add partitions and change a config. Anything that the file omits is left alone.
    ok(&node, &["topic", "create", "extra"], b"");
    ok(&node, &["topic", "config", "set", "b", "retention.ms=7"], b"");
    let text = "topics:\n  a:\n    partitions: 3\n    configs: {retention.ms: 6000}\n  b: {}\n";
    let changed = "a\tpartitions\t2\t3\tdone\na\tset retention.ms\t5000\t6000\tdone\n";
    assert_eq!(
        apply(&node, &file, text, &[]),
        (Some(0), format!("{head}{changed}"), String::new())
    );
    // `--prune` removes what the file omits, but only after confirmation.
    let (code, _, stderr) = apply(&node, &file, text, &["--prune"]);
    assert!(code == Some(1) && stderr.contains("Delete extra and all records?"), "{stderr}");
    let pruned = "b\tunset retention.ms\t7\t-\tdone\nextra\tdelete\t-\t-\tdone\n";
    assert_eq!(
        apply(&node, &file, text, &["--prune", "-y"]),
        (Some(0), format!("{head}{pruned}"), String::new())
    );
    check(&node, &["topic", "list", "--no-headers"], "a\t3\t1\t0\t0 B\nb\t1\t1\t0\t0 B\n");
}

#[test]
fn prune_keeps_the_schemas_topic_and_its_configs() {
    let node = Node::start();
    ok(
        &node,
        &["topic", "create", "_schemas", "_other", "--config", "cleanup.policy=compact"],
        b"",
    );
    ok(&node, &["topic", "create", "a"], b"");
    let output = klog(
        &node,
        &["topic", "apply", "-f", "-", "--prune", "-y", "--no-headers"],
        b"topics:\n  a: {}\n",
    );
    assert_eq!(String::from_utf8_lossy(&output.stdout), "_other\tdelete\t-\t-\tdone\n");
    ok(&node, &["topic", "describe", "_schemas"], b"");
}

#[test]
fn pruning_a_retention_config_requires_confirmation() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --set log.retention.hours=2").assert_success();
    sandbox.run("topic create ever -c retention.ms=-1").assert_success();
    sandbox.run("topic create keyed -c cleanup.policy=compact").assert_success();
    sandbox.run("topic create short -c retention.ms=3600000").assert_success();
    let file = sandbox.path("topics.yaml");
    sandbox.produce("ever -J", r#"{"timestamp":1000,"value":"old"}"#);
    for topic in ["keyed", "short"] {
        sandbox.produce(&format!("{topic} -k a"), "new");
    }
    std::fs::write(&file, "topics: {ever: {}, keyed: {}, short: {}}\n").unwrap();
    sandbox
        .klog(&["topic", "apply", "--prune", "-f", file.to_str().unwrap()])
        .assert_failure(1, &["Reduce retention of ever,keyed, which"]);
    let planned = sandbox.run("topic config unset short retention.ms --dry-run").assert_success();
    assert!(
        planned.stdout.contains("\t7200000") && !planned.stderr.contains("would prompt"),
        "{}{}",
        planned.stdout,
        planned.stderr
    );
}

#[test]
fn earlier_compaction_requires_confirmation() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox
        .run("topic create keyed -c cleanup.policy=compact -c min.compaction.lag.ms=1000")
        .assert_success();
    let copied = sandbox
        .run("topic copy keyed plain -c cleanup.policy=delete -c preallocate=true")
        .assert_success();
    assert!(copied.stderr.contains("preallocate has no effect"), "{copied:?}");
    let file = sandbox.path("topics.yaml");
    for topic in ["keyed", "plain"] {
        sandbox.produce(&format!("{topic} -k a"), "b");
    }
    let sooner = "{configs: {min.compaction.lag.ms: 5}}";
    std::fs::write(&file, format!("topics: {{keyed: {sooner}, plain: {sooner}}}\n")).unwrap();
    sandbox
        .klog(&["topic", "apply", "-f", file.to_str().unwrap()])
        .assert_failure(1, &["Reduce retention of keyed, which"]);
}

#[test]
fn lower_replication_factor_requires_confirmation() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    let file = sandbox.path("topics.yaml");
    let apply = |replicas: u32, more: &[&str]| {
        std::fs::write(&file, format!("topics: {{t: {{replicas: {replicas}}}}}\n")).unwrap();
        sandbox.klog(&[&["topic", "apply", "-f", file.to_str().unwrap()], more].concat())
    };
    apply(2, &[]).assert_success();
    apply(1, &[]).assert_failure(1, &["Reduce the replication factor of t?"]);
    assert!(
        apply(1, &["--dry-run"])
            .assert_success()
            .stderr
            .contains("a real run would prompt: Reduce the replication factor of t?")
    );
    assert!(apply(1, &["-y"]).assert_success().stdout.contains("t\treplicas\t2\t1\t"));
    assert!(apply(2, &[]).assert_success().stdout.contains("t\treplicas\t1\t2\t"));
}

#[test]
fn apply_reports_failures_and_applies_the_rest() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("topics.yaml");
    ok(&node, &["topic", "create", "a", "-p", "3"], b"");
    let text = "topics:\n  a: {partitions: 2}\n  b: {configs: {no.such.setting: 1}}\n  c: \
         {replicas: 9}\n  d: {}\n";
    let (code, stdout, stderr) = apply(&node, &file, text, &[]);
    assert_eq!(code, Some(1));
    assert_eq!(stdout, "TOPIC\tWHAT\tFROM\tTO\tRESULT\nd\tcreate\t-\t-\tdone\n");
    for told in ["cannot shrink from 3 partitions to 2", "no.such.setting", "topic 'c'"] {
        assert!(stderr.contains(told), "{told}: {stderr}");
    }
    let (code, stdout, stderr) =
        apply(&node, &file, "topics:\n  a:\n    partition: 2\n", &["--json"]);
    assert_eq!((code, stderr.as_str()), (Some(2), ""));
    let error: serde_json::Value = serde_json::from_str(&stdout).unwrap();
    let message = error["error"]["message"].as_str().unwrap();
    assert!(message.contains("topics.yaml") && message.contains("line 3"), "{message}");
    let example = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/topics.yaml");
    ok(&node, &["topic", "apply", "-f", example, "--dry-run"], b"");
    let output = klog(&node, &["topic", "apply", "-f", "/nowhere/topics.yaml"], b"");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("/nowhere"),
        "{output:?}"
    );
}

#[test]
fn copy_preserves_every_byte() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "-p", "2", "-c", "retention.ms=600000000000"], b"");
    for (partition, line) in [
        (
            "1",
            r#"{"key":null,"value":"","headers":[{"name":"h","value":null},{"name":"h","value":""}],"timestamp":1}"#,
        ),
        ("0", r#"{"key":"k","value":null,"headers":[],"timestamp":2}"#),
        ("1", r#"{"key_b64":"/wA=","value":"x","headers":[],"timestamp":3}"#),
    ] {
        ok(&node, &["produce", "a", "-J", "--allow-expired", "-p", partition], line.as_bytes());
    }
    ok(&node, &["topic", "copy", "a", "b"], b"");
    let shown = |topic: &str| {
        let shown = ok(&node, &["consume", topic, "--order", "time", "-e", "-J"], b"");
        String::from_utf8(shown).unwrap().replace(&format!("\"topic\":\"{topic}\""), "")
    };
    assert_eq!(shown("a"), shown("b"));
    check(
        &node,
        &["topic", "config", "get", "b", "retention.ms", "--no-headers"],
        "retention.ms\t600000000000\ttopic\n",
    );
    // With a different partition count, keys stay together and nothing is lost.
    ok(&node, &["topic", "copy", "a", "c", "-p", "3"], b"");
    // Records from merged partitions arrive in any order.
    let mut times = ok(&node, &["consume", "c", "-e", "-f", "%T"], b"");
    times.sort_unstable();
    assert_eq!(times, b"123");
    let output = klog(&node, &["topic", "copy", "a", "b"], b"");
    assert!(
        output.status.code() == Some(1)
            && String::from_utf8_lossy(&output.stderr).contains("--append"),
        "{output:?}"
    );
    ok(&node, &["topic", "copy", "a", "b", "--append"], b"");
    check(&node, &["consume", "b", "-e", "--order", "time", "-f", "%T "], "1 2 2 3 1 3 ");
    // Creation flags are rejected for an existing target, unless a previous run of the same copy
    // created it.
    for flag in [["-p", "3"], ["-r", "1"], ["-c", "retention.ms=1"]] {
        let output =
            klog(&node, &[&["topic", "copy", "a", "b", "--append"][..], &flag].concat(), b"");
        assert!(
            output.status.code() == Some(2)
                && String::from_utf8_lossy(&output.stderr).contains("already exists"),
            "{output:?}"
        );
        ok(&node, &[&["topic", "copy", "a", "d", "--txn", "t"][..], &flag].concat(), b"");
    }
}

/// Sets `validate_only`, the byte before the tag count. This simulates a broker that acknowledges a
/// change before its metadata shows it.
fn set_validate_only(request: &mut [u8]) {
    let at = request.len() - 2;
    assert_eq!(request[at..], [0, 0]);
    request[at] = 1;
}

#[test]
fn config_change_prints_the_new_value() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t", "-c", "cleanup.policy=delete"], b"");
    for (change, setting, result) in [
        ("set", "retention.ms=7", "retention.ms\t7\ttopic\n"),
        ("append", "cleanup.policy=compact", "cleanup.policy\tdelete,compact\ttopic\n"),
        ("subtract", "cleanup.policy=delete", "cleanup.policy\tcompact\ttopic\n"),
        ("unset", "retention.ms", "retention.ms\t604800000\tdefault\n"),
    ] {
        // The command validates the change first.
        proxy.before(ApiKey::IncrementalAlterConfigs, |_, _| ());
        proxy.before(ApiKey::IncrementalAlterConfigs, |request, _| set_validate_only(request));
        proxy.before(ApiKey::DescribeConfigs, |_, _| ());
        proxy.before(ApiKey::DescribeConfigs, move |_, node| {
            node(&["topic", "config", change, "t", setting])
        });
        check(&proxy.node, &["topic", "config", change, "t", setting, "--no-headers"], result);
        assert!(proxy.all_hooks_ran(), "{change}");
    }
}

#[test]
fn grow_waits_until_the_partitions_are_visible() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    proxy.before(ApiKey::CreatePartitions, |request, _| set_validate_only(request));
    proxy.before(ApiKey::Metadata, |_, node| node(&["topic", "grow", "t", "3"]));
    ok(&proxy.node, &["topic", "grow", "t", "3"], b"");
    assert!(proxy.all_hooks_ran(), "the command did not check for the new partitions");
}

#[test]
fn regex_matches_internal_topics() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    ok(&node, &["consume", "t", "-g", "g", "-e"], b"");
    let described = ok(&node, &["topic", "describe", "-r", "__consumer_.*", "--no-headers"], b"");
    assert!(
        described.starts_with(b"__consumer_offsets\t0\t"),
        "{}",
        String::from_utf8_lossy(&described)
    );
}

#[test]
fn replicas_prints_a_plan_and_validates_it() {
    let node = Node::start();
    ok(&node, &["topic", "create", "a", "-p", "2"], b"");
    check(
        &node,
        &["topic", "replicas", "a", "-r", "1", "--no-headers"],
        "a\t0\t1\t1\tas it is\na\t1\t1\t1\tas it is\n",
    );
    check(
        &node,
        &["topic", "replicas", "a", "--on", "1", "-p", "1", "--no-headers"],
        "a\t1\t1\t1\tas it is\n",
    );
    check(
        &node,
        &["topic", "replicas", "a", "--assign", "2:1,1", "--dry-run", "--no-headers"],
        "a\t1\t1\t1\tas it is\na\t0\t1\t2,1\twould move\n",
    );
    for (arguments, status, message) in [
        (&["a", "-r", "2"][..], 1, "replication factor 2 exceeds the broker count of 1"),
        (&["a", "--on", "7"], 1, "broker 7 is not available"),
        (&["a", "-r", "0"], 2, "expected at least 1"),
        (&["a", "-r", "1", "--cancel"], 2, "mutually exclusive"),
        (&["a", "--assign", "1"], 2, "1 lists for 2 partitions"),
        (&["-r", "1"], 2, "no topic specified"),
        (&["nothing", "-r", "1"], 1, "does not exist"),
    ] {
        let output = klog(&node, &[&["topic", "replicas"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

#[test]
fn broker_configs_are_set_and_unset() {
    let node = Node::start();
    let get = &["config", "get", "log.retention.ms", "--no-headers"];
    check(&node, get, "1\tlog.retention.ms\t-\tdefault\n");
    ok(&node, &["config", "set", "log.retention.ms=1000", "--dry-run"], b"");
    check(&node, get, "1\tlog.retention.ms\t-\tdefault\n");
    ok(&node, &["config", "set", "log.retention.ms=1000"], b"");
    check(&node, get, "1\tlog.retention.ms\t1000\tall brokers\n");
    ok(&node, &["config", "set", "log.retention.ms=2000", "--broker", "1"], b"");
    check(&node, get, "1\tlog.retention.ms\t2000\tbroker\n");
    let described = ok(&node, &["config", "describe", "log.retention.ms", "--json"], b"");
    let described: serde_json::Value = serde_json::from_slice(&described).unwrap();
    assert_eq!(described["configs"][0]["synonyms"][1]["value"], "1000", "{described}");
    ok(&node, &["config", "unset", "log.retention.ms", "--broker", "1"], b"");
    ok(&node, &["config", "unset", "log.retention.ms"], b"");
    check(&node, get, "1\tlog.retention.ms\t-\tdefault\n");
    for (arguments, message) in [
        (&["get", "no.such"][..], "unknown broker config 'no.such'"),
        (&["set", "no.such=1"], "no.such"),
        (&["set", "log.retention.ms=soon"], "log.retention.ms"),
        (&["get", "log.retention.ms", "--broker", "9"], "9"),
    ] {
        let output = klog(&node, &[&["config"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(1) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

#[test]
fn profiles_store_brokers_and_properties() {
    let dir = tempfile::tempdir().unwrap();
    let run = |arguments: &[&str]| {
        let mut command = assert_cmd::Command::new(env!("CARGO_BIN_EXE_klog"));
        let output = command
            .env("XDG_CONFIG_HOME", dir.path())
            .env_remove("KLOG_BROKERS")
            .args(arguments)
            .output()
            .unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    };
    let list = || run(&["profile", "list", "--no-headers"]).1;
    assert_eq!(list(), "");
    assert_eq!(run(&["profile", "set", "dev", "-b", "d:1,e:2", "-X", "acks=1"]).0, 0);
    assert_eq!(run(&["profile", "set", "dev", "-X", "client.id=me"]).0, 0);
    assert_eq!(list(), "dev\td:1,e:2\tacks=1 client.id=me\t-\n");
    assert_eq!(run(&["profile", "use", "dev"]).0, 0);
    assert_eq!(run(&["profile", "unset", "dev", "acks"]).0, 0);
    assert_eq!(list(), "dev\td:1,e:2\tclient.id=me\t*\n");
    // A command uses the current profile unless `--profile` names another.
    assert_eq!(run(&["profile", "set", "gone", "-b", "127.0.0.1:1"]).0, 0);
    let (status, _, stderr) = run(&["topic", "list", "--profile", "gone"]);
    assert!(status == 1 && stderr.contains("127.0.0.1:1"), "{stderr}");
    for (arguments, status, message) in [
        (&["set", "new"][..], 2, "needs brokers"),
        (&["set", "new", "-b", "x:1", "-X", "no.such=1"], 2, "no.such"),
        (&["use", "nothing"], 1, "available profiles: dev, gone"),
        (&["delete", "nothing"], 1, "profile 'nothing' does not exist"),
        (&["unset", "dev", "acks"], 1, "no property 'acks'"),
    ] {
        let (code, stdout, stderr) = run(&[&["profile"], arguments].concat());
        assert!(
            code == status && stdout.is_empty() && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
    assert_eq!(run(&["profile", "delete", "dev", "-y"]).0, 0);
    assert_eq!(list(), "gone\t127.0.0.1:1\t-\t-\n");
    std::fs::write(dir.path().join("klog/config.yaml"), "profiles:\n  x: {broker: y}\n").unwrap();
    let (status, _, stderr) = run(&["profile", "list"]);
    assert!(status == 2 && stderr.contains("line 2"), "{stderr}");
}

#[test]
fn bench_measures_temporary_and_existing_topics() {
    let node = Node::start();
    for subcommand in ["produce", "consume", "latency"] {
        let measured =
            ok(&node, &["bench", subcommand, "-c", "200", "--size", "50", "--json"], b"");
        let measured: serde_json::Value = serde_json::from_slice(&measured).unwrap();
        assert_eq!(
            (&measured["records"], &measured["failed"], &measured["bytes"]),
            (&200.into(), &0.into(), &10_000.into()),
            "{measured}"
        );
        if subcommand != "consume" {
            let at = |name: &str| measured["latency_ms"][name].as_f64().unwrap();
            assert!(
                0.0 < at("p50") && at("p50") <= at("p99") && at("p99") <= at("max"),
                "{measured}"
            );
        }
    }
    check(&node, &["topic", "list", "--no-headers"], "");
    ok(&node, &["topic", "create", "kept"], b"");
    ok(&node, &["topic", "create", "small", "-c", "max.message.bytes=1000"], b"");
    ok(&node, &["produce", "kept"], lines(1..=10).as_bytes());
    let shown = ok(&node, &["bench", "consume", "-t", "kept"], b"");
    assert!(String::from_utf8(shown).unwrap().starts_with("10 records consumed"));
    check(&node, &["consume", "kept", "-e"], &lines(1..=10));
    for (arguments, status, message) in [
        (&["produce", "-t", "nothing"][..], 1, "does not exist"),
        (&["produce", "-c", "0"], 2, "-c must be at least 1"),
        (&["produce", "-t", "kept", "-p", "3"], 2, "cannot use --partitions with -t"),
        (&["consume", "-t", "kept", "--size", "5"], 2, "cannot use --size with -t"),
        (&["latency", "--rate", "0"], 2, "--rate must be at least 1"),
        (&["produce", "--acks", "1", "-X", "enable.idempotence=true"], 2, "true needs acks=all"),
        (&["produce", "--size", "2000000", "-c", "1"], 1, "max.message.bytes"),
        (&["produce", "-t", "small", "--size", "2000", "-c", "1000000000"], 1, "max.message.bytes"),
    ] {
        let output = klog(&node, &[&["bench"], arguments].concat(), b"");
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(
            output.status.code() == Some(status) && stderr.contains(message),
            "{arguments:?}: {stderr}"
        );
    }
}

#[test]
fn bench_values_are_incompressible() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["bench", "produce", "-t", "t", "-c", "1000", "--size", "1000", "-z", "lz4"], b"");
    let listed: serde_json::Value =
        serde_json::from_slice(&ok(&node, &["topic", "list", "--json"], b"")).unwrap();
    assert!(listed["topics"][0]["bytes"].as_u64().unwrap() > 900_000, "{listed}");
}

#[test]
fn bench_latency_ignores_records_of_other_producers() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["topic", "create", "t"], b"");
    proxy.before(ApiKey::Produce, |_, klog| klog(&["bench", "produce", "-t", "t", "-c", "50"]));
    let measured = ok(&proxy.node, &["bench", "latency", "-t", "t", "-c", "5", "--json"], b"");
    assert_eq!(serde_json::from_slice::<serde_json::Value>(&measured).unwrap()["records"], 5);
}

/// A group's coordinator is chosen by hashing its id over the partition count.
#[test]
fn consumer_offsets_cannot_be_expanded() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    check(&node, &["consume", "t", "-g", "g", "-e"], "1\n");
    let grown = klog(&node, &["topic", "grow", "__consumer_offsets", "+1"], b"");
    assert!(
        String::from_utf8_lossy(&grown.stderr).contains("Cannot add partitions to internal topic"),
        "{grown:?}"
    );
    check(&node, &["group", "export", "g"], "t,0,1\n");
}

#[test]
fn copy_uses_the_codec_of_its_source() {
    let node = Node::start();
    // Uncompressed, the record is three times `max.message.bytes` of either topic.
    let line = "a".repeat(3_000_000) + "\n";
    ok(&node, &["produce", "a", "-z", "zstd"], line.as_bytes());
    for (to, more, codec) in [
        ("b", &[][..], Compression::Zstd),
        ("c", &["-X", "compression.type=lz4"], Compression::Lz4),
    ] {
        ok(&node, &[&["topic", "copy", "a", to], more].concat(), b"");
        assert!(ok(&node, &["consume", to, "-e"], b"") == line.as_bytes());
        let stored = std::fs::read(node.data().join(format!("{to}-0/{:020}.log", 0))).unwrap();
        assert_eq!(BatchView::first(&stored).unwrap().header().attributes.compression(), Ok(codec));
    }
}

#[test]
fn apply_sets_configs_that_equal_the_default() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("topics.yaml");
    ok(&node, &["topic", "create", "t"], b"");
    let text = "topics:\n  t:\n    configs: {retention.ms: 604800000, cleanup.policy: 'compact, \
         delete'}\n";
    assert!(
        apply(&node, &file, text, &["-y"]).1.contains("set retention.ms"),
        "it is the default, which may change"
    );
    assert!(apply(&node, &file, text, &[]).2.contains("topics already match"));
    let (code, _, stderr) =
        apply(&node, &file, "topics:\n  renamed: {replicas: 9}\n", &["--prune", "-y"]);
    assert!(code == Some(1) && stderr.contains("topic 't' was not deleted"), "{stderr}");
    check(&node, &["topic", "list", "--names", "--no-headers"], "t\n");
}

#[test]
fn dry_run_fails_if_the_real_run_would() {
    let node = Node::start();
    ok(&node, &["topic", "create", "big", "-c", "cleanup.policy=compact"], b"");
    ok(&node, &["group", "reset", "g", "-t", "big", "--to", "0", "-y"], b"");
    for (words, code, message) in [
        ("trim __consumer_offsets -o end", 1, "cannot trim internal topic"),
        ("trim big -o end", 1, "cleanup.policy=compact"),
        ("delete -r b)|(z", 2, "invalid regular expression"),
    ] {
        let output =
            klog(&node, &format!("topic {words} --dry-run").split(' ').collect::<Vec<_>>(), b"");
        assert!(
            output.status.code() == Some(code)
                && String::from_utf8_lossy(&output.stderr).contains(message),
            "{output:?}"
        );
    }
}

/// The new replica first fetches offset 0, which the leader has deleted.
#[test]
fn reassignment_copies_a_trimmed_topic() {
    let sandbox = Sandbox::with_nodes(2);
    sandbox.run("topic create t --assign 1").assert_success();
    sandbox.produce("t", &lines(1..=10));
    sandbox.run("topic trim t -o 8 -y").assert_success();
    sandbox.run("topic replicas t --assign 2 -y").assert_success();
    assert_eq!(
        sandbox.klog(&["consume", "t", "-e", "-f", "%o:%s "]).assert_success().stdout,
        "8:9 9:10 "
    );
}

#[test]
fn pending_reassignment_is_listed_and_can_be_cancelled() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1").assert_success();
    sandbox.cluster("stop 3").assert_success();
    sandbox
        .run("topic replicas t --assign 1:3 -y --timeout 1s")
        .assert_failure(1, &["broker 3 has not joined the ISR after 1 s", "--cancel"]);
    assert_eq!(
        sandbox.run("topic replicas --no-headers").assert_success().stdout,
        "t\t0\t1\t1,3\tmoving\n"
    );
    assert_eq!(
        sandbox.run("topic replicas t --cancel -y --no-headers").assert_success().stdout,
        "t\t0\t1,3\t1\ttaken back\n"
    );
    assert_eq!(sandbox.run("topic replicas --no-headers").assert_success().stdout, "");
}

#[test]
fn broker_recompresses_to_the_topic_compression_type() {
    let node = Node::start();
    for (name, codec) in [
        ("uncompressed", Compression::None),
        ("snappy", Compression::Snappy),
        ("lz4", Compression::Lz4),
    ] {
        ok(&node, &["topic", "create", name, "-c", &format!("compression.type={name}")], b"");
        ok(&node, &["produce", name, "-z", "gzip"], lines(1..=100).as_bytes());
        check(&node, &["consume", name, "-e"], &lines(1..=100));
        let stored = std::fs::read(node.data().join(format!("{name}-0/{:020}.log", 0))).unwrap();
        assert_eq!(BatchView::first(&stored).unwrap().header().attributes.compression(), Ok(codec));
    }
}

#[test]
fn grow_and_copy_use_the_target_replication_factor_during_reassignment() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1").assert_success();
    sandbox.cluster("stop 3").assert_success();
    sandbox.run("topic replicas t --assign 3 -y --no-wait").assert_success();
    sandbox.run("topic grow t 2").assert_success();
    sandbox.run("topic copy t u").assert_success();
    for (topic, counts) in [("t", [2, 1]), ("u", [1, 1])] {
        let described =
            sandbox.run(&format!("topic describe {topic} --no-headers")).assert_success().stdout;
        let replicas = described
            .lines()
            .take(2)
            .map(|line| line.split('\t').nth(4).unwrap().split(',').count());
        assert_eq!(replicas.collect::<Vec<_>>(), counts, "{described}");
    }
}

#[test]
fn cluster_wide_config_change_warns_about_overrides_and_retention() {
    let sandbox = Sandbox::with_nodes(2);
    sandbox.run("topic create t -r 2").assert_success();
    sandbox.produce("t --timestamp -8d --allow-expired", "1\n");
    let warns = |words: &str| {
        let planned = sandbox.run(&format!("config {words} --dry-run")).assert_success();
        sandbox.run(&format!("config {words} -y")).assert_success();
        planned.stderr.contains("may delete existing records of 1 topic (t)")
    };
    assert!(warns("set log.retention.ms=3000 --broker 2"));
    until("it is known", TEST_TIMEOUT, || {
        sandbox.run("config get --broker 2").assert_success().stdout.contains("3000").then_some(())
    });
    let unset = sandbox.run("config unset log.retention.ms").assert_success();
    assert!(
        unset.stdout.contains("was not set")
            && unset.stderr.contains("broker 2 overrides this with log.retention.ms=3000"),
        "{}",
        unset.stderr
    );
    assert!(!warns("set log.retention.ms=-1"));
    until("it is known", TEST_TIMEOUT, || {
        sandbox.run("config get --broker 1").assert_success().stdout.contains("-1").then_some(())
    });
    assert!(warns("unset log.retention.ms") && !warns("unset log.retention.ms --broker 2"));
    assert!(
        sandbox
            .run("config describe log.retention.ms")
            .assert_success()
            .stderr
            .contains("showing broker 1;")
    );
    // The change would appear in the config while clients kept using plaintext.
    sandbox
        .run("config set listener.security.protocol.map=PLAINTEXT:SSL")
        .assert_failure(1, &["Cannot update"]);
    sandbox
        .run("quota set producer_byte_rate=1 --client-id *")
        .assert_failure(2, &["--client-defaults"]);
}

#[test]
fn pattern_deletes_a_topic_of_another_tool_only_by_its_exact_name() {
    let node = Node::start();
    let first_records = [
        ("team.started", "start=00c0ffee00c0ffee"),
        ("team.shared", r#"klog "id" start=00c0ffee00c0ffee"#),
        ("team.compacted", r#"copy:t:0={"offset":1,"keeps_partitions":true}"#),
        ("settings", "start=2026-01-31"),
    ];
    ok_words(&node, "topic create _schemas app-changelog __klog-progress-id orders", "");
    for (topic, record) in first_records {
        ok_words(&node, &format!("topic create {topic} -p 1 -c cleanup.policy=compact"), "");
        ok(&node, &["produce", topic, "-K", "="], record.as_bytes());
    }

    let all = run_words(&node, "topic delete -r .* -y --no-headers", "").assert_success();
    assert_eq!(all.stdout, "orders\tdeleted\nsettings\tdeleted\n");
    assert!(all.stderr.contains("leaving out 6 topics of other tools"), "{all:?}");
    run_words(&node, "topic delete -r app.* -y", "")
        .assert_failure(1, &["matches only topics of other tools"]);
    let named = "topic delete -r .* app-changelog -y --no-headers";
    assert_eq!(ok_words(&node, named, ""), "app-changelog\tdeleted\n");
    assert_eq!(ok_words(&node, "topic delete _schemas -y --no-headers", ""), "_schemas\tdeleted\n");
}
