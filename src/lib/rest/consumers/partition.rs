//! Redpanda's route that reads one partition from an offset, without a consumer instance.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use super::page::Encoder;
use super::{ReadParams, limit_prefetching};
use crate::client::{Client, Consumer, Isolation};
use crate::rest::caller::Caller;
use crate::rest::error::{Code, Result};
use crate::rest::media::{self, Format};
use crate::rest::request::{self, Params};
use crate::tools::Silent;
use crate::tools::offsets::{self, Watermarks};
use crate::tools::read::source::{Plan, Source, SourceEvent};
use crate::types::{Offset, TopicPartition};

/// The reads in progress at one time. Each has its own connections.
pub const READS_MAX: usize = 128;
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(1);

pub async fn read(
    State(slots): State<Arc<Semaphore>>,
    Extension(caller): Extension<Arc<Caller>>,
    Path((topic, partition)): Path<(String, String)>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response> {
    let tp = TopicPartition::new(request::topic(&topic)?, request::partition(&partition)?);
    let query = Params::parse(&uri, &["offset", "timeout", "max_bytes"])?;
    let params = ReadParams::parse(&query, &headers)?;
    let offset = query.number("offset")?.and_then(Offset::new);
    let offset =
        offset.ok_or_else(|| Code::BAD_REQUEST.with("name the first record, as in ?offset=0"))?;
    let format = params.formats.first().copied().unwrap_or(Format::Binary);
    let mut encoder = Encoder::new(&caller, format)?;
    let _slot = slots.try_acquire().map_err(|_| {
        Code::TOO_MANY.with(format!("{READS_MAX} partitions are being read already"))
    })?;

    let mut config = caller.config.clone();
    limit_prefetching(&mut config);
    let client = Client::connect(config).await?;
    check_offset(&client, &tp, offset).await?;
    let mut source = Source::new(Consumer::new(&client), &Silent);
    source
        .start(Plan::following(&BTreeMap::from([(tp.clone(), offset)]), client.cluster()))
        .await?;

    let deadline = Instant::now() + params.timeout_or(DEFAULT_TIMEOUT);
    loop {
        // Records that exist are returned even if the timeout is zero.
        let mut wait = deadline.saturating_duration_since(Instant::now());
        if source.may_have_more(&tp) {
            wait = wait.max(DEFAULT_TIMEOUT);
        }
        let fetched = match source.next(wait).await? {
            Some(SourceEvent::Records { fetched, .. }) => fetched,
            Some(SourceEvent::Gap { error, .. }) => return Err(Code::KAFKA_REJECTED.with(error)),
            Some(SourceEvent::Failed { error, .. }) => return Err(error.into()),
            Some(_) => {
                return Err(Code::KAFKA_RETRIABLE.with(format!("{tp} has changed during the read")));
            }
            None => return Ok(media::bytes(format.media_type(), "[]")),
        };
        let bytes_max = params.bytes_max;
        let encoded = tokio::task::spawn_blocking(move || {
            (encoder.page(VecDeque::from([fetched]), bytes_max), encoder)
        });
        let (page, used) = encoded.await.map_err(|error| Code::INTERNAL.with(error))?;
        encoder = used;
        if !page.returned.is_empty() {
            return Ok(media::bytes(format.media_type(), page.body));
        }
        if let Some(error) = page.error {
            return Err(error);
        }
    }
}

/// Fails unless the offset is in the log or at its end.
async fn check_offset(client: &Client, tp: &TopicPartition, offset: Offset) -> Result<()> {
    let wanted = BTreeSet::from([tp.partition.get()]);
    let tps = offsets::list_partitions(client, tp.topic.as_str(), Some(&wanted)).await?;
    let logs = Watermarks::fetch(&client.admin(), &tps, Isolation::ReadUncommitted).await?;
    let (start, end) = logs.require_all()?.of(tp).unwrap_or_default();
    if !(start..=end).contains(&offset) {
        return Err(Code::KAFKA_REJECTED.with(format!(
            "offset {offset} is out of range: {tp} starts at {start} and ends at {end}"
        )));
    }
    Ok(())
}
