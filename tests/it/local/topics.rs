//! The topics of a `cluster.yaml`.

use crate::support::sandbox::{Sandbox, up_from};

#[test]
fn a_file_can_have_more_partitions_than_one_request() {
    let sandbox = Sandbox::new();
    let topics: String =
        (0..900).map(|index| format!("  t{index}: {{partitions: 12}}\n")).collect();
    up_from(&sandbox, &format!("topics:\n{topics}")).assert_success();
    assert_eq!(
        sandbox.run("topic list --names --no-headers").assert_success().stdout.lines().count(),
        900
    );
}

#[test]
fn a_topic_that_can_never_be_created_is_not_retried() {
    let sandbox = Sandbox::new();
    let failed = up_from(&sandbox, "topics: {a.b: {}, a_b: {}}")
        .assert_failure(1, &["cannot create topic 'a_b'"]);
    assert!(!failed.stderr.contains("ready"), "{failed:?}");
}
