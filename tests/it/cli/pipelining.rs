//! Commands pipeline their requests instead of paying one round trip per topic or group.

use klog::internal::protocol::api::ApiKey;

use crate::support::cli::{check, ok};
use crate::support::proxy::ProxiedNode;

#[test]
fn requests_for_multiple_resources_are_pipelined() {
    let proxy = ProxiedNode::start();
    for name in ["a", "b"] {
        ok(&proxy.node, &["produce", name, "--txn", name], b"x\n");
        ok(&proxy.node, &["group", "reset", name, "-t", name, "--to", "earliest", "-y"], b"");
    }
    for (words, api) in [
        ("group list", ApiKey::DescribeGroups),
        ("group describe a b", ApiKey::OffsetFetch),
        ("group delete a b -y", ApiKey::DeleteGroups),
        ("txn describe a b", ApiKey::DescribeTransactions),
        ("topic describe a b", ApiKey::DescribeConfigs),
        ("topic offsets a b", ApiKey::Metadata),
        ("consume a b -e", ApiKey::Metadata),
        ("topic create c d", ApiKey::Metadata),
    ] {
        let was_pipelined = proxy.hold_next(api);
        ok(&proxy.node, &words.split(' ').collect::<Vec<_>>(), b"");
        assert_eq!(was_pipelined.try_recv(), Ok(true), "{words}");
    }
}

#[test]
fn mirror_pipelines_requests_to_source_and_target() {
    let of_source = [ApiKey::DescribeConfigs, ApiKey::OffsetCommit].map(|api| (true, api));
    let of_target = [ApiKey::CreateTopics, ApiKey::DescribeConfigs, ApiKey::OffsetFetch]
        .map(|api| (false, api));
    for (is_source, api) in of_source.into_iter().chain(of_target) {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        for name in ["a", "b"] {
            ok(&from.node, &["produce", name], b"x\ny\n");
            ok(&from.node, &["consume", name, "-g", name, "-o", "start", "-c", "1"], b"");
        }
        let was_pipelined = if is_source { from.hold_next(api) } else { to.hold_next(api) };
        ok(&to.node, &["mirror", &from.address, &to.address, "--groups", ".*"], b"");
        assert_eq!(was_pipelined.try_recv(), Ok(true), "{api:?}");
        check(&to.node, &["consume", "b", "-g", "b", "-e"], "y\n");
    }
}
