//! The changes of all kinds, and the order in which they are confirmed, validated and made.

use std::collections::{BTreeMap, BTreeSet};

use super::connection::Connection;
use super::error::{ApplyError, Cause};
use super::kind::Kind;

/// The failure of each change of a stage that was not made, by its index.
pub type Failures = BTreeMap<usize, ApplyError>;

/// Changes that are sent together. A stage runs only if all earlier ones have succeeded.
///
/// Topics come before the ACLs that could forbid changing them, and a user gets a password only
/// once the ACLs are in place. Deletions come last, so that they follow their replacements.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Stage {
    Topics,
    GroupConfigs,
    Quotas,
    Schemas,
    Acls,
    Users,
    DeleteAcls,
    DeleteUsers,
    DeleteSubjects,
    DeleteTopics,
}

/// One row of a plan.
pub struct Change {
    pub kind: Kind,
    pub name: String,
    pub what: String,
    pub from: Option<String>,
    pub to: Option<String>,
    pub state: State,
    /// The result to show for [`State::Done`].
    pub done: &'static str,
    /// Whether the change only sets a value that is already inherited. The cluster matches without
    /// it, until someone changes the default.
    pub is_in_effect: bool,
    /// Whether no request can test if the user may make the change.
    pub(super) has_untested_right: bool,
}

pub enum State {
    Planned,
    /// It is unknown whether the cluster differs, so nothing is changed.
    Unknown,
    /// The cluster has something newer than the files, which no change takes back.
    Undeclared,
    Validated,
    /// The user of a dry run may lack the right to make the change.
    NotValidated,
    Done,
    Failed(ApplyError),
}

struct Batch<'a> {
    changes: Vec<Change>,
    /// Makes the changes, or with `true` only validates them.
    send: Box<dyn Fn(bool) -> Failures + 'a>,
}

pub struct Plan<'a> {
    pub(super) connection: &'a dyn Connection,
    /// What the user must confirm.
    pub questions: Vec<String>,
    /// The topics that must not be recreated while the user answers.
    pub topics: BTreeSet<String>,
    stages: BTreeMap<Stage, Batch<'a>>,
}

impl Change {
    pub(super) fn new(
        name: impl Into<String>,
        what: impl Into<String>,
        from: Option<String>,
        to: Option<String>,
    ) -> Change {
        Change {
            kind: Kind::Topics,
            name: name.into(),
            what: what.into(),
            from,
            to,
            state: State::Planned,
            done: "done",
            is_in_effect: false,
            has_untested_right: false,
        }
    }

    /// Marks a change that cannot be made, which stops the whole plan.
    pub(super) fn refused(self, failure: ApplyError) -> Change {
        Change { state: State::Failed(failure), ..self }
    }
}

impl Stage {
    fn kind(self) -> Kind {
        match self {
            Stage::Topics | Stage::DeleteTopics => Kind::Topics,
            Stage::GroupConfigs => Kind::GroupConfigs,
            Stage::Quotas => Kind::Quotas,
            Stage::Schemas | Stage::DeleteSubjects => Kind::Schemas,
            Stage::Acls | Stage::DeleteAcls => Kind::Acls,
            Stage::Users | Stage::DeleteUsers => Kind::Users,
        }
    }
}

impl<'a> Plan<'a> {
    pub(super) fn new(connection: &'a dyn Connection) -> Plan<'a> {
        Plan { connection, questions: Vec::new(), topics: BTreeSet::new(), stages: BTreeMap::new() }
    }

    pub(super) fn add(
        &mut self,
        stage: Stage,
        mut changes: Vec<Change>,
        send: impl Fn(bool) -> Failures + 'a,
    ) {
        for change in &mut changes {
            change.kind = stage.kind();
            change.has_untested_right |= change.kind == Kind::Schemas;
        }
        if !changes.is_empty() {
            self.stages.insert(stage, Batch { changes, send: Box::new(send) });
        }
    }

    pub fn changes(&self) -> impl Iterator<Item = &Change> {
        self.stages.values().flat_map(|batch| &batch.changes)
    }

    pub fn has_changes(&self) -> bool {
        self.changes().next().is_some()
    }

    /// Returns the rows that keep the cluster from counting as a match.
    pub fn differences(&self) -> impl Iterator<Item = &Change> {
        self.changes().filter(|change| !change.is_in_effect)
    }

    pub fn has_failed(&self) -> bool {
        self.failures().next().is_some()
    }

    pub fn failures(&self) -> impl Iterator<Item = &ApplyError> {
        self.changes().filter_map(|change| match &change.state {
            State::Failed(error) => Some(error),
            State::Planned
            | State::Unknown
            | State::Undeclared
            | State::Validated
            | State::NotValidated
            | State::Done => None,
        })
    }

    /// Has the cluster check every stage, so that all problems are reported at once.
    pub fn validate(&mut self) {
        for batch in self.stages.values_mut() {
            batch.run(true);
        }
    }

    /// Like [`Self::validate`], for a plan that another user will perform. A change that this user
    /// may not make is not a failure. Only an administrator is assumed to have the untested rights.
    pub fn review(&mut self) {
        self.validate();
        let has_untested = self.changes().any(|change| change.has_untested_right);
        let doubts_untested = has_untested && !self.connection.may_alter_cluster();
        for batch in self.stages.values_mut() {
            batch.excuse_denied(doubts_untested);
        }
    }

    /// Runs the stages in order, until one has a failure.
    pub fn perform(&mut self, dry_run: bool) {
        for batch in self.stages.values_mut() {
            batch.run(dry_run);
            if batch.changes.iter().any(|change| matches!(change.state, State::Failed(_))) {
                return;
            }
        }
    }
}

impl Batch<'_> {
    fn excuse_denied(&mut self, doubts_untested: bool) {
        // One such failure stands for the whole batch.
        let is_all_denied = self.changes.iter().any(|change| {
            matches!(
                change.state,
                State::Failed(ApplyError { cause: Cause::MayNotAlterCluster, .. })
            )
        });
        for change in &mut self.changes {
            let is_denied = if let State::Failed(error) = &change.state {
                error.is_denied()
            } else {
                let is_in_doubt = is_all_denied || (doubts_untested && change.has_untested_right);
                is_in_doubt && matches!(change.state, State::Validated)
            };
            if is_denied {
                change.state = State::NotValidated;
            }
        }
    }

    fn run(&mut self, dry_run: bool) {
        let mut failures = (self.send)(dry_run);
        for (index, change) in self.changes.iter_mut().enumerate() {
            if matches!(change.state, State::Planned | State::Validated) {
                let success = if dry_run { State::Validated } else { State::Done };
                change.state = failures.remove(&index).map_or(success, State::Failed);
            }
        }
    }
}
