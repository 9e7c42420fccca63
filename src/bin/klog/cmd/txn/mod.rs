//! `klog txn`: inspects and aborts transactions.

mod abort;
mod describe;
pub(super) mod hanging;
mod list;
mod producers;

use crate::command::{Resource, Scope, Subcommand};

pub fn command() -> Subcommand {
    Subcommand::group("txn", "Inspect and abort transactions")
        .examples(&[
            (
                "klog txn list --state Ongoing --longer-than 1m",
                "List transactions that have been open for more than a minute",
            ),
            ("klog txn hanging", "Find hanging transactions"),
        ])
        .acls(&[(Resource::Topic, "read"), (Resource::Txn, "describe")])
        .scope(Scope::Brokers)
        .subcommands([
            list::command(),
            describe::command(),
            producers::command(),
            hanging::command(),
            abort::command(),
        ])
}
