//! The process behind a [`Watcher`](super::watcher::Watcher): waits for the reader of klog's stdout,
//! and moves the group back if it fails.

use std::io;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use klog::client::{Admin, ClientError, CommittedOffset, ErrorCode};
use klog::types::{Offset, PartitionIndex, TopicName, TopicPartition};

use super::exec::delivery::is_terminated;
use super::mode::Mode;
use super::pipeline::{Activity, Pipeline, PipelineStatus};
use super::processed::describe_failures;
use super::replay::{list_offsets, not_moved_back};
use super::share;
use super::watcher::{Offsets, Task, VARIABLE};
use crate::context::Context;
use crate::error::{Code, Failure};
use crate::session::Session;

/// How long the pipe may stay open after klog, and the group may keep a member. A script can run
/// klog many times for one reader.
const TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the id of the pipe to watch, if this process is a watcher.
pub fn watched_pipe() -> Option<u64> {
    std::env::var(VARIABLE).ok()?.parse().ok()
}

/// Runs as the watcher of a pipe.
pub fn run(pipe: u64, mode: &Mode, ctx: &Context) -> anyhow::Result<()> {
    let mut pipeline = Pipeline::default();
    pipeline.discover_behind(pipe);
    let session = Session::open_current(ctx);
    if let (Ok(session), Some(group)) = (&session, mode.group()) {
        // This opens the connection to the coordinator.
        let _ = session.block_on(session.client.admin().group_offsets(group, None));
    }
    // Closing the pipe tells the parent to go on.
    rustix::stdio::dup2_stdout(io::stderr())?;
    let Ok((is_following, starts)) = serde_json::from_reader::<_, Task>(io::stdin().lock()) else {
        return Ok(());
    };
    let start = |(topic, partition, offset): (String, i32, i64)| {
        let topic = TopicName::new(&topic).ok()?;
        Some((
            TopicPartition { topic, partition: PartitionIndex::new(partition)? },
            Offset::new(offset)?,
        ))
    };
    let starts: Offsets = starts.into_iter().filter_map(start).collect();

    let PipelineStatus::Failed(failures) = wait_for_end(&pipeline) else { return Ok(()) };
    if starts.is_empty() || is_following && failures.iter().any(|(_, it)| is_terminated(*it)) {
        return Ok(());
    }
    let reason = describe_failures(&failures);
    let moved = session.and_then(|session| {
        let admin = session.client.admin();
        Ok(if let Mode::Share(options, _) = mode {
            session.block_on(share::move_back(&admin, &options.group, &starts))?
        } else {
            session.block_on(move_back(&admin, mode.group().unwrap_or_default(), &starts))?
        })
    });
    let moved = moved.map_err(|error| not_moved_back(&starts, &format!("{error:#}")));
    let moved = moved.context(reason.clone())?;
    let message = format!("{reason}; the next run starts at {}", list_offsets(&moved));
    Err(Failure::failed(Code::ReaderFailed, message).into())
}

fn wait_for_end(pipeline: &Pipeline) -> PipelineStatus {
    let mut last_running = Instant::now();
    loop {
        // The status comes second, so that it includes every stage that has ended.
        let activity = pipeline.activity();
        let status = pipeline.status();
        if activity == Activity::Running {
            last_running = Instant::now();
        }
        let has_failed = matches!(status, PipelineStatus::Failed(_));
        if has_failed || activity == Activity::Ended || last_running.elapsed() >= TIMEOUT {
            return status;
        }
        pipeline.wait(CHECK_INTERVAL);
    }
}

/// Lowers the offsets of a consumer group to `starts`, and returns its new offsets. The watcher of
/// an earlier run may have lowered them further.
async fn move_back(admin: &Admin, group: &str, starts: &Offsets) -> Result<Offsets, ClientError> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let current = admin.group_offsets(group, None).await?;
        let lowest = |tp, start: Offset| current.get(tp).map_or(start, |at| start.min(at.offset));
        let offsets: Vec<_> = starts
            .iter()
            .map(|(tp, at)| (tp.clone(), CommittedOffset::at(lowest(tp, *at))))
            .collect();
        let results = admin.commit_group_offsets(group, &offsets, None).await;
        match results.and_then(|results| results.into_iter().try_for_each(|(_, result)| result)) {
            Ok(()) => return Ok(offsets.into_iter().map(|(tp, at)| (tp, at.offset)).collect()),
            Err(error) if has_members(&error) && Instant::now() < deadline => {
                tokio::time::sleep(CHECK_INTERVAL).await;
            }
            Err(error) => return Err(error),
        }
    }
}

fn has_members(error: &ClientError) -> bool {
    matches!(error.code(), Some(ErrorCode::UnknownMemberId | ErrorCode::RebalanceInProgress))
}
