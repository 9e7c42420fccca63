//! `klog group export`.

use clap::ArgMatches;
use klog::toolkit::groups::fetch_offsets;
use serde_json::json;

use crate::exit::Failure;
use crate::flags::text;
use crate::output::Talk;
use crate::session::Session;

/// Writes what a group committed, in the form that `klog group reset --to file:` and Kafka's own tool read.
pub fn run(matches: &ArgMatches, talk: Talk) -> anyhow::Result<()> {
    let group = text(matches, "group").unwrap_or_default();
    let session = Session::open(matches, talk)?;
    let committed = session.wait(fetch_offsets(&session.client.admin(), group))?;
    if committed.is_empty() {
        let failure = Failure::failed("nothing_committed", format!("group '{group}' has no committed offsets"));
        return Err(failure
            .hint("list groups with 'klog group list'; offsets are hidden for topics that you are not authorized to describe")
            .into());
    }
    if talk.json {
        let offsets = committed.iter().map(|(tp, committed)| {
            json!({ "topic": tp.topic.as_str(), "partition": tp.partition.get(), "offset": committed.offset.get(), "metadata": committed.metadata })
        });
        return Ok(talk.object(&json!({ "group": group, "offsets": offsets.collect::<Vec<_>>() }))?);
    }
    for (tp, committed) in &committed {
        talk.line(format!("{},{},{}", tp.topic, tp.partition, committed.offset))?;
    }
    Ok(())
}
