//! `consume -s` and `produce --value-schema`, against a broker with a schema registry.

use std::process::Command;

use crate::support::Node;
use crate::support::cli::{ok, ok_words, run_words};
use crate::support::console::Console;
use crate::support::registry::{SCHEMAS, broken_registry, node_with_registry};
use crate::support::terminal::Terminal;

#[test]
fn plain_output_is_decoded_only_on_a_terminal() {
    let (node, url) = node_with_registry();
    let run = |script: &str, code| {
        let mut command = Command::new("sh");
        command
            .args([
                "-c",
                &format!("{script}; code=$?; echo finished; exit $code"),
                env!("CARGO_BIN_EXE_klog"),
            ])
            .current_dir(SCHEMAS);
        command.env("KLOG_BROKERS", node.address()).env("KLOG_SCHEMA_REGISTRY_URL", &url);
        let terminal = Terminal::start(command);
        terminal.wait_for_history("finished");
        let shown = terminal.history();
        assert_eq!(terminal.wait(), Some(code), "{script}: {shown}");
        shown
    };
    run(
        r#"echo '{"name":"Ada"}' | "$0" produce t --value-schema customer.avsc && printf '\0\0\0\0\7%s\n' a b | "$0" produce t"#,
        0,
    );

    let unreachable = format!("--registry {}", broken_registry());

    for (flags, expected, failures_count, code) in [
        ("", r#"{"name":"Ada"}"#, 1, 0),
        ("-o 1", r"\x07b", 1, 0),
        ("--raw", r"\x06Ada", 0, 0),
        ("-f '%v{hex}'", "000000000106416461", 0, 0),
        ("| cat -v", "^FAda", 0, 0),
        (&unreachable, r"\x06Ada", 1, 0),
        (&format!("{unreachable} -s auto"), "check the registry URL", 1, 1),
    ] {
        let shown = run(&format!("\"$0\" consume t -e {flags}"), code);
        assert!(shown.contains(expected), "{flags}: {shown}");
        assert_eq!(shown.matches("cannot decode").count(), failures_count, "{flags}: {shown}");
    }
}

#[test]
fn a_protobuf_record_that_one_field_selects_is_printed_whole() {
    let (node, url) = node_with_registry();
    let directory = tempfile::tempdir().unwrap();
    let schema = directory.path().join("person.proto");
    let text = r#"syntax = "proto3"; message Person { int32 age = 1; string name = 2; }"#;
    std::fs::write(&schema, text).unwrap();
    let input = b"{\"age\":36,\"name\":\"Ada\"}\n{\"age\":7,\"name\":\"Bob\"}\n";
    let schema = schema.to_str().unwrap();
    ok(&node, &["produce", "t", "--registry", &url, "--value-schema", schema], input);
    let search =
        ["consume", "t", "-e", "--registry", &url, "-s", "protobuf", "--where", ".value.age > 18"];
    assert_eq!(ok(&node, &search, b""), b"{\"age\":36,\"name\":\"Ada\"}\n");
}

#[test]
fn filters_and_csv_decode_in_a_pipe() {
    let (node, url) = node_with_registry();
    let schema = format!("{SCHEMAS}/customer.avsc");
    let input = b"{\"name\":\"Ada\"}\n{\"name\":\"Bob\"}\n";
    ok(&node, &["produce", "t", "--registry", &url, "--value-schema", &schema], input);
    let run = |words: &str| run_words(&node, &format!("{words} --registry {url}"), "");
    let stdout = |words: &str| run(words).assert_success().stdout;

    let stored = "\0\0\0\0\x01\x06Bob\n";
    let select = r#"--jq select(.value.name=="Bob")"#;
    let grep = r#"--grep v:"name":"Bob""#;
    for (flags, expected) in [
        (format!("{select}|.offset"), "1\n"),
        (format!("{select}|.offset -g g --exec cat"), "1\n"),
        ("--jq .value.name --share s".to_owned(), "Ada\nBob\n"),
        ("-o 1 --jq del(.value.name)|[.value,.value_b64]".to_owned(), "[{},null]\n"),
        (grep.to_owned(), stored),
        (format!("{grep} -g h --exec cat"), stored),
        (format!("{grep} -s raw"), ""),
        (format!("{grep} --raw"), ""),
        ("-o 1".to_owned(), stored),
    ] {
        assert_eq!(stdout(&format!("consume t -e {flags}")), expected, "{flags}");
    }
    assert!(stdout("consume t -e --output csv").contains(r#""{""name"":""Bob""}""#));
    assert_eq!(stdout(&format!("consume t -e -J {grep}")), stdout("consume t -e -J -o 1"));

    stdout(&format!("topic copy t copied {select}"));
    assert_eq!(stdout("consume copied -e"), stored);
    stdout(&format!("topic redrive t --to copied -y {grep}"));
    assert_eq!(stdout("consume copied -e"), stored.repeat(2));

    // The key looks like the unknown schema id 7, which matters only to a filter that reads it.
    ok(&node, &["produce", "odd", "-K", ":"], b"\0\0\0\0\x07k:v\n");
    assert_eq!(stdout(r#"consume odd -e --jq select(.value=="v")|del(.headers)|.offset"#), "0\n");
    // This key also has a known schema id, and a valid payload.
    ok(&node, &["produce", "number", "-K", ":"], b"\0\0\0\0\x01\0:v\n");
    let masked = stdout("consume number -e --jq del(.headers)");
    assert!(masked.contains(r#""key":"\u0000\u0000\u0000\u0000\u0001\u0000""#), "{masked}");
    let by_offset =
        format!("topic copy t all --jq select(.offset>=0) --registry {}", broken_registry());
    run_words(&node, &by_offset, "").assert_success();
    run("consume odd -e --grep k:x").assert_failure(1, &["cannot decode the key"]);
    run_words(&node, &format!("consume t -e {select} --registry {}", broken_registry()), "")
        .assert_failure(1, &["cannot decode the value"]);
}

/// Registers a record with one number, which is called `field`.
fn register_field(node: &Node, url: &str, subject: &str, field: &str) {
    let schema =
        format!(r#"{{"type":"record","name":"R","fields":[{{"name":"{field}","type":"long"}}]}}"#);
    ok_words(node, &format!("schema register {subject} - --type avro --registry {url}"), &schema);
}

#[test]
fn plain_input_is_encoded_with_the_subject_of_its_topic() {
    let (node, url) = node_with_registry();
    register_field(&node, &url, "t-value", "debit");
    register_field(&node, &url, "t-key", "id");
    let produce =
        |flags: &str, input| run_words(&node, &format!("produce --registry {url} {flags}"), input);
    let last = || ok_words(&node, "consume t -e -o -1 -f %k{hex}:%s{hex}", "");
    ok_words(&node, "topic create t -p 1", "");
    for (flags, input, stored) in [
        ("t", "{\"debit\":1}\n", ":000000000102"),
        ("t -K=", "{\"id\":3}={\"debit\":2}\n", "000000000206:000000000104"),
        ("t --input csv", "debit\n3\n", ":000000000106"),
        ("t -J --value-schema t-value", "{\"value\":{\"debit\":4}}\n", ":000000000108"),
        ("t --map .value.debit+=1", "{\"debit\":4}\n", ":00000000010a"),
        ("t", "\0\0\0\0\x07x\n", ":000000000778"),
        ("t -J -H __value_schema_id=x", "{\"value\":\"a\"}\n", ":61"),
        ("t -K= -Z --key-schema raw", "k=\n", "6b:"),
        ("t --value-schema raw", "{}\n", ":7b7d"),
    ] {
        produce(flags, input).assert_success();
        assert_eq!(last(), stored, "{flags}");
    }
    produce("t", "text\n").assert_failure(1, &["subject 't-value'", "--value-schema raw"]);
    assert_eq!(last(), ":7b7d");
    produce("other", "{\"debit\":1}\n").assert_success();
    assert_eq!(ok_words(&node, "consume other -e", ""), "{\"debit\":1}\n");
    produce("-J", "{\"topic\":\"t\",\"value\":{\"debit\":4}}\n")
        .assert_failure(1, &["have schema ids", "--value-schema raw"]);
    for (flag, stored) in [
        (" --value-schema t-value", ":000000000102"),
        (" --value-schema raw", ":7b226465626974223a317d"),
    ] {
        ok_words(&node, &format!("topic copy other t --append --registry {url}{flag}"), "");
        assert_eq!(last(), stored, "{flag}");
    }
}

#[test]
fn redrive_keeps_the_bytes_of_dead_letters() {
    let (node, url) = node_with_registry();
    let record = "{\"debit\":1}\n";
    for topic in ["empty", "encoded"] {
        register_field(&node, &url, &format!("{topic}-value"), "debit");
        ok_words(&node, &format!("topic create {topic}"), "");
    }
    ok_words(&node, &format!("produce encoded --registry {url}"), record);
    ok_words(&node, "produce letters", record);
    let redrive = format!("topic redrive letters -y --again --registry {url} --to");
    ok_words(&node, &format!("{redrive} empty"), "");
    assert_eq!(ok_words(&node, "consume empty -e", ""), record);
    run_words(&node, &format!("{redrive} encoded"), "")
        .assert_failure(1, &["have schema ids", "--allow-loss"]);

    // This one returns to the topic that has had it.
    ok_words(&node, "produce own -H __connect.errors.topic=encoded", record);
    ok_words(&node, "topic redrive own -y --to encoded", "");
}

#[test]
fn unreachable_registry_stops_only_the_producers_of_encoded_topics() {
    let (node, url) = node_with_registry();
    register_field(&node, &url, "encoded-value", "debit");
    let record = "{\"debit\":1}\n";
    ok_words(&node, &format!("produce encoded --registry {url}"), record);
    ok_words(&node, "produce plain", record);
    let broken = broken_registry();
    run_words(&node, &format!("produce encoded --registry {broken}"), record)
        .assert_failure(1, &["cannot reach the schema registry", "--value-schema raw"]);
    ok_words(&node, &format!("produce plain --registry {broken}"), record);
    assert_eq!(ok_words(&node, "consume plain -e", ""), record.repeat(2));
}

#[test]
fn failed_registry_keeps_plain_json_out_of_an_empty_topic() {
    let (node, url) = node_with_registry();
    let record = "{\"debit\":1}\n";
    for (name, registry) in [("down", broken_registry()), ("invalid", "ftp://127.0.0.1".to_owned())]
    {
        let produce = |rest: &str| format!("produce {name}-{rest} --registry {registry}");
        ok_words(&node, &format!("topic create {name}-old"), "");
        for (rest, input) in [("old", record), ("new", record), ("csv --input csv", "debit\n1\n")] {
            run_words(&node, &produce(rest), input)
                .assert_failure(1, &["whether to encode the values", "--value-schema raw"]);
        }
        run_words(&node, &produce("old -K = --value-schema raw"), "{\"id\":1}=1\n")
            .assert_failure(1, &["whether to encode the keys", "--key-schema raw"]);

        // Each run stores its blank line, which must not make the topic look plain.
        for _ in 0..2 {
            run_words(&node, &produce("blank"), &format!("\n{record}"))
                .assert_failure(1, &["whether to encode the values"]);
        }

        // Nothing was written, so the subject still applies.
        register_field(&node, &url, &format!("{name}-old-value"), "debit");
        ok_words(&node, &format!("produce {name}-old --registry {url}"), record);
        assert_eq!(ok_words(&node, &format!("consume {name}-old -e -f %S"), ""), "6");

        ok_words(&node, &produce("text"), "[INFO] a line\n");
        ok_words(&node, &produce("raw --value-schema raw"), record);
        ok_words(&node, &produce("raw"), record);
        assert_eq!(ok_words(&node, &format!("consume {name}-raw -e"), ""), record.repeat(2));
    }
}

/// The line is as the first release with fingerprints wrote it. Never change it.
#[test]
fn dump_is_not_restored_where_its_id_is_another_schema() {
    let plain = "{\"value\":\"plain\"}\n";
    let encoded = r#"{"value_b64":"AAAAAAEC","value_schema_fingerprint":"fe81bcca24e106e5"}"#;
    let dump = format!("{plain}{encoded}\n");
    for (field, is_same) in [("debit", true), ("credit", false)] {
        let (node, url) = node_with_registry();
        register_field(&node, &url, "other-value", field);
        // Without a known registry, the cluster's `_schemas` decides.
        for (topic, flag) in [("a", format!(" --registry {url}")), ("b", String::new())] {
            let restore = format!("produce {topic} -J{flag}");
            if !is_same {
                run_words(&node, &restore, &dump)
                    .assert_failure(1, &["schema id 1 is another schema"]);
                assert_eq!(ok_words(&node, &format!("consume {topic} -e"), ""), "");
            }
            ok_words(&node, &(restore + if is_same { "" } else { " --allow-loss" }), &dump);
            assert_eq!(ok_words(&node, &format!("consume {topic} -e -f ."), ""), "..");
        }
    }
}

#[test]
fn dump_has_the_fingerprints_of_known_schemas() {
    let (node, url) = node_with_registry();
    register_field(&node, &url, "t-value", "debit");
    ok_words(&node, "topic create t -p 1", "");
    ok_words(&node, &format!("produce t --registry {url}"), "{\"debit\":1}\n");
    ok_words(&node, "produce t", "plain\n\0\0\0\0\x07unknown\n");
    let console = Console::start(&node);
    let dumps = [
        ok_words(&node, &format!("consume t -e -J --registry {url}"), ""),
        ok_words(&node, "consume t -e -J", ""),
        console.get("/topics/t/export?format=jsonl"),
    ];
    for dump in dumps {
        let member = r#""headers":[],"value_schema_fingerprint":"fe81bcca24e106e5"}"#;
        assert!(dump.lines().any(|line| line.ends_with(member)), "{dump}");
        assert_eq!(dump.matches("fingerprint").count(), 1, "{dump}");
    }
}

#[test]
fn restored_registry_topic_never_gives_an_id_two_schemas() {
    let (old, old_url) = node_with_registry();
    register_field(&old, &old_url, "debits-value", "debit");
    let dump = ok_words(&old, "consume _schemas -e -J", "");

    let (used, used_url) = node_with_registry();
    register_field(&used, &used_url, "credits-value", "credit");
    run_words(&used, "produce _schemas -J", &dump).assert_failure(1, &["overwrite schema id 1"]);
    let lines = ok_words(&old, "consume _schemas -e -K |", "");
    run_words(&used, "produce _schemas -K |", &lines).assert_failure(1, &["overwrite schema id 1"]);
    assert_eq!(ok_words(&used, "consume _schemas -e --grep v:debit", ""), "");

    let empty = Node::start();
    ok_words(&empty, "topic create _schemas -p 1 -c cleanup.policy=compact", "");
    for count in [1, 2] {
        ok_words(&empty, "produce _schemas -J", &dump);
        assert_eq!(ok_words(&empty, "consume _schemas -e --grep v:debit -f .", "").len(), count);
    }
}

#[test]
fn dump_is_not_restored_where_its_id_is_still_free() {
    let (node, url) = node_with_registry();
    register_field(&node, &url, "other-value", "credit");
    let dump = r#"{"value_b64":"AAAAAAIC","value_schema_fingerprint":"fe81bcca24e106e5"}"#;
    for flag in [format!(" --registry {url}"), String::new()] {
        run_words(&node, &format!("produce t -J{flag}"), dump)
            .assert_failure(1, &["no schema id 2"]);
    }
    // Without a registry, there is no evidence.
    ok_words(&Node::start(), "produce t -J", dump);
}

#[test]
fn keys_stay_plain_in_a_topic_that_has_plain_keys() {
    let (node, url) = node_with_registry();
    ok_words(&node, "produce t -K:", "a:1\n");
    ok_words(&node, &format!("schema register t-key - --type avro --registry {url}"), "\"string\"");
    ok_words(&node, &format!("produce t -K: -Z --registry {url}"), "a:\n");
    assert_eq!(ok_words(&node, "consume t -e -f %k{hex},", ""), "61,61,");
}

#[test]
fn restored_registry_topic_is_created_compacted() {
    let node = Node::start();
    ok_words(&node, "produce _schemas -K |", r#"{"keytype":"NOOP","magic":0}|"#);
    assert_eq!(crate::support::cli::topic_config(&node, "_schemas", "cleanup.policy"), "compact");
}
