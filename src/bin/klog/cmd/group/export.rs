//! `klog group export`: prints committed offsets as the CSV that `klog group reset --to file:` and
//! Kafka's tool read.

use klog::internal::tools::admin::groups::fetch_offsets;
use serde::Serialize;

use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::output::keys::PartitionKey;
use crate::session::Session;

#[derive(clap::Args)]
struct ExportArgs {
    /// Group ID
    group: String,
}

#[derive(Serialize)]
struct Export<'a> {
    group: &'a str,
    offsets: Vec<ExportedOffset<'a>>,
}

#[derive(Serialize)]
struct ExportedOffset<'a> {
    #[serde(flatten)]
    tp: PartitionKey,
    offset: i64,
    metadata: &'a str,
}

pub fn command() -> Subcommand {
    Subcommand::new("export", "Print committed offsets as CSV (topic,partition,offset)", run)
        .examples(&[(
            "klog group export billing > billing.csv",
            "Save offsets; restore them with 'klog group reset billing --to file:billing.csv'",
        )])
        .acls(&[(Resource::Topic, "describe"), (Resource::Group, "describe")])
}

fn run(args: ExportArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let group = args.group.as_str();
    let session = Session::open(ctx)?;
    let committed = session.block_on(fetch_offsets(&session.client.admin(), group))?;
    if committed.is_empty() {
        let failure =
            super::no_offsets(&session, group, format!("group '{group}' has no committed offsets"));
        return Err(failure
            .hint(
                "list groups with 'klog group list'; offsets are hidden for topics that you are \
                 not authorized to describe",
            )
            .into());
    }

    if out.json {
        let offsets = committed.iter().map(|(tp, committed)| ExportedOffset {
            tp: PartitionKey::of(tp),
            offset: committed.offset.get(),
            metadata: &committed.metadata,
        });
        return Ok(out.print_json(&Export { group, offsets: offsets.collect() })?);
    }
    for (tp, committed) in &committed {
        out.line(format!("{},{},{}", tp.topic, tp.partition, committed.offset))?;
    }
    Ok(())
}
