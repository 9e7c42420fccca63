//! What a node has found, mostly in its files, that its operator has to know, and no client is told.
//! Owns the words, and that nothing is said twice; must never know where they are written.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

use crate::log::FolderError;
use crate::types::Offset;

/// One thing to be told.
#[derive(Debug, thiserror::Error)]
pub(super) enum Notice {
    #[error("{} ends at offset {end}, and went to {committed} before: those records are lost, and new ones get their offsets", folder.display())]
    Lost { folder: PathBuf, end: Offset, committed: Offset },
    #[error("{} ends at offset {end}, and went to {committed} before: the node takes what other replicas have of the rest", folder.display())]
    Short { folder: PathBuf, end: Offset, committed: Offset },
    #[error("{} holds no partition of this node, and is not served: remove it, unless it is needed", folder.display())]
    SetAside { folder: PathBuf },
    #[error("{} is copied anew: the partition is being moved here, and compaction may have made what was there outdated", folder.display())]
    Outdated { folder: PathBuf },
    #[error("this node serves nobody any more: it was unregistered, or another process has taken its number")]
    Unregistered,
    #[error("{0}; the node goes on without it")]
    Checkpoint(FolderError),
    #[error("{}: {why}; those whom it coordinates get no answer until the node is stopped for klog log repair", folder.display())]
    Coordinator { folder: PathBuf, why: String },
    #[error("{0}; the certificates from before serve on")]
    Renewal(std::io::Error),
}

/// Those of a node.
#[derive(Debug, Default)]
pub struct Notices {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// There are no more than folders and files.
    known: BTreeSet<String>,
    unsaid: Vec<String>,
}

impl Notices {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, notice: &Notice) {
        let (words, mut state) = (notice.to_string(), self.state());
        if state.known.insert(words.clone()) {
            state.unsaid.push(words);
            self.added.notify_one();
        }
    }

    /// Those that nobody has taken yet, oldest first.
    pub fn take(&self) -> Vec<String> {
        std::mem::take(&mut self.state().unsaid)
    }

    /// Waits until [`Notices::take`] may have some.
    pub async fn added(&self) {
        self.added.notified().await;
    }
}
