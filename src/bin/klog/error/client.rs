//! Maps client errors to failure codes and hints.

use klog::client::{ApiKey, ClientError, ConfigError, ErrorCode};
use klog::internal::client::CONSUMER_PROTOCOL;
use klog::internal::config::{self, Scope};

use super::connection;
use super::hints::{Hint, shell_quote};
use super::{Code, Failure};
use klog::internal::tools::admin::required_acls::Resource;

/// Returns a failure with `message` and with the code and hint for `error`.
pub fn from_client(error: &ClientError, message: String) -> Failure {
    let failed = |code| Failure::failed(code, message.clone());
    match error {
        ClientError::NoBroker { tried } => {
            failed(Code::Unreachable).hint(connection::no_broker_hint(tried))
        }
        // A bootstrap broker responded, so the address that failed is an advertised one.
        ClientError::Connect { cause, .. } => {
            failed(Code::Unreachable).hint(connection::advertised_hint(*cause))
        }
        ClientError::Login { cause, .. } => failed(Code::Login).hint(Hint::AuthFailed(*cause)),
        ClientError::NoToken { cause, .. } => {
            failed(Code::NoToken).hint(connection::token_hint(*cause))
        }
        ClientError::Disconnected { .. } => failed(Code::Disconnected),
        ClientError::Timeout { setting, .. } => {
            failed(Code::Timeout).hint(format!("increase the timeout with -X {setting}=MS"))
        }
        ClientError::Broker { code, .. } => {
            let failure = failed(Code::from(*code));
            // klog reuses an unrelated code for a batch that follows a rejected one, so that code's
            // hint would mislead.
            let hint =
                if error.is_blocked_by_earlier_batch() { None } else { hint_for_code(*code) };
            Failure {
                hint: Resource::denied_by(*code).map(Hint::MissingAcl).or(hint.map(Hint::from)),
                ..failure
            }
        }
        ClientError::Unsupported { feature, .. } if feature == CONSUMER_PROTOCOL => {
            failed(Code::Unsupported).hint("use --protocol classic, which all brokers support")
        }
        ClientError::Unsupported { feature, .. }
            if feature == klog::internal::client::TOPIC_DEFAULTS =>
        {
            failed(Code::Unsupported).hint(
                "set the partition count and replication factor: 'klog topic create -p N \
                 --replicas N' or 'klog mirror --replicas N'",
            )
        }
        ClientError::Unsupported { feature, .. } if feature == ApiKey::InitProducerId.name() => {
            failed(Code::Unsupported)
                .hint("produce with -X enable.idempotence=false and without transactions")
        }
        ClientError::Unsupported { .. } => failed(Code::Unsupported),
        ClientError::Malformed { .. } => failed(Code::MalformedAnswer),
        ClientError::CorruptRecords { .. } => failed(Code::CorruptRecords),
        ClientError::UnknownTopic { topic } => failed(Code::UnknownTopic)
            .hint(format!("create it with 'klog topic create {topic}', or see 'klog topic list'")),
        ClientError::TopicRecreated { .. } => {
            failed(Code::TopicRemade).hint("run the command again to read the new topic")
        }
        ClientError::UnknownPartition { .. } => failed(Code::UnknownPartition),
        ClientError::NoLeader { .. } => {
            failed(Code::NoLeader).hint("check the replicas with 'klog topic describe'")
        }
        ClientError::OffsetOutOfRange { .. }
        | ClientError::NoOffset { .. }
        | ClientError::Truncated { .. } => failed(Code::OffsetOutOfRange)
            .hint("see 'klog topic offsets' for the available offsets"),
        ClientError::Config(error) => from_property(error, message),
        ClientError::Usage(_) | ClientError::TopicName(_) => Failure::usage(message),
        ClientError::ReadOnly { .. } => failed(Code::ReadOnly).hint(super::READ_ONLY_HINT),
        ClientError::RecordTooLarge { .. } => failed(Code::Kafka(ErrorCode::MessageTooLarge))
            .hint("raise the limit with -X max.request.size=BYTES"),
        ClientError::Fenced { .. } => failed(Code::Fenced).hint(
            "see 'klog txn describe' for the producer that holds the transactional id, or \
             increase -X transaction.timeout.ms=MS",
        ),
        ClientError::Undecided { transactional_id, .. } => failed(Code::Undecided).hint(format!(
            "to check the outcome, run: klog txn describe {}",
            shell_quote(transactional_id)
        )),
        ClientError::Unsure(reason) if matches!(**reason, ClientError::NoBroker { .. }) => {
            failed(Code::Unreachable)
                .hint("check whether the request took effect once the brokers are reachable")
        }
        ClientError::Unsure(reason) if let ClientError::Timeout { setting, .. } = **reason => {
            failed(Code::Timeout).hint(format!(
                "the change may be waiting for a controller (see 'klog cluster quorum') or for \
                 replicas; increase the timeout with -X {setting}=MS"
            ))
        }
        ClientError::Unsure(reason) => from_client(reason, message),
        ClientError::NewerCommit { .. } => failed(Code::Outdated)
            .hint("check the offsets with 'klog group describe' before you run the command again"),
        ClientError::ClusterChanged { .. } => failed(Code::OtherCluster)
            .hint("if that is intended, run the command again; it will use the new cluster"),
        ClientError::Closed(_) => failed(Code::Closed),
    }
}

pub(super) fn from_property(error: &ConfigError, message: String) -> Failure {
    match error {
        ConfigError::Unknown { .. } => Failure::usage(message)
            .hint("see 'klog profile properties' for the supported properties"),
        ConfigError::BadValue { .. } => Failure::usage(message),
    }
}

/// Classifies the error of a request that set `configs`. If the broker found one invalid, the hint
/// points out a common mistake in them. `scope` is `None` for group configs.
pub fn from_config_request<'a>(
    error: ClientError,
    scope: Option<Scope>,
    configs: impl IntoIterator<Item = (&'a str, &'a str)>,
) -> Failure {
    let is_invalid = error.code() == Some(ErrorCode::InvalidConfig);
    let mut failure = super::classify(&error.into());
    if !is_invalid {
        return failure;
    }
    // Only the message tells an unknown name from an invalid value.
    let is_unknown = |kind| failure.message.contains(&format!("Unknown {kind} config name"));
    if ["topic", "broker", "group"].into_iter().any(is_unknown) {
        failure.code = Code::UnknownSetting;
    }
    match configs.into_iter().find_map(|(name, value)| config_mistake(scope, name, value)) {
        Some(hint) => failure.hint(hint),
        None => failure,
    }
}

fn config_mistake(scope: Option<Scope>, name: &str, value: &str) -> Option<String> {
    let is_known_in = |scope| config::keys(scope).any(|key| key.name == name);
    if scope == Some(Scope::Broker) && is_known_in(Scope::Topic) && !is_known_in(Scope::Broker) {
        return Some(format!(
            "{name} is a topic config: use 'klog topic config set TOPIC {name}=VALUE'"
        ));
    }
    // Some valid values contain both `,` and `=`, such as the distinguished names in
    // ssl.principal.mapping.rules.
    let is_config_name =
        |key: &str| key.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '.');
    let hint = if config::items(value)
        .skip(1)
        .filter_map(|item| item.split_once('='))
        .any(|(key, _)| is_config_name(key))
    {
        "commas do not separate configs: pass each KEY=VALUE as its own argument, repeating the \
         flag if there is one (-c a=1 -c b=2)"
    } else if name.ends_with(".ms") && value.contains(char::is_alphabetic) {
        "the value is in milliseconds; on the command line and in YAML, it can also be a whole \
         number with a unit, such as 90s, 12h or 7d"
    } else if name.ends_with(".bytes") && value.contains(char::is_alphabetic) {
        "the value is in bytes; on the command line and in YAML, it can also have a unit, such as \
         1MB for 1,000,000 or 1MiB for 1,048,576"
    } else {
        return None;
    };
    Some(hint.to_owned())
}

fn hint_for_code(code: ErrorCode) -> Option<&'static str> {
    const COORDINATOR: &str = "the coordinator's partition of __consumer_offsets or \
         __transaction_state needs a leader, enough in-sync replicas (see 'klog topic describe \
         --health under-min-isr') and free disk space; electing a leader needs a controller (see \
         'klog cluster quorum')";
    // The message is enough for the codes that are not listed.
    const HINTS: &[(ErrorCode, &str)] = &[
        (
            ErrorCode::MessageTooLarge,
            "the limit is the broker's message.max.bytes or the topic's max.message.bytes; see \
             'klog topic config'",
        ),
        (
            ErrorCode::InvalidTimestamp,
            "the client and broker clocks may differ; see 'klog topic config' for the topic's \
             timestamp limits",
        ),
        (
            ErrorCode::RecordListTooLarge,
            "the limit is the topic's segment.bytes; see 'klog topic config'",
        ),
        (
            ErrorCode::UnsupportedForMessageFormat,
            "the topic uses a message format older than Kafka 0.11, or the service accepts only \
             plain batches: use -X enable.idempotence=false and omit -z",
        ),
        (
            ErrorCode::ThrottlingQuotaExceeded,
            "other clients may use up the same controller_mutation_rate (see 'klog quota list'); \
             to wait longer, raise -X default.api.timeout.ms",
        ),
        (ErrorCode::RequestTimedOut, "the change may still be applied: check before retrying"),
        (ErrorCode::CoordinatorNotAvailable, COORDINATOR),
        (ErrorCode::CoordinatorLoadInProgress, COORDINATOR),
        (ErrorCode::NotCoordinator, COORDINATOR),
        (
            ErrorCode::ConcurrentTransactions,
            "the previous transaction is still completing and needs all its partitions: list them \
             with 'klog txn describe' and check them with 'klog topic describe'",
        ),
        (
            ErrorCode::TopicAlreadyExists,
            "use 'klog topic create --if-not-exists' to ignore existing topics",
        ),
        (ErrorCode::UnknownTopicOrPartition, "see 'klog topic list'"),
        (
            ErrorCode::NonEmptyGroup,
            "stop the group's consumers first; if 'klog group describe' lists them, remove them \
             with 'klog group kick'",
        ),
        (ErrorCode::UnknownMemberId, "the group has active members: stop them first"),
        (
            ErrorCode::InconsistentGroupProtocol,
            "to read without joining this group, choose another with -g; 'klog group list' shows \
             the type and the assignor of each",
        ),
        (ErrorCode::TransactionalIdNotFound, "see 'klog txn list'"),
        (
            ErrorCode::UnstableOffsetCommit,
            "an open transaction has pending offset commits for the group; see 'klog txn list'",
        ),
        (
            ErrorCode::UnreleasedInstanceId,
            "stop the member that uses this instance id, or remove it with 'klog group kick'",
        ),
        (
            ErrorCode::FencedInstanceId,
            "another consumer has joined with this instance id: give each its own --instance-id",
        ),
        (ErrorCode::GroupIdNotFound, "see 'klog group list'"),
        (ErrorCode::GroupSubscribedToTopic, "stop the group's consumers first"),
        (
            ErrorCode::InvalidSessionTimeout,
            "set -X session.timeout.ms=MS between the broker's group.min.session.timeout.ms and \
             group.max.session.timeout.ms",
        ),
        (
            ErrorCode::InvalidTransactionTimeout,
            "set -X transaction.timeout.ms=MS to at most the broker's transaction.max.timeout.ms",
        ),
        (
            ErrorCode::SecurityDisabled,
            "set authorizer.class.name=StandardAuthorizer on the brokers, with 'klog cluster up \
             --set' or 'klog serve --set'. Without --sasl, also set super.users=User:NAME, where \
             NAME is ANONYMOUS if nobody authenticates",
        ),
        (
            ErrorCode::NotController,
            "there is no active controller: a majority of the voters must be running (see 'klog \
             cluster quorum'); the request may still be applied once a controller is elected",
        ),
        (
            ErrorCode::OffsetNotAvailable,
            "a new leader cannot tell what is committed until min.insync.replicas replicas are in \
             sync; start those that 'klog topic describe --replicas' shows as offline",
        ),
        (
            ErrorCode::NotEnoughReplicas,
            "the ISR is smaller than min.insync.replicas; see 'klog topic describe'",
        ),
    ];
    HINTS.iter().find(|(known, _)| *known == code).map(|(_, hint)| *hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn config_hints_come_from_the_request() {
        for (scope, name, value, expected) in [
            (Scope::Broker, "retention.ms", "1", Some("retention.ms is a topic config")),
            (
                Scope::Topic,
                "cleanup.policy",
                "compact,retention.ms=1",
                Some("commas do not separate configs"),
            ),
            (Scope::Topic, "retention.ms", "7x", Some("the value is in milliseconds")),
            (Scope::Topic, "cleanup.policy", "compact,delete", None),
            (Scope::Broker, "min.insync.replicas", "0", None),
            (Scope::Broker, "ssl.principal.mapping.rules", "RULE:^CN=(.*),OU=x$/$1/", None),
        ] {
            let hint = config_mistake(Some(scope), name, value);
            assert_eq!(hint.is_some(), expected.is_some(), "{name}={value}: {hint:?}");
            assert!(
                hint.unwrap_or_default().starts_with(expected.unwrap_or_default()),
                "{name}={value}"
            );
        }
    }
}
