//! What a node has found, in its files or at its door, that its operator has to know, and no client is told.
//! Owns the words, and that nothing is said over and over; must never know where they are written.

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::sync::Notify;

use super::incidents::{Incident, Lately};
use crate::access::{AclOperation, Asker, ResourceKind};
use crate::client::peer::Refused;
use crate::log::FolderError;
use crate::types::limits::{DENIALS_TOLD_MAX, DENIALS_TOLD_OF_USER_MAX, DENIALS_TOLD_PERIOD, INCIDENTS_UNSAID_MAX};
use crate::types::{BrokerId, Offset, TopicPartition, visible};
use crate::wire::api::ApiKey;

/// Empty nodes that are a majority found a cluster of their own.
const TWO_CLUSTERS: &str = "; nodes join one that has data where they are started after it, with empty folders";

/// One thing to be told.
#[derive(Debug, thiserror::Error)]
pub(super) enum Notice {
    #[error("{} ends at offset {end}, and went to {committed} before: those records are lost, and new ones get their offsets", folder.display())]
    Lost { folder: PathBuf, end: Offset, committed: Offset },
    #[error("{} ends at offset {end}, and went to {committed} before: the node takes what other replicas have of the rest", folder.display())]
    Short { folder: PathBuf, end: Offset, committed: Offset },
    #[error(
        "{} was noted to begin at offset {noted}, behind its end: it begins at {start}, and records that klog topic trim had hidden may show again", folder.display()
    )]
    WrongStart { folder: PathBuf, noted: Offset, start: Offset },
    #[error("{} holds no partition of this node, and is not served: remove it, unless it is needed", folder.display())]
    SetAside { folder: PathBuf },
    #[error("{} is copied anew: the partition is being moved here, and compaction may have made what was there outdated", folder.display())]
    Outdated { folder: PathBuf },
    #[error("partitions that are empty here after a power cut wait no longer for node {heir}: it will throw away what it has of them")]
    GaveUp { heir: BrokerId },
    #[error("this node serves nobody any more: it was unregistered, or another process has taken its number")]
    Unregistered,
    #[error("this node has applied no metadata for a long time, perhaps for a disk that hangs: the others take over while that lasts")]
    Standstill,
    #[error("this node applies metadata again")]
    Moving,
    #[error("node {id} at {address} and this one do not work together: {why}{}", if *why == Refused::Cluster { TWO_CLUSTERS } else { "" })]
    Refused { id: BrokerId, address: String, why: Refused },
    #[error("the node is not ready: it waits for a majority of the voters, and for their controller to take it in{0}")]
    Waits(String),
    #[error("{}: a file of the log is gone, and readers are refused: put it back. A start makes indexes again, but passes over a missing segment", folder.display())]
    Vanished { folder: PathBuf },
    #[error("{tp} cannot be {what}: {why}. Other partitions that fail so will not be named")]
    Failed { tp: TopicPartition, what: Work, why: String },
    #[error("{what}: {why}. Other files that fail so will not be named")]
    FileFailed { what: FileWork, why: String },
    #[error("{tp} takes no records until the node starts again: {why}. Other partitions that fail will not be named")]
    Poisoned { tp: TopicPartition, why: String },
    #[error(
        "{tp}: a batch came damaged from the leader at offset {at}, and is asked for again: if this replica stays out of sync, klog log verify checks the leader's folder"
    )]
    CameDamaged { tp: TopicPartition, at: Offset },
    #[error("{0}; the node goes on without it")]
    Checkpoint(FolderError),
    #[error("{}: {why}; those whom it coordinates get no answer until the node is stopped for klog log repair", folder.display())]
    Coordinator { folder: PathBuf, why: String },
    #[error("{0}; the certificates from before serve on")]
    Renewal(io::Error),
    #[error("user '{0}' is not made, for the cluster has other users: klog user create makes more")]
    NotFirst(String),
    #[error("node {id} has no listener {name}: the clients of that listener do not find it, nor what it leads")]
    NoListener { id: BrokerId, name: String },
    #[error("a client was sent away, and more of its kind will be without a word: {0}")]
    SentAway(Unwelcome),
    #[error("further clients will wait until one of {0} has left (max.connections, and at most three quarters of ulimit -n)")]
    Crowded(usize),
    #[error("{what} were short, and while they are, files of logs are opened for each use, which is slower: a higher {limit} ends that")]
    Scarce { what: &'static str, limit: &'static str },
    #[error("cannot listen on {address} again ({why}): no new client is taken until it can, and whoever has that port gets them")]
    Deaf { address: std::net::SocketAddr, why: String },
}

/// What a log was to be when the system refused.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum Work {
    #[error("written")]
    Write,
    #[error("copied from its leader")]
    Copy,
    #[error("read")]
    Read,
}

/// What a file's failure means, of which no answer tells.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum FileWork {
    #[error("a partition cannot be opened or given up here; one that is to be opened takes no records, and is tried again each second")]
    Follow,
    #[error("what is to be deleted stays on the disk for now")]
    Delete,
    #[error("records cannot be read, and their readers get nothing")]
    Send,
    #[error("how far the logs are cannot be noted, so a start after a crash would take longer, and might show records that were trimmed")]
    Note,
}

/// Why a connection is ended of which the client learns no more than that. The words have nothing of a client's choosing, so there are few.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unwelcome {
    #[error("it asks in version {version} of {}, and klog begins at {min}, as Apache Kafka 4 does: it needs a newer library", api.name())]
    TooOld { api: ApiKey, version: i16, min: i16 },
    #[error("it asks in a version of {} after {max}, which klog did not offer: it must go by the answer to ApiVersions", api.name())]
    TooNew { api: ApiKey, max: i16 },
    #[error("it asks for something that klog does not serve and did not offer, such as share groups or delegation tokens")]
    Unserved,
    #[error("its request for {} cannot be read", .0.name())]
    Malformed(ApiKey),
    #[error("it speaks TLS, and the listener that it came to does not (ssl.keystore.location)")]
    Tls,
    #[error("it speaks no TLS, and needs security.protocol=SSL or SASL_SSL")]
    NoTls,
    #[error("no TLS was agreed on: it does not trust this node's certificate, or its own is not taken, or it is too old")]
    Handshake,
    #[error("no rule of ssl.principal.mapping.rules makes a user of its certificate")]
    NoUser,
    #[error("it does not log in, and needs security.protocol=SASL_PLAINTEXT or SASL_SSL")]
    NoLogin,
    #[error("its login has run out (connections.max.reauth.ms), and it did not log in again")]
    LoginOver,
    #[error("it does not speak Kafka's protocol, or its request is larger than socket.request.max.bytes")]
    TooLong,
    #[error("its address has as many connections as it may have (max.connections.per.ip)")]
    TooMany,
}

/// A right that a client lacks. Its answer does not say which.
#[derive(Clone, Copy)]
pub(super) struct Denial<'a> {
    pub asker: Asker<'a>,
    pub operation: AclOperation,
    pub kind: ResourceKind,
    pub name: &'a str,
}

/// Those of a node.
#[derive(Debug, Default)]
pub struct Notices {
    state: Mutex<State>,
    added: Notify,
}

#[derive(Debug, Default)]
struct State {
    /// There are no more than folders, files, renewals of certificates, nodes, errors of the system and reasons to send a client away.
    known: BTreeSet<String>,
    /// The denials that were told lately, each with its user, and when the first of them was.
    denials: Option<(Instant, BTreeSet<(String, String)>)>,
    incidents: Lately,
    unsaid: Vec<String>,
}

impl Notices {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn add(&self, notice: &Notice) {
        self.add_as(notice.to_string(), notice);
    }

    /// Tells it unless one was told that is known by the same words.
    pub(super) fn add_as(&self, known_by: String, notice: &Notice) {
        let mut state = self.state();
        if state.known.insert(known_by) {
            state.unsaid.push(notice.to_string());
            self.added.notify_one();
        }
    }

    /// Tells what comes and goes, and does so slowly.
    pub(super) fn add_again(&self, notice: &Notice) {
        self.state().known.remove(&notice.to_string());
        self.add(notice);
    }

    /// Tells it with its time, in UTC: it is read later, beside what clients have written down.
    pub(super) fn happened(&self, incident: &Incident) {
        let mut state = self.state();
        if let Some(words) = state.incidents.words(Instant::now(), incident).filter(|_| state.unsaid.len() < INCIDENTS_UNSAID_MAX) {
            state.unsaid.push(format!("{:.3} {words}", jiff::Timestamp::now()));
            self.added.notify_one();
        }
    }

    pub(super) fn sent_away(&self, why: Unwelcome) {
        self.add(&Notice::SentAway(why));
    }

    /// Clients ask again and again, and for any name: in each period a denial is told once, and only so many are.
    pub(super) fn denied(&self, now: Instant, Denial { asker, operation, kind, name }: Denial<'_>) {
        let mut state = self.state();
        let State { denials, unsaid, .. } = &mut *state;
        denials.take_if(|(since, _)| DENIALS_TOLD_PERIOD <= now.saturating_duration_since(*since));
        let (_, told) = denials.get_or_insert_with(|| (now, BTreeSet::new()));
        // Where klog is a library, there may be nobody who takes them.
        if DENIALS_TOLD_MAX <= unsaid.len() || DENIALS_TOLD_MAX <= told.len() {
            return;
        }
        let (user, host, operation, kind) = (asker.user, asker.host, operation.name(), kind.name());
        // One user does not take the turn of all others.
        let last = match DENIALS_TOLD_OF_USER_MAX - told.iter().filter(|(whose, _)| whose == user).count() {
            0 => return,
            1 => "; more of this user are not told for now",
            _ => "",
        };
        // No topic has a longer name.
        let line = visible(&format!("denied: user '{user:.255}' from {host} lacks `{operation}` on {kind} '{name:.255}'"));
        if told.insert((user.to_owned(), line.clone())) {
            unsaid.push(line + last);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denials_are_told_and_fill_no_log() {
        let (notices, began) = (Notices::default(), Instant::now());
        let deny_to = |user: &str, now, name: &str| {
            let asker = Asker { user, host: "10.0.0.7" };
            notices.denied(now, Denial { asker, operation: AclOperation::Read, kind: ResourceKind::Group, name });
        };
        let deny = |now, name: &str| deny_to("bob", now, name);
        ["a\nb", "a\nb"].into_iter().for_each(|name| deny(began, name));
        assert_eq!(notices.take(), ["denied: user 'bob' from 10.0.0.7 lacks `read` on group 'a\\nb'"]);
        (0..1000).for_each(|number| deny(began, &number.to_string()));
        assert_eq!(notices.take().len(), DENIALS_TOLD_OF_USER_MAX - 1);
        (0..1000).for_each(|number| deny_to(&number.to_string(), began, "a"));
        assert_eq!(notices.take().len(), DENIALS_TOLD_MAX - DENIALS_TOLD_OF_USER_MAX);
        deny(began + DENIALS_TOLD_PERIOD, "0");
        assert_eq!(notices.take().len(), 1);
        (2..1000).for_each(|period| deny(began + DENIALS_TOLD_PERIOD * period, "0"));
        assert_eq!(notices.take().len(), DENIALS_TOLD_MAX, "nobody took them meanwhile");
    }
}
