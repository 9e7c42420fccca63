//! `klog cluster balance`: evens out the replicas, leaders and bytes of any cluster's brokers.

use klog::client::{ClientError, Topics};
use klog::internal::config::parse_size;
use klog::internal::tools::CancellationToken;
use klog::internal::tools::admin::balance::{Balance, Load, Pace, Throttles};
use klog::internal::tools::admin::reassignment::ReplicaChange;
use klog::types::{BrokerId, TopicPartition};
use serde::Serialize;

use super::health::{check_all_topics_visible, name_partitions};
use crate::args::{self, ConfirmArgs, InvalidValue};
use crate::cmd::topic::{ChangeKey, parse_brokers};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::output::keys::PartitionKey;
use crate::output::report::{Row, count_of, format_size, list_of, or_dash};
use crate::output::{Output, Unit};
use crate::process::signals;
use crate::session::Session;

/// A lower rate is most likely a number without its unit.
const RATE_MIN: u64 = 1000;
/// The most plans in one run.
const ROUNDS_MAX: usize = 4;

#[derive(clap::Args)]
struct BalanceArgs {
    /// Cordon and empty these brokers, e.g. 3 or 3,4
    ///
    /// To use a broker again, run 'klog config unset cordoned.log.dirs --broker ID', and balance.
    #[arg(long, value_name = "IDS", value_parser = parse_brokers)]
    drain: Vec<Vec<BrokerId>>,
    /// Copy at most this per second and broker, e.g. 50MB
    ///
    /// It must exceed the rate at which the moving partitions are written, or they never catch up.
    #[arg(long, value_name = "SIZE", value_parser = parse_rate)]
    throttle: Option<u64>,
    /// Copy this many partitions at a time [default: 10]
    #[arg(long, value_name = "N", default_value = "10", value_parser = parse_concurrency)]
    concurrency: usize,
    #[command(flatten)]
    confirm: ConfirmArgs,
}

/// The result for `--json`.
#[derive(Serialize)]
struct BalanceJson<'a> {
    brokers: &'a [BrokerRow<'a>],
    moves: Vec<ChangeKey>,
    copied_replicas: usize,
    copied_bytes: i64,
    applied: bool,
    /// The brokers that are cordoned after the plan.
    cordoned: Vec<i32>,
    offline: Vec<PartitionKey>,
    unelected: Vec<PartitionKey>,
}

/// The partitions that a balance cannot change.
struct Leftovers {
    offline: Vec<TopicPartition>,
    /// The offline partitions that have a replica on a drained broker.
    undrained: Vec<TopicPartition>,
    /// Their preferred leader does not lead, because the brokers lack ElectLeaders.
    unelected: Vec<TopicPartition>,
}

impl Leftovers {
    fn of(plan: &Balance, drained: &[BrokerId], unelected: Vec<TopicPartition>) -> Leftovers {
        Leftovers { offline: plan.offline.clone(), undrained: plan.offline_on(drained), unelected }
    }
}

#[derive(Serialize)]
struct BrokerRow<'a> {
    id: i32,
    rack: Option<&'a str>,
    before: Load,
    after: Load,
}

impl Row for &BrokerRow<'_> {
    const HEADERS: &'static [&'static str] = &["broker", "rack", "replicas", "leaders", "size"];

    fn cells(&self) -> Vec<String> {
        let change = |show: fn(&Load) -> String| match [&self.before, &self.after].map(show) {
            [before, after] if before == after => before,
            [before, after] => format!("{before} → {after}"),
        };
        vec![
            self.id.to_string(),
            or_dash(self.rack),
            change(|load| load.replicas.to_string()),
            change(|load| load.leaders.to_string()),
            change(|load| format_size(load.bytes.unsigned_abs())),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("balance", "Even out replicas, leaders and bytes, or drain brokers", run)
        .details(
            "Shows each broker before and after, and asks. The plan spreads each partition over \
             the racks, evens out each topic, and then evens out the brokers. It moves few \
             replicas, and leaves a tenth of each disk free. -v lists its reassignments. At the \
             end, klog removes the throttles and elects the preferred leaders.\n\n\
             A cordoned broker gets no replica. An offline partition stays as it is, and the \
             command exits with 1 if it is on a drained broker.\n\n\
             After Ctrl-C or a failure, the started reassignments continue. Run the command again \
             to finish.",
        )
        .examples(&[
            ("klog cluster balance --throttle 50MB", "Give a new broker its share"),
            ("klog cluster balance --drain 3 --dry-run", "Show how broker 3 would be emptied"),
        ])
        .acls(&[
            (Resource::Topic, "describe describe-configs alter-configs"),
            (Resource::Cluster, "describe alter describe-configs alter-configs"),
        ])
        .scope(Scope::Brokers)
}

fn run(args: BalanceArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let drained = args.drain.concat();
    let session = Session::open_current(ctx)?;
    let plan = session.block_on(Balance::plan(&session.client, &drained, &out))?;
    check_all_topics_visible(&session, &plan.cluster)?;
    let throttles = session.block_on(Throttles::fetch(&session.client.admin(), &plan.cluster))?;

    let row = |(id, [before, after]): (BrokerId, [Load; 2])| {
        let rack = plan.cluster.brokers.get(&id).and_then(|broker| broker.rack.as_deref());
        BrokerRow { id: id.get(), rack, before, after }
    };
    let brokers = Vec::from_iter(plan.loads().into_iter().map(row));
    let changes = || plan.ongoing.iter().chain(&plan.changes);
    let copies = || changes().flat_map(|change| change.added().map(|_| &change.tp));
    let mut result = BalanceJson {
        brokers: &brokers,
        moves: changes().map(ChangeKey::of).collect(),
        copied_replicas: copies().count(),
        copied_bytes: copies().map(|tp| plan.disks.size_of(tp)).sum(),
        applied: false,
        cordoned: plan.cordons.existing.union(&plan.cordons.planned).map(|id| id.get()).collect(),
        offline: Vec::new(),
        unelected: Vec::new(),
    };
    if !out.json {
        out.print_rows(&brokers)?;
    }
    for ReplicaChange { tp, from, to } in changes() {
        out.debug(format!("{tp}: {} → {}", list_of(from), list_of(to)));
    }

    report_cordons(out, &plan, &drained);

    let steps = describe_steps(&plan, &throttles, &result);
    let unelected = if plan.can_elect { Vec::new() } else { plan.unelected() };
    let mut left = Leftovers::of(&plan, &drained, unelected);
    if !steps.is_empty() && !args.confirm.dry_run {
        session
            .confirm(&format!("Balance the cluster: {}?", steps.join(", ")), args.confirm.yes)?;
        let pace = Pace { partitions_max: args.concurrency, rate: args.throttle };
        left = execute_until_current(&session, &plan, throttles, pace, &drained)?;
        result.applied = true;
    }
    if steps.is_empty() || result.applied {
        report_result(out, &plan, &left, &drained);
    } else {
        out.info(format!("would {}; nothing was changed (--dry-run)", steps.join(", ")));
    }

    if out.json {
        result.offline = left.offline.iter().map(PartitionKey::of).collect();
        result.unelected = left.unelected.iter().map(PartitionKey::of).collect();
        out.print_json(&result)?;
    }
    report_leftovers(out, &left, &drained)
}

fn report_cordons(out: Output, plan: &Balance, drained: &[BrokerId]) {
    for id in plan.cordons.existing.iter().filter(|id| !drained.contains(id)) {
        out.info(format!(
            "broker {id} is cordoned: it gets no replica, and a partition changes only by leaving \
             it; {}",
            uncordon_advice(*id)
        ));
    }
    for (id, reason) in &plan.cordons.impossible {
        out.warn(format!(
            "cannot cordon broker {id} ({reason}), so new topics and another balance can fill it \
             again; after the drain, stop and unregister it"
        ));
    }
}

fn report_result(out: Output, plan: &Balance, left: &Leftovers, drained: &[BrokerId]) {
    if drained.is_empty() && left.offline.is_empty() && left.unelected.is_empty() {
        out.info("the cluster is balanced");
    } else if drained.is_empty() || !left.undrained.is_empty() {
        out.info("the cluster is balanced, except for the partitions below");
    } else {
        out.info(format!("no replica is left on broker {}", list_of(drained)));
    }
    for id in drained.iter().filter(|id| !plan.cordons.impossible.contains_key(id)) {
        out.info(format!("broker {id} is cordoned; {}", uncordon_advice(*id)));
    }
}

fn uncordon_advice(id: BrokerId) -> String {
    format!("to use it again, run: klog config unset cordoned.log.dirs --broker {id}")
}

/// Fails if a drained broker keeps a replica, because the user is about to remove that broker.
fn report_leftovers(out: Output, left: &Leftovers, drained: &[BrokerId]) -> anyhow::Result<()> {
    if !left.unelected.is_empty() {
        out.warn(format!(
            "the brokers do not support ElectLeaders, so the preferred leader does not lead {}",
            name_partitions(&left.unelected)
        ));
    }
    if left.offline.len() > left.undrained.len() {
        out.warn(format!("offline partitions were left out: {}", name_partitions(&left.offline)));
    }
    if left.undrained.is_empty() {
        return Ok(());
    }
    let text = format!(
        "cannot move {} off broker {}: there is no leader to copy the records from",
        name_partitions(&left.undrained),
        list_of(drained)
    );
    Err(Failure::failed(Code::NotDone, text)
        .hint("start a broker that has the records, or delete the topic; then drain again")
        .into())
}

fn describe_steps(plan: &Balance, throttles: &Throttles, result: &BalanceJson<'_>) -> Vec<String> {
    let mut steps = Vec::new();
    if !plan.ongoing.is_empty() {
        steps.push(format!("finish {}", count_of(plan.ongoing.len() as u64, "reassignment")));
    }
    if result.copied_replicas > 0 {
        let replicas = count_of(result.copied_replicas as u64, "replica");
        steps
            .push(format!("copy {replicas} ({})", format_size(result.copied_bytes.unsigned_abs())));
    }
    let new_leaders = plan.changes.iter().filter(|change| change.from.first() != change.to.first());
    let unelected_count = if plan.can_elect { plan.unelected().len() } else { 0 };
    let elections_count = new_leaders.count() + unelected_count;
    if elections_count > 0 {
        steps.push(format!("change {}", count_of(elections_count as u64, "leader")));
    }
    if steps.is_empty() && !plan.changes.is_empty() {
        steps.push("cancel the copies to the drained broker".to_owned());
    }
    if !plan.cordons.planned.is_empty() {
        steps.insert(0, format!("cordon broker {}", list_of(&plan.cordons.planned)));
    }
    if throttles.topics().next().is_some() {
        steps.push("remove an earlier throttle".to_owned());
    }
    steps
}

/// Carries out the plan, and further ones while topics are created or deleted during a run.
/// Without a cordon, a new topic may be on a drained broker, which the user is about to stop.
fn execute_until_current(
    session: &Session,
    first: &Balance,
    mut throttles: Throttles,
    pace: Pace,
    drained: &[BrokerId],
) -> anyhow::Result<Leftovers> {
    let shutdown = signals::install(session.out)?;
    let mut later = None;
    for _ in 0..ROUNDS_MAX {
        let plan = later.as_ref().unwrap_or(first);
        let unelected = execute(session, plan, std::mem::take(&mut throttles), pace, &shutdown)?;
        let now = session.block_on(session.client.metadata(Topics::All))?;
        if !plan.has_other_partitions(&now) {
            return Ok(Leftovers::of(plan, drained, unelected));
        }
        let next = session.block_on(Balance::plan(&session.client, drained, &session.out))?;
        if next.changes.is_empty() {
            return Ok(Leftovers::of(&next, drained, unelected));
        }
        session.out.info("topics were created or deleted meanwhile; balancing again");
        later = Some(next);
    }
    Err(Failure::failed(Code::NotDone, "topics keep being created or deleted")
        .hint("run the command again")
        .into())
}

fn execute(
    session: &Session,
    plan: &Balance,
    throttles: Throttles,
    pace: Pace,
    shutdown: &CancellationToken,
) -> anyhow::Result<Vec<TopicPartition>> {
    let out = session.out;
    let copying = plan.changes.iter().filter(|change| change.copies_records());
    let total = plan.ongoing.len() + copying.count();
    let mut progress = out.progress("reassigned", Some(total as u64), Unit::Partitions);
    let mut on_progress = |count| progress.set(count);
    let work = plan.execute(&session.client, throttles, pace, &out, &mut on_progress);
    let result = session.endpoint().runtime.block_on(shutdown.run_until_cancelled(work));
    progress.clear();
    let Some(result) = result else {
        return Err(Failure::interrupted("interrupted before the cluster was balanced")
            .hint("the started reassignments continue; run the command again to finish")
            .into());
    };
    result.map_err(|error| match error.client_error() {
        Some(ClientError::Connect { .. } | ClientError::Disconnected { .. }) => {
            Failure::from(error).hint("run the command again to finish").into()
        }
        Some(_) | None => error.into(),
    })
}

fn parse_rate(text: &str) -> Result<u64, InvalidValue> {
    let size = text.strip_suffix("/s").unwrap_or(text);
    let rate = parse_size(size).or_else(|| args::integer(size).ok());
    rate.filter(|rate| (RATE_MIN..=i64::MAX.unsigned_abs()).contains(rate)).ok_or_else(|| {
        InvalidValue::new("expected at least 1kB per second").hint("give a size such as 50MB")
    })
}

fn parse_concurrency(text: &str) -> Result<usize, InvalidValue> {
    match args::integer(text)? {
        count @ 1..=500 => Ok(count),
        _ => Err(InvalidValue::new("expected 1 to 500")),
    }
}
