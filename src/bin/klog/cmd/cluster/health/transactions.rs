//! Looks for hanging transactions, which block `read_committed` consumers for ever.

use std::collections::BTreeMap;

use klog::client::{ClientError, Isolation, OffsetSpec};
use klog::types::{Offset, TopicPartition};

use super::{BROKER_TIMEOUT, is_deleted};
use crate::cmd::txn::hanging::{CoordinatorState, HIDDEN_IDS, has_hidden_ids, still_open};
use crate::session::Session;

pub enum Transactions {
    /// The partition and the first offset of each hanging transaction.
    Hanging(Vec<(TopicPartition, Offset)>),
    /// The brokers cannot describe producers or transactions.
    Unsupported,
    Unknown(String),
}

impl Transactions {
    /// Checks these partitions, whose leaders must be up.
    pub fn fetch(session: &Session, tps: &[TopicPartition]) -> Transactions {
        match find_hanging(session, tps) {
            Ok(found) => found,
            Err(error) if error.is_unsupported() => Transactions::Unsupported,
            Err(error) => Transactions::Unknown(error.to_string()),
        }
    }
}

fn find_hanging(session: &Session, tps: &[TopicPartition]) -> Result<Transactions, ClientError> {
    // Describing producers needs the right to read, and its response can be large. In this order,
    // a partition that is written to meanwhile does not appear to have an open transaction.
    let ends = latest_offsets(session, tps, Isolation::ReadUncommitted)?;
    let mut blocked = latest_offsets(session, tps, Isolation::ReadCommitted)?;
    blocked.retain(|tp, stable| ends.get(tp).is_some_and(|end| *stable < *end));
    if blocked.is_empty() {
        return Ok(Transactions::Hanging(Vec::new()));
    }

    let admin = session.client.admin().within(BROKER_TIMEOUT);
    let blocked: Vec<TopicPartition> = blocked.into_keys().collect();
    let mut open = Vec::new();
    for (tp, producers) in session.block_on(admin.describe_producers(&blocked))? {
        let in_transaction = producers?.into_iter().filter(|it| it.open_from.is_some());
        open.extend(in_transaction.map(|producer| (tp.clone(), producer)));
    }

    let coordinators = CoordinatorState::read(session, &open)?;
    open.retain(|(tp, producer)| coordinators.owner(tp, producer).is_none());
    let hanging = still_open(session, open)?;
    if !hanging.is_empty() && has_hidden_ids(session)? {
        return Ok(Transactions::Unknown(HIDDEN_IDS.to_owned()));
    }
    let starts = hanging.into_iter().filter_map(|(tp, producer)| Some((tp, producer.open_from?)));
    Ok(Transactions::Hanging(starts.collect()))
}

fn latest_offsets(
    session: &Session,
    tps: &[TopicPartition],
    isolation: Isolation,
) -> Result<BTreeMap<TopicPartition, Option<Offset>>, ClientError> {
    let requested: Vec<_> = tps.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let admin = session.client.admin().within(BROKER_TIMEOUT);
    let mut offsets = BTreeMap::new();
    for (tp, listed) in session.block_on(admin.list_offsets(&requested, isolation))? {
        match listed {
            Ok(listed) => _ = offsets.insert(tp, listed.offset),
            Err(error) if error.code().is_some_and(is_deleted) => (),
            Err(error) => return Err(error),
        }
    }
    Ok(offsets)
}
