//! The script commands that stand in for the controller's node: its connections, its surveys of
//! logs, and the commands that follow from them.

use super::*;
use crate::types::Offset;

impl Harness {
    /// Runs a command that changes only what the node knows. Returns `None` for any other.
    pub(super) fn observe(&mut self, words: &[&str]) -> Option<String> {
        match words {
            ["reach", contacts @ ..] => {
                self.contacts = Some(Contacts(contacts.iter().map(|word| contact(word)).collect()));
                Some("done\n".to_owned())
            }
            ["survey", topic, reports @ ..] => {
                let offline =
                    Trigger::Request(Some(vec![((*topic).to_owned(), 0)])).select(&self.image);
                let reports: LogReports = reports.iter().map(|word| report(word)).collect();
                self.surveys = offline
                    .into_iter()
                    .map(|partition| Survey { partition, reports: reports.clone() })
                    .collect();
                let is_complete = self
                    .surveys
                    .iter()
                    .all(|survey| survey.is_complete(&self.image, &self.contacts()));
                Some(if is_complete { "complete\n" } else { "waits\n" }.to_owned())
            }
            _ => None,
        }
    }

    pub(super) fn contacts(&self) -> Contacts {
        self.contacts.clone().unwrap_or_else(|| Contacts::assumed(&self.image))
    }

    /// Parses `elect-surveyed automatic`, `elect-surveyed t-0` and `recover BROKER TOPIC EPOCH`.
    /// Returns `None` for any other command.
    pub(super) fn parse_log_command(&self, words: &[&str]) -> Option<Command> {
        let trigger = match words {
            ["recover", broker, topic, epoch] => {
                let topic = self.image.topic(topic).expect("a topic").id;
                let log = (
                    topic,
                    PartitionIndex::new(0).expect("an index"),
                    LeaderEpoch::new(number(epoch)).expect("an epoch"),
                );
                return Some(Command::RecoverLogs(self.broker_ref(broker).broker, vec![log]));
            }
            ["elect-surveyed", "automatic"] => Trigger::Automatic,
            ["elect-surveyed", partition] => {
                let (topic, index) = partition.rsplit_once('-').expect("topic-partition");
                Trigger::Request(Some(vec![(topic.to_owned(), number(index))]))
            }
            _ => return None,
        };
        Some(Command::ElectUncleanly(UncleanElection { trigger, surveys: self.surveys.clone() }))
    }
}

/// Parses `BROKER=INCARNATION`, with `/gone` if the connection has ended.
fn contact(word: &str) -> (BrokerId, Contact) {
    let (id, rest) = word.split_once('=').expect("broker=incarnation");
    let incarnation = Uuid::from_bytes([number(rest.trim_end_matches("/gone")); 16]);
    (
        BrokerId::new(number(id)).expect("an id"),
        Contact { incarnation, is_connected: !rest.ends_with("/gone") },
    )
}

/// Parses `BROKER=EPOCH/END`, with `/damaged` if the log is, or `BROKER=unavailable`. Instead of
/// `EPOCH`, `1@0,2@80` lists epochs with their start offsets.
fn report(word: &str) -> (BrokerId, LogReport) {
    let (id, rest) = word.split_once('=').expect("broker=report");
    let epoch_start = |text: &str| {
        let (epoch, start) = text.split_once('@').unwrap_or((text, "0"));
        LeaderEpoch::new(number(epoch)).zip(Offset::new(number(start)))
    };
    let report = match rest.split('/').collect::<Vec<_>>()[..] {
        [epochs, end, ..] => {
            let epochs: Vec<_> = epochs.split(',').filter_map(epoch_start).collect();
            LogReport::Open {
                last_epoch: epochs.last().map(|(epoch, _)| *epoch),
                epochs,
                end: Offset::new(number(end)).expect("an offset"),
                is_damaged: rest.ends_with("/damaged"),
            }
        }
        _ => LogReport::Unavailable,
    };
    (BrokerId::new(number(id)).expect("an id"), report)
}
