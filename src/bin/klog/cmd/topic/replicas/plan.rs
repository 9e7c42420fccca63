//! Which brokers a partition shall have: as few moves as the wish allows. Pure: what there is goes in, what shall be comes out.

use std::collections::BTreeSet;

use klog::types::{BrokerId, Placement};

/// What there is of a partition.
#[derive(Clone, Copy, Debug)]
pub struct Present<'a> {
    /// In order: the first one is preferred as leader.
    pub replicas: &'a [BrokerId],
    pub in_sync: &'a [BrokerId],
    pub leader: Option<BrokerId>,
}

/// `count` replicas on brokers of `allowed`: those that the partition has stay in their order, and others come for those that go, or behind them.
/// `None` where there are not so many.
pub fn choose(placement: &mut Placement<'_>, present: Present<'_>, count: usize, allowed: &BTreeSet<BrokerId>) -> Option<Vec<BrokerId>> {
    let mut kept: Vec<BrokerId> = present.replicas.iter().copied().filter(|id| allowed.contains(id)).collect();
    while count < kept.len() {
        kept.remove(last_to_need(placement, &kept, present));
    }
    placement.extend(present.replicas, &kept, count, |id| allowed.contains(&id))
}

/// The place in `chosen` of the one that can best be spared: the last one that is not in sync, else the last follower whose rack has
/// another, else the last follower.
fn last_to_need(placement: &Placement<'_>, chosen: &[BrokerId], present: Present<'_>) -> usize {
    let lags = |id: &BrokerId| !present.in_sync.contains(id);
    let follows = |id: &BrokerId| present.leader != Some(*id);
    let doubles = |id: &BrokerId| follows(id) && placement.shares_rack(*id, chosen.iter());
    chosen
        .iter()
        .rposition(lags)
        .or_else(|| chosen.iter().rposition(doubles))
        .or_else(|| chosen.iter().rposition(follows))
        .unwrap_or(chosen.len() - 1)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use klog::types::Host;

    use super::*;

    fn ids(numbers: &[i32]) -> Vec<BrokerId> {
        numbers.iter().map(|number| BrokerId::new(*number).unwrap()).collect()
    }

    /// Brokers 1 to 4 in racks a, a, b, b with 5, 1, 3, 2 replicas.
    fn check(replicas: &[i32], in_sync: &[i32], count: usize, allowed: &[i32], expected: Option<&[i32]>) {
        let hosts =
            ids(&[1, 2, 3, 4]).into_iter().zip(["a", "a", "b", "b"]).map(|(id, rack)| Host { id, rack: Some(rack), is_active: true });
        let held = ids(&[1, 1, 1, 1, 1, 2, 3, 3, 3, 4, 4]);
        let mut placement = Placement::new(hosts, held.chunks(1));
        let (replicas, in_sync) = (ids(replicas), ids(in_sync));
        let present = Present { replicas: &replicas, in_sync: &in_sync, leader: replicas.first().copied() };
        let chosen = choose(&mut placement, present, count, &ids(allowed).into_iter().collect());
        assert_eq!(chosen, expected.map(ids), "{replicas:?} to {count} of {allowed:?}");
    }

    #[test]
    fn as_few_moves_as_possible() {
        let all = &[1, 2, 3, 4];
        check(&[1], &[1], 1, all, Some(&[1]));
        check(&[1], &[1], 2, all, Some(&[1, 4]));
        check(&[1], &[1], 3, all, Some(&[1, 4, 2]));
        check(&[3, 1], &[3, 1], 1, all, Some(&[3]));
        check(&[3, 1, 2], &[3, 2], 2, all, Some(&[3, 2]));
        check(&[1, 3], &[1, 3], 2, &[4], None);
        check(&[1, 9], &[1], 2, all, Some(&[1, 4]));
    }

    #[test]
    fn who_comes_for_another_has_that_one_s_place() {
        check(&[1, 3], &[1, 3], 2, &[2, 3, 4], Some(&[2, 3]));
        check(&[1, 3], &[1, 3], 1, &[2, 3, 4], Some(&[3]));
        check(&[1, 3], &[1, 3], 3, &[2, 3, 4], Some(&[2, 3, 4]));
    }

    #[test]
    fn fewer_replicas_stay_in_as_many_racks_as_they_can() {
        check(&[2, 1, 3], &[1, 2, 3], 2, &[1, 2, 3, 4], Some(&[2, 3]));
    }

    /// The second replicas that partitions get, one after the other, which have one each, on `leaders`.
    fn seconds(brokers: &[i32], leaders: &[i32]) -> Vec<i32> {
        let (brokers, leaders) = (ids(brokers), ids(leaders));
        let mut placement = Placement::new(brokers.iter().map(|id| Host { id: *id, rack: None, is_active: true }), leaders.chunks(1));
        let second = |replicas| {
            let present = Present { replicas, in_sync: replicas, leader: replicas.first().copied() };
            choose(&mut placement, present, 2, &brokers.iter().copied().collect()).unwrap()[1].get()
        };
        leaders.chunks(1).map(second).collect()
    }

    #[test]
    fn what_was_added_counts_for_the_next() {
        assert_eq!(seconds(&[1, 2, 3], &[1, 1, 1]), [2, 3, 2]);
    }

    #[test]
    fn what_one_broker_leads_is_followed_by_all_others() {
        let of_the_first: BTreeSet<i32> = seconds(&[1, 2, 3, 4], &[1, 2, 3, 4].repeat(6)).into_iter().step_by(4).collect();
        assert_eq!(of_the_first, BTreeSet::from([2, 3, 4]));
    }
}
