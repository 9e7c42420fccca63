//! `klog topic copy` with `--map`, `--to` and `--follow`.

use std::fs::{self, File};
use std::time::Duration;

use klog::internal::protocol::api::ApiKey;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use crate::support::cli::{klog, lines, ok, ok_words, run_words, text, topic_config};
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::system::KillOnDrop;
use crate::support::{Node, TEST_TIMEOUT, inject_latency, until};

const USER: &str = r#"{"type":"record","name":"User","fields":[{"name":"email","type":"string"}]}"#;

/// A broker with a schema registry.
pub struct Side {
    pub node: Node,
    sandbox: Sandbox,
}

impl Side {
    pub fn start() -> Side {
        let offsets = "offsets.topic.num.partitions=1";
        let transactions = "transaction.state.log.num.partitions=1";
        let flags = ["--registry-listen", "127.0.0.1:0", "--set", offsets, "--set", transactions];
        Side { node: Node::start_with(&flags), sandbox: Sandbox::new() }
    }

    fn url(&self) -> &str {
        self.node.ready_line().rsplit_once("registry ").unwrap().1.trim_end().trim_end_matches(')')
    }

    /// Runs a command with this registry.
    pub fn run(&self, words: &str, input: &str) -> CommandOutput {
        run_words(&self.node, &format!("{words} --registry {}", self.url()), input)
    }

    #[track_caller]
    pub fn ok(&self, words: &str, input: &str) -> String {
        self.run(words, input).assert_success().stdout
    }

    /// Writes a file, and returns its path.
    pub fn file(&self, name: &str, text: &str) -> String {
        fs::write(self.sandbox.path(name), text).unwrap();
        self.sandbox.path(name).display().to_string()
    }

    /// Returns the flags that make this the target.
    fn as_target(&self) -> String {
        format!("--to {} --to-registry {}", self.node.address(), self.url())
    }
}

/// A running `topic copy t c --follow`.
pub struct Follower {
    process: KillOnDrop,
    sandbox: Sandbox,
}

impl Follower {
    pub fn start(node: &Node, flags: &[&str]) -> Follower {
        let sandbox = Sandbox::new();
        let mut command = sandbox.command(&["topic", "copy", "t", "c", "--follow"]);
        command.args(["-b", node.address()]).args(flags);
        command.stderr(File::create(sandbox.path("stderr")).unwrap());
        Follower { process: KillOnDrop(command.spawn().unwrap()), sandbox }
    }

    #[track_caller]
    pub fn assert_exit(mut self, code: i32, text: &str) {
        let status = until("the copy exits", TEST_TIMEOUT, || self.process.0.try_wait().unwrap());
        let stderr = fs::read_to_string(self.sandbox.path("stderr")).unwrap();
        assert!(status.code() == Some(code) && stderr.contains(text), "{status}: {stderr}");
    }
}

#[track_caller]
pub fn until_holds(node: &Node, words: &str, expected: &str) {
    until(&format!("{words} has {expected:?}"), TEST_TIMEOUT, || {
        (run_words(node, &format!("consume -e {words}"), "").stdout == expected).then_some(())
    });
}

#[test]
fn map_drops_multiplies_and_keeps_what_it_does_not_touch() {
    let node = Node::start();
    let input = "a={\"id\":12345678901234567890.10,\"n\":2}\nb={\"n\":0}\na=\n";
    ok_words(&node, "produce t -K = -Z", input);
    ok_words(&node, "topic copy t c --map .value.i=range(.value.n//1)", "");
    let id = "a={\"id\":12345678901234567890.10,\"n\":2";
    let expected = format!("{id},\"i\":0}}\n{id},\"i\":1}}\na=NULL\n");
    assert_eq!(ok_words(&node, "consume c -e -K = -Z", ""), expected);
}

#[test]
fn only_a_changed_key_is_partitioned_again() {
    let node = Node::start();
    ok_words(&node, "topic create t hashed -p 8", "");
    ok_words(&node, "produce t -p 5 -K =", "a=1\nb=2\n");
    ok_words(&node, "produce hashed -K = -X partitioner=murmur2", "x=2\n");
    let hashed = ok_words(&node, "consume hashed -e -f %k:%p", "");
    assert_ne!(hashed, "x:5");
    ok_words(&node, r#"topic copy t c --txn id --map .key|=sub("b";"x")"#, "");
    until_holds(&node, "c --key a -f %k:%p", "a:5");
    until_holds(&node, "c --key x -f %k:%p", &hashed);
}

#[test]
fn keys_from_two_partitions_do_not_merge_in_a_compacted_target() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -p 0 -K =", "a=1\n");
    ok_words(&node, "produce t -p 1 -K =", "b=2\n");
    run_words(&node, r#"topic copy t c --map .key="x""#, "").assert_failure(1, &["--allow-loss"]);
}

#[test]
fn edited_key_does_not_merge_with_an_unedited_one_in_a_compacted_target() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -p 0 -K =", "A=1\nb=2\n");
    ok_words(&node, "produce t -p 1 -K =", "a=3\nb=4\n");
    for (target, edit) in [("lower", r#"sub("A";"a")"#), ("upper", r#"sub("a";"A")"#)] {
        run_words(&node, &format!("topic copy t {target} --map .key|={edit}"), "")
            .assert_failure(1, &["has a key in partitions", "--allow-loss"]);
    }
    // The key that is in both partitions stays in them.
    ok_words(&node, r#"topic copy t c --map .key|=sub("A";"x")"#, "");
    assert_eq!(ok_words(&node, "consume c -e -p 1 --key b", ""), "4\n");
}

#[test]
fn resumed_copy_refuses_another_value_of_a_variable_in_a_condition() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    ok_words(&node, "produce t -K =", "a=1\nb=2\n");
    let copy = |key: &str| {
        let mut command = sandbox.command(&["topic", "copy", "t", "c", "--txn", "id"]);
        command.args(["--where", ".key == env.KEY", "-b", node.address()]).env("KEY", key);
        CommandOutput::from_output(&command.output().unwrap())
    };
    copy("a").assert_success();
    copy("b").assert_failure(1, &["different filter or expression"]);
    copy("a").assert_success();
    until_holds(&node, "c", "1\n");
}

#[test]
fn filter_on_values_keeps_the_tombstones_of_copied_keys() {
    let node = Node::start();
    ok_words(&node, "topic create t shared -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce shared -K =", "other=0\n");
    ok_words(&node, "produce t -K = -Z", "a=1\nb=1\nother=2\na=\nother=\n");
    for (target, flags, expected) in [
        ("grep", "--grep v:1", "a=1\nb=1\na=NULL\n"),
        ("shared", "--where .value==1 --append", "other=0\na=1\nb=1\na=NULL\n"),
        ("values", "--where .value!=null", "a=1\nb=1\nother=2\n"),
        ("early", "--where .value==1 --where .offset<3", "a=1\nb=1\n"),
    ] {
        ok_words(&node, &format!("topic copy t {target} {flags}"), "");
        assert_eq!(ok_words(&node, &format!("consume {target} -e -K = -Z"), ""), expected);
    }

    // The filter fails on both tombstones, but only one is left out.
    let skipping = run_words(&node, "topic copy t odd --where .value%2==1 --on-error skip", "");
    assert!(skipping.stderr.contains("skipped 1 record "), "{skipping:?}");

    let resumable = "topic copy t c --txn id --where .value==1 --map .key|=ascii_upcase";
    ok_words(&node, resumable, "");
    ok_words(&node, "produce t -K = -Z", "other=\nb=\n");
    ok_words(&node, resumable, "");
    until_holds(&node, "c -K = -Z", "A=1\nB=1\nA=NULL\nB=NULL\n");
}

#[test]
fn key_whose_newer_value_does_not_match_is_deleted_in_the_target() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
    ok_words(&node, "produce t -K = -Z -H h=x", "a=1\nb=1\nc=1\nnever=2\na=2\na=3\nb=\n");
    let deleted = "a=1 h=x,b=1 h=x,c=1 h=x,a=NULL ,b=NULL h=x,";
    let cases: [(&[&str], &str); 9] = [
        (&["--where", ".value == 1"], deleted),
        (&["--grep", "v:1"], deleted),
        (&["--map", "select(.value == 1)"], deleted),
        (&["--map", "if .value == 1 then . else empty end"], deleted),
        (&["--map", "if .value != 1 then empty end"], deleted),
        (&["--map", "select(.value == 1 and .offset < 4)"], "a=1 h=x,b=1 h=x,c=1 h=x,"),
        (&["--where", ".value == 1 and .offset < 5"], "a=1 h=x,b=1 h=x,c=1 h=x,a=NULL ,"),
        // The target's key has the value of `c`.
        (&["--map", r#"select(.value == 1) | .key = "k""#], "k=1 h=x,k=1 h=x,k=1 h=x,"),
        (
            &["--where", ".value == 1", "--map", ".headers = [] | .timestamp += .value * 1"],
            "a=1 ,b=1 ,c=1 ,a=NULL ,b=NULL ,",
        ),
    ];
    for (index, (flags, expected)) in cases.into_iter().enumerate() {
        let target = format!("c{index}");
        ok(&node, &[&["topic", "copy", "t", &target], flags].concat(), b"");
        let copied = text(&node, &["consume", &target, "-e", "-Z", "-f", "%k=%s %h,"]);
        assert_eq!(copied, expected, "{flags:?}");
    }

    let resumable = "topic copy t c --txn id --map select(.value==1)|.key|=ascii_upcase";
    ok_words(&node, resumable, "");
    ok_words(&node, "produce t -K =", "a=4\nnever=4\nc=4\n");
    ok_words(&node, resumable, "");
    until_holds(&node, "c -K = -Z", "A=1\nB=1\nC=1\nA=NULL\nB=NULL\nC=NULL\n");
}

#[test]
fn following_copy_keeps_a_key_that_another_producer_has_overwritten() {
    for flags in [&["--where", ".value==1"][..], &["--where", ".value==1", "--txn", "id"]] {
        let node = Node::start();
        ok_words(&node, "topic create t -p 1 -c cleanup.policy=compact", "");
        ok_words(&node, "produce t -K =", "taken=1\nregained=1\nown=1\n");
        let _copy = Follower::start(&node, flags);
        let first = "taken=1\nregained=1\nown=1\n";
        until_holds(&node, "c -K = -Z", first);
        ok_words(&node, "produce c -K =", "taken=1\nregained=7\n");
        ok_words(&node, "produce t -K =", "taken=2\nregained=1\nregained=2\nown=2\n");
        let later = "taken=1\nregained=7\nregained=1\nregained=NULL\nown=NULL\n";
        until_holds(&node, "c -K = -Z", &format!("{first}{later}"));
    }
}

#[test]
fn following_copy_checks_its_other_topics_before_it_awaits_its_source() {
    let node = Node::start();
    Follower::start(&node, &["--dead-letter", "d"]).assert_exit(1, "dead-letter topic 'd'");
    ok_words(&node, "produce c", "1\n");
    Follower::start(&node, &[]).assert_exit(1, "already exists");
}

#[test]
fn copy_resumes_with_another_spelling_of_its_filters() {
    let node = Node::start();
    let copy = |flags: &[&str]| {
        ok_words(&node, "produce t", "1\n");
        let arguments = [&["topic", "copy", "t", "c", "--txn", "id"], flags].concat();
        CommandOutput::from_output(&klog(&node, &arguments, b""))
    };
    copy(&["--where", r#".key!="a b""#, "--map", ".value+=1", "--sample", "100%"]).assert_success();
    let respelled = ["--map", " .value += 1 # next", "--sample", "100.0%", "--jq"];
    copy(&[&respelled[..], &[r#".key != "a b""#]].concat()).assert_success();
    copy(&[&respelled[..], &[r#".key != "ab""#]].concat()).assert_failure(1, &["different filter"]);
    until_holds(&node, "c", "2\n2\n");
}

#[test]
fn record_that_does_not_fit_is_neither_written_nor_quoted() {
    let side = Side::start();
    let schema = side.file("user.avsc", USER);
    side.ok(&format!("produce t --value-schema {schema}"), "{\"email\":\"secret\"}\n");
    let map = "--map .value.email|=[.]";
    let failed = side.run(&format!("topic copy t c {map}"), "").assert_failure(1, &["offset 0"]);
    assert!(!failed.stderr.contains("secret"), "{failed:?}");
    side.run(&format!("topic copy t c --append {map} --on-error raw"), "")
        .assert_failure(2, &["raw"]);
    side.ok(&format!("topic copy t c --append {map} --on-error skip"), "");
    assert_eq!(side.ok("consume c -e", ""), "");
}

#[test]
fn dry_run_shows_records_and_changes_nothing() {
    let side = Side::start();
    let schema = side.file("user.avsc", USER);
    side.ok("produce t --timestamp 1000000000000 --keep-expired", &"{\"mail\":\"a\"}\n".repeat(9));
    let before = [ok_words(&side.node, "topic list --no-headers", ""), side.ok("schema list", "")];
    let copy =
        format!("topic copy t c --txn id --map .value|={{email:.mail}} --value-schema {schema}");
    let shown = side.ok(&format!("{copy} --dry-run"), "");
    let record =
        |value| format!(r#"{{"timestamp":1000000000000,"key":null,"value":{value},"headers":[]}}"#);
    let change = format!("- {}\n+ {}\n", record(r#"{"mail":"a"}"#), record(r#"{"email":"a"}"#));
    assert_eq!(shown, String::from_iter((0..5).map(|at| format!("t-0, offset {at}\n{change}"))));
    let json = side.run(&format!("{copy} --dry-run --json"), "").assert_success().json();
    assert_eq!(json["records"][4]["after"][0]["value"]["email"], "a");
    assert_eq!(
        [ok_words(&side.node, "topic list --no-headers", ""), side.ok("schema list", "")],
        before
    );
}

#[test]
fn schemas_get_the_ids_of_the_target_in_the_order_of_their_versions() {
    let from = Side::start();
    let to = Side::start();
    to.ok(&format!("schema register other {}", to.file("long.avsc", "\"long\"")), "");
    let second = USER.replace("}]}", r#"},{"name":"age","type":"int","default":0}]}"#);
    from.ok(&format!("schema register t-value {}", from.file("1.avsc", USER)), "");
    from.ok(&format!("schema register t-value {}", from.file("2.avsc", &second)), "");
    let records = ["{\"email\":\"a\",\"age\":7}\n", "{\"email\":\"b\"}\n"];
    // The key's bytes start like schema id 1.
    let produce = "produce t -k 16777471 --key-schema int64 --value-schema";
    from.ok(&format!("{produce} t-value:2"), records[0]);
    from.ok(&format!("{produce} t-value:1"), records[1]);

    from.run(&format!("topic copy t unknown --to {}", to.node.address()), "")
        .assert_failure(1, &["schema id 2", "--to-registry"]);
    from.ok(&format!("topic copy t c {}", to.as_target()), "");
    assert_eq!(to.ok("consume c -e -s value=avro", ""), records.concat());
    assert_eq!(to.ok("consume c -e -s key=int64 -f %k,", ""), "16777471,16777471,");
    assert!(to.ok("schema get c-value", "").contains("age"));

    from.ok(&format!("topic copy t masked {} --map .value.email=\"x\"", to.as_target()), "");
    let masked = "{\"email\":\"x\",\"age\":7}\n{\"email\":\"x\"}\n";
    assert_eq!(to.ok("consume masked -e -s value=avro", ""), masked);
    let schema = from.file("text.avsc", "\"string\"");
    let flags = format!("--map .value|=.email --value-schema {schema}");
    from.ok(&format!("topic copy t text {} {flags}", to.as_target()), "");
    assert_eq!(to.ok("consume text -e -s value=avro", "").replace('"', ""), "a\nb\n");

    from.ok(&format!("topic copy t kept {} --keep-schema-ids", to.as_target()), "");
    let hex = "-e -f %s{hex}";
    assert_eq!(to.ok(&format!("consume kept {hex}"), ""), from.ok(&format!("consume t {hex}"), ""));
}

#[test]
fn profiles_give_each_side_its_registry_for_json_schema() {
    let from = Side::start();
    let to = Side::start();
    to.ok(&format!("schema register other {}", to.file("long.avsc", "\"long\"")), "");
    let schema = r#"{"type":"object","properties":{"email":{"type":"string"}}}"#;
    let record = "{\"email\":\"secret\",\"n\":12345678901234567890}\n";
    from.ok(&format!("produce t --value-schema {}", from.file("user.json", schema)), record);
    let sandbox = Sandbox::new();
    for (name, side) in [("old", &from), ("new", &to)] {
        let flags = format!("-b {} -X schema.registry.url={}", side.node.address(), side.url());
        sandbox.run(&format!("profile set {name} {flags}")).assert_success();
    }
    let copy = |words: &str| sandbox.run(&format!("topic copy t {words} --profile old --to new"));

    copy("t").assert_success();
    let stored = format!("\0\0\0\0\x02{record}");
    assert_eq!(to.ok("consume t -e", ""), stored);
    copy("masked --map .value.email=\"x\"").assert_success();
    assert_eq!(to.ok("consume masked -e", ""), stored.replace("secret", "x"));
    let failed = copy("unfit --map .value.email|=[.]").assert_failure(1, &["expected string"]);
    assert!(!failed.stderr.contains("secret"), "{failed:?}");
}

#[test]
fn schema_id_in_a_header_is_translated_there() {
    let from = Side::start();
    let to = Side::start();
    to.ok(&format!("schema register other {}", to.file("long.avsc", "\"long\"")), "");
    from.ok(&format!("schema register t-value {}", from.file("user.avsc", USER)), "");
    let headers = |id: &str| json!([{ "name": "__value_schema_id", "value": id }]);
    let record = json!({ "value": "\x02a", "headers": headers("\0\0\0\0\x01") });
    ok_words(&from.node, "produce t -J", &format!("{record}\n"));

    for (target, flags, value) in [
        ("plain", "-q", "\x02a"),
        ("masked", "--map .value.email=\"x\"", "\x02x"),
        ("bare", "--map .headers=[]", "\x02a"),
    ] {
        from.ok(&format!("topic copy t {target} {} {flags}", to.as_target()), "");
        let stored = ok_words(&to.node, &format!("consume {target} -e -J"), "");
        let stored: Value = serde_json::from_str(&stored).unwrap();
        assert_eq!(stored["value"], value, "{target}");
        assert_eq!(stored["headers"], headers("\0\0\0\0\x02"), "{target}");
    }
}

#[test]
fn referenced_schemas_are_registered_in_the_target() {
    let from = Side::start();
    let to = Side::start();
    to.ok(&format!("schema register other {}", to.file("long.avsc", "\"long\"")), "");
    from.file("money.proto", "syntax = \"proto3\"; message Money { int32 cents = 1; }");
    let order = "syntax = \"proto3\"; import \"money.proto\"; message Order { Money total = 1; }";
    let schema = from.file("order.proto", order);
    from.ok(&format!("produce t --value-schema {schema}"), "{\"total\":{\"cents\":5}}\n");
    from.ok(&format!("topic copy t t {} --map .value.total.cents+=1", to.as_target()), "");
    assert_eq!(to.ok("consume t -e -s protobuf", ""), "{\"total\":{\"cents\":6}}\n");
}

#[test]
fn progress_between_clusters_is_in_the_target_and_refuses_another_expression() {
    let from = Node::start();
    let to = Node::start_with(&["--set", "log.retention.ms=3600000"]);
    let sandbox = Sandbox::new();
    let copy = |map: &str, salt: &str| {
        let mut command =
            sandbox.command(&["topic", "copy", "t", "t", "--txn", "a/b", "--map", map]);
        command.args(["-b", from.address(), "--to", to.address()]).env("SALT", salt);
        CommandOutput::from_output(&command.output().unwrap())
    };
    let map = ".key = (env | .SALT)";
    for numbers in [1..=3, 4..=6] {
        ok_words(&from, "produce t", &lines(numbers));
        copy(map, "s").assert_success();
    }
    until_holds(&to, "t", &lines(1..=6));
    copy(".key = env.SALT + \"\"", "s").assert_failure(1, &["different filter or expression"]);
    copy(map, "other").assert_failure(1, &["different filter or expression"]);

    assert_eq!(topic_config(&to, "t", "retention.ms"), topic_config(&from, "t", "retention.ms"));
    assert!(!ok_words(&from, "topic list", "").contains("progress"));
    assert_eq!(ok_words(&from, "group list --no-headers", ""), "");
    run_words(&from, &format!("topic copy t t --to {}", from.address()), "")
        .assert_failure(2, &["to itself"]);
}

/// A group's offsets expire, and release 0.1.3 stored nothing else.
#[test]
fn copy_resumes_from_the_progress_topic_or_from_the_group() {
    let node = Node::start();
    let forget = ["group delete id -y", "topic delete __klog-progress-id -y", "group delete id -y"];
    for (n, words) in (1..).zip(forget) {
        ok_words(&node, "produce t", &lines(n..=n));
        ok_words(&node, "topic copy t c --txn id", "");
        until_holds(&node, "c", &lines(1..=n));
        until(words, TEST_TIMEOUT, || (run_words(&node, words, "").code == 0).then_some(()));
    }
    assert_eq!(run_words(&node, "topic copy t c --txn id --json", "").json()["records"], 0);
}

#[test]
fn copy_that_failed_before_its_first_checkpoint_may_use_its_empty_target() {
    let node = Node::start();
    ok_words(&node, "produce t", "1\n");
    assert_ne!(run_words(&node, "topic copy t c --txn id -c nonsense=1", "").code, 0);
    ok_words(&node, "topic create c", "");
    ok_words(&node, "topic copy t c --txn id", "");
    until_holds(&node, "c", "1\n");
}

#[test]
fn follow_adds_new_partitions_to_the_target() {
    for flags in [&[][..], &["--txn", "id"]] {
        let node = Node::start();
        ok_words(&node, "topic create t -p 1", "");
        let follower = Follower::start(&node, flags);
        ok_words(&node, "produce t", "1\n");
        until_holds(&node, "c", "1\n");
        ok_words(&node, "topic grow t +2 -y", "");
        ok_words(&node, "produce t -p 2", "2\n");
        until_holds(&node, "c -p 2", "2\n");
        follower.process.signal(Signal::SIGTERM);
        follower.assert_exit(0, "2 records");
    }
}

#[test]
fn follow_from_an_offset_past_the_end_waits_for_it() {
    for flags in [&["-o", "3"][..], &["-o", "3", "--txn", "id"]] {
        let node = Node::start();
        ok_words(&node, "topic create t -p 2", "");
        ok_words(&node, "produce t -p 0", "0\n");
        ok_words(&node, "produce t -p 1", &lines(10..=13));
        let _follower = Follower::start(&node, flags);
        until_holds(&node, "c", "13\n");
        ok_words(&node, "produce t -p 0", &lines(1..=4));
        until_holds(&node, "c -p 0", &lines(3..=4));
    }
}

#[test]
fn follow_recovers_from_a_lost_transaction_but_yields_to_another_run() {
    let node = Node::start();
    ok_words(&node, "produce t", "1\n");
    let first = Follower::start(&node, &["--txn", "id"]);
    until_holds(&node, "c", "1\n");
    // Like a timeout, this takes the producer's epoch without starting a copy.
    ok_words(&node, "produce other --txn id", "x\n");
    ok_words(&node, "produce t", "2\n");
    until_holds(&node, "c", &lines(1..=2));

    ok_words(&node, "topic copy t c --txn id", "");
    ok_words(&node, "produce t", "3\n");
    first.assert_exit(1, "another run with transactional id 'id' has taken over");
    let second = Follower::start(&node, &["--txn", "id"]);
    until_holds(&node, "c", &lines(1..=3));
    ok_words(&node, "topic delete c -y", "");
    second.assert_exit(1, "'c' was deleted during the run");
}

#[test]
fn local_clusters_go_by_name_and_keep_their_own_credentials() {
    let sandbox = Sandbox::new();
    let up = "up -d -n 1 --port auto --sasl PLAIN --name";
    let brokers = sandbox.cluster(&format!("{up} a")).assert_success().stdout.trim().to_owned();
    let target = sandbox.cluster(&format!("{up} b")).assert_success().stdout.trim().to_owned();
    sandbox.produce(&format!("t -b {brokers}"), "1\n");
    sandbox.run(&format!("topic copy t c -b {brokers} --to b")).assert_success();
    sandbox.run("mirror a b -t t").assert_success();
    assert_eq!(sandbox.run(&format!("consume t c -e -b {target}")).stdout, "1\n1\n");

    // The source needs no password, and the target would reject this one.
    let open = Node::start();
    ok_words(&open, "produce t", "1\n");
    let credentials =
        "-X sasl.username=source -X sasl.password=source -X security.protocol=PLAINTEXT";
    sandbox
        .run(&format!("topic copy t d -b {} {credentials} --to b", open.address()))
        .assert_success();

    sandbox.cluster("down --name a").assert_success();
    sandbox.cluster("down --name b").assert_success();
    sandbox.run("mirror a b").assert_failure(1, &["cluster 'a' has no running nodes"]);
}

#[test]
fn unchanged_batches_are_not_compressed_again() {
    let from = Node::start();
    let to = Node::start();
    let produce =
        "produce t -X compression.type=gzip -X compression.gzip.level=1 -X linger.ms=60000";
    ok_words(&from, produce, &lines(1..=5000));
    let records = |node: &Node, topic: &str| {
        let segment =
            fs::read(node.data().join(format!("{topic}-0/00000000000000000000.log"))).unwrap();
        let length = u32::from_be_bytes(segment[8..12].try_into().unwrap());
        segment[61..12 + length as usize].to_vec()
    };
    let original = records(&from, "t");
    ok_words(&from, &format!("mirror {} {}", from.address(), to.address()), "");
    assert!(records(&to, "t") == original);

    for (target, flags, first, last) in [
        ("plain", "-q", 1, 5000),
        ("txn", "--txn id", 1, 5000),
        ("all", "--where true", 1, 5000),
        ("tail", "-o 2", 3, 5000),
        ("head", "-o :4999", 1, 4999),
        ("some", "--where .value<4000", 1, 3999),
    ] {
        ok_words(&from, &format!("topic copy t {target} {flags}"), "");
        until_holds(&from, target, &lines(first..=last));
        assert_eq!(records(&from, target) == original, (first, last) == (1, 5000), "{target}");
    }
    // The producer splits a batch that the target rejects.
    ok_words(&from, "topic copy t small -c max.message.bytes=4000", "");
    until_holds(&from, "small", &lines(1..=5000));
}

/// Each reused batch takes a request, so a whole fetch of them could outlast a transaction.
#[test]
fn small_batches_of_one_fetch_are_merged_once_the_target_is_slow() {
    let from = Node::start();
    let to = ProxiedNode::start();
    // Each record is one batch.
    let records = String::from_iter((0..200).map(|n| format!("{n:016000}\n")));
    ok_words(&from, "produce t -X compression.type=gzip -X batch.size=16384", &records);
    // The target counts as slow after two seconds.
    to.before(ApiKey::Produce, |_, _| inject_latency(Duration::from_secs(3)));
    ok_words(&from, &format!("topic copy t t --to {}", to.address), "");
    assert!(ok_words(&to.node, "consume t -e", "") == records);

    let segment = fs::read(to.node.data().join("t-0/00000000000000000000.log")).unwrap();
    let field = |at: usize| u32::from_be_bytes(segment[at..at + 4].try_into().unwrap());
    let mut position = 0;
    let mut counts = Vec::new();
    while counts.iter().sum::<u32>() < 200 {
        counts.push(field(position + 57));
        position += 12 + field(position + 8) as usize;
    }
    assert!(counts[0] == 1 && counts.len() < 100, "{counts:?}");
}
