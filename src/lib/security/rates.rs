//! Tracks quota usage and computes throttle times, like Kafka's `DefaultQuotaCallback`,
//! `SampledStat` and `TokenBucket`.
//!
//! Byte, request and connection rates are measured over sliding sample windows. Partition mutations
//! use a token bucket.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use imbl::OrdMap;
use sha2::{Digest, Sha256};

use crate::types::{Tick, host_addresses, host_identity};

use super::quota::{EntityName, Quota, QuotaEntity, QuotaKey};

/// All configured quotas, by entity.
pub type Quotas = OrdMap<QuotaEntity, BTreeMap<QuotaKey, Quota>>;

/// The smallest number of accounts that triggers a sweep for idle ones.
const ACCOUNTS_MIN: usize = 64;
/// Longer names are stored as a digest.
const NAME_BYTES_MAX: usize = 64;

/// The identity by which a client's quota is selected.
#[derive(Clone, Copy, Debug)]
pub struct QuotaClient<'a> {
    /// The authenticated user.
    pub user: &'a str,
    /// The `client.id`.
    pub client_id: &'a str,
}

/// The sample windows over which a rate is measured: `quota.window.num` and
/// `quota.window.size.seconds`.
#[derive(Clone, Copy, Debug)]
pub struct Windows {
    /// The number of windows.
    pub count: u64,
    /// The length of one window, in milliseconds.
    pub ms: u64,
}

impl Windows {
    fn total_ms(self) -> u64 {
        self.count.saturating_mul(self.ms)
    }
}

/// Identifies the clients that share one quota: by user, by client id, by both, or by address.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Account {
    key: QuotaKey,
    names: [Option<Vec<u8>>; 2],
}

/// Returns a name's key in an [`Account`]. Long names are hashed, because a client can send a new
/// 32 KiB client id with every request.
fn account_name(name: &str) -> Vec<u8> {
    if name.len() <= NAME_BYTES_MAX { name.into() } else { Sha256::digest(name).to_vec() }
}

/// Tracks the recent usage of all clients against their quotas.
#[derive(Debug)]
pub struct QuotaTracker {
    quotas: Quotas,
    windows: Windows,
    usage: BTreeMap<Account, Usage>,
    /// The number of accounts that triggers the next sweep.
    sweep_threshold: usize,
    /// The time of the last sweep.
    last_sweep: Tick,
}

impl QuotaTracker {
    /// Creates a tracker with no quotas.
    pub fn new(windows: Windows) -> QuotaTracker {
        QuotaTracker {
            quotas: Quotas::new(),
            windows,
            usage: BTreeMap::new(),
            sweep_threshold: ACCOUNTS_MIN,
            last_sweep: Tick::from_ms(0),
        }
    }

    /// Replaces the quotas. Recorded usage is kept.
    pub fn set(&mut self, quotas: Quotas) {
        self.quotas = quotas;
    }

    /// Returns the most specific quota that applies to a client, and the account that it is charged
    /// to.
    fn quota_of(&self, key: QuotaKey, who: QuotaClient<'_>) -> Option<(Account, Quota)> {
        let name = |name: &str| Some(EntityName::Name(name.to_owned()));
        let user = name(who.user);
        let client_id = name(who.client_id);
        let default = Some(EntityName::Default);
        let candidates = [
            (&user, &client_id),
            (&user, &default),
            (&user, &None),
            (&default, &client_id),
            (&default, &default),
            (&default, &None),
            (&None, &client_id),
            (&None, &default),
        ];
        candidates.into_iter().find_map(|(user, client_id)| {
            let entity = QuotaEntity { user: user.clone(), client_id: client_id.clone(), ip: None };
            let quota = self.quotas.get(&entity)?.get(&key)?;
            let names = [
                user.as_ref().map(|_| account_name(who.user)),
                client_id.as_ref().map(|_| account_name(who.client_id)),
            ];
            Some((Account { key, names }, *quota))
        })
    }

    /// Returns the largest fetch that does not by itself exceed the client's quota, in bytes, or
    /// `None` if it has no quota.
    pub fn read_bytes_max(&self, client: QuotaClient<'_>) -> Option<f64> {
        let (_, quota) = self.quota_of(QuotaKey::ConsumerByteRate, client)?;
        Some(quota.get() * self.span_ms() as f64 / 1000.0)
    }

    /// Records usage. Returns the throttle time in milliseconds that brings the client's rate back
    /// to its quota, or 0 if it is within it.
    pub fn spend(&mut self, now: Tick, key: QuotaKey, client: QuotaClient<'_>, amount: f64) -> u64 {
        let Some((account, quota)) = self.quota_of(key, client) else { return 0 };
        let throttle_ms = self.record(now, account, quota.get(), amount);
        // Like Kafka, cap the throttle time of a request quota at one window.
        if key == QuotaKey::RequestPercentage {
            throttle_ms.min(self.windows.ms)
        } else {
            throttle_ms
        }
    }

    /// Records a new connection, and returns the throttle time of its address in milliseconds. A
    /// throttled connection is not counted.
    pub fn connect(&mut self, now: Tick, from: IpAddr) -> u64 {
        let mut names = host_addresses(from)
            .map(|address| EntityName::Name(address.to_string()))
            .chain([EntityName::Default]);
        let own = names.find_map(|ip| {
            self.quotas.get(&QuotaEntity { ip: Some(ip), ..QuotaEntity::default() })
        });
        let Some(quota) =
            own.and_then(|limits| limits.get(&QuotaKey::ConnectionCreationRate)).copied()
        else {
            return 0;
        };

        let account = Account {
            key: QuotaKey::ConnectionCreationRate,
            names: [Some(account_name(&host_identity(from).to_string())), None],
        };
        let throttle_ms = self.record(now, account.clone(), quota.get(), 1.0);
        if throttle_ms > 0 {
            self.record(now, account, quota.get(), -1.0);
        }
        throttle_ms
    }

    /// Records connections that the broker has accepted from any address. Returns how many
    /// milliseconds the next one must wait to stay within `per_second`.
    pub fn taken(&mut self, now: Tick, per_second: f64, connections: f64) -> u64 {
        self.record(
            now,
            Account { key: QuotaKey::ConnectionCreationRate, names: [None, None] },
            per_second,
            connections,
        )
    }

    /// Takes created or deleted partitions from the client's token bucket, and returns the throttle
    /// time in milliseconds.
    ///
    /// # Errors
    ///
    /// If the bucket is already overdrawn and `strict` is set, nothing is taken and the error is
    /// the throttle time. Set `strict` for clients that understand `THROTTLING_QUOTA_EXCEEDED`.
    pub fn mutate(
        &mut self,
        now: Tick,
        client: QuotaClient<'_>,
        partitions: usize,
        strict: bool,
    ) -> Result<u64, u64> {
        if partitions == 0 {
            return Ok(0);
        }
        let throttle_ms = self.take_tokens(now, client, 0.0);
        if strict && throttle_ms > 0 {
            return Err(throttle_ms);
        }
        Ok(self.take_tokens(now, client, partitions as f64))
    }

    /// Returns the tokens that [`QuotaTracker::mutate`] took for mutations that did not happen. The
    /// result is the remaining throttle time.
    pub fn refund(&mut self, now: Tick, client: QuotaClient<'_>, partitions: usize) -> u64 {
        self.take_tokens(now, client, -(partitions as f64))
    }

    /// Takes tokens from the client's bucket, and returns the milliseconds until it is no longer
    /// overdrawn.
    fn take_tokens(&mut self, now: Tick, client: QuotaClient<'_>, partitions: f64) -> u64 {
        let Some((account, quota)) = self.quota_of(QuotaKey::ControllerMutationRate, client) else {
            return 0;
        };
        let rate = quota.get() / 1000.0;
        let capacity = quota.get() * self.windows.total_ms() as f64 / 1000.0;
        let usage = self.account(now, account);
        let before = usage
            .bucket
            .as_ref()
            .map_or(capacity, |bucket| bucket.tokens + now.ms_since(bucket.updated) as f64 * rate);
        let tokens = before.min(capacity) - partitions;
        let ms_until = |level: f64| ((level - tokens).max(0.0) / rate).ceil() as u64;
        usage.bucket =
            Some(TokenBucket { updated: now, tokens, full_after_ms: ms_until(capacity) });
        ms_until(0.0)
    }

    /// The minimum period over which a rate is measured, in milliseconds.
    fn span_ms(&self) -> u64 {
        self.windows.count.saturating_sub(1).max(1).saturating_mul(self.windows.ms)
    }

    fn record(&mut self, now: Tick, account: Account, per_second: f64, amount: f64) -> u64 {
        let windows = self.windows;
        let span = self.span_ms();
        let usage = self.account(now, account);
        usage.expire_samples(now, windows);
        match usage.samples.back_mut() {
            Some((at, sum)) if now.ms_since(*at) < windows.ms => *sum += amount,
            Some(_) | None if amount != 0.0 => usage.samples.push_back((now, amount)),
            Some(_) | None => (),
        }

        let Some((oldest, _)) = usage.samples.front() else { return 0 };
        let total: f64 = usage.samples.iter().map(|(_, sum)| sum).sum();
        // The time that this usage would have taken at the quota's rate.
        let due_ms = total / per_second * 1000.0;
        (due_ms - now.ms_since(*oldest).max(span) as f64).round().max(0.0) as u64
    }

    /// Returns an account's usage. First drops idle accounts if their number has doubled or all
    /// windows have elapsed since the last sweep.
    fn account(&mut self, now: Tick, account: Account) -> &mut Usage {
        let windows = self.windows;
        if self.usage.len() >= self.sweep_threshold
            || now.ms_since(self.last_sweep) >= windows.total_ms()
        {
            self.last_sweep = now;
            for usage in self.usage.values_mut() {
                usage.expire_samples(now, windows);
            }
            self.usage.retain(|_, usage| {
                !usage.samples.is_empty()
                    || usage
                        .bucket
                        .as_ref()
                        .is_some_and(|bucket| now.ms_since(bucket.updated) < bucket.full_after_ms)
            });
            self.sweep_threshold = (2 * self.usage.len()).max(ACCOUNTS_MIN);
        }
        self.usage.entry(account).or_default()
    }
}

#[derive(Debug, Default)]
struct Usage {
    /// The start time and total usage of each window.
    samples: VecDeque<(Tick, f64)>,
    bucket: Option<TokenBucket>,
}

/// A token bucket for partition mutations, as of its last update. A negative level is a debt.
#[derive(Debug)]
struct TokenBucket {
    updated: Tick,
    tokens: f64,
    /// The time until the bucket is full again, after which it can be dropped.
    full_after_ms: u64,
}

impl Usage {
    fn expire_samples(&mut self, now: Tick, windows: Windows) {
        while self.samples.front().is_some_and(|(at, _)| now.ms_since(*at) >= windows.total_ms()) {
            self.samples.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a tracker from lines such as `user:a client-id:* producer_byte_rate=5`.
    fn tracker(quotas: &[&str]) -> QuotaTracker {
        let mut tracker = QuotaTracker::new(Windows { count: 11, ms: 1000 });
        let mut all = Quotas::new();
        for line in quotas {
            let named = line.split(' ').filter_map(|word| word.split_once(':'));
            let entity = QuotaEntity::read(
                named.map(|(kind, name)| (kind, Some(name).filter(|name| *name != "*"))),
            )
            .expect("an entity");
            for (name, value) in line.split(' ').filter_map(|word| word.split_once('=')) {
                let (key, quota) =
                    Quota::read(&entity, name, value.parse().expect("a number")).expect("a quota");
                all.entry(entity.clone()).or_default().insert(key, quota);
            }
        }
        tracker.set(all);
        tracker
    }

    const WRITE: QuotaKey = QuotaKey::ProducerByteRate;
    const ALICE: QuotaClient<'static> = QuotaClient { user: "alice", client_id: "c" };

    fn at(ms: u64) -> Tick {
        Tick::from_ms(ms)
    }

    #[test]
    fn most_specific_quota_applies() {
        let lines = [
            "client-id:* producer_byte_rate=1",
            "client-id:c producer_byte_rate=2",
            "user:* producer_byte_rate=3",
            "user:* client-id:* producer_byte_rate=4",
            "user:* client-id:c producer_byte_rate=5",
            "user:alice producer_byte_rate=6",
            "user:alice client-id:* producer_byte_rate=7",
            "user:alice client-id:c producer_byte_rate=8",
        ];
        for count in 1..=lines.len() {
            let found = tracker(&lines[..count]).quota_of(WRITE, ALICE).expect("a quota");
            assert_eq!(found.1.get(), count as f64, "{:?}", found.0);
        }
        // A more specific entity with a different quota key has no effect.
        let mixed =
            tracker(&["client-id:* producer_byte_rate=1", "user:alice consumer_byte_rate=2"]);
        assert_eq!(mixed.quota_of(WRITE, ALICE).expect("a quota").1.get(), 1.0);
        assert!(
            tracker(&lines[1..2])
                .quota_of(WRITE, QuotaClient { user: "alice", client_id: "d" })
                .is_none()
        );
    }

    #[test]
    fn throttle_time_brings_rate_back_to_quota() {
        let mut ledger = tracker(&["user:* producer_byte_rate=1000"]);
        assert_eq!(
            ledger.spend(at(0), WRITE, ALICE, 10_000.0),
            0,
            "the rate is measured over at least ten seconds"
        );
        assert_eq!(ledger.spend(at(0), WRITE, ALICE, 500.0), 500);
        assert_eq!(
            ledger.spend(at(0), WRITE, QuotaClient { user: "bob", client_id: "c" }, 500.0),
            0,
            "each user has a quota of their own"
        );
        assert_eq!(ledger.spend(at(10_400), WRITE, ALICE, 0.0), 100);
        assert_eq!(ledger.spend(at(10_500), WRITE, ALICE, 0.0), 0);
        // The sample expires after eleven seconds.
        assert_eq!(ledger.spend(at(11_000), WRITE, ALICE, 10_000.0), 0);
        assert_eq!(
            ledger.spend(at(11_000), QuotaKey::ConsumerByteRate, ALICE, 1e9),
            0,
            "nobody limits this"
        );
    }

    #[test]
    fn request_quota_throttle_is_capped_at_one_window() {
        let mut ledger = tracker(&["client-id:c request_percentage=1"]);
        assert_eq!(ledger.spend(at(0), QuotaKey::RequestPercentage, ALICE, 1000.0), 1000);
    }

    #[test]
    fn mutations_use_a_token_bucket() {
        let mut ledger = tracker(&["user:alice controller_mutation_rate=2"]);
        assert_eq!(ledger.mutate(at(0), ALICE, 22, true), Ok(0), "the store holds eleven seconds");
        assert_eq!(ledger.mutate(at(0), ALICE, 4, true), Ok(2000), "the last may take too much");
        assert_eq!(ledger.mutate(at(500), ALICE, 1, true), Err(1500));
        assert_eq!(
            ledger.mutate(at(500), ALICE, 1, false),
            Ok(2000),
            "an old client cannot be refused"
        );
        assert_eq!(ledger.mutate(at(2500), ALICE, 1, true), Ok(500));
        assert_eq!(
            ledger.mutate(at(2500), QuotaClient { user: "bob", client_id: "c" }, 1000, true),
            Ok(0)
        );
    }

    #[test]
    fn overdrawn_bucket_survives_a_sweep() {
        let mut ledger = tracker(&["client-id:* controller_mutation_rate=1"]);
        assert_eq!(ledger.mutate(at(0), ALICE, 111, true), Ok(100_000));
        for number in 0..2 * ACCOUNTS_MIN {
            assert_eq!(
                ledger.mutate(
                    at(20_000),
                    QuotaClient { user: "", client_id: &number.to_string() },
                    1,
                    true
                ),
                Ok(0)
            );
        }
        assert_eq!(ledger.mutate(at(20_000), ALICE, 1, true), Err(80_000));
    }

    #[test]
    fn throttled_connections_are_not_counted() {
        let mut ledger = tracker(&[
            "ip:* connection_creation_rate=1",
            "ip:10.0.0.1 connection_creation_rate=100",
        ]);
        let [home, other] =
            ["::ffff:127.0.0.1", "10.0.0.1"].map(|ip| ip.parse().expect("an address"));
        for _ in 0..10 {
            assert_eq!(ledger.connect(at(0), home), 0);
        }
        assert_eq!(ledger.connect(at(0), home), 1000);
        assert_eq!(ledger.connect(at(0), home), 1000);
        assert_eq!(ledger.connect(at(0), other), 0);
        assert_eq!(ledger.connect(at(11_000), home), 0);
    }

    #[test]
    fn the_two_loopback_addresses_share_a_connection_quota() {
        for entity in ["ip:*", "ip:127.0.0.1", "ip:::1"] {
            let mut ledger = tracker(&[&format!("{entity} connection_creation_rate=1")]);
            let addresses = ["127.0.0.1", "::1"].map(|ip| ip.parse().expect("an address"));
            for from in addresses.repeat(5) {
                assert_eq!(ledger.connect(at(0), from), 0);
            }
            for from in addresses {
                assert_eq!(ledger.connect(at(0), from), 1000, "{entity} {from}");
            }
        }
    }

    #[test]
    fn broker_wide_connection_rate_is_limited() {
        let mut ledger = tracker(&[]);
        for _ in 0..50 {
            assert_eq!(ledger.taken(at(0), 5.0, 1.0), 0);
        }
        assert_eq!(ledger.taken(at(0), 5.0, 1.0), 200);
        assert_eq!(ledger.taken(at(10_100), 5.0, 0.0), 100);
        assert_eq!(ledger.taken(at(10_100), 6.0, 0.0), 0, "another rate holds at once");
        assert_eq!(ledger.taken(at(10_200), 5.0, 0.0), 0);
    }

    #[test]
    fn largest_windows_do_not_overflow() {
        let capacity = u64::from(i32::MAX.unsigned_abs());
        let mut ledger =
            tracker(&["client-id:* producer_byte_rate=1000 controller_mutation_rate=1"]);
        ledger.windows = Windows { count: capacity, ms: capacity * 1000 };
        assert_eq!([0, 1].map(|ms| ledger.spend(at(ms), WRITE, ALICE, 1e9)), [0, 0]);
        assert_eq!(ledger.refund(at(2), ALICE, 1), 0);
    }

    #[test]
    fn idle_accounts_are_dropped() {
        let mut ledger = tracker(&["client-id:* producer_byte_rate=1000"]);
        for (number, ms) in (0..10_000).zip((0..).step_by(100)) {
            let client_id = number.to_string();
            ledger.spend(at(ms), WRITE, QuotaClient { user: "", client_id: &client_id }, 1.0);
        }
        assert!(ledger.usage.len() <= 300, "{} of 10000 are kept", ledger.usage.len());
    }

    #[test]
    fn long_client_ids_use_bounded_memory() {
        let mut ledger = tracker(&["client-id:* producer_byte_rate=1000"]);
        for number in 0..200 {
            let client_id = format!("{number:30000}");
            assert_eq!(
                ledger.spend(
                    at(0),
                    WRITE,
                    QuotaClient { user: "", client_id: &client_id },
                    10_500.0
                ),
                500,
                "each has its own quota"
            );
        }
        assert!(
            ledger
                .usage
                .keys()
                .flat_map(|account| &account.names)
                .flatten()
                .all(|name| name.len() <= NAME_BYTES_MAX)
        );
        ledger.spend(at(11_000), WRITE, ALICE, 1.0);
        assert_eq!(ledger.usage.len(), 1);
    }
}
