//! Decides which broker the znode `/logbus` belongs to. No I/O.
//!
//! As in Kafka, a broker is known by the ID in its file, or else by its log directory. The znode has `ID` in the first case.
//! In the second it has `ID DIRECTORY_ID`, or `ID new` until the directory is formatted.

use logbus_model::{BrokerId, Uuid};

const UNFORMATTED: &str = "new";

/// A broker that claims the znode.
pub(super) struct Claimant {
    pub(super) node_id: BrokerId,
    /// Whether its file sets the ID. All brokers without one get the same.
    pub(super) has_own_id: bool,
    /// The ID of its metadata directory, once that is formatted.
    pub(super) directory_id: Option<Uuid>,
}

impl Claimant {
    /// Returns the content of the znode while this broker owns it.
    pub(super) fn claim(&self) -> String {
        match self.directory_id {
            _ if self.has_own_id => self.node_id.to_string(),
            Some(directory_id) => format!("{} {directory_id}", self.node_id),
            None => format!("{} {UNFORMATTED}", self.node_id),
        }
    }

    /// Returns a description of the owner, unless the znode with this content may be this broker's.
    pub(super) fn other_owner(&self, stored: &str) -> Option<String> {
        let (id, directory) = stored.split_once(' ').map_or((stored, None), |(id, directory)| (id, Some(directory)));
        if id != self.node_id.to_string() {
            return Some(format!("broker {id}"));
        }

        let is_own = match directory {
            Some(UNFORMATTED) => true,
            Some(directory) => self.directory_id.is_some_and(|own| own.to_string() == directory),
            // 0.8.0 stored no directory, but the broker that wrote the znode has a formatted one.
            None => self.has_own_id || self.directory_id.is_some(),
        };
        (!is_own).then(|| "a broker with another log directory".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn without_id(directory: Option<u128>) -> Claimant {
        Claimant { node_id: BrokerId(1), has_own_id: false, directory_id: directory.map(Uuid) }
    }

    fn may_take(claimant: &Claimant, stored: &str) -> bool {
        claimant.other_owner(stored).is_none()
    }

    #[test]
    fn among_brokers_without_an_id_the_znode_stays_with_the_directory() {
        let stored = without_id(Some(1_000)).claim();

        assert!(may_take(&without_id(Some(1_000)), &stored));
        assert!(!may_take(&without_id(Some(2_000)), &stored));
        assert!(!may_take(&without_id(None), &stored));
    }

    #[test]
    fn a_broker_that_was_killed_around_its_format_starts_again() {
        let stored = without_id(None).claim();

        assert!(may_take(&without_id(None), &stored));
        assert!(may_take(&without_id(Some(1_000)), &stored));
    }

    #[test]
    fn the_znode_of_an_earlier_release_goes_to_the_broker_with_data() {
        assert!(may_take(&without_id(Some(1_000)), "1"));
        assert!(!may_take(&without_id(None), "1"));
    }

    #[test]
    fn a_broker_with_an_id_may_return_with_a_new_directory() {
        let with_id = |directory| Claimant { has_own_id: true, ..without_id(directory) };

        assert!(may_take(&with_id(None), &with_id(Some(1_000)).claim()));
        assert_eq!(with_id(None).other_owner("2").as_deref(), Some("broker 2"));
    }
}
