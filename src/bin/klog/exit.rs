//! How a command ends: what went wrong as a person and a script read it, and the exit code.
//! 0 is "all done", 1 "something failed", 2 "you typed something that klog does not understand". Broken pipe is success.
//! It must never know which verb ran.

pub mod cluster;

use std::fmt;
use std::io;

use klog::client::ErrorCode;
use klog::client::{ApiKey, CONSUMER_PROTOCOL, ClientError, ConfigError};
use serde_json::{Value, json};

use crate::{advice, rights};

/// What to do where no broker is.
const HOW_TO_START: &str = "klog serve starts a node here, klog cluster up a local cluster; -b HOST:PORT names other brokers";

/// A failure with its reason and what to do about it.
#[derive(Debug)]
pub struct Failure {
    /// One word for scripts, `snake_case`.
    pub code: &'static str,
    /// What failed and why.
    pub message: String,
    /// What to do about it.
    pub hint: Option<String>,
    /// The exit code: [`FAILED`] or [`USAGE`].
    pub status: u8,
}

/// Anything failed.
pub const FAILED: u8 = 1;
/// The command line itself was wrong.
pub const USAGE: u8 = 2;

impl Failure {
    /// What a person has agreed to is not so any more.
    pub fn outdated(what: &str) -> Failure {
        Failure::failed("outdated", format!("{what} while the question was open: nothing was done")).hint("the same command asks anew")
    }

    /// Something failed.
    pub fn failed(code: &'static str, message: impl Into<String>) -> Failure {
        Failure { code, message: message.into(), hint: None, status: FAILED }
    }

    /// The command line was wrong.
    pub fn usage(message: impl Into<String>) -> Failure {
        Failure { code: "usage", message: message.into(), hint: None, status: USAGE }
    }

    /// A signal ended what had more to do.
    pub fn interrupted(message: impl Into<String>) -> Failure {
        Failure::failed("interrupted", message)
    }

    /// As scripts read it.
    pub fn json(&self) -> Value {
        let mut error = json!({ "code": self.code, "message": self.message });
        if let Some(hint) = &self.hint {
            error["hint"] = json!(hint);
        }
        error
    }

    /// Adds what to do, see [`advice`].
    pub fn hint(mut self, hint: impl Into<String>) -> Failure {
        self.hint = Some(advice::aimed(&hint.into()));
        self
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Ends with another program's or an already reported exit code: nothing more is said.
#[derive(Debug)]
pub struct Silent(pub u8);

impl fmt::Display for Silent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ended with {}", self.0)
    }
}

impl std::error::Error for Silent {}

/// Whether the reader of our output went away.
pub fn is_broken_pipe(error: &anyhow::Error) -> bool {
    error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>()).any(|cause| cause.kind() == io::ErrorKind::BrokenPipe)
}

/// The failure inside `error`, with the context that was put around it.
pub fn explain(error: &anyhow::Error) -> Failure {
    let message = sentence(error);
    for cause in error.chain() {
        if let Some(failure) = cause.downcast_ref::<Failure>() {
            return Failure { message, hint: failure.hint.clone(), ..*failure };
        }
        if let Some(error) = cause.downcast_ref::<ClientError>() {
            return of_client(error, message);
        }
        if let Some(error) = cause.downcast_ref::<ConfigError>() {
            return of_property(error, message);
        }
        if cause.downcast_ref::<io::Error>().is_some() {
            return Failure::failed("io", message);
        }
    }
    Failure::failed("failed", message)
}

/// The error and its causes. A cause that is told by what it caused is not told twice.
fn sentence(error: &anyhow::Error) -> String {
    let mut text = String::new();
    for cause in error.chain().map(ToString::to_string) {
        if text.ends_with(&cause) {
            continue;
        }
        if !text.is_empty() {
            text.push_str(": ");
        }
        text.push_str(&cause);
    }
    text
}

/// What a client's error is called and what can be done about it.
pub fn of_client(error: &ClientError, message: String) -> Failure {
    let failed = |code| Failure::failed(code, message.clone());
    match error {
        ClientError::NoBroker { tried } => {
            failed("unreachable").hint(tried.iter().find_map(|tried| hint_of_reason(&tried.reason)).unwrap_or(HOW_TO_START))
        }
        // Whoever was named with -b answered; this is where brokers say that they are.
        ClientError::Connect { .. } => failed("unreachable").hint(
            "it is down, or brokers give an address that does not lead to them from here: advertised.listeners, klog serve --advertise",
        ),
        ClientError::Login { address, reason, .. } => failed("login").hint(if address.contains("://") {
            "sasl.oauthbearer.client.id, .client.secret and .scope say who asks for what; some providers want .header.urlencode=true"
        } else if reason.contains("the token") {
            "it has run out, is for others (sasl.oauthbearer.scope), or the broker wants sasl.oauthbearer.extensions: its log says which"
        } else {
            "-X sasl.mechanism=, -X sasl.username= and KLOG_SASL_PASSWORD say who you are"
        }),
        ClientError::NoToken { reason, .. } => failed("no_token").hint(match reason.contains("certificate") {
            true => "-X https.ca.location=FILE names who vouches for the provider",
            false => "sasl.oauthbearer.token.endpoint.url names the provider, or a file with a token; under https a proxy of the environment is used",
        }),
        ClientError::Disconnected { .. } => failed("disconnected"),
        ClientError::Timeout { setting, .. } => failed("timeout").hint(format!("-X {setting}=MS allows more time")),
        ClientError::Broker { code, message, .. } => {
            let failure = failed(code.name());
            // For a batch behind one that it has refused klog borrows a code.
            let hint = hint_of_code(*code).filter(|_| !message.as_ref().is_some_and(|text| text.contains("an earlier batch")));
            match rights::hint(*code).or(hint.map(str::to_owned)) {
                Some(hint) => failure.hint(hint),
                None => failure,
            }
        }
        ClientError::Unsupported { feature, .. } if feature == CONSUMER_PROTOCOL => {
            failed("unsupported").hint("--protocol classic joins a group that every broker knows")
        }
        ClientError::Unsupported { feature, .. } if feature == klog::client::TOPIC_DEFAULTS => {
            failed("unsupported").hint("klog topic create -p N --replicas N says both; so does klog mirror --replicas N")
        }
        ClientError::Unsupported { feature, .. } if feature == ApiKey::InitProducerId.name() => {
            failed("unsupported").hint("-X enable.idempotence=false writes without it, and outside of transactions")
        }
        ClientError::Unsupported { .. } => failed("unsupported"),
        ClientError::Malformed { .. } => failed("malformed_answer"),
        ClientError::CorruptRecords { .. } => failed("corrupt_records"),
        ClientError::UnknownTopic { topic } => {
            failed("unknown_topic").hint(format!("klog topic create {topic} makes it, klog topic list shows what there is"))
        }
        ClientError::Remade { .. } => failed("topic_remade").hint("the same command reads the new one"),
        ClientError::UnknownPartition { .. } => failed("unknown_partition"),
        ClientError::NoLeader { .. } => failed("no_leader").hint("klog topic describe shows the replicas"),
        ClientError::OffsetOutOfRange { .. } | ClientError::NoOffset { .. } | ClientError::Truncated { .. } => {
            failed("offset_out_of_range").hint("klog topic offsets shows what there is")
        }
        ClientError::Config(error) => of_property(error, message),
        ClientError::Usage(_) | ClientError::TopicName(_) => Failure::usage(message),
        ClientError::RecordTooLarge { .. } => failed("record_too_large").hint("-X max.request.size=BYTES allows more"),
        ClientError::Fenced { .. } => {
            failed("fenced").hint("klog txn describe shows who has the id; -X transaction.timeout.ms=MS allows more time")
        }
        ClientError::Undecided { transactional_id, .. } => {
            failed("undecided").hint(format!("klog txn describe {} shows what became of it", advice::word(transactional_id)))
        }
        ClientError::Unsure(reason) if matches!(**reason, ClientError::NoBroker { .. }) => {
            failed("unreachable").hint("look what became of it when the brokers answer again")
        }
        ClientError::Unsure(reason) if let ClientError::Timeout { setting, .. } = **reason => failed("timeout").hint(format!(
            "a change may wait for a controller (klog cluster quorum), or for replicas; -X {setting}=MS allows more time"
        )),
        ClientError::Unsure(reason) => of_client(reason, message),
        ClientError::Closed(_) => failed("closed"),
    }
}

fn of_property(error: &ConfigError, message: String) -> Failure {
    match error {
        ConfigError::Unknown { .. } => Failure::usage(message).hint("klog profile properties lists them"),
        ConfigError::BadValue { .. } => Failure::usage(message),
    }
}

/// What to do where a broker is there, and the reason for which it was not reached has these words.
fn hint_of_reason(reason: &str) -> Option<&'static str> {
    const OWN: &str =
        "it does not take our certificate: -X ssl.keystore.location=FILE names one, or ssl.certificate.location and ssl.key.location";
    const HINTS: &[(&str, &str)] = &[
        // Brokers that want to know who asks give no reason.
        ("closed the connection", "does it want a login or TLS? -X security.protocol=SASL_PLAINTEXT, SSL or SASL_SSL"),
        (
            "tls handshake eof",
            "it may speak no TLS, or none with ECDHE and GCM or ChaCha20: -X security.protocol=PLAINTEXT or SASL_PLAINTEXT",
        ),
        ("no address within", "the name servers do not answer: see /etc/resolv.conf, or give -b an IP address"),
        ("answers in TLS", "-X security.protocol=SSL, or SASL_SSL where it wants a login"),
        ("reset by peer", "it may speak another protocol: -X security.protocol=PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"),
        ("UnknownIssuer", "-X ssl.ca.location=FILE names who vouches for its certificate; for one of version 1, who has signed it"),
        ("CaUsedAsEndEntity", "its certificate vouches for itself: -X ssl.ca.location=FILE with a copy of it says that it is trusted"),
        ("not valid for name", "-b has to name it as its certificate does"),
        ("certificate expired", "its certificate has to be renewed, or a clock to be set"),
        ("certificate not valid yet", "its certificate is of the future: a clock has to be set"),
        (
            "invalid peer certificate",
            "openssl s_client -connect HOST:PORT shows its certificate; -X ssl.ca.location=FILE names who is trusted",
        ),
        ("fatal alert: BadCertificate", OWN),
        ("fatal alert: Certificate", OWN),
        ("fatal alert: UnknownCA", OWN),
    ];
    HINTS.iter().find(|(words, _)| reason.contains(words)).map(|(_, hint)| *hint)
}

/// What to do about a broker's refusal, where that is known.
fn hint_of_code(code: ErrorCode) -> Option<&'static str> {
    const COORDINATOR: &str = "a coordinator needs its partition of __consumer_offsets or __transaction_state: with a leader, enough \
                               replicas in sync (klog topic describe --health under-min-isr) and room on the disk; only a controller \
                               gives it a new leader (klog cluster quorum)";
    // Only some codes have one, and Kafka adds codes: the others speak for themselves.
    const HINTS: &[(ErrorCode, &str)] = &[
        (ErrorCode::MessageTooLarge, "the broker's message.max.bytes or the topic's max.message.bytes is the limit: klog topic config"),
        (
            ErrorCode::InvalidTimestamp,
            "the clocks of this machine and the broker may differ; klog topic config shows what the topic allows",
        ),
        (ErrorCode::RecordListTooLarge, "the topic's segment.bytes is the limit: klog topic config"),
        (
            ErrorCode::UnsupportedForMessageFormat,
            "the topic keeps records as Kafka did before 0.11, or its service takes only plain ones: -X enable.idempotence=false, and no -z",
        ),
        (ErrorCode::RequestTimedOut, "a change that was asked for may be made all the same: look before asking again"),
        (ErrorCode::CoordinatorNotAvailable, COORDINATOR),
        (ErrorCode::CoordinatorLoadInProgress, COORDINATOR),
        (ErrorCode::NotCoordinator, COORDINATOR),
        (
            ErrorCode::ConcurrentTransactions,
            "the id's transaction is being ended, which needs all its partitions: klog txn describe names them, klog topic describe shows them",
        ),
        (ErrorCode::TopicAlreadyExists, "klog topic create --if-not-exists makes that a success"),
        (ErrorCode::UnknownTopicOrPartition, "klog topic list shows what there is"),
        (ErrorCode::NonEmptyGroup, "its members have to stop first: where klog group describe shows them, klog group kick puts them out"),
        (ErrorCode::UnknownMemberId, "the group has members: they have to stop first"),
        (
            ErrorCode::InconsistentGroupProtocol,
            "its members go by another protocol, as those of Kafka Streams and Connect do (klog group list shows it): -g names another group",
        ),
        (ErrorCode::TransactionalIdNotFound, "klog txn list shows what there is"),
        (ErrorCode::UnstableOffsetCommit, "a transaction that is open is about to move the group's positions: klog txn list shows it"),
        (ErrorCode::UnreleasedInstanceId, "the member that has it must leave first: klog group kick puts it out"),
        (ErrorCode::GroupIdNotFound, "klog group list shows what there is"),
        (ErrorCode::GroupSubscribedToTopic, "its members have to stop first"),
        (
            ErrorCode::InvalidSessionTimeout,
            "the broker's group.min.session.timeout.ms and group.max.session.timeout.ms are the limits of -X session.timeout.ms=MS",
        ),
        (
            ErrorCode::InvalidTransactionTimeout,
            "the broker's transaction.max.timeout.ms is the limit: -X transaction.timeout.ms=MS asks for less",
        ),
        (
            ErrorCode::SecurityDisabled,
            "the brokers have no authorizer: klog serve --set authorizer.class.name=StandardAuthorizer --set super.users=User:NAME, where NAME \
             is ANONYMOUS if nobody logs in",
        ),
        (
            ErrorCode::NotController,
            "the brokers know of no controller: a majority of those that vote has to run (klog cluster quorum); what was asked for may \
             still be done then",
        ),
        (ErrorCode::NotEnoughReplicas, "min.insync.replicas asks for more replicas than are in sync: klog topic describe"),
    ];
    HINTS.iter().find(|(known, _)| *known == code).map(|(_, hint)| *hint)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use anyhow::Context;

    use super::*;

    #[test]
    fn context_keeps_code_hint_and_status() {
        let error: anyhow::Error = Failure::usage("no such flag").hint("try --help").into();
        let failure = explain(&error.context("reading the command line"));
        assert_eq!(failure.message, "reading the command line: no such flag");
        assert_eq!(failure.status, USAGE);
        assert_eq!(failure.hint.as_deref(), Some("try --help"));
    }

    #[test]
    fn a_borrowed_code_gets_no_hint() {
        let hint = |message: &str| {
            let (subject, message) = ("t-0".to_owned(), Some(message.to_owned()));
            explain(&ClientError::Broker { subject, code: ErrorCode::NotEnoughReplicas, message }.into()).hint
        };
        assert!(hint("1 of 2 replicas is in sync").is_some());
        assert_eq!(hint("an earlier batch of this producer was refused a moment ago"), None);
    }

    #[test]
    fn a_cause_is_told_once() {
        let told = ClientError::Connect { address: "h:1".to_owned(), source: io::Error::other("refused") };
        assert_eq!(explain(&anyhow::Error::from(told).context("asking")).message, "asking: cannot connect to h:1: refused");
    }

    #[test]
    fn a_broken_pipe_is_found_under_context() {
        let error = Err::<(), _>(io::Error::from(io::ErrorKind::BrokenPipe)).context("writing").unwrap_err();
        assert!(is_broken_pipe(&error));
        let error = Err::<(), _>(io::Error::from(io::ErrorKind::NotFound)).context("writing").unwrap_err();
        assert!(!is_broken_pipe(&error));
    }
}
