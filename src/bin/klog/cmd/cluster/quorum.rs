//! `klog cluster quorum`: shows the controller quorum of any cluster, and changes its voters.

use std::time::Duration;

use klog::client::{Admin, ClientError, QuorumInfo, QuorumMember};
use klog::cluster::{ClusterError, Home};
use klog::internal::records::time::now_ms;
use klog::internal::tools::admin::health;
use klog::types::BrokerId;
use serde::Serialize;
use serde_json::json;

use super::parse_node_id;
use crate::command::{NoArgs, Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::cluster::no_controller;
use crate::output::Output;
use crate::output::report::{list_of, or_dash};
use crate::session::Session;

/// How long to wait for a controller. An election takes a second or two.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(8);

#[derive(clap::Args)]
struct VoterArgs {
    /// Node ID
    #[arg(value_name = "ID", value_parser = parse_node_id)]
    node: BrokerId,
}

/// The result of `add` and `remove` for `--json`.
#[derive(Serialize)]
struct VoterChange<'a> {
    id: i32,
    voters: &'a [i32],
}

/// The quorum, as `--json` prints it.
#[derive(Serialize)]
pub struct QuorumJson {
    leader: Option<i32>,
    term: i32,
    committed: i64,
    voters: Vec<MemberRow>,
    observers: Vec<MemberRow>,
}

impl QuorumJson {
    pub fn new(quorum: &QuorumInfo) -> QuorumJson {
        let rows = |members: &[QuorumMember]| {
            members.iter().map(|member| MemberRow::new(quorum, member)).collect()
        };
        QuorumJson {
            leader: quorum.leader.map(BrokerId::get),
            term: quorum.term,
            committed: quorum.committed,
            voters: rows(&quorum.voters),
            observers: rows(&quorum.observers),
        }
    }
}

/// A voter or an observer.
#[derive(Serialize)]
struct MemberRow {
    id: i32,
    log_end: Option<i64>,
    lag: Option<i64>,
    last_fetch_ms: Option<i64>,
    last_caught_up_ms: Option<i64>,
    directory_id: Option<String>,
}

impl MemberRow {
    const HEADERS: &[&str] = &["node", "role", "log end", "lag", "last fetch", "last caught up"];

    fn new(quorum: &QuorumInfo, member: &QuorumMember) -> MemberRow {
        MemberRow {
            id: member.id.get(),
            log_end: member.log_end,
            lag: lag(quorum, member),
            last_fetch_ms: member.last_fetch_ms,
            last_caught_up_ms: member.last_caught_up_ms,
            directory_id: member.directory_id.map(|id| id.to_string()),
        }
    }

    /// The table shows the times relative to `now_ms`.
    fn cells(&self, role: &str, now_ms: i64) -> Vec<String> {
        let ago = |ms: Option<i64>| or_dash(ms.map(|ms| format!("{} ms", (now_ms - ms).max(0))));
        vec![
            self.id.to_string(),
            role.to_owned(),
            or_dash(self.log_end),
            or_dash(self.lag),
            ago(self.last_fetch_ms),
            ago(self.last_caught_up_ms),
        ]
    }
}

pub fn command() -> Subcommand {
    Subcommand::new("quorum", "Show any cluster's controller quorum, or change its voters", run)
        .details("Without a subcommand, lists the voters and observers.")
        .examples(&[(
            "klog cluster quorum -b kafka.example:9092",
            "Inspect a remote Apache Kafka cluster",
        )])
        .acls(&[(Resource::Cluster, "describe")])
        .scope(Scope::Brokers)
        .subcommands([add_command(), remove_command()])
}

fn add_command() -> Subcommand {
    Subcommand::new("add", "Promote a node of a klog cluster to a voter", add)
        .details(
            "The node must be running and have caught up with the metadata log. Fails unless a \
             majority of the new voters is online. After the first explicit change, observers are \
             promoted automatically only to replace an unregistered voter.",
        )
        .examples(&[("klog cluster quorum add 4 -b k1.example:9092", "Make node 4 a voter")])
        .acls(&[(Resource::Cluster, "alter")])
}

fn remove_command() -> Subcommand {
    Subcommand::new("remove", "Make a voter of a klog cluster an observer", remove)
        .details(
            "The node may be offline. It stays a broker and keeps its partitions, and is never \
             promoted automatically. Fails unless a majority of the remaining voters is online. \
             If the node is the controller, another voter takes over first.",
        )
        .examples(&[(
            "klog cluster quorum remove 3 -b k1.example:9092",
            "Take the vote from node 3",
        )])
        .acls(&[(Resource::Cluster, "alter")])
}

fn add(args: VoterArgs, ctx: &Context) -> anyhow::Result<()> {
    change_voters(args.node, ctx, async |admin, id| admin.add_voter(id).await)
}

fn remove(args: VoterArgs, ctx: &Context) -> anyhow::Result<()> {
    change_voters(args.node, ctx, async |admin, id| admin.remove_voter(id).await)
}

fn change_voters(
    id: BrokerId,
    ctx: &Context,
    change: impl AsyncFn(&Admin, BrokerId) -> Result<(), ClientError>,
) -> anyhow::Result<()> {
    let out = ctx.out;
    let session = Session::open_current(ctx)?;
    let admin = session.client.admin();
    session.block_on(change(&admin, id))?;

    let quorum = session.block_on(admin.describe_quorum())?;
    let voters: Vec<i32> = quorum.voters.iter().map(|voter| voter.id.get()).collect();
    let local = session.local_cluster();
    if let Some(home) = &local {
        session.block_on(save_voters(home, &voters))?;
    }

    if out.json {
        out.print_json(&json!(VoterChange { id: id.get(), voters: &voters }))?;
    }
    let reminder = if local.is_some() {
        ""
    } else {
        "; list them in --peers on every node before its next start"
    };
    out.info(format!("the voters are now {}{reminder}", list_of(&voters)));
    if voters.len().is_multiple_of(2) {
        out.warn(format!(
            "{} voters survive no more failures than {}; add or remove one",
            voters.len(),
            voters.len() - 1
        ));
    }
    Ok(())
}

/// A local cluster builds `--peers` from its state file.
async fn save_voters(home: &Home, voters: &[i32]) -> Result<(), ClusterError> {
    let _lock = home.lock().await?;
    let Some(mut state) = home.read()? else { return Ok(()) };
    for node in &mut state.nodes {
        node.voter = voters.contains(&node.id().get());
    }
    home.write(&state)
}

fn run(_: NoArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let session = Session::open(ctx)?;
    let quorum =
        fetch_quorum(&session)?.ok_or_else(|| no_controller(controller_timeout(&session)))?;
    if out.json {
        out.print_json(&json!(QuorumJson::new(&quorum)))?;
    } else {
        print_quorum(&quorum, out)?;
    }
    Ok(())
}

/// Describes the quorum. Returns `None` after a timeout, because brokers without a controller keep
/// retrying.
pub fn fetch_quorum(session: &Session) -> Result<Option<QuorumInfo>, ClientError> {
    session.block_on(health::fetch_quorum(&session.client, CONTROLLER_TIMEOUT))
}

pub fn controller_timeout(session: &Session) -> Duration {
    CONTROLLER_TIMEOUT.min(session.client.config().api_timeout)
}

/// Returns how many entries a member is behind the leader.
fn lag(quorum: &QuorumInfo, member: &QuorumMember) -> Option<i64> {
    let leader = quorum.voters.iter().find(|voter| Some(voter.id) == quorum.leader)?;
    Some((leader.log_end? - member.log_end?).max(0))
}

pub fn print_quorum(quorum: &QuorumInfo, out: Output) -> anyhow::Result<()> {
    let now = now_ms();
    let row = |member: &QuorumMember, role: &str| MemberRow::new(quorum, member).cells(role, now);
    let role =
        |voter: &QuorumMember| if Some(voter.id) == quorum.leader { "leader" } else { "voter" };
    let voters = quorum.voters.iter().map(|voter| row(voter, role(voter)));
    let rows: Vec<_> =
        voters.chain(quorum.observers.iter().map(|observer| row(observer, "observer"))).collect();
    out.table(MemberRow::HEADERS, &rows)?;
    out.info(format!(
        "leader {}, term {}, high watermark {}",
        or_dash(quorum.leader),
        quorum.term,
        quorum.committed
    ));
    Ok(())
}
