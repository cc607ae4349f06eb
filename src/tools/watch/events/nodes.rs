//! Events of brokers, of the controller, and of the connections to the cluster and to Kafka Connect.

use std::collections::BTreeMap;

use super::Batch;
use super::debounce::{Debounced, Hold};
use crate::samples::{BrokerStatus, Snapshot};
use logbus_model::CollectRows;

/// Time for which an unreachable broker must respond again.
const REACHABLE_HOLD_MS: i64 = 5_000;

/// The reported state of the nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Nodes {
    /// The status of each broker, or `None` if it is no longer registered.
    brokers: BTreeMap<i32, Debounced<Option<BrokerStatus>>>,
    has_controller: Debounced<bool>,
    controller: Option<i32>,
}

impl Nodes {
    pub(super) fn update(&mut self, now: &Snapshot, batch: &mut Batch) {
        // The first response is not a change.
        if self.brokers.is_empty() {
            self.brokers = now.brokers.iter().map(|b| (b.id, Debounced::new(Some(b.standing)))).to_map();
            (self.has_controller, self.controller) = (Debounced::new(now.leaderless.is_none()), now.controller);
            return;
        }
        self.update_brokers(now, batch);
        self.update_controller(now, batch);
    }

    /// Records a failed poll.
    pub(super) fn interrupt(&mut self) {
        self.brokers.values_mut().for_each(Debounced::interrupt);
        self.has_controller.interrupt();
    }

    fn update_brokers(&mut self, now: &Snapshot, batch: &mut Batch) {
        use BrokerStatus::{Fenced, Serves, Silent};
        for broker in &now.brokers {
            // A broker registers as fenced.
            self.brokers.entry(broker.id).or_insert(Debounced::new(Some(Fenced)));
        }
        for (id, state) in &mut self.brokers {
            let status = now.brokers.iter().find(|broker| broker.id == *id).map(|broker| broker.standing);
            let (hold, text) = match (state.reported(), status) {
                (_, None) => (Hold::Worse(0), "is no longer registered"),
                (Some(Serves), Some(Silent)) => (Hold::Worse(0), "is unreachable"),
                // A broker with stale metadata may briefly list a fenced broker as live.
                (_, Some(Silent)) => (Hold::Other(REACHABLE_HOLD_MS), "is unreachable"),
                (None, Some(Fenced)) => (Hold::Other(REACHABLE_HOLD_MS), "is fenced"),
                (_, Some(Fenced)) => (Hold::Worse(0), "is fenced"),
                (Some(Silent), Some(Serves)) => (Hold::Other(REACHABLE_HOLD_MS), "is reachable again"),
                (_, Some(Serves)) => (Hold::Other(0), "joined"),
            };
            if let Some(change) = state.observe(status, batch.at, hold) {
                batch.push(status != Some(Serves), change.dated(format!("broker {id} {text}")));
            }
        }
    }

    fn update_controller(&mut self, now: &Snapshot, batch: &mut Batch) {
        let is_active = now.leaderless.is_none();
        let before = std::mem::replace(&mut self.controller, now.controller);
        let hold = if is_active { Hold::Other(0) } else { Hold::Worse(0) };
        match (self.has_controller.observe(is_active, batch.at, hold), before, now.controller) {
            (Some(_), ..) if !is_active => batch.push(true, "no active controller".to_owned()),
            (Some(change), _, Some(id)) => batch.push(false, change.dated(format!("controller {id} is active"))),
            (Some(change), _, None) => batch.push(false, change.dated("a controller is active again".to_owned())),
            (None, Some(before), Some(after)) if before != after && self.has_controller.reported() => {
                batch.push(false, format!("controller moved {before} → {after}"));
            }
            _ => {}
        }
    }
}

/// Whether a service was last reported as unreachable.
#[derive(Clone, Debug, Default)]
pub(super) struct Reachability(Debounced<bool>);

impl Reachability {
    /// Records one poll, with the description of the outage if there is one.
    pub(super) fn update(&mut self, service: &str, outage: Option<String>, batch: &mut Batch) {
        let hold = if outage.is_some() { Hold::Worse(0) } else { Hold::Other(0) };
        let Some(change) = self.0.observe(outage.is_some(), batch.at, hold) else { return };
        match outage {
            Some(text) => batch.push(true, text),
            None => batch.push(false, change.dated(format!("{service} is reachable again"))),
        }
    }
}
