//! `GET /topics/T/records`, as lines and as server-sent events.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};
use std::net::TcpStream;

use serde_json::Value;

use super::{Cluster, V2, read_block};

const EVENTS: &str = "Accept: text/event-stream";

/// Reads events as a browser does.
struct EventSource {
    reader: BufReader<TcpStream>,
    last_id: String,
}

impl EventSource {
    #[track_caller]
    fn open(cluster: &Cluster, query: &str, last_id: &str) -> EventSource {
        let headers = format!("{EVENTS}\r\nLast-Event-ID: {last_id}");
        let (status, reader) =
            cluster.open(&format!("GET /topics/t/records?{query}"), &headers, "");
        assert_eq!(status, 200);
        EventSource { reader, last_id: last_id.to_owned() }
    }

    fn next_block(&mut self) -> BTreeMap<String, String> {
        let lines = read_block(&mut self.reader);
        assert!(!lines.is_empty(), "the stream has ended");
        let field = |line: &String| {
            line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()))
        };
        let fields: BTreeMap<_, _> = lines.iter().filter_map(field).collect();
        if let Some(id) = fields.get("id") {
            self.last_id.clone_from(id);
        }
        fields
    }

    /// Returns the value of the next record, or else the name of the next event.
    fn next(&mut self) -> String {
        loop {
            let mut fields = self.next_block();
            if let Some(data) = fields.remove("data") {
                return fields.remove("event").unwrap_or_else(|| value_of(&data));
            }
        }
    }
}

fn value_of(line: &str) -> String {
    let record: Value = serde_json::from_str(line).unwrap();
    record["value"].as_str().unwrap_or(line).to_owned()
}

#[test]
fn lines_are_those_of_consume() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 1");
    let lines = (0..9).map(|n| format!("k{}:{{\"n\":{n},\"html\":\"<b>\\n\"}}\n", n % 3));
    cluster.sandbox.produce("t -K:", &lines.collect::<String>());
    for (query, flags, count) in [
        ("", "", 9),
        ("offset=-2", " -o -2", 2),
        ("offset=+7", " -o +7", 2),
        ("offset=2:5", " -o 2:5", 3),
        ("offset=@-1h&count=4", " -o @-1h -c 4", 4),
        ("key=k1", " --key k1", 3),
        ("where=.value.n%3E3&key=k1&count=1", " --where .value.n>3 --key k1 -c 1", 1),
        ("offset=end", " -o end", 0),
    ] {
        let (status, text) = cluster.send(&format!("GET /topics/t/records?{query}"), V2, "");
        assert_eq!((status, text.lines().count()), (200, count), "{query}: {text}");
        assert_eq!(text, cluster.klog(&format!("consume t -e -J{flags}")), "{query}");
    }

    for (query, code, words) in [
        ("offset=soon", 400, "invalid offset"),
        ("offset=1:2&follow=true", 400, "has an end"),
        ("folow=true", 400, "folow"),
        ("partition=1", 40402, "1"),
        ("where=.value.n%3E", 400, "expression"),
        ("where=error(%22no%22)", 422, "on_error=skip"),
    ] {
        cluster.fails(&format!("GET /topics/t/records?{query}"), "", code, words);
    }
    cluster.fails("GET /topics/missing/records", "", 40401, "missing");
    // The expression's process has no environment.
    assert_eq!(
        cluster.send("GET /topics/t/records?where=env.KLOG_CLUSTER!=null", V2, ""),
        (200, String::new())
    );

    // A failure after the first record leaves the body unfinished.
    let failing = "GET /topics/t/records?where=.value.n%3C1%20or%20error(%22no%22)";
    let (status, chunks) = cluster.send(failing, "Connection: close", "");
    assert!(
        status == 200 && chunks.contains("\"offset\":0") && chunks.contains("\"error_code\":422"),
        "{chunks}"
    );
    assert!(!chunks.ends_with("0\r\n\r\n"), "{chunks}");

    cluster.klog("topic trim t -o 4 -y");
    cluster.fails("GET /topics/t/records?offset=2", "", 410, "deleted");
    assert_eq!(cluster.send("GET /topics/t/records?offset=0", V2, "").1.lines().count(), 5);
}

#[test]
fn events_resume_after_any_event_in_many_partitions() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 200");
    let produce = |numbers: std::ops::Range<u32>| {
        cluster
            .sandbox
            .produce("t -K:", &numbers.map(|n| format!("{n}:{n}\n")).collect::<String>());
    };
    produce(0..100);

    // The first block fixes `end`, so records count that arrive before any event.
    let query = "follow=true&offset=end&count=300";
    let mut events = EventSource::open(&cluster, query, "");
    events.next_block();
    produce(100..400);
    let mut values = Vec::new();
    for count in [1, 57, 2, 240] {
        events = EventSource::open(&cluster, query, &events.last_id);
        values.extend((0..count).map(|_| events.next()));
    }
    assert_eq!(events.next(), "end");
    values.sort();
    assert_eq!(values, Vec::from_iter((100..400).map(|n| n.to_string())));
    let again = format!("{EVENTS}\r\nLast-Event-ID: {}", events.last_id);
    assert_eq!(cluster.send(&format!("GET /topics/t/records?{query}"), &again, "").0, 204);
}

#[test]
fn resumed_events_report_gaps_and_find_new_partitions() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 1");
    cluster.produce("t", 0..4);
    let resume = |events: EventSource| EventSource::open(&cluster, "follow=true", &events.last_id);
    let mut events = EventSource::open(&cluster, "follow=true", "");
    assert_eq!(events.next(), "0");

    cluster.klog("topic trim t -o 3 -y");
    events = resume(events);
    assert_eq!([events.next(), events.next()], ["gap", "3"]);

    cluster.klog("topic grow t 2 -y");
    cluster.produce("t -p 1", 4..5);
    events = resume(events);
    assert_eq!(events.next(), "4");

    cluster.klog("topic delete t -y");
    cluster.klog("topic create t -p 1");
    cluster.produce("t", 5..6);
    events = resume(events);
    assert_eq!([events.next(), events.next()], ["gap", "5"]);

    // A browser connects again after a stop, because the id is still that of the records.
    cluster.klog("cluster stop rest");
    assert_eq!(events.next(), "failure");
    assert!(events.last_id.ends_with(":1"), "{}", events.last_id);
}

#[test]
fn slow_reader_holds_back_only_itself() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 1");
    // This is more than the sockets and the proxy buffer.
    cluster.sandbox.produce("t", &format!("{}\n", "x".repeat(100_000)).repeat(200));
    let (_, slow) = cluster.open("GET /topics/t/records?follow=true&count=201", V2, "");
    let (_, mut fast) =
        cluster.open("GET /topics/t/records?follow=true&offset=end&count=1", V2, "");
    assert_eq!(cluster.send("POST /topics/t", "Content-Type: text/plain", "last").0, 200);
    let mut line = String::new();
    fast.read_to_string(&mut line).unwrap();
    assert_eq!(value_of(&line), "last");
    assert_eq!(slow.lines().count(), 201);
}

#[test]
fn expressions_are_limited_until_their_readers_disconnect() {
    let cluster = Cluster::start("rest");
    cluster.klog("topic create t -p 1");
    let mut streams =
        Vec::from_iter((0..16).map(|_| EventSource::open(&cluster, "follow=true&where=true", "")));
    cluster.fails("GET /topics/t/records?where=true", "", 429, "16");
    assert_eq!(cluster.send("GET /topics/t/records", V2, "").0, 200);
    streams.pop();
    let has_slot =
        || (cluster.send("GET /topics/t/records?where=true", V2, "").0 == 200).then_some(());
    crate::support::until("a free slot", crate::support::TEST_TIMEOUT, has_slot);
}
