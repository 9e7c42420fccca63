//! What the errors of local clusters are called, and what can be done about them. It must never know which verb ran.

use klog::cluster::{ClusterError, DEFAULT_NAME, State};
use klog::types::BrokerId;

use super::{Failure, of_client};
use crate::advice::{self, word};

/// The code of a node that did not start.
pub const NOT_STARTED: &str = "node_not_started";

/// What is lost with the state file of a cluster.
pub const SETTINGS_GO: &str = "nodes that did not run need their settings again (--set or -f), or retention and access are the defaults";

/// What to do where nobody is the controller.
pub fn way_to_controller() -> String {
    let look = if advice::is_aimed() { "" } else { ": klog cluster status shows them" };
    format!("a majority of the voters has to run and reach each other (one with a new disk does not count){look}")
}

/// No broker has found one in that time.
pub fn no_controller(within: std::time::Duration) -> Failure {
    Failure::failed("no_controller", format!("the brokers found no controller within {} s", within.as_secs_f64())).hint(way_to_controller())
}

/// How a node comes back that does not run.
fn way_back(id: BrokerId, is: State) -> Option<String> {
    match is {
        State::Running => None,
        State::Paused => Some(format!("klog cluster resume {id} lets it go on")),
        State::Stopped | State::Killed | State::Died => Some(format!("klog cluster start {id} starts it")),
    }
}

/// The same for nodes of which it is not known why.
fn ways_back(ids: &[BrokerId]) -> String {
    format!("klog cluster start {0} first (klog cluster resume {0} if paused)", joined(ids, " "))
}

/// What a person or a script is told.
pub fn failure(error: ClusterError) -> Failure {
    let message = error.to_string();
    let failed = |code| Failure::failed(code, message.clone());
    match error {
        ClusterError::Name { .. } => Failure::usage(message),
        ClusterError::NoHome => failed("no_home").hint("HOME=DIR klog cluster … takes DIR/.local/share/klog/clusters"),
        ClusterError::Unknown { known, name } if known.is_empty() => {
            let named = advice::flag("--name", Some(name.as_str()).filter(|name| *name != DEFAULT_NAME && !name.contains('/')));
            failed("unknown_cluster").hint(format!("klog cluster up{named} starts one"))
        }
        ClusterError::Unknown { known, .. } => failed("unknown_cluster").hint(format!("there are: {}", known.join(", "))),
        ClusterError::Several { .. } => Failure::usage(message).hint("--name NAME says which"),
        ClusterError::NoNode { known, .. } => failed("unknown_node").hint(format!("its nodes are {}", joined(&known, ","))),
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
        ClusterError::StateFile { path, .. } => failed("state_file")
            .hint(format!("with {} moved away klog cluster up finds the nodes and their data; {SETTINGS_GO}", path.display())),
        ClusterError::Description { .. } => Failure::usage(message),
        ClusterError::PortTaken { .. } => {
            failed("port_taken").hint("klog cluster up --port PORT takes others, --port auto those that are free")
        }
        ClusterError::DataTaken { holder: None, .. } => {
            failed("data_taken").hint("that process cannot be seen from here: end it in the container or sandbox where it was started")
        }
        ClusterError::DataTaken { .. } => failed("data_taken"),
        ClusterError::DataForeign { .. } => failed("data_foreign").hint("klog cluster up --data DIR takes another place"),
        ClusterError::OnlyVoterEmpty { .. } => {
            failed("data_lost").hint("put the folder back; klog cluster rm gives up the data of all nodes")
        }
        ClusterError::DataOfOther { name, .. } => {
            failed("data_of_other").hint(format!("klog cluster up --name {} starts it, --data DIR takes another place", word(&name)))
        }
        ClusterError::Died { .. } | ClusterError::Spawn { .. } | ClusterError::NotReady { .. } => failed(NOT_STARTED),
        ClusterError::LastNode { .. } => failed("last_node"),
        ClusterError::TooFewNodes { tp, .. } => {
            failed("too_few_nodes").hint(format!("klog cluster add adds a node, klog topic delete {} removes the topic", tp.topic))
        }
        ClusterError::NoTopics { .. } => failed("topics_not_made"),
        ClusterError::ReplicaDown { ref tp, id, is } => {
            let without = format!("klog topic replicas {} -r N --on IDS does without node {id}", tp.topic);
            failed("replica_down").hint(way_back(id, is).into_iter().chain([without]).collect::<Vec<_>>().join("; "))
        }
        ClusterError::SourceDown { id, is, .. } => failed("replica_down").hint(way_back(id, is).unwrap_or_default()),
        ClusterError::HiddenReplicas { .. } => {
            failed("not_moved").hint("klog acl list shows them; that user has to be allowed to describe all topics")
        }
        ClusterError::NotMoved { id, .. } => {
            failed("not_moved").hint(format!("what had not moved stays on node {id}; klog cluster logs says what the nodes met"))
        }
        ClusterError::NoController { .. } => failed("no_controller").hint(way_to_controller()),
        ClusterError::NoMajority { down, .. } => failed("no_majority").hint(format!("{}, or klog cluster heal", ways_back(&down))),
        ClusterError::CutOff { .. } => failed("cut_off").hint("klog cluster heal mends that"),
        ClusterError::TooFewVoters { down } => failed("no_majority").hint(ways_back(&down)),
        ClusterError::NotLetGo { id, .. } => {
            failed("not_let_go").hint(format!("klog cluster quorum shows who votes; klog cluster decommission {id} tries again"))
        }
        ClusterError::Fault { .. } => failed("fault_not_set"),
        ClusterError::Client(error) => of_client(&error, message),
    }
}

fn joined(ids: &[BrokerId], between: &str) -> String {
    ids.iter().map(BrokerId::to_string).collect::<Vec<_>>().join(between)
}
