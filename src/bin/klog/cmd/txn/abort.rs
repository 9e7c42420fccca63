//! `klog txn abort`: aborts open transactions by transactional id, or a hanging one by its first
//! offset.

use klog::client::{ActiveProducer, Admin, ClientError, TransactionInfo};
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};
use serde::Serialize;

use super::hanging::{CoordinatorState, HIDDEN_IDS, has_hidden_ids, still_open};
use crate::args::{self, ConfirmArgs};
use crate::command::{Resource, Subcommand};
use crate::context::Context;
use crate::error::hints::ASK_ADMIN;
use crate::error::hints::shell_quote;
use crate::error::{Code, Failure};
use crate::output::keys::{PartitionKey, TransactionKey};
use crate::output::report::{Report, Row};
use crate::session::Session;

#[derive(clap::Args)]
struct AbortArgs {
    /// Transactional IDs
    id: Vec<String>,
    /// Topic of the hanging transaction
    #[arg(short, long)]
    topic: Option<String>,
    /// Partition of the hanging transaction
    #[arg(short, long, value_name = "N")]
    partition: Option<i32>,
    /// First offset of the hanging transaction
    #[arg(short, long, value_name = "N")]
    offset: Option<i64>,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

#[derive(Serialize)]
struct AbortRow {
    transactional_id: String,
    aborted: bool,
    /// The state before the command.
    found: String,
    #[serde(skip)]
    result: &'static str,
}

impl AbortRow {
    fn planned(open: &TransactionInfo) -> Self {
        AbortRow { aborted: false, result: "would be aborted", ..AbortRow::finished(open) }
    }

    /// The result for a transaction that was found in this state. An open one has been aborted.
    fn finished(found: &TransactionInfo) -> Self {
        let result = match found.state.as_str() {
            _ if found.is_open() => "aborted",
            _ if found.is_ended() => "nothing was open",
            "PrepareCommit" => "is being committed",
            _ => "is being aborted",
        };
        AbortRow {
            transactional_id: found.id.clone(),
            aborted: found.is_open(),
            found: found.state.clone(),
            result,
        }
    }
}

impl Row for AbortRow {
    const HEADERS: &'static [&'static str] = &["transactional id", "result"];

    fn cells(&self) -> Vec<String> {
        vec![self.transactional_id.clone(), self.result.to_owned()]
    }
}

#[derive(Serialize)]
struct HangingRow {
    #[serde(flatten)]
    tp: PartitionKey,
    producer_id: i64,
    open_from: i64,
    aborted: bool,
}

impl HangingRow {
    fn planned(tp: &TopicPartition, producer: &ActiveProducer, open_from: Offset) -> Self {
        HangingRow {
            tp: PartitionKey::of(tp),
            producer_id: producer.id.get(),
            open_from: open_from.get(),
            aborted: false,
        }
    }

    fn aborted(tp: &TopicPartition, producer: &ActiveProducer, open_from: Offset) -> Self {
        HangingRow { aborted: true, ..HangingRow::planned(tp, producer, open_from) }
    }
}

impl Row for HangingRow {
    const HEADERS: &'static [&'static str] =
        &["topic", "partition", "producer", "open from", "result"];

    fn cells(&self) -> Vec<String> {
        let result = if self.aborted { "aborted" } else { "would be aborted" };
        vec![
            self.tp.topic.clone(),
            self.tp.partition.to_string(),
            self.producer_id.to_string(),
            self.open_from.to_string(),
            result.to_owned(),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("abort", "Abort open transactions", run)
        .details(
            "Given transactional IDs, the coordinator aborts their open transactions and fences \
             their producers. Given -t, -p and -o, the command aborts the hanging transaction \
             that starts at that offset.",
        )
        .examples(&[
            ("klog txn abort billing-7", "Abort the open transaction of a transactional ID"),
            (
                "klog txn abort -t orders -p 3 -o 1200",
                "Abort a transaction reported by 'klog txn hanging'",
            ),
        ])
        .acls(&[(Resource::Topic, "read"), (Resource::Txn, "write"), (Resource::Cluster, "alter")])
}

fn run(args: AbortArgs, ctx: &Context) -> anyhow::Result<()> {
    let ids: Vec<String> = args::unique(&args.id).into_iter().map(str::to_owned).collect();
    match (ids.is_empty(), (args.topic.as_deref(), args.partition, args.offset)) {
        (false, (None, None, None)) => abort_ids(&ids, args.confirm, ctx),
        (true, (Some(topic), Some(partition), Some(offset))) => {
            let invalid = || {
                Failure::usage(format!(
                    "invalid -p {partition} -o {offset}: both must be 0 or greater"
                ))
            };
            let topic = TopicName::new(topic).map_err(ClientError::from)?;
            let tp = TopicPartition {
                topic,
                partition: PartitionIndex::new(partition).ok_or_else(invalid)?,
            };
            abort_hanging(&tp, Offset::new(offset).ok_or_else(invalid)?, args.confirm, ctx)
        }
        (_, _) => Err(Failure::usage(
            "specify either transactional ids, or a hanging transaction with -t, -p and -o",
        )
        .hint("find them with 'klog txn list' or 'klog txn hanging'")
        .into()),
    }
}

fn abort_ids(ids: &[String], flags: ConfirmArgs, ctx: &Context) -> anyhow::Result<()> {
    // A former coordinator would not know about newer transactions.
    let session = Session::open_current(ctx)?;
    let admin = session.client.admin();
    let mut report = Report::new(ctx.out, "transactions");
    let mut open = Vec::new();
    for (id, info) in session.block_on(admin.describe_transactions(ids))? {
        match info {
            Ok(info) if info.is_open() => open.push(info),
            Ok(info) => report.add(AbortRow::finished(&info)),
            Err(error) => report.fail(TransactionKey { transactional_id: &id }, error),
        }
    }

    if flags.dry_run {
        for info in &open {
            report.add(AbortRow::planned(info));
        }
    } else if !open.is_empty() {
        let names = open.iter().map(|info| info.id.as_str()).collect::<Vec<_>>().join(", ");
        let yes = flags.yes;
        session.confirm(
            &format!("Abort the open transactions of {names} and fence their producers?"),
            yes,
        )?;
        for info in &open {
            match abort(&session, info, yes) {
                Ok(found) => report.add(AbortRow::finished(&found)),
                Err(error) => report.fail(TransactionKey { transactional_id: &info.id }, error),
            }
        }
    }
    report.finish()
}

/// Aborts the open transaction of an id, and returns the state that it was in. Unless `any` is set,
/// fails if that is not the `confirmed` transaction.
fn abort(
    session: &Session,
    confirmed: &TransactionInfo,
    any: bool,
) -> anyhow::Result<TransactionInfo> {
    let admin = session.client.admin();
    // Check again, because the prompt and earlier ids took time. A producer that has committed
    // since then would be fenced silently.
    let now = session.block_on(admin.describe_transaction(&confirmed.id))?;
    if !any
        && (!now.is_open()
            || (now.producer, now.started) != (confirmed.producer, confirmed.started))
    {
        return Err(already_ended(&format!("the transaction of '{}'", confirmed.id))
            .hint("use -y to abort whichever transaction is open")
            .into());
    }
    if now.is_open() {
        session.block_on(admin.fence_producer(&confirmed.id))?;
    }
    Ok(now)
}

fn already_ended(transaction: &str) -> Failure {
    Failure::failed(
        Code::UnknownTransaction,
        format!("{transaction} has already ended and may have committed; nothing was aborted"),
    )
}

fn abort_hanging(
    tp: &TopicPartition,
    offset: Offset,
    flags: ConfirmArgs,
    ctx: &Context,
) -> anyhow::Result<()> {
    // A former coordinator would make a healthy transaction look hanging.
    let session = Session::open_current(ctx)?;
    let admin = session.client.admin();
    let producer = find_producer(&session, &admin, tp, offset)?;
    let open: (TopicPartition, ActiveProducer) = (tp.clone(), producer);
    require_hanging(&session, &open)?;

    let mut report = Report::new(ctx.out, "transactions");
    if flags.dry_run {
        report.add(HangingRow::planned(tp, &producer, offset));
        return report.finish();
    }
    session.confirm(
        &format!(
            "Abort the transaction of producer {} that begins at offset {offset} of {tp}?",
            producer.id
        ),
        flags.yes,
    )?;

    // Check again, because the marker would also abort the producer's next transaction.
    if still_open(&session, vec![open])?.is_empty() {
        return Err(already_ended(&format!("the transaction at offset {offset} of {tp}")).into());
    }
    session.block_on(admin.abort_in_partition(tp, &producer))?;
    report.add(HangingRow::aborted(tp, &producer, offset));
    report.finish()
}

/// Returns the producer whose open transaction begins at `offset`.
fn find_producer(
    session: &Session,
    admin: &Admin,
    tp: &TopicPartition,
    offset: Offset,
) -> anyhow::Result<ActiveProducer> {
    let mut producers = Vec::new();
    for (_, found) in session.block_on(admin.describe_producers(std::slice::from_ref(tp)))? {
        producers.extend(found?);
    }
    let Some(producer) = producers.into_iter().find(|producer| producer.open_from == Some(offset))
    else {
        let failure = Failure::failed(
            Code::UnknownTransaction,
            format!("{tp}: no open transaction begins at offset {offset}"),
        );
        return Err(failure
            .hint(format!(
                "list the start offsets of open transactions with 'klog txn producers {}'",
                tp.topic
            ))
            .into());
    };
    Ok(producer)
}

/// Fails unless it is certain that no coordinator tracks the transaction.
fn require_hanging(
    session: &Session,
    open: &(TopicPartition, ActiveProducer),
) -> anyhow::Result<()> {
    let (tp, producer) = open;
    let coordinators = CoordinatorState::read(session, std::slice::from_ref(open))?;
    if let Some(id) = coordinators.owner(tp, producer) {
        let failure = Failure::failed(
            Code::NotHanging,
            format!("{tp}: the transaction is not hanging: its coordinator tracks it as '{id}'"),
        );
        return Err(failure
            .hint(format!("to abort it in all partitions, run: klog txn abort {}", shell_quote(id)))
            .into());
    }
    // Aborting a healthy transaction here would break atomicity, because its other partitions would
    // still commit.
    if has_hidden_ids(session)? {
        let failure = Failure::failed(
            Code::NotKnownToHang,
            format!("{tp}: cannot determine whether the transaction is hanging: {HIDDEN_IDS}"),
        );
        return Err(failure
            .hint(format!("{ASK_ADMIN}: klog acl add describe --user NAME --txn-id '*'"))
            .into());
    }
    Ok(())
}
