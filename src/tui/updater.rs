//! Brings the cluster state up to date on another thread. Applying polls and evaluating a large cluster takes long
//! enough to notice, so keys work on the previous state until the next one is complete.

use super::load;
use super::model::{Model, Screen};
use super::summary::ClusterState;
use super::update::is_frozen_out;
use logbus_tasks::JoinHandle;
use logbus_watch::events::Incident;
use logbus_watch::load::LoadResult;
use logbus_watch::poller::Source;
use logbus_watch::polling::Observation;

/// A change of the cluster state.
pub(super) enum Change {
    Observation(Box<Observation>),
    Load(LoadResult, i64),
    /// The outcome of an operation.
    Event(Incident),
    /// The current time, which ages the data even when no responses arrive.
    Tick(i64),
}

impl Change {
    fn apply_to(self, cluster: &mut ClusterState) {
        match self {
            Change::Observation(observation) => observation.apply_to(cluster),
            Change::Load(result, at) => cluster.take_load(result, at),
            Change::Event(incident) => cluster.note(incident),
            Change::Tick(now) => cluster.now = cluster.now.max(now),
        }
    }

    fn is_frozen_out(&self, model: &Model) -> bool {
        match self {
            Change::Observation(observation) => is_frozen_out(model, observation),
            Change::Load(result, _) => load::is_frozen_out(model, result),
            Change::Event(_) => false,
            Change::Tick(_) => model.ui.frozen,
        }
    }

    fn has_same_source(&self, other: &Change) -> bool {
        match (self, other) {
            (Change::Observation(a), Change::Observation(b)) => match (&**a, &**b) {
                (Observation::Part(a), Observation::Part(b)) => a.part == b.part,
                (a, b) => std::mem::discriminant(a) == std::mem::discriminant(b),
            },
            _ => std::mem::discriminant(self) == std::mem::discriminant(other),
        }
    }
}

/// The changes that wait, and the update that is running.
#[derive(Default)]
pub(super) struct Updater {
    pending: Vec<Change>,
    running: Option<JoinHandle<ClusterState>>,
}

impl Updater {
    /// Queues a change. A frozen screen keeps the latest one of each poller, so that it is current once it is unfrozen.
    pub(super) fn push(&mut self, change: Change, model: &Model) {
        if change.is_frozen_out(model) {
            self.pending.retain(|earlier| !earlier.has_same_source(&change));
        }
        self.pending.push(change);
    }

    /// Returns whether an update can start.
    pub(super) fn is_ready(&self, model: &Model) -> bool {
        self.running.is_none() && self.pending.iter().any(|change| !change.is_frozen_out(model))
    }

    /// Starts to apply the changes to a copy of the model's state.
    pub(super) fn start(&mut self, model: &Model, source: &impl Source) {
        let changes = Vec::from_iter(self.pending.extract_if(.., |change| !change.is_frozen_out(model)));
        let plans = (!model.ui.frozen).then(|| source.plans());
        let interval = model.interval();
        let has_map = model.ui.screen == Screen::Overview;
        let mut cluster = model.cluster.clone();

        self.running = Some(logbus_tasks::spawn_blocking(move || {
            cluster.interval = interval;
            changes.into_iter().for_each(|change| change.apply_to(&mut cluster));
            if let Some(plans) = plans {
                cluster.take_plans(plans);
            }

            cluster.summary();
            if has_map {
                cluster.replica_map();
            }
            cluster
        }));
    }

    /// Waits for the running update. It can be cancelled and called again.
    pub(super) async fn finished(&mut self) -> ClusterState {
        let Some(running) = &mut self.running else { return std::future::pending().await };
        let result = running.await;
        self.running = None;
        result.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::shortfall::Partial;
    use logbus_watch::parts::{Part, PartData};

    struct NoSource;

    impl Source for NoSource {
        async fn poll(&self, _: Part) -> Result<Partial<PartData>, String> {
            std::future::pending().await
        }
    }

    #[tokio::test]
    async fn a_frozen_screen_gets_its_latest_changes_once_it_is_unfrozen() {
        let mut model = Model::default();
        let mut updater = Updater::default();

        model.ui.frozen = true;
        for now in [1_000, 2_000] {
            updater.push(Change::Tick(now), &model);
        }
        assert!(!updater.is_ready(&model));
        assert_eq!(updater.pending.len(), 1);

        model.ui.frozen = false;
        assert!(updater.is_ready(&model));
        updater.start(&model, &NoSource);
        assert_eq!((updater.finished().await.now, model.cluster.now), (2_000, 0));
    }
}
