//! What a first run of `topic copy` or `topic redrive` leaves for the next one.

use crate::support::cli::{lines, ok_words, run_words, topic_config};
use crate::support::{Node, TEST_TIMEOUT, until};

/// Starts a node with the topics of a team, and runs the command that limits its `permissions`.
fn start_team_node(permissions: &str) -> Node {
    let authorizer =
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let node = Node::start_with(&[
        "--set",
        authorizer,
        "--set",
        "allow.everyone.if.no.acl.found=true",
        "--set",
        "super.users=User:admin",
    ]);
    ok_words(&node, "topic create team.in team.dlt -p 1", "");
    ok_words(&node, "produce team.in", "1\n2\n");
    ok_words(&node, "produce team.dlt -H __klog.errors.topic=team.in", "3\n");
    ok_words(&node, permissions, "");
    node
}

#[test]
fn progress_topic_lets_a_team_use_only_its_prefix() {
    let node = start_team_node("acl add all --deny --user ANONYMOUS --topic __klog-*");
    for (command, first) in [
        ("topic copy team.in team.out --txn team.a", 2),
        ("topic copy team.in team.other --txn team.b", 2),
        ("topic redrive team.dlt -y", 1),
    ] {
        run_words(&node, command, "").assert_failure(1, &["'__klog-", "--progress-topic"]);
        // All three share the topic.
        let named = format!("{command} --progress-topic team.progress --json");
        for expected in [first, 0] {
            let summary = run_words(&node, &named, "").assert_success().json();
            assert_eq!(summary.get("records").unwrap_or(&summary["sent"]), expected, "{command}");
        }
    }
    assert_eq!(ok_words(&node, "consume team.other -e", ""), "1\n2\n");
}

#[test]
fn progress_is_never_written_to_a_topic_with_other_records() {
    let node = Node::start();
    ok_words(&node, "topic create state -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce state -k key", "value\n");
    ok_words(&node, "produce t", "1\n");
    run_words(&node, "topic copy t c --txn id --progress-topic state", "")
        .assert_failure(1, &["progress topic 'state': it has other records"]);
    assert_eq!(ok_words(&node, "consume state -e", ""), "value\n");
}

#[test]
fn first_run_fails_without_the_permission_to_read_its_progress() {
    let node = start_team_node("acl add create write --user ANONYMOUS --topic __klog-*");
    for command in ["topic copy team.in team.out --txn team.a", "topic redrive team.dlt -y"] {
        run_words(&node, command, "").assert_failure(1, &["cannot use the progress topic"]);
    }
    assert_eq!(ok_words(&node, "consume team.in -e", ""), "1\n2\n");
    run_words(&node, "topic describe team.out", "").assert_failure(1, &["does not exist"]);
}

#[test]
fn first_run_of_a_filtered_copy_fails_without_the_permission_to_read_its_keys() {
    let node = start_team_node("acl add read --deny --user ANONYMOUS --topic team.out");
    ok_words(&node, "acl add all --user ANONYMOUS --topic team.out", "");
    ok_words(&node, "topic create team.state -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce team.state -k key", "1\n");
    run_words(&node, "topic copy team.state team.out --where .value==1 --txn team.a", "")
        .assert_failure(1, &["whose keys a later run needs"]);
}

#[test]
fn copy_that_fails_at_its_first_record_can_run_again() {
    let node = Node::start();
    let record = "x".repeat(2000) + "\n";
    ok_words(&node, "produce t", &record);
    run_words(&node, "topic copy t c -p 2 -c max.message.bytes=1000", "").assert_failure(1, &[]);

    run_words(&node, "topic copy t c -p 3", "").assert_failure(2, &["other values"]);
    ok_words(&node, "topic copy t c -p 2 -c max.message.bytes=9000", "");
    assert_eq!(topic_config(&node, "c", "max.message.bytes"), "9000");
    run_words(&node, "topic copy t c", "").assert_failure(1, &["already exists"]);
    assert_eq!(ok_words(&node, "consume c -e", ""), record);
}

#[test]
fn repeated_copy_is_stopped_by_the_same_misplaced_keys() {
    let node = Node::start();
    ok_words(&node, "topic create t c -p 6 -c cleanup.policy=compact", "");
    let records = String::from_iter((1..=12).map(|number| format!("key{number}=value\n")));
    ok_words(&node, "produce t -K =", &records);
    ok_words(&node, "produce c -K = --partitioner consistent_random", &records);
    for _ in 0..2 {
        run_words(&node, "topic copy t c --append --txn id", "")
            .assert_failure(1, &["judging by the stored records"]);
    }
}

#[test]
fn trimmed_start_offset_is_a_gap() {
    let node = Node::start();
    ok_words(&node, "topic create t sent -p 1", "");
    ok_words(&node, "produce t", &lines(0..=9));
    ok_words(&node, "topic trim t -o 5 -y", "");
    let gap = ["offset 2 was deleted before it was read; skipping to offset 5"];
    for (command, target) in [
        ("topic copy t plain -o 2", "plain"),
        ("topic copy t once -o 2 --txn id", "once"),
        ("topic redrive t --to sent -o 2 -y", "sent"),
    ] {
        run_words(&node, command, "").assert_failure(1, &gap);
        assert_eq!(ok_words(&node, &format!("consume {target} -e"), ""), lines(5..=9));
    }
    // The checkpoint is past the gap.
    ok_words(&node, "topic copy t once -o 2 --txn id", "");
    ok_words(&node, "topic copy t allowed -o 2 --allow-loss", "");
}

#[test]
fn filter_may_change_after_a_failure_at_the_first_record() {
    let node = Node::start();
    ok_words(&node, "produce t", "bad\n{\"x\":1}\n");
    run_words(&node, "topic copy t c --txn id --where .value.x", "")
        .assert_failure(1, &["offset 0"]);
    ok_words(&node, "topic copy t c --txn id --where .value.x?", "");
    assert_eq!(ok_words(&node, "consume c -e", ""), "{\"x\":1}\n");
}

#[test]
fn mirror_reports_a_gap_at_the_end_once() {
    let from = Node::start();
    let to = Node::start();
    let mirror = format!("mirror {} {} -t t", from.address(), to.address());
    ok_words(&from, "produce t", "1\n");
    ok_words(&from, &mirror, "");
    ok_words(&from, "produce t", "2\n");
    ok_words(&from, "topic trim t -o end -y", "");
    run_words(&from, &mirror, "").assert_failure(1, &["offset 1 was deleted"]);
    ok_words(&from, &mirror, "");
}

#[test]
fn resumed_append_deletes_the_keys_of_earlier_runs() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    for records in ["a=1\nb=1\n", "a=\nb=2\n"] {
        ok_words(&node, "produce t -K = -Z", records);
        ok_words(&node, "topic copy t c --txn id --append --where .value==1", "");
    }
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), "a=1\nb=1\na=NULL\nb=NULL\n");
}

#[test]
fn resumed_copy_keeps_the_keys_of_other_writers() {
    let node = Node::start();
    ok_words(&node, "topic create t u -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K =", "own=1\ntaken=1\n");
    ok_words(&node, "produce u -K =", "other=1\ntaken=1\n");
    let copy = |from: &str| {
        ok_words(&node, &format!("topic copy {from} c --txn {from} --append --where .value==1"), "")
    };
    copy("t");
    copy("u");
    ok_words(&node, "produce t -K = -Z", "own=2\nother=2\ntaken=\n");
    copy("t");
    let copied = "own=1\ntaken=1\nother=1\ntaken=1\nown=NULL\n";
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), copied);
}

#[test]
fn repeated_append_without_progress_leaves_no_outdated_key() {
    let node = Node::start();
    ok_words(&node, "topic create t u -p 1 -c cleanup.policy=compact", "");
    let copy = |words: &str| {
        run_words(&node, &format!("topic copy {words} --append --where .value==1"), "")
    };
    ok_words(&node, "produce t -K =", "a=1\ngone=1\nb=1\n");
    ok_words(&node, "produce u -K =", "a=2\nother=1\n");
    for words in ["t c", "u c", "t trimmed", "u trimmed"] {
        copy(words).assert_success();
    }
    ok_words(&node, "produce t -K =", "a=2\nother=2\n");
    copy("t c -o 4").assert_failure(1, &["1 key in 'c'", "--txn"]);
    copy("t c -o 3").assert_success();
    let merged = "a=1\ngone=1\nb=1\nother=1\na=NULL\n";
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), merged);

    // As after compaction, the source has no trace of the key `gone`.
    ok_words(&node, "topic config set t cleanup.policy=compact,delete retention.ms=-1 -y", "");
    ok_words(&node, "topic trim t -o 2 -y", "");
    copy("t trimmed").assert_failure(1, &["1 key in 'trimmed'", "--allow-loss"]);
    copy("t trimmed --allow-loss").assert_success();
    assert!(ok_words(&node, "consume trimmed -e -K = -Z", "").ends_with("b=1\na=NULL\n"));
}

#[test]
fn first_append_does_not_replace_a_key_with_a_value_that_it_would_delete() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K =", "moved=2\nback=2\nmoved=1\nback=1\n");
    ok_words(&node, "topic copy t plain --where .value==1", "");
    ok_words(&node, "topic copy t once --where .value==1 --txn one", "");
    ok_words(&node, "produce t -K =", "back=2\n");
    for (target, flags) in [("plain", ""), ("once", " --txn two")] {
        ok_words(&node, &format!("topic copy t {target} --where .value==2 --append{flags}"), "");
        let copied = ok_words(&node, &format!("consume {target} -e -K = -Z"), "");
        assert_eq!(copied, "moved=1\nback=1\nback=2\nback=NULL\nback=2\n", "{target}");
    }
}

#[test]
fn resumed_append_does_not_replace_a_key_with_a_value_that_it_would_delete() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    for records in ["own=2\nmoved=1\n", "moved=2\nown=2\nmoved=1\nown=3\n"] {
        ok_words(&node, "produce t -K =", records);
        for value in [1, 2] {
            let copy = format!("topic copy t c --where .value=={value} --append --txn id{value}");
            ok_words(&node, &copy, "");
        }
    }
    let copied = "moved=1\nown=2\nmoved=NULL\nmoved=1\nown=2\nown=NULL\n";
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), copied);
}

#[test]
fn append_stops_if_compaction_has_removed_all_that_an_earlier_run_copied() {
    let node = Node::start();
    ok_words(&node, "topic create t own foreign -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce own -K =", "other=1\n");
    ok_words(&node, "produce foreign -K =", "a=9\nother=9\n");
    ok_words(&node, "produce t -K =", "a=1\nb=1\n");
    let copy = |target: &str| format!("topic copy t {target} --where .value==1 --append");
    ok_words(&node, &copy("own"), "");
    ok_words(&node, "produce t -K = -Z", "a=2\nb=\n");
    // The source is then as after compaction.
    ok_words(&node, "topic config set t cleanup.policy=compact,delete retention.ms=-1 -y", "");
    ok_words(&node, "topic trim t -o 2 -y", "");

    run_words(&node, &copy("own"), "").assert_failure(1, &["2 keys", "--txn", "--allow-loss"]);
    ok_words(&node, &copy("own --allow-loss"), "");
    // This writer has a key that the source lacks, so it is no copy.
    ok_words(&node, &copy("foreign"), "");
    assert_eq!(ok_words(&node, "consume foreign -e -K = -Z", ""), "a=9\nother=9\n");
}

#[test]
fn append_does_not_take_transaction_markers_for_compacted_records() {
    let node = Node::start();
    ok_words(&node, "topic create t c -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce c -K =", "a=9\n");
    ok_words(&node, "produce t -K = --txn id --txn-every 1", "a=2\nb=1\n");
    ok_words(&node, "topic copy t c --where .value==1 --append", "");
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), "a=9\nb=1\n");
}

#[test]
fn append_tells_writers_without_a_producer_id_apart() {
    let node = Node::start();
    ok_words(&node, "topic create t c -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K =", "a=1\nb=1\n");
    let copy = "topic copy t c --where .value==1 --append -X enable.idempotence=false";
    ok_words(&node, copy, "");
    ok_words(&node, "produce c -K = -X enable.idempotence=false", "b=9\n");
    ok_words(&node, "produce t -K =", "a=2\nb=2\n");
    ok_words(&node, copy, "");
    let stored = ok_words(&node, "consume c -e -K = -Z", "");
    let last = |key: &str| stored.lines().rfind(|line| line.starts_with(key));
    assert_eq!((last("a="), last("b=")), (Some("a=NULL"), Some("b=9")));
}

#[test]
fn mapped_append_deletes_only_the_keys_that_may_be_its_own() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K = --timestamp 2026-01-05T13:00Z", "tied=2\ntied=1\nlater=2\n");
    let copy = |target: &str, value: u32, map: &str| {
        let copy = format!("topic copy t {target} --where .value=={value} --append --map {map}");
        ok_words(&node, &copy, "");
        ok_words(&node, &format!("consume {target} -e -K = -Z"), "")
    };
    copy("own", 2, ".value+=10");
    ok_words(&node, "produce t -K = --timestamp 2026-01-05T14:00Z", "later=1\n");

    for (target, map) in [("values", ".value+=10"), ("keys", ".key+=\"x\"")] {
        let first = copy(target, 1, map);
        assert_eq!(copy(target, 2, map), first, "{map}");
    }
    copy("other", 1, ".value+=10");
    assert!(!copy("other", 2, ".value+=20").contains("later=NULL"));
    // The earlier run is unrecognizable, because the map has other results now.
    assert!(copy("own", 2, ".value+=20").ends_with("later=NULL\n"));
}

#[test]
fn resumable_copy_takes_over_the_keys_of_a_plain_one() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K =", "a=1\nb=1\n");
    ok_words(&node, "topic copy t c --where .value==1", "");
    let copy = "topic copy t c --where .value==1 --append --txn id -o end";
    ok_words(&node, copy, "");
    ok_words(&node, "produce t -K =", "a=2\n");
    ok_words(&node, copy, "");
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), "a=1\nb=1\na=NULL\n");
}

#[test]
fn copy_deletes_its_own_keys_after_its_transactional_id_has_expired() {
    let data = tempfile::tempdir().unwrap();
    let copy = |id: &str| format!("topic copy t {id} --txn {id} --where .value==1");
    let mut node = Node::open(data.path(), &[]);
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K =", "own=1\n");
    ok_words(&node, &copy("new"), "");
    ok_words(&node, &copy("old"), "");
    // Release 0.3.0 has stored the same without this field.
    let entries = ok_words(&node, "consume __klog-progress-old -e --grep k:copy -K |", "");
    let (released, _) = entries.lines().last().unwrap().split_once(",\"producer_ids\"").unwrap();
    ok_words(&node, "produce __klog-progress-old -K |", &format!("{released}}}\n"));
    node.stop();

    let interval = "transaction.remove.expired.transaction.cleanup.interval.ms=50";
    node =
        Node::open(data.path(), &["--set", "transactional.id.expiration.ms=1", "--set", interval]);
    until("the ids expire", TEST_TIMEOUT, || {
        let listed = run_words(&node, "txn list --no-headers", "");
        (listed.code == 0 && listed.stdout.is_empty()).then_some(())
    });
    node.stop();

    node = Node::open(data.path(), &[]);
    ok_words(&node, "produce t -K =", "own=2\nother=2\n");
    run_words(&node, &(copy("old") + " --append"), "")
        .assert_failure(1, &["cannot tell which keys"]);
    for (id, flag) in [("new", " --append"), ("old", "")] {
        ok_words(&node, &format!("produce {id} -K = --txn other"), "other=1\n");
        ok_words(&node, &(copy(id) + flag), "");
        let copied = ok_words(&node, &format!("consume {id} -e -K = -Z"), "");
        assert_eq!(copied, "own=1\nother=1\nown=NULL\n", "{id}");
    }
}

#[test]
fn deletion_of_a_key_from_the_value_stops_a_filtered_copy() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    let copy = "--where .value.on --map .key=.value.id";
    ok_words(&node, "produce t -K = -Z", "a={\"on\":true,\"id\":\"x\"}\nb={\"on\":false}\nb=\n");
    ok_words(&node, &format!("topic copy t first {copy}"), "");
    ok_words(&node, "produce t -K = -Z", "a=\n");
    run_words(&node, &format!("topic copy t second {copy}"), "")
        .assert_failure(1, &["lose its key"]);
}

#[test]
fn progress_that_has_expired_unseen_stops_the_run() {
    let node = start_team_node("topic create team.progress -p 1");
    ok_words(&node, "acl add all --user ANONYMOUS --topic team.progress", "");
    ok_words(&node, "acl add describe-configs --deny --user ANONYMOUS --topic team.progress", "");
    let copy = "topic copy team.in team.out --txn id --append --progress-topic team.progress";
    ok_words(&node, copy, "");
    ok_words(&node, "topic trim team.progress -o end -y", "");
    run_words(&node, copy, "").assert_failure(1, &["has expired"]);
}
