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
        let brought_more = watched.holds(api);
        ok(&watched.node, &words.split(' ').collect::<Vec<_>>(), b"");
        assert_eq!(brought_more.try_recv(), Ok(true), "{words}");
    }
}
