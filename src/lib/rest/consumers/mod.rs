//! The v2 routes that read: consumer instances, and single partitions.
//!
//! This file parses requests and finds their instance. `instance` serves them in order, `member`
//! decides what may be committed, and `page` writes the records.

mod instance;
mod member;
mod page;
mod partition;
mod settings;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::extract::{FromRequestParts, Path, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use axum::routing::{delete, get, post};
use axum::{Extension, Router};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::runtime::Handle;
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::{Semaphore, mpsc, oneshot};

use super::caller::Caller;
use super::error::{Code, RestError, Result};
use super::lock;
use super::media::{self, Format};
use super::request::{self, Params};
use crate::client::{Client, ClientConfig, CommittedOffset};
use crate::records::offset_expr::OffsetExpr;
use crate::tools::read::source::Subscription;
use crate::types::{Offset, PartitionIndex, TopicPartition};
use instance::{Call, Instance, Reply};
use page::Encoder;
use settings::Settings;

const UNKNOWN_INSTANCE: Code = Code(40403);
const INSTANCE_EXISTS: Code = Code(40902);
const ILLEGAL_STATE: Code = Code(40903);

/// The instances of all users. Each has a thread.
const INSTANCES_MAX: usize = 256;
/// The requests that wait for one instance.
const QUEUED_CALLS_MAX: usize = 16;
const READ_TIMEOUT_MAX: Duration = Duration::from_secs(30);
const GROUP_BYTES_MAX: usize = 1024;
/// All but the unreserved characters of RFC 3986.
const ESCAPED_IN_PATH: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// An instance has ended if its channel is closed.
type Instances = Arc<Mutex<HashMap<InstanceKey, mpsc::Sender<(Call, Reply)>>>>;

/// Each user has their own instances, and cannot tell whether another has one of the same name.
#[derive(PartialEq, Eq, Hash)]
struct InstanceKey {
    user: Option<String>,
    group: String,
    name: String,
}

pub fn routes() -> Router {
    let path = |rest: &str| format!("/consumers/{{group}}/instances/{{instance}}{rest}");
    let partitions = Router::new()
        .route("/topics/{topic}/partitions/{partition}/records", get(partition::read))
        .with_state(Arc::new(Semaphore::new(partition::READS_MAX)));
    Router::new()
        .route("/consumers/{group}", post(create))
        .route(&path(""), delete(|to: Target| to.call(Call::Delete)))
        .route(&path("/records"), get(read))
        .route(
            &path("/subscription"),
            post(subscribe)
                .get(|to: Target| to.call(Call::ShowSubscription))
                .delete(|to: Target| to.call(Call::Unsubscribe)),
        )
        .route(&path("/assignments"), post(assign).get(|to: Target| to.call(Call::ShowAssignment)))
        .route(&path("/offsets"), post(commit).get(show_committed))
        .route(&path("/positions"), post(seek))
        .route(
            &path("/positions/beginning"),
            post(|to: Target, body: Body| seek_to(OffsetExpr::Start, to, body)),
        )
        .route(
            &path("/positions/end"),
            post(|to: Target, body: Body| seek_to(OffsetExpr::End, to, body)),
        )
        .with_state(Instances::default())
        .merge(partitions)
}

async fn create(
    State(instances): State<Instances>,
    Extension(caller): Extension<Arc<Caller>>,
    Path(group): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response> {
    if group.len() > GROUP_BYTES_MAX {
        return Err(
            Code::BAD_REQUEST.with(format!("the group's name exceeds {GROUP_BYTES_MAX} bytes"))
        );
    }
    let members = read_json(&caller, body).await?.unwrap_or_default();
    let mut config = caller.config.clone();
    limit_prefetching(&mut config);
    config.consumer.group_id = Some(group.clone());
    // Instances with the same static id would fence each other.
    config.consumer.instance_id = None;
    let settings = Settings::parse(members, &mut config)?;
    let encoder = Encoder::new(&caller, settings.format)?;
    let name = settings.name.clone().unwrap_or_else(random_name);

    let key = InstanceKey { user: caller.user.clone(), group: group.clone(), name: name.clone() };
    let calls = register(&instances, key)?;
    let client = Client::connect(config).await?;
    let [group_path, name_path] =
        [&group, &name].map(|text| utf8_percent_encode(text, ESCAPED_IN_PATH).to_string());
    let base_uri =
        format!("{}/consumers/{group_path}/instances/{name_path}", caller.proxy.base_url(&headers));
    let instance = Instance::new(client, group, settings, encoder);
    let stopping = caller.proxy.stopping();
    // The compiler cannot prove that the futures of a `Source<'static>` are `Send`.
    tokio::task::spawn_blocking(move || {
        Handle::current().block_on(Box::pin(instance.run(calls, stopping)))
    });
    Ok(media::json(media::V2, &json!({ "instance_id": name, "base_uri": base_uri })))
}

/// Reserves a name until the receiver is dropped.
fn register(instances: &Instances, key: InstanceKey) -> Result<mpsc::Receiver<(Call, Reply)>> {
    let mut instances = lock(instances);
    instances.retain(|_, calls| !calls.is_closed());
    if instances.contains_key(&key) {
        return Err(INSTANCE_EXISTS
            .with(format!("group '{}' already has an instance '{}'", key.group, key.name)));
    }
    if instances.len() >= INSTANCES_MAX {
        return Err(Code::TOO_MANY.with(format!(
            "{INSTANCES_MAX} consumer instances exist already: delete those that are unused"
        )));
    }
    let (sender, receiver) = mpsc::channel(QUEUED_CALLS_MAX);
    instances.insert(key, sender);
    Ok(receiver)
}

fn random_name() -> String {
    format!("rest-consumer-{:032x}", fastrand::u128(..))
}

/// Bounds the memory of one of many readers.
pub(super) fn limit_prefetching(config: &mut ClientConfig) {
    config.consumer.fetch_bytes_max = 1 << 20;
    config.consumer.queued_bytes_max = 1 << 20;
}

/// The instance that a request's path names.
struct Target {
    caller: Arc<Caller>,
    calls: mpsc::Sender<(Call, Reply)>,
}

impl FromRequestParts<Instances> for Target {
    type Rejection = RestError;

    async fn from_request_parts(parts: &mut Parts, instances: &Instances) -> Result<Target> {
        let path = Path::<(String, String)>::from_request_parts(parts, instances).await;
        let Path((group, name)) = path.map_err(|error| Code::BAD_REQUEST.with(error))?;
        let caller = parts.extensions.get::<Arc<Caller>>().cloned();
        let caller = caller.ok_or_else(|| Code::INTERNAL.with("the request has no caller"))?;
        let key = InstanceKey { user: caller.user.clone(), group, name };
        let Some(calls) = lock(instances).get(&key).cloned() else {
            let mut error = unknown_instance();
            if caller.proxy.config.takes_tokens() {
                error.message += "; it is visible only with the token that created it";
            }
            return Err(error);
        };
        Ok(Target { caller, calls })
    }
}

impl Target {
    async fn call(self, call: Call) -> Result<Response> {
        let (reply, response) = oneshot::channel();
        self.calls.try_send((call, reply)).map_err(|error| match error {
            TrySendError::Full(_) => Code::TOO_MANY
                .with(format!("{QUEUED_CALLS_MAX} requests wait for this instance already")),
            TrySendError::Closed(_) => unknown_instance(),
        })?;
        response.await.map_err(|_| unknown_instance())?
    }

    async fn body<T: DeserializeOwned>(&self, body: Body) -> Result<T> {
        let parsed = read_json(&self.caller, body).await?;
        parsed.ok_or_else(|| Code::UNPROCESSABLE.with("the request needs a JSON body"))
    }
}

fn unknown_instance() -> RestError {
    UNKNOWN_INSTANCE
        .with("there is no such consumer instance; an idle one expires, so create it again")
}

/// Returns `None` for an empty body.
async fn read_json<T: DeserializeOwned>(caller: &Caller, body: Body) -> Result<Option<T>> {
    let bytes = request::read_body(caller, body).await?;
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    request::parse_json(&bytes)
}

/// The parameters of a read. As in Confluent's proxy, a negative number means the default.
struct ReadParams {
    /// The formats in `Accept`.
    formats: Vec<Format>,
    timeout: Option<Duration>,
    bytes_max: usize,
}

impl ReadParams {
    fn parse(query: &Params, headers: &HeaderMap) -> Result<ReadParams> {
        let timeout_ms = query.number::<i64>("timeout")?.and_then(|ms| u64::try_from(ms).ok());
        let bytes_max = query.number::<i64>("max_bytes")?.and_then(|max| usize::try_from(max).ok());
        Ok(ReadParams {
            formats: media::accepted(headers).filter_map(Format::of_media_type).collect(),
            timeout: timeout_ms.map(Duration::from_millis),
            bytes_max: bytes_max.filter(|max| *max > 0).unwrap_or(usize::MAX),
        })
    }

    fn timeout_or(&self, default: Duration) -> Duration {
        self.timeout.unwrap_or(default).min(READ_TIMEOUT_MAX)
    }
}

async fn read(to: Target, uri: Uri, headers: HeaderMap) -> Result<Response> {
    let query = Params::parse(&uri, &["timeout", "max_bytes"])?;
    let params = ReadParams::parse(&query, &headers)?;
    to.call(Call::Read(params)).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SubscriptionBody {
    topics: Option<Vec<String>>,
    topic_pattern: Option<String>,
}

async fn subscribe(to: Target, body: Body) -> Result<Response> {
    let SubscriptionBody { topics, topic_pattern } = to.body(body).await?;
    let subscription = match (topics, topic_pattern) {
        (Some(topics), None) if topics.is_empty() => return to.call(Call::Unsubscribe).await,
        (Some(topics), None) => {
            let names: Result<BTreeSet<_>> =
                topics.iter().map(|name| request::topic(name)).collect();
            Subscription::Named(Vec::from_iter(names?))
        }
        (None, Some(text)) => {
            let pattern =
                regex::Regex::new(&text).and_then(|_| regex::Regex::new(&format!("^(?:{text})$")));
            let pattern = pattern.map_err(|error| {
                Code::UNPROCESSABLE.with(format!("invalid topic_pattern: {error}"))
            })?;
            Subscription::Patterns(vec![(text, pattern)])
        }
        (Some(_), Some(_)) => {
            return Err(
                ILLEGAL_STATE.with("a subscription has topics or a topic_pattern, but not both")
            );
        }
        (None, None) => {
            return Err(Code::UNPROCESSABLE.with("a subscription needs topics or a topic_pattern"));
        }
    };
    check_subscription(&to.caller, &subscription).await?;
    to.call(Call::Subscribe(subscription)).await
}

/// Fails for a subscription that cannot work. A topic may be missing, since it can be created later.
async fn check_subscription(caller: &Caller, subscription: &Subscription) -> Result<()> {
    if caller.config.read_only {
        return Err(Code::DENIED.with(
            "this proxy is read-only and joins no group: post partitions to 'assignments' instead",
        ));
    }
    let Subscription::Named(names) = subscription else { return Ok(()) };
    // The group would silently assign no partitions of a topic that the user may not see.
    for name in names {
        if let Err(error) = caller.topic(name).await
            && error.code != Code::UNKNOWN_TOPIC
        {
            return Err(error);
        }
    }
    Ok(())
}

/// A partition in a request, with the members that only some routes use.
#[derive(Deserialize)]
struct Entry {
    topic: String,
    #[serde(deserialize_with = "request::integer")]
    partition: i32,
    #[serde(default, deserialize_with = "request::integer")]
    offset: Option<i64>,
    metadata: Option<String>,
}

impl Entry {
    fn tp(&self) -> Result<TopicPartition> {
        let partition = PartitionIndex::new(self.partition);
        let partition = partition.ok_or_else(|| {
            Code::UNPROCESSABLE.with(format!("invalid partition {}", self.partition))
        })?;
        Ok(TopicPartition::new(request::topic(&self.topic)?, partition))
    }

    /// Returns the offset that is `distance` after the named one.
    fn offset(&self, distance: i64) -> Result<Offset> {
        let offset = self.offset.and_then(|offset| Offset::new(offset.checked_add(distance)?));
        offset.ok_or_else(|| {
            Code::UNPROCESSABLE.with(format!(
                "{}-{} needs an offset that is not negative",
                self.topic, self.partition
            ))
        })
    }
}

#[derive(Deserialize)]
struct PartitionsBody {
    partitions: Vec<Entry>,
}

async fn read_partitions(to: &Target, body: Body) -> Result<BTreeSet<TopicPartition>> {
    let PartitionsBody { partitions } = to.body(body).await?;
    partitions.iter().map(Entry::tp).collect()
}

async fn assign(to: Target, body: Body) -> Result<Response> {
    let partitions = read_partitions(&to, body).await?;
    to.call(Call::Assign(partitions)).await
}

async fn show_committed(to: Target, body: Body) -> Result<Response> {
    let partitions = read_partitions(&to, body).await?;
    to.call(Call::ShowCommitted(Vec::from_iter(partitions))).await
}

async fn seek_to(end: OffsetExpr, to: Target, body: Body) -> Result<Response> {
    let partitions = read_partitions(&to, body).await?;
    to.call(Call::SeekTo(end, partitions)).await
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PositionsBody {
    offsets: Vec<Entry>,
}

async fn seek(to: Target, body: Body) -> Result<Response> {
    let PositionsBody { offsets } = to.body(body).await?;
    let offsets = offsets.iter().map(|entry| Ok((entry.tp()?, entry.offset(0)?)));
    let offsets = offsets.collect::<Result<BTreeMap<_, _>>>()?;
    to.call(Call::Seek(offsets)).await
}

/// The two proxies name the list differently, and mean different offsets.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct CommitBody {
    /// Confluent's: each offset is that of the last processed record.
    offsets: Option<Vec<Entry>>,
    /// Redpanda's: each offset is that of the next record.
    partitions: Option<Vec<Entry>>,
}

async fn commit(to: Target, body: Body) -> Result<Response> {
    let parsed: Option<CommitBody> = read_json(&to.caller, body).await?;
    let CommitBody { offsets, partitions } = parsed.unwrap_or_default();
    let is_redpanda = partitions.is_some();
    let (entries, distance) = match (offsets, partitions) {
        (None, None) => return to.call(Call::CommitPositions).await,
        (Some(entries), None) => (entries, 1),
        (None, Some(entries)) => (entries, 0),
        (Some(_), Some(_)) => {
            return Err(
                Code::UNPROCESSABLE.with("a commit has offsets or partitions, but not both")
            );
        }
    };
    let mut commits = Vec::new();
    for entry in entries {
        let tp = entry.tp()?;
        let committed = CommittedOffset::at(entry.offset(distance)?);
        commits.push((
            tp,
            CommittedOffset { metadata: entry.metadata.unwrap_or_default(), ..committed },
        ));
    }
    let response = to.call(Call::Commit(commits)).await?;
    Ok(if is_redpanda { instance::no_content(()) } else { response })
}
