//! What a standby leaves in the destination about each topic, as the metadata of a committed offset. That needs no
//! topic of its own, leaves the records unchanged, and is deleted with the topic. This is a stored format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use logbus_client::{At, ClientError, Cluster, CommittedOffset, ErrorKind, Isolation, OffsetAt, Topics};
use logbus_model::{CollectRows as _, ErrorCode, OFFSETS_TOPIC};
use logbus_ops::groups::translated::{STANDBY_GROUP, SourceOffsets};
use logbus_transfer::transfer::TopicIdentity;

use crate::{Result, fence};

const MAX_TOPICS_PER_COMMIT: usize = 200;
const MAX_PROBLEMS: usize = 20;
/// Maximum length of a problem, in characters.
const MAX_PROBLEM_LEN: usize = 240;
/// Maximum size of a note, slightly below Kafka's default `offset.metadata.max.bytes`.
const MAX_BYTES: usize = 4_000;

/// The note about one topic. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Note {
    /// The topics that its records came through, nearest first.
    pub origins: Vec<TopicIdentity>,
    /// The time before which all records of the source have arrived.
    pub complete_until_ms: Option<i64>,
    /// The offsets that the copy lacked at its last poll.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lag_records: Option<u64>,
    /// The time of the last sync of group offsets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub groups_synced_ms: Option<i64>,
    /// What the standby could not copy. All of its topics have the same list.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<String>,
    /// The time of a failover, after which no standby may write to the topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_over_ms: Option<i64>,
    /// The sum of the source's offsets up to which a last copy or a recovery has copied every record. A running
    /// standby notes none, so a fail back also takes it as the sign of a planned cutover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source_offsets: Option<i64>,
}

/// Notes by topic.
pub(crate) type Notes = BTreeMap<String, Note>;

impl Note {
    /// Returns whether nothing says that the topic was copied from another than this one.
    pub(crate) fn may_be_from(&self, cluster: &Option<String>, topic: &str) -> bool {
        let source = TopicIdentity { cluster: cluster.clone(), topic: topic.to_owned(), id: None };
        self.origins.first().is_none_or(|origin| origin.matches(&source))
    }

    fn to_json(&self) -> String {
        let mut note = self.clone();
        loop {
            let json = serde_json::to_string(&note).unwrap_or_default();
            if json.len() <= MAX_BYTES || note.problems.len() < 2 {
                return json;
            }
            note.problems.truncate(note.problems.len() - 2);
            note.problems.push("the standby had further problems".to_owned());
        }
    }
}

/// Returns problems as a note has them. What follows a semicolon is advice for the running copy.
pub(crate) fn shortened(problems: impl Iterator<Item = String>) -> Vec<String> {
    let shorten = |problem: String| problem.chars().take_while(|c| *c != ';').take(MAX_PROBLEM_LEN).collect();
    problems.take(MAX_PROBLEMS).map(shorten).collect()
}

fn parse(offsets: impl Iterator<Item = (At, CommittedOffset)>) -> Notes {
    offsets.filter_map(|((topic, _), offset)| Some((topic, serde_json::from_str(&offset.metadata).ok()?))).to_map()
}

/// Returns the notes that a cluster lists. It works while a coordinator or the topic of the fences is down, and
/// then lacks theirs.
pub(crate) async fn listed(cluster: &Cluster) -> Result<Notes> {
    let read = match SourceOffsets::read_any(cluster, &|group| group == STANDBY_GROUP).await {
        Err(error) if error.is_retriable() => return Err(error.into()),
        read => read.unwrap_or_default(),
    };
    let notes = parse(read.groups.into_values().flatten());
    if fence::is_offline(cluster).await? { Ok(notes) } else { with_fences(cluster, notes).await }
}

/// Adds the fences, if the principal may read them. One team's failover must not stop the copies of another.
async fn with_fences(cluster: &Cluster, mut notes: Notes) -> Result<Notes> {
    match fence::read(cluster).await {
        Err(error) if error.kind() == ErrorKind::Denied => {}
        fences => notes.extend(fences?),
    }
    Ok(notes)
}

/// Returns the notes of a cluster, or fails if their coordinator does.
pub(crate) async fn read(cluster: &Cluster) -> Result<Notes> {
    with_fences(cluster, committed(cluster).await?).await
}

/// Returns the notes that are committed now. A standby that may not read the fences knows only these.
pub(crate) async fn committed(cluster: &Cluster) -> Result<Notes, ClientError> {
    // A search for a coordinator would create the offsets topic.
    let metadata = cluster.metadata(Topics::Named(&[OFFSETS_TOPIC.to_owned()])).await?;
    if metadata.topics.values().all(|topic| topic.error == ErrorCode::UnknownTopicOrPartition) {
        return Ok(Notes::new());
    }
    match cluster.committed(STANDBY_GROUP, None).await {
        Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => Ok(Notes::new()),
        committed => Ok(parse(committed?.into_iter().filter_map(|(at, offset)| Some((at, offset.ok()?))))),
    }
}

/// Like [`read`], but a principal that may not describe the group sees none. It is warned when it writes its own.
pub(crate) async fn read_if_allowed(cluster: &Cluster) -> Result<Notes> {
    match committed(cluster).await {
        Err(error) if error.kind() == ErrorKind::Denied => with_fences(cluster, Notes::new()).await,
        notes => with_fences(cluster, notes?).await,
    }
}

pub(crate) async fn write(cluster: &Cluster, notes: &Notes) -> Result<()> {
    // With the end offset, the group has no lag that would draw attention.
    let wanted: Vec<_> = notes.keys().map(|topic| ((topic.clone(), 0), OffsetAt::Latest)).collect();
    let ends = cluster.list_offsets(wanted, Isolation::ReadUncommitted).await?;
    let offset = |(topic, note): (&String, &Note)| {
        let at = (topic.clone(), 0);
        let offset = ends.get(&at).and_then(|end| end.ok()).map_or(0, |end| end.offset);
        (at, CommittedOffset { offset, leader_epoch: -1, metadata: note.to_json() })
    };
    for offsets in Vec::from_iter(notes.iter().map(offset)).chunks(MAX_TOPICS_PER_COMMIT) {
        for code in cluster.commit_saved(STANDBY_GROUP, offsets).await?.into_values() {
            ClientError::check(code.code(), None, || format!("cannot commit offsets for group {STANDBY_GROUP}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_notes_open_and_a_long_one_is_shortened() {
        let origins = r#""origins":[{"cluster":"c","topic":"t","id":"i"}],"complete_until_ms":7"#;
        let fenced = r#","lag_records":3,"groups_synced_ms":8,"problems":["p"],"failed_over_ms":9"#;
        for stored in [format!("{{{origins}}}"), format!("{{{origins}{fenced}}}")] {
            assert_eq!(serde_json::from_str::<Note>(&stored).unwrap().to_json(), stored);
        }
        let long = Note { problems: vec!["x".repeat(300); 20], ..Note::default() }.to_json();
        assert!(long.len() <= MAX_BYTES && long.contains("further problems"));
    }
}
