//! The heartbeat driver, which keeps a consumer in its group.
//!
//! ```text
//! join --> wait --> heartbeat --+
//!  ^        ^-------------------+
//!  +------- recover <--- Interrupt
//! ```
//!
//! [`run`] owns this loop. A [`Protocol`] supplies the requests: `classic.rs` for classic groups,
//! `consumer.rs` for KIP-848 and `share/member.rs` for share groups. The first two hand partitions
//! to the caller through [`member::Member`].

mod assignor;
mod classic;
mod consumer;
mod leave;
mod member;
mod refusal;
mod select;

use std::convert::Infallible;
use std::ops::ControlFlow;
use std::time::Duration;

pub use consumer::CONSUMER_PROTOCOL;
pub(super) use leave::leave;
pub(super) use member::Subscribed;
pub(super) use select::spawn;

use super::rate_limit::RateLimiter;
use crate::client::{ClientError, ErrorCode};
use crate::host;
use crate::types::Uuid;

/// The requests and rules of one group protocol.
pub(super) trait Protocol {
    /// Whether heartbeats are rate-limited like joins, because the coordinator can make them follow
    /// each other without delay.
    const LIMITS_HEARTBEATS: bool = false;

    /// Joins the group, or resumes after an interrupt. Returns the delay before the next heartbeat.
    async fn join(&mut self) -> Result<Duration, Interrupt>;

    /// Sends a heartbeat and acts on the response. Returns the delay before the next one.
    async fn heartbeat(&mut self) -> Result<Duration, Interrupt>;

    /// Prepares the next join, or breaks to stop the driver.
    async fn recover(&mut self, interrupt: Interrupt) -> ControlFlow<()>;
}

/// Why a member cannot continue with its next heartbeat.
#[derive(Debug)]
pub(super) enum Interrupt {
    /// A classic group is rebalancing. The member keeps its id and joins again.
    Rebalance,
    /// The member is no longer in the group, and its partitions are lost.
    Fenced,
    Retriable(ClientError),
    Fatal(ClientError),
}

impl From<ClientError> for Interrupt {
    fn from(error: ClientError) -> Interrupt {
        if error.is_retriable() { Interrupt::Retriable(error) } else { Interrupt::Fatal(error) }
    }
}

/// Runs until the task is aborted or the protocol cannot recover.
pub(super) async fn run(mut protocol: impl Protocol) {
    let mut limiter = RateLimiter::default();
    loop {
        limiter.wait().await;
        let Err(interrupt) = join_and_heartbeat(&mut protocol, &mut limiter).await;
        let flow = protocol.recover(interrupt).await;
        if flow.is_break() {
            return;
        }
    }
}

async fn join_and_heartbeat<P: Protocol>(
    protocol: &mut P,
    limiter: &mut RateLimiter,
) -> Result<Infallible, Interrupt> {
    let mut delay = protocol.join().await?;
    loop {
        if !delay.is_zero() {
            tokio::time::sleep(delay).await;
        }
        if P::LIMITS_HEARTBEATS {
            limiter.wait().await;
        }
        delay = protocol.heartbeat().await?;
    }
}

/// Returns a new member id. In consumer and share groups, the client generates it (KIP-1082).
pub(super) fn random_member_id() -> String {
    let mut random = [0; 16];
    host::random::fill(&mut random);
    Uuid::from_bytes(random).to_string()
}

/// Returns whether a ConsumerGroupHeartbeat or ShareGroupHeartbeat error means that a member that
/// had joined was removed.
pub(super) fn is_fenced(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch | ErrorCode::GroupIdNotFound
    )
}
