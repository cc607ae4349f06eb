//! Returns leadership to a restarted broker.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use logbus_actions::partitions::{ElectLeaders, Partitions};
use logbus_actions::{ActionError, Context};
use logbus_client::{Cluster, ErrorKind, Topics};
use logbus_model::plural;
use logbus_ops::elections::ElectionType;

const RETRY_DELAY: Duration = Duration::from_millis(300);

/// Elects broker `id` wherever it is the preferred replica. Returns the number of partitions, or why that failed.
pub(super) async fn restore(cluster: &Cluster, id: i32) -> Result<usize, String> {
    let deadline = Instant::now() + cluster.config().api_timeout;
    let mut restored = 0;
    loop {
        let why = match elect(cluster, id).await {
            Ok(0) => return Ok(restored),
            Ok(displaced) => {
                restored = restored.max(displaced);
                format!("other brokers still lead {}", plural(displaced, "partition"))
            }
            Err(error) if error.kind() == ErrorKind::Denied => return Err(error.message),
            Err(error) => error.message,
        };
        if Instant::now() >= deadline {
            return Err(why);
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Requests the elections that are still needed, and returns their number.
async fn elect(cluster: &Cluster, id: i32) -> Result<usize, ActionError> {
    let metadata = cluster.metadata(Topics::All).await?;
    let partitions = metadata.topics.values().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let displaced = partitions.filter(|(_, p)| p.replicas.first() == Some(&id) && p.leader != id);
    let displaced: Vec<(String, i32)> = displaced.map(|(topic, p)| (topic.name.clone(), p.index)).collect();
    if !displaced.is_empty() {
        let action = ElectLeaders(ElectionType::Preferred, Partitions::of(displaced.iter().cloned()));
        let (report, _) = logbus_actions::run(&Context::new(cluster.clone()), action).await?;
        if let Some(error) = report.errors().next() {
            return Err(error.clone());
        }
    }
    Ok(displaced.len())
}
