//! Clients that commit offsets, and try to read each commit before it is confirmed.
//!
//! Each commit is for a group of its own, so a late request cannot replace it.
//! A commit that was confirmed or read must have been below a high watermark by then, and must last.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::select_all;
use tokio::time::{sleep, timeout};

use crate::broker::peer::{FaultGate, PeerConnection};
use crate::client::{CommittedOffset, GROUPS_TOPIC};
use crate::host::net::TcpStream;
use crate::host::simulated::{Machine, probes};
use crate::protocol::api::k09_offset_fetch::OffsetFetchRequest;
use crate::sim::report::Invariant;
use crate::sim::servers::plan::{CLIENT_PORT, OFFSETS_PARTITIONS_COUNT, id_of, millis};
use crate::sim::servers::world::{Phase, World, retry};
use crate::types::{Offset, PartitionIndex};

use super::{EVENTS, on_own_machine, partitions_of, read_commits};

const CLIENTS_COUNT: u8 = 2;
const READ_INTERVAL: Duration = Duration::from_millis(200);
const READ_TIMEOUT: Duration = Duration::from_secs(1);

/// A commit that a client has learned of.
struct Known {
    group: String,
    /// How it has learned of it.
    verb: &'static str,
    /// The highest high watermarks of `__consumer_offsets` until then.
    high_watermarks: BTreeMap<PartitionIndex, i64>,
}

pub async fn run(world: Arc<World>) {
    let mut clients = Vec::new();
    for number in 1..=CLIENTS_COUNT {
        clients.push(on_own_machine(&world, commit_and_read(Arc::clone(&world), number)));
    }
    let mut known = Vec::new();
    for client in clients {
        known.extend(client.await);
    }
    if world.may_have_lost_data() {
        return;
    }

    let client = world.connect().await;
    let mut places = BTreeMap::new();
    for commit in retry("read the commits", || read_commits(&client)).await {
        places.entry(commit.group).or_insert(commit.place);
    }
    for Known { group, verb, high_watermarks } in known {
        let Some((partition, offset)) = places.get(&group) else {
            let details = format!("the commit of {group} was {verb}, and is lost");
            return world.violate(Invariant::GroupOwnership, details);
        };
        let high_watermark = high_watermarks[partition];
        if offset.get() >= high_watermark {
            let details = format!(
                "the commit of {group} is at offset {offset} of partition {partition}, and was \
                 {verb} at the high watermark {high_watermark}"
            );
            world.violate(Invariant::CommittedState, details);
        }
    }
}

async fn commit_and_read(world: Arc<World>, client_number: u8) -> Vec<Known> {
    let writer = world.connect().await.admin();
    let tp = partitions_of(EVENTS, 1).remove(0);
    let offsets = [(tp, CommittedOffset::at(Offset::ZERO))];
    let mut known = Vec::new();
    let mut commits_count = 0;
    while !world.has_reached(Phase::End) {
        commits_count += 1;
        let group = format!("commit-{client_number}-{commits_count}");
        crate::host::select! {
            results = writer.commit_group_offsets(&group, &offsets, None) => {
                if results.is_ok_and(|results| results.into_iter().all(|(_, one)| one.is_ok())) {
                    known.push(Known::now(&group, "confirmed"));
                }
            }
            () = wait_until_visible(&world, &group) => known.push(Known::now(&group, "read")),
        }
        sleep(millis(0..=400)).await;
    }
    known
}

/// Asks every node, because a client would find a new coordinator only after a backoff.
async fn wait_until_visible(world: &World, group: &str) {
    let poll = |node| async move {
        loop {
            sleep(READ_INTERVAL).await;
            if timeout(READ_TIMEOUT, has_offset(node, group)).await == Ok(Some(true)) {
                return;
            }
        }
    };
    select_all(world.plan.nodes().into_iter().map(poll).map(Box::pin)).await;
}

/// Returns `None` if the node does not respond.
async fn has_offset(node: Machine, group: &str) -> Option<bool> {
    let stream = TcpStream::connect(SocketAddr::new(node.ip(), CLIENT_PORT)).await.ok()?;
    let connection = PeerConnection::over(stream, id_of(node), FaultGate::open());
    let request = OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
    let response = connection.call(7, &request).await.ok()?;
    Some(response.error_code == 0 && !response.topics.is_empty())
}

impl Known {
    fn now(group: &str, verb: &'static str) -> Known {
        let mut high_watermarks = BTreeMap::new();
        for tp in partitions_of(GROUPS_TOPIC, OFFSETS_PARTITIONS_COUNT) {
            high_watermarks
                .insert(tp.partition, probes::offsets_high_watermark(tp.partition.get()));
        }
        Known { group: group.to_owned(), verb, high_watermarks }
    }
}
