//! The traffic and request latency of each broker.

mod estimate;

use serde::Serialize;

use crate::load::reports::{Report, denied};
use crate::load::{LoadSource, per_second};
use logbus_client::shortfall::Partial;
use logbus_client::{ClientError, Permission};
use logbus_model::format;

/// The load of the brokers that responded.
#[derive(Clone, Debug, Default, Serialize)]
pub struct BrokerLoads {
    /// The brokers, sorted by ID.
    pub brokers: Vec<BrokerLoad>,
    /// How to read the figures, if some are estimates.
    pub notes: Vec<String>,
}

/// The load of one broker. A figure that the broker does not reveal is `None`.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct BrokerLoad {
    /// `node.id`.
    pub broker_id: i32,
    /// Whether the figures are estimates, because the broker does not measure them.
    pub is_estimated: bool,
    /// Bytes received from clients.
    pub bytes_in_per_second: Option<f64>,
    /// Bytes sent to clients.
    pub bytes_out_per_second: Option<f64>,
    /// Bytes sent to followers.
    pub replication_out_per_second: Option<f64>,
    /// Requests from clients.
    pub requests_per_second: Option<f64>,
    /// Requests from clients that failed, in whole or in part.
    pub errors_per_second: Option<f64>,
    /// Open connections, including those of followers.
    pub connections: Option<i32>,
    /// Median time of a produce request, including replication.
    pub produce_p50_ms: Option<f64>,
    /// The 99th percentile of that time.
    pub produce_p99_ms: Option<f64>,
    /// Median time of a fetch request, without its wait for records.
    pub fetch_p50_ms: Option<f64>,
    /// The 99th percentile of that time.
    pub fetch_p99_ms: Option<f64>,
    /// The time of one request from this process, including the network.
    pub round_trip_ms: f64,
    /// The one latency for a narrow view: `produce_p99_ms`, or `round_trip_ms` as an estimate.
    pub latency_ms: Option<f64>,
}

impl BrokerLoads {
    /// Returns the load of a broker, if it responded.
    pub fn of(&self, broker_id: i32) -> Option<&BrokerLoad> {
        self.brokers.iter().find(|load| load.broker_id == broker_id)
    }
}

impl BrokerLoad {
    fn from_report(report: &Report) -> BrokerLoad {
        let broker_id = report.broker_id;
        let round_trip_ms = report.round_trip.as_micros() as f64 / 1000.0;
        let Some(load) = &report.load else {
            let latency_ms = Some(round_trip_ms);
            return BrokerLoad { broker_id, is_estimated: true, round_trip_ms, latency_ms, ..BrokerLoad::default() };
        };
        let rate = |count| Some(per_second(count, load.window_ms));
        let ms = |micros: i64| (micros >= 0).then(|| micros as f64 / 1000.0);
        BrokerLoad {
            broker_id,
            is_estimated: false,
            bytes_in_per_second: rate(load.recent_of_clients.bytes_in),
            bytes_out_per_second: rate(load.recent_of_clients.bytes_out),
            replication_out_per_second: rate(load.recent_of_replication.bytes_out),
            requests_per_second: rate(load.recent_of_clients.requests),
            errors_per_second: rate(load.recent_of_clients.errors),
            connections: Some(load.connections),
            produce_p50_ms: ms(load.produce_p50_us),
            produce_p99_ms: ms(load.produce_p99_us),
            fetch_p50_ms: ms(load.fetch_p50_us),
            fetch_p99_ms: ms(load.fetch_p99_us),
            round_trip_ms,
            latency_ms: ms(load.produce_p99_us),
        }
    }

    /// Formats one of this broker's byte rates: `18.2 MB/s`, with `~` for an estimate, or `-`.
    pub fn byte_rate(&self, per_second: Option<f64>) -> String {
        self.marked(per_second.map(format::byte_rate))
    }

    /// Formats one of this broker's latencies: `3.1 ms`, with `~` for an estimate, or `-`.
    pub fn millis(&self, ms: Option<f64>) -> String {
        self.marked(ms.map(|ms| match ms {
            ..0.05 => "<0.1 ms".to_owned(),
            ..99.95 => format!("{ms:.1} ms"),
            ..999.5 => format!("{ms:.0} ms"),
            _ => format!("{:.1} s", ms / 1000.0),
        }))
    }

    fn marked(&self, text: Option<String>) -> String {
        text.map_or_else(|| "-".to_owned(), |text| if self.is_estimated { format!("~{text}") } else { text })
    }

    /// Returns the traffic and the latency, as one line each.
    pub fn summary(&self) -> [String; 2] {
        let [received, sent, replicated] =
            [self.bytes_in_per_second, self.bytes_out_per_second, self.replication_out_per_second]
                .map(|rate| self.byte_rate(rate));
        if self.is_estimated {
            let round_trip = self.millis(self.latency_ms);
            return [
                format!("estimated traffic: in {received}, to followers {replicated}"),
                format!("estimated latency: {round_trip} for a round trip from here"),
            ];
        }
        let latency = |p50: Option<f64>, p99| match p50 {
            Some(_) => format!("p50 {}, p99 {}", self.millis(p50), self.millis(p99)),
            None => "idle".to_owned(),
        };
        let produce = latency(self.produce_p50_ms, self.produce_p99_ms);
        let fetch = latency(self.fetch_p50_ms, self.fetch_p99_ms);
        [
            format!("traffic: in {received}, out {sent}, to followers {replicated}"),
            format!("latency: produce {produce}; fetch {fetch}"),
        ]
    }
}

impl LoadSource {
    /// Fetches the load of one broker, or of all.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable, if there is no such broker, or without Describe on the cluster.
    pub async fn brokers(&self, only: Option<i32>) -> Result<Partial<BrokerLoads>, ClientError> {
        if self.cluster.was_denied(&Permission::DescribeCluster) {
            return Err(denied("the load"));
        }
        let reports = self.reports(only, false).await?;
        let unmeasured = reports.unmeasured();
        let subject = reports.name_unmeasured();
        let brokers = reports.received.iter().map(BrokerLoad::from_report).collect();
        let mut loads = BrokerLoads { brokers, notes: Vec::from_iter(reports.fenced) };
        let mut shortfalls = reports.shortfalls;
        if !unmeasured.is_empty() {
            loads.notes.push(format!(
                "~ marks estimates for {subject}: traffic is the growth of their logs, and latency is one round trip \
                 from here. Traffic to consumers is unknown"
            ));
            shortfalls.extend(self.estimate(&unmeasured, &mut loads).await?);
        }
        Ok(Partial::new(loads, shortfalls))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use logbus_wire::messages::describe_load::{Counts, Load};

    fn reported(load: Option<Load>) -> BrokerLoad {
        BrokerLoad::from_report(&Report { broker_id: 1, load, round_trip: Duration::from_micros(2_500) })
    }

    #[test]
    fn measured_figures_are_rates_over_the_brokers_window() {
        let recent_of_clients = Counts { bytes_in: 10_000_000, ..Counts::default() };
        let load =
            Load { window_ms: 5_000, recent_of_clients, produce_p50_us: 20, produce_p99_us: 3_100, ..Load::default() };
        assert_eq!(
            reported(Some(load)).summary(),
            [
                "traffic: in 2.0 MB/s, out 0 B/s, to followers 0 B/s",
                "latency: produce p50 <0.1 ms, p99 3.1 ms; fetch idle"
            ]
        );
    }

    #[test]
    fn a_broker_without_figures_gets_marked_estimates_and_no_zeros() {
        let load = reported(None);
        assert_eq!(
            (load.millis(load.latency_ms), load.byte_rate(load.bytes_out_per_second)),
            ("~2.5 ms".into(), "-".into())
        );
    }
}
