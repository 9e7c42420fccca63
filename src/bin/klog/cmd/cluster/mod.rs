//! `klog cluster`: what its verbs share.

pub mod ask;
pub mod end;
pub mod faults;
pub mod logs;
pub mod members;
pub mod nodes;
pub mod run;
pub mod status;
pub mod up;

use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use clap::ArgMatches;
use indicatif::{ProgressBar, ProgressDrawTarget};
use klog::cluster::{ClusterError, ClusterState, Ends, Home, State};
use klog::types::BrokerId;
use tokio::runtime::{Builder, Runtime};

use super::flags::{text, texts};
use crate::advice;
use crate::exit::{Failure, Silent, of_client};
use crate::output::Talk;
use crate::report::list_of;

/// When a person begins to wonder.
const SHOWN_AFTER: Duration = Duration::from_secs(1);

fn runtime() -> anyhow::Result<Runtime> {
    Builder::new_current_thread().enable_all().build().context("starting the runtime")
}

/// This very binary, which nodes are started with.
pub fn program() -> anyhow::Result<PathBuf> {
    std::env::current_exe().context("finding klog's own binary")
}

/// The cluster that is meant.
fn home(matches: &ArgMatches) -> Result<Home, Failure> {
    pick(name(matches)?)
}

/// The same for the name that was typed, if any.
pub fn pick(typed: Option<&str>) -> Result<Home, Failure> {
    Home::pick(typed).inspect(|home| advice::is_about(home, typed)).map_err(failure)
}

/// The cluster that is named, as a plain argument or by the flag.
fn name(matches: &ArgMatches) -> Result<Option<&str>, Failure> {
    let plain = matches.try_get_one::<String>("cluster").ok().flatten().map(String::as_str);
    match (plain, text(matches, "name")) {
        (Some(one), Some(other)) if one != other => Err(Failure::usage(format!("'{one}' or '{other}'? One cluster at a time"))),
        (plain, named) => Ok(plain.or(named)),
    }
}

/// The nodes that were named, each once, in the order of naming.
fn node_ids(matches: &ArgMatches) -> Result<Vec<BrokerId>, Failure> {
    let mut ids = Vec::new();
    for word in texts(matches, "node") {
        let id = node_id(word)?;
        if !ids.contains(&id) {
            ids.push(id);
        }
    }
    Ok(ids)
}

fn node_id(word: &str) -> Result<BrokerId, Failure> {
    let id = word.parse().ok().and_then(BrokerId::new);
    id.ok_or_else(|| Failure::usage(format!("'{word}' is no node: nodes have numbers")).hint("klog cluster status shows them"))
}

/// A number of nodes.
fn count(matches: &ArgMatches) -> Result<Option<usize>, Failure> {
    let Some(word) = text(matches, "nodes") else { return Ok(None) };
    let fits = word.parse().ok().filter(|count| (1..=klog::cluster::NODES_MAX).contains(count));
    fits.map(Some).ok_or_else(|| Failure::usage(format!("-n wants a number of nodes from 1 to {}, not {word:?}", klog::cluster::NODES_MAX)))
}

/// Waits for something that a signal ends early, and then undoes itself; shows that it waits when it takes long.
pub async fn interruptible<T>(talk: Talk, what: &str, work: impl Future<Output = Result<T, ClusterError>>) -> anyhow::Result<T> {
    interruptible_by(&mut Ends::new()?, talk, what, work).await
}

/// The same for a command that waits more than once. Signals that were taken over once end nothing by themselves any more, so all of it has the
/// same `ends`: one that comes between two waits ends the next.
pub async fn interruptible_by<T>(
    ends: &mut Ends,
    talk: Talk,
    what: &str,
    work: impl Future<Output = Result<T, ClusterError>>,
) -> anyhow::Result<T> {
    tokio::select! {
        done = shown(talk, what, work) => done.map_err(|error| failure(error).into()),
        end = ends.next() => Err(Silent(end.code()).into()),
    }
}

/// Waits, and shows that when it takes long.
async fn shown<T>(talk: Talk, what: &str, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    tokio::select! {
        done = &mut work => return done,
        () = tokio::time::sleep(SHOWN_AFTER), if talk.draws() => (),
    }
    // It goes from the screen when it is dropped, whatever ends the wait.
    let bar = ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_message(what.to_owned());
    bar.enable_steady_tick(Duration::from_millis(100));
    work.await
}

/// The code of a node that did not start.
const NOT_STARTED: &str = "node_not_started";

/// Says how a setting is taken back that the cluster keeps: one that a node does not take ends each of its starts. `up` is how the cluster
/// is brought up.
fn unless_kept(error: anyhow::Error, home: &Home, up: &str) -> anyhow::Error {
    let keeps = |state: ClusterState| !state.settings.is_empty() || state.nodes.iter().any(|node| !node.settings.is_empty());
    match error.downcast::<Failure>() {
        Ok(failure) if failure.code == NOT_STARTED && home.read().ok().flatten().is_some_and(keeps) => {
            let hint = format!("if it is a setting that it does not take: klog cluster {up} --unset KEY takes it back");
            failure.hint(hint).into()
        }
        Ok(failure) => failure.into(),
        Err(error) => error,
    }
}

/// What to do where nobody is the controller.
pub const NO_CONTROLLER: &str =
    "a majority of the voters has to run and reach each other (one with a new disk does not count): klog cluster status shows them";

/// No broker has found one in that time.
pub fn no_controller(within: std::time::Duration) -> Failure {
    Failure::failed("no_controller", format!("the brokers found no controller within {} s", within.as_secs_f64())).hint(NO_CONTROLLER)
}

/// How a node comes back that does not run.
fn way_back(id: BrokerId, is: State) -> Option<String> {
    match is {
        State::Running => None,
        State::Paused => Some(format!("klog cluster resume {id} lets it go on")),
        State::Stopped | State::Killed | State::Died => Some(format!("klog cluster start {id} starts it")),
    }
}

/// What a person or a script is told.
pub fn failure(error: ClusterError) -> Failure {
    let message = error.to_string();
    let failed = |code| Failure::failed(code, message.clone());
    match error {
        ClusterError::Name { .. } => Failure::usage(message),
        ClusterError::NoHome => failed("no_home").hint("HOME=DIR klog cluster … takes DIR/.local/share/klog/clusters"),
        ClusterError::Unknown { known, .. } if known.is_empty() => failed("unknown_cluster").hint("klog cluster up starts one"),
        ClusterError::Unknown { known, .. } => failed("unknown_cluster").hint(format!("there are: {}", known.join(", "))),
        ClusterError::Several { .. } => Failure::usage(message).hint("--name NAME says which"),
        ClusterError::NoNode { known, .. } => failed("unknown_node").hint(format!("its nodes are {}", list_of(known))),
        ClusterError::WrongState { id, is } => match way_back(id, is) {
            Some(hint) => failed("wrong_state").hint(hint),
            None => failed("wrong_state"),
        },
        ClusterError::Running { .. } => failed("running").hint("klog cluster down stops it"),
        ClusterError::Busy { .. } => failed("busy"),
        ClusterError::Different { .. } => {
            failed("different").hint("klog cluster up takes it as it is, klog cluster add adds a node, klog cluster rm removes it")
        }
        ClusterError::PortKept { .. } => failed("port_kept").hint("klog cluster down first, then klog cluster up with the port"),
        ClusterError::Io { .. } | ClusterError::NotNoted { .. } => failed("io"),
        ClusterError::StateFile { path, .. } => {
            failed("state_file").hint(format!("without {} klog cluster up finds nodes that run by themselves", path.display()))
        }
        ClusterError::Description { .. } => Failure::usage(message),
        ClusterError::PortTaken { .. } => failed("port_taken").hint("--port PORT takes others, --port auto those that are free"),
        ClusterError::DataTaken { holder: None, .. } => {
            failed("data_taken").hint("that process cannot be seen from here: end it in the container or sandbox where it was started")
        }
        ClusterError::DataTaken { .. } => failed("data_taken"),
        ClusterError::DataForeign { .. } => failed("data_foreign").hint("klog cluster up --data DIR takes another place"),
        ClusterError::OnlyVoterEmpty { .. } => {
            failed("data_lost").hint("put the folder back; klog cluster rm gives up the data of all nodes")
        }
        ClusterError::DataOfOther { name, .. } => {
            failed("data_of_other").hint(format!("klog cluster up --name {name} starts it, --data DIR takes another place"))
        }
        ClusterError::Died { .. } | ClusterError::Spawn { .. } | ClusterError::NotReady { .. } => failed(NOT_STARTED),
        ClusterError::LastNode { .. } => failed("last_node"),
        ClusterError::TooFewNodes { tp, .. } => {
            failed("too_few_nodes").hint(format!("klog cluster add adds a node, klog topic delete {} removes the topic", tp.topic))
        }
        ClusterError::NoTopics { .. } => failed("topics_not_made"),
        ClusterError::ReplicaDown { id, is, .. } | ClusterError::SourceDown { id, is, .. } => {
            failed("replica_down").hint(way_back(id, is).unwrap_or_default())
        }
        ClusterError::NotMoved { id, .. } => {
            failed("not_moved").hint(format!("what had not moved stays on node {id}; klog cluster logs says what the nodes met"))
        }
        ClusterError::NoController { .. } => failed("no_controller").hint(NO_CONTROLLER),
        ClusterError::NoMajority { down, .. } => {
            failed("no_majority").hint(format!("klog cluster start {} first, or klog cluster heal", list_of(down).replace(',', " ")))
        }
        ClusterError::TooFewVoters { down } => {
            failed("no_majority").hint(format!("klog cluster start {} first", list_of(down).replace(',', " ")))
        }
        ClusterError::NotLetGo { id, .. } => {
            failed("not_let_go").hint(format!("klog cluster quorum shows who votes; klog cluster decommission {id} tries again"))
        }
        ClusterError::Fault { .. } => failed("fault_not_set"),
        ClusterError::Client(error) => of_client(&error, message),
    }
}
