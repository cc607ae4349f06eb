//! Tracks the usage of users, clients and IP addresses against the quotas in the cluster metadata. Without any quotas,
//! a request costs one atomic load.
//!
//! `runtime/quotas` tracks usage by the rules of `state/quotas`, and keeps a bit mask of the resources that have
//! quotas. `api/produce` and `api/fetch` record bytes. The throttling stage of the request pipeline records the time of
//! every request and writes the longest throttle time into the response, and `net/connection` stops reading until it
//! has passed. The active controller records topic mutations, and `net/listener` records new connections.

mod addresses;

use std::array;
use std::hash::{BuildHasher as _, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;

pub(crate) use self::addresses::{Addresses, address_of};
use super::origin::Origin;
use logbus_config::BrokerConfig;
use logbus_model::TimestampMs;
use logbus_state::metadata::MetadataImage;
use logbus_state::quotas::{Accounts, Limits, QuotaKey, Span};

pub use logbus_state::quotas::{Reading, Resource};

/// Number of shards of the usage accounts, to reduce lock contention.
const SHARDS: usize = 16;
/// Maximum number of users and clients tracked in each shard.
const MAX_ACCOUNTS_PER_SHARD: usize = 1_024;

/// The quotas of this broker's clients.
#[derive(Debug)]
pub struct Quotas {
    /// One bit for each resource that has at least one quota.
    enabled: AtomicU8,
    limits: ArcSwap<[Limits; Resource::ALL.len()]>,
    accounts: [[Mutex<Accounts>; SHARDS]; Resource::ALL.len()],
    hasher: RandomState,
    span: Span,
    addresses: Arc<Addresses>,
}

/// Whether a fetch may return its records, and the throttle time in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Share {
    /// The records are returned. A batch that exceeds the quota on its own is returned too if the client has been idle,
    /// because it could never be fetched otherwise.
    Whole(u32),
    /// No records are returned until the throttle time has passed, and none count against the quota.
    Nothing(u32),
}

/// Returns the configured window over which client usage is measured.
pub(crate) fn span(config: &BrokerConfig) -> Span {
    Span::new(config.quota_window_num(), config.quota_window_size_seconds())
}

impl Quotas {
    /// Creates an instance without quotas. No client is throttled until metadata is loaded.
    pub(crate) fn new(config: &BrokerConfig) -> Quotas {
        let span = span(config);
        let accounts = || Mutex::new(Accounts::new(span, MAX_ACCOUNTS_PER_SHARD));
        Quotas {
            enabled: AtomicU8::new(0),
            limits: ArcSwap::default(),
            accounts: array::from_fn(|_| array::from_fn(|_| accounts())),
            hasher: RandomState::new(),
            span,
            addresses: Arc::new(Addresses::new(span)),
        }
    }

    /// Returns the connection rate quotas of IP addresses.
    pub(crate) const fn addresses(&self) -> &Arc<Addresses> {
        &self.addresses
    }

    /// Applies the quotas of an image.
    pub(crate) fn update(&self, image: &MetadataImage) {
        let limits = Resource::ALL.map(|resource| Limits::new(resource, image.quotas()));
        let mut enabled = 0;
        for (resource, limits) in Resource::ALL.into_iter().zip(&limits) {
            if limits.is_empty() {
                let accounts = self.accounts[resource as usize].iter();
                accounts.for_each(|accounts| *accounts.lock() = Accounts::new(self.span, MAX_ACCOUNTS_PER_SHARD));
            } else {
                enabled |= 1 << resource as u8;
            }
        }
        self.limits.store(Arc::new(limits));
        self.enabled.store(enabled, Ordering::Release);
        self.addresses.update(image);
    }

    /// Returns whether any quota is configured.
    #[inline]
    pub(crate) fn hold_anybody(&self) -> bool {
        self.enabled.load(Ordering::Relaxed) != 0
    }

    /// Returns whether any quota is configured for a resource.
    #[inline]
    pub(crate) fn hold(&self, resource: Resource) -> bool {
        self.enabled.load(Ordering::Relaxed) & (1 << resource as u8) != 0
    }

    /// Calls `inspect` with the usage account of the client. Returns `None` if no quota applies to it.
    fn with_account<T>(
        &self,
        resource: Resource,
        origin: &Origin,
        inspect: impl FnOnce(&mut Accounts, u64, QuotaKey<'_>, f64, TimestampMs) -> T,
    ) -> Option<T> {
        if !self.hold(resource) || !origin.is_client() {
            return None;
        }
        let limits = self.limits.load();
        let client_id = origin.client_id.as_deref().unwrap_or_default();
        let (holder, limit) = limits[resource as usize].lookup(&origin.principal.name, client_id)?;
        let hash = self.hasher.hash_one(holder);
        let mut accounts = self.accounts[resource as usize][hash as usize % SHARDS].lock();
        Some(inspect(&mut accounts, hash, holder, limit, TimestampMs::steady()))
    }

    /// Returns the limit of the quota that applies to a client.
    pub(crate) fn limit(&self, resource: Resource, origin: &Origin) -> Option<f64> {
        let client_id = origin.client_id.as_deref().unwrap_or_default();
        let limits = self.limits.load();
        limits[resource as usize].lookup(&origin.principal.name, client_id).map(|(_, limit)| limit)
    }

    /// Records usage and returns the throttle time in milliseconds.
    fn charge(&self, resource: Resource, origin: &Origin, used: f64) -> u32 {
        let max_throttle_ms = if resource == Resource::Request { self.span.sample_ms() } else { i64::from(i32::MAX) };
        let charge = |accounts: &mut Accounts, hash, holder: QuotaKey<'_>, limit, now| {
            let ms = accounts.charge(hash, holder, limit, used, now).min(max_throttle_ms);
            if ms > 0 {
                accounts.paused(hash, holder, limit, ms, now);
            }
            u32::try_from(ms).unwrap_or(0)
        };
        self.with_account(resource, origin, charge).unwrap_or(0)
    }

    /// Records a produce request of `bytes` bytes, and returns the throttle time in milliseconds.
    #[inline]
    pub(crate) fn produced(&self, origin: &Origin, bytes: usize) -> u32 {
        if self.hold(Resource::Produce) { self.charge(Resource::Produce, origin, bytes as f64) } else { 0 }
    }

    /// Records a fetch of `bytes` bytes, and returns whether the client may receive them now.
    #[inline]
    pub(crate) fn fetched(&self, origin: &Origin, bytes: impl FnOnce() -> usize) -> Share {
        if self.hold_anybody() { self.charge_fetch(origin, bytes() as f64) } else { Share::Whole(0) }
    }

    /// Records a share fetch of `bytes` bytes, which is always sent, and returns the throttle time in milliseconds.
    pub(crate) fn share_fetched(&self, origin: &Origin, bytes: usize) -> u32 {
        if self.hold(Resource::Fetch) { self.charge(Resource::Fetch, origin, bytes as f64) } else { 0 }
    }

    fn charge_fetch(&self, origin: &Origin, bytes: f64) -> Share {
        let owed = |accounts: &mut Accounts, hash, _: QuotaKey<'_>, limit, now| accounts.owed(hash, limit, now);
        let request_throttle_ms =
            self.with_account(Resource::Request, origin, owed).unwrap_or(0).min(self.span.sample_ms());
        let request_throttle_ms = u32::try_from(request_throttle_ms).unwrap_or(0);
        let is_idle = |accounts: &mut Accounts, hash, _: QuotaKey<'_>, _, now| accounts.is_idle(hash, now);
        let was_idle = self.with_account(Resource::Fetch, origin, is_idle).unwrap_or(true);
        let throttle_ms = self.charge(Resource::Fetch, origin, bytes);
        if was_idle && request_throttle_ms == 0 {
            return Share::Whole(throttle_ms);
        }
        match throttle_ms.max(request_throttle_ms) {
            0 => Share::Whole(0),
            throttle_ms => {
                self.with_account(Resource::Fetch, origin, |accounts, hash, _, _, now| {
                    accounts.take_back(hash, bytes, now);
                });
                Share::Nothing(throttle_ms)
            }
        }
    }

    /// Returns the maximum bytes of records in one fetch response. A larger response could never be within the client's
    /// quota.
    #[inline]
    pub(crate) fn fetch_at_most(&self, origin: &Origin) -> usize {
        if !self.hold(Resource::Fetch) {
            return usize::MAX;
        }
        let max_bytes =
            self.with_account(Resource::Fetch, origin, |_, _, _, limit, _| limit * self.span.burst_seconds());
        // A window of one sample allows no burst. Return any amount in that case, and throttle afterwards.
        max_bytes.filter(|bytes| *bytes > 0.0).map_or(usize::MAX, |bytes| bytes as usize)
    }

    /// Records time spent on a client's requests, and returns the throttle time in milliseconds.
    pub(crate) fn worked(&self, origin: &Origin, time: Duration) -> u32 {
        self.charge(Resource::Request, origin, time.as_secs_f64() * 100.0)
    }

    /// Records time spent on a client's requests that have no response yet.
    pub(crate) fn worked_on(&self, origin: &Origin, time: Duration) {
        let percent = time.as_secs_f64() * 100.0;
        self.with_account(Resource::Request, origin, |accounts, hash, holder, limit, now| {
            accounts.charge(hash, holder, limit, percent, now);
        });
    }

    /// Records a throttle time that the controller imposed on a client.
    pub(crate) fn paused_by_controller(&self, origin: &Origin, ms: u32) {
        self.with_account(Resource::Mutations, origin, |accounts, hash, holder, limit, now| {
            accounts.paused(hash, holder, limit, i64::from(ms), now);
        });
    }

    /// Returns the current usage of the clients that have quotas.
    pub fn read(&self) -> Vec<(Resource, Reading)> {
        if !self.hold_anybody() {
            return Vec::new();
        }
        let now = TimestampMs::steady();
        let readings = |resource: Resource| {
            let shards = self.accounts[resource as usize].iter();
            shards.flat_map(move |accounts| accounts.lock().read(now)).map(move |reading| (resource, reading))
        };
        Resource::ALL.into_iter().flat_map(readings).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_state::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{ClientQuotaRecord, EntityData, MetadataRecord};

    fn quota(client_id: &str, key: &str, value: f64) -> MetadataRecord {
        let entity = vec![EntityData { entity_type: "client-id".into(), entity_name: Some(client_id.into()) }];
        MetadataRecord::ClientQuotaRecord(ClientQuotaRecord { entity, key: key.into(), value, remove: false })
    }

    fn quotas(records: &[MetadataRecord]) -> Quotas {
        let mut image = MetadataImage::default();
        records.iter().for_each(|record| image.apply(record, &mut MetadataChanges::default()).unwrap());
        let quotas = Quotas::new(&BrokerConfig::standalone());
        quotas.update(&image);
        quotas
    }

    fn client(id: &str) -> Origin {
        Origin { client_id: Some(id.into()), ..Origin::anonymous() }
    }

    #[test]
    fn throttles_only_the_client_that_exceeds_its_quota() {
        let quotas = quotas(&[quota("greedy", "producer_byte_rate", 1_000.0)]);
        assert_eq!(quotas.produced(&client("greedy"), 9_000), 0);
        assert!(quotas.produced(&client("greedy"), 9_000) > 5_000);
        assert_eq!(quotas.produced(&client("other"), 1 << 30), 0);
        assert_eq!(quotas.fetched(&client("greedy"), || 1 << 30), Share::Whole(0), "another resource");
        assert_eq!(
            quotas.produced(&Origin { is_own: true, ..client("greedy") }, 1 << 30),
            0,
            "internal requests are exempt"
        );
        let read = quotas.read();
        assert_eq!(read.len(), 1);
        assert_eq!((read[0].0, &*read[0].1.client_id, read[0].1.limit), (Resource::Produce, "greedy", 1_000.0));
        quotas.update(&MetadataImage::default());
        assert_eq!(quotas.produced(&client("greedy"), 1 << 30), 0, "the quota was removed");
        assert!(quotas.read().is_empty());
    }

    #[test]
    fn throttled_fetches_do_not_count_against_the_quota() {
        let quotas = quotas(&[quota("slow", "consumer_byte_rate", 1_000.0)]);
        let client = client("slow");
        assert_eq!(quotas.fetch_at_most(&client), 10_000);
        assert_eq!(quotas.fetched(&client, || 9_000), Share::Whole(0));
        for _ in 0..100 {
            let share = quotas.fetched(&client, || 9_000);
            assert!(matches!(share, Share::Nothing(1..=9_000)), "{share:?}: the throttle time does not accumulate");
        }
        assert_eq!(quotas.fetch_at_most(&Origin::anonymous()), usize::MAX);
    }

    #[test]
    fn returns_a_batch_that_is_larger_than_the_quota() {
        let quotas = quotas(&[quota("slow", "consumer_byte_rate", 1_000.0)]);
        let share = quotas.fetched(&client("slow"), || 50_000);
        assert!(matches!(share, Share::Whole(30_000..=40_000)), "{share:?}");
        assert!(matches!(quotas.fetched(&client("slow"), || 1), Share::Nothing(_)));
    }

    #[test]
    fn request_quota_throttles_briefly_and_also_delays_fetches() {
        let quotas = quotas(&[quota("busy", "request_percentage", 10.0)]);
        assert_eq!(quotas.worked(&client("busy"), Duration::from_millis(500)), 0);
        assert_eq!(quotas.worked(&client("busy"), Duration::from_secs(60)), 1_000, "capped at one sample");
        assert_eq!(quotas.fetched(&client("busy"), || 1), Share::Nothing(1_000));
        assert_eq!(quotas.worked(&client("idle"), Duration::from_secs(60)), 0);
    }
}
