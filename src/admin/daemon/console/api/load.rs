//! The clients and the load of the brokers. Both are fetched with the caller's client for each request.

use std::collections::HashSet;

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use serde::Deserialize;

use super::view;
use crate::ApiResult;
use crate::clusters::Caller;
use logbus_ops::load::{BrokerLoads, Clients, Filter, LoadSource, Missing};

#[derive(Deserialize)]
pub(super) struct ClientsQuery {
    broker: Option<i32>,
    #[serde(default)]
    replication: bool,
}

pub(super) async fn list_clients(
    Caller(state): Caller,
    query: Result<Query<ClientsQuery>, QueryRejection>,
) -> ApiResult<Json<Clients>> {
    let Query(ClientsQuery { broker, replication }) = query?;
    let filter = Filter { broker, replication, ..Filter::default() };
    let mut clients = LoadSource::for_polling(&state.cluster).clients(&filter).await?;
    // A topic that the caller's other views do not show must not appear here.
    view(&state, |snapshot| {
        let visible: HashSet<&str> = snapshot.snapshot.topics.iter().map(|topic| topic.name.as_str()).collect();
        clients.retain_topics(|name| visible.contains(name));
    })
    .await;
    Ok(Json(clients))
}

/// Returns the load. The broker views work without it, so a failure is a missing part and not an error.
pub(super) async fn list_broker_loads(Caller(state): Caller) -> Json<BrokerLoads> {
    Json(LoadSource::for_polling(&state.cluster).brokers(None).await.unwrap_or_else(|error| {
        let missing = Missing { broker_id: None, message: error.to_string() };
        BrokerLoads { missing: vec![missing], ..BrokerLoads::default() }
    }))
}
