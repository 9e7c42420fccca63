//! Commands batch or pipeline their requests instead of paying one round trip per topic or group.

use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k08_offset_commit::OffsetCommitRequest;
use klog::internal::protocol::api::k09_offset_fetch::OffsetFetchRequest;
use klog::internal::protocol::api::k19_create_topics::CreateTopicsRequest;
use klog::internal::protocol::api::k32_describe_configs::DescribeConfigsRequest;

use crate::support::cli::{check, ok, ok_words};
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
        ("topic offsets a b", ApiKey::Metadata),
        ("consume a b -e", ApiKey::Metadata),
    ] {
        let was_pipelined = proxy.hold_next(api);
        ok(&proxy.node, &words.split(' ').collect::<Vec<_>>(), b"");
        assert_eq!(was_pipelined.try_recv(), Ok(true), "{words}");
    }
}

#[test]
fn mirror_pipelines_requests_to_source_and_target() {
    let of_source = [ApiKey::DescribeConfigs].map(|api| (true, api));
    let of_target = [ApiKey::DescribeConfigs, ApiKey::OffsetFetch].map(|api| (false, api));
    for (is_source, api) in of_source.into_iter().chain(of_target) {
        let from = ProxiedNode::start();
        let to = ProxiedNode::start();
        for name in ["a", "b"] {
            ok(&from.node, &["produce", name], b"x\ny\n");
            ok(&from.node, &["consume", name, "-g", name, "-o", "start", "-c", "1"], b"");
        }
        let was_pipelined = if is_source { from.hold_next(api) } else { to.hold_next(api) };
        // Without names, one request for all topics would first look for those of other tools.
        ok(&to.node, &["mirror", &from.address, &to.address, "-ta", "-tb", "--groups", ".*"], b"");
        assert_eq!(was_pipelined.try_recv(), Ok(true), "{api:?}");
        check(&to.node, &["consume", "b", "-g", "b", "-e"], "y\n");
    }
}

#[test]
fn requests_for_multiple_topics_are_batched() {
    let proxy = ProxiedNode::start();
    let listed = proxy.record(|it: MetadataRequest| it.topics.map_or(0, |topics| topics.len()));
    let described = proxy.record(|it: DescribeConfigsRequest| it.resources.len());
    ok_words(&proxy.node, "topic create a b", "");
    assert_eq!(listed.try_iter().max(), Some(2));
    ok_words(&proxy.node, "topic describe a b", "");
    assert_eq!(Vec::from_iter(described.try_iter()), [2]);
}

#[test]
fn mirror_batches_new_topics_and_names_no_partitions_to_groups() {
    let from = ProxiedNode::start();
    let to = ProxiedNode::start();
    for name in ["a", "b", "other"] {
        ok_words(&from.node, &format!("produce {name}"), "x\ny\n");
        ok_words(&from.node, &format!("group reset g -t {name} --to 1 -y"), "");
    }
    let named = from.record(|it: OffsetFetchRequest| {
        it.groups.iter().any(|group| group.group_id == "g" && group.topics.is_some())
    });
    let committed = from.record(|it: OffsetCommitRequest| it.topics.len());
    let created =
        to.record(|it: CreateTopicsRequest| (!it.validate_only).then_some(it.topics.len()));

    let mirror = format!("mirror {} {} -t b -t a --groups g", from.address, to.address);
    ok_words(&to.node, &format!("{mirror} --dry-run"), "");
    ok_words(&to.node, &mirror, "");
    assert_eq!(named.try_iter().max(), Some(false));
    assert_eq!(committed.try_iter().next(), Some(2));
    assert_eq!(Vec::from_iter(created.try_iter().flatten()), [2]);
    assert_eq!(ok_words(&to.node, "group export g", ""), "a,0,1\nb,0,1\n");
}
