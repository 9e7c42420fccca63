//! Protects other applications' consumer groups from being used for checkpoints.

use tokio::time::timeout;

use crate::tools::checkpoint::CheckpointOwner;
use crate::tools::offsets::BEST_EFFORT_TIMEOUT;
use crate::tools::{Endpoint, ToolError, ToolErrorKind};
use crate::types::TopicName;

/// Fails if the group has had members, or has offsets for a source topic (`reads`) whose metadata
/// fails `is_own`. `flag` names the option that chose the group. The check is skipped if the
/// coordinator does not respond quickly.
pub fn check_checkpoint_group(
    endpoint: Endpoint<'_>,
    (flag, group): (&str, &str),
    reads: impl Fn(&TopicName) -> bool,
    is_own: impl Fn(&str) -> bool,
) -> Result<(), ToolError> {
    let admin = endpoint.client.admin();
    let groups = [group.to_owned()];
    let (described, positions) = endpoint.wait(async {
        tokio::join!(
            timeout(BEST_EFFORT_TIMEOUT, admin.describe_groups(&groups)),
            timeout(BEST_EFFORT_TIMEOUT, admin.group_offsets(group, None))
        )
    });
    let has_had_members = described
        .iter()
        .flatten()
        .flatten()
        .any(|(_, info)| info.as_ref().is_ok_and(|info| !info.protocol_type.is_empty()));
    let positions = positions.iter().flatten().flatten();
    let mut foreign =
        positions.clone().filter(|(tp, at)| reads(&tp.topic) && !is_own(&at.metadata));

    // A consumer may commit without joining. If the group also has checkpoints, an offset without
    // metadata was set manually.
    let is_of_readers =
        foreign.clone().next().is_some() && !positions.clone().any(|(_, at)| is_own(&at.metadata));
    let has_checkpoints = foreign.any(|(_, at)| CheckpointOwner::of(&at.metadata).is_some());

    let owner = if has_checkpoints && !has_had_members {
        "the copy or mirror"
    } else if has_had_members || is_of_readers {
        "the consumer group"
    } else {
        return Ok(());
    };
    let failure = ToolError::new(
        ToolErrorKind::GroupInUse,
        format!("{flag} {group} would overwrite the committed offsets of {owner} with that name"),
    );
    Err(failure.hint("progress is stored in a consumer group; choose a name that is not in use"))
}
