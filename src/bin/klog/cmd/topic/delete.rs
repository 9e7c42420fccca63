//! `klog topic delete`.

use clap::ArgMatches;
use klog::client::{ClientError, ErrorCode};
use klog::types::TopicName;
use serde_json::json;

use super::find;
use crate::output::Talk;
use crate::output::report::Report;
use crate::session::Session;

/// Deletes topics after asking.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let session = Session::open_current(matches, talk)?;
    let (found, missing) = find(&session, matches, false)?;
    let names: Vec<TopicName> = found.iter().map(|topic| topic.name.clone()).collect();
    let mut report = Report::new(talk, "topics", &["topic", "result"]);
    let if_exists = matches.get_flag("if-exists");
    let is_internal = names.iter().any(TopicName::is_internal);
    if talk.dry {
        if is_internal {
            talk.note("deleting an internal topic would also delete committed offsets or transaction state");
        }
        for name in &names {
            report.add(vec![name.to_string(), "would be deleted".into()], json!({ "name": name.as_str(), "deleted": false }));
        }
    } else if !names.is_empty() {
        let list = names.iter().map(TopicName::as_str).collect::<Vec<_>>().join(", ");
        let worse = if is_internal { " This also deletes committed offsets or transaction state." } else { "" };
        let topics = names.iter().map(TopicName::as_str).collect();
        session.confirm_about(talk, &format!("Delete {list} and all records?{worse}"), matches.get_flag("yes"), &topics)?;
        for (name, outcome) in session.wait(session.client.admin().delete_topics(&names))? {
            match outcome {
                Ok(()) => report.add(vec![name.to_string(), "deleted".into()], json!({ "name": name.as_str(), "deleted": true })),
                Err(error) if if_exists && is_already_deleted(&error) => add_missing(&mut report, name.as_str()),
                Err(error) => report.fail(json!({ "name": name.as_str() }), error),
            }
        }
    }
    for missing in missing {
        match missing.failure.code == "unknown_topic" {
            true if if_exists => add_missing(&mut report, &missing.name),
            // Who wants it gone does not want to make it.
            true => report.fail(json!({ "name": missing.name }), missing.failure.hint("list topics with 'klog topic list'")),
            false => report.fail(json!({ "name": missing.name }), missing.failure),
        }
    }
    report.finish()
}

/// Whether a DeleteTopics error means that another client deleted the topic after this command found it.
pub(super) fn is_already_deleted(error: &ClientError) -> bool {
    error.code() == Some(ErrorCode::UnknownTopicOrPartition)
}

fn add_missing(report: &mut Report, name: &str) {
    report.add(vec![name.to_owned(), "not there".into()], json!({ "name": name, "deleted": false }));
}
