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
mod plan;
mod produce;
mod profile;
mod quota;
mod rest;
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

/// Adds the subcommands to `root`, in the order of the help.
pub fn add_all(root: Subcommand) -> Subcommand {
    root.section("Get started", [produce::command(), consume::command(), cluster::command()])
        .section(
            "Look and measure",
            [browse::command(), top::command(), console::command(), bench::command()],
        )
        .section(
            "Administer",
            [
                topic::command(),
                group::command(),
                txn::command(),
                schema::command(),
                config::command(),
                user::command(),
                quota::command(),
                acl::command(),
                apply::export::command(),
                apply::command(),
            ],
        )
        .section(
            "Run brokers and keep data safe",
            [
                serve::command(),
                rest::command(),
                mirror::command(),
                backup::command(),
                restore::command(),
                log::command(),
            ],
        )
        .section("Set up", [profile::command()])
}
