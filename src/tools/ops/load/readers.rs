//! The clients that have fetched from each topic lately, with or without a group.

use std::collections::BTreeMap;
use std::time::Duration;

use super::LoadSource;
use logbus_client::Cluster;
use logbus_wire::messages::describe_load::{ClientLoad, Load};

/// A consumer's fetches wait for records, so a shorter pause does not make it idle.
const MIN_IDLE: Duration = Duration::from_secs(2);

/// The readers in the client tables of logbus brokers, which cover the last five minutes.
#[derive(Clone, Debug, Default)]
pub struct RecentReaders {
    /// Each topic's clients, as in `billing at 10.0.0.7`.
    by_topic: BTreeMap<String, Vec<String>>,
    /// Whether every broker has listed all of its clients and their topics.
    pub is_complete: bool,
}

impl RecentReaders {
    /// Finds the readers that were active within `period`. After an error, the result is incomplete.
    pub async fn find(cluster: &Cluster, period: Duration) -> RecentReaders {
        let Ok(reports) = LoadSource::for_polling(cluster).reports(None, true).await else {
            return RecentReaders::default();
        };

        let is_complete = reports.shortfalls.is_empty() && reports.unmeasured().is_empty();
        let mut readers = RecentReaders { is_complete, ..RecentReaders::default() };
        for load in reports.received.iter().filter_map(|report| report.load.as_ref()) {
            readers.add(load, period.max(MIN_IDLE));
        }
        readers
    }

    /// Returns the readers of a topic.
    pub fn of(&self, topic: &str) -> &[String] {
        self.by_topic.get(topic).map_or(&[], Vec::as_slice)
    }

    fn add(&mut self, load: &Load, period: Duration) {
        let is_recent = |client: &&ClientLoad| Duration::from_millis(client.idle_ms.max(0) as u64) <= period;
        self.is_complete &= load.recent_of_left_out.is_none();

        for client in load.clients.iter().filter(is_recent).filter(|client| is_application(client)) {
            self.is_complete &= !client.has_other_topics;
            let id = if client.client_id.is_empty() { "a client" } else { &client.client_id };
            let name = format!("{id} at {}", client.address);

            // A fetch from an idle topic has no bytes, so only a client that has just produced is ruled out.
            for topic in client.topics.iter().filter(|topic| topic.recent_bytes_in == 0 || topic.recent_bytes_out > 0) {
                let names = self.by_topic.entry(topic.name.clone()).or_default();
                if !names.contains(&name) {
                    names.push(name.clone());
                }
            }
        }
    }
}

/// An operator who inspects a topic with a native command does not use it.
fn is_application(client: &ClientLoad) -> bool {
    let is_native_command = client.software_name == "logbus" && client.client_id.starts_with("logbus");
    !client.is_replication && !is_native_command
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::messages::describe_load::TopicLoad;

    #[test]
    fn a_reader_is_an_application_that_was_active_and_did_not_only_produce() {
        let client = |id: &str, recent_bytes_in, idle_ms| ClientLoad {
            client_id: id.into(),
            address: "10.0.0.7".into(),
            software_name: "logbus".into(),
            idle_ms,
            topics: vec![TopicLoad { name: "t".into(), recent_bytes_in, recent_bytes_out: 0 }],
            ..ClientLoad::default()
        };
        let clients =
            vec![client("lookup", 0, 0), client("writer", 9, 0), client("gone", 0, 61_000), client("logbus", 0, 0)];

        let mut readers = RecentReaders::default();
        readers.add(&Load { clients, ..Load::default() }, Duration::from_secs(60));
        assert_eq!(readers.of("t"), ["lookup at 10.0.0.7"]);
    }
}
