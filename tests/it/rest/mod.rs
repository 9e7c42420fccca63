//! `klog rest`.

mod failover;
mod guard;
mod plain;
mod reading;
mod v2;
mod v3;

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use serde_json::Value;

use crate::support::TEST_TIMEOUT;
use crate::support::console::Console;
use crate::support::sandbox::Sandbox;

/// A `klog rest` process.
struct Rest {
    /// It prints the same ready line as a console.
    process: Console,
}

#[derive(Debug)]
struct Reply {
    status: u16,
    head: String,
    body: String,
}

impl Rest {
    /// Takes space-separated flags.
    fn start(sandbox: &Sandbox, flags: &str) -> Rest {
        let mut command = sandbox.command(&["rest", "--listen", "127.0.0.1:0"]);
        command.args(flags.split_whitespace());
        Rest { process: Console::spawn(command) }
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.process.address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        stream
    }

    /// Sends a request such as `GET /topics`. `headers` may replace Host and Content-Length.
    fn send(&self, request: &str, headers: &[&str], body: impl AsRef<[u8]>) -> Reply {
        let body = body.as_ref();
        let defaults =
            [("Host", self.process.address.clone()), ("Content-Length", body.len().to_string())];
        let mut head = format!("{request} HTTP/1.0\r\n");
        for (name, value) in defaults {
            if !headers.iter().any(|header| header.starts_with(name)) {
                head += &format!("{name}: {value}\r\n");
            }
        }
        for header in headers {
            head += &format!("{header}\r\n");
        }
        let mut stream = self.connect();
        stream.write_all(&[head.as_bytes(), b"\r\n", body].concat()).unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Reply { status, head: head.to_owned(), body: body.to_owned() }
    }

    #[track_caller]
    fn get(&self, path: &str) -> Value {
        self.send(&format!("GET {path}"), &[], "").ok()
    }

    fn post(&self, path: &str, content_type: &str, body: impl AsRef<[u8]>) -> Reply {
        self.send(&format!("POST {path}"), &[&format!("Content-Type: {content_type}")], body)
    }
}

impl Reply {
    #[track_caller]
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    #[track_caller]
    fn ok(&self) -> Value {
        assert_eq!(self.status, 200, "{self:?}");
        self.json()
    }

    /// Asserts the error code, the status that it starts with, and a part of the message.
    #[track_caller]
    fn assert_error(&self, code: u32, words: &str) {
        let body = self.json();
        assert_eq!(body["error_code"], code, "{self:?}");
        assert!(code.to_string().starts_with(&self.status.to_string()), "{self:?}");
        assert!(body["message"].as_str().unwrap().contains(words), "{self:?}");
    }
}
