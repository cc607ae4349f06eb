//! The Prometheus metrics of a standby. A value that is not known is absent.

use std::sync::Arc;

use parking_lot::Mutex;
use tokio::net::TcpListener;

use crate::error::CliError;
use logbus_admin::metrics::{Kind, Metric, Page};
use logbus_mirror::{Health, Status};
use logbus_model::TimestampMs;

const fn gauge(name: &'static str, help: &'static str) -> Metric {
    Metric { name, help, kind: Kind::Gauge }
}

const RECORDS: Metric =
    Metric { name: "logbus_copy_records_total", help: "Records copied since the start.", kind: Kind::Counter };
const LAG_RECORDS: Metric = gauge("logbus_copy_lag_records", "Offsets of the source that the copy lacks.");
const LAG_SECONDS: Metric =
    gauge("logbus_copy_lag_seconds", "Time since the copy last had every record of the source.");
const TOPIC_UP: Metric = gauge("logbus_copy_topic_up", "Whether the topic is being copied.");
const CLUSTER_UP: Metric = gauge("logbus_copy_cluster_up", "Whether the source or the destination responds.");
const GROUPS: Metric = gauge("logbus_copy_groups", "Groups that the last sync has synced or skipped.");
const SYNC_AGE: Metric = gauge("logbus_copy_offset_sync_age_seconds", "Time since the last sync of group offsets.");
const ALL: &[Metric] = &[RECORDS, LAG_RECORDS, LAG_SECONDS, TOPIC_UP, CLUSTER_UP, GROUPS, SYNC_AGE];

/// Opens the listener, so that a bad address fails before anything is copied.
pub(super) async fn bind(address: Option<&str>) -> Result<Option<TcpListener>, CliError> {
    let Some(address) = address else { return Ok(None) };
    let listener = TcpListener::bind(address).await.map_err(|error| {
        CliError::failed(format!("cannot listen on {address}: {error}"))
            .with_hint("give --metrics-listener a free address, such as 127.0.0.1:9404")
    })?;
    Ok(Some(listener))
}

/// Serves `/metrics` for as long as the runtime lives.
pub(super) fn serve(listener: TcpListener, status: Arc<Mutex<Status>>) {
    if let Ok(address) = listener.local_addr() {
        note!("serving metrics at http://{address}/metrics");
    }
    logbus_admin::spawn_metrics_server(listener, Arc::new(move || page(&status.lock(), TimestampMs::now().0)));
}

fn page(status: &Status, now_ms: i64) -> String {
    let mut page = Page::default();
    let age = |ms: i64| (now_ms - ms).max(0) as f64 / 1_000.0;
    for (name, topic) in status.live_topics() {
        let values = [
            (&RECORDS, Some(topic.counts.copied as f64)),
            (&LAG_RECORDS, topic.lag_records.map(|count| count as f64)),
            (&LAG_SECONDS, topic.complete_until_ms.map(age)),
            (&TOPIC_UP, Some(f64::from(topic.health == Health::Running && topic.lag_records.is_some()))),
        ];
        for (metric, value) in values {
            value.into_iter().for_each(|value| page.add(metric, &[("topic", name)], value));
        }
    }
    for (side, outage) in [("source", &status.source_outage), ("destination", &status.destination_outage)] {
        page.add(&CLUSTER_UP, &[("side", side)], f64::from(outage.is_none()));
    }
    if let Some((counts, time)) = status.groups {
        page.add(&GROUPS, &[("state", "synced")], counts.synced as f64);
        page.add(&GROUPS, &[("state", "skipped")], counts.skipped as f64);
        page.add(&SYNC_AGE, &[], age(time));
    }
    page.text(&[ALL])
}
