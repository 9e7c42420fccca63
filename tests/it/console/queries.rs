//! The record list, its export and its shown command select the same records.

use std::collections::BTreeSet;
use std::process::Command;

use regex::Regex;
use serde_json::{Value, json};

use crate::support::console::Console;
use crate::support::sandbox::{CommandOutput, Sandbox};
use crate::support::{TEST_TIMEOUT, until};

const ORDER: &str = r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"int"}]}"#;

struct Setup {
    sandbox: Sandbox,
    console: Console,
}

impl Setup {
    /// Starts a cluster whose schema 1 is the subject `orders-value`.
    fn new() -> Setup {
        let sandbox = Sandbox::new();
        sandbox.cluster("up -d -n 1 --port auto --with registry").assert_success();
        let schema = sandbox.path("order.avsc");
        std::fs::write(&schema, ORDER).unwrap();
        sandbox.run(&format!("schema register orders-value {}", schema.display())).assert_success();
        let mut command = sandbox.command(&["console", "--listen", "127.0.0.1:0"]);
        // Pages show UTC, whatever the zone of the process is.
        command.env("KLOG_CLUSTER", "dev").env("TZ", "CET-1");
        Setup { console: Console::spawn(command), sandbox }
    }

    fn produce(&self, topic: &str, records: impl IntoIterator<Item = Value>) {
        let lines = String::from_iter(records.into_iter().map(|record| format!("{record}\n")));
        self.sandbox.produce(&format!("{topic} -J --value-schema raw --key-schema raw"), &lines);
    }

    fn events(&self, topic: &str, query: &str) -> Vec<Value> {
        let lines = self.console.get(&format!("/topics/{topic}/scan?{query}"));
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    fn listed(&self, topic: &str, query: &str) -> BTreeSet<u64> {
        let events = self.events(topic, query);
        assert!(events.iter().all(|event| event["error"].is_null()), "{query}: {events:?}");
        let rows = String::from_iter(events.iter().filter_map(|event| event["rows"].as_str()));
        let path = Regex::new(r#"data-path="[^"]*/records/0/(\d+)"#).unwrap();
        path.captures_iter(&rows).map(|found| found[1].parse().unwrap()).collect()
    }

    fn export(&self, topic: &str, query: &str) -> String {
        self.console.get(&format!("/topics/{topic}/export?format=jsonl&{query}"))
    }

    fn command(&self, topic: &str, query: &str) -> String {
        let page = self.console.get(&format!("/topics/{topic}/records?{query}"));
        let shown = page.split_once("id=\"command\"").unwrap().1.split(['>', '<']).nth(1).unwrap();
        let entities = [("&#x27;", "'"), ("&#39;", "'"), ("&quot;", "\""), ("&gt;", ">")];
        entities.iter().fold(shown.to_owned(), |text, (from, to)| text.replace(from, to))
    }

    /// Returns the number of records that the redrive form offers to send.
    fn redriven_count(&self, topic: &str, query: &str) -> usize {
        let page = self.console.get(&format!("/topics/{topic}/redrive?preview=on&{query}"));
        let count = page.split_once(r#"name="records" value=""#).expect(&page).1;
        count.split('"').next().unwrap().parse().unwrap()
    }

    /// Registers a subject whose records have these `int` fields.
    fn register(&self, subject: &str, names: &[&str]) {
        let fields = names.iter().map(|name| json!({ "name": name, "type": "int", "default": 7 }));
        let schema = json!({ "type": "record", "name": "Order", "fields": Vec::from_iter(fields) });
        let path = self.sandbox.path("schema.avsc");
        std::fs::write(&path, schema.to_string()).unwrap();
        self.sandbox.run(&format!("schema register {subject} {}", path.display())).assert_success();
    }

    /// Opens "Edit and resend" for the first record of `orders`, and posts its presets.
    fn resend(&self, target: &str, value: &str) -> String {
        let page = self.console.get("/topics/orders/produce?partition=0&offset=0");
        let preset = Regex::new(r#"name="(copied_from|value_\w+)"[^>]* value="([^"]*)""#).unwrap();
        let mut form = form_urlencoded::Serializer::new(String::new());
        for found in preset.captures_iter(&page) {
            form.append_pair(&found[1], &found[2].replace("&#x2f;", "/"));
        }
        form.extend_pairs([("topic", target), ("value", value)]);
        form.extend_pairs([("key_encoding", "null"), ("value_encoding", "schema")]);
        self.console.send("POST", "/produce", &form.finish()).1
    }

    fn run_command(&self, topic: &str, query: &str) -> String {
        let script = format!("klog() {{ \"$0\" \"$@\"; }}; set -e; {}", self.command(topic, query));
        let mut shell = Command::new("bash");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_klog")]);
        for (name, value) in self.sandbox.command(&[]).get_envs() {
            shell.envs(value.map(|value| (name, value)));
        }
        CommandOutput::from_output(&shell.output().unwrap()).assert_success().stdout
    }
}

fn offsets(lines: &str) -> BTreeSet<u64> {
    let offset = |line| serde_json::from_str::<Value>(line).unwrap()["offset"].as_u64().unwrap();
    lines.lines().map(offset).collect()
}

fn base64(bytes: &[u8]) -> String {
    base64::Engine::encode(&base64::engine::general_purpose::STANDARD, bytes)
}

#[test]
fn records_that_cannot_be_decoded_are_the_same_on_every_route() {
    let setup = Setup::new();
    let mut random = fastrand::Rng::with_seed(1);
    let mut broken = BTreeSet::new();
    let mut records = Vec::new();
    for offset in 0..40_u8 {
        let mut value = vec![0, 0, 0, 0, 1, offset * 2];
        if random.u8(..4) == 0 {
            // The id is unknown, or the payload is missing.
            value = if random.bool() { vec![0, 0, 0, 0, 99, 2] } else { value[..5].to_vec() };
            broken.insert(u64::from(offset));
        }
        let headers = json!([{ "name": "kind", "value": random.choice(["a", "b"]).unwrap() }]);
        let key = format!("k{}", offset % 3);
        records.push(json!({ "key": key, "value_b64": base64(&value), "headers": headers }));
    }
    setup.produce("dlt", records);

    for query in [
        "",
        "in=key&q=k1",
        "in=exact_key&q=k2",
        "in=header&q=kind:a",
        "in=where&q=.headers.kind==%22b%22",
        "in=where&q=.key==%22k1%22",
        "in=where&q=.value_b64==null",
        "in=where&q=.value_b64!=null%20or%20.value!=null",
        "in=where&q=.key!=%22value%22",
        "in=where&q=.headers.value_type==null",
        "in=where&q=.key==%22k1%22&key_format=text",
        "in=jq&q=select(.key==%22k1%22)",
        "in=jq&q=select(.key==%22k1%22)&key_format=raw",
        "in=jq&q=select(.offset%3E4)&key_format=hex",
        "from=5&to=30",
    ] {
        let listed = setup.listed("dlt", query);
        assert!(!listed.is_disjoint(&broken), "{query}");
        assert_eq!(offsets(&setup.run_command("dlt", query)), listed, "{query}");
        assert_eq!(offsets(&setup.export("dlt", query)), listed, "{query}");
    }
    for query in ["in=where&q=.value.id%3E9", "in=value&q=id"] {
        let listed = setup.listed("dlt", query);
        assert!(!listed.is_empty() && listed.is_disjoint(&broken), "{query}");
        assert_eq!(offsets(&setup.run_command("dlt", query)), listed, "{query}");
    }

    let events = setup.events("dlt", "in=jq&q=.value.id==7");
    assert!(json!(events).to_string().contains("search in Condition"), "{events:?}");
}

#[test]
fn value_search_treats_a_key_that_cannot_be_decoded_as_its_command_does() {
    let setup = Setup::new();
    let keys: [&[u8]; 3] = [&[0, 0, 0, 1], b"odd", &[0, 0, 0, 3]];
    setup.produce("t", keys.map(|key| json!({ "key_b64": base64(key), "value": r#"{"id":1}"# })));
    for search in ["in=value&q=id", "in=where&q=.value.id==1", "in=jq&q=select(.value.id==1)"] {
        let query = format!("{search}&key_format=int32");
        assert_eq!(setup.listed("t", &query), BTreeSet::from([0, 2]), "{query}");
        assert_eq!(offsets(&setup.run_command("t", &query)), BTreeSet::from([0, 2]), "{query}");
    }

    // These results do not need the key.
    let query = "in=jq&q=.value.id&key_format=int32";
    assert_eq!(setup.listed("t", query), BTreeSet::from([0, 1, 2]));
    assert_eq!(setup.run_command("t", query).lines().count(), 3);
}

#[test]
fn expression_that_fails_on_a_key_or_header_does_the_same_on_every_route() {
    let setup = Setup::new();
    let record = |key: &[u8], header| json!({ "key_b64": base64(key), "value": "v", "headers": [{ "name": "n", "value": header }] });
    setup.produce("t", [record(b"5", "1"), record(b"abc", "x"), record(b"\xff", "3")]);
    for (condition, expected) in [
        ("(.key|tonumber)%3E1", vec![0]),
        (".key==null", vec![]),
        ("(.headers.n|tonumber)%3E1", vec![2]),
    ] {
        let query = format!("in=where&q={condition}");
        let expected = BTreeSet::from_iter(expected);
        assert_eq!(setup.listed("t", &query), expected, "{query}");
        assert_eq!(offsets(&setup.run_command("t", &query)), expected, "{query}");
    }
}

#[test]
fn large_numbers_as_keys_are_not_schema_ids() {
    let setup = Setup::new();
    let keys = [16_777_216_i64, 16_777_218, 5_000_000_000].map(|key| base64(&key.to_be_bytes()));
    setup.produce("ids", keys.iter().map(|key| json!({ "key_b64": key, "value": "v" })));
    let raw = setup.sandbox.run("consume ids -e -J --raw").assert_success().stdout;
    let keys_of = |lines: &str| {
        let record = |line| serde_json::from_str::<Value>(line).unwrap();
        Vec::from_iter(lines.lines().map(record).map(|it| json!([it["key"], it["key_b64"]])))
    };
    assert_eq!(keys_of(&setup.export("ids", "")), keys_of(&raw));
    let decoded = setup.sandbox.run("consume ids -e -J -s auto").assert_success();
    assert_eq!(keys_of(&decoded.stdout), keys_of(&raw));
}

#[test]
fn export_and_command_keep_the_window_of_the_list() {
    let setup = Setup::new();
    let numbered = |range: std::ops::Range<u64>| range.map(|n| json!({ "value": n.to_string() }));
    setup.produce("t", numbered(0..10));
    let window = setup.events("t", "from=-3")[0]["window"].clone();
    let [starts, ends] = ["starts", "ends"].map(|name| window[name].as_str().unwrap().to_owned());
    setup.produce("t", numbered(10..20));

    let query = format!("from=-3&starts={starts}&ends={ends}");
    let expected = BTreeSet::from([7, 8, 9]);
    assert_eq!(setup.listed("t", &query), expected);
    assert_eq!(offsets(&setup.export("t", &query)), expected);
    assert_eq!(offsets(&setup.run_command("t", &query)), expected);

    let command = setup.command("t", "from=-1m&now=1700000060000");
    assert!(command.contains("@2023-11-14T22:13:20.000Z:end"), "{command}");
    assert!(command.contains(&format!("-b {}", setup.sandbox.brokers())), "{command}");
    assert_eq!(offsets(&setup.run_command("t", "from=-1h")).len(), 20);
}

#[test]
fn filtered_redrive_goes_on_without_its_page() {
    let setup = Setup::new();
    setup.sandbox.run("topic create work").assert_success();
    setup.produce("dlt", (0..6000).map(|n| json!({ "value": format!("{{\"n\":{n}}}") })));
    let path = "/topics/dlt/redrive?target=work&in=where&q=.value.n%252==0";
    let preview = setup.console.get(&format!("{path}&preview=on"));
    let id = preview.split_once(r#"name="id" value=""#).unwrap().1.split('"').next().unwrap();

    let trace = || setup.sandbox.run("topic count work --json").assert_success().stdout;
    let request =
        setup.console.open("POST", path, "", &format!("records=3000&start=0&end=6000&id={id}"));
    // The expression's process shows that the console has taken the request.
    until("the redrive starts", TEST_TIMEOUT, || {
        (setup.console.has_child() || trace().contains("3000")).then_some(())
    });
    drop(request);
    until("the records are sent", TEST_TIMEOUT, || trace().contains("3000").then_some(()));
}

#[test]
fn empty_schema_field_means_the_schema_of_the_chosen_topic() {
    let setup = Setup::new();
    setup.sandbox.run("topic create orders plain").assert_success();
    for topic in ["orders", "plain"] {
        let form = "key=&key_encoding=null&value_encoding=schema&value_schema=&value={\"id\":3}";
        let (status, body) =
            setup.console.send("POST", "/produce", &format!("topic={topic}&{form}"));
        assert!(status == 200 && body.contains("Produced"), "{body}");
    }
    let stored = |topic| setup.sandbox.run(&format!("consume {topic} -e")).assert_success().stdout;
    assert_eq!([stored("orders"), stored("plain")], ["\0\0\0\0\x01\x06\n", "{\"id\":3}\n"]);
}

#[test]
fn subject_of_a_topic_with_plain_json_is_not_applied() {
    let setup = Setup::new();
    setup.produce("orders", [json!({ "value": "{}" })]);
    let form = "topic=orders&key=&key_encoding=null&value_encoding=schema&value_schema=&value={}";
    let (status, body) = setup.console.send("POST", "/produce", form);
    assert!(status == 200 && body.contains("Produced"), "{body}");
    assert_eq!(setup.sandbox.run("consume orders -e").assert_success().stdout, "{}\n{}\n");
}

#[test]
fn list_export_and_redrive_select_alike_if_a_key_cannot_be_decoded() {
    let setup = Setup::new();
    setup.sandbox.run("topic create work").assert_success();
    let keys: [&[u8]; 3] = [b"odd", b"\0\0\0\0\x63odd", b"odd"];
    let value = base64(&[0, 0, 0, 0, 1, 2]);
    setup.produce("dlt", keys.map(|key| json!({ "key_b64": base64(key), "value_b64": value })));
    let all = BTreeSet::from([0, 1, 2]);
    for query in
        ["in=value&q=id", "in=where&q=.value.id==1", "in=jq&q=select(.value.id==1)", "in=key&q=odd"]
    {
        assert_eq!(setup.listed("dlt", query), all, "{query}");
        assert_eq!(setup.events("dlt", query).last().unwrap()["is_exact"], true, "{query}");
        assert_eq!(offsets(&setup.export("dlt", query)), all, "{query}");
        assert_eq!(offsets(&setup.run_command("dlt", query)), all, "{query}");
        assert_eq!(setup.redriven_count("dlt", &format!("target=work&{query}")), 3, "{query}");
    }
}

#[test]
fn time_range_is_in_utc_and_has_a_total() {
    let setup = Setup::new();
    setup.sandbox.run("topic create t -c retention.ms=-1").assert_success();
    // One record a minute from 2023-11-14 08:00 UTC.
    let record = |n: i64| json!({ "value": "v", "timestamp": 1_699_948_800_000 + n * 60_000 });
    setup.produce("t", (0..180).map(record));
    for from in ["2023-11-14+09:50", "2023-11-14+9:50", "14.11.2023+09:50", "Nov+14+2023+9:50+AM"] {
        let query = format!("from={from}");
        assert_eq!(offsets(&setup.export("t", &query)), BTreeSet::from_iter(110..180), "{from}");
        let total = setup.events("t", &query).pop().unwrap();
        assert_eq!([&total["later_matches"], &total["is_exact"]], [&json!(20), &json!(true)]);
    }
    setup.sandbox.run("group reset g -t t --to 0 -y").assert_success();
    let page = setup.console.get("/groups/reset?name=g&to=14.11.2023+09:50");
    assert!(page.contains("@2023-11-14T09:50:00Z"), "{page}");
}

#[test]
fn export_says_which_records_of_its_list_are_gone() {
    let setup = Setup::new();
    setup.produce("t", (0..40).map(|n| json!({ "value": format!("match {n}") })));
    let pinned = |selection: &str| {
        let window = setup.events("t", selection)[0]["window"].clone();
        let [starts, ends] = ["starts", "ends"].map(|name| window[name].as_str().unwrap());
        format!("{selection}&starts={starts}&ends={ends}")
    };
    let query = pinned("q=match&to=1000");
    assert_eq!(offsets(&setup.export("t", &format!("{query}&listed=40"))).len(), 40);

    setup.sandbox.run("topic trim t -o 25 -y").assert_success();
    let file = setup.export("t", &format!("{query}&listed=40&trailer=on"));
    assert_eq!(file.matches("\"offset\":").count(), 15);
    assert!(file.contains("has 15 records, but the list had 40"), "{file}");
    let path = format!("/topics/t/export?format=jsonl&{query}");
    let (status, body) = setup.console.send("GET", &path, "");
    assert!(status == 409 && body.contains("deleted 25 offsets"), "{body}");
    // A new list that starts before the log lacks nothing.
    assert_eq!(offsets(&setup.export("t", &pinned("from=5"))).len(), 15);

    let empty = setup.console.get("/topics/t/export?format=exact.csv&q=absent");
    assert_eq!(empty, "topic,partition,offset,timestamp,key,value,headers\n");
}

#[test]
fn target_topic_decides_the_schema_of_a_copy() {
    let setup = Setup::new();
    setup.register("bills-value", &["due", "id"]);
    let same_schema =
        format!("schema register twin-value {}", setup.sandbox.path("order.avsc").display());
    setup.sandbox.run(&same_schema).assert_success();
    setup.register("other-value", &["total"]);
    setup.sandbox.run("topic create bills twin other empty").assert_success();
    setup.produce("plain", [json!({ "value": "{}" })]);
    // The id 1 as an overlong varint, which only the stored bytes keep.
    setup.produce("orders", [json!({ "value_b64": base64(&[0, 0, 0, 0, 1, 0x82, 0]) })]);
    let last_value = |topic: &str| {
        let output = setup.sandbox.run(&format!("consume {topic} -e -o -1 -J --raw"));
        let record: Value = serde_json::from_str(&output.assert_success().stdout).unwrap();
        let text = record["value"].as_str().map(|text| base64(text.as_bytes()));
        text.unwrap_or_else(|| record["value_b64"].as_str().unwrap().to_owned())
    };

    let stored = last_value("orders");
    for (target, value, expected) in [
        ("bills", r#"{"id":3}"#, base64(&[0, 0, 0, 0, 2, 14, 6])),
        ("bills", r#"{"id":1}"#, base64(&[0, 0, 0, 0, 2, 14, 2])),
        ("twin", r#"{"id":1}"#, stored.clone()),
        ("empty", r#"{"id":1}"#, stored.clone()),
        ("orders", r#"{"id":1}"#, stored),
    ] {
        let reply = setup.resend(target, value);
        assert!(reply.contains("Produced"), "{target}: {reply}");
        assert_eq!(last_value(target), expected, "{target}: {value}");
    }
    let reply = setup.resend("other", r#"{"id":1}"#);
    assert!(reply.contains("cannot encode the value"), "{reply}");
    let reply = setup.resend("plain", r#"{"id":1}"#);
    assert!(reply.contains("latest value of plain has no schema"), "{reply}");
}

#[test]
fn large_number_as_a_key_presets_no_schema() {
    let setup = Setup::new();
    setup
        .produce("ids", [json!({ "key_b64": base64(&(1_i64 << 24).to_be_bytes()), "value": "v" })]);
    let page = setup.console.get("/topics/ids/produce");
    assert!(!page.contains("id:1") && !page.contains(r#""schema" selected"#), "{page}");
}

#[test]
fn blank_header_row_is_not_sent() {
    let setup = Setup::new();
    setup.sandbox.run("topic create t").assert_success();
    let row = |name, encoding| {
        format!(
            "&header_name={name}&header_name_encoding={encoding}&header_value=&header_value_encoding=text"
        )
    };
    let rows = [row("", "text"), row("a", "text"), row("", "hex")].concat();
    let form = format!("topic=t&key_encoding=null&value=v&value_encoding=text{rows}");
    assert!(setup.console.send("POST", "/produce", &form).1.contains("Produced"));
    let record: Value = serde_json::from_str(&setup.export("t", "")).unwrap();
    let expected = json!([{ "name": "a", "value": "" }, { "name": "", "value": "" }]);
    assert_eq!(record["headers"], expected);
}

#[test]
fn partial_lag_marks_the_row_of_its_group() {
    let setup = Setup::new();
    setup.sandbox.run("topic create t -p 2").assert_success();
    setup.sandbox.produce("t -p 0", "a\n");
    setup.sandbox.produce("t -p 1", "b\n");
    for (group, scope) in [("half-1", "t:0"), ("half-2", "t:0"), ("whole", "t")] {
        setup.sandbox.run(&format!("group reset {group} -t {scope} --to 0 -y")).assert_success();
    }
    let banner = r#"<p class="notice warn">the lag"#;
    for path in ["/groups", "/topics/t/consumers"] {
        let page = setup.console.get(path);
        assert!(page.matches(">partial<").count() == 2 && !page.contains(banner), "{page}");
    }
    assert!(setup.console.get("/groups/show?name=half-1").contains(banner));
}

#[test]
fn reset_to_a_later_time_is_refused() {
    let setup = Setup::new();
    setup.produce("t", [json!({ "value": "a" })]);
    setup.sandbox.run("group reset g -t t --to 0 -y").assert_success();
    let page = setup.console.get("/groups/reset?name=g&to=%2B1h");
    assert!(page.contains("is in the future") && !page.contains("name=\"plan\""), "{page}");
    setup
        .sandbox
        .run("group reset g --to @+1h -y")
        .assert_failure(2, &["is in the future", "@-1h"]);
}
