//! `klog topic`: creates, inspects, alters and deletes topics.

mod apply;
mod config;
pub mod copy;
mod count;
mod create;
mod delete;
mod describe;
mod diff;
mod filter;
mod grow;
mod list;
mod maintain;
mod offsets;
mod reassignments;
mod redrive;
pub mod replica_rows;
mod replicas;
pub mod selector;
mod trim;
pub mod wait;

use std::time::Duration;

use klog::internal::records::offset_expr::{OffsetExpr, parse_offset};
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::state_topics;
use klog::types::TopicName;

pub use self::reassignments::Reassignments;
pub use self::replicas::{ChangeKey, parse_brokers};
pub use self::selector::{Missing, TopicSelector, check_patterns, leave_out_spared};
use crate::args::ConfirmArgs;
use crate::command::{Names, Scope, Subcommand};
use crate::error::Failure;
use crate::session::Session;

/// The timeout for requests that only add detail to the output. A missing value is shown as `-`.
pub const DETAILS_TIMEOUT: Duration = Duration::from_secs(2);

pub fn command() -> Subcommand {
    Subcommand::group("topic", "Create, inspect, alter and delete topics")
        .examples(&[
            (
                "klog topic create orders -p 6 -c retention.ms=1h",
                "Create a topic with six partitions and one hour of retention",
            ),
            ("klog topic list", "List topics with record counts and sizes"),
        ])
        .scope(Scope::Brokers)
        .complete("config", Names::Configs(klog::internal::config::Scope::Topic))
        .subcommands([
            create::command(),
            list::command(),
            describe::command(),
            delete::command(),
            config::command(),
            grow::command(),
            replicas::command(),
            trim::command(),
            offsets::command(),
            apply::command(),
            count::command(),
            copy::command(),
            diff::command(),
            redrive::command(),
            wait::command(),
            maintain::compact_command(),
            maintain::expire_command(),
        ])
}

/// Returns a sentence for the confirmation prompt about each of `topics` that holds state. Without
/// a prompt, prints them instead.
fn describe_dependents<'a>(
    session: &Session,
    topics: impl IntoIterator<Item = &'a TopicName>,
    confirm: ConfirmArgs,
) -> String {
    let mut sentences = String::new();
    for text in topics.into_iter().filter_map(state_topics::dependents) {
        if confirm.yes || confirm.dry_run {
            session.out.warn(&text);
        }
        sentences += &format!("{text}. ");
    }
    sentences
}

/// Parses an offset expression that does not depend on a group.
fn parse_position(text: &str) -> Result<OffsetExpr, Failure> {
    match parse_offset(text, now_ms())? {
        OffsetExpr::Stored => {
            Err(Failure::usage("invalid offset 'stored': only groups have committed offsets"))
        }
        position => Ok(position),
    }
}
