//! Starts a membership with the protocol that `group.protocol` selects.

use std::sync::Arc;

use futures_util::FutureExt as _;
use tokio::task::AbortHandle;

use super::classic::ClassicProtocol;
use super::consumer::ConsumerProtocol;
use super::member::{Member, Subscribed};
use super::run;
use crate::client::consumer::state::Shared;
use crate::client::{Client, GroupProtocol};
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
