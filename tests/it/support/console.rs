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
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let mut response = String::new();
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        write!(stream, "GET {path} HTTP/1.0\r\nHost: {}\r\n\r\n", self.address).unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.starts_with("HTTP/1.0 200"), "{response}");
        response.split_once("\r\n\r\n").unwrap().1.to_owned()
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
