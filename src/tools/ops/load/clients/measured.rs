//! Adds up the client tables of logbus brokers.

use std::collections::BTreeMap;

use super::{Client, ClientKind, Clients, LeftOut, TopicTraffic, Traffic};
use crate::load::per_second;
use crate::load::reports::Report;
use logbus_model::{ErrorCode, SortRows as _};
use logbus_wire::messages::describe_load::{ClientLoad, Load};

/// Returns one row for each client, in the order of their names.
pub(super) fn merge(reports: &[Report]) -> Clients {
    let mut merged = Clients::default();
    let mut rows = BTreeMap::new();
    for (broker_id, load) in reports.iter().filter_map(|report| Some((report.broker_id, report.load.as_ref()?))) {
        let rate = |count| per_second(count, load.window_ms);
        merged.is_measured = true;
        merged.replication_bytes_per_second +=
            rate(load.recent_of_replication.bytes_in) + rate(load.recent_of_replication.bytes_out);
        merged.left_out.extend(load.recent_of_left_out.iter().map(|counts| LeftOut {
            broker_id,
            bytes_per_second: rate(counts.bytes_in) + rate(counts.bytes_out),
            requests_per_second: rate(counts.requests),
        }));
        for row in &load.clients {
            let software = (&row.software_name, &row.software_version);
            let key = (&row.client_id, &row.principal, &row.address, software, row.is_replication);
            let client = rows.entry(key).or_insert_with(|| identity(row));
            add(client, broker_id, row, load.window_ms);
            client.error = client.error.or_else(|| latest_error(row, load));
        }
    }
    merged.clients = rows.into_values().collect();
    for client in &mut merged.clients {
        let by_traffic = |a: &TopicTraffic, b: &TopicTraffic| b.bytes_per_second().total_cmp(&a.bytes_per_second());
        client.topics.sort_rows_by(|a, b| by_traffic(a, b).then_with(|| a.name.cmp(&b.name)));
    }
    merged
}

fn identity(row: &ClientLoad) -> Client {
    let known = |text: &String| (!text.is_empty()).then(|| text.clone());
    Client {
        kind: if row.is_replication { ClientKind::Replication } else { ClientKind::Client },
        client_id: known(&row.client_id),
        principal: known(&row.principal),
        address: known(&row.address),
        software: known(&row.software_name),
        software_version: known(&row.software_version),
        ..Client::default()
    }
}

fn latest_error(row: &ClientLoad, load: &Load) -> Option<&'static str> {
    if row.recent.errors == 0 {
        return None;
    }

    // The client table lists a failed authentication as anonymous, whichever user the client claimed to be.
    let failed_authentication = ErrorCode::SaslAuthenticationFailed.code();
    let own = load.blocked_clients.iter().flatten().filter(|blocked| {
        let is_same_user = blocked.principal == row.principal || blocked.error_code == failed_authentication;
        blocked.client_id == row.client_id && is_same_user && blocked.error_code != 0
    });

    // The window ends at the last complete second.
    let recent = own.filter(|blocked| blocked.idle_ms <= load.window_ms + 1_000);
    recent.min_by_key(|blocked| blocked.idle_ms).map(|blocked| ErrorCode::from_code(blocked.error_code).name())
}

/// Adds one broker's row to a client.
fn add(client: &mut Client, broker_id: i32, row: &ClientLoad, window_ms: i64) {
    let rate = |count| per_second(count, window_ms);
    client.brokers.push(broker_id);
    client.has_other_topics |= row.has_other_topics;
    for topic in &row.topics {
        let at = client.topics.iter().position(|known| known.name == topic.name).unwrap_or_else(|| {
            client.topics.push(TopicTraffic { name: topic.name.clone(), ..TopicTraffic::default() });
            client.topics.len() - 1
        });
        *client.topics[at].bytes_in_per_second.get_or_insert(0.0) += rate(topic.recent_bytes_in);
        *client.topics[at].bytes_out_per_second.get_or_insert(0.0) += rate(topic.recent_bytes_out);
    }
    let traffic = client.traffic.get_or_insert_with(|| Traffic { idle_ms: row.idle_ms, ..Traffic::default() });
    traffic.bytes_in_per_second += rate(row.recent.bytes_in);
    traffic.bytes_out_per_second += rate(row.recent.bytes_out);
    traffic.requests_per_second += rate(row.recent.requests);
    traffic.errors_per_second += rate(row.recent.errors);
    traffic.connects_per_second += rate(row.recent.connects);
    traffic.throttle_ms = traffic.throttle_ms.max(row.throttle_ms.into());
    traffic.connections += i64::from(row.connections);
    traffic.idle_ms = traffic.idle_ms.min(row.idle_ms);
    let total = &mut traffic.total;
    for (sum, count) in [
        (&mut total.bytes_in, row.total.bytes_in),
        (&mut total.bytes_out, row.total.bytes_out),
        (&mut total.requests, row.total.requests),
        (&mut total.errors, row.total.errors),
        (&mut total.connects, row.total.connects),
        (&mut total.throttle_ms, row.total.throttle_ms),
    ] {
        *sum = sum.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use logbus_wire::messages::describe_load::{Counts, TopicLoad};

    #[test]
    fn the_rows_of_one_client_add_up_over_brokers_with_different_windows() {
        let report = |broker_id, window_ms, topic: &str| {
            let row = ClientLoad {
                client_id: "app".into(),
                connections: 2,
                recent: Counts { bytes_in: 1_000, ..Counts::default() },
                topics: vec![TopicLoad { name: topic.into(), recent_bytes_in: 900, recent_bytes_out: 0 }],
                ..ClientLoad::default()
            };
            let load = Some(Load { window_ms, clients: vec![row], ..Load::default() });
            Report { broker_id, load, round_trip: Duration::ZERO }
        };
        let merged = merge(&[report(1, 10_000, "a"), report(2, 2_000, "b"), report(3, 10_000, "a")]);
        let [client] = &merged.clients[..] else { panic!("{merged:?}") };
        assert_eq!((client.bytes_per_second(), client.topics_text()), (Some(700.0), "b,a".to_owned()));
        assert_eq!((&client.brokers[..], client.traffic.as_ref().unwrap().connections), (&[1, 2, 3][..], 6));
    }
}
