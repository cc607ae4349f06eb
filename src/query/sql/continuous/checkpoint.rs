//! The progress of a named query, and its form as a group's committed offsets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::definition::Definition;
use logbus_client::CommittedOffset;
use logbus_transfer::transfer::Position;

/// Number of partitions whose offsets carry the definition. With all of them, a commit could exceed the size of a
/// batch; with one, a reset of its offset would lose the definition.
const DEFINITION_COPIES: usize = 8;

/// The change that stops a query whose target has another topic ID.
pub(crate) const RECREATED_TARGET: &str = "wrote its results to a target that has since been deleted and created again";

/// The state from which a query can resume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Checkpoint {
    pub positions: BTreeMap<i32, Progress>,
    /// The time before which all windows are closed and written.
    pub closed_until: Option<i64>,
}

/// The progress in one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Progress {
    /// The first offset whose result is not written yet.
    pub resume_at: i64,
    /// The offset after the last record that was read.
    pub read_to: i64,
    /// The end of the records that were read in this log, which shows whether it was truncated.
    pub read: Option<Position>,
}

/// The properties of a query that must not change while it keeps its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Identity {
    /// Empty in an offset that a copy or a restore has translated.
    pub topic_id: String,
    pub target: String,
    /// `None` on a cluster without topic IDs, and in the offsets of release c217c047 and earlier ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target_id: Option<String>,
    pub window_ms: Option<i64>,
}

impl Identity {
    /// Returns whether a topic that has the target's name is known to be another one.
    pub fn has_other_target(&self, id: Option<&String>) -> bool {
        self.target_id.as_ref().zip(id).is_some_and(|(ours, other)| ours != other)
    }
}

/// The metadata of a committed offset, as JSON.
#[derive(Serialize, Deserialize)]
struct Metadata {
    query: Identity,
    read_to: i64,
    /// Release c217c047 and earlier ones stored none, and ignore it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read: Option<Position>,
    closed_until: Option<i64>,
    /// A [`Definition`]. Release 70414f0 stored none, and ignores it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    definition: Option<serde_json::Value>,
}

/// Returns the newest definition in committed offsets, which is empty if they have none.
pub(crate) fn stored_definition(offsets: &[(i32, CommittedOffset)]) -> Result<Definition, &'static str> {
    let stored =
        offsets.iter().filter_map(|(_, offset)| serde_json::from_str::<Metadata>(&offset.metadata).ok()?.definition);
    let definitions: Result<Vec<Definition>, _> = stored.map(serde_json::from_value).collect();
    let definitions = definitions.map_err(|_| "stored its columns in a form that this release cannot read")?;
    Ok(definitions.into_iter().max_by_key(|definition| definition.revision).unwrap_or_default())
}

impl Checkpoint {
    pub fn to_offsets(&self, identity: &Identity, definition: &Definition) -> Vec<(i32, CommittedOffset)> {
        let offset = |(index, (partition, position)): (usize, (&i32, &Progress))| {
            let metadata = Metadata {
                query: identity.clone(),
                read_to: position.read_to,
                read: position.read,
                closed_until: self.closed_until,
                definition: (index < DEFINITION_COPIES).then(|| serde_json::to_value(definition).unwrap_or_default()),
            };
            let metadata = serde_json::to_string(&metadata).unwrap_or_default();
            (*partition, CommittedOffset { offset: position.resume_at, leader_epoch: -1, metadata })
        };
        self.positions.iter().enumerate().map(offset).collect()
    }

    /// Reads committed offsets, or returns what has changed about the query. An offset without our metadata was reset
    /// by the operator, and is taken as it is.
    pub fn from_offsets(offsets: &[(i32, CommittedOffset)], identity: &Identity) -> Result<Checkpoint, &'static str> {
        let mut checkpoint = Checkpoint::default();
        for (partition, committed) in offsets.iter().filter(|(_, committed)| committed.offset >= 0) {
            let mut position = Progress { resume_at: committed.offset, read_to: committed.offset, read: None };
            if let Ok(Metadata { query, read_to, read, closed_until, .. }) = serde_json::from_str(&committed.metadata) {
                // The IDs and epochs in a translated offset are those of the old topics.
                let is_translated = query.topic_id.is_empty();
                match query {
                    _ if !is_translated && query.topic_id != identity.topic_id => {
                        return Err("read an earlier topic of the same name");
                    }
                    _ if query.target != identity.target => return Err("wrote to another topic"),
                    _ if !is_translated && query.has_other_target(identity.target_id.as_ref()) => {
                        return Err(RECREATED_TARGET);
                    }
                    _ if query.window_ms != identity.window_ms => return Err("had other windows"),
                    _ => (position.read_to, position.read) = (read_to, read.filter(|_| !is_translated)),
                }
                checkpoint.closed_until = checkpoint.closed_until.max(closed_until);
            }
            checkpoint.positions.insert(*partition, position);
        }
        Ok(checkpoint)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED: &str = r#"{"query":{"topic_id":"id","target":"out","window_ms":10},"read_to":7,"closed_until":20}"#;
    const WITH_DEFINITION: &str = r#"{"query":{"topic_id":"id","target":"out","window_ms":10},"read_to":7,"closed_until":20,"definition":{"revision":2,"statement":"hash","columns":{"REAL":["p"]}}}"#;

    fn stored(metadata: &[&str]) -> Vec<(i32, CommittedOffset)> {
        let offset = |metadata: &&str| CommittedOffset { offset: 3, leader_epoch: -1, metadata: (*metadata).into() };
        (0..).zip(metadata.iter().map(offset)).collect()
    }

    #[test]
    fn the_stored_form_is_stable_and_belongs_to_one_query() {
        let identity = Identity { topic_id: "id".into(), target: "out".into(), target_id: None, window_ms: Some(10) };
        let positions =
            (0..9).map(|partition| (partition, Progress { resume_at: 3, read_to: 7, read: None })).collect();
        let checkpoint = Checkpoint { positions, closed_until: Some(20) };
        let offsets = stored(&[&[WITH_DEFINITION; 8][..], &[RELEASED]].concat());
        assert_eq!(checkpoint.to_offsets(&identity, &stored_definition(&offsets).unwrap()), offsets);
        assert_eq!(Checkpoint::from_offsets(&stored(&[RELEASED; 9]), &identity).as_ref(), Ok(&checkpoint));
        assert_eq!(Checkpoint::from_offsets(&offsets, &identity), Ok(checkpoint));
        assert_eq!(
            Checkpoint::from_offsets(&offsets, &Identity { window_ms: None, ..identity }),
            Err("had other windows")
        );
    }

    #[test]
    fn the_epoch_and_the_targets_id_count_unless_the_offset_was_translated() {
        const STORED: &str = r#"{"query":{"topic_id":"id","target":"out","target_id":"a","window_ms":null},"read_to":7,"read":{"offset":7,"leader_epoch":2},"closed_until":null}"#;
        let read = |metadata: &str, target_id: &str| {
            let identity = Identity {
                topic_id: "id".into(),
                target: "out".into(),
                target_id: Some(target_id.into()),
                window_ms: None,
            };
            Checkpoint::from_offsets(&stored(&[metadata]), &identity).map(|checkpoint| checkpoint.positions[&0].read)
        };
        assert_eq!(read(STORED, "a"), Ok(Some(Position { offset: 7, leader_epoch: 2 })));
        assert!(read(STORED, "b").is_err());
        assert_eq!(read(&STORED.replace(r#":"id""#, r#":"""#), "b"), Ok(None));
    }

    #[test]
    fn the_newest_definition_counts_and_an_unreadable_one_is_an_error() {
        let revision = |metadata: &[&str]| stored_definition(&stored(metadata)).map(|definition| definition.revision);
        let [newer, broken] = ["3", "[]"].map(|to| WITH_DEFINITION.replace("n\":2,", &format!("n\":{to},")));
        assert_eq!(revision(&["", RELEASED]), Ok(0));
        assert_eq!(revision(&[WITH_DEFINITION, &newer, "", WITH_DEFINITION]), Ok(3));
        assert!(revision(&[&broken]).is_err());
    }
}
