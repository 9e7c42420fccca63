//! `klog txn hanging`: finds transactions that are open in a partition but unknown to their
//! coordinator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use klog::client::{
    ActiveProducer, ClientError, ErrorCode, PatternType, ResourceKind, TransactionFilter,
    TransactionInfo,
};
use klog::internal::records::time::now_ms;
use klog::types::{ProducerId, TopicPartition};

use super::producers::{ProducerRow, finish, select_partitions};
use crate::args::{self, Partitions};
use crate::cmd::topic::TopicSelector;
use crate::command::Subcommand;
use crate::context::Context;
use crate::output::keys::PartitionKey;
use crate::output::report::Report;
use crate::session::Session;

/// The message for when [`has_hidden_ids`] is true.
pub const HIDDEN_IDS: &str = "not authorized to describe all transactional ids";

/// A producer with an open transaction in a partition.
pub type OpenTransaction = (TopicPartition, ActiveProducer);

#[derive(clap::Args)]
struct HangingArgs {
    /// Topic names [default: all]
    topic: Vec<String>,
    /// Treat names as regular expressions
    ///
    /// Each must match a whole name.
    #[arg(short, long)]
    regex: bool,
    /// Only these partitions, e.g. 0,1,5-7
    #[arg(short, long, value_name = "N,…", value_parser = args::partitions)]
    partitions: Option<Partitions>,
    /// Minimum producer idle time [default: 15m]
    ///
    /// This matches the default of the broker's transaction.max.timeout.ms.
    #[arg(long, value_name = "DURATION", default_value = "15m", value_parser = args::duration)]
    longer_than: Duration,
}

pub fn command() -> Subcommand {
    Subcommand::new("hanging", "Find open transactions that no coordinator tracks", run)
        .details(
            "A hanging transaction never completes, and blocks read_committed consumers at its \
             first offset. Abort it with 'klog txn abort -t TOPIC -p PARTITION -o OFFSET'.",
        )
        .examples(&[(
            "klog txn hanging --longer-than 1h",
            "Check only producers that have been idle for over an hour",
        )])
}

fn run(args: HangingArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selector = TopicSelector::new(&args.topic, args.regex)?;
    let session = Session::open(ctx)?;
    session.prefer_current();
    let (tps, missing) = select_partitions(&session, &selector, args.partitions.as_ref())?;

    let mut report = Report::new(out, "hanging");
    let cutoff =
        now_ms().saturating_sub(i64::try_from(args.longer_than.as_millis()).unwrap_or(i64::MAX));
    let mut open: Vec<OpenTransaction> = Vec::new();
    for (tp, producers) in session.block_on(session.client.admin().describe_producers(&tps))? {
        match producers {
            Ok(producers) => open.extend(
                producers
                    .into_iter()
                    .filter(|p| is_idle(p, cutoff))
                    .map(|producer| (tp.clone(), producer)),
            ),
            Err(error) => report.fail(PartitionKey::of(&tp), error),
        }
    }

    let state = CoordinatorState::read(&session, &open)?;
    open.retain(|(tp, producer)| state.owner(tp, producer).is_none());
    let hanging = still_open(&session, open)?;
    if !hanging.is_empty() && has_hidden_ids(&session)? {
        out.warn(format!("{HIDDEN_IDS}: these may be healthy transactions of other users"));
    }
    for (tp, producer) in &hanging {
        report.add(ProducerRow::new(tp, producer));
    }
    finish(report, missing)?;
    if hanging.is_empty() {
        out.info("no hanging transactions");
    }
    Ok(())
}

/// Returns the transactions that are still open. A coordinator also does not know a transaction
/// that it has just completed.
pub fn still_open(
    session: &Session,
    mut open: Vec<OpenTransaction>,
) -> Result<Vec<OpenTransaction>, ClientError> {
    let tps: BTreeSet<TopicPartition> = open.iter().map(|(tp, _)| tp.clone()).collect();
    for (described, now) in
        session.block_on(session.client.admin().describe_producers(&Vec::from_iter(tps)))?
    {
        let now = now?;
        open.retain(|(tp, old)| {
            *tp != described
                || now.iter().any(|new| (new.id, new.open_from) == (old.id, old.open_from))
        });
    }
    Ok(open)
}

/// Returns whether the user may be unable to see some transactional ids.
///
/// ListTransactions silently omits those, but DescribeTransactions returns an error. So this
/// describes an id for each readable ACL, and a random id that no ACL names.
pub fn has_hidden_ids(session: &Session) -> Result<bool, ClientError> {
    let admin = session.client.admin();
    let acls = match session.block_on(admin.describe_acls()) {
        Ok(acls) => acls,
        // Hosted services may not support DescribeAcls.
        Err(error) if !error.is_retriable() => Vec::new(),
        Err(error) => return Err(error),
    };

    let random = format!("{:016x}", fastrand::u64(..));
    let named = acls.into_iter().filter(|acl| acl.kind == ResourceKind::TransactionalId).map(
        |acl| match acl.pattern {
            PatternType::Literal => acl.name,
            PatternType::Prefixed => acl.name + &random,
        },
    );
    let ids: BTreeSet<String> = named.chain([random.clone()]).collect();
    let results = session.block_on(admin.describe_transactions(&Vec::from_iter(ids)))?;
    Ok(results.iter().any(|(_, info)| {
        info.as_ref()
            .is_err_and(|error| error.code() == Some(ErrorCode::TransactionalIdAuthorizationFailed))
    }))
}

fn is_idle(producer: &ActiveProducer, cutoff: i64) -> bool {
    producer.open_from.is_some() && producer.last_written.is_none_or(|last| last.0 <= cutoff)
}

/// The coordinators' view of the producers of open transactions.
pub struct CoordinatorState {
    transactions: BTreeMap<ProducerId, TransactionInfo>,
}

impl CoordinatorState {
    /// Queries every coordinator.
    pub fn read(
        session: &Session,
        open: &[OpenTransaction],
    ) -> Result<CoordinatorState, ClientError> {
        let admin = session.client.admin();
        let producer_ids: BTreeSet<ProducerId> =
            open.iter().map(|(_, producer)| producer.id).collect();
        if producer_ids.is_empty() {
            return Ok(CoordinatorState { transactions: BTreeMap::new() });
        }

        let filter = TransactionFilter {
            producer_ids: producer_ids.into_iter().collect(),
            ..TransactionFilter::default()
        };
        let (listed, mut errors) = session.block_on(admin.list_transactions(&filter))?;
        // A coordinator that did not respond may know the transaction.
        if let Some((_, error)) = errors.pop_first() {
            return Err(error);
        }

        let ids: Vec<String> = listed.into_iter().map(|listing| listing.id).collect();
        let mut transactions = BTreeMap::new();
        for (_, info) in session.block_on(admin.describe_transactions(&ids))? {
            let info = info?;
            if let Some((id, _)) = info.producer {
                transactions.insert(id, info);
            }
        }
        Ok(CoordinatorState { transactions })
    }

    /// Returns the transactional id whose coordinator will complete the producer's transaction in
    /// this partition.
    pub fn owner(&self, tp: &TopicPartition, producer: &ActiveProducer) -> Option<&str> {
        self.transactions
            .get(&producer.id)
            .filter(|info| info.partitions.contains(tp))
            .map(|info| info.id.as_str())
    }
}
