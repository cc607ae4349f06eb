//! Monitors that do not poll, but receive the part of another monitor's polls that some grants show.

use std::sync::{Arc, Weak};

use super::Monitor;
use logbus_client::Cluster;
use logbus_grants::Grants;
use logbus_watch::ClusterSnapshot;
use logbus_watch::redaction::Redact;

/// A monitor that is fed by another.
pub(super) struct View {
    grants: Grants,
    monitor: Weak<Monitor>,
}

impl Monitor {
    /// Creates a view of this monitor. Its health checks use `client`, which must have the same grants.
    pub(in crate::clusters) fn view(self: &Arc<Self>, grants: &Grants, client: &Cluster) -> Arc<Monitor> {
        // Under this lock, no poll falls between the copy and the subscription.
        let mut views = self.views.lock();
        let start = self.snapshot.borrow().visible_to(grants);
        let monitor = Arc::new(Monitor { origin: Some(Arc::clone(self)), ..Monitor::idle(client.clone(), start) });
        views.retain(|view| view.monitor.strong_count() > 0);
        views.push(View { grants: grants.clone(), monitor: Arc::downgrade(&monitor) });
        monitor
    }

    /// Applies new data to the snapshot, and its visible part to the snapshot of each view.
    pub(super) fn publish<T: Redact>(&self, data: T, apply: impl Fn(&mut ClusterSnapshot, T)) {
        let views = self.views.lock();
        for (monitor, grants) in views.iter().filter_map(|view| Some((view.monitor.upgrade()?, &view.grants))) {
            let visible = data.visible_to(grants);
            monitor.snapshot.send_modify(|snapshot| apply(snapshot, visible));
        }
        self.snapshot.send_modify(|snapshot| apply(snapshot, data));
    }

    pub(super) fn stop_views(&self) {
        self.views.lock().iter().filter_map(|view| view.monitor.upgrade()).for_each(|monitor| monitor.stop());
    }
}
