//! `klog group kick`: removes members from a group.

use klog::client::{Admin, GroupKind, GroupMember};
use klog::internal::tools::admin::groups::DEAD;
use serde::Serialize;

use super::unknown;
use crate::args::{self, ConfirmArgs};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::report::{Report, Row, count_of, or_dash};
use crate::session::Session;

#[derive(clap::Args)]
struct KickArgs {
    /// Group ID
    group: String,
    /// Member IDs, group instance IDs or client IDs
    member: Vec<String>,
    /// Remove all members
    #[arg(long)]
    all: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct MemberKey<'a> {
    group: &'a str,
    member: &'a str,
    /// Absent for a name that matches no member.
    #[serde(skip_serializing_if = "Option::is_none")]
    client_id: Option<&'a str>,
}

impl<'a> MemberKey<'a> {
    fn of(group: &'a str, member: &'a GroupMember) -> Self {
        MemberKey { group, member: &member.id, client_id: Some(&member.client_id) }
    }
}

#[derive(Serialize)]
struct KickRow<'a> {
    #[serde(flatten)]
    key: MemberKey<'a>,
    #[serde(skip)]
    result: &'static str,
}

impl<'a> KickRow<'a> {
    fn planned(key: MemberKey<'a>) -> Self {
        KickRow { key, result: "would be put out" }
    }

    fn removed(key: MemberKey<'a>) -> Self {
        KickRow { key, result: "put out" }
    }
}

impl Row for KickRow<'_> {
    const HEADERS: &'static [&'static str] = &["group", "member", "client", "result"];

    fn cells(&self) -> Vec<String> {
        vec![
            self.key.group.to_owned(),
            self.key.member.to_owned(),
            or_dash(self.key.client_id),
            self.result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("kick", "Remove members from a group and trigger a rebalance", run)
        .details("A member that is still running will rejoin.")
        .examples(&[("klog group kick billing --all -y", "Force all members to rejoin")])
        .acls(&[(Resource::Topic, "read"), (Resource::Group, "read")])
}

fn run(args: KickArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let group = args.group.as_str();
    let names = args::unique(&args.member);
    if names.is_empty() != args.all {
        return Err(Failure::usage("specify either members or --all").into());
    }

    let session = Session::open(ctx)?;
    let admin = session.client.admin();
    let mut members = describe_members(&session, &admin, group)?;

    let mut report = Report::new(out, "members");
    for name in names.iter().filter(|name| !members.iter().any(|member| has_name(member, name))) {
        let failure =
            Failure::failed(Code::UnknownMember, format!("group '{group}' has no member '{name}'"));
        report.fail(
            MemberKey { group, member: name, client_id: None },
            failure
                .hint(format!("to list members, run: klog group describe {}", shell_quote(group))),
        );
    }
    members.retain(|member| names.is_empty() || names.iter().any(|name| has_name(member, name)));

    if args.confirm.dry_run {
        for member in &members {
            report.add(KickRow::planned(MemberKey::of(group, member)));
        }
    } else if !members.is_empty() {
        session.confirm(
            &format!("Remove {} from group '{group}'?", count_of(members.len() as u64, "member")),
            args.confirm.yes,
        )?;
        let outcomes = session.block_on(admin.remove_members(
            group,
            &members,
            "removed by klog group kick",
        ))?;
        for (member, (_, outcome)) in members.iter().zip(outcomes) {
            match outcome {
                Ok(()) => report.add(KickRow::removed(MemberKey::of(group, member))),
                Err(error) => report.fail(MemberKey::of(group, member), error),
            }
        }
    }
    report.finish()
}

/// Returns the members of a group. Fails if it does not exist, or its members cannot be removed.
fn describe_members(
    session: &Session,
    admin: &Admin,
    group: &str,
) -> anyhow::Result<Vec<GroupMember>> {
    let mut members = Vec::new();
    for (_, info) in session.block_on(admin.describe_groups(&[group.to_owned()]))? {
        let info = info?;
        if info.state == DEAD {
            return Err(unknown(group).into());
        }
        if info.members_count().is_none()
            || (info.kind == GroupKind::Share && !info.members.is_empty())
        {
            let message =
                format!("cannot remove members: group '{group}' is a {} group", info.kind.as_str());
            return Err(Failure::failed(Code::GroupType, message)
                .hint("stop the application instead")
                .into());
        }
        members.extend(info.members);
    }
    Ok(members)
}

/// Returns whether `name` is the member id, client id or group instance id of `member`.
fn has_name(member: &GroupMember, name: &str) -> bool {
    member.id == name || member.client_id == name || member.instance_id.as_deref() == Some(name)
}
