//! Decides when the metadata quorum needs another voter.

use super::limits::VOTERS_MIN;

/// The number of voters and non-voting nodes in the metadata quorum.
#[derive(Clone, Copy, Debug)]
pub struct Voting {
    /// Nodes that vote.
    pub voters_count: usize,
    /// Non-voting nodes that could be promoted.
    pub followers_count: usize,
}

impl Voting {
    /// Returns whether a node should be promoted to voter.
    ///
    /// The number of voters should be odd, because four tolerate no more failures than three, and
    /// at least [`VOTERS_MIN`]. Growing from one voter to three passes through two, so it starts
    /// only if there are candidates for both steps.
    pub fn lacks_voter(self) -> bool {
        let Voting { voters_count, followers_count } = self;
        let has_few = voters_count < VOTERS_MIN && voters_count + followers_count >= VOTERS_MIN;
        followers_count > 0 && (voters_count.is_multiple_of(2) || has_few)
    }
}
