//! Runs `klog console` in the background.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use super::node::Node;
use super::wait::TEST_TIMEOUT;

/// A `klog console` process.
pub struct Console {
    child: Child,
    pub address: String,
}

impl Console {
    pub fn start(node: &Node) -> Console {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["-b", node.address(), "console", "--listen", "127.0.0.1:0"]);
        Console::spawn(command)
    }

    /// Runs a `klog console` command, and waits until it listens.
    pub fn spawn(mut command: Command) -> Console {
        command.arg("--json").stdout(Stdio::piped());
        let mut console = Console { child: command.spawn().unwrap(), address: String::new() };
        let line =
            BufReader::new(console.child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let ready: serde_json::Value = serde_json::from_str(&line).unwrap();
        console.address = ready["address"].as_str().unwrap().to_owned();
        console
    }

    /// Returns whether a process of the console, such as that of an expression, is running.
    pub fn has_child(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id()));
        let mut lists =
            threads.into_iter().flatten().flatten().map(|it| it.path().join("children"));
        lists.any(|path| std::fs::read(path).is_ok_and(|pids| !pids.is_empty()))
    }

    /// Returns the body of a successful response.
    pub fn get(&self, path: &str) -> String {
        let (status, body) = self.send("GET", path, "");
        assert_eq!(status, 200, "{body}");
        body
    }

    /// Sends a request with a URL-encoded form, and returns the status and body of the response.
    pub fn send(&self, method: &str, path: &str, form: &str) -> (u16, String) {
        let (status, response) = self.exchange(method, path, "", form);
        (status, response.split_once("\r\n\r\n").unwrap().1.to_owned())
    }

    /// Like [`Console::open`], but returns the status and the whole response.
    pub fn exchange(&self, method: &str, path: &str, header: &str, form: &str) -> (u16, String) {
        let mut response = String::new();
        self.open(method, path, header, form).read_to_string(&mut response).unwrap();
        (response.split(' ').nth(1).unwrap().parse().unwrap(), response)
    }

    /// Sends a request with one more header, unless that is empty.
    pub fn open(&self, method: &str, path: &str, header: &str, form: &str) -> TcpStream {
        let address = &self.address;
        let header = if header.is_empty() { String::new() } else { format!("{header}\r\n") };
        let mut stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {address}\r\nOrigin: http://{address}\r\n{header}\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{form}",
            form.len()
        );
        stream.write_all(request.as_bytes()).unwrap();
        stream
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
