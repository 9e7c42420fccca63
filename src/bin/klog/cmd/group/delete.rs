//! `klog group delete`.

use klog::client::{ClientError, ErrorCode};
use klog::internal::client::{concurrently, try_concurrently};
use klog::internal::tools::admin::groups::{DEAD, fetch_offsets};
use serde::Serialize;

use super::{GroupSelector, unknown};
use crate::args::ConfirmArgs;
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output::keys::GroupKey;
use crate::output::report::{Report, Row};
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

#[derive(Serialize)]
struct DeleteRow {
    group: String,
    deleted: bool,
}

impl DeleteRow {
    fn planned(group: String) -> Self {
        DeleteRow { group, deleted: false }
    }

    fn deleted(group: String) -> Self {
        DeleteRow { group, deleted: true }
    }
}

impl Row for DeleteRow {
    const HEADERS: &'static [&'static str] = &["group", "result"];

    fn cells(&self) -> Vec<String> {
        let result = if self.deleted { "deleted" } else { "would be deleted" };
        vec![self.group.clone(), result.to_owned()]
    }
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

    let mut report = Report::new(out, "groups");
    if args.confirm.dry_run {
        for (group, info) in session.block_on(session.client.admin().describe_groups(&groups))? {
            let key = GroupKey { group: &group };
            match info {
                Ok(info) if info.state == DEAD => report.fail(key, unknown(&group)),
                Ok(info) if info.members_count() != Some(0) => report.fail(
                    key,
                    ClientError::broker(format!("group '{group}'"), ErrorCode::NonEmptyGroup, None),
                ),
                Ok(_) => report.add(DeleteRow::planned(group)),
                Err(error) => report.fail(key, error),
            }
        }
    } else if !groups.is_empty() {
        let yes = args.confirm.yes;
        let admin = session.client.admin();
        let fetch_committed = || {
            session.block_on(concurrently(
                groups.iter().map(async |group| fetch_offsets(&admin, group).await.ok()),
            ))
        };
        let before = fetch_committed();
        session
            .confirm(&format!("Delete {} and all committed offsets?", groups.join(", ")), yes)?;
        let after = if yes { Vec::new() } else { fetch_committed() };
        let mut both = before.iter().zip(&after).zip(&groups);
        if let Some((_, group)) =
            both.find(|((before, now), _)| before.is_some() && now.is_some() && before != now)
        {
            return Err(Failure::outdated(&format!("group '{group}' committed offsets")).into());
        }

        let deletions = groups.iter().zip(before).map(async |(group, offsets)| {
            let admin = admin.clone().expecting(offsets.unwrap_or_default());
            admin.delete_groups(std::slice::from_ref(group)).await
        });
        for (group, outcome) in session.block_on(try_concurrently(deletions))?.into_iter().flatten()
        {
            match outcome {
                Ok(()) => report.add(DeleteRow::deleted(group)),
                Err(error) => report.fail(GroupKey { group: &group }, error),
            }
        }
    }

    for missing in missing {
        report.fail(GroupKey { group: &missing.name }, missing.failure);
    }
    report.finish()
}
