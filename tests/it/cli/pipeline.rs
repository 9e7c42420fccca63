//! `consume`, `browse`, the console, `topic copy` and `topic redrive` select the same records.

use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde_json::json;
use tempfile::TempDir;

use crate::support::cli::{klog, ok, ok_words, run_words};
use crate::support::console::Console;
use crate::support::mock_http::MockServer;
use crate::support::random::Xorshift;
use crate::support::sandbox::CommandOutput;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

/// 2023-11-14 22:00:00 UTC. Record N is N seconds later.
const START_MS: usize = 1_699_999_200_000;
/// They fit one page of the console, and one minute.
const RECORDS_COUNT: usize = 48;
const NAMES: [&str; 2] = ["Ada", "Bob"];

type Ids = BTreeSet<usize>;

/// A broker whose registry has two versions of a payment (ids 1 and 2), and a string (id 3).
struct Fixture {
    node: Node,
    registry: String,
    dir: TempDir,
}

impl Fixture {
    fn start() -> Fixture {
        let node = Node::start_with(&["--registry-listen", "127.0.0.1:0"]);
        let url = node.ready_line().rsplit_once("registry ").unwrap().1;
        let registry = url.trim().trim_end_matches(')').to_owned();
        let fixture = Fixture { node, registry, dir: TempDir::new().unwrap() };
        let payment = |first: &str, second: &str| {
            let fields = [(first, "long"), (second, "long"), ("name", "string")];
            let fields = fields.map(|(name, kind)| json!({ "name": name, "type": kind }));
            json!({ "type": "record", "name": "Payment", "fields": fields })
        };
        for (subject, name, schema) in [
            ("t-value", "v1.avsc", payment("debit", "credit")),
            ("t-value", "v2.avsc", payment("credit", "debit")),
            ("t-key", "key.avsc", json!("string")),
        ] {
            std::fs::write(fixture.path(name), schema.to_string()).unwrap();
            fixture.ok(&["schema", "register", subject, &fixture.path(name)]);
        }
        fixture
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["-b", self.node.address()]).args(arguments);
        command.env("KLOG_SCHEMA_REGISTRY_URL", &self.registry).env("TZ", "UTC");
        command
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        let mut output = self.command(arguments).output().unwrap();
        // A pipe gets the stored bytes.
        output.stdout = String::from_utf8_lossy(&output.stdout).into_owned().into_bytes();
        CommandOutput::from_output(&output)
    }

    #[track_caller]
    fn ok(&self, arguments: &[&str]) -> String {
        self.run(arguments).assert_success().stdout
    }

    fn console(&self) -> Console {
        Console::spawn(self.command(&["console", "--listen", "127.0.0.1:0"]))
    }

    /// Appends a record with these stored bytes to a topic with one partition.
    fn put(&self, topic: &str, key: Option<&[u8]>, value: Option<&[u8]>) {
        ok(&self.node, &["produce", topic, "-J"], envelope(key, value).to_string().as_bytes());
    }

    /// Waits until a list of `klog browse` is complete, and returns the screen.
    fn browse(&self, arguments: &[&str], keys: &str) -> String {
        let command = self.command(&[&["browse", "t"], arguments].concat());
        let mut terminal = Terminal::with_size(command, 150, 120);
        terminal.wait_for_text("q quit");
        terminal.press(keys);
        let status = Regex::new(r"match(es)?( in total|; see above)").unwrap();
        until("the search ends", TEST_TIMEOUT, || {
            Some(terminal.text()).filter(|screen| status.is_match(screen))
        })
    }
}

fn envelope(key: Option<&[u8]>, value: Option<&[u8]>) -> serde_json::Value {
    let mut record = json!({ "key": null, "value": null });
    for (name, bytes) in [("key", key), ("value", value)] {
        if let Some(bytes) = bytes {
            record.as_object_mut().unwrap().remove(name);
            record[format!("{name}_b64")] = json!(STANDARD.encode(bytes));
        }
    }
    record
}

/// Returns a schema id and the Avro encoding of some numbers below 8,192 and a short string.
fn avro(id: u8, numbers: &[usize], text: &str) -> Vec<u8> {
    let mut bytes = vec![0, 0, 0, 0, id];
    for zigzag in numbers.iter().chain([&text.len()]).map(|number| number * 2) {
        match zigzag {
            ..128 => bytes.push(zigzag as u8),
            _ => bytes.extend([zigzag as u8 | 0x80, (zigzag >> 7) as u8]),
        }
    }
    [bytes, text.into()].concat()
}

/// What a value means.
#[derive(Clone, Copy)]
enum Content {
    Payment {
        debit: usize,
        name: &'static str,
    },
    Tombstone,
    /// Text or bytes without a schema id.
    Other,
    UnknownSchema,
}

struct Record {
    id: usize,
    key: Option<String>,
    content: Content,
    stored_value: Option<Vec<u8>>,
}

fn produce_records(fixture: &Fixture, rng: &mut Xorshift) -> Vec<Record> {
    ok_words(&fixture.node, "topic create t -p 3 -c retention.ms=-1", "");
    let mut records = Vec::new();
    let mut input = String::new();
    for id in 0..RECORDS_COUNT {
        // A redrive takes a record with only headers for a reference to its original.
        let has_key = id % 12 == 8 || rng.below(6) > 0;
        let key = has_key.then(|| format!("k{}", rng.below(3)));
        let has_key_schema = rng.below(2) == 0;
        let stored_key = key
            .as_ref()
            .map(|key| if has_key_schema { avro(3, &[], key) } else { key.clone().into() });
        let debit = rng.below(100);
        let credit = rng.below(100);
        let name = NAMES[rng.below(2)];
        let payment = Content::Payment { debit, name };
        let as_json = json!({ "debit": debit, "credit": credit, "name": name }).to_string();
        let (content, stored_value) = match id % 12 {
            0..3 => (payment, Some(avro(1, &[debit, credit], name))),
            3..6 => (payment, Some(avro(2, &[credit, debit], name))),
            6..8 => (payment, Some(as_json.into())),
            8 => (Content::Tombstone, None),
            9 => (Content::Other, Some(b"text".into())),
            10 => (Content::Other, Some(b"\xff\xfe".into())),
            _ => (Content::UnknownSchema, Some(avro(9, &[debit, credit], name))),
        };
        let mut line = envelope(stored_key.as_deref(), stored_value.as_deref());
        line["partition"] = json!(rng.below(3));
        line["timestamp"] = json!(START_MS + id * 1000);
        line["headers"] = json!({ "id": id.to_string() });
        input += &format!("{line}\n");
        records.push(Record { id, key, content, stored_value });
    }
    ok(&fixture.node, &["produce", "t", "-J", "--allow-expired"], input.as_bytes());
    records
}

/// One filter: its flag, its search in the console, and the records that it must select.
struct Filter {
    flag: [String; 2],
    search: [String; 2],
    expected: Ids,
}

const FILTER_KINDS: usize = 8;

fn filter(kind: usize, records: &[Record], rng: &mut Xorshift) -> Filter {
    let limit = 20 + rng.below(50);
    let wanted = NAMES[rng.below(2)];
    let key = format!("k{}", rng.below(3));
    let selects = |record: &&Record| match (kind, record.content) {
        (0, Content::Payment { debit, .. }) => debit > limit,
        (1 | 2, Content::Payment { name, .. }) => name == wanted,
        (0..=2, _) => false,
        (3, _) => record.key.as_ref() == Some(&key),
        (4, _) => record.key.as_ref().is_some_and(|own| *own != key),
        (5, _) => record.stored_value.as_ref().is_some_and(|bytes| str::from_utf8(bytes).is_err()),
        (6, _) => record.key.is_some(),
        (_, _) => record.id % 10 < 7,
    };
    let (flag, prefix, field, text) = match kind {
        0 => ("--where", "", "where", format!("(.value.debit // 0) > {limit}")),
        1 => ("--where", "", "where", format!("select(.value.name == \"{wanted}\")")),
        2 => ("--grep", "v:", "value", format!("\"name\":\"{wanted}\"")),
        3 => ("--key", "", "exact_key", key.clone()),
        4 => ("--grep", "k:", "key", format!("^k[^{}]$", &key[1..])),
        5 => ("--where", "", "where", ".value_b64 != null".to_owned()),
        6 => ("--where", "", "where", ".key // \"\" | startswith(\"k\")".to_owned()),
        _ => ("--grep", "h:", "header", "id:[0-6]$".to_owned()),
    };
    Filter {
        flag: [flag.to_owned(), format!("{prefix}{text}")],
        search: [field.to_owned(), text],
        expected: records.iter().filter(selects).map(|record| record.id).collect(),
    }
}

/// Returns the numbers that `pattern` captures, which must be distinct.
fn ids(pattern: &str, text: &str) -> Ids {
    let pattern = Regex::new(pattern).unwrap();
    let found = Vec::from_iter(pattern.captures_iter(text).map(|id| id[1].parse().unwrap()));
    let ids = Ids::from_iter(found.iter().copied());
    assert_eq!(ids.len(), found.len(), "{text}");
    ids
}

fn encode_query(pairs: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
}

#[test]
fn one_query_selects_the_same_records_in_every_interface() {
    const HEADER: &str = r"<id=(\d+)>";
    const TIME: &str = r"(?m)(?:^|>)2023-11-14 22:00:(\d\d)\.000";
    let fixture = Fixture::start();
    let mut rng = Xorshift(0x5eed);
    let records = produce_records(&fixture, &mut rng);
    let console = fixture.console();

    // Each kind alone, and then random pairs.
    for case in 0..FILTER_KINDS + 4 {
        let mut kinds = BTreeSet::from([case]);
        if case >= FILTER_KINDS {
            kinds = BTreeSet::from([rng.below(3), 3 + rng.below(5)]);
        }
        let filters = Vec::from_iter(kinds.iter().map(|kind| filter(*kind, &records, &mut rng)));
        let mut expected = Ids::from_iter(0..RECORDS_COUNT);
        let mut flags = vec!["--on-error", "skip"];
        for filter in &filters {
            expected = &expected & &filter.expected;
            flags.extend(filter.flag.iter().map(String::as_str));
        }
        assert!(case >= FILTER_KINDS || !expected.is_empty(), "{flags:?}");
        let check =
            |interface: &str, found: Ids| assert_eq!(found, expected, "{interface} {flags:?}");
        let run = |arguments: &[&str]| fixture.ok(&[arguments, &flags[..]].concat());
        let stored =
            |topic: &str| ids(HEADER, &fixture.ok(&["consume", topic, "-e", "-f", "<%h>"]));

        let consume = ["consume", "t", "-e", "-f", "<%h> %k %v\\n"];
        check("a pipe", ids(HEADER, &run(&consume)));
        check("hex", ids(HEADER, &run(&["consume", "t", "-e", "-f", "<%h>%v{hex}"])));
        let by_header = "\"<id=\\(.headers[0].value)>\"";
        check("--jq", ids(HEADER, &run(&["consume", "t", "-e", "--jq", by_header])));

        let mut shell = Command::new("sh");
        shell.args(["-c", "\"$0\" \"$@\"; echo finished $?", env!("CARGO_BIN_EXE_klog")]);
        shell.args(consume).args(&flags).args(["--registry", &fixture.registry]);
        shell.args(["-b", fixture.node.address()]);
        let terminal = Terminal::start(shell);
        terminal.wait_for_history("finished 0");
        check("a terminal", ids(HEADER, &terminal.history()));

        check("browse", ids(TIME, &fixture.browse(&flags, "")));

        // The console has one search at a time.
        let mut listed = Ids::from_iter(0..RECORDS_COUNT);
        for Filter { search: [field, text], .. } in &filters {
            let query = encode_query(&[("in", field), ("q", text)]);
            listed = &listed & &ids(TIME, &console.get(&format!("/topics/t/scan?{query}")));
        }
        check("the console", listed);

        let copied = format!("copied-{case}");
        run(&["topic", "copy", "t", &copied]);
        check("copy", stored(&copied));

        let redriven = format!("redriven-{case}");
        ok(&fixture.node, &["topic", "create", &redriven], b"");
        run(&["topic", "redrive", "t", "--to", &redriven, "--again", "-y"]);
        check("redrive", stored(&redriven));
    }
}

#[test]
fn browse_and_the_console_never_take_a_bad_record_for_a_mismatch() {
    let fixture = Fixture::start();
    fixture.put("t", None, Some(&avro(1, &[5, 7], "Ada")));
    fixture.put("t", None, Some(b"\xff"));
    ok_words(&fixture.node, "topic create back", "");
    let console = fixture.console();
    let get = |page: &str, field: &str, text: &str| {
        let query = encode_query(&[("in", field), ("q", text)]);
        console.send("GET", &format!("/topics/t/{page}&{query}"), "").1
    };

    let cause = "offset 1: the value is not UTF-8";
    let screen = fixture.browse(&[], "/.value.debit == 5\r");
    assert!(screen.contains("Incomplete: 1 match") && screen.contains("skipped"), "{screen}");
    for (page, field, code, expected) in [
        ("scan?", "where", ".value.debit == 5", cause),
        ("export?format=jsonl", "jq", "del(.value.name)", cause),
        ("export?format=jsonl&to=1", "jq", "del(.value.name)", r#"{"debit":5,"credit":7}"#),
        ("scan?", "where", ".value.dbeit == 5", "(nearest: debit)"),
        ("export?format=jsonl", "jq", "del(.value.nmae)", "(nearest: name)"),
        ("scan?", "where", ".value.debit = 6", "edits the record"),
        ("redrive?preview=on&target=back", "jq", ".value.name = \"x\"", "edits the record"),
    ] {
        let body = get(page, field, code);
        assert!(body.contains(expected) && !body.contains("Ada\""), "{page} {code}: {body}");
    }
}

#[test]
fn schema_file_yields_to_the_writers_schema() {
    let fixture = Fixture::start();
    fixture.put("t", None, Some(&avro(1, &[5, 7], "Ada")));
    // The registry lacks this id, so only the file can describe the record.
    fixture.put("t", None, Some(&avro(9, &[7, 5], "Bob")));
    let file = fixture.path("v2.avsc");
    let arguments = ["consume", "t", "-e", "-s", &file, "--jq", ".value.debit"];
    assert_eq!(fixture.ok(&arguments), "5\n5\n");
    let screen = fixture.browse(&["-s", &file, "--where", ".value.debit == 5"], "");
    assert!(screen.contains("2 matches in total"), "{screen}");
}

#[test]
fn expression_never_sees_encoded_bytes_as_text() {
    let fixture = Fixture::start();
    fixture.put("t", None, Some(&avro(1, &[5, 7], "Ada")));
    let mask = "consume t -e --jq del(.value.name?)";
    let output = run_words(&fixture.node, mask, "").assert_failure(1, &["has a schema id"]);
    assert_eq!(output.stdout, "");
    assert!(ok_words(&fixture.node, &format!("{mask} -s raw"), "").contains("Ada"));

    let down = MockServer::with_statuses(&["503 Service Unavailable"], "{}");
    let words = format!("{mask} --on-error skip --registry {}", down.url);
    run_words(&fixture.node, &words, "").assert_failure(1, &["-s raw"]);
}

#[test]
fn decoding_resumes_when_the_registry_is_back() {
    let fixture = Fixture::start();
    let is_up = Arc::new(AtomicBool::new(false));
    let seen_up = Arc::clone(&is_up);
    let registry = MockServer::start(None, move |_, _| {
        let status =
            if seen_up.load(Ordering::SeqCst) { "200 OK" } else { "503 Service Unavailable" };
        (status, json!({ "schema": "\"string\"" }).to_string())
    });
    let put = || fixture.put("t", None, Some(&avro(3, &[], "word")));
    put();
    let command = fixture.command(&["consume", "t", "-f", "<%v>\\n", "--registry", &registry.url]);
    let terminal = Terminal::start(command);
    terminal.wait_for_history("printed as they are stored");
    is_up.store(true, Ordering::SeqCst);
    until("a record is decoded", TEST_TIMEOUT, || {
        put();
        terminal.history().contains("<word>").then_some(())
    });
}

#[test]
fn key_is_searched_everywhere_unless_a_partitioner_is_named() {
    let node = Node::start();
    ok_words(&node, "topic create t numbers -p 8", "");
    ok_words(&node, "produce t -K :", "a:java\nab:other\n");
    ok_words(&node, "produce t -K : --partitioner consistent_random", "a:kcat\n");
    let sorted = |words: &str| {
        let mut lines = Vec::from_iter(ok_words(&node, words, "").lines().map(str::to_owned));
        lines.sort();
        lines.join(" ")
    };
    assert_eq!(sorted("consume t -e --key a"), "java kcat");
    assert_eq!(sorted("consume t -e --key a --partitioner murmur2"), "java");
    assert_eq!(sorted("consume t -e --key a --partitioner consistent_random"), "kcat");
    ok_words(&node, "topic copy t copied --key a --partitioner murmur2", "");
    ok_words(&node, "topic redrive t --to copied -y --key a --partitioner consistent", "");
    assert_eq!(sorted("consume copied -e"), "java kcat");

    ok_words(&node, "produce numbers -K : --key-schema int64", "-7:minus\n42:answer\n");
    for partitioner in ["", " --partitioner murmur2"] {
        let words = format!("consume numbers -e -s key=int64 --key -7{partitioner}");
        assert_eq!(sorted(&words), "minus");
    }
    // This number looks like a schema id.
    ok_words(&node, "produce numbers -K : --key-schema int64", "16777216:large\n");
    ok_words(&node, "produce numbers -K :", "42:text\n");
    for (key, values) in [("42", "answer text"), ("-7", "minus"), ("16777216", "large"), ("1", "")]
    {
        assert_eq!(sorted(&format!("consume numbers -e --key {key}")), values);
    }
    for (flags, message) in [
        ("--key a --partitioner murmur2 -g g", "both choose the partitions"),
        ("--key a --partitioner murmur2 numbers", "one topic"),
        ("--key a --partitioner random", "murmur2"),
        ("--key a --share s", "would be lost"),
        ("--where true --share s", "would be lost"),
    ] {
        run_words(&node, &format!("consume t -e {flags}"), "").assert_failure(2, &[message]);
    }
}

#[test]
fn sample_keeps_whole_keys_and_joins_across_topics() {
    let fixture = Fixture::start();
    let input = String::from_iter((0..2000).map(|n| format!("{}:{n}\n", n % 1000)));
    let schema = fixture.path("key.avsc");
    let registry = ["--registry", &fixture.registry];
    ok(&fixture.node, &["produce", "plain", "-K", ":"], input.as_bytes());
    let encoded = ["produce", "encoded", "-K", ":", "--key-schema", &schema];
    ok(&fixture.node, &[&encoded[..], &registry].concat(), input.as_bytes());
    let keyless = String::from_iter((0..2000).map(|n| format!("{n}\n")));
    ok(&fixture.node, &["produce", "keyless"], keyless.as_bytes());
    let sample = |topic: &str, share: &str| {
        ids(r"(\d+)\n", &fixture.ok(&["consume", topic, "-e", "--sample", share]))
    };

    let tenth = sample("plain", "10%");
    // Stored progress and earlier samples depend on this result.
    assert_eq!(Vec::from_iter(tenth.iter().copied().take(5)), [6, 9, 23, 51, 61]);
    assert!((140..260).contains(&tenth.len()), "{}", tenth.len());
    assert!(tenth.iter().all(|n| tenth.contains(&((n + 1000) % 2000))));
    assert_eq!(sample("encoded", "10%"), tenth);
    assert!(sample("plain", "2.5%").is_subset(&tenth));
    assert_eq!(sample("plain", "100%").len(), 2000);
    assert!((140..260).contains(&sample("keyless", "10%").len()));
    for share in ["1", "0%", "101%", "NaN%"] {
        fixture.run(&["consume", "plain", "--sample", share]).assert_failure(2, &["percentage"]);
    }
}

#[test]
fn copy_does_not_resume_with_other_filters() {
    let node = Node::start();
    ok_words(&node, "produce t -k a", "1\n");
    let copy = "topic copy t to --txn x";
    let flags = "--key a --where true --sample 100%";
    ok_words(&node, &format!("{copy} {flags}"), "");
    for changed in [
        "--key b --where true --sample 100%",
        "--key a --where 1 --sample 100%",
        "--key a --where true --sample 99%",
        "--key a --where true --sample 100% --partitioner fnv1a",
    ] {
        run_words(&node, &format!("{copy} {changed}"), "").assert_failure(1, &["different filter"]);
    }
    ok_words(&node, &format!("{copy} {flags}"), "");
    assert_eq!(ok_words(&node, "consume to -e", ""), "1\n");
}

#[test]
fn map_encodes_each_record_in_its_own_schema() {
    let fixture = Fixture::start();
    fixture.put("t", Some(&avro(3, &[], "k")), Some(&avro(1, &[5, 7], "Ada")));
    fixture.put("t", Some(b"k"), Some(&avro(2, &[7, 5], "Bob")));
    fixture.put("t", Some(b"k"), None);
    let code = ".value.debit += 1 | .key += \"2\"";
    fixture.ok(&["topic", "copy", "t", "to", "--map", code]);
    let expected = [
        (avro(3, &[], "k2"), avro(1, &[6, 7], "Ada")),
        (b"k2".into(), avro(2, &[7, 6], "Bob")),
        (b"k2".into(), b"NULL".into()),
    ];
    let expected = expected.map(|(key, value)| [key, b" ".into(), value, b"\n".into()].concat());
    assert_eq!(
        ok(&fixture.node, &["consume", "to", "-e", "-K", " ", "-Z"], b""),
        expected.concat()
    );

    // A nested Protobuf message keeps its indexes.
    let parcel = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/schemas/order.proto");
    let schema = format!("{parcel}#Shipment.Parcel");
    let produce =
        ["produce", "parcels", "--registry", &fixture.registry, "--value-schema", &schema];
    ok(&fixture.node, &produce, b"{\"grams\":5}");
    fixture.ok(&["topic", "copy", "parcels", "heavy", "--map", ".value.grams *= 2"]);
    let hex = |topic| fixture.ok(&["consume", topic, "-e", "-f", "%v{hex}"]);
    assert_eq!(hex("heavy"), hex("parcels").replace("0805", "080a"));

    // A schema id in a header survives an expression that drops the headers.
    let mut record = envelope(None, Some(&avro(1, &[5, 7], "Ada")[5..]));
    record["headers"] = json!([{ "name": "__value_schema_id", "value_b64": "AAAAAAE=" }]);
    ok(&fixture.node, &["produce", "tagged", "-J"], record.to_string().as_bytes());
    fixture.ok(&[
        "topic",
        "copy",
        "tagged",
        "bare",
        "--map",
        ".headers = [] | .value.name = \"x\"",
    ]);
    assert_eq!(fixture.ok(&["consume", "bare", "-e", "--jq", ".value.name"]), "x\n");
}

#[test]
fn map_neither_writes_nor_quotes_a_record_that_it_cannot_edit() {
    let fixture = Fixture::start();
    let with_trailer = [avro(1, &[5, 7], "Ada"), b"SECRET".into()].concat();
    for (case, (value, flags)) in [
        (avro(1, &[5, 7], "SECRET"), &["--map", ".value.debit = .value.name"][..]),
        (avro(1, &[5, 7], "SECRET"), &["--map", ".value[.value.name] = 1"]),
        (avro(9, &[5, 7], "SECRET"), &["--map", "del(.value.name?)"]),
        (with_trailer, &["--map", ".value.name = \"x\""]),
        (b"SECRET".into(), &["--map", ".value.name = \"x\""]),
        (b"SECRET".into(), &["--map", ".value.name = \"x\"", "-s", "avro"]),
        (b"SECRET".into(), &["--map", ".", "--where", ".value | error"]),
    ]
    .into_iter()
    .enumerate()
    {
        let topic = format!("t{case}");
        fixture.put(&topic, None, Some(&value));
        for (action, code) in [("fail", 1), ("skip", 0), ("raw", 2)] {
            let copy = ["topic", "copy", &topic, "to", "--append", "-v", "--on-error", action];
            let output = fixture.run(&[&copy[..], flags].concat());
            assert_eq!(output.code, code, "{flags:?} {action}: {output:?}");
            assert!(!format!("{output:?}").contains("SECRET"), "{flags:?} {action}: {output:?}");
        }
    }
    assert_eq!(klog(&fixture.node, &["consume", "to", "-e"], b"").stdout, b"");
}
