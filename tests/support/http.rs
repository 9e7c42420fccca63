//! Sends requests to the HTTP endpoints of a node.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::node::Node;
use super::wait::TEST_TIMEOUT;

/// Sends a GET request. Returns the status and the body.
pub fn get(address: &str, path: &str) -> (u16, String) {
    send_request(address, &format!("GET {path} HTTP/1.1\r\nHost: {address}\r\nAccept: */*\r\n\r\n"))
}

pub fn send_request(address: &str, request: &str) -> (u16, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    stream.write_all(request.as_bytes()).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

/// The HTTP address of a node that was started with `--http`.
pub fn http_address(node: &Node) -> String {
    node.ready_line()
        .split("metrics http://")
        .nth(1)
        .and_then(|rest| rest.split('/').next())
        .unwrap()
        .to_owned()
}
