//! Chooses a partition for records that specify none, with hash functions compatible with Kafka's
//! and librdkafka's.

use std::time::Duration;

use crate::client::config::Partitioner;
use crate::host::Instant;
use crate::types::PartitionIndex;

/// A slow writer never fills a batch. Like the Java producer, it switches partitions after this
/// many bytes, if they took [`SLOW`].
const STEP_BYTES: usize = 16 << 10;
const SLOW: Duration = Duration::from_millis(100);
/// The minimum encoded size of a record without its key and value.
const RECORD_BYTES_MIN: usize = 7;
/// The maximum number of random partitions to try in search of one without a backlog.
const DRAWS_MAX: usize = 8;

/// The partitioner state of one writer. Its choices depend only on the seed, the input and its
/// timing.
#[derive(Clone, Debug)]
pub struct PartitionSelector {
    partitioner: Partitioner,
    /// The state of a xorshift generator. It is never 0.
    random: u64,
    sticky_index: usize,
    sticky_bytes: usize,
    /// When the last multiple of [`STEP_BYTES`] was reached, or the sticky partition was chosen.
    step_started: Instant,
    batch_bytes: usize,
}

impl PartitionSelector {
    /// Creates a selector that keeps records without a key in one partition for `batch_bytes`.
    pub fn new(partitioner: Partitioner, seed: u64, batch_bytes: usize) -> PartitionSelector {
        PartitionSelector {
            partitioner,
            random: seed | 1,
            sticky_index: usize::MAX,
            sticky_bytes: 0,
            step_started: Instant::now(),
            batch_bytes,
        }
    }

    /// Returns a partition below `count` for a record of about `bytes_len` bytes. If the key does
    /// not determine it, it is one of `available`. A sticky switch prefers a short `backlog`, so
    /// that a slow leader gets fewer records (KIP-794).
    ///
    /// # Panics
    ///
    /// Panics if `count` is 0 or `available` is empty.
    #[inline]
    pub fn choose(
        &mut self,
        key: Option<&[u8]>,
        bytes_len: usize,
        count: usize,
        available: &[usize],
        backlog: impl Fn(usize) -> usize,
    ) -> usize {
        assert!(count > 0, "a topic has a partition");
        assert!(!available.is_empty(), "without leaders, all partitions are available");
        match (self.partitioner, key) {
            (Partitioner::Murmur2 | Partitioner::RoundRobin, Some(key)) => {
                murmur2_partition(key, count)
            }
            (Partitioner::RoundRobin, None) => {
                let last = self.sticky_index;
                let next = last.checked_add(1).unwrap_or_else(|| self.draw(available.len()));
                self.sticky_index = next % available.len();
                available[self.sticky_index]
            }
            (Partitioner::Consistent, key) => consistent_partition(key.unwrap_or_default(), count),
            (Partitioner::ConsistentRandom, Some(key @ [_, ..])) => {
                consistent_partition(key, count)
            }
            (Partitioner::Fnv1a, Some(key)) => fnv1a_partition(key, count),
            (Partitioner::Random, _) => available[self.draw(available.len())],
            (
                Partitioner::Murmur2
                | Partitioner::ConsistentRandom
                | Partitioner::Fnv1a
                | Partitioner::Sticky,
                _,
            ) => {
                let bytes_len = bytes_len + RECORD_BYTES_MIN;
                let nth =
                    self.choose_sticky(bytes_len, available.len(), |nth| backlog(available[nth]));
                available[nth]
            }
        }
    }

    fn choose_sticky(
        &mut self,
        bytes_len: usize,
        count: usize,
        backlog: impl Fn(usize) -> usize,
    ) -> usize {
        self.sticky_bytes += bytes_len;
        // The clock is read only once per step.
        let mut is_slow = false;
        if self.sticky_bytes % STEP_BYTES < bytes_len {
            let step_started = std::mem::replace(&mut self.step_started, Instant::now());
            is_slow = step_started.elapsed() > SLOW;
        }
        if self.sticky_index >= count || self.sticky_bytes > self.batch_bytes || is_slow {
            self.sticky_index = self.switch_partition(count, backlog);
            self.sticky_bytes = bytes_len;
            self.step_started = Instant::now();
        }
        self.sticky_index
    }

    #[cold]
    fn switch_partition(&mut self, count: usize, backlog: impl Fn(usize) -> usize) -> usize {
        let last = self.sticky_index;
        let mut best = (usize::MAX, 0);
        for _ in 0..DRAWS_MAX {
            // The previous partition is excluded, so that the load always spreads.
            let drawn = if last < count {
                (last + 1 + self.draw(count - 1)) % count
            } else {
                self.draw(count)
            };
            best = std::cmp::min_by_key(best, (backlog(drawn), drawn), |(backlog, _)| *backlog);
            if best.0 == 0 {
                return drawn;
            }
        }
        if last < count && backlog(last) < best.0 { last } else { best.1 }
    }

    fn draw(&mut self, count: usize) -> usize {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        ((u128::from(self.random) * count as u128) >> 64) as usize
    }
}

impl Partitioner {
    /// Returns the value of the `partitioner` property.
    #[doc(hidden)]
    pub fn name(self) -> &'static str {
        match self {
            Partitioner::Murmur2 => "murmur2",
            Partitioner::Consistent => "consistent",
            Partitioner::ConsistentRandom => "consistent_random",
            Partitioner::Fnv1a => "fnv1a",
            Partitioner::Random => "random",
            Partitioner::Sticky => "sticky",
            Partitioner::RoundRobin => "round-robin",
        }
    }

    /// Returns the partition of a key among `count` partitions, or `None` if the key does not
    /// determine it.
    #[doc(hidden)]
    pub fn partition_of_key(self, key: &[u8], count: usize) -> Option<PartitionIndex> {
        let number = match self {
            _ if count == 0 => return None,
            Partitioner::ConsistentRandom if key.is_empty() => return None,
            Partitioner::Random | Partitioner::Sticky => return None,
            Partitioner::Murmur2 | Partitioner::RoundRobin => murmur2_partition(key, count),
            Partitioner::Consistent | Partitioner::ConsistentRandom => {
                consistent_partition(key, count)
            }
            Partitioner::Fnv1a => fnv1a_partition(key, count),
        };
        PartitionIndex::new(i32::try_from(number).ok()?)
    }
}

/// Java's `BuiltInPartitioner.partitionForKey`.
fn murmur2_partition(key: &[u8], count: usize) -> usize {
    // A 32-bit division is several times faster on some processors.
    ((murmur2(key) & 0x7fff_ffff) % u32::try_from(count).unwrap_or(u32::MAX)) as usize
}

/// librdkafka's `rd_kafka_msg_partitioner_consistent`.
fn consistent_partition(key: &[u8], count: usize) -> usize {
    let mut crc = flate2::Crc::new();
    crc.update(key);
    crc.sum() as usize % count
}

/// librdkafka's `rd_kafka_msg_partitioner_fnv1a`: the absolute value of the signed 32-bit FNV-1a
/// hash, as in sarama.
fn fnv1a_partition(key: &[u8], count: usize) -> usize {
    let hash = key
        .iter()
        .fold(0x811c_9dc5, |hash: u32, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193));
    hash.cast_signed().unsigned_abs() as usize % count
}

/// Kafka's `Utils.murmur2` (MurmurHash2 with its seed).
fn murmur2(data: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ data.len() as u32;
    let (words, rest) = data.as_chunks();
    for word in words {
        let mut k = u32::from_le_bytes(*word).wrapping_mul(M);
        k ^= k >> 24;
        hash = hash.wrapping_mul(M) ^ k.wrapping_mul(M);
    }
    if !rest.is_empty() {
        hash ^= rest.iter().rev().fold(0u32, |k, byte| k << 8 | u32::from(*byte));
        hash = hash.wrapping_mul(M);
    }
    hash ^= hash >> 13;
    hash = hash.wrapping_mul(M);
    hash ^ hash >> 15
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are those of Kafka's `UtilsTest.testMurmur2`.
    #[test]
    fn murmur2_matches_kafka() {
        let cases: [(&[u8], i32); 7] = [
            (b"21", -973_932_308),
            (b"foobar", -790_332_482),
            (b"a-little-bit-long-string", -985_981_536),
            (b"a-little-bit-longer-string", -1_486_304_829),
            (b"lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            (b"abc", 479_470_107),
            (b"", 275_646_681),
        ];
        for (key, hash) in cases {
            assert_eq!(murmur2(key).cast_signed(), hash, "{}", String::from_utf8_lossy(key));
        }
    }

    #[test]
    fn consistent_is_crc32() {
        // The check value of CRC-32/ISO-HDLC is 0xcbf43926.
        assert_eq!(consistent_partition(b"123456789", 1_000_000_007), 0xcbf4_3926 % 1_000_000_007);
        assert_eq!(consistent_partition(b"", 7), 0);
    }

    /// The expected partitions were observed with librdkafka 2.16.
    #[test]
    fn keyed_partitions_match_librdkafka() {
        for (name, expected) in
            [("fnv1a_random", [49, 0, 90, 52, 19]), ("consistent_random", [80, 41, 59, 30, 17])]
        {
            let mut selector =
                PartitionSelector::new(Partitioner::parse(name).expect("known"), 1, 0);
            assert_eq!(
                ["a", "foobar", "key-1", "kafka", "xxxxxxx"].map(|key| selector.choose(
                    Some(key.as_bytes()),
                    1,
                    97,
                    &[5],
                    |_| 0
                )),
                expected
            );
            assert_eq!(selector.choose(None, 1, 97, &[5], |_| 0), 5);
        }
    }

    #[test]
    fn slow_writer_switches_before_it_fills_a_batch() {
        let mut selector = PartitionSelector::new(Partitioner::Murmur2, 42, 1 << 20);
        let first = selector.choose(None, 0, 2, &[0, 1], |_| 0);
        selector.step_started -= 2 * SLOW;
        let stay_count = (0..STEP_BYTES)
            .take_while(|_| selector.choose(None, 0, 2, &[0, 1], |_| 0) == first)
            .count();
        assert_eq!(stay_count + 1, STEP_BYTES / RECORD_BYTES_MIN);
    }

    #[test]
    fn sticky_partition_changes_after_one_batch() {
        let mut selector = PartitionSelector::new(Partitioner::Sticky, 42, 100);
        let all = [0, 1, 2, 3, 4, 5];
        let first = selector.choose(Some(b"k"), 40, 6, &all, |_| 0);
        assert_eq!(selector.choose(None, 40, 6, &all, |_| 0), first);
        assert_ne!(selector.choose(None, 40, 6, &all, |_| 0), first);
        let fewer = selector.choose(None, 1, 1, &[0], |_| 0);
        assert_eq!(fewer, 0);
    }

    #[test]
    fn partition_with_a_backlog_is_avoided() {
        let shares = |backlogs: &[usize]| {
            let mut selector = PartitionSelector::new(Partitioner::Sticky, 42, 0);
            let mut hits = vec![0; backlogs.len()];
            let all = Vec::from_iter(0..backlogs.len());
            (0..6000).for_each(|_| {
                hits[selector.choose(None, 1, all.len(), &all, |number| backlogs[number])] += 1
            });
            hits.into_iter().map(|hits| (hits + 300) / 600).collect::<Vec<_>>()
        };
        assert_eq!(shares(&[0, 0, 0, 0, 0]), [2; 5]);
        assert_eq!(shares(&[3, 3, 3, 3, 3]), [2; 5]);
        assert_eq!(shares(&[0, 1, 0]), [5, 0, 5]);
        assert_eq!(shares(&[9, 2]), [0, 10]);
        assert_eq!(shares(&[9]), [10]);
    }

    #[test]
    fn random_reaches_every_partition() {
        let mut selector = PartitionSelector::new(Partitioner::Random, 7, 0);
        let mut hits = [0; 6];
        for _ in 0..6000 {
            hits[selector.choose(Some(b"same"), 1, 6, &[0, 1, 2, 3, 4, 5], |_| 0)] += 1;
        }
        assert!(hits.iter().all(|hits| (800..1200).contains(hits)), "{hits:?}");
    }
}
