//! `klog topic copy --dead-letter`.

use serde_json::json;

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};

const RECORDS: &str = "a={\"n\":1}\nb=secret\nc={\"n\":3}\n";

fn fill(node: &Node) {
    ok_words(node, "topic create t -p 1", "");
    ok_words(node, "produce t -K = -H own=1", RECORDS);
}

#[test]
fn bad_record_is_set_aside_once_and_can_be_sent_back() {
    let node = Node::start();
    fill(&node);
    let copy = "topic copy t c --map .value.n+=1 --txn id --dead-letter dlt --json";
    assert_eq!(run_words(&node, copy, "").code, 1, "the dead-letter topic is missing");
    run_words(&node, "topic describe c", "").assert_failure(1, &["does not exist"]);
    run_words(&node, "topic copy t c --dead-letter t", "").assert_failure(2, &["of its own"]);

    ok_words(&node, "topic create dlt -p 1", "");
    let summary = run_words(&node, copy, "").assert_success().json();
    assert_eq!((&summary["records"], &summary["dead_letters"]), (&json!(2), &json!(1)));
    ok_words(&node, copy, "");
    assert_eq!(ok_words(&node, "consume c -e", ""), "{\"n\":2}\n{\"n\":4}\n");
    let letter = ok_words(&node, "consume dlt -e -f %k=%s,%h\n", "");
    let start =
        "b=secret,own=1,__klog.errors.topic=t,__klog.errors.partition=0,__klog.errors.offset=1,";
    assert!(letter.starts_with(start) && letter.lines().count() == 1, "{letter}");

    ok_words(&node, "topic redrive dlt -y", "");
    assert_eq!(ok_words(&node, "consume t -e -o 3 -f %k=%s,%h", ""), "b=secret,own=1");
}

#[test]
fn dead_letter_shares_the_fate_of_its_transaction() {
    let node = Node::start();
    fill(&node);
    ok_words(&node, "topic create dlt -p 1", "");
    let copy = "topic copy t c --where .value.n>0 --txn id --dead-letter dlt";
    run_words(&node, &format!("{copy} -c max.message.bytes=10"), "").assert_failure(1, &[]);
    ok_words(&node, "topic config set c max.message.bytes=10000", "");
    ok_words(&node, copy, "");
    assert_eq!(ok_words(&node, "consume dlt -e", ""), "secret\n");
}

#[test]
fn masking_copy_keeps_its_dead_letters_in_the_source_cluster() {
    let from = Node::start();
    let to = Node::start();
    fill(&from);
    ok_words(&from, "topic create dlt -p 1 -c max.message.bytes=10", "");
    ok_words(&to, "topic create dlt -p 1", "");
    let copy = format!(
        "topic copy t --to {} --map del(.value.n) --txn id --dead-letter dlt",
        to.address()
    );

    // The checkpoint must not pass a record whose dead letter was not stored.
    run_words(&from, &copy, "").assert_failure(1, &["dlt-0: the record at source offset 1"]);
    ok_words(&from, "topic config set dlt max.message.bytes=10000", "");
    ok_words(&from, &copy, "");
    assert_eq!(ok_words(&from, "consume dlt -e", ""), "secret\n");
    assert_eq!(ok_words(&to, "consume t -e", ""), "{}\n{}\n");
    assert_eq!(ok_words(&to, "consume dlt -e -X isolation.level=read_uncommitted", ""), "");
}

#[test]
fn filtering_copy_keeps_its_dead_letters_in_the_source_cluster() {
    let from = Node::start();
    let to = Node::start();
    fill(&from);
    ok_words(&to, "topic create dlt -p 1", "");
    let copy = format!("topic copy t --to {} --where .value.n>0 --dead-letter dlt", to.address());
    run_words(&from, &copy, "").assert_failure(1, &["source cluster", "dlt"]);
    ok_words(&from, "topic create dlt -p 1", "");
    ok_words(&from, &copy, "");
    assert_eq!(ok_words(&to, "consume dlt -e", ""), "");
    ok_words(&from, "topic redrive dlt -y", "");
    assert_eq!(ok_words(&from, "consume t -e -o 3", ""), "secret\n");
}

/// Release 0.3.0 wrote such dead letters.
#[test]
fn dead_letter_from_another_cluster_is_not_redriven() {
    let node = Node::start();
    fill(&node);
    ok_words(&node, "produce dlt -H __klog.errors.topic=t -H __klog.errors.cluster=other", "a\n");
    run_words(&node, "topic redrive dlt -y", "").assert_failure(1, &["topic is in cluster other"]);
}
