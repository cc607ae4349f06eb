//! The metadata log has one history: all controllers have the same committed entry at each offset.

use super::super::raft::Entry;
use super::{Violation, Violations};

/// The committed entries.
#[derive(Debug, Default)]
pub struct Metadata {
    entries: Vec<Entry>,
    pub(super) found: Violations,
}

impl Metadata {
    /// Checks an entry that a controller considers committed.
    pub(crate) fn committed(&mut self, at: usize, entry: &Entry) {
        let same = |known: &Entry| {
            let same_record = match (&known.record, &entry.record) {
                (Some(one), Some(two)) => std::sync::Arc::ptr_eq(one, two) || one == two,
                (None, None) => true,
                _ => false,
            };
            known.term == entry.term && known.voters == entry.voters && same_record
        };
        match self.entries.get(at) {
            None if at == self.entries.len() => self.entries.push(entry.clone()),
            Some(known) if same(known) => {}
            known => {
                let what = format!("offset {at} has {entry:?}, where {known:?} is committed");
                self.found.push(Violation { rule: "the metadata log has one history", what });
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_entry_at_a_committed_offset_is_found() {
        let mut metadata = Metadata::default();
        let entry = |term| Entry { term, record: None, voters: None };
        metadata.committed(0, &entry(1));
        metadata.committed(0, &entry(1));
        assert!(metadata.found.is_empty());
        metadata.committed(0, &entry(2));
        assert_eq!((metadata.found.len(), metadata.entries.len()), (1, 1));
    }
}
