//! Schema registries and sample schemas.

use std::net::TcpListener;

use super::node::Node;

pub const SCHEMAS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/schemas");

/// Returns a broker and the URL of its registry.
pub fn node_with_registry() -> (Node, String) {
    let node = Node::start_with(&["--registry-listen", "127.0.0.1:0"]);
    let url = node
        .ready_line()
        .rsplit_once("registry ")
        .unwrap()
        .1
        .trim_end()
        .trim_end_matches(')')
        .to_owned();
    (node, url)
}

/// Returns the URL of a server that closes every connection.
pub fn broken_registry() -> String {
    let broken = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", broken.local_addr().unwrap());
    std::thread::spawn(move || broken.incoming().for_each(drop));
    url
}
