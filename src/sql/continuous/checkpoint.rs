//! The progress of a named query, and its form as a group's committed offsets.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use logbus_client::CommittedOffset;

/// The state from which a query can resume.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Checkpoint {
    pub positions: BTreeMap<i32, Position>,
    /// The time before which all windows are closed and written.
    pub closed_until: Option<i64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The first offset whose result is not written yet.
    pub resume_at: i64,
    /// The offset after the last record that was read.
    pub read_to: i64,
}

/// The properties of a query that must not change while it keeps its name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    pub topic_id: String,
    pub target: String,
    pub window_ms: Option<i64>,
}

/// The metadata of a committed offset, as JSON.
#[derive(Serialize, Deserialize)]
struct Metadata {
    query: Identity,
    read_to: i64,
    closed_until: Option<i64>,
}

impl Checkpoint {
    pub fn to_offsets(&self, identity: &Identity) -> Vec<(i32, CommittedOffset)> {
        let offset = |(partition, position): (&i32, &Position)| {
            let metadata =
                Metadata { query: identity.clone(), read_to: position.read_to, closed_until: self.closed_until };
            let metadata = serde_json::to_string(&metadata).unwrap_or_default();
            (*partition, CommittedOffset { offset: position.resume_at, leader_epoch: -1, metadata })
        };
        self.positions.iter().map(offset).collect()
    }

    /// Reads committed offsets, or returns what has changed about the query. An offset without our metadata was reset
    /// by the operator, and is taken as it is.
    pub fn from_offsets(offsets: &[(i32, CommittedOffset)], identity: &Identity) -> Result<Checkpoint, &'static str> {
        let mut checkpoint = Checkpoint::default();
        for (partition, committed) in offsets.iter().filter(|(_, committed)| committed.offset >= 0) {
            let mut position = Position { resume_at: committed.offset, read_to: committed.offset };
            if let Ok(Metadata { query, read_to, closed_until }) = serde_json::from_str(&committed.metadata) {
                match query {
                    _ if query.topic_id != identity.topic_id => return Err("read an earlier topic of the same name"),
                    _ if query.target != identity.target => return Err("wrote to another topic"),
                    _ if query.window_ms != identity.window_ms => return Err("had other windows"),
                    _ => position.read_to = read_to,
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

    #[test]
    fn the_stored_form_is_stable_and_belongs_to_one_query() {
        let identity = Identity { topic_id: "id".into(), target: "out".into(), window_ms: Some(10) };
        let checkpoint =
            Checkpoint { positions: [(0, Position { resume_at: 3, read_to: 7 })].into(), closed_until: Some(20) };
        let offsets = checkpoint.to_offsets(&identity);
        assert_eq!(
            (offsets[0].1.offset, offsets[0].1.metadata.as_str()),
            (3, r#"{"query":{"topic_id":"id","target":"out","window_ms":10},"read_to":7,"closed_until":20}"#)
        );
        assert_eq!(Checkpoint::from_offsets(&offsets, &identity), Ok(checkpoint));
        assert_eq!(
            Checkpoint::from_offsets(&offsets, &Identity { window_ms: None, ..identity }),
            Err("had other windows")
        );
    }
}
