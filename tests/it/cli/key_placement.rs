//! In a compacted topic, a key goes to the partition that has its earlier records.

use std::collections::BTreeSet;

use crate::support::cli::{lines, ok_words, run_words};
use crate::support::console::Console;
use crate::support::{Node, TEST_TIMEOUT, until};

fn create(node: &Node, topics: &str, partitions: u32) {
    ok_words(node, &format!("topic create {topics} -p {partitions} -c cleanup.policy=compact"), "");
}

/// Returns the input of `produce -K:` for the keys from 1 to `count`.
fn keyed(count: u32, value: &str) -> String {
    lines(1..=count).replace('\n', &format!(":{value}\n"))
}

/// Returns each key with each partition that has it.
fn placed(node: &Node, topic: &str) -> BTreeSet<String> {
    let records = ok_words(node, &format!(r"consume {topic} -e -f %k:%p\n"), "");
    records.lines().map(str::to_owned).collect()
}

/// Writes 40 keys to the partitions that no hash function would choose.
fn write_by_range(node: &Node, topic: &str) {
    let records: String = (1..=40).map(|key| format!("{},{key},v\n", key / 14)).collect();
    ok_words(node, &format!(r"produce {topic} --keep-partitions -f %p,%k,%s\n"), &records);
}

#[test]
fn tombstones_reach_the_keys_of_every_partitioner() {
    let node = Node::start();
    for partitioner in ["murmur2", "consistent_random", "fnv1a"] {
        for count in [3, 12, 500] {
            let topic = format!("{partitioner}-{count}");
            create(&node, &topic, 3);
            let produce = format!("produce {topic} -K:");
            ok_words(&node, &format!("{produce} --partitioner {partitioner}"), &keyed(count, "v"));
            let before = placed(&node, &topic);
            ok_words(&node, &format!("{produce} -Z"), &keyed(count, ""));
            assert_eq!(placed(&node, &topic), before, "{topic}");
        }
    }

    create(&node, "custom", 3);
    write_by_range(&node, "custom");
    let before = placed(&node, "custom");
    ok_words(&node, "produce custom -K: -Z", &keyed(40, ""));
    assert_eq!(placed(&node, "custom"), before);
}

#[test]
fn hot_keys_and_stray_tombstones_do_not_hide_the_partitioner() {
    let node = Node::start();
    create(&node, "t expected", 2);
    let kcat = "-K: --partitioner consistent_random";
    ok_words(&node, &format!("produce t {kcat}"), &(keyed(30, "v") + &keyed(1, "v").repeat(200)));
    ok_words(&node, "produce t -K: -Z --partitioner murmur2 --allow-loss", &keyed(30, ""));
    ok_words(&node, "produce t -K:", &keyed(60, "new"));
    ok_words(&node, &format!("produce expected {kcat}"), &keyed(60, "v"));
    let new = ok_words(&node, r"consume t -e --grep v:new -f %k:%p\n", "");
    assert_eq!(new.lines().map(str::to_owned).collect::<BTreeSet<_>>(), placed(&node, "expected"));
}

#[test]
fn named_partitioner_must_agree_with_the_stored_keys() {
    let node = Node::start();
    create(&node, "t", 3);
    ok_words(&node, "topic create plain -p 3", "");
    for topic in ["t", "plain"] {
        ok_words(&node, &format!("produce {topic} -K: --partitioner consistent"), &keyed(12, "v"));
    }
    let before = placed(&node, "t");
    for flag in ["--partitioner murmur2", "-X partitioner=murmur2", "--partitioner random"] {
        run_words(&node, &format!("produce t -K: {flag}"), &keyed(12, "w"))
            .assert_failure(1, &["placed by consistent_random", "--allow-loss"]);
    }
    assert_eq!(ok_words(&node, "consume t -e", ""), "v\n".repeat(12));
    ok_words(&node, "produce t -K: --partitioner consistent", &keyed(12, "w"));
    assert_eq!(placed(&node, "t"), before);

    ok_words(&node, "produce t -K: --partitioner murmur2 --allow-loss", &keyed(12, "x"));
    ok_words(&node, "produce plain -K:", &keyed(12, "x"));
    assert_eq!(placed(&node, "t"), placed(&node, "plain"));
    assert_ne!(placed(&node, "t"), before);
}

#[test]
fn dump_is_restored_only_into_as_many_partitions() {
    let node = Node::start();
    create(&node, "kcat custom", 3);
    ok_words(&node, "produce kcat -K: --partitioner consistent_random", &keyed(40, "v"));
    write_by_range(&node, "custom");
    for source in ["kcat", "custom"] {
        let restored = format!("{source}-restored");
        create(&node, &restored, 3);
        let dump = ok_words(&node, &format!("consume {source} -e -J"), "");
        // The second restore finds the records of the first.
        for _ in 0..2 {
            let output = run_words(&node, &format!("produce {restored} -J -q"), &dump);
            assert_eq!(output.assert_success().stderr, "");
            assert_eq!(placed(&node, &restored), placed(&node, source));
        }
    }

    let dump = ok_words(&node, "consume kcat -e -J", "");
    create(&node, "wide", 6);
    run_words(&node, "produce wide -J", &dump)
        .assert_failure(1, &["another partition count", "--partitioner consistent_random"]);
    assert!(placed(&node, "wide").is_empty());

    create(&node, "java", 3);
    ok_words(&node, "produce java -K:", &keyed(40, "v"));
    let before = placed(&node, "java");
    run_words(&node, "produce java -J", &dump).assert_failure(1, &["--partitioner murmur2"]);
    assert_eq!(placed(&node, "java"), before);
}

#[test]
fn dump_into_a_topic_that_grows_with_it_gets_no_warning() {
    let node = Node::start();
    create(&node, "t", 6);
    create(&node, "empty", 2);
    ok_words(&node, "produce t -K:", &keyed(60, "v"));
    let dump = |partition| ok_words(&node, &format!("consume t -e -J -p {partition}"), "");
    let dump = String::from_iter((0..6).map(dump));
    for (topic, flag) in [("new", ""), ("empty", " --grow-if-empty")] {
        let output = run_words(&node, &format!("produce {topic} -J -q{flag}"), &dump);
        assert_eq!(output.assert_success().stderr, "");
        assert_eq!(placed(&node, topic), placed(&node, "t"));
    }
}

#[test]
fn dump_with_a_key_in_two_partitions_is_not_merged() {
    let node = Node::start();
    create(&node, "t", 3);
    let dump = "{\"partition\":1,\"key\":\"a\",\"value\":\"new\"}\n\
                {\"partition\":0,\"key\":\"a\",\"value\":\"old\"}\n";
    run_words(&node, "produce t -J --partitioner murmur2", dump)
        .assert_failure(1, &["a key in partitions 1 and 0", "--allow-loss"]);
    assert_eq!(ok_words(&node, "consume t -e", ""), "new\n");
}

#[test]
fn console_sends_a_tombstone_to_the_partition_of_its_key() {
    let node = Node::start();
    create(&node, "t", 3);
    ok_words(&node, "produce t -K: --partitioner consistent_random", &keyed(12, "v"));
    let before = placed(&node, "t");
    let console = Console::start(&node);
    for key in 1..=12 {
        let form = format!("topic=t&key={key}&key_encoding=text&value_encoding=null");
        let (status, body) = console.send("POST", "/produce", &form);
        assert_eq!(status, 200, "{body}");
    }
    assert_eq!(placed(&node, "t"), before);
}

#[test]
fn repartitioned_copy_keeps_the_partitioner_of_its_source() {
    let node = Node::start();
    create(&node, "source", 3);
    create(&node, "expected", 6);
    for topic in ["source", "expected"] {
        let produce = format!("produce {topic} -K: --partitioner consistent_random");
        ok_words(&node, &produce, &keyed(12, "v"));
    }
    ok_words(&node, "topic copy source wide -p 6", "");
    assert_eq!(placed(&node, "wide"), placed(&node, "expected"));

    // The keys that a target has count more than those of the source.
    create(&node, "java", 6);
    ok_words(&node, "produce java -K:", &keyed(12, "v"));
    let before = placed(&node, "java");
    ok_words(&node, "topic copy source java --append", "");
    assert_eq!(placed(&node, "java"), before);
    run_words(&node, "topic copy wide java --append", "").assert_failure(1, &["--allow-loss"]);
    assert_eq!(placed(&node, "java"), before);

    // The flag of the hint also works after a refused run has stored its checkpoint.
    for copy in ["topic copy wide java --append", "topic copy wide java --append --txn id"] {
        run_words(&node, copy, "").assert_failure(1, &["-X partitioner=murmur2"]);
        ok_words(&node, &format!("{copy} -X partitioner=murmur2"), "");
        assert_eq!(placed(&node, "java"), before);
    }
    run_words(&node, "topic copy wide java --append -X partitioner=fnv1a", "")
        .assert_failure(1, &["were placed by murmur2"]);
}

#[test]
fn redrive_to_another_topic_follows_its_keys() {
    let node = Node::start();
    create(&node, "t", 3);
    ok_words(&node, "produce t -K: --partitioner consistent_random", &keyed(12, "v"));
    let before = placed(&node, "t");
    ok_words(&node, "produce letters -K:", &keyed(12, "w"));
    ok_words(&node, "topic redrive letters --to t --overwrite -y", "");
    until("the dead letters are committed", TEST_TIMEOUT, || {
        (ok_words(&node, "consume t -e --grep v:w", "") == "w\n".repeat(12)).then_some(())
    });
    assert_eq!(placed(&node, "t"), before);
}

#[test]
fn keys_from_before_a_topic_has_grown_are_found() {
    let node = Node::start();
    for (topic, later_count) in [("small", 400), ("large", 3000)] {
        create(&node, topic, 3);
        let produce = format!("produce {topic} -K:");
        ok_words(&node, &produce, &keyed(20, "v"));
        ok_words(&node, &format!("topic grow {topic} 6 -y"), "");
        let later = lines(100..=later_count).replace('\n', ":v\n");
        ok_words(&node, &format!("{produce} --partitioner murmur2 --allow-loss"), &later);
        let before = placed(&node, topic);
        ok_words(&node, &format!("{produce} -Z"), &keyed(20, ""));
        assert_eq!(placed(&node, topic), before, "{topic}");
    }
}

#[test]
fn tombstone_for_a_key_in_two_partitions_is_refused() {
    let node = Node::start();
    create(&node, "t", 3);
    for partition in [0, 2] {
        ok_words(&node, &format!("produce t -K: -p {partition}"), "a:v\n");
    }
    run_words(&node, "produce t -K: -Z", "a:\n").assert_failure(1, &["partitions 0 and 2"]);
    ok_words(&node, "produce t -K: -Z -p 0", "a:\n");
    ok_words(&node, "produce t -K: -Z", "a:\n");
    assert_eq!(ok_words(&node, r"consume t -e -p 2 -Z", ""), "v\nNULL\n");
}
