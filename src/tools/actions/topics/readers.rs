//! Finds the groups that read topics.

use std::time::Duration;

use tokio::time::timeout;

use crate::Result;
use logbus_client::{Cluster, ErrorKind};
use logbus_ops::groups::{self, Member, saved::SavedOffset};

/// Time to look for the groups. A slow broker must not prevent the deletion.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The warning for a search that was incomplete.
pub(super) const UNKNOWN: &str = "other groups may read the records too, because not all groups could be checked";

/// A group, and its committed offsets for the topics.
pub type Reader = (String, Vec<SavedOffset>);

/// Returns the groups that have members or committed offsets on the topics, and whether all groups could be checked.
pub(crate) async fn find(cluster: &Cluster, topics: &[String]) -> (Vec<Reader>, bool) {
    find_within(cluster, topics, TIMEOUT).await
}

/// Like `find`, with another timeout.
pub async fn find_within(cluster: &Cluster, topics: &[String], limit: Duration) -> (Vec<Reader>, bool) {
    let found = async {
        let (readers, visibility) = tokio::join!(search(cluster, topics), cluster.visibility());
        Result::<_>::Ok((readers?, visibility?.all_groups))
    };
    timeout(cluster.extend_for_latency(limit), found).await.ok().and_then(Result::ok).unwrap_or_default()
}

async fn search(cluster: &Cluster, topics: &[String]) -> Result<Vec<Reader>> {
    let mut readers = Vec::new();
    let all = groups::list_consuming(cluster).await?.whole()?;
    let reads_topic = |member: &Member| {
        member.subscribed.iter().chain(member.assignment.iter().map(|(topic, _)| topic)).any(|t| topics.contains(t))
    };

    let (described, committed) =
        tokio::join!(groups::describe_listed(cluster, &all), groups::saved::offsets_of_listed(cluster, &all));
    let mut committed = committed?;

    for (name, group) in described? {
        let mut offsets = committed.remove(&name).unwrap_or_default();
        offsets.retain(|offset| topics.contains(&offset.topic));
        let has_member = match group {
            Err(error) if error.kind() == ErrorKind::Absent => false,
            group => group?.members.iter().any(reads_topic),
        };
        readers.extend((has_member || !offsets.is_empty()).then_some((name, offsets)));
    }
    Ok(readers)
}
