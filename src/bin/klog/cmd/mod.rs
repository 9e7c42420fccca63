//! The subcommands. Each file or directory has the `Args` struct, the declaration and the
//! implementation of one.

mod acl;
mod apply;
mod backup;
mod bad_records;
mod bench;
mod browse;
mod cluster;
mod config;
mod config_entry;
mod console;
mod consume;
mod group;
mod https;
mod listen;
mod log;
mod mirror;
mod pipeline;
mod produce;
mod profile;
mod quota;
mod restore;
mod schema;
mod screen;
mod serializer;
mod serve;
mod service;
mod top;
mod topic;
mod txn;
mod user;

use crate::command::Subcommand;

/// Returns the subcommands in the order of the help.
pub fn all() -> Vec<Subcommand> {
    vec![
        serve::command(),
        produce::command(),
        consume::command(),
        browse::command(),
        topic::command(),
        group::command(),
        txn::command(),
        schema::command(),
        cluster::command(),
        top::command(),
        console::command(),
        config::command(),
        user::command(),
        quota::command(),
        acl::command(),
        apply::export::command(),
        apply::command(),
        mirror::command(),
        backup::command(),
        restore::command(),
        bench::command(),
        log::command(),
        profile::command(),
    ]
}
