//! The definition of a request fault, and its validation.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::layouts::{GROUP, LAYOUTS, PARTITION, TOPIC, TXN, layout_of};
use super::{LAUNCHER_CLIENT_ID, RequestPart};
use crate::protocol::api::ApiKey;
use crate::protocol::error::ErrorCode;
use crate::types::TopicName;

const DURATION_MAX: Duration = Duration::from_secs(3600);
/// Error codes are looked up by name among the numbers below this.
const ERROR_CODES_END: i16 = 256;
/// The APIs whose responses have no throttle time.
const UNTHROTTLED: [ApiKey; 4] = [
    ApiKey::SaslHandshake,
    ApiKey::SaslAuthenticate,
    ApiKey::WriteTxnMarkers,
    ApiKey::DescribeQuorum,
];
/// The errors that may follow a write. Clients resend the same batch after them, or count it as
/// stored. After any other, some clients give its sequence numbers to new records, which the log
/// would acknowledge as duplicates without storing them.
const AFTER_WRITE_ERRORS: [ErrorCode; 8] = [
    ErrorCode::RequestTimedOut,
    ErrorCode::NotEnoughReplicasAfterAppend,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::LeaderNotAvailable,
    ErrorCode::UnknownTopicOrPartition,
    ErrorCode::KafkaStorageError,
    ErrorCode::DuplicateSequenceNumber,
];

/// A fault as a user wrote it. The fields are the flags of `klog cluster fault add`, and the keys
/// of a fault in `cluster.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[allow(missing_docs)]
pub struct FaultSpec {
    pub api: Option<String>,
    pub topic: Option<String>,
    pub partition: Option<u32>,
    pub group: Option<String>,
    pub txn_id: Option<String>,
    pub client_id: Option<String>,
    pub node: Option<u32>,
    pub error: Option<String>,
    pub delay: Option<String>,
    pub throttle: Option<String>,
    pub disconnect: bool,
    pub drop_response: bool,
    pub times: Option<u64>,
    pub every: Option<u64>,
    pub skip: Option<u64>,
    pub after_write: bool,
}

/// A valid fault.
#[derive(Clone, Debug)]
pub struct RequestFault {
    pub(crate) filter: Filter,
    pub(crate) action: Action,
    /// The limit on hits in the whole cluster.
    pub(crate) times: Option<u64>,
    /// The fault fires on each match whose number, counted after `skip`, is a multiple of this.
    pub(crate) every: u64,
    /// How many matches pass first.
    pub(crate) skip: u64,
    /// Whether the error of a Produce request follows the write.
    pub(crate) is_after_write: bool,
}

/// The requests that a fault or a trace applies to. Every field that is set must match.
#[derive(Clone, Debug)]
pub struct Filter {
    pub(crate) api: Option<ApiKey>,
    pub(crate) topic: Option<String>,
    pub(crate) partition: Option<u32>,
    pub(crate) group: Option<String>,
    pub(crate) txn_id: Option<String>,
    pub(crate) client_id: Option<String>,
    pub(crate) node: Option<u32>,
}

/// What a fault does to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Fails the matching targets without applying them.
    Error(ErrorCode),
    /// Waits before the request is handled.
    Delay(Duration),
    /// Reports a throttle time, and mutes the connection for that long.
    Throttle(Duration),
    /// Closes the connection instead of handling the request.
    Disconnect,
    /// Handles the request, and closes the connection instead of responding.
    DropResponse,
}

impl FaultSpec {
    /// Returns the values of [`Self::api`].
    pub fn api_names() -> Vec<&'static str> {
        LAYOUTS.iter().map(|layout| layout.api.name()).collect()
    }

    /// Returns the values of [`Self::error`], other than numbers.
    pub fn error_names() -> Vec<&'static str> {
        error_codes().map(ErrorCode::name).collect()
    }

    /// Validates the fault. The error is a message for the user.
    pub fn parse(&self) -> Result<RequestFault, String> {
        let filter = self.filter()?;
        let actions = [
            self.error.as_deref().map(parse_error).transpose()?.map(Action::Error),
            self.delay.as_deref().map(parse_duration).transpose()?.map(Action::Delay),
            self.throttle.as_deref().map(parse_duration).transpose()?.map(Action::Throttle),
            self.disconnect.then_some(Action::Disconnect),
            self.drop_response.then_some(Action::DropResponse),
        ];
        let mut actions = actions.into_iter().flatten();
        let (Some(action), None) = (actions.next(), actions.next()) else {
            return Err("a fault needs exactly one action: error, delay, throttle, disconnect or \
                 drop-response"
                .to_owned());
        };

        if let Some(api) = filter.api.filter(|api| !action.applies_to(*api)) {
            return Err(format!(
                "{} responses have no throttle time; use a delay instead",
                api.name()
            ));
        }
        if self.times == Some(0) || self.every == Some(0) {
            return Err("'times' and 'every' must be at least 1".to_owned());
        }
        if self.after_write {
            check_after_write(&filter, action)?;
        }

        // This error tells a producer that its records are stored, so they must be.
        let claims_write = action == Action::Error(ErrorCode::DuplicateSequenceNumber)
            && filter.api.is_none_or(|api| api == ApiKey::Produce);
        Ok(RequestFault {
            filter,
            action,
            times: self.times,
            every: self.every.unwrap_or(1),
            skip: self.skip.unwrap_or(0),
            is_after_write: self.after_write || claims_write,
        })
    }

    /// Rejects a name that no topic can have. It is not part of [`Self::parse`], because a stored
    /// fault of an earlier release may have one.
    pub fn check_topic(&self) -> Result<(), String> {
        let Some(topic) = &self.topic else { return Ok(()) };
        TopicName::new(topic).map(drop).map_err(|error| format!("invalid topic '{topic}': {error}"))
    }

    /// Validates only the fields that select requests. Rejects a filter that no request can match.
    pub fn filter(&self) -> Result<Filter, String> {
        let api = self.api.as_deref().map(parse_api).transpose()?;
        let keys = [
            (TOPIC, "topic", self.topic.is_some()),
            (PARTITION, "partition", self.partition.is_some()),
            (GROUP, "group", self.group.is_some()),
            (TXN, "transactional id", self.txn_id.is_some()),
        ];
        if let Some(layout) = api.and_then(layout_of)
            && let Some((_, name, _)) =
                keys.into_iter().find(|(key, _, is_set)| *is_set && layout.keys & key == 0)
        {
            return Err(format!(
                "{} requests cannot be matched by {name}; match the client id instead",
                layout.api.name()
            ));
        }

        if self.client_id.as_deref() == Some(LAUNCHER_CLIENT_ID) {
            return Err(format!(
                "client id '{LAUNCHER_CLIENT_ID}' belongs to the launcher, whose requests never \
                 match"
            ));
        }
        let FaultSpec { topic, partition, group, txn_id, client_id, node, .. } = self.clone();
        Ok(Filter { api, topic, partition, group, txn_id, client_id, node })
    }
}

impl RequestFault {
    /// Returns how often the fault has fired after this many matches.
    pub(crate) fn hits(&self, matches_count: u64) -> u64 {
        let counted = matches_count.saturating_sub(self.skip);
        (counted / self.every).min(self.times.unwrap_or(u64::MAX))
    }
}

impl Action {
    /// Returns whether the action is possible for requests of `api`.
    pub fn applies_to(self, api: ApiKey) -> bool {
        !(matches!(self, Action::Throttle(_)) && UNTHROTTLED.contains(&api))
    }

    /// Returns whether the action decides the outcome of its targets, so that no later one can.
    pub fn is_exclusive(self) -> bool {
        !matches!(self, Action::Delay(_) | Action::Throttle(_))
    }

    /// Returns the name of the action's flag.
    pub fn name(self) -> &'static str {
        match self {
            Action::Error(_) => "error",
            Action::Delay(_) => "delay",
            Action::Throttle(_) => "throttle",
            Action::Disconnect => "disconnect",
            Action::DropResponse => "drop-response",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Action::Error(code) => write!(f, "error {code}"),
            Action::Delay(time) | Action::Throttle(time) => write!(f, "{} {time:?}", self.name()),
            Action::Disconnect | Action::DropResponse => f.write_str(self.name()),
        }
    }
}

impl Filter {
    /// Checks the fields that need no decoding of the request's body.
    pub(crate) fn matches_header(&self, node: i32, api: ApiKey, client_id: &str) -> bool {
        allows_number(self.node, Some(node))
            && self.api.is_none_or(|own| own == api)
            && allows(&self.client_id, Some(client_id))
    }

    /// Checks the remaining fields.
    pub(crate) fn matches(&self, target: &RequestPart) -> bool {
        allows_number(self.partition, target.partition)
            && allows(&self.topic, target.topic.as_deref())
            && allows(&self.group, target.group.as_deref())
            && allows(&self.txn_id, target.txn_id.as_deref())
    }
}

impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = [
            ("api", self.api.map(|api| api.name().to_owned())),
            ("topic", self.topic.clone()),
            ("partition", self.partition.map(|index| index.to_string())),
            ("group", self.group.clone()),
            ("txn-id", self.txn_id.clone()),
            ("client-id", self.client_id.clone()),
            ("node", self.node.map(|id| id.to_string())),
        ];
        let set: Vec<String> = fields
            .into_iter()
            .filter_map(|(name, value)| Some(format!("{name}={}", value?)))
            .collect();
        if set.is_empty() { f.write_str("all requests") } else { f.write_str(&set.join(" ")) }
    }
}

fn check_after_write(filter: &Filter, action: Action) -> Result<(), String> {
    let (Some(ApiKey::Produce), Action::Error(code)) = (filter.api, action) else {
        return Err("'after-write' needs the API Produce and an error, such as REQUEST_TIMED_OUT"
            .to_owned());
    };
    if AFTER_WRITE_ERRORS.contains(&code) {
        return Ok(());
    }
    Err(format!(
        "{code} cannot follow a write, because a producer may then reuse the batch's sequence \
         numbers and lose records; use one of {}",
        AFTER_WRITE_ERRORS.map(ErrorCode::name).join(", ")
    ))
}

fn allows(wanted: &Option<String>, actual: Option<&str>) -> bool {
    wanted.is_none() || wanted.as_deref() == actual
}

fn allows_number(wanted: Option<u32>, actual: Option<i32>) -> bool {
    wanted.is_none() || wanted.map(i64::from) == actual.map(i64::from)
}

fn parse_api(text: &str) -> Result<ApiKey, String> {
    find_name("API", text, &FaultSpec::api_names()).map(|index| LAYOUTS[index].api)
}

fn error_code(number: i16) -> Option<ErrorCode> {
    Some(ErrorCode::from(number)).filter(|code| code.code() == number && code.is_error())
}

fn error_codes() -> impl Iterator<Item = ErrorCode> {
    (-1..ERROR_CODES_END).filter_map(error_code)
}

/// Accepts a name or a number.
fn parse_error(text: &str) -> Result<ErrorCode, String> {
    if let Ok(number) = text.parse() {
        return error_code(number).ok_or_else(|| {
            format!("unknown error code {number}; use a name such as NOT_ENOUGH_REPLICAS")
        });
    }
    if text.eq_ignore_ascii_case(ErrorCode::None.name()) {
        return Err("NONE is not an error; use a name such as NOT_ENOUGH_REPLICAS".to_owned());
    }
    let codes: Vec<ErrorCode> = error_codes().collect();
    find_name("error", text, &FaultSpec::error_names()).map(|index| codes[index])
}

fn parse_duration(text: &str) -> Result<Duration, String> {
    let parsed =
        text.parse::<jiff::SignedDuration>().ok().and_then(|time| Duration::try_from(time).ok());
    let valid = parsed.filter(|time| {
        (Duration::from_millis(1)..=DURATION_MAX).contains(time) && !text.contains(',')
    });
    valid.ok_or_else(|| {
        format!("invalid duration '{text}': expected 1ms to 1h with a unit, such as 500ms or 2s")
    })
}

/// Returns the position of a name, ignoring case, `_` and `-`. The error suggests the most similar
/// name.
fn find_name(kind: &str, text: &str, names: &[&str]) -> Result<usize, String> {
    let letters = |name: &str| name.replace(['_', '-'], "").to_ascii_lowercase();
    let wanted = letters(text);
    if let Some(index) = names.iter().position(|name| letters(name) == wanted) {
        return Ok(index);
    }
    let nearest = names.iter().min_by_key(|name| {
        let name = letters(name);
        let distance = strsim::levenshtein(&wanted, &name);
        // A typo comes first, and then a name of which the text is a part.
        (distance > 2, !name.contains(&wanted), distance)
    });
    Err(format!("unknown {kind} '{text}'; did you mean {}?", nearest.copied().unwrap_or_default()))
}
