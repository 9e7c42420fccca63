//! The group in which a mirror or a copy keeps its positions. Owns whether it is somebody else's; must never commit.

use klog::types::TopicName;
use tokio::time::timeout;

use super::note::Keeper;
use crate::cmd::place::ASIDE_MAX;
use crate::exit::Failure;
use crate::session::Session;

/// Fails where a group that is to hold a copy's positions has had members, or has positions in topics that it `reads` whose notes are not its own:
/// each would go on where the other is. Where its coordinator does not say it soon, the copy meets that by itself.
pub fn refuse_group_of_others(
    session: &Session,
    (flag, group): (&str, &str),
    reads: impl Fn(&TopicName) -> bool,
    is_own: impl Fn(&str) -> bool,
) -> Result<(), Failure> {
    let (admin, groups) = (session.client.admin(), [group.to_owned()]);
    let (described, positions) = session.wait(async {
        tokio::join!(timeout(ASIDE_MAX, admin.describe_groups(&groups)), timeout(ASIDE_MAX, admin.group_offsets(group, None)))
    });
    let has_had_members =
        described.iter().flatten().flatten().any(|(_, info)| info.as_ref().is_ok_and(|info| !info.protocol_type.is_empty()));
    let positions = positions.iter().flatten().flatten();
    let mut foreign = positions.clone().filter(|(tp, at)| reads(&tp.topic) && !is_own(&at.metadata));
    // Not every reader joins its group. Beside the copy's own, a position without a note was set by hand.
    let is_of_readers = foreign.clone().next().is_some() && !positions.clone().any(|(_, at)| is_own(&at.metadata));
    let whose = match foreign.any(|(_, at)| Keeper::of(&at.metadata).is_some()) {
        true if !has_had_members => "the copy or mirror",
        _ if has_had_members || is_of_readers => "the consumer group",
        _ => return Ok(()),
    };
    let failure =
        Failure::failed("group_in_use", format!("{flag} {group} would overwrite the committed offsets of {whose} with that name"));
    Err(failure.hint("progress is stored in a consumer group; choose a name that is not in use"))
}
