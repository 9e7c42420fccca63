//! Keeps the names of earlier releases compiling.

use super::{BrokerRef, Leases};
use crate::types::Tick;

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    BrokerRef as BrokerLife, ConfigUpdate as Change, ControllerError as Refusal,
    CredentialError as CredentialRefusal, DecisionContext as Rules, IsrChangeResult as IsrAnswer,
    LogCondition as Logs, NewPartitions as MorePartitions, PartitionsAdded as Grown,
    RequestAttempt as Sending, SilentBroker as Silent,
};

impl Leases {
    #[doc(hidden)]
    #[deprecated = "use `renew`"]
    pub fn heard(&mut self, now: Tick, broker_ref: BrokerRef) {
        self.renew(now, broker_ref)
    }
}
