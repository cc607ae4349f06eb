//! Determines which quotas apply to a client, by Kafka's precedence, and whether they are throttling it now.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use crate::Result;
use crate::quotas::{self, EntityType, Part, Quotas};
use logbus_client::{ClientConfig, Cluster, Connection};
use logbus_model::SuggestedCommand;
use logbus_tasks::JoinSet;
use logbus_wire::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};

/// The user name of an unauthenticated client.
const ANONYMOUS_USER: &str = "ANONYMOUS";

/// The topic of the empty produce requests that measure a throttle time. It does not exist.
pub const PROBE_TOPIC: &str = "logbus.explain.throttle";

/// A quota type that applies by user and client ID.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Bytes produced per second.
    ProducerByteRate,
    /// Bytes fetched per second.
    ConsumerByteRate,
    /// Percentage of one thread's time.
    RequestPercentage,
    /// Topics and partitions created or deleted per second.
    ControllerMutationRate,
}

impl Kind {
    /// All quota types.
    pub const ALL: [Kind; 4] =
        [Kind::ProducerByteRate, Kind::ConsumerByteRate, Kind::RequestPercentage, Kind::ControllerMutationRate];

    /// Returns the key used in the protocol.
    pub const fn name(self) -> &'static str {
        match self {
            Kind::ProducerByteRate => "producer_byte_rate",
            Kind::ConsumerByteRate => "consumer_byte_rate",
            Kind::RequestPercentage => "request_percentage",
            Kind::ControllerMutationRate => "controller_mutation_rate",
        }
    }
}

/// The clients that share a quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shared {
    /// All connections of this user with this client ID.
    UserAndClient,
    /// All clients of the user.
    User,
    /// All clients with this ID, of any user.
    Client,
}

/// A quota and the entity that it is set on.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Limit {
    /// A user, a client ID, or both. A component without a name is the default.
    pub entity: Vec<Part>,
    /// The limit for each broker, per second or in percent.
    pub value: f64,
    /// The clients that share it.
    pub shared_by: Shared,
}

/// The change of a quota that frees one client.
#[derive(Clone, Debug, PartialEq)]
pub struct Relief {
    /// The entity whose quota changes.
    pub entity: Vec<Part>,
    /// The quota type.
    pub kind: Kind,
    /// The new limit, or `None` to remove the quota.
    pub value: Option<f64>,
}

/// The quotas of one type that apply to a client.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Decided {
    /// The quota type.
    pub quota: Kind,
    /// The effective quota, followed by those that it overrides. Empty if the client is unlimited.
    pub limits: Vec<Limit>,
    /// The current throttle time on each broker in milliseconds, if known.
    pub throttled_ms: Option<BTreeMap<i32, i32>>,
}

/// Returns the quotas of one type that match a client, highest precedence first (`DefaultQuotaCallback` of
/// `ClientQuotaManager`).
pub fn limits(all: &[Quotas], kind: Kind, user: &str, client_id: &str) -> Vec<Limit> {
    let named_user = Some(Some(user));
    let any_user = Some(None);
    let named_client = Some(Some(client_id));
    let any_client = Some(None);
    let order = [
        (named_user, named_client, Shared::UserAndClient),
        (named_user, any_client, Shared::UserAndClient),
        (named_user, None, Shared::User),
        (any_user, named_client, Shared::UserAndClient),
        (any_user, any_client, Shared::UserAndClient),
        (any_user, None, Shared::User),
        (None, named_client, Shared::Client),
        (None, any_client, Shared::Client),
    ];
    let of = |quotas: &Quotas, wanted: EntityType| {
        quotas.entity.iter().find(|part| part.kind == wanted).map(|part| part.name.clone())
    };
    let is = |found: &Option<Option<String>>, wanted: Option<Option<&str>>| {
        found.as_ref().map(|name| name.as_deref()) == wanted
    };
    let fitting = |(user, client, shared_by): (Option<Option<&str>>, Option<Option<&str>>, Shared)| {
        let quotas = all.iter().find(|quotas| {
            is(&of(quotas, EntityType::User), user)
                && is(&of(quotas, EntityType::ClientId), client)
                && quotas.entity.iter().all(|part| part.kind != EntityType::Ip)
                && quotas.values.iter().any(|quota| quota.name == kind.name())
        })?;
        let value = quotas.values.iter().find(|quota| quota.name == kind.name())?.value;
        Some(Limit { entity: quotas.entity.clone(), value, shared_by })
    };
    order.into_iter().filter_map(fitting).collect()
}

/// Returns the quotas of one type that can be in effect for a client whose user is unknown: first those for named users,
/// then the one for all other users.
pub fn possible_limits(all: &[Quotas], kind: Kind, client_id: &str) -> Vec<Limit> {
    let mut by_user: BTreeMap<Option<&str>, Vec<Quotas>> = BTreeMap::new();
    for quotas in all {
        by_user.entry(name_of(&quotas.entity, EntityType::User)).or_default().push(quotas.clone());
    }

    let of_others = by_user.remove(&None).unwrap_or_default();
    let named = by_user.iter().filter_map(|(user, own)| limits(own, kind, (*user)?, client_id).into_iter().next());
    named.chain(limits(&of_others, kind, ANONYMOUS_USER, client_id).into_iter().next()).collect()
}

fn name_of(entity: &[Part], kind: EntityType) -> Option<&str> {
    entity.iter().find(|part| part.kind == kind)?.name.as_deref()
}

impl Limit {
    /// Returns the user that the quota names. A default names none.
    pub fn user(&self) -> Option<&str> {
        name_of(&self.entity, EntityType::User)
    }

    /// Returns the client ID that the quota names. A default names none.
    pub fn client_id(&self) -> Option<&str> {
        name_of(&self.entity, EntityType::ClientId)
    }

    /// Describes the quota, as in `producer_byte_rate=1024 for user alice, client (default)`.
    pub fn describe(&self, kind: Kind) -> String {
        format!("{}={} for {}", kind.name(), self.value, self.entity_text())
    }

    /// Formats the entity as `user alice, client (default)`.
    pub fn entity_text(&self) -> String {
        let part = |part: &Part| {
            let kind = match part.kind {
                EntityType::User => "user",
                EntityType::ClientId => "client",
                EntityType::Ip => "ip",
            };
            format!("{kind} {}", part.name.as_deref().unwrap_or("(default)"))
        };
        self.entity.iter().map(part).collect::<Vec<_>>().join(", ")
    }

    /// Returns the change that frees one client from this quota, and changes nothing for other client IDs.
    ///
    /// A quota that names the client is removed. One that others share is overridden with a higher one.
    pub fn relief(&self, kind: Kind, client_id: &str) -> Relief {
        /// Ten times a tiny byte rate would still be tiny.
        const MIN_BYTE_RATE: f64 = 1_048_576.0;

        if self.client_id().is_some() {
            return Relief { entity: self.entity.clone(), kind, value: None };
        }

        let raised = match kind {
            Kind::ProducerByteRate | Kind::ConsumerByteRate => (self.value * 10.0).max(MIN_BYTE_RATE),
            Kind::RequestPercentage | Kind::ControllerMutationRate => self.value * 10.0,
        };
        let mut entity = Vec::from_iter(self.entity.iter().filter(|part| part.kind == EntityType::User).cloned());
        entity.push(Part { kind: EntityType::ClientId, name: Some(client_id.to_owned()) });
        Relief { entity, kind, value: Some(raised) }
    }
}

/// Starts a command such as `quotas set` with the options that select an entity.
pub fn quota_command(subcommand: &'static str, entity: &[Part]) -> SuggestedCommand {
    let with_part = |command: SuggestedCommand, part: &Part| match (part.kind, &part.name) {
        (EntityType::User, Some(name)) => command.option("--user", name),
        (EntityType::User, None) => command.flag("--default-user"),
        (EntityType::ClientId, Some(id)) => command.option("--client-id", id),
        (EntityType::ClientId, None) => command.flag("--default-client"),
        (EntityType::Ip, Some(address)) => command.option("--ip", address),
        (EntityType::Ip, None) => command.flag("--default-ip"),
    };
    entity.iter().fold(SuggestedCommand::new(subcommand), with_part)
}

/// Explains the quotas of a client. Throttle times are known only if this connection authenticates as the same user,
/// because brokers then report the same times to it.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or does not list its quotas.
pub async fn explain(cluster: &Cluster, user: &str, client_id: &str) -> Result<Vec<Decided>> {
    let all = quotas::describe(cluster, &[], false).await?;
    decide(cluster, &all, user, client_id).await
}

/// Explains the quotas that can apply to a client whose user is unknown. The limits of each type are those of an
/// unauthenticated client, followed by the effective one of each other user. The throttle times belong to the first.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or does not list its quotas.
pub async fn explain_for_any_user(cluster: &Cluster, client_id: &str) -> Result<Vec<Decided>> {
    let all = quotas::describe(cluster, &[], false).await?;
    let mut found = decide(cluster, &all, ANONYMOUS_USER, client_id).await?;

    for decided in &mut found {
        let mut of_others = possible_limits(&all, decided.quota, client_id);
        of_others.retain(|limit| !decided.limits.contains(limit));
        if decided.limits.is_empty() && !of_others.is_empty() {
            decided.throttled_ms = None;
        }
        decided.limits.extend(of_others);
    }
    Ok(found)
}

async fn decide(cluster: &Cluster, all: &[Quotas], user: &str, client_id: &str) -> Result<Vec<Decided>> {
    let mut waits = if own_user_name(cluster.config()) == Some(user) {
        Some(throttle_times(cluster, client_id).await?)
    } else {
        None
    };
    Ok(Kind::ALL
        .into_iter()
        .map(|quota| {
            let throttled_ms = waits.as_mut().and_then(|waits| waits.remove(&quota));
            Decided { quota, limits: limits(all, quota, user, client_id), throttled_ms }
        })
        .collect())
}

/// Returns this client's user name. Only the brokers know which name a certificate maps to.
fn own_user_name(config: &ClientConfig) -> Option<&str> {
    match (&config.security.sasl, &config.security.tls) {
        (Some(sasl), _) => sasl.user(),
        (None, None) => Some(ANONYMOUS_USER),
        (None, Some(_)) => None,
    }
}

/// Throttle times by quota type and broker.
type ThrottleTimes = BTreeMap<Kind, BTreeMap<i32, i32>>;

/// Sends empty requests with the client's ID and reads the throttle time from the responses. This does not work for
/// consumer quotas: brokers count only the bytes that they return, and report throttling only for a fetch that exceeds
/// the quota.
async fn throttle_times(cluster: &Cluster, client_id: &str) -> Result<ThrottleTimes> {
    let brokers = cluster.recent_metadata(&[]).await?.brokers;
    let mut probes = JoinSet::new();
    for (id, broker) in brokers {
        for kind in [Kind::RequestPercentage, Kind::ProducerByteRate] {
            let config = ClientConfig { client_id: client_id.to_owned(), ..cluster.config().clone() };
            let address = broker.address();
            probes.spawn(async move { Some((kind, id, probe_throttle_time(&address, &config, kind).await?)) });
        }
    }
    let mut waits = ThrottleTimes::new();
    while let Some(result) = probes.join_next().await {
        if let Ok(Some((kind, id, ms))) = result {
            waits.entry(kind).or_default().insert(id, ms);
        }
    }
    // Every response also reflects the request quota, so only a longer time comes from the byte rate.
    let requests = waits.get(&Kind::RequestPercentage).cloned().unwrap_or_default();
    for (id, ms) in waits.entry(Kind::ProducerByteRate).or_default() {
        if *ms <= requests.get(id).copied().unwrap_or_default() {
            *ms = 0;
        }
    }
    Ok(waits)
}

/// Measures one throttle time on a new connection, because a broker mutes a connection while it is throttled.
async fn probe_throttle_time(address: &str, config: &ClientConfig, kind: Kind) -> Option<i32> {
    /// Timeout that is long enough for any response that is not delayed.
    const TIMEOUT: Duration = Duration::from_secs(5);
    let connection = Connection::open(address, config).await.ok()?;
    Some(if kind == Kind::ProducerByteRate {
        // An empty request is not counted, so send one without records for a partition that does not exist.
        let partition_data = vec![PartitionProduceData::default()];
        let topic = TopicProduceData { name: PROBE_TOPIC.into(), partition_data, ..Default::default() };
        let request = ProduceRequest { acks: 1, timeout_ms: 1000, topic_data: vec![topic], ..Default::default() };
        connection.send_within(&request, TIMEOUT).await.ok()?.throttle_time_ms
    } else {
        connection.send_within(&logbus_client::api_versions_request(), TIMEOUT).await.ok()?.throttle_time_ms
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quotas::Quota;

    fn set(user: Option<Option<&str>>, client: Option<Option<&str>>, value: f64) -> Quotas {
        let part = |kind, name: Option<Option<&str>>| name.map(|name| Part { kind, name: name.map(str::to_owned) });
        let entity = [part(EntityType::User, user), part(EntityType::ClientId, client)];
        let values = vec![Quota { name: "producer_byte_rate".into(), value }];
        Quotas { entity: entity.into_iter().flatten().collect(), values }
    }

    #[test]
    fn the_most_specific_quota_comes_first() {
        let alice = Some(Some("alice"));
        let app = Some(Some("app"));
        let default = Some(None);
        // In order of precedence, with the rank as the value.
        let mut all = vec![
            set(alice, app, 1.0),
            set(alice, default, 2.0),
            set(alice, None, 3.0),
            set(default, app, 4.0),
            set(default, default, 5.0),
            set(default, None, 6.0),
            set(None, app, 7.0),
            set(None, default, 8.0),
        ];
        all.reverse();
        let order = |user, client| {
            let found = limits(&all, Kind::ProducerByteRate, user, client);
            found.iter().map(|limit| limit.value).collect::<Vec<_>>()
        };
        assert_eq!(order("alice", "app"), [1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0]);
        assert_eq!(order("alice", "other"), [2.0, 3.0, 5.0, 6.0, 8.0]);
        assert_eq!(order("bob", "app"), [4.0, 5.0, 6.0, 7.0, 8.0]);
        assert_eq!(limits(&all, Kind::ConsumerByteRate, "alice", "app"), []);
    }

    #[test]
    fn without_a_user_each_user_has_one_possible_quota() {
        let app = Some(Some("app"));
        let all = [
            set(None, app, 7.0),
            set(Some(None), None, 6.0),
            set(Some(Some("alice")), None, 3.0),
            set(Some(Some("alice")), app, 1.0),
            set(Some(Some("bob")), Some(Some("other")), 9.0),
            set(Some(Some("carol")), None, 4.0),
        ];

        let found = possible_limits(&all, Kind::ProducerByteRate, "app");
        let found = Vec::from_iter(found.iter().map(|limit| (limit.user(), limit.value)));
        assert_eq!(found, [(Some("alice"), 1.0), (Some("carol"), 4.0), (None, 6.0)]);
    }

    #[test]
    fn relief_removes_a_clients_own_quota_and_overrides_a_shared_one() {
        let relief = |quotas| {
            let found = limits(&[quotas], Kind::ProducerByteRate, "alice", "app");
            let relief = found[0].relief(Kind::ProducerByteRate, "app");
            (relief.entity, relief.value)
        };

        let own = set(Some(Some("alice")), Some(Some("app")), 10.0);
        assert_eq!(relief(own.clone()), (own.entity, None));

        let overriding = set(Some(None), Some(Some("app")), 2e7);
        assert_eq!(relief(set(Some(None), None, 2e6)), (overriding.entity, Some(2e7)));
    }

    #[test]
    fn quota_types_are_resolved_independently() {
        let mut quotas = vec![set(Some(Some("alice")), Some(Some("app")), 1.0), set(Some(Some("alice")), None, 9.0)];
        quotas[1].values[0].name = "consumer_byte_rate".into();
        let of = |kind| limits(&quotas, kind, "alice", "app")[0].clone();
        assert_eq!((of(Kind::ProducerByteRate).value, of(Kind::ConsumerByteRate).value), (1.0, 9.0));
        assert_eq!(of(Kind::ConsumerByteRate).shared_by, Shared::User);
    }
}
