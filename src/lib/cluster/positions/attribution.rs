//! Decides whether one of the fetches of a partition is its owner's.
//!
//! Many clients have the same client id by default, so that is not enough. A fetch is another
//! consumer's if it comes from another process, or began before the owner joined. Each member of
//! another group may account for one more. Only a fetch beyond those proves the owner's position.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use crate::client::{GroupInfo, GroupMember};
use crate::cluster::fetches::{ConsumerFetch, FetchReport, MemberAssignments};
use crate::os::sys::{self, Ports};
use crate::types::{BrokerId, WallMs};

/// What is known about one group and the fetches on the cluster.
pub(super) struct Evidence<'a> {
    pub group: &'a GroupInfo,
    pub report: &'a FetchReport,
    pub processes: &'a Processes,
    /// A time after the group's last assignment.
    pub seen_at: WallMs,
    /// When the wait began.
    pub started_at: WallMs,
}

/// A member of another group that may fetch the partition with the owner's client id.
pub(super) struct Rival<'a> {
    pub group: &'a GroupInfo,
    pub member: &'a GroupMember,
    /// The report for its group.
    pub report: &'a FetchReport,
}

/// What the coordinators have recorded about one member.
struct History<'a>(Vec<&'a MemberAssignments>);

/// The processes at the client's end of each connection. A client in a container, on another
/// machine or of another user has none.
#[derive(Debug, Default)]
pub(super) struct Processes(BTreeMap<Ports, BTreeSet<i32>>);

impl Evidence<'_> {
    /// Returns why the `fetches` of a partition whose log begins at `start` do not prove that
    /// `owner` has a position in it, or `None` if they do.
    pub fn missing(
        &self,
        owner: &GroupMember,
        fetches: &[&ConsumerFetch],
        start: i64,
        rivals: &[Rival<'_>],
    ) -> Option<String> {
        let client = format!("client '{}'", owner.client_id);
        let history = History::of(owner, self.report);
        if history.is_disconnected() {
            return Some(format!("{client} is not connected to the coordinator"));
        }

        let joined_at = self.joined_at(owner, &history);
        let (earlier, mut candidates): (Vec<&ConsumerFetch>, Vec<&ConsumerFetch>) = fetches
            .iter()
            .copied()
            .filter(|fetch| is_client(owner, &fetch.client_id, &fetch.client_host))
            .filter(|fetch| self.processes.may_share(&history, fetch.ports))
            .partition(|fetch| {
                self.is_recorded(fetch.fetching_since)
                    && joined_at.is_some_and(|at| fetch.fetching_since < at)
            });
        let assigned_at = self.assigned_at(&history);
        candidates.retain(|fetch| fetch.received_at > assigned_at);
        let Some(latest) = candidates.iter().copied().max_by_key(|fetch| fetch.received_at) else {
            return Some(format!("{client} has not fetched it since its assignment"));
        };

        let can_read = |fetch: &ConsumerFetch| !fetch.has_failed && fetch.fetch_offset >= start;
        candidates.retain(|fetch| can_read(fetch) && fetch.lasts_until(self.started_at));
        if candidates.is_empty() {
            return Some(if can_read(latest) {
                format!("{client} has stopped fetching it")
            } else {
                format!("{client} cannot read at offset {}", latest.fetch_offset)
            });
        }

        // A consumer fetches a partition on one connection to each node.
        let mut rival_group = "";
        for node in candidates.iter().map(|fetch| fetch.node).collect::<BTreeSet<_>>() {
            let candidates = on_node(&candidates, node);
            let rivals = self.unexplained(rivals, on_node(&earlier, node), &candidates);
            // Without a rival for the last candidate, one of them is the owner's.
            rival_group = &rivals.get(candidates.len() - 1)?.group.group;
        }
        Some(format!(
            "the fetches of {client} may be those of a member of group '{rival_group}'; if that \
             one is paused, give it another client.id"
        ))
    }

    /// Returns the rivals that may have sent one of `candidates`, because none of the `earlier`
    /// fetches is theirs.
    fn unexplained<'a>(
        &self,
        rivals: &'a [Rival<'a>],
        mut earlier: Vec<&ConsumerFetch>,
        candidates: &[&ConsumerFetch],
    ) -> Vec<&'a Rival<'a>> {
        let mut rivals: Vec<_> =
            rivals.iter().map(|rival| (rival, History::of(rival.member, rival.report))).collect();
        // The rival that joined last has the fewest fetches to choose from.
        rivals.sort_by_key(|(_, history)| Reverse(history.first_at()));

        let mut unexplained = Vec::new();
        for (rival, history) in rivals {
            let may_send = |fetch: &&ConsumerFetch| self.processes.may_share(&history, fetch.ports);
            // A member that was killed stays in its group until its session expires.
            if history.is_disconnected() || !candidates.iter().any(may_send) {
                continue;
            }
            let is_own = |fetch: &&ConsumerFetch| {
                may_send(fetch) && history.first_at().is_some_and(|at| fetch.fetching_since >= at)
            };
            match earlier.iter().position(is_own) {
                Some(index) => _ = earlier.swap_remove(index),
                None => unexplained.push(rival),
            }
        }
        unexplained
    }

    /// Returns when the consumer first joined the group. It keeps its connections when it gets a
    /// new member id, so a former member counts if it may be the same consumer.
    fn joined_at(&self, owner: &GroupMember, history: &History<'_>) -> Option<WallMs> {
        let is_predecessor = |it: &&MemberAssignments| {
            let has_left = self.group.members.iter().all(|member| member.id != it.member_id);
            let is_alive = it.ports.is_some_and(|ports| self.processes.may_share(history, ports));
            has_left
                && is_client(owner, &it.client_id, &it.client_host)
                && (is_alive || !self.is_recorded(it.first_at))
        };
        let former = self.report.members.iter().filter(is_predecessor).map(|it| it.first_at);
        former.chain(history.first_at()).min()
    }

    fn assigned_at(&self, history: &History<'_>) -> WallMs {
        match history.0.iter().map(|it| it.last_at).max() {
            Some(at) if self.is_recorded(at) => at,
            Some(at) => at.max(self.seen_at),
            None => self.seen_at,
        }
    }

    /// A coordinator's assignment times end with its process.
    fn is_recorded(&self, at: WallMs) -> bool {
        self.report.complete_since.is_some_and(|since| at > since)
    }
}

impl<'a> History<'a> {
    fn of(member: &GroupMember, report: &'a FetchReport) -> History<'a> {
        History(report.members.iter().filter(|it| it.member_id == member.id).collect())
    }

    fn first_at(&self) -> Option<WallMs> {
        self.0.iter().map(|it| it.first_at).min()
    }

    fn is_disconnected(&self) -> bool {
        !self.0.is_empty() && self.0.iter().all(|it| it.ports.is_none())
    }
}

impl Processes {
    /// Finds the processes of the connections in `report` that are new.
    pub fn look_up(&mut self, report: &FetchReport) {
        let of_members = report.members.iter().filter_map(|member| member.ports);
        let mut new = Vec::new();
        for ports in report.fetches.iter().map(|fetch| fetch.ports).chain(of_members) {
            if !self.0.contains_key(&ports) {
                new.push(ports);
            }
            self.0.entry(ports).or_default();
        }
        if new.is_empty() {
            return;
        }
        for (ports, pid) in sys::connection_holders(&new) {
            self.0.entry(ports).or_default().insert(pid);
        }
    }

    /// Returns whether the connection with `ports` may belong to the process of a member.
    fn may_share(&self, member: &History<'_>, ports: Ports) -> bool {
        let known = |ports: Ports| self.0.get(&ports).filter(|pids| !pids.is_empty());
        let Some(pids) = known(ports) else { return true };
        let mut own = member.0.iter().filter_map(|it| known(it.ports?)).peekable();
        own.peek().is_none() || own.any(|own| !own.is_disjoint(pids))
    }
}

fn on_node<'a>(fetches: &[&'a ConsumerFetch], node: BrokerId) -> Vec<&'a ConsumerFetch> {
    fetches.iter().copied().filter(|fetch| fetch.node == node).collect()
}

/// One client may reach `localhost` over both IPv4 and IPv6.
pub(super) fn is_client(member: &GroupMember, client_id: &str, host: &str) -> bool {
    let is_loopback = |host: &str| {
        host.trim_start_matches('/').parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    member.client_id == client_id
        && (member.host == host || (is_loopback(&member.host) && is_loopback(host)))
}
