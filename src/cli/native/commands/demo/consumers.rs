//! The ordinary consumer groups of the demo, whose members subscribe to a topic and commit automatically.

use std::time::Duration;

use tokio::time::sleep;

use super::traffic::{CLICKS, PAYMENTS, Topic};
use logbus_client::{Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, Result, StartAt};

const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(500);
pub(super) struct Group {
    pub(super) id: &'static str,
    pub(super) members: i32,
    /// How long a record may wait. It is longer than the pause after the crash of a broker.
    pub(super) limit: &'static str,
    topic: &'static Topic,
}

const ANALYTICS: Group = Group { id: "analytics", members: 3, limit: "10s", topic: &CLICKS };
pub(super) const SHIPPING: Group = Group { id: "shipping", members: 1, limit: "10s", topic: &PAYMENTS };
pub(super) const GROUPS: [&Group; 2] = [&ANALYTICS, &SHIPPING];

/// Commits the end offsets of the group's topic, so that the group starts without a lag.
pub(super) async fn skip_history(cluster: &Cluster, group: &Group) -> Result<()> {
    let latest = |partition| ((group.topic.name.to_owned(), partition), OffsetAt::Latest);
    let wanted = Vec::from_iter((0..group.topic.partitions).map(latest));
    let ends = cluster.list_offsets(wanted, Isolation::ReadCommitted).await?;

    // A partition that is left out is read from its start, which only takes a moment longer.
    let offsets = Vec::from_iter(ends.into_iter().filter_map(|(at, end)| Some((at, end.ok()?.offset))));
    cluster.commit_offsets(group.id, &offsets).await?;
    Ok(())
}

/// Runs one member of a group.
pub(super) async fn run(cluster: Cluster, group: &Group) {
    let config = ConsumerConfig {
        group: Some(group.id.to_owned()),
        isolation: Isolation::ReadCommitted,
        reset: Some(StartAt::Earliest),
        auto_commit: Some(Duration::from_secs(1)),
        heartbeat: Duration::from_millis(500),
        ..ConsumerConfig::default()
    };
    let Ok(mut consumer) = Consumer::subscribe(cluster, config, vec![group.topic.name.to_owned()]) else { return };

    // It stays the same member after an error. A new one would wait for the session of the old one to expire.
    loop {
        if consumer.poll(POLL_TIMEOUT).await.is_err() {
            sleep(RETRY_DELAY).await;
        }
    }
}
