//! Maps the errors of local clusters to failure codes and hints.

use klog::cluster::{ClusterError, State};
use klog::internal::cluster::DEFAULT_NAME;
use klog::types::BrokerId;

use super::hints::{self, Hint, shell_quote};
use super::{Code, Failure, from_client};

/// The consequence of losing a cluster's state file.
pub const CONFIGS_LOST: &str = "nodes that were not running need their configs again (--set or \
     -f), or retention and access control revert to the defaults";

/// The brokers did not find a controller within `timeout`.
pub fn no_controller(timeout: std::time::Duration) -> Failure {
    Failure::failed(
        Code::NoController,
        format!("the brokers found no controller within {} s", timeout.as_secs_f64()),
    )
    .hint(Hint::NoController)
}

/// Returns how to bring back a node that is not running.
fn recovery_hint(id: BrokerId, is: State) -> Option<String> {
    match is {
        State::Running => None,
        State::Paused => Some(format!("resume it with 'klog cluster resume {id}'")),
        State::Stopped | State::Killed | State::Died => {
            Some(format!("start it with 'klog cluster start {id}'"))
        }
    }
}

/// Returns how to bring back nodes that may be stopped or paused.
fn start_or_resume_hint(ids: &[BrokerId]) -> String {
    format!(
        "run 'klog cluster start {0}' first ('klog cluster resume {0}' if paused)",
        join_ids(ids, " ")
    )
}

impl From<ClusterError> for Failure {
    fn from(error: ClusterError) -> Failure {
        failure(&error)
    }
}

pub(super) fn failure(error: &ClusterError) -> Failure {
    let message = error.to_string();
    let failed = |code| Failure::failed(code, message.clone());
    match error {
        ClusterError::Name { .. } => Failure::usage(message),
        ClusterError::NoHome => failed(Code::NoHome)
            .hint("set HOME=DIR to keep clusters in DIR/.local/share/klog/clusters"),
        ClusterError::Unknown { known, name } if known.is_empty() => {
            let flag = hints::format_flag(
                "--name",
                Some(name.as_str()).filter(|name| *name != DEFAULT_NAME && !name.contains('/')),
            );
            failed(Code::UnknownCluster).hint(format!("to create it, run: klog cluster up{flag}"))
        }
        ClusterError::Unknown { known, .. } => {
            failed(Code::UnknownCluster).hint(format!("available clusters: {}", known.join(", ")))
        }
        ClusterError::Several { .. } => Failure::usage(message).hint("select one with --name NAME"),
        ClusterError::NoNode { known, .. } => {
            failed(Code::UnknownBroker).hint(format!("available nodes: {}", join_ids(known, ",")))
        }
        ClusterError::WrongState { id, is } => match recovery_hint(*id, *is) {
            Some(hint) => failed(Code::WrongState).hint(hint),
            None => failed(Code::WrongState),
        },
        ClusterError::Running { .. } => {
            failed(Code::Running).hint("stop it with 'klog cluster down'")
        }
        ClusterError::Busy { .. } => failed(Code::Busy),
        ClusterError::Different { .. } => failed(Code::Different).hint(
            "start it unchanged with 'klog cluster up', add a node with 'klog cluster add', or \
             delete it with 'klog cluster rm'",
        ),
        ClusterError::PortKept { .. } => failed(Code::PortKept)
            .hint("run 'klog cluster down', then 'klog cluster up' with the new port"),
        ClusterError::Io { .. } | ClusterError::StateNotSaved { .. } => failed(Code::Io),
        ClusterError::StateFile { path, .. } => failed(Code::StateFile).hint(format!(
            "move {} away and run 'klog cluster up' to recover the nodes and their data; \
             {CONFIGS_LOST}",
            path.display()
        )),
        ClusterError::Description { .. } => Failure::usage(message),
        ClusterError::PortTaken { .. } => failed(Code::PortTaken).hint(
            "choose other ports with 'klog cluster up --port PORT', or use --port auto to pick \
             free ones",
        ),
        ClusterError::DataTaken { holder: None, .. } => failed(Code::DataTaken).hint(
            "the process is not visible from here: stop it in the container or sandbox where it \
             was started",
        ),
        ClusterError::DataTaken { .. } => failed(Code::DataTaken),
        ClusterError::DataForeign { .. } => failed(Code::DataForeign)
            .hint("choose another directory with 'klog cluster up --data DIR'"),
        ClusterError::OnlyVoterEmpty { .. } => failed(Code::DataLost).hint(
            "restore the data directory, or delete the data of all nodes with 'klog cluster \
                 rm'",
        ),
        ClusterError::DataOfOther { name, .. } => failed(Code::DataOfOther).hint(format!(
            "choose another directory with --data DIR, or start that cluster: klog cluster up \
             --name {}",
            shell_quote(name)
        )),
        ClusterError::Died { log_tail, .. } if log_tail.contains("--first-user") => failed(
            Code::NodeNotStarted,
        )
        .hint("local clusters have no --first-user: use --sasl MECHANISM, which generates a user"),
        ClusterError::Died { .. } | ClusterError::Spawn { .. } | ClusterError::NotReady { .. } => {
            failed(Code::NodeNotStarted)
        }
        ClusterError::LastNode { .. } => failed(Code::LastNode),
        ClusterError::TooFewNodes { tp, left, .. } => failed(Code::TooFewBrokers).hint(format!(
            "lower the replication factor with 'klog topic replicas {} -r {left}', or add a node \
             with 'klog cluster add'",
            tp.topic
        )),
        ClusterError::NoTopics { .. } => failed(Code::TopicsNotMade),
        ClusterError::ReplicaDown { tp, id, is } => {
            let without = format!(
                "to exclude node {id}, reassign with 'klog topic replicas {} -r N --on IDS'",
                tp.topic
            );
            failed(Code::ReplicaDown).hint(
                recovery_hint(*id, *is).into_iter().chain([without]).collect::<Vec<_>>().join("; "),
            )
        }
        ClusterError::SourceDown { id, is, .. } => {
            failed(Code::ReplicaDown).hint(recovery_hint(*id, *is).unwrap_or_default())
        }
        ClusterError::HiddenReplicas { .. } => failed(Code::NotMoved)
            .hint("allow that user to describe all topics; see 'klog acl list'"),
        ClusterError::NotMoved { id, .. } => failed(Code::NotMoved).hint(format!(
            "partitions that were not reassigned remain on node {id}; see 'klog cluster logs'"
        )),
        ClusterError::NoController { .. } => failed(Code::NoController).hint(Hint::NoController),
        ClusterError::NoMajority { down, .. } => failed(Code::NoMajority)
            .hint(format!("{}, or 'klog cluster heal'", start_or_resume_hint(down))),
        ClusterError::Isolated { .. } => {
            failed(Code::CutOff).hint("restore the network with 'klog cluster heal'")
        }
        ClusterError::TooFewVoters { down } => {
            failed(Code::NoMajority).hint(start_or_resume_hint(down))
        }
        ClusterError::VoterNotRemoved { id, .. } => failed(Code::NotLetGo).hint(format!(
            "check the voters with 'klog cluster quorum', then retry 'klog cluster decommission \
             {id}'"
        )),
        ClusterError::Fault { .. } => failed(Code::FaultNotSet),
        ClusterError::Client(error) => from_client(error, message),
    }
}

fn join_ids(ids: &[BrokerId], separator: &str) -> String {
    ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(separator)
}
