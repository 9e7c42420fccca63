//! `klog topic create`.

use std::collections::BTreeMap;

use clap::ArgMatches;
use klog::client::{ErrorCode, NewTopic, together};
use klog::types::TopicName;
use serde_json::json;

use crate::cmd::settings::tell_remarks_of;
use crate::exit::Failure;
use crate::flags::{assignment, names, number, setting, texts};
use crate::output::Talk;
use crate::output::report::{Report, or_dash};
use crate::session::Session;

/// Makes each topic; one that cannot be made does not keep the others from it.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let assignment = assignment(matches)?;
    let (partitions, replicas) = (number(matches, "partitions")?, number(matches, "replicas")?);
    if !assignment.is_empty() && (partitions.is_some() || replicas.is_some()) {
        return Err(Failure::usage("--assign already sets the partition count and replication factor; omit -p and -r").into());
    }
    let mut configs = BTreeMap::new();
    for text in texts(matches, "config") {
        let (key, value) = setting(text)?;
        configs.insert(key.to_owned(), value.to_owned());
    }
    let topic =
        |name: &str| NewTopic { name: name.to_owned(), partitions, replicas, assignment: assignment.clone(), configs: configs.clone() };
    let topics: Vec<NewTopic> = names(matches, "topic").into_iter().map(topic).collect();
    let dry = talk.dry;
    let lenient = matches.get_flag("if-not-exists");

    let session = Session::open(matches, talk)?;
    let mut report = Report::new(talk, "topics", &["topic", "partitions", "replicas", "result"]);
    let outcomes = session.wait(session.client.admin().create_topics(&topics, dry))?;
    // The next command shall find them, whichever broker it asks. A broker that is slow to learn of one makes no failure.
    let made = outcomes.iter().filter(|(_, outcome)| outcome.is_ok() && !dry).filter_map(|(name, _)| TopicName::new(name).ok());
    session.wait(together(made.map(async |name| {
        if let Err(error) = session.client.topic_made(&name, 1).await {
            talk.warn(format!("topic '{name}' was created but is not ready yet: {error}"));
        }
    })));
    if let Some((name, _)) = outcomes.iter().find(|(_, outcome)| outcome.is_ok() && !dry) {
        tell_remarks_of(&session, name, talk, configs.iter().map(|(name, value)| (name.as_str(), value.as_str())));
    }
    for (name, outcome) in outcomes {
        match outcome {
            Ok(topic) => {
                let result = if dry { "could be created" } else { "created" };
                let row = vec![name.clone(), or_dash(topic.partitions), or_dash(topic.replicas), result.to_owned()];
                let id = topic.id.map(|id| id.to_string());
                let object = json!({ "name": name, "id": id, "partitions": topic.partitions, "replicas": topic.replicas, "created": !dry });
                report.add(row, object);
            }
            Err(error) if lenient && error.code() == Some(ErrorCode::TopicAlreadyExists) => {
                report.add(vec![name.clone(), "-".into(), "-".into(), "exists".into()], json!({ "name": name, "created": false }));
            }
            Err(error) => report.fail(json!({ "name": name }), error),
        }
    }
    report.finish()
}
