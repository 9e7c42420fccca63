//! A profile with `--read-only` changes nothing, whatever the command.

use std::fs;

use crate::support::sandbox::{Sandbox, up_from};

#[test]
fn every_change_is_refused_and_every_read_works() {
    let sandbox = Sandbox::new();
    up_from(&sandbox, "acls: []\nsettings: {super.users: 'User:ANONYMOUS'}\nwith: registry")
        .assert_success();
    let other = Sandbox::with_nodes(1);
    let file = |name: &str, text: &str| {
        fs::write(sandbox.path(name), text).unwrap();
        sandbox.path(name).display().to_string()
    };
    let lines = file("lines", "a\n");
    let schema = file("s.avsc", "\"long\"");
    let yaml = file("new.yaml", "topics: {new: {}}");
    sandbox.produce("t", "a");
    other.produce("elsewhere", "b");
    for words in [
        "consume t -g g -e",
        "acl add read --user a --topic t",
        &format!("schema register s {schema}"),
    ] {
        sandbox.run(words).assert_success();
    }
    sandbox.run(&format!("profile set ro -b {} --read-only", sandbox.brokers())).assert_success();
    sandbox.run("profile set ro -X client.id=still").assert_success();
    sandbox.run(&format!("profile set rw -b {}", sandbox.brokers())).assert_success();
    sandbox.run(&format!("profile set other -b {}", other.brokers())).assert_success();
    let state = || {
        ["export", "topic offsets t", "group export g"]
            .map(|words| sandbox.run(words).assert_success().stdout)
    };
    let before = state();

    for words in [
        &format!("produce t -l {lines}"),
        &format!("produce t -l {lines} --acks 0"),
        &format!("produce t -l {lines} --acks 1"),
        &format!("produce t -l {lines} --txn x"),
        &format!("produce new -l {lines}"),
        "consume t -g g -e",
        "consume t -g classic -e -X group.protocol=classic",
        "consume t --share shared --keep-group-configs -c 1",
        "topic create new",
        "topic delete t -y",
        "topic grow t 2",
        "topic trim t -o end -y",
        "topic config set t retention.ms=-1",
        "topic expire t",
        "topic copy t copied",
        "topic copy t copied --to rw",
        &format!("topic copy t copied --to {}", sandbox.brokers()),
        "mirror other rw -t elsewhere",
        "group reset g --to earliest -y",
        "group delete g -y",
        "config set log.retention.ms=-1",
        "acl remove --all -y",
        "quota set --user a producer_byte_rate=1",
        &format!("apply -f {yaml}"),
        &format!("schema register other {schema}"),
        "schema delete s -y",
        "schema compatibility s NONE",
        &format!("mirror {} ro -t elsewhere", other.brokers()),
        &format!("mirror ro {} -t t --prefix m.", other.brokers()),
    ] {
        sandbox.run(&format!("--profile ro {words}")).assert_failure(1, &["read-only"]);
    }
    for words in [
        "consume t -e",
        "topic count t",
        "group describe g",
        "cluster health",
        "export",
        &format!("apply -f {yaml} --dry-run"),
        &format!("schema check s {schema}"),
        &format!("topic copy t --to {}", other.brokers()),
        "topic copy t copied --to rw --dry-run",
        "topic diff t --to other",
    ] {
        sandbox.run(&format!("--profile ro {words}")).assert_success();
    }
    assert_eq!(state(), before);

    sandbox.run("profile set ro --read-write").assert_success();
    sandbox.run("--profile ro topic create new").assert_success();
}
