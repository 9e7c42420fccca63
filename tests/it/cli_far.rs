//! Verbs against a cluster that is far away: many things cost no round trip each.

use klog::wire::api::ApiKey;

use crate::between::Watched;
use crate::cli_records::ok;

#[test]
fn the_second_of_two_things_is_asked_about_before_the_first_is_answered() {
    let watched = Watched::start();
    for name in ["a", "b"] {
        ok(&watched.node, &["produce", name, "--txn", name], b"x\n");
        ok(&watched.node, &["group", "reset", name, "-t", name, "--to", "earliest", "-y"], b"");
    }
    // Each verb begins with one request for the brokers.
    for (words, before, api) in [
        ("group list", None, ApiKey::DescribeGroups),
        ("group describe a b", None, ApiKey::OffsetFetch),
        ("group delete a b -y", None, ApiKey::DeleteGroups),
        ("txn describe a b", None, ApiKey::DescribeTransactions),
        ("topic describe a b", None, ApiKey::DescribeConfigs),
        ("topic offsets a b", Some(ApiKey::Metadata), ApiKey::Metadata),
        ("consume a b -e", Some(ApiKey::Metadata), ApiKey::Metadata),
        ("topic create c d", Some(ApiKey::CreateTopics), ApiKey::Metadata),
    ] {
        before.into_iter().for_each(|api| watched.before(api, |_, _| ()));
        let brought_more = watched.holds(api);
        ok(&watched.node, &words.split(' ').collect::<Vec<_>>(), b"");
        assert_eq!(brought_more.try_recv(), Ok(true), "{words}");
    }
}
