//! The clients and the load of the brokers. Both are fetched with the caller's client for each request.

use std::collections::HashSet;

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use serde::Deserialize;

use super::view;
use crate::ApiResult;
use crate::clusters::Caller;
use logbus_client::shortfall::Partial;
use logbus_ops::load::{self, BrokerLoads, Clients, Filter, LoadSource};

#[derive(Deserialize)]
pub(super) struct ClientsQuery {
    broker: Option<i32>,
    #[serde(default)]
    replication: bool,
}

pub(super) async fn list_clients(
    Caller(state): Caller,
    query: Result<Query<ClientsQuery>, QueryRejection>,
) -> ApiResult<Json<Partial<Clients>>> {
    let Query(ClientsQuery { broker, replication }) = query?;
    let filter = Filter { broker, replication, ..Filter::default() };
    let (mut clients, shortfalls) = LoadSource::for_polling(&state.cluster).clients(&filter).await?.into_parts();
    // A topic that the caller's other views do not show must not appear here.
    view(&state, |snapshot| {
        let visible: HashSet<&str> = snapshot.snapshot.topics.iter().map(|topic| topic.name.as_str()).collect();
        clients.retain_topics(|name| visible.contains(name));
    })
    .await;
    Ok(Json(Partial::new(clients, shortfalls)))
}

/// Returns the load. The broker views work without it, so a failure is a shortfall and not an error.
pub(super) async fn list_broker_loads(Caller(state): Caller) -> Json<Partial<BrokerLoads>> {
    let loads = LoadSource::for_polling(&state.cluster).brokers(None).await;
    Json(loads.unwrap_or_else(|error| Partial::new(BrokerLoads::default(), vec![load::shortfall(error.to_string())])))
}
