//! The connectors of a Kafka Connect cluster: polling, findings and events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::findings::MissingData;
use super::format;
use super::poller::now_ms;
use super::samples::Since;
use super::snapshot::ClusterSnapshot;
use logbus_connect::health::{self, LIST_COMMAND};
use logbus_connect::{ConnectClient, Connector, State};
use logbus_findings::Finding;
use logbus_ops::health::Check;

/// Minimum time between polls, because each response has every connector's config.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The connectors, or the reason why Connect did not return them.
pub type ConnectorsResult = Result<Vec<Connector>, String>;

/// The last known state of a Connect cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ConnectState {
    /// The connectors in the last response, sorted by name.
    pub connectors: Vec<Connector>,
    /// The time of the last response, in milliseconds since the epoch.
    pub polled_at: Option<i64>,
    /// Since when and why polls have failed.
    pub failing: Option<Since>,
    /// The connectors that have failed and have not run since. A restart alone is not a recovery.
    #[serde(skip)]
    unrecovered: Vec<String>,
}

/// Polls Connect once.
pub async fn poll(client: &ConnectClient) -> ConnectorsResult {
    client.clone().with_timeout(TIMEOUT).connectors().await.map_err(|error| error.to_string())
}

/// Polls Connect repeatedly, and passes each result with its time to `on_result` until that returns false.
pub async fn poll_forever(
    client: ConnectClient,
    interval: Duration,
    mut on_result: impl FnMut(ConnectorsResult, i64) -> bool,
) {
    loop {
        let result = poll(&client).await;
        if !on_result(result, now_ms()) {
            return;
        }
        tokio::time::sleep(interval.max(MIN_INTERVAL)).await;
    }
}

impl ClusterSnapshot {
    /// Records that the cluster has a Connect cluster, so that its data counts as missing until the first poll.
    pub fn expect_connectors(&mut self) {
        self.history.connect.get_or_insert_default();
    }

    /// Applies the result of a Connect poll that completed at `at`.
    pub fn take_connectors(&mut self, result: ConnectorsResult, at: i64) {
        self.now = self.now.max(at);
        let changes = self.history.connect.get_or_insert_default().take(result, at);
        self.report_connect(changes, at);
    }

    /// Replaces the state of Connect with one that was polled for another snapshot.
    #[doc(hidden)]
    pub fn set_connectors(&mut self, state: Option<ConnectState>) {
        self.history.connect = state;
    }

    /// Returns the last known state of Connect, or `None` if the cluster is not configured with one.
    pub const fn connectors(&self) -> Option<&ConnectState> {
        self.history.connect.as_ref()
    }

    /// Returns the reason why the state of the connectors is not current, if it is not.
    pub fn connectors_missing(&self) -> Option<String> {
        let state = self.connectors()?;
        let max_age = (self.interval.max(MIN_INTERVAL) + TIMEOUT) * 3;
        match (&state.failing, state.polled_at) {
            (Some(since), _) => Some(since.why.clone()),
            (None, None) => Some("no response from Kafka Connect yet".to_owned()),
            (None, Some(at)) if i128::from(self.now) - i128::from(at) > max_age.as_millis().cast_signed() => {
                Some(format!("no response from Kafka Connect since {}", format::clock(at)))
            }
            (None, Some(_)) => None,
        }
    }

    /// Returns the health check for the connectors, as `logbus health` reports it.
    pub fn connectors_check(&self) -> Option<Check> {
        let connectors = self.connectors()?.connectors.as_slice();
        Some(health::check(self.connectors_missing().as_deref().map_or(Ok(connectors), Err)))
    }
}

impl ConnectState {
    /// Applies a result and returns the events, each with whether it is for the worse.
    fn take(&mut self, result: ConnectorsResult, at: i64) -> Vec<(bool, String)> {
        let mut events = Vec::new();
        let connectors = match (result, &mut self.failing) {
            (Ok(connectors), _) => connectors,
            (Err(why), Some(since)) => {
                since.why = why;
                return events;
            }
            (Err(why), None) => {
                self.failing = Some(Since { at, or_before: self.polled_at.is_none(), why });
                return events;
            }
        };
        self.failing = None;
        let changes = self.changes(&connectors);
        // The first response is not a change.
        if self.polled_at.replace(at).is_some() {
            events.extend(changes);
        }
        self.connectors = connectors;
        events
    }

    fn changes(&mut self, connectors: &[Connector]) -> Vec<(bool, String)> {
        let mut events = Vec::new();
        let was_unrecovered = std::mem::take(&mut self.unrecovered);
        for connector in connectors {
            let (name, before) = (&connector.name, find(&self.connectors, &connector.name));
            match (before.map(|before| before.state), connector.state) {
                (None, _) => events.push((false, format!("connector {name} created"))),
                (Some(was), is) if was == is => {}
                (_, State::Paused) => events.push((false, format!("connector {name} paused"))),
                (_, State::Stopped) => events.push((false, format!("connector {name} stopped"))),
                (Some(State::Paused | State::Stopped), State::Running) => {
                    events.push((false, format!("connector {name} resumed")));
                }
                _ => {}
            }
            if before.map_or(connector.has_failed(), |before| has_new_failure(before, connector)) {
                events.extend(health::problem(connector).map(|problem| (true, problem.text)));
            }
            let is_running = connector.state == State::Running
                && !connector.tasks.is_empty()
                && connector.tasks.iter().all(|task| task.state == State::Running);
            if connector.has_failed() || was_unrecovered.contains(name) {
                if is_running {
                    events.push((false, format!("connector {name} recovered: all its tasks are running")));
                } else {
                    self.unrecovered.push(name.clone());
                }
            }
        }
        let deleted = self.connectors.iter().filter(|old| find(connectors, &old.name).is_none());
        events.extend(deleted.map(|old| (false, format!("connector {} deleted", old.name))));
        events
    }

    /// Returns the state without configs and traces, for a recording that may be shared.
    pub(super) fn summary(&self) -> ConnectState {
        let mut summary = self.clone();
        for connector in &mut summary.connectors {
            connector.config.clear();
            connector.trace = None;
            connector.tasks.iter_mut().for_each(|task| task.trace = None);
        }
        summary
    }
}

fn find<'a>(connectors: &'a [Connector], name: &str) -> Option<&'a Connector> {
    connectors.binary_search_by(|connector| connector.name.as_str().cmp(name)).ok().map(|at| &connectors[at])
}

fn has_new_failure(before: &Connector, now: &Connector) -> bool {
    now.state == State::Failed && before.state != State::Failed
        || now.tasks_in(State::Failed).any(|task| before.tasks_in(State::Failed).all(|old| old.id != task.id))
}

/// Returns a finding for each connector with a problem.
pub(super) fn findings(snapshot: &ClusterSnapshot) -> Vec<Finding> {
    let connectors = snapshot.connectors().map_or(&[][..], |state| &state.connectors);
    let stale = snapshot.connectors_missing().map(|_| "last known state".to_owned());
    let found = connectors.iter().filter_map(logbus_findings::connectors::finding);
    found.map(|finding| Finding { effects: stale.iter().cloned().collect(), ..finding }).collect()
}

pub(super) fn missing_data(snapshot: &ClusterSnapshot) -> Option<MissingData> {
    snapshot.connectors_missing().map(|text| MissingData { text, next: LIST_COMMAND.to_owned() })
}

#[cfg(test)]
mod tests {
    use logbus_connect::Task;

    use super::*;
    use crate::document::Level as DocumentLevel;
    use crate::findings;
    use logbus_ops::health::Level;

    fn sink(task: State) -> ConnectorsResult {
        let cause = (task == State::Failed).then(|| "Boom".to_owned());
        let tasks = vec![Task { state: task, ..Task::default() }];
        Ok(vec![Connector { name: "sink".into(), state: State::Running, cause, tasks, ..Connector::default() }])
    }

    fn after(results: Vec<ConnectorsResult>) -> ClusterSnapshot {
        let mut snapshot = ClusterSnapshot::default();
        results.into_iter().for_each(|result| snapshot.take_connectors(result, 1));
        snapshot
    }

    fn events(results: Vec<ConnectorsResult>) -> Vec<String> {
        after(results).incidents.into_iter().map(|incident| incident.text).collect()
    }

    #[test]
    fn a_failure_and_its_recovery_are_one_event_each() {
        let states = [State::Running, State::Failed, State::Failed, State::Restarting, State::Running, State::Running];
        assert_eq!(
            events(states.map(sink).into()),
            ["task 0 of connector sink failed: Boom", "connector sink recovered: all its tasks are running"]
        );
        assert!(events(vec![sink(State::Failed), sink(State::Restarting)]).is_empty());
    }

    #[test]
    fn an_outage_is_reported_once_and_keeps_the_known_failures() {
        let outage = || vec![sink(State::Failed), Err("down".into()), Err("down".into())];
        assert_eq!(events(outage()), ["down"]);
        let snapshot = after(outage());
        assert_eq!(findings::findings(&snapshot)[0].effects, ["last known state"]);
        assert_eq!(findings::missing_data(&snapshot), [MissingData { text: "down".into(), next: LIST_COMMAND.into() }]);
    }

    #[test]
    fn connect_is_healthy_only_with_a_recent_response() {
        let level = |snapshot: &ClusterSnapshot| serde_json::json!(snapshot.document())["level"].clone();
        let mut snapshot = ClusterSnapshot::default();
        snapshot.expect_connectors();
        assert_eq!(level(&snapshot), serde_json::json!(DocumentLevel::NotKnown));
        snapshot.take_connectors(sink(State::Running), 1);
        assert_eq!(level(&snapshot), "ok");
        snapshot.now = 60_000;
        assert_eq!(snapshot.connectors_check().unwrap().level, Level::Unknown);
    }
}
