//! What a member of a group commits, and when.
//!
//! - The position after the last record that the reader has taken; where there was none yet, the position where reading began. So whoever
//!   comes next goes on from there, also in partitions that showed nothing.
//! - Each position once: a member without news says nothing.
//! - A refusal that time mends fails nothing: the next commit says the same. Nor does reading wait for a coordinator that is away.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use klog::client::{ClientError, CommittedEach, CommittedOffset, Consumer, ConsumerConfig, ErrorCode};
use klog::types::{Offset, TopicPartition};
use tokio::sync::oneshot;
use tokio::task::AbortHandle;

use crate::output::Talk;

type Positions = BTreeMap<TopicPartition, Offset>;

/// The commits of one member.
#[derive(Debug)]
pub struct Commits {
    /// `None`: somebody else keeps the positions (`enable.auto.commit=false`), or there is no group.
    every: Option<Duration>,
    last: Instant,
    /// What the group has, as far as we said it or were told.
    known: Positions,
    /// A commit whose answer is awaited while reading goes on.
    asked: Option<Asked>,
    /// Whether a commit was refused as a stranger's, and nobody was told yet.
    was_put_out: bool,
    talk: Talk,
}

/// A commit under way.
#[derive(Debug)]
struct Asked {
    said: Positions,
    task: AbortHandle,
    answer: oneshot::Receiver<Result<CommittedEach, ClientError>>,
}

/// What a refused commit means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Refusal {
    /// Nobody waits for this position: others have the partition, or it is gone.
    Void,
    /// The next commit may be taken.
    ForNow,
    /// None will be.
    Final,
}

impl Commits {
    /// For a member with these settings.
    pub fn new(config: &ConsumerConfig, talk: Talk) -> Commits {
        let every = (config.group_id.is_some() && config.auto_commit).then_some(config.auto_commit_interval);
        Commits { every, last: Instant::now(), known: Positions::new(), asked: None, was_put_out: false, talk }
    }

    /// Whether it is time for the next one.
    pub fn is_due(&self) -> bool {
        let is_answered = self.asked.as_ref().is_none_or(|asked| asked.task.is_finished());
        is_answered && self.every.is_some_and(|every| every <= self.last.elapsed())
    }

    /// The group has this.
    pub fn learn(&mut self, tp: &TopicPartition, at: Offset) {
        self.known.insert(tp.clone(), at);
    }

    /// A partition is no longer ours, or no longer the same: nothing is known of what the group has of it, whatever answer is still to come.
    pub fn forget(&mut self, tp: &TopicPartition) {
        self.known.remove(tp);
        if let Some(asked) = &mut self.asked {
            asked.said.remove(tp);
        }
    }

    /// Takes the answer to the last commit, and sends the next one without waiting. Call it when it [is due](Commits::is_due). Fails where
    /// committing is of no use.
    pub fn say(&mut self, consumer: &Consumer, positions: Positions) -> Result<(), ClientError> {
        self.last = Instant::now();
        if let Some(Asked { said, mut answer, .. }) = self.asked.take()
            && let Ok(answer) = answer.try_recv()
        {
            self.answered(said, answer)?;
        }
        let news = self.news(consumer, positions);
        if !news.is_empty() {
            let ((tell, answer), commit) = (oneshot::channel(), consumer.commit_each(&offsets(consumer, &news)));
            let task = tokio::spawn(async move { drop(tell.send(commit.await)) }.boxed()).abort_handle();
            self.asked = Some(Asked { said: news, task, answer });
        }
        Ok(())
    }

    /// Commits, and waits for the answer. Gives why something has to be said again, where that is so.
    pub async fn settle(&mut self, consumer: &Consumer, positions: Positions) -> Result<Option<ClientError>, ClientError> {
        // What is under way is older; this says it again.
        if let Some(asked) = &mut self.asked {
            asked.task.abort();
            // Race: a task that is running goes on to its next wait. It could send its positions behind these, and set the group back.
            let _ = (&mut asked.answer).await;
            // Not before: a signal may end the wait, and the last commit has to wait then.
            self.asked = None;
        }
        let news = self.news(consumer, positions);
        let answer = consumer.commit_each(&offsets(consumer, &news)).await;
        self.answered(news, answer)
    }

    /// Whether one of these positions was to be committed, and is not.
    pub fn lacks(&self, positions: &Positions) -> bool {
        self.every.is_some() && positions.iter().any(|(tp, at)| self.known.get(tp) != Some(at))
    }

    /// Whether the group has put us out since this was last asked. Who is busy with its reader may be let in again before it hears of that otherwise.
    pub fn take_put_out(&mut self) -> bool {
        std::mem::take(&mut self.was_put_out)
    }

    /// What of these positions the group does not have.
    fn news(&self, consumer: &Consumer, mut positions: Positions) -> Positions {
        if self.every.is_none() {
            return Positions::new();
        }
        let ours = consumer.assignment();
        positions.retain(|tp, at| ours.contains(tp) && self.known.get(tp) != Some(at));
        positions
    }

    fn answered(&mut self, said: Positions, answer: Result<CommittedEach, ClientError>) -> Result<Option<ClientError>, ClientError> {
        let each = match answer {
            Ok(each) => each,
            Err(error) => return self.refused(error),
        };
        let mut again = None;
        for (tp, done) in each {
            match (done, said.get(&tp)) {
                (Ok(()), Some(at)) => drop(self.known.insert(tp, *at)),
                (Ok(()), None) => {}
                (Err(error), _) => again = self.refused(error)?.or(again),
            }
        }
        Ok(again)
    }

    fn refused(&mut self, error: ClientError) -> Result<Option<ClientError>, ClientError> {
        let refusal = Refusal::of(&error);
        if refusal == Refusal::Final {
            return Err(error);
        }
        self.was_put_out |= matches!(error.code(), Some(ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch));
        self.talk.explain(format!("offset commit failed: {error}"));
        Ok(Some(error).filter(|_| refusal == Refusal::ForNow))
    }
}

fn offsets(consumer: &Consumer, positions: &Positions) -> Vec<(TopicPartition, CommittedOffset)> {
    let committed = |tp, at| CommittedOffset { epoch: consumer.epoch_before(tp, at), ..CommittedOffset::at(at) };
    positions.iter().map(|(tp, at)| (tp.clone(), committed(tp, *at))).collect()
}

impl Refusal {
    fn of(error: &ClientError) -> Refusal {
        match error.code() {
            Some(
                ErrorCode::IllegalGeneration
                | ErrorCode::UnknownMemberId
                | ErrorCode::FencedMemberEpoch
                | ErrorCode::StaleMemberEpoch
                | ErrorCode::UnknownTopicOrPartition
                | ErrorCode::UnknownTopicId,
            ) => Refusal::Void,
            Some(ErrorCode::RebalanceInProgress) => Refusal::ForNow,
            Some(_) | None if error.is_retriable() => Refusal::ForNow,
            Some(_) | None => Refusal::Final,
        }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn what_a_refusal_means() {
        for (code, expected) in [
            (ErrorCode::UnknownMemberId, Refusal::Void),
            (ErrorCode::UnknownTopicOrPartition, Refusal::Void),
            (ErrorCode::RebalanceInProgress, Refusal::ForNow),
            (ErrorCode::NotCoordinator, Refusal::ForNow),
            (ErrorCode::GroupAuthorizationFailed, Refusal::Final),
            (ErrorCode::FencedInstanceId, Refusal::Final),
        ] {
            assert_eq!(Refusal::of(&ClientError::broker("g", code, None)), expected, "{code}");
        }
        assert_eq!(Refusal::of(&ClientError::NoBroker { tried: Vec::new() }), Refusal::ForNow);
    }

    #[test]
    fn a_member_that_was_put_out_remembers_that() {
        let mut commits = Commits::new(&ConsumerConfig::default(), Talk::default());
        for (code, was_put_out) in [(ErrorCode::IllegalGeneration, false), (ErrorCode::UnknownMemberId, true)] {
            commits.refused(ClientError::broker("g", code, None)).unwrap();
            assert_eq!(commits.take_put_out(), was_put_out, "{code}");
        }
        assert!(!commits.take_put_out());
    }

    #[test]
    fn only_members_that_keep_their_positions_commit() {
        let mut config = ConsumerConfig { auto_commit: true, auto_commit_interval: Duration::ZERO, ..ConsumerConfig::default() };
        assert!(!Commits::new(&config, Talk::default()).is_due());
        config.group_id = Some("g".to_owned());
        assert!(Commits::new(&config, Talk::default()).is_due());
        config.auto_commit = false;
        assert!(!Commits::new(&config, Talk::default()).is_due());
    }
}
