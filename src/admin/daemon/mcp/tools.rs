//! Builds the result of each tool from the responses of the console's API and the REST API.

use std::cmp::Reverse;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::time::{Instant, sleep};

use super::arguments::Arguments;
use super::bounds::{self, MAX_CURSOR_BYTES};
use super::catalog::{Tool, ToolId};
use super::client::{Client, ToolResult};
use crate::http::public_url::form_encode;
use logbus_http_client::path_segment;
use logbus_model::SortRows as _;
use logbus_ops::times::rfc3339;

const DEFAULT_ROWS: u64 = 50;
const DEFAULT_RECORDS: u64 = 10;
/// The number of rows up to which a group's offsets include partitions without lag.
const MIN_OFFSET_ROWS: usize = 10;
/// Maximum time to wait for a poll of a cluster that was not being polled.
const POLL_TIMEOUT: Duration = Duration::from_secs(6);
/// Time after which a read of records requests no further page.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_PAUSE: Duration = Duration::from_millis(200);

/// Validates the arguments, and runs a tool. The result is an object.
pub(super) async fn call(tool: &Tool, arguments: Map<String, Value>, client: &Client) -> ToolResult {
    let arguments = Arguments::validate(tool.parameters, arguments)?;
    let start = Call::start(client, &arguments);

    match tool.id {
        ToolId::ListClusters => list_clusters(client).await,
        ToolId::Health => start.await?.health().await,
        ToolId::Events => start.await?.events().await,
        ToolId::ListTopics => start.await?.list_topics().await,
        ToolId::DescribeTopic => start.await?.describe_topic().await,
        ToolId::DescribeBroker => start.await?.describe_broker().await,
        ToolId::ListGroups => start.await?.list_groups().await,
        ToolId::ExplainGroup => start.await?.explain_group().await,
        ToolId::ListClients => start.await?.list_in("clients", "clients").await,
        ToolId::ListTransactions => start.await?.list_in("transactions", "rows").await,
        ToolId::ListConnectors => start.await?.list_connectors().await,
        ToolId::GetSchema => start.await?.get_schema().await,
        ToolId::PreviewChange => start.await?.preview_change().await,
        ToolId::ReadRecords => start.await?.read_records().await,
        ToolId::Query => start.await?.query().await,
    }
}

async fn list_clusters(client: &Client) -> ToolResult {
    let mut listed = client.get("/api/clusters").await?;

    let mut clusters = Vec::new();
    for mut cluster in items(listed["clusters"].take()) {
        let status = cluster["status"].take();
        let mut row = pick(cluster, &["name", "error", "access", "has_connect", "has_registry", "has_mask"]);
        row["status"] = pick(status, &["level", "polled_at", "is_stale", "is_partial", "missing", "connection_error"]);
        clusters.push(row);
    }
    Ok(json!({"clusters": clusters}))
}

/// A call about one cluster.
struct Call<'a> {
    client: &'a Client,
    arguments: &'a Arguments,
    /// The cluster's entry in the list of clusters.
    cluster: Value,
}

impl<'a> Call<'a> {
    /// Selects the cluster among those that the caller may see.
    async fn start(client: &'a Client, arguments: &'a Arguments) -> ToolResult<Call<'a>> {
        let mut clusters = items(client.get("/api/clusters?brief").await?["clusters"].take());
        let names: Vec<&str> = clusters.iter().filter_map(|cluster| cluster["name"].as_str()).collect();

        let index = match arguments.text("cluster") {
            Some(wanted) => names.iter().position(|name| *name == wanted),
            None => (names.len() == 1).then_some(0),
        };
        let index = index.ok_or_else(|| format!("the argument `cluster` must be one of [{}]", names.join(", ")))?;
        Ok(Call { client, arguments, cluster: clusters.swap_remove(index) })
    }

    fn console_path(&self, rest: &str) -> String {
        format!("/api/clusters/{}/{rest}", self.cluster["name"].as_str().unwrap_or_default())
    }

    fn rest_path(&self, rest: &str) -> String {
        format!("/v3/clusters/{}/{rest}", self.cluster["name"].as_str().unwrap_or_default())
    }

    /// Waits briefly for a current poll, and notes whether the data is hidden in part. Returns the cluster's status.
    async fn wait_for_poll(&self) -> ToolResult {
        let deadline = Instant::now() + POLL_TIMEOUT;
        loop {
            let status = self.client.get(&self.console_path("status")).await?;
            if status["is_stale"] == true && status["has_errors"] == false && Instant::now() < deadline {
                sleep(POLL_PAUSE).await;
                continue;
            }

            if status["is_partial"] == true {
                self.client.lacks("ACLs or grants hide a part of the cluster, and the result covers only the rest");
            }
            return Ok(status);
        }
    }

    /// Notes why the daemon's snapshot is stale or incomplete. Without any poll, an empty list would be misleading.
    fn check_snapshot(&self, status: &Value) -> ToolResult<()> {
        if status["polled_at"].is_null() {
            let problems = status["problems"].as_array().into_iter().flatten();
            let causes = problems.filter_map(|problem| problem["cause"].as_str());
            let reasons = match status["connection_error"].as_str() {
                Some(error) => vec![error],
                None => causes.chain(texts(&status["missing"])).collect(),
            };
            return Err(format!(
                "the cluster's state is unknown, because no poll has succeeded: {}",
                reasons.join("; ")
            ));
        }

        if let Some(error) = status["connection_error"].as_str() {
            self.client.lacks(format!("the cluster cannot be polled: {error}"));
        }
        if status["is_stale"] == true {
            self.client.lacks(format!("the data is stale: the last poll succeeded at {}", status["polled_at"]));
        }
        for reason in texts(&status["missing"]) {
            self.client.lacks(format!("incomplete: {reason}"));
        }
        Ok(())
    }

    /// Fetches a view of the daemon's snapshot.
    async fn view(&self, rest: &str) -> ToolResult {
        self.check_snapshot(&self.wait_for_poll().await?)?;
        self.client.get(&self.console_path(rest)).await
    }

    /// Applies `filter` and `limit` to a list, with the unhealthy rows first.
    fn select(&self, rows: Value) -> Value {
        let mut rows = items(worst_first(rows));
        if let Some(filter) = self.arguments.text("filter").map(str::to_lowercase) {
            rows.retain(|row| contains_text(row, &filter));
        }

        let limit = self.arguments.integer("limit").unwrap_or(DEFAULT_ROWS) as usize;
        if rows.len() > limit {
            self.client.lacks(format!("truncated to {limit} of {} rows: set `filter`, or raise `limit`", rows.len()));
            rows.truncate(limit);
        }
        Value::from(rows)
    }

    /// Runs the checks of `logbus health`, which take their own samples and so need no history.
    async fn health(&self) -> ToolResult {
        let status = self.wait_for_poll().await?;
        let brokers = self.client.get_optional("the brokers", &self.console_path("brokers")).await;
        let brokers = items(worst_first(brokers)).into_iter().map(|row| pick(row, &["broker_id", "state", "rack"]));
        let brokers: Vec<Value> = brokers.collect();

        let mut report = match self.client.get(&self.rest_path("health")).await {
            Ok(report) => report,
            Err(reason) => {
                // The error of the request has a hint, which that of a poll lacks.
                self.check_snapshot(&status)
                    .map_err(|unknown| format!("{unknown}; the checks failed too: {reason}"))?;
                self.client.lacks(format!("the checks failed, so the findings are those of the last poll: {reason}"));
                let level = if status["level"] == "fail" { "fail" } else { "unknown" };
                let findings = items(status["problems"].clone()).into_iter().map(finding_of);
                json!({"level": level, "findings": Vec::from_iter(findings)})
            }
        };

        let (passed, others): (Vec<_>, Vec<_>) =
            items(report["checks"].take()).into_iter().partition(|check| check["level"] == "ok");
        Ok(json!({
            "level": report["level"],
            "findings": report["findings"],
            "checks": others,
            "passed_checks": passed.iter().map(|check| &check["check"]).collect::<Vec<_>>(),
            "brokers": brokers,
            "options_for_commands": self.cluster["command_options"].as_str().map(str::trim),
        }))
    }

    async fn events(&self) -> ToolResult {
        let events = self.view("events").await?;
        self.client.note("events cover only the times at which this server polled the cluster");
        Ok(json!({"events": self.select(events)}))
    }

    async fn list_topics(&self) -> ToolResult {
        Ok(json!({"topics": self.select(self.view("topics").await?)}))
    }

    async fn list_groups(&self) -> ToolResult {
        Ok(json!({"groups": self.select(self.view("groups").await?)}))
    }

    /// Fetches a view that has its rows in one field, and its own account of what is missing in the others.
    async fn list_in(&self, rest: &str, field: &str) -> ToolResult {
        let mut view = self.view(rest).await?;
        if view["is_known"] == false {
            self.client.lacks("the list is incomplete or stale, so a row that is absent may still exist");
        }
        view[field] = self.select(view[field].take());
        Ok(view)
    }

    /// Leaves out the configs, because a few of them would fill the result.
    async fn list_connectors(&self) -> ToolResult {
        let mut view = self.list_in("connectors", "rows").await?;
        let rows = view["rows"].as_array_mut().into_iter().flatten();
        for connector in rows.filter_map(|row| row["connector"].as_object_mut()) {
            connector.shift_remove("config");
        }
        Ok(view)
    }

    fn topic_path(&self) -> ToolResult<String> {
        let topic = self.arguments.text("topic").and_then(path_segment).ok_or("the topic's name is invalid")?;
        Ok(format!("topics/{topic}"))
    }

    async fn describe_topic(&self) -> ToolResult {
        let path = self.topic_path()?;
        let mut topic = self.view(&path).await?;
        topic["partitions"] = worst_first(topic["partitions"].take());
        topic["configs"] = self.changed_configs(&path).await;
        Ok(topic)
    }

    async fn describe_broker(&self) -> ToolResult {
        let id = self.arguments.integer("broker").unwrap_or_default();
        let find = |rows: Value| items(rows).into_iter().find(|row| row["broker_id"] == id);
        let broker = find(self.view("brokers").await?).ok_or_else(|| format!("broker {id} is not registered"))?;

        let path = format!("brokers/{id}");
        let log_dirs_path = self.console_path(&format!("{path}/log-dirs"));
        let load_path = self.console_path("broker-load");
        let (log_dirs, mut load, configs) = tokio::join!(
            self.client.get_optional("the log directories", &log_dirs_path),
            self.client.get_optional("the load", &load_path),
            self.changed_configs(&path),
        );

        if let Some(rows) = load.get_mut("brokers") {
            *rows = find(rows.take()).into_iter().collect();
        }
        Ok(json!({"broker": broker, "log_dirs": log_dirs, "load": load, "configs": configs}))
    }

    /// Returns the configs of a topic or a broker that are not defaults, or null if they cannot be read.
    async fn changed_configs(&self, resource: &str) -> Value {
        let mut all = self.client.get_optional("the configs", &self.rest_path(&format!("{resource}/configs"))).await;
        let Some(configs) = all.get_mut("data") else { return Value::Null };

        let changed = items(configs.take()).into_iter().filter(|config| config["is_default"] == false);
        changed.map(|config| pick(config, &["name", "value", "source", "is_sensitive"])).collect()
    }

    async fn explain_group(&self) -> ToolResult {
        let query = form_encode(&[("id", self.arguments.text("group").unwrap_or_default())]);
        let mut group = self.view(&format!("group?{query}")).await?;

        let explanation_path = self.console_path(&format!("group/explanation?{query}"));
        let members_path = self.console_path(&format!("group/members?{query}"));
        let (mut explanation, members) = tokio::join!(
            self.client.get_optional("the explanation", &explanation_path),
            self.client.get_optional("the members", &members_path),
        );
        if let Some(fields) = explanation.as_object_mut() {
            fields.shift_remove("next_pieces");
        }

        let (offsets, without_lag) = lagging_first(items(group["offsets"].take()));
        group["offsets"] = offsets.into();
        group["other_partitions_without_lag"] = without_lag.into();
        group["explanation"] = explanation;
        group["membership"] = members;
        Ok(group)
    }

    async fn get_schema(&self) -> ToolResult {
        let version = self.arguments.integer("version").map(|version| version.to_string());
        let Some(subject) = self.arguments.text("subject") else {
            if version.is_some() {
                return Err("the argument `version` needs a `subject`".to_owned());
            }
            self.wait_for_poll().await?;
            return Ok(json!({"subjects": self.select(self.client.get(&self.console_path("subject-names")).await?)}));
        };

        let mut query = vec![("name", subject)];
        query.extend(version.as_deref().map(|version| ("version", version)));
        self.client.get(&self.console_path(&format!("subject?{}", form_encode(&query)))).await
    }

    async fn preview_change(&self) -> ToolResult {
        let mut request = self.arguments.get("fields").cloned().unwrap_or_else(|| json!({}));
        if request.get("type").is_some() {
            return Err("unknown field `type`: the argument `action` selects the change".to_owned());
        }
        request["type"] = json!(self.arguments.text("action"));

        let preview = self.client.post(&self.console_path("actions/preview"), &request).await?;
        self.client.note("nothing was changed: to make this change, a person must run the command");
        // The token, with which the console runs a preview, is left out.
        Ok(pick(preview, &["title", "command", "is_destructive", "lines", "warnings", "table", "brokers"]))
    }

    async fn read_records(&self) -> ToolResult {
        let limit = self.arguments.integer("limit").unwrap_or(DEFAULT_RECORDS) as usize;
        let deadline = Instant::now() + SEARCH_TIMEOUT;
        let mut wanted = limit;
        let mut last_page = json!({"cursor": self.arguments.text("cursor"), "has_more": true});
        let mut records = Vec::new();
        let mut warnings = Vec::new();
        let mut scanned = 0;

        // A search returns after a slice of time, with whatever it has found.
        while last_page["has_more"] == true && records.len() < wanted {
            let mut page = self.records_page(wanted - records.len(), last_page["cursor"].as_str()).await?;
            let found = items(page["records"].take());

            // The cursor of a truncated page would skip records, so a page that is too large is read again.
            let fitting = bounds::fitting_records(records.iter().chain(&found));
            if fitting < records.len() + found.len() {
                wanted = fitting;
                continue;
            }

            records.extend(found);
            warnings.extend(items(page["warnings"].take()));
            warnings.dedup();
            scanned += page["scanned"].as_u64().unwrap_or_default();
            last_page = page;
            if Instant::now() >= deadline {
                break;
            }
        }

        let has_more = last_page["has_more"] == true;
        let cursor = last_page["cursor"].as_str().filter(|cursor| has_more && cursor.len() <= MAX_CURSOR_BYTES);
        if has_more {
            let how = if cursor.is_some() { "repeat the call with `cursor`" } else { "set `partition` and `from`" };
            let text = format!("{} offsets were not read: {how}", last_page["remaining"]);
            if records.len() < limit { self.client.lacks(text) } else { self.client.note(text) }
        }
        self.note_mask();
        Ok(json!({
            "missing": last_page["missing"],
            "warnings": warnings,
            "scanned": scanned,
            "has_more": has_more,
            "cursor": cursor,
            "records": records,
        }))
    }

    async fn records_page(&self, limit: usize, cursor: Option<&str>) -> ToolResult {
        let limit = limit.to_string();
        let partition = self.arguments.integer("partition").map(|partition| partition.to_string());
        let mut query = vec![("limit", limit.as_str())];
        query.extend(partition.as_deref().map(|partition| ("partition", partition)));
        query.extend(cursor.map(|cursor| ("cursor", cursor)));
        query.extend(["from", "search"].into_iter().filter_map(|name| Some((name, self.arguments.text(name)?))));

        self.client.get(&self.console_path(&format!("{}/records?{}", self.topic_path()?, form_encode(&query)))).await
    }

    async fn query(&self) -> ToolResult {
        // The REST API needs the cluster's ID, which the first poll returns.
        self.wait_for_poll().await?;

        let limit = self.arguments.integer("limit").unwrap_or(DEFAULT_ROWS);
        let request = json!({"statement": self.arguments.text("statement"), "max_rows": limit});
        let result = self.client.post(&self.rest_path("query"), &request).await?;
        if result["is_truncated"] == true {
            self.client.lacks("truncated: the statement has more rows; aggregate them, or raise `limit`");
        }
        self.note_mask();
        Ok(pick(result, &["columns", "summary", "rows"]))
    }

    fn note_mask(&self) {
        if self.cluster["has_mask"] == true {
            self.client.note("the cluster's mask hides some fields of records");
        }
    }
}

fn items(list: Value) -> Vec<Value> {
    if let Value::Array(items) = list { items } else { Vec::new() }
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Returns an object with only these fields, in this order.
fn pick(mut object: Value, names: &[&str]) -> Value {
    let fields = names.iter().filter_map(|name| Some(((*name).to_owned(), object.get_mut(name)?.take())));
    Value::Object(fields.collect())
}

/// Converts a problem of the console to a finding of the REST API.
fn finding_of(mut problem: Value) -> Value {
    problem["since"] = json!(problem["since"].as_i64().map(rfc3339));
    pick(problem, &["id", "level", "cause", "effects", "next", "fix", "since", "since_or_earlier", "evidence"])
}

/// Sorts a group's offsets by their lag. Returns the rows to list, and the number of the others, which have no lag.
fn lagging_first(mut offsets: Vec<Value>) -> (Vec<Value>, usize) {
    let total = offsets.len();
    offsets.sort_rows_by_key(|row| (row["lag"] == 0, Reverse(row["lag"].as_u64())));

    offsets.truncate(offsets.partition_point(|row| row["lag"] != 0).max(MIN_OFFSET_ROWS));
    let others = total - offsets.len();
    (offsets, others)
}

/// Moves the unhealthy rows to the front, so that they survive truncation.
fn worst_first(rows: Value) -> Value {
    let mut rows = items(rows);
    rows.sort_rows_by_key(|row| match row["level"].as_str().or(row["problem"]["level"].as_str()) {
        Some("fail") => 0,
        Some("warn") => 1,
        Some("ok") | None => 3,
        Some(_) => 2,
    });
    Value::from(rows)
}

/// Returns whether any string in a value contains a lowercase text.
fn contains_text(value: &Value, text: &str) -> bool {
    match value {
        Value::String(string) => string.to_lowercase().contains(text),
        Value::Array(items) => items.iter().any(|item| contains_text(item, text)),
        Value::Object(fields) => fields.values().any(|field| contains_text(field, text)),
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}
