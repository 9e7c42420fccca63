//! `klog topic grow`.

use clap::ArgMatches;
use klog::types::TopicName;
use serde_json::json;

use crate::exit::Failure;
use crate::flags::{assignment, text};
use crate::output::Talk;
use crate::output::report::Report;
use crate::session::Session;

/// Adds partitions.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let topic = TopicName::new(text(matches, "topic").unwrap_or_default()).map_err(klog::client::ClientError::from)?;
    let to = text(matches, "to").unwrap_or_default();
    let assignment = assignment(matches)?;
    let dry = talk.dry;
    let refused = || Failure::usage(format!("invalid partition count '{to}': expected a positive number, N or +N"));
    let digits = to.strip_prefix('+').unwrap_or(to);
    let number: i32 = digits.parse().ok().filter(|number| 0 < *number).ok_or_else(refused)?;

    let session = Session::open_current(matches, talk)?;
    let now = i32::try_from(session.wait(session.client.topic_now(&topic, false))?.partitions.len())?;
    let count = if to.starts_with('+') { now.checked_add(number).ok_or_else(refused)? } else { number };
    session.wait(session.client.admin().create_partitions(&topic, count, &assignment, dry))?;
    // As after `create`: the next command shall find them.
    if !dry && let Err(error) = session.wait(session.client.topic_made(&topic, usize::try_from(count)?)) {
        talk.warn(format!("partitions were added to topic '{topic}' but are not ready yet: {error}"));
    }
    let mut report = Report::new(talk, "topics", &["topic", "before", "after", "result"]);
    let result = if dry { "could grow" } else { "grown" };
    let row = vec![topic.to_string(), now.to_string(), count.to_string(), result.to_owned()];
    report.add(row, json!({ "name": topic.as_str(), "before": now, "partitions": count, "grown": !dry }));
    report.finish()
}
