//! The state of the demo's incidents. The steps change it, and the applications follow it.

use std::sync::Arc;

use parking_lot::Mutex;

/// Something that goes wrong in the demo.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Incident {
    CrashedBroker,
    OpenTransaction,
    /// The demo opens with this one.
    #[default]
    BadRecord,
}

impl Incident {
    pub(super) const ALL: [Incident; 3] = [Incident::CrashedBroker, Incident::OpenTransaction, Incident::BadRecord];
}

/// How far the group `billing` has got with a bad record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum BadRecord {
    /// The producer is to write one.
    Requested,
    /// The group is stuck on one, or is about to reach it.
    #[default]
    Blocking,
    Skipped,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Scenario {
    pub(super) bad_record: BadRecord,
    pub(super) has_open_transaction: bool,
    /// The incident that began or ended last. The banner is about that one.
    pub(super) latest: Incident,
}

pub(super) type SharedScenario = Arc<Mutex<Scenario>>;
