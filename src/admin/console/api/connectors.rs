//! The connectors of a cluster's Kafka Connect. The client has already masked their secrets.

use axum::Json;
use serde_json::{Value, json};

use crate::clusters::Caller;
use crate::{ApiResult, Problem};
use logbus_connect::{Connector, health};

pub(super) async fn list_connectors(Caller(state): Caller) -> ApiResult<Json<Value>> {
    state.authorize_connectors().await?;
    let monitor = &state.managed.own.monitor;
    monitor.keep_watching();
    let describe = |connector: &Connector| {
        let problem = health::problem(connector).map(|found| json!({"level": found.level, "text": found.text}));
        json!({"connector": connector, "group": connector.group(), "problem": problem})
    };
    monitor.read(|snapshot| {
        let connect = snapshot.connectors().ok_or_else(|| Problem::not_found("this cluster has no Connect URL"))?;
        let (rows, missing): (Vec<_>, _) =
            (connect.connectors.iter().map(describe).collect(), snapshot.connectors_missing());
        Ok(Json(json!({"rows": rows, "is_known": missing.is_none(), "missing": missing.as_slice()})))
    })
}
