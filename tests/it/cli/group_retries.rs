//! The retry of a change to a group does not undo what a consumer has committed meanwhile.

use std::io::{Read, Write};
use std::net::TcpStream;

use klog::internal::protocol::api::ApiKey;

use crate::support::Node;
use crate::support::cli::{lines, ok_words, run_words};
use crate::support::member::commit;
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;

/// Creates the topic `t` with 1,000 records, and the group `g` at `offset`.
fn prepare(node: &Node, offset: u32) {
    ok_words(node, "produce t", &lines(1..=1000));
    ok_words(node, &format!("group reset g -t t --to {offset} -y"), "");
}

/// Lets the node execute the next `api` request and then a commit of offset 1,000, and closes the
/// connection without a response.
fn commit_before_the_retry(proxy: &ProxiedNode, api: ApiKey) {
    let address = proxy.node.address().to_owned();
    proxy.before(api, move |request, _| {
        let mut broker = TcpStream::connect(&address).unwrap();
        broker.write_all(&u32::try_from(request.len()).unwrap().to_be_bytes()).unwrap();
        broker.write_all(request).unwrap();
        broker.read_exact(&mut [0; 4]).unwrap();
        commit(&mut RawConnection::connect(&address).unwrap(), "g", "t", 1000);
        request.clear();
    });
}

#[test]
fn retry_is_sent_only_if_nobody_has_committed() {
    for (api, words, result) in [
        (ApiKey::OffsetCommit, "group reset g --to 100 -y", Some("t,0,100\n")),
        (ApiKey::DeleteGroups, "group delete g -y", None),
        (ApiKey::OffsetDelete, "group forget g t -y", None),
    ] {
        let proxy = ProxiedNode::start();
        prepare(&proxy.node, 500);
        commit_before_the_retry(&proxy, api);
        run_words(&proxy.node, words, "").assert_failure(1, &["committed an offset in t-0"]);
        assert_eq!(ok_words(&proxy.node, "group export g", ""), "t,0,1000\n", "{words}");

        // This time the first request never arrives.
        proxy.before(api, |request, _| request.clear());
        ok_words(&proxy.node, words, "");
        assert!(proxy.all_hooks_ran());
        assert_eq!(run_words(&proxy.node, "group export g", "").stdout, result.unwrap_or_default());
    }
}

#[test]
fn retried_commit_of_a_mirror_does_not_move_a_group_back() {
    let from = Node::start();
    let to = ProxiedNode::start();
    prepare(&from, 100);
    commit_before_the_retry(&to, ApiKey::OffsetCommit);
    ok_words(&from, &format!("mirror {} {} --groups g", from.address(), to.address), "");
    assert!(to.all_hooks_ran());
    assert_eq!(ok_words(&to.node, "group export g", ""), "t,0,1000\n");
}

#[test]
fn reset_past_the_end_does_not_skip_records() {
    let node = Node::start();
    prepare(&node, 500);
    run_words(&node, "group reset g --to 1704067200000 -y", "").assert_failure(1, &["--to latest"]);
    assert_eq!(ok_words(&node, "group export g", ""), "t,0,500\n");
}
