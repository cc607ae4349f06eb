//! Connection rate quotas for IP addresses (`connection_creation_rate` of `ip` entities).

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use tokio::net::lookup_host;

use logbus_model::TimestampMs;
use logbus_state::metadata::MetadataImage;
use logbus_state::quotas::{Span, Window};

const KEY: &str = "connection_creation_rate";
/// Minimum number of tracked addresses at which idle ones are evicted.
const EVICTION_THRESHOLD: usize = 1_024;

/// Resolves the entity name of a quota, which is an IP address or a host name.
pub(crate) async fn address_of(host: &str) -> Option<IpAddr> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Some(address.to_canonical());
    }
    Some(lookup_host((host, 0)).await.ok()?.next()?.ip().to_canonical())
}

/// The quotas in connections per second.
#[derive(Clone, Debug, Default)]
struct Rates {
    by_address: HashMap<IpAddr, f64>,
    default_rate: Option<f64>,
}

/// The connection rate quotas and recent usage of IP addresses.
#[derive(Debug)]
pub(crate) struct Addresses {
    span: Span,
    rates: ArcSwap<Rates>,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    windows: HashMap<IpAddr, Window>,
    /// The number of tracked addresses that triggers the next eviction.
    evict_at: usize,
}

impl Addresses {
    /// Creates an instance without quotas.
    pub fn new(span: Span) -> Addresses {
        Addresses { span, rates: ArcSwap::default(), usage: Mutex::default() }
    }

    /// Applies the quotas of an image. Quotas for host names apply once the names are resolved.
    pub fn update(self: &Arc<Self>, image: &MetadataImage) {
        let mut rates = Rates::default();
        let mut hosts = Vec::new();
        for (entity, values) in image.quotas() {
            let ([(kind, name)], Some(&rate)) = (entity.as_slice(), values.get(KEY)) else { continue };
            match (kind.as_str(), name) {
                ("ip", None) => rates.default_rate = Some(rate),
                ("ip", Some(name)) => match name.parse::<IpAddr>() {
                    Ok(address) => drop(rates.by_address.insert(address.to_canonical(), rate)),
                    Err(_) => hosts.push((name.clone(), rate)),
                },
                _ => {}
            }
        }
        let rates = Arc::new(rates);
        self.rates.store(Arc::clone(&rates));
        if !hosts.is_empty() {
            logbus_tasks::spawn(Arc::clone(self).add_hosts(rates, hosts));
        }
    }

    /// Resolves host names and adds their quotas, unless the quotas were replaced in the meantime.
    async fn add_hosts(self: Arc<Self>, rates: Arc<Rates>, hosts: Vec<(String, f64)>) {
        let mut resolved = Rates::clone(&rates);
        for (host, rate) in hosts {
            match address_of(&host).await {
                Some(address) => drop(resolved.by_address.insert(address, rate)),
                None => tracing::warn!(host, "ignoring a connection rate quota because its host name does not resolve"),
            }
        }
        self.rates.compare_and_swap(&rates, Arc::new(resolved));
    }

    /// Records a new connection. If it exceeds the quota, returns how long to hold the connection before closing it.
    pub fn turn_away(&self, address: IpAddr) -> Option<Duration> {
        let rates = self.rates.load();
        if rates.default_rate.is_none() && rates.by_address.is_empty() {
            return None;
        }
        let address = address.to_canonical();
        let rate = rates.by_address.get(&address).copied().or(rates.default_rate)?;
        self.count(address, rate, TimestampMs::steady())
    }

    fn count(&self, address: IpAddr, rate: f64, now: TimestampMs) -> Option<Duration> {
        let span = self.span;
        let mut usage = self.usage.lock();
        if usage.windows.len() >= usage.evict_at.max(EVICTION_THRESHOLD) {
            usage.windows.retain(|_, window| !window.is_idle(span, now));
            usage.evict_at = usage.windows.len() * 2;
        }
        let window = usage.windows.entry(address).or_default();
        window.add(span, 1.0, now);
        let wait = window.delay_ms(span, rate, now).min(span.sample_ms());
        if wait <= 0 {
            return None;
        }
        // A rejected connection does not count against the quota.
        window.add(span, -1.0, now);
        Some(Duration::from_millis(wait.unsigned_abs()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_connections_until_the_rate_drops() {
        let addresses = Addresses::new(Span::new(11, 1));
        let now = TimestampMs(0);
        let [one, other] = ["10.0.0.1", "10.0.0.2"].map(|text| text.parse::<IpAddr>().unwrap());
        assert!((0..20).all(|_| addresses.count(one, 2.0, now).is_none()));
        assert_eq!(addresses.count(one, 2.0, now), Some(Duration::from_millis(500)));
        assert_eq!(
            addresses.count(one, 2.0, now),
            Some(Duration::from_millis(500)),
            "rejected connections are not counted"
        );
        assert!(addresses.count(other, 2.0, now).is_none());
        assert!(addresses.count(one, 2.0, now + 12_000).is_none());
    }

    #[test]
    fn evicts_idle_addresses() {
        let addresses = Addresses::new(Span::new(2, 1));
        for i in 0..10_000u32 {
            addresses.count(IpAddr::from(i.to_be_bytes()), 1.0, TimestampMs(i64::from(i)));
        }
        assert!(addresses.usage.lock().windows.len() < 6_000);
    }

    #[tokio::test]
    async fn parses_ip_addresses_without_a_lookup() {
        assert_eq!(address_of("::ffff:127.0.0.1").await, Some([127, 0, 0, 1].into()));
        assert_eq!(address_of("").await, None);
    }
}
