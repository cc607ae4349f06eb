//! Finds the groups that a deletion of records affects.

use std::time::Duration;

use tokio::time::timeout;

use crate::Result;
use logbus_client::Cluster;
use logbus_ops::groups::{self, saved::SavedOffset};

/// Time to look for the groups. A slow broker must not prevent the deletion.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The warning for a search that was incomplete.
pub(super) const UNKNOWN: &str = "other groups may read the records too, because not all groups could be checked";

/// A group, and its committed offsets for the topics.
pub(super) type Reader = (String, Vec<SavedOffset>);

/// Returns the groups that have committed offsets for the topics, and whether all groups could be checked.
pub(super) async fn find(cluster: &Cluster, topics: &[String]) -> (Vec<Reader>, bool) {
    let found = async { Result::<_>::Ok((search(cluster, topics).await?, cluster.visibility().await?.all_groups)) };
    timeout(TIMEOUT, found).await.ok().and_then(Result::ok).unwrap_or_default()
}

async fn search(cluster: &Cluster, topics: &[String]) -> Result<Vec<Reader>> {
    let mut readers = Vec::new();
    let (all, mut failed) = groups::list_consuming(cluster).await?;
    failed.pop().map_or(Ok(()), |(_, refusal)| Err(refusal.about("cannot list the groups")))?;
    for listed in all {
        let mut offsets = groups::saved::save(cluster, &listed.group, None).await?.offsets;
        offsets.retain(|offset| topics.contains(&offset.topic));
        readers.extend((!offsets.is_empty()).then_some((listed.group, offsets)));
    }
    Ok(readers)
}
