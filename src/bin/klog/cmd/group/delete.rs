//! `klog group delete`.

use klog::client::{ClientError, ErrorCode, concurrently};
use klog::toolkit::groups::{DEAD, fetch_offsets};
use serde_json::json;

use super::{GroupSelector, unknown};
use crate::args::ConfirmArgs;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::report::OldReport;
use crate::session::Session;

#[derive(clap::Args)]
struct DeleteArgs {
    /// Group IDs
    #[arg(required = true)]
    group: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("delete", "Delete empty groups and their committed offsets", run)
        .examples(&[(
            "klog group delete -r 'test-.*' --dry-run",
            "Show which groups would be deleted",
        )])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "delete")])
}

fn run(args: DeleteArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selector = GroupSelector::new(&args.group, args.regex)?;
    let session = Session::open(ctx)?;
    let (groups, missing) = selector.find(&session)?;
    let mut report = OldReport::new(out, "groups", &["group", "result"]);
    if args.confirm.dry_run {
        for (group, info) in session.block_on(session.client.admin().describe_groups(&groups))? {
            let object = json!({ "group": group });
            match info {
                Ok(info) if info.state == DEAD => report.fail(object, unknown(&group)),
                Ok(info) if info.members_count() != Some(0) => report.fail(
                    object,
                    ClientError::broker(format!("group '{group}'"), ErrorCode::NonEmptyGroup, None),
                ),
                Ok(_) => report.add(
                    vec![group.clone(), "would be deleted".into()],
                    json!({ "group": group, "deleted": false }),
                ),
                Err(error) => report.fail(object, error),
            }
        }
    } else if !groups.is_empty() {
        let yes = args.confirm.yes;
        let admin = session.client.admin();
        let watched = if yes { &[] } else { &groups[..] };
        let committed_offsets = || {
            session.block_on(concurrently(
                watched.iter().map(async |group| fetch_offsets(&admin, group).await.ok()),
            ))
        };
        let before = committed_offsets();
        session
            .confirm(&format!("Delete {} and all committed offsets?", groups.join(", ")), yes)?;
        let mut both = before.into_iter().zip(committed_offsets()).zip(watched);
        if let Some((_, group)) =
            both.find(|((before, now), _)| before.is_some() && now.is_some() && before != now)
        {
            return Err(Failure::outdated(&format!("group '{group}' committed offsets")).into());
        }
        for (group, outcome) in session.block_on(session.client.admin().delete_groups(&groups))? {
            match outcome {
                Ok(()) => report.add(
                    vec![group.clone(), "deleted".into()],
                    json!({ "group": group, "deleted": true }),
                ),
                Err(error) => report.fail(json!({ "group": group }), error),
            }
        }
    }
    for missing in missing {
        report.fail(json!({ "group": missing.name }), missing.failure);
    }
    report.finish()
}
