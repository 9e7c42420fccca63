//! Consumer instances, and Redpanda's read of one partition.

use serde_json::{Value, json};

use super::Cluster;
use crate::support::TEST_TIMEOUT;
use crate::support::until;

const EARLIEST: &str = r#""format":"json","auto.offset.reset":"earliest""#;
const MANUAL: &str = r#""format":"json","auto.offset.reset":"earliest","auto.commit.enable":false"#;
const PARTITION: &str = r#"{"partitions":[{"topic":"t","partition":0}]}"#;

struct Instance<'a> {
    cluster: &'a Cluster,
    path: String,
}

impl<'a> Instance<'a> {
    fn create(cluster: &'a Cluster, group: &str, settings: &str) -> Instance<'a> {
        let created = cluster.ok(&format!("POST /consumers/{group}"), &format!("{{{settings}}}"));
        let (_, path) = created["base_uri"].as_str().unwrap().split_once(&cluster.address).unwrap();
        Instance { cluster, path: path.to_owned() }
    }

    fn subscribe(cluster: &'a Cluster, group: &str, settings: &str) -> Instance<'a> {
        let instance = Instance::create(cluster, group, settings);
        instance.ok("POST /subscription", r#"{"topics":["t"]}"#);
        instance
    }

    fn request(&self, request: &str) -> String {
        request.replacen(' ', &format!(" {}", self.path), 1)
    }

    #[track_caller]
    fn ok(&self, request: &str, body: &str) -> Value {
        self.cluster.ok(&self.request(request), body)
    }

    #[track_caller]
    fn fails(&self, request: &str, body: &str, code: u64, words: &str) {
        self.cluster.fails(&self.request(request), body, code, words);
    }

    /// Waits for records of at most `bytes_max`, and returns their values.
    #[track_caller]
    fn read(&self, bytes_max: usize) -> Vec<Value> {
        self.values(&format!("timeout=30000&max_bytes={bytes_max}"))
    }

    #[track_caller]
    fn values(&self, query: &str) -> Vec<Value> {
        let records = self.ok(&format!("GET /records?{query}"), "");
        records.as_array().unwrap().iter().map(|record| record["value"].clone()).collect()
    }

    /// Returns the group's offset in partition 0, or null.
    fn committed(&self) -> Value {
        self.ok("GET /offsets", PARTITION)["offsets"][0]["offset"].clone()
    }
}

fn offsets(offset: i64) -> String {
    json!({ "offsets": [{ "topic": "t", "partition": 0, "offset": offset, "metadata": "note" }] })
        .to_string()
}

fn with_digits() -> Cluster {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 1");
    cluster.produce("t", 0..10);
    cluster
}

#[test]
fn commits_cover_only_returned_records() {
    let cluster = with_digits();
    let manual = Instance::subscribe(&cluster, "manual", MANUAL);
    assert_eq!(manual.read(3), [0, 1, 2]);
    assert_eq!(manual.read(2), [3, 4]);
    assert_eq!(manual.committed(), Value::Null);
    manual.ok("POST /offsets", "");
    assert_eq!(manual.committed(), 5, "the other five are only buffered");

    manual.fails("POST /offsets", &offsets(5), 40903, "would skip offset 5");
    manual.ok("POST /offsets", &offsets(4));
    manual.ok("POST /offsets", &offsets(1));
    let expected = json!([{ "topic": "t", "partition": 0, "offset": 2, "metadata": "note" }]);
    assert_eq!(manual.ok("GET /offsets", PARTITION)["offsets"], expected);
    manual.ok("POST /offsets", r#"{"partitions":[{"topic":"t","partition":0,"offset":1}]}"#);
    manual.ok("DELETE ", "");
    let next = Instance::subscribe(&cluster, "manual", MANUAL);
    assert_eq!(next.read(1), [1]);

    let automatic = Instance::subscribe(&cluster, "automatic", EARLIEST);
    assert_eq!(automatic.read(3), [0, 1, 2]);
    assert_eq!(automatic.committed(), Value::Null, "the response may not have arrived");
    assert_eq!(automatic.read(1), [3]);
    assert_eq!(automatic.committed(), 3);
    automatic.ok("DELETE ", "");
    assert_eq!(Instance::subscribe(&cluster, "automatic", EARLIEST).read(1), [4]);

    // An instance that has not read can set the group's offset.
    let unread = Instance::subscribe(&cluster, "unread", EARLIEST);
    unread.ok("POST /offsets", &offsets(6));
    assert_eq!(unread.read(1), [7]);
}

#[test]
fn idle_instance_leaves_its_group_without_committing_its_last_response() {
    let cluster = with_digits();
    let idle = Instance::subscribe(
        &cluster,
        "g",
        &format!(r#"{EARLIEST},"consumer.instance.timeout.ms":3000"#),
    );
    assert_eq!(idle.read(2), [0, 1]);
    assert_eq!(idle.read(2), [2, 3]);
    until("an empty group", TEST_TIMEOUT, || {
        cluster.klog("group list").contains("Empty").then_some(())
    });
    idle.fails("GET /records", "", 40403, "expires");
    assert_eq!(Instance::subscribe(&cluster, "g", EARLIEST).read(2), [2, 3]);
}

#[test]
fn rebalance_neither_loses_nor_repeats_records() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 2");
    cluster.produce("t -p 0", 100..400);
    cluster.produce("t -p 1", 400..700);
    let first = Instance::subscribe(&cluster, "g", EARLIEST);
    let mut values = first.read(30);
    let second = Instance::subscribe(&cluster, "g", EARLIEST);
    until("a rebalance", TEST_TIMEOUT, || {
        values.extend(first.values("timeout=50&max_bytes=3"));
        let assigned = first.ok("GET /assignments", "");
        (assigned["partitions"].as_array().unwrap().len() == 1).then_some(())
    });
    until("all records", TEST_TIMEOUT, || {
        for instance in [&first, &second] {
            values.extend(instance.values("timeout=50"));
        }
        (values.len() >= 600).then_some(())
    });
    values.sort_by_key(Value::as_u64);
    assert_eq!(values, Vec::from_iter(100..700));
}

#[test]
fn assigned_partitions_are_moved_and_a_bad_record_is_named() {
    let cluster = with_digits();
    let instance = Instance::create(&cluster, "a%20group", &format!(r#"{MANUAL},"name":"a/b""#));
    instance.fails("GET /records", "", 40903, "no subscription");
    instance.fails("POST /positions", &offsets(1), 40903, "not assigned");
    instance.fails("POST /assignments", &PARTITION.replace('0', "9"), 40402, "9");
    instance.ok("POST /assignments", PARTITION);
    assert_eq!(
        instance.ok("GET /assignments", "").to_string(),
        serde_json::from_str::<Value>(PARTITION).unwrap().to_string()
    );
    instance.fails("POST /subscription", r#"{"topics":["t"]}"#, 40903, "assigned");
    assert_eq!(instance.read(1), [0]);
    instance.ok("POST /positions", &offsets(8));
    assert_eq!(instance.read(1), [8]);
    instance.ok("POST /positions/beginning", PARTITION);
    assert_eq!(instance.read(1), [0]);

    instance.ok("POST /positions/end", PARTITION);
    cluster.sandbox.produce("t", "10\nnot JSON\n12\n");
    assert_eq!(instance.read(100), [10]);
    instance.fails("GET /records?timeout=30000", "", 50002, "t-0, offset 11");
    instance.ok("POST /offsets", "");
    assert_eq!(instance.committed(), 11);
    instance.ok("POST /positions", &offsets(12));
    assert_eq!(instance.read(100), [12]);

    instance.ok("DELETE /subscription", "");
    instance.ok("POST /subscription", r#"{"topic_pattern":"[st]"}"#);
    assert_eq!(instance.ok("GET /subscription", ""), json!({ "topics": ["t"] }));
    let binary = "Accept: application/vnd.kafka.binary.v2+json";
    assert_eq!(cluster.send(&instance.request("GET /records"), binary, "").0, 406);
}

#[test]
fn mistakes_and_limits_are_refused() {
    let cluster = with_digits();
    for setting in
        [r#""format":"xml""#, r#""auto.comit.enable":false"#, r#""auto.offset.reset":"first""#]
    {
        cluster.fails("POST /consumers/g", &format!("{{{setting}}}"), 42204, "expected");
    }
    let last = Instance::create(&cluster, "g", r#""name":"i""#);
    cluster.fails("POST /consumers/g", r#"{"name":"i"}"#, 40902, "already");
    last.fails("POST /offsets", r#"{"ofsets":[]}"#, 422, "ofsets");
    for _ in 1..256 {
        cluster.ok("POST /consumers/g", "");
    }
    cluster.fails("POST /consumers/g", "", 429, "256");
    last.ok("DELETE ", "");
    cluster.ok("POST /consumers/g", r#"{"name":"i"}"#);

    let read = "GET /topics/t/partitions/0/records";
    let expected =
        json!([{ "topic": "t", "key": null, "value": "OA==", "partition": 0, "offset": 8 }]);
    assert_eq!(cluster.ok(&format!("{read}?offset=8&timeout=0&max_bytes=1"), ""), expected);
    assert_eq!(cluster.ok(&format!("{read}?offset=10&timeout=0"), ""), json!([]));
    cluster.fails(&format!("{read}?offset=11"), "", 40002, "ends at 10");
    cluster.fails(read, "", 400, "offset=0");
    cluster.fails("GET /topics/t/partitions/1/records?offset=0", "", 40402, "1");
}

#[test]
fn avro_is_wrapped_for_instances_and_plain_in_tails() {
    let cluster = Cluster::start("registry,rest");
    cluster.klog("topic create t -p 1");
    let schema = json!({ "type": "record", "name": "Order", "fields": [
        { "name": "note", "type": ["null", "string"] },
        { "name": "day", "type": { "type": "int", "logicalType": "date" } },
    ] });
    let value = json!({ "note": { "string": "a" }, "day": 1 });
    let body = json!({ "value_schema": schema.to_string(), "records": [{ "value": value }] });
    let avro = "Content-Type: application/vnd.kafka.avro.v2+json";
    assert_eq!(cluster.send("POST /topics/t", avro, &body.to_string()).0, 200);

    let instance = Instance::subscribe(&cluster, "g", &EARLIEST.replace("json", "avro"));
    assert_eq!(instance.read(100), [value]);
    let decoded = cluster.ok("GET /topics/t/records?where=.value.note==%22a%22", "");
    assert_eq!(decoded["value"], json!({ "note": "a", "day": "1970-01-02" }));
    let stored = cluster.ok("GET /topics/t/records?raw=true", "");
    assert_eq!(stored["value"], "\0\0\0\0\u{1}\u{2}\u{2}a\u{2}");
}
