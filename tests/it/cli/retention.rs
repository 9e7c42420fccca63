//! No command hands records to retention or compaction unless the user has agreed.

use crate::support::Node;
use crate::support::cli::{lines, ok_words, run_words, topic_config};
use crate::support::sandbox::{Sandbox, up_from};

const OLD: &str = "--timestamp 2024-01-01T00:00Z";
const WEEK_MS: &str = "604800000";

#[test]
fn topics_that_an_import_creates_keep_old_records() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox.produce(&format!("auto {OLD}"), "1\n");
    sandbox.produce(&format!("made --create=2 {OLD}"), "1\n");
    let record = |topic| format!(r#"{{"topic":"{topic}","value":"1","timestamp":1704067200000}}"#);
    sandbox.produce("-J", &[record("first"), record("second")].join("\n"));
    for topic in ["auto", "made", "first", "second"] {
        sandbox.run(&format!("topic expire {topic}")).assert_success();
        assert_eq!(sandbox.run(&format!("consume {topic} -e")).stdout, "1\n", "{topic}");
    }

    sandbox.produce("recent --timestamp -1d", "1\n");
    assert!(sandbox.run("topic config get recent retention.ms").stdout.contains(WEEK_MS));
}

#[test]
fn import_into_an_existing_topic_stops_before_an_expired_record() {
    let node = Node::start();
    ok_words(&node, "topic create t", "");
    let input = "{\"value\":\"1\"}\n{\"value\":\"2\",\"timestamp\":5}\n{\"value\":\"3\"}\n";
    run_words(&node, "produce t -J -q", input)
        .assert_failure(1, &["record 2 and later records were not stored", "--allow-expired"]);
    run_words(&node, "produce t -J --txn x", input).assert_failure(1, &["was aborted"]);
    assert_eq!(ok_words(&node, "consume t -e", ""), "1\n");

    ok_words(&node, &format!("produce t {OLD} --allow-expired"), "4\n");
    assert_eq!(topic_config(&node, "t", "retention.ms"), WEEK_MS);
    ok_words(&node, &format!("produce t {OLD} --keep-expired"), "5\n");
    assert_eq!(topic_config(&node, "t", "retention.ms"), "-1");
    assert_eq!(ok_words(&node, "consume t -e", ""), "1\n4\n5\n");
}

#[test]
fn old_seed_records_are_kept_unless_the_file_sets_a_retention() {
    let sandbox = Sandbox::new();
    std::fs::write(sandbox.path("old.csv"), "at\n2024-01-01T00:00Z\n").unwrap();
    let seed = |topic| format!("{{topic: {topic}, file: old.csv, timestamp-field: at}}");
    let limited =
        format!("topics: {{t: {{configs: {{retention.ms: 3600000}}}}}}\nseeds: [{}]", seed("t"));
    up_from(&sandbox, &limited)
        .assert_failure(1, &["cannot seed topic 't'", "retention.ms=3600000"]);

    let yaml = format!("topics: {{a: {{partitions: 2}}}}\nseeds: [{}, {}]", seed("a"), seed("b"));
    up_from(&sandbox, &yaml).assert_success();
    for topic in ["a", "b"] {
        sandbox.run(&format!("topic expire {topic}")).assert_success();
        assert_eq!(sandbox.run(&format!("consume {topic} -e")).stdout.lines().count(), 1);
    }
}

#[test]
fn config_change_asks_only_if_existing_records_would_go() {
    let node = Node::start();
    ok_words(&node, "topic create empty t", "");
    ok_words(&node, "topic create archive -c retention.ms=-1", "");
    ok_words(&node, "topic create prices -c cleanup.policy=compact", "");
    ok_words(&node, "produce t --timestamp -2h", &lines(1..=100));
    ok_words(&node, &format!("produce archive {OLD}"), "1\n");
    ok_words(&node, "produce prices -k a", "1\n");

    for change in [
        "topic config set t retention.ms=7",
        "topic config set t retention.ms=1h",
        "topic config set t retention.bytes=10",
        "topic config append t cleanup.policy=compact",
        "topic config unset archive retention.ms",
        "topic config unset prices cleanup.policy",
        "config set log.retention.ms=1h",
        "config set log.retention.bytes=10 --broker 1",
        "config set log.cleanup.policy=compact",
    ] {
        run_words(&node, change, "").assert_failure(1, &["may delete existing records", "-y"]);
        let planned = run_words(&node, &format!("{change} --dry-run"), "").assert_success();
        assert!(planned.stderr.contains("a real run would prompt"), "{change}: {planned:?}");
    }
    assert_eq!(topic_config(&node, "t", "retention.ms"), WEEK_MS);
    assert_eq!(topic_config(&node, "t", "retention.bytes"), "-1");
    assert_eq!(topic_config(&node, "t", "cleanup.policy"), "delete");

    for change in [
        "topic config set empty retention.ms=7 retention.bytes=10",
        "topic config set t retention.ms=3h retention.bytes=1000000000",
        "topic config set prices retention.ms=7",
        "config set log.retention.ms=7",
        "topic config set t retention.ms=7 -y",
    ] {
        ok_words(&node, change, "");
    }
    assert_eq!(topic_config(&node, "t", "retention.ms"), "7");
}

#[test]
fn topics_that_hold_state_cannot_grow_and_name_their_dependents() {
    let node = Node::start();
    for (topic, dependent) in
        [("_schemas", "schema registry"), ("__klog-redrive-t", "sends all dead letters again")]
    {
        ok_words(&node, &format!("topic create {topic} -c cleanup.policy=compact"), "");
        ok_words(&node, &format!("produce {topic} -k a"), "1\n");
        run_words(&node, &format!("topic grow {topic} 2 -y"), "").assert_failure(1, &[dependent]);
        let file = format!("topics: {{{topic}: {{partitions: 2}}}}");
        run_words(&node, "topic apply -f - -y", &file).assert_failure(1, &[dependent]);
        for words in ["trim TOPIC -o end", "config set TOPIC cleanup.policy=delete", "delete TOPIC"]
        {
            run_words(&node, &format!("topic {}", words.replace("TOPIC", topic)), "")
                .assert_failure(1, &[dependent]);
        }
        let deleted = run_words(&node, &format!("topic delete {topic} -y -q"), "").assert_success();
        assert!(deleted.stderr.contains(dependent), "{deleted:?}");
    }
}

#[test]
fn growing_a_compacted_topic_with_records_needs_confirmation() {
    let node = Node::start();
    ok_words(&node, "topic create t -c cleanup.policy=compact", "");
    ok_words(&node, "topic grow t 2", "");
    ok_words(&node, "produce t -k a", "1\n");
    run_words(&node, "topic grow t 3", "").assert_failure(1, &["is compacted", "-y"]);
    run_words(&node, "topic apply -f -", "topics: {t: {partitions: 3}}")
        .assert_failure(1, &["is compacted", "-y"]);
    assert_eq!(ok_words(&node, "topic grow t 3 -y --no-headers", ""), "t\t2\t3\tgrown\n");
}

#[test]
fn copy_does_not_merge_the_partitions_of_a_key_into_a_compacted_topic() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -k a -p 1", "old\n");
    ok_words(&node, "produce t -k b -p 0", "other\n");
    ok_words(&node, "topic copy t before -p 3", "");
    ok_words(&node, "produce t -k a -p 0", "new\n");
    run_words(&node, "topic copy t merged -p 3", "")
        .assert_failure(1, &["has a key in partitions"]);
    ok_words(&node, "topic copy t same", "");
    ok_words(&node, "topic copy t allowed -p 3 --allow-loss", "");
}

#[test]
fn mirror_grows_a_compacted_target_only_if_it_has_filled_it() {
    let from = Node::start();
    let to = Node::start();
    let mirror = |topic| format!("mirror {} {} -t {topic}", from.address(), to.address());
    ok_words(&from, "topic create own followed -c cleanup.policy=compact", "");
    ok_words(&from, "produce followed -k a", "1\n");
    ok_words(&from, &mirror("followed"), "");
    ok_words(&to, "topic create own -c cleanup.policy=compact", "");
    ok_words(&to, "produce own -k a", "1\n");
    ok_words(&from, "topic grow own 3", "");
    ok_words(&from, "topic grow followed 3 -y", "");

    ok_words(&from, &mirror("followed"), "");
    run_words(&from, &mirror("own"), "").assert_failure(1, &["fewer partitions", "--allow-loss"]);
    ok_words(&from, &format!("{} --allow-loss", mirror("own")), "");
}

#[test]
fn record_that_the_next_retention_check_would_delete_counts_as_expired() {
    let node = Node::start();
    ok_words(&node, "topic create t -c retention.ms=3600000", "");
    run_words(&node, "produce t --timestamp -57m", "1\n").assert_failure(1, &["--allow-expired"]);
    ok_words(&node, "produce t --timestamp -50m", "1\n");
}

#[test]
fn dump_of_a_compacted_topic_is_not_restored_into_other_partitions_than_its_keys() {
    let node = Node::start();
    ok_words(&node, "topic create source same -p 2 -c cleanup.policy=compact", "");
    ok_words(&node, "topic create wide rehashed kept -p 5 -c cleanup.policy=compact", "");
    ok_words(&node, "produce source -K :", &lines(1..=20).replace('\n', ":v\n"));
    let dump = ok_words(&node, "consume source -e -J", "");

    run_words(&node, "produce wide -J -q", &dump)
        .assert_failure(1, &["the topic is compacted", "--partitioner murmur2"]);
    ok_words(&node, "produce rehashed -J --partitioner murmur2", &dump);
    let placed = |topic: &str| ok_words(&node, &format!(r"consume {topic} -e -f %p:%k\n"), "");
    let by_key = placed("rehashed");
    assert!(placed("wide").lines().all(|line| by_key.lines().any(|right| right == line)));

    ok_words(&node, "produce same -J", &dump);
    ok_words(&node, "produce kept -J --keep-partitions", &dump);
    assert_eq!(placed("kept").lines().count(), 20);
}

#[test]
fn copy_keeps_timestamps_that_the_inherited_configs_would_replace_or_reject() {
    let node = Node::start();
    ok_words(&node, "topic create appended -c message.timestamp.type=LogAppendTime", "");
    ok_words(&node, "produce appended", "1\n");
    ok_words(&node, "produce limited --timestamp -2h", "1\n");
    ok_words(&node, "topic config set limited message.timestamp.before.max.ms=1000", "");
    let times = |topic: &str| ok_words(&node, &format!(r"consume {topic} -e -f %T\n"), "");
    for topic in ["appended", "limited"] {
        ok_words(&node, &format!("topic copy {topic} {topic}-copy"), "");
        assert_eq!(times(&format!("{topic}-copy")), times(topic));
    }

    ok_words(&node, "config set log.message.timestamp.type=LogAppendTime", "");
    ok_words(&node, "topic copy limited by-default", "");
    assert_eq!(times("by-default"), times("limited"));

    run_words(&node, "topic copy limited appended --append", "")
        .assert_failure(1, &["would replace the timestamps", "--allow-loss"]);
    ok_words(&node, "topic copy limited appended --append --allow-loss", "");
    assert_eq!(times("appended").lines().count(), 2);
}
