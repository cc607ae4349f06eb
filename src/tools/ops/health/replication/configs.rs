//! Reads the throttles of lagging replicas, and the replication listeners of their leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{LaggingReplica, Listener, Throttle};
use crate::configs::{self, ConfigEntry, Resource, ResourceType, Source};
use crate::reassign::throttle::{ALL_REPLICAS, FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS};
use logbus_client::security::{ProblemKind, Tls, TlsFailure};
use logbus_client::{Cluster, Permission, Properties, Target};
use logbus_model::CollectRows as _;
use logbus_tasks::JoinSet;
use logbus_wire::messages::list_offsets::ListOffsetsRequest;

/// Maximum number of topics whose configs are read. A throttle that matters applies to some of them.
const MAX_TOPICS: usize = 200;
/// Timeout for the handshake with a replication listener, which a firewall often hides from this machine.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

/// The version of ListOffsets in Kafka 3.9, which is the first release that applies a cluster-wide throttle.
const LIST_OFFSETS_OF_3_9: i16 = 9;

#[derive(Default)]
pub(super) struct Configs {
    /// The configs that could be read. The cluster-wide defaults have an empty broker name.
    entries: BTreeMap<(ResourceType, String), Vec<ConfigEntry>>,
    /// The brokers that are known to apply a cluster-wide throttle.
    with_shared_throttle: BTreeSet<i32>,
}

impl Configs {
    pub(super) async fn read(cluster: &Cluster, lagging: &[LaggingReplica], silent: &[i32]) -> Configs {
        if cluster.was_denied(&Permission::DescribeBrokerConfigs) {
            return Configs::default();
        }

        let brokers = lagging.iter().flat_map(|replica| [replica.leader, replica.follower]).to_set();
        let brokers = Vec::from_iter(brokers.into_iter().filter(|id| !silent.contains(id)));
        let topics = lagging.iter().map(|replica| replica.at.0.as_str()).to_set();
        let topics = topics.into_iter().take(MAX_TOPICS).map(Resource::topic);
        let resources =
            Vec::from_iter(brokers.iter().copied().map(Some).chain([None]).map(Resource::broker).chain(topics));

        // The configs only explain replicas that are reported as out of sync in any case.
        let described = configs::describe(cluster, &resources, false).await.unwrap_or_default().into_iter();
        let by_name = described.filter_map(|each| Some(((each.resource.kind, each.resource.name), each.result.ok()?)));
        let entries = by_name.to_map();

        let mut with_shared_throttle = BTreeSet::new();
        for broker in brokers {
            if let Ok(connection) = cluster.connection(Target::Broker(broker)).await
                && connection.version_of::<ListOffsetsRequest>().is_ok_and(|version| version >= LIST_OFFSETS_OF_3_9)
            {
                with_shared_throttle.insert(broker);
            }
        }
        Configs { entries, with_shared_throttle }
    }

    fn entry(&self, resource: Resource, name: &str) -> Option<&ConfigEntry> {
        let entries = self.entries.get(&(resource.kind, resource.name))?;
        entries.iter().find(|entry| entry.name == name && entry.value.as_ref().is_some_and(|value| !value.is_empty()))
    }

    fn value(&self, resource: Resource, name: &str) -> Option<&str> {
        self.entry(resource, name)?.value.as_deref()
    }

    /// Returns the lower of the leader's and the follower's throttle (KIP-73).
    pub(super) fn throttle_of(&self, replica: &LaggingReplica) -> Option<Throttle> {
        let (topic, partition) = &replica.at;
        let on = |broker: i32, list: &str, rate: &str| {
            let listed = format!("{partition}:{broker}");
            let mut throttled = self.value(Resource::topic(topic), list)?.split(',').map(str::trim);
            if !throttled.any(|each| each == ALL_REPLICAS || each == listed) {
                return None;
            }

            // A rate in the config file has no effect.
            let own =
                self.entry(Resource::broker(Some(broker)), rate).filter(|own| own.source == Source::DynamicBroker);
            let shared =
                self.entry(Resource::broker(None), rate).filter(|_| self.with_shared_throttle.contains(&broker));
            let entry = own.or(shared)?;
            let rate = entry.value.as_ref()?.parse().ok()?;
            Some(Throttle { rate, broker, topic: topic.clone() })
        };

        let of_leader = on(replica.leader, LEADER_REPLICAS, LEADER_RATE);
        of_leader.into_iter().chain(on(replica.follower, FOLLOWER_REPLICAS, FOLLOWER_RATE)).min()
    }

    /// Returns the replication listeners of these brokers, and checks the certificates of those that use TLS.
    pub(super) async fn listeners(&self, cluster: &Cluster, brokers: BTreeSet<i32>) -> Vec<Listener> {
        let mut checks = JoinSet::new();
        for broker in brokers {
            let Some((name, address)) = self.replication_listener(broker) else { continue };
            let uses_tls = self.protocol_of(broker, name).ends_with("SSL");
            let endpoint = format!("{name}://{address}");
            let address = address.to_owned();
            let cluster = cluster.clone();
            checks.spawn(async move {
                let expired_certificate = if uses_tls { expired_certificate(&cluster, &address).await } else { None };
                Listener { broker, endpoint, expired_certificate }
            });
        }
        checks.join_all().await
    }

    /// Returns the name and the advertised address of the listener that followers connect to.
    fn replication_listener(&self, broker: i32) -> Option<(&str, &str)> {
        let value = |name| self.value(Resource::broker(Some(broker)), name);
        let wanted = value("inter.broker.listener.name").or_else(|| value("security.inter.broker.protocol"))?;

        let endpoints = value("advertised.listeners").or_else(|| value("listeners"))?.split(',');
        let mut endpoints = endpoints.filter_map(|endpoint| endpoint.trim().split_once("://"));
        endpoints.find(|(name, _)| name.eq_ignore_ascii_case(wanted))
    }

    fn protocol_of<'a>(&'a self, broker: i32, listener: &'a str) -> &'a str {
        let map = self.value(Resource::broker(Some(broker)), "listener.security.protocol.map").unwrap_or_default();
        let mut pairs = map.split(',').filter_map(|pair| pair.trim().split_once(':'));
        pairs.find(|(name, _)| name.eq_ignore_ascii_case(listener)).map_or(listener, |(_, protocol)| protocol)
    }
}

/// Reads the certificate from a handshake, because no API reports it. Its dates are checked before its issuer, so this
/// client need not trust it.
async fn expired_certificate(cluster: &Cluster, address: &str) -> Option<String> {
    let tls = Tls::from_properties(&Properties::default()).ok()?;
    let limit = cluster.extend_for_latency(HANDSHAKE_TIMEOUT);
    match tls.inspect_over(cluster.config().route(), address, limit).await {
        Err(TlsFailure::Certificate(problem)) if problem.kind == ProblemKind::Expired => Some(problem.text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configs(values: &[(Resource, &str, &str)]) -> Configs {
        let mut configs = Configs::default();
        for (resource, name, value) in values {
            configs.entries.entry((resource.kind, resource.name.clone())).or_default().push(ConfigEntry {
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
                source: Source::DynamicBroker,
                sensitive: false,
                read_only: false,
                synonyms: Vec::new(),
            });
        }
        configs
    }

    #[test]
    fn a_rate_throttles_only_the_replicas_that_their_topic_lists() {
        let mut configs = configs(&[
            (Resource::topic("t"), FOLLOWER_REPLICAS, "0:2, 1:3"),
            (Resource::broker(Some(1)), LEADER_RATE, "5"),
            (Resource::broker(Some(2)), FOLLOWER_RATE, "1000"),
            (Resource::broker(None), FOLLOWER_RATE, "9000"),
        ]);
        configs.with_shared_throttle.insert(3);
        let rate = |partition, follower| {
            let replica = LaggingReplica { at: ("t".to_owned(), partition), leader: 1, follower };
            configs.throttle_of(&replica).map(|throttle| throttle.rate)
        };

        assert_eq!([rate(0, 2), rate(1, 3), rate(1, 2)], [Some(1000), Some(9000), None]);
    }

    #[test]
    fn a_rate_that_the_broker_ignores_is_no_throttle() {
        let replica = LaggingReplica { at: ("t".to_owned(), 0), leader: 1, follower: 2 };
        let listed = || (Resource::topic("t"), FOLLOWER_REPLICAS, ALL_REPLICAS);

        let before_3_9 = configs(&[listed(), (Resource::broker(None), FOLLOWER_RATE, "9")]);
        assert_eq!(before_3_9.throttle_of(&replica), None);

        let mut in_file = configs(&[listed(), (Resource::broker(Some(2)), FOLLOWER_RATE, "9")]);
        in_file.entries.values_mut().flatten().for_each(|entry| entry.source = Source::StaticBroker);
        assert_eq!(in_file.throttle_of(&replica), None);
    }

    #[test]
    fn finds_the_advertised_address_and_the_protocol_of_the_replication_listener() {
        let broker = || Resource::broker(Some(1));
        let configs = configs(&[
            (broker(), "inter.broker.listener.name", "internal"),
            (broker(), "advertised.listeners", "CLIENT://a:9092, INTERNAL://b:9093"),
            (broker(), "listener.security.protocol.map", "CLIENT:PLAINTEXT,INTERNAL:SASL_SSL"),
        ]);

        assert_eq!(configs.replication_listener(1), Some(("INTERNAL", "b:9093")));
        assert_eq!(configs.protocol_of(1, "INTERNAL"), "SASL_SSL");
    }
}
