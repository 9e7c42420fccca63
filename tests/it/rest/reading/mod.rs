//! Reads through the REST proxy of a local cluster.

mod consumers;
mod service;
mod tail;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::ops::Range;

use serde_json::Value;

use crate::support::sandbox::Sandbox;
use crate::support::{LONG_SESSION, TEST_TIMEOUT};

const V2: &str = "Content-Type: application/vnd.kafka.v2+json";

/// A cluster of one node with the proxy.
struct Cluster {
    sandbox: Sandbox,
    address: String,
}

impl Cluster {
    fn start(services: &str) -> Cluster {
        let sandbox = Sandbox::new();
        let flags = format!("--set {LONG_SESSION} --set group.initial.rebalance.delay.ms=0");
        sandbox
            .cluster(&format!("up -d -n 1 --port auto {flags} --with {services}"))
            .assert_success();
        let url = rest_status(&sandbox)["url"].as_str().unwrap().to_owned();
        let address = url.trim_start_matches("http://").trim_end_matches('/').to_owned();
        Cluster { sandbox, address }
    }

    #[track_caller]
    fn klog(&self, words: &str) -> String {
        self.sandbox.run(words).assert_success().stdout
    }

    /// Produces each number as a value.
    fn produce(&self, words: &str, numbers: Range<u64>) {
        self.sandbox
            .produce(words, &numbers.map(|number| format!("{number}\n")).collect::<String>());
    }

    /// Sends a request such as `GET /topics` with one more header. Returns the status, and the body
    /// as it arrives.
    fn open(&self, request: &str, header: &str, body: &str) -> (u16, BufReader<TcpStream>) {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let version = if header.contains("Connection") { "1.1" } else { "1.0" };
        let head = format!(
            "{request} HTTP/{version}\r\nHost: {}\r\n{header}\r\nContent-Length: {}\r\n\r\n",
            self.address,
            body.len()
        );
        stream.write_all((head + body).as_bytes()).unwrap();
        let mut reader = BufReader::new(stream);
        let head = read_block(&mut reader);
        (head[0].split(' ').nth(1).unwrap().parse().unwrap(), reader)
    }

    fn send(&self, request: &str, header: &str, body: &str) -> (u16, String) {
        let (status, mut reader) = self.open(request, header, body);
        let mut text = String::new();
        reader.read_to_string(&mut text).unwrap();
        (status, text)
    }

    /// Returns the JSON of a success, or null if it has no body.
    #[track_caller]
    fn ok(&self, request: &str, body: &str) -> Value {
        let (status, text) = self.send(request, V2, body);
        assert!(matches!(status, 200 | 204), "{request}: {status} {text}");
        if text.is_empty() { Value::Null } else { serde_json::from_str(&text).unwrap() }
    }

    #[track_caller]
    fn fails(&self, request: &str, body: &str, code: u64, words: &str) {
        let (_, text) = self.send(request, V2, body);
        let error: Value = serde_json::from_str(&text).unwrap_or_default();
        assert!(error["error_code"] == code && text.contains(words), "{request}: {text}");
    }
}

fn rest_status(sandbox: &Sandbox) -> Value {
    let status = sandbox.status();
    status["services"].as_array().unwrap().last().unwrap().clone()
}

/// Reads the lines up to the next empty one.
fn read_block(reader: &mut impl BufRead) -> Vec<String> {
    reader.lines().map(Result::unwrap).take_while(|line| !line.is_empty()).collect()
}
