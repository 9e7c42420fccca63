//! Decides when the controller adds, promotes or removes a member of the metadata quorum without an
//! operator's request.

use std::collections::BTreeSet;

use crate::broker::controller::{Broker, ClusterImage, QuorumRole};
use crate::broker::quorum::MembershipChange;
use crate::types::{BrokerId, Voting};

use super::roles::Members;

/// Returns the next automatic change of the quorum's members.
///
/// - Every registered broker becomes an observer, and an unregistered node is removed.
/// - An observer is promoted if there would be too few voters or an even number; see [`Voting`].
///   This happens before the voter that it replaces is removed, because that may be the only one.
/// - A voter is removed only if the remaining live voters are a majority, because otherwise no
///   change could add it back. Only voters in `active` count as live; Raft's activity check expires
///   sooner than a broker session.
/// - An observer in `behind` has not replicated the entry that made the promotion necessary, and is
///   not promoted. It may have just crashed, and the quorum would then be stuck.
///
/// Once an operator has added or removed a voter, an observer is promoted only to replace an
/// unregistered voter, and never if the operator has removed it.
pub(super) fn next_member_change(
    members: &Members,
    image: &ClusterImage,
    unregistered: &BTreeSet<BrokerId>,
    active: &BTreeSet<BrokerId>,
    behind: &BTreeSet<BrokerId>,
) -> Option<MembershipChange> {
    let is_member = |id: &BrokerId| members.voters.contains(id) || members.learners.contains(id);
    if let Some(missing) = image.brokers().map(|broker| broker.id).find(|id| !is_member(id)) {
        return Some(MembershipChange::AddLearner(missing));
    }

    // A voter without a registration is still expected to start, unless it was unregistered.
    let is_departing = |id: &BrokerId| unregistered.contains(id) && image.broker(*id).is_none();
    let staying_count = members.voters.iter().filter(|id| !is_departing(id)).count();
    let serves = |id: &BrokerId| image.broker(*id).is_some_and(Broker::is_active);
    let chosen = &image.annotations().quorum_roles;
    let may_promote = chosen.is_empty() || staying_count < members.voters.len();
    let candidates =
        members.learners.iter().copied().filter(|id| {
            may_promote && serves(id) && chosen.get(id) != Some(&QuorumRole::Observer)
        });
    let lacks_voter =
        |followers_count| Voting { voters_count: staying_count, followers_count }.lacks_voter();
    if lacks_voter(candidates.clone().count()) {
        let mut candidates = candidates.filter(|id| !behind.contains(id));
        if !lacks_voter(candidates.clone().count()) {
            return None;
        }
        return candidates.next().map(MembershipChange::AddVoter);
    }

    let votes = |id: &BrokerId| active.contains(id) && (serves(id) || is_departing(id));
    let others_elect = |id: &BrokerId| {
        2 * members.voters.iter().filter(|other| *other != id && votes(other)).count()
            >= members.voters.len()
    };
    let voters = members.voters.iter().filter(|id| is_departing(id) && others_elect(id));
    let mut gone = members.learners.iter().filter(|id| image.broker(**id).is_none()).chain(voters);
    gone.next().copied().map(MembershipChange::Remove)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::broker::controller::{Annotation, Record};
    use crate::types::BrokerEpoch;

    fn ids(numbers: &[i32]) -> BTreeSet<BrokerId> {
        numbers.iter().map(|number| BrokerId::new(*number).unwrap()).collect()
    }

    fn image_of(registered: &[i32]) -> ClusterImage {
        let mut image = ClusterImage::default();
        for id in ids(registered) {
            image.apply(&Record::Broker(Broker::for_test(id, BrokerEpoch::new(1).unwrap())));
        }
        image
    }

    #[test]
    fn membership_changes_keep_an_odd_number_of_voters() {
        // Voters, observers, registered nodes, unregistered nodes, and the expected change.
        type Row = (
            &'static [i32],
            &'static [i32],
            &'static [i32],
            &'static [i32],
            Option<(&'static str, i32)>,
        );

        let rows: [Row; 18] = [
            (&[1, 2, 3], &[4], &[1, 2, 3, 4], &[], None),
            (&[1, 2, 3], &[], &[1, 2, 3, 4], &[], Some(("follows", 4))),
            (&[1, 2, 3], &[4], &[1, 2, 4], &[3], Some(("votes", 4))),
            (&[1, 2, 3, 4], &[], &[1, 2, 4], &[3], Some(("goes", 3))),
            (&[1, 2, 3], &[], &[1, 2], &[3], Some(("goes", 3))),
            (&[1, 2, 3], &[], &[1, 2], &[], None),
            // Node 3 is inactive.
            (&[1, 2, 3], &[], &[1], &[2, 3], Some(("goes", 3))),
            (&[1, 2, 3], &[], &[1, 3], &[2], None),
            // Node 2 is not registered.
            (&[1, 2, 3], &[], &[1], &[3], None),
            (&[1, 2, 3, 4], &[], &[1, 4], &[3], Some(("goes", 3))),
            (&[1], &[2], &[2], &[1], Some(("votes", 2))),
            (&[1, 2], &[], &[2], &[1], Some(("goes", 1))),
            (&[1, 2, 3], &[4], &[1, 2, 3], &[], Some(("goes", 4))),
            // Two voters tolerate no more failures than one.
            (&[1], &[2], &[1, 2], &[], None),
            (&[1], &[2, 3], &[1, 2, 3], &[], Some(("votes", 2))),
            (&[1, 2], &[3], &[1, 2, 3], &[], Some(("votes", 3))),
            (&[1, 2], &[3, 4], &[2, 3, 4], &[1], Some(("votes", 3))),
            (&[1, 2, 3], &[4, 5], &[1, 2, 3, 4, 5], &[], None),
        ];
        for (voters, learners, registered, leaving, expected) in rows {
            let members = Members { voters: ids(voters), learners: ids(learners) };
            let image = image_of(registered);
            let change =
                next_member_change(&members, &image, &ids(leaving), &ids(&[1, 2, 4]), &ids(&[]))
                    .map(|change| match change {
                        MembershipChange::AddLearner(id) => ("follows", id.get()),
                        MembershipChange::AddVoter(id) => ("votes", id.get()),
                        MembershipChange::Remove(id) => ("goes", id.get()),
                    });
            assert_eq!(change, expected, "{voters:?} {learners:?} {registered:?} {leaving:?}");
        }
    }

    #[test]
    fn automatic_promotion_does_not_undo_an_explicit_change() {
        let change = |voters: &[i32], registered: &[i32], unregistered: &[i32]| {
            let mut image = image_of(registered);
            image.apply(
                &Annotation::QuorumRole(BrokerId::new(3).unwrap(), QuorumRole::Observer)
                    .to_record(),
            );
            let members =
                Members { voters: ids(voters), learners: &ids(registered) - &ids(voters) };
            next_member_change(&members, &image, &ids(unregistered), &ids(registered), &ids(&[]))
        };
        assert_eq!(change(&[1, 2], &[1, 2, 3, 4], &[]), None);
        assert_eq!(
            change(&[1, 2, 5], &[1, 2, 3, 4], &[5]),
            BrokerId::new(4).map(MembershipChange::AddVoter)
        );
    }

    #[test]
    fn lagging_observer_is_not_promoted() {
        let change = |learners: &[i32]| {
            let members = Members { voters: ids(&[1]), learners: ids(learners) };
            next_member_change(
                &members,
                &image_of(&[&[1], learners].concat()),
                &ids(&[]),
                &ids(&[1]),
                &ids(&[2]),
            )
        };
        assert!(change(&[2, 3]).is_none());
        assert!(
            matches!(change(&[2, 3, 4]), Some(MembershipChange::AddVoter(id)) if id.get() == 3)
        );
    }
}
