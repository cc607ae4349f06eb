//! Returns leadership to a restarted broker.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use logbus_client::{Cluster, ErrorKind, Topics};
use logbus_model::plural;
use logbus_ops::OpsError;
use logbus_ops::elections::{self, ElectionOutcome, ElectionType};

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
            Err(error) if error.kind() == ErrorKind::Denied => return Err(error.to_string()),
            Err(error) => error.to_string(),
        };
        if Instant::now() >= deadline {
            return Err(why);
        }
        sleep(RETRY_DELAY).await;
    }
}

async fn elect(cluster: &Cluster, id: i32) -> Result<usize, OpsError> {
    let metadata = cluster.metadata(Topics::All).await?;
    let partitions = metadata.topics.values().flat_map(|topic| topic.partitions.iter().map(move |p| (topic, p)));
    let displaced = partitions.filter(|(_, p)| p.replicas.first() == Some(&id) && p.leader != id);
    let displaced: Vec<(String, i32)> = displaced.map(|(topic, p)| (topic.name.clone(), p.index)).collect();
    if !displaced.is_empty() {
        for election in elections::elect(cluster, ElectionType::Preferred, Some(&displaced)).await? {
            if let ElectionOutcome::Refused(refusal) = election.outcome {
                return Err(refusal.about(format!("{}-{}", election.topic, election.partition)));
            }
        }
    }
    Ok(displaced.len())
}
