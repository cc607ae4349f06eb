//! Requests the storage notices from every broker.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;

use logbus_client::{Cluster, ErrorKind, Target};
use logbus_findings::notices::{Notice, Notices};
use logbus_wire::messages::describe_load::{DescribeLoadRequest, StorageNotice};

/// A broker responds from memory.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Fetches the notices of `brokers`. Those in `down` get no request, because it would only wait.
pub async fn fetch(cluster: &Cluster, brokers: &[i32], down: BTreeSet<i32>) -> Notices {
    let running = Vec::from_iter(brokers.iter().copied().filter(|id| !down.contains(id)));
    let responses = join_all(running.into_iter().map(|id| async move { (id, request(cluster, id).await) })).await;
    let sends_notices = responses.iter().any(|(_, response)| matches!(response, Ok(Some(_))));
    if !sends_notices && responses.iter().any(|(_, response)| response.is_ok()) {
        // The brokers that did not respond are of the same kind, so nothing is unknown.
        return Notices::default();
    }
    let mut notices = Notices { down, ..Notices::default() };
    for (broker, response) in responses {
        match response {
            Ok(sent) => notices.received.extend(sent.into_iter().flatten().map(|sent| convert(broker, sent))),
            Err(why) => notices.failed.push((broker, why)),
        }
    }
    notices
}

/// Returns `None` if the broker does not send notices.
async fn request(cluster: &Cluster, broker: i32) -> Result<Option<Vec<StorageNotice>>, String> {
    let request = DescribeLoadRequest { include_storage_notices: true, ..Default::default() };
    match tokio::time::timeout(TIMEOUT, Box::pin(cluster.request(Target::Broker(broker), &request))).await {
        Ok(Ok(response)) => Ok(response.storage_notices),
        // logbus filters the notices instead of denying the request.
        Ok(Err(error)) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => Ok(None),
        Ok(Err(error)) => Err(error.to_string()),
        Err(_) => Err(format!("no response within {} s", TIMEOUT.as_secs())),
    }
}

fn convert(broker: i32, sent: StorageNotice) -> Notice {
    let known = |value: i64| (value >= 0).then_some(value);
    Notice {
        broker,
        kind: sent.kind,
        id: sent.id,
        topic: sent.topic,
        partition: sent.partition,
        location: sent.location,
        reason: sent.reason,
        first_offset: known(sent.first_offset),
        end_offset: known(sent.end_offset),
        bytes: known(sent.bytes),
        since_ms: known(sent.since_ms),
        expires_ms: known(sent.expires_ms),
    }
}
