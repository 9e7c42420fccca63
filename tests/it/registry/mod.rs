//! The schema registry and `klog schema`, as real processes. This file has the fixture; the tests
//! are in its submodules.

mod access;
mod api;
mod cli;
mod confluent;
mod contexts;
mod glue;
mod other_servers;
mod storage;
mod topic_policy;

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT};

/// Gives `__transaction_state` a single partition, and so the cluster a single transaction
/// coordinator.
const ONE_COORDINATOR: &str = "transaction.state.log.num.partitions=1";

/// A `klog schema serve` process. Dropping it kills it.
struct Registry {
    child: Child,
    url: String,
}

fn broker() -> Node {
    Node::start_with(&[
        "--set",
        ONE_COORDINATOR,
        "--set",
        "log.cleaner.backoff.ms=50",
        "--set",
        "log.retention.check.interval.ms=50",
    ])
}

impl Registry {
    fn start(brokers: &str) -> Registry {
        Registry::spawn(&mut Sandbox::new().command(&["-b", brokers]))
    }

    fn spawn(klog: &mut Command) -> Registry {
        Registry::spawn_with(klog, &[])
    }

    fn spawn_with(klog: &mut Command, flags: &[&str]) -> Registry {
        let child = klog
            .args(["schema", "serve", "--listen", "127.0.0.1:0"])
            .args(flags)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut registry = Registry { child, url: String::new() };
        registry.url = BufReader::new(registry.child.stdout.as_mut().unwrap())
            .lines()
            .next()
            .expect("the registry exited")
            .unwrap();
        registry
    }

    /// Sends a request and returns the response body. Asserts that an error has an `error_code`
    /// that starts with its HTTP status, and a `message`.
    fn call(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &str) -> Value {
        let agent = ureq::Agent::config_builder()
            .proxy(None)
            .http_status_as_error(false)
            .timeout_global(Some(TEST_TIMEOUT))
            .build()
            .new_agent();
        let request =
            ureq::http::Request::builder().method(method).uri(format!("{}{path}", self.url));
        let request =
            headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
        let response = if body.is_empty() {
            agent.run(request.body(()).unwrap())
        } else {
            agent.run(request.body(body.as_bytes()).unwrap())
        };
        let (head, mut body) = response.unwrap().into_parts();
        let body: Value = serde_json::from_reader(body.as_reader()).unwrap();
        let is_error = body["error_code"].to_string().starts_with(head.status.as_str())
            && body["message"].is_string();
        assert_ne!(head.status == 200, is_error, "{method} {path}: {} {body}", head.status);
        body
    }

    fn get(&self, path: &str) -> Value {
        self.call("GET", path, &[], "")
    }

    fn register(&self, subject: &str, schema: &Value) -> Value {
        self.call(
            "POST",
            &format!("/subjects/{subject}/versions"),
            &[],
            &json!({ "schema": schema.to_string() }).to_string(),
        )
    }

    /// Runs lines of `METHOD PATH [BODY] => EXPECTED`. A `schema` in the body that is an object or
    /// an array is sent as a JSON string.
    ///
    /// `EXPECTED` is JSON, or `error CODE` for `{"error_code":CODE}`. An object may have more
    /// fields than expected, and an expected string that starts with `~` matches as a substring.
    #[track_caller]
    fn run(&self, script: &str) {
        self.run_with(&[], script);
    }

    #[track_caller]
    fn run_with(&self, headers: &[(&str, &str)], script: &str) {
        for line in
            script.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
        {
            let (request, expected) = line.split_once(" => ").unwrap();
            let words: Vec<&str> = request.splitn(3, ' ').chain([""]).collect();
            let mut body = words[2].to_owned();
            if let Some(mut object) = body
                .parse::<Value>()
                .ok()
                .filter(|body| body["schema"].is_object() || body["schema"].is_array())
            {
                object["schema"] = object["schema"].to_string().into();
                body = object.to_string();
            }
            let expected = expected
                .strip_prefix("error ")
                .map_or(expected.to_owned(), |code| format!(r#"{{"error_code":{code}}}"#));
            let response = self.call(words[0], words[1], headers, &body);
            assert!(matches(&response, &expected.parse().unwrap()), "{line}\ngot {response}");
        }
    }
}

impl Drop for Registry {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

/// Compares a response with the `EXPECTED` part of a script line; see [`Registry::run`].
fn matches(actual: &Value, expected: &Value) -> bool {
    match (actual, expected) {
        (Value::Object(_), Value::Object(fields)) => {
            actual["error_code"] == expected["error_code"]
                && fields.iter().all(|(name, value)| matches(&actual[name], value))
        }
        (Value::Array(actual), Value::Array(items)) => {
            actual.len() == items.len() && actual.iter().zip(items).all(|(a, b)| matches(a, b))
        }
        (Value::String(actual), Value::String(text)) if text.starts_with('~') => {
            actual.contains(&text[1..])
        }
        _ => actual == expected,
    }
}

/// Returns an Avro record that is compatible with any other that this returns.
fn record_with(field: &str) -> Value {
    json!({ "type": "record", "name": "R", "fields": [{ "name": field, "type": "int", "default": 0 }] })
}
