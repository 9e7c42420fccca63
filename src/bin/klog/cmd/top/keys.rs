//! The key bindings of `klog top`, and the actions on nodes of a local cluster.

use crossterm::event::KeyCode;
use klog::cluster::{Cluster, ClusterError, Home};
use klog::types::BrokerId;

use crate::cmd::cluster::current_exe;
use crate::cmd::screen::Input;
use crate::error::{self, Failure};
use crate::output::Output;

/// What a key press does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Quit,
    /// Opens the selected topic.
    Browse,
    Up,
    Down,
    /// Selects the node with this id.
    Select(i32),
    /// Acts on the selected node.
    Node(NodeAction),
}

/// An action on a node of a local cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeAction {
    /// SIGKILL.
    Kill,
    /// SIGSTOP.
    Pause,
    /// SIGCONT.
    Resume,
    /// A graceful shutdown.
    Stop,
    Start,
    /// Partitions the node from all others.
    Isolate,
    /// Removes all network faults in the cluster.
    Heal,
}

pub fn action_for(input: &Input) -> Option<Action> {
    let key = match input {
        Input::Quit => return Some(Action::Quit),
        Input::Key(key) => *key,
        Input::Control(_) | Input::Paste(_) | Input::Redraw => return None,
    };
    Some(match key {
        KeyCode::Char('q') => Action::Quit,
        KeyCode::Enter => Action::Browse,
        KeyCode::Up | KeyCode::BackTab => Action::Up,
        KeyCode::Down | KeyCode::Tab => Action::Down,
        KeyCode::Char(digit @ '0'..='9') => Action::Select(i32::from(digit as u8 - b'0')),
        KeyCode::Char('k') => Action::Node(NodeAction::Kill),
        KeyCode::Char('p') => Action::Node(NodeAction::Pause),
        KeyCode::Char('r') => Action::Node(NodeAction::Resume),
        KeyCode::Char('x') => Action::Node(NodeAction::Stop),
        KeyCode::Char('s') => Action::Node(NodeAction::Start),
        KeyCode::Char('i') => Action::Node(NodeAction::Isolate),
        KeyCode::Char('h') => Action::Node(NodeAction::Heal),
        _ => return None,
    })
}

impl NodeAction {
    /// Returns the status line while the action runs.
    pub fn progress_message(self, id: BrokerId) -> String {
        match self {
            NodeAction::Kill => format!("killing node {id}…"),
            NodeAction::Pause => format!("pausing node {id}…"),
            NodeAction::Resume => format!("resuming node {id}…"),
            NodeAction::Stop => format!("stopping node {id}…"),
            NodeAction::Start => format!("starting node {id}…"),
            NodeAction::Isolate => format!("isolating node {id}…"),
            NodeAction::Heal => "healing the network…".to_owned(),
        }
    }

    fn done_message(self, id: BrokerId) -> String {
        match self {
            NodeAction::Kill => format!("node {id} was killed"),
            NodeAction::Pause => format!("node {id} was paused"),
            NodeAction::Resume => format!("node {id} was resumed"),
            NodeAction::Stop => format!("node {id} was stopped"),
            NodeAction::Start => format!("node {id} was started"),
            NodeAction::Isolate => format!("node {id} was isolated from the other nodes"),
            NodeAction::Heal => "all network faults were removed".to_owned(),
        }
    }
}

/// Runs the action and returns the status line with its result.
pub async fn run(home: Home, action: NodeAction, id: BrokerId, out: Output) -> String {
    let Err(failure) = try_run(&home, action, id).await else { return action.done_message(id) };
    match out.hint(&failure) {
        Some(hint) => format!("{} ({hint})", failure.message),
        None => failure.message,
    }
}

async fn try_run(home: &Home, action: NodeAction, id: BrokerId) -> Result<(), Failure> {
    let program = current_exe().map_err(|error| error::classify(&error))?;
    if matches!(action, NodeAction::Heal) {
        klog::internal::cluster::heal(home, &[]).await?;
        return Ok(());
    }

    let mut cluster = Cluster::open(home).await?;
    match action {
        NodeAction::Kill => cluster.kill(id)?,
        NodeAction::Pause => {
            cluster.pause(id)?;
            match cluster.disconnect_clients(id).await {
                Ok(_) => {}
                // Only Linux can disconnect the clients. The node is paused anyway.
                Err(ClusterError::Io { source, .. })
                    if source.kind() == std::io::ErrorKind::Unsupported => {}
                Err(error) => return Err(error.into()),
            }
        }
        NodeAction::Resume => cluster.resume(id).await?,
        NodeAction::Stop => {
            cluster.stop(&[id]).await?;
        }
        NodeAction::Start => {
            cluster.settle().await?;
            let is_alive = cluster.state().node(id)?.alive().is_some();
            if !is_alive {
                cluster.start(&[id], &program).await?;
            }
        }
        NodeAction::Isolate => {
            let others: Vec<BrokerId> =
                cluster.state().ids().into_iter().filter(|other| *other != id).collect();
            cluster.cut(&[id], &others)?;
            cluster.tell_faults().await?;
        }
        NodeAction::Heal => unreachable!("handled above, without the cluster's lock"),
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_map_to_actions() {
        let plain = |letter| action_for(&Input::Key(KeyCode::Char(letter)));
        assert_eq!(plain('q'), Some(Action::Quit));
        assert_eq!(action_for(&Input::Quit), Some(Action::Quit));
        assert_eq!(action_for(&Input::Control('k')), None);
        assert_eq!(action_for(&Input::Paste("k".to_owned())), None);
        assert_eq!(plain('c'), None);
        assert_eq!(action_for(&Input::Key(KeyCode::Down)), Some(Action::Down));
        assert_eq!(plain('3'), Some(Action::Select(3)));
        let actions = ['k', 'p', 'r', 'x', 's', 'i', 'h'].map(plain);
        let expected = [
            NodeAction::Kill,
            NodeAction::Pause,
            NodeAction::Resume,
            NodeAction::Stop,
            NodeAction::Start,
            NodeAction::Isolate,
            NodeAction::Heal,
        ];
        assert_eq!(actions, expected.map(|action| Some(Action::Node(action))));
    }
}
