//! Limits the size of a command before it is queued for the controller.
//!
//! Every node stores the resulting records, and fencing and elections have to wait while a command
//! is decided.

use crate::security::{Acl, EntityName};
use crate::types::limits::{CHANGES_PER_REQUEST_MAX, CHANGES_TEXT_BYTES_MAX};

use super::access::{CredentialChange, QuotaChange};
use super::command::{Command, ConfigChange, ConfigUpdate, NewTopic, Operation, Resource};

/// Why a command is too large.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TooLarge {
    /// It has too many items.
    #[error("a request can create or alter at most {limit} items: split it into several requests")]
    Count {
        /// The maximum number of items.
        limit: usize,
    },
    /// It has more than [`CHANGES_TEXT_BYTES_MAX`] of names and values.
    #[error(
        "names and values in a request are limited to {} MiB: split it into several requests",
        CHANGES_TEXT_BYTES_MAX >> 20
    )]
    Text,
}

/// Checks a command against the size limits.
pub fn check_size(command: &Command) -> Result<(), TooLarge> {
    match command {
        Command::CreateTopics { topics, .. } => check(topics, topic_len),
        Command::AlterConfigs { changes, .. } => check(changes, config_len),
        Command::AlterCredentials { changes, .. } | Command::CreateFirstUser(changes) => {
            check(changes, credential_len)
        }
        Command::AlterQuotas { changes, .. } => check(changes, quota_len),
        Command::CreateAcls(acls) => check(acls, acl_len),
        // These are bounded by the existing metadata or have their own limit.
        Command::RegisterBroker(_)
        | Command::UnfenceBroker(_)
        | Command::FenceBroker(_)
        | Command::BeginShutdown(_)
        | Command::EndShutdown(_)
        | Command::UnregisterBroker { .. }
        | Command::AlterPartitions { .. }
        | Command::Reassign { .. }
        | Command::BalanceLeaders
        | Command::Confirm
        | Command::DeleteTopics { .. }
        | Command::CreatePartitions { .. }
        | Command::ElectLeaders { .. }
        | Command::AllocateProducerIds
        | Command::DeleteAcls(_)
        | Command::Annotate(_)
        | Command::RecoverLogs(..)
        | Command::RecordTrims(_)
        | Command::Barrier
        | Command::ElectUncleanly(_) => Ok(()),
    }
}

fn check<T>(changes: &[T], text_len: fn(&T) -> usize) -> Result<(), TooLarge> {
    if changes.len() > CHANGES_PER_REQUEST_MAX {
        return Err(TooLarge::Count { limit: CHANGES_PER_REQUEST_MAX });
    }
    if changes.iter().map(text_len).sum::<usize>() <= CHANGES_TEXT_BYTES_MAX {
        Ok(())
    } else {
        Err(TooLarge::Text)
    }
}

fn settings_len(settings: &[(String, Option<String>)]) -> usize {
    settings.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, String::len)).sum()
}

fn topic_len(topic: &NewTopic) -> usize {
    topic.name.len() + settings_len(&topic.settings)
}

fn config_len(ConfigChange { resource, change }: &ConfigChange) -> usize {
    let name_len = match resource {
        Resource::Topic(name) | Resource::Group(name) => name.len(),
        Resource::Broker(_) | Resource::Cluster => 0,
    };
    let value_len = |operation: &Operation| match operation {
        Operation::Set(value) | Operation::Append(value) | Operation::Subtract(value) => {
            value.as_ref().map_or(0, String::len)
        }
        Operation::Delete => 0,
    };
    let change_len = match change {
        ConfigUpdate::Each(keys) => {
            keys.iter().map(|(key, operation)| key.len() + value_len(operation)).sum()
        }
        ConfigUpdate::All(settings) => settings_len(settings),
    };
    name_len + change_len
}

fn credential_len(change: &CredentialChange) -> usize {
    change.user.len()
        + change.password.as_ref().map_or(0, |password| password.salt.len() + password.salted.len())
}

fn quota_len(QuotaChange { entity, .. }: &QuotaChange) -> usize {
    [&entity.user, &entity.client_id, &entity.ip]
        .into_iter()
        .flatten()
        .filter_map(EntityName::name)
        .map(str::len)
        .sum()
}

fn acl_len(acl: &Acl) -> usize {
    acl.name.len() + acl.rule.principal.len() + acl.rule.host.len()
}
