//! Runs `klog console` in the background.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use super::node::Node;
use super::wait::TEST_TIMEOUT;

/// A `klog console` process.
pub struct Console {
    child: Child,
    address: String,
}

impl Console {
    pub fn start(node: &Node) -> Console {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command
            .args(["-b", node.address(), "console", "--listen", "127.0.0.1:0", "--json"])
            .stdout(Stdio::piped());
        let mut console = Console { child: command.spawn().unwrap(), address: String::new() };
        let line =
            BufReader::new(console.child.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        console.address = line.split('/').nth(2).unwrap().to_owned();
        console
    }

    /// Returns the body of a successful response.
    pub fn get(&self, path: &str) -> String {
        let (status, body) = self.send("GET", path, "");
        assert_eq!(status, 200, "{body}");
        body
    }

    /// Sends a request with a URL-encoded form, and returns the status and body of the response.
    pub fn send(&self, method: &str, path: &str, form: &str) -> (u16, String) {
        let address = &self.address;
        let mut stream = TcpStream::connect(address).unwrap();
        let mut response = String::new();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(
            stream,
            "{method} {path} HTTP/1.0\r\nHost: {address}\r\nOrigin: http://{address}\r\n\
             Content-Type: application/x-www-form-urlencoded\r\nContent-Length: {}\r\n\r\n{form}",
            form.len()
        )
        .unwrap();
        stream.read_to_string(&mut response).unwrap();
        let status = response.split(' ').nth(1).unwrap().parse().unwrap();
        (status, response.split_once("\r\n\r\n").unwrap().1.to_owned())
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
