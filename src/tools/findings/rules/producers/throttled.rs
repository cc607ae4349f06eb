//! Decides whether a quota keeps delaying a producer, and what ends that.

use std::collections::BTreeMap;

use super::{BlockedProducer, Problem, describe_client, user_of};
use crate::collect::loads::{MAX_THROTTLE_IDLE_MS, is_throttled};
use crate::{Fix, Kind};
use logbus_model::format;
use logbus_ops::quotas::Quotas;
use logbus_ops::throttle;
use logbus_wire::messages::describe_load::BlockedClient;

/// Returns the producers that spend most of their time waiting, each with the broker's row that shows the longest wait.
pub(super) fn select<'a>(clients: &[&'a BlockedClient]) -> Vec<&'a BlockedClient> {
    let mut longest = BTreeMap::new();
    for client in clients.iter().copied().filter(|client| is_throttled(client)) {
        let known = longest.entry((&client.client_id, &client.principal)).or_insert(client);
        if client.throttled_ms > known.throttled_ms {
            *known = client;
        }
    }
    longest.into_values().collect()
}

/// Returns `None` for a type of quota that a later release has added.
pub(super) fn problem(client: &BlockedClient, quotas: &[Quotas]) -> Option<Problem> {
    let kind = throttle::Kind::ALL.into_iter().find(|kind| kind.name() == client.quota)?;
    let user = user_of(client).unwrap_or_default();
    let limit = throttle::limits(quotas, kind, user, &client.client_id).into_iter().next();

    let quota = limit.as_ref().map_or_else(|| kind.name().to_owned(), |limit| limit.describe(kind));
    let cause = format!("{} keeps being throttled by the quota {quota}", describe_client(client));

    let mut effects = vec![format!("its writes have been delayed for {}", format::millis(client.age_ms))];
    if client.remaining_ms > MAX_THROTTLE_IDLE_MS {
        let remaining = format::millis(client.remaining_ms);
        effects
            .push(format!("it has to wait {remaining} more, even after the quota is raised, unless it is restarted"));
    }

    let next = match &limit {
        Some(limit) => Fix::from(limit.relief(kind, &client.client_id)).into(),
        None => format!("raise the client's {} quota, or make it send less", kind.name()).into(),
    };
    let evidence = BlockedProducer {
        quota: Some(kind.name()),
        limit: limit.map(|limit| limit.value),
        ..BlockedProducer::of(client)
    };
    Some(Problem { kind: Kind::ProducerThrottled, client_id: client.client_id.clone(), cause, effects, next, evidence })
}
