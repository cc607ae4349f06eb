//! The endpoint that runs a SQL statement.

use std::time::Duration;

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::cluster::{ClusterPath, cluster_id_of, resolve_cluster};
use super::evidence;
use super::resource::{Base, Resource};
use crate::Daemon;
use crate::clusters::Caller;
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use crate::queries::{MAX_TIME, Query};
use logbus_client::Topics;
use logbus_sql::{ResultColumn, Summary};

const DEFAULT_ROWS: usize = 1_000;
const MAX_ROWS: usize = 10_000;

/// A statement to run.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct QueryRequest {
    /// One `SELECT`, `EXPLAIN`, `DESCRIBE` or `SHOW` statement, in the dialect of `logbus sql`.
    #[cfg_attr(test, schema(example = "SELECT key, count(*) AS records FROM orders GROUP BY key"))]
    statement: String,
    /// Whether to return a result that lacks records, instead of failing. `summary.missing` says what it lacks.
    #[serde(default)]
    allow_partial: bool,
    /// The zone of a time that the statement spells without one, and uses as a TIMESTAMP. Defaults to UTC.
    #[cfg_attr(test, schema(example = "Europe/Paris"))]
    time_zone: Option<String>,
    /// Maximum number of rows to return.
    #[cfg_attr(test, schema(minimum = 1, maximum = 10000, default = 1000))]
    max_rows: Option<usize>,
    /// Maximum running time, in milliseconds.
    #[cfg_attr(test, schema(minimum = 1, maximum = 25000, default = 25000))]
    timeout_ms: Option<u64>,
}

/// The result of a statement.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct QueryData {
    cluster_id: String,
    columns: Vec<QueryColumn>,
    /// One array of values for each row. JSON objects and arrays are embedded, and binary data is `{"base64": "…"}`.
    #[cfg_attr(test, schema(value_type = Vec<Vec<serde_json::Value>>))]
    rows: Box<RawValue>,
    /// Whether rows were left out, because of `max_rows` or the size limit of 8 MiB.
    is_truncated: bool,
    summary: QuerySummary,
}

/// A column of a result.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct QueryColumn {
    name: String,
    /// `INTEGER`, `REAL`, `TEXT`, `BOOLEAN`, `TIMESTAMP` (milliseconds since the Unix epoch), `JSON` or `ANY`.
    #[serde(rename = "type")]
    kind: &'static str,
}

/// The figures and warnings of a statement.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct QuerySummary {
    scanned_records: u64,
    /// The size of the scanned batches, after decompression.
    scanned_bytes: u64,
    /// The number of records that gave NULLs, because they could not be decoded.
    undecodable_records: u64,
    /// What a partial result lacks, each with the reason. What ACLs hide is listed even without `allow_partial`.
    missing: Vec<String>,
    warnings: Vec<String>,
    took_ms: u64,
}

impl TryFrom<QueryRequest> for Query {
    type Error = Problem;

    fn try_from(request: QueryRequest) -> ApiResult<Query> {
        let QueryRequest { statement, allow_partial, time_zone, max_rows, timeout_ms } = request;
        let out_of_range = |name, max| Problem::bad_request(format!("invalid {name}: must be between 1 and {max}"));
        let max_rows = max_rows.unwrap_or(DEFAULT_ROWS);
        let timeout = timeout_ms.map_or(MAX_TIME, Duration::from_millis);
        if !(1..=MAX_ROWS).contains(&max_rows) {
            return Err(out_of_range("max_rows", MAX_ROWS as u128));
        }
        if timeout.is_zero() || timeout > MAX_TIME {
            return Err(out_of_range("timeout_ms", MAX_TIME.as_millis()));
        }
        Ok(Query { statement, allow_partial, time_zone, max_rows, timeout })
    }
}

impl From<&ResultColumn> for QueryColumn {
    fn from(column: &ResultColumn) -> QueryColumn {
        QueryColumn { name: column.name.clone(), kind: column.kind.name() }
    }
}

impl From<Summary> for QuerySummary {
    fn from(summary: Summary) -> QuerySummary {
        let Summary { scanned_records, scanned_bytes, undecodable_records, shortfalls, warnings, took_ms, .. } =
            summary;
        let missing = logbus_client::shortfall::facts(&shortfalls);
        let warnings = warnings.into_iter().map(|warning| warning.text).collect();
        QuerySummary { scanned_records, scanned_bytes, undecodable_records, missing, warnings, took_ms }
    }
}

/// Runs a SQL statement over topics and cluster state. It only reads, and needs the right to read records.
#[cfg_attr(test, utoipa::path(post, path = "/v3/clusters/{cluster_id}/query", tag = "Records", params(ClusterPath),
    request_body = QueryRequest,
    responses((status = 200, body = Resource<QueryData>), (status = 422, body = ErrorBody),
        (status = 429, body = ErrorBody))))]
pub(crate) async fn run_query(
    State(daemon): State<Daemon>,
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
    body: Result<Json<QueryRequest>, JsonRejection>,
) -> ApiResult<(HeaderMap, Json<Resource<QueryData>>)> {
    let (Path(path), Json(request)) = (path?, body?);
    let query = Query::try_from(request)?;
    let (cluster, _) = resolve_cluster(&state, &base, cluster_id_of(&path), Topics::None).await?;
    let (rows, summary) = daemon.queries().run(&state, query).await?;
    let data = QueryData {
        cluster_id: cluster_id_of(&path).to_owned(),
        columns: rows.columns.iter().map(QueryColumn::from).collect(),
        is_truncated: rows.is_truncated,
        rows: serde_json::from_slice(&rows.into_json())
            .map_err(|error| Problem::internal(format!("internal error: the rows are not valid JSON: {error}")))?,
        summary: summary.into(),
    };

    let partial = evidence::partial(data.is_truncated || !data.summary.missing.is_empty());
    Ok((partial, Json(Resource::new("KafkaQueryResult", &cluster.join("query"), data))))
}
