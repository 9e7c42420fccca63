//! Starts and ends a membership with the protocol that `group.protocol` selects.

use std::sync::Arc;

use futures_util::FutureExt as _;
use tokio::task::AbortHandle;

use super::classic::{self, ClassicProtocol};
use super::consumer::{self, ConsumerProtocol};
use super::member::{Member, Subscribed};
use super::run;
use crate::client::consumer::state::Shared;
use crate::client::{Client, ClientError, GroupProtocol};
use crate::host;

/// Starts the heartbeat driver with the protocol that `group.protocol` selects.
pub(in crate::client::consumer) fn spawn(
    client: Client,
    shared: Arc<Shared>,
    group: String,
    subscribed: Subscribed,
) -> AbortHandle {
    let member = Member::new(client, shared, group, subscribed);
    let driver = match member.shared.config.group_protocol {
        GroupProtocol::Classic => run(ClassicProtocol::new(member)).boxed(),
        GroupProtocol::Consumer => run(ConsumerProtocol::new(member)).boxed(),
    };
    host::spawn(driver).abort_handle()
}

/// Leaves the group under the last published identity, if there is one. Only the classic protocol
/// sends `reason`.
pub(in crate::client::consumer) async fn leave(
    client: &Client,
    shared: &Shared,
    group: &str,
    reason: &str,
) -> Result<(), ClientError> {
    let membership = shared.membership();
    if membership.member_id.is_empty() {
        return Ok(());
    }
    match shared.config.group_protocol {
        GroupProtocol::Classic => classic::leave(client, group, membership, reason).await,
        GroupProtocol::Consumer => consumer::leave(client, group, membership).await,
    }
}
