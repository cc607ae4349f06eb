//! Tracks whether a file or directory has changed since its last sync, which may run without the log's lock.

/// The changes of one file or directory.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Changes {
    made: u32,
    synced: u32,
}

/// The changes that a sync covers, if it starts now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Version(u32);

impl Changes {
    pub(crate) const fn add(&mut self) {
        self.made = self.made.wrapping_add(1);
    }

    pub(crate) fn unsynced(self) -> Option<Version> {
        (self.made != self.synced).then_some(Version(self.made))
    }

    pub(crate) const fn synced(&mut self, Version(version): Version) {
        self.synced = version;
    }

    pub(crate) const fn all_synced(&mut self) {
        self.synced = self.made;
    }
}
