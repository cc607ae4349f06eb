//! The connectors of Kafka Connect: polling, findings and events.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::format;
use super::poller::now_ms;
use super::samples::Since;
use super::snapshot::ClusterSnapshot;
use logbus_connect::{ConnectClient, Connector, ConnectorRef, State};
use logbus_findings::connectors::health::{self, Outage};
use logbus_findings::connectors::paused_groups;
use logbus_grants::{Grants, Resource};
use logbus_model::CollectRows;

/// Minimum time between polls, because each response has every connector's config.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(5);

/// The connectors, or the reason why Connect did not return them.
pub type ConnectorsResult = Result<Vec<Connector>, String>;

/// The last known state of a Connect cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectState {
    /// The connectors in the last response, sorted by name.
    pub connectors: Vec<Connector>,
    /// The time of the last response, in milliseconds since the epoch.
    pub polled_at: Option<i64>,
    /// Since when and why polls have failed.
    pub failing: Option<Since>,
    /// The state of each Connect cluster, if there are several. The other fields are then empty.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    clusters: BTreeMap<String, ConnectState>,
    /// The connectors that have failed and have not run since. A restart alone is not a recovery.
    #[serde(skip)]
    unrecovered: Vec<String>,
}

/// Polls Connect once.
pub async fn poll(client: &ConnectClient) -> ConnectorsResult {
    client.clone().with_timeout(TIMEOUT).connectors().await.map_err(|error| error.to_string())
}

/// Polls Connect repeatedly, and passes each result with its time to `on_result` until that returns false.
pub(crate) async fn poll_forever(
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
    /// Records that there is this Connect cluster, so that its data counts as missing until the first poll.
    pub fn expect_connect_cluster(&mut self, cluster: Option<&str>) {
        self.connect_state_mut(cluster);
    }

    fn connect_state_mut(&mut self, cluster: Option<&str>) -> &mut ConnectState {
        let state = self.history.connect.get_or_insert_default();
        match cluster {
            Some(name) => state.clusters.entry(name.to_owned()).or_default(),
            None => state,
        }
    }

    /// Applies the result of a poll of a Connect cluster that completed at `at`.
    pub fn take_connectors(&mut self, cluster: Option<&str>, result: ConnectorsResult, at: i64) {
        self.now = self.now.max(at);
        let changes = self.connect_state_mut(cluster).take(cluster, result, at);
        self.report_connect(cluster, changes, at);
        self.note_paused_connectors();
    }

    /// Passes the groups of the paused connectors to the lag policy. While Connect is down, the last known ones count.
    pub(super) fn note_paused_connectors(&mut self) {
        let groups = paused_groups(self.all_connectors());
        self.history.lag_policy.set_paused(groups);
    }

    /// Replaces the state of Connect with one that was polled for another snapshot.
    pub fn set_connectors(&mut self, state: Option<ConnectState>) {
        self.history.connect = state;
        self.note_paused_connectors();
    }

    /// Returns the last known state of Connect, or `None` if the cluster is not configured with one.
    pub const fn connectors(&self) -> Option<&ConnectState> {
        self.history.connect.as_ref()
    }

    /// Returns the Connect clusters whose connectors are not current.
    pub fn connect_outages(&self) -> Vec<Outage> {
        let max_age = (self.interval.max(MIN_INTERVAL) + TIMEOUT) * 3;
        let outage = |(cluster, state): (Option<&str>, &ConnectState)| {
            let why = match (&state.failing, state.polled_at) {
                (Some(since), _) => since.why.clone(),
                (None, None) => "no response from Kafka Connect yet".to_owned(),
                (None, Some(at)) if i128::from(self.now) - i128::from(at) > max_age.as_millis().cast_signed() => {
                    format!("no response from Kafka Connect since {}", format::clock(at))
                }
                (None, Some(_)) => return None,
            };
            Some(Outage { connect_cluster: cluster.map(str::to_owned), why })
        };
        self.connectors().into_iter().flat_map(ConnectState::by_cluster).filter_map(outage).collect()
    }

    /// Returns whether Connect workers may keep their state in a topic. They require compacted ones.
    pub fn may_be_connect_topic(&self, topic: &str) -> bool {
        self.history.inventory.as_ref().and_then(|inventory| inventory.is_compacted(topic)).unwrap_or(true)
    }

    /// Returns the last known connectors of all Connect clusters.
    pub fn all_connectors(&self) -> impl Iterator<Item = ConnectorRef<'_>> {
        let clusters = self.connectors().into_iter().flat_map(ConnectState::by_cluster);
        clusters.flat_map(|(cluster, state)| state.connectors.iter().map(move |each| each.in_cluster(cluster)))
    }

    /// Returns the connectors of the Connect clusters that have responded recently.
    pub fn current_connectors(&self) -> impl Iterator<Item = ConnectorRef<'_>> {
        let outages = self.connect_outages();
        self.all_connectors().filter(move |connector| is_current(connector, &outages))
    }
}

impl ConnectState {
    /// Returns the state of each Connect cluster, with its name if there are several.
    pub fn by_cluster(&self) -> impl Iterator<Item = (Option<&str>, &ConnectState)> {
        let named = self.clusters.iter().map(|(name, state)| (Some(name.as_str()), state));
        named.chain(self.clusters.is_empty().then_some((None, self)))
    }

    /// Keeps the Connect clusters and the connectors that the grants show. `cluster` is the name of this state.
    pub(crate) fn retain_visible(&mut self, cluster: Option<&str>, grants: &Grants) {
        self.connectors.retain(|connector| grants.show(Resource::Connector(cluster, &connector.name)));
        let clusters = std::mem::take(&mut self.clusters).into_iter();
        self.clusters = clusters.filter(|(name, _)| grants.show_connect_cluster(Some(name))).to_map();
        self.clusters.iter_mut().for_each(|(name, state)| state.retain_visible(Some(name), grants));
    }

    /// Applies a result and returns the events, each with whether it is for the worse.
    fn take(&mut self, cluster: Option<&str>, result: ConnectorsResult, at: i64) -> Vec<(bool, String)> {
        let mut events = Vec::new();
        let connectors = match (result, &mut self.failing) {
            (Ok(connectors), _) => connectors,
            (Err(why), Some(since)) => {
                since.why = why;
                return events;
            }
            (Err(why), None) => {
                self.failing = Some(Since { at, or_before: self.polled_at.is_none(), why, cause: None });
                return events;
            }
        };
        self.failing = None;
        let changes = self.changes(cluster, &connectors);
        // The first response is not a change.
        if self.polled_at.replace(at).is_some() {
            events.extend(changes);
        }
        self.connectors = connectors;
        events
    }

    fn changes(&mut self, cluster: Option<&str>, connectors: &[Connector]) -> Vec<(bool, String)> {
        let mut events = Vec::new();
        let was_unrecovered = std::mem::take(&mut self.unrecovered);
        for connector in connectors {
            let name = &connector.in_cluster(cluster).id();
            let before = find(&self.connectors, &connector.name);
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
                events.extend(health::problem(connector.in_cluster(cluster)).map(|problem| (true, problem.text)));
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
        events.extend(deleted.map(|old| (false, format!("connector {} deleted", old.in_cluster(cluster).id()))));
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
        summary.clusters.values_mut().for_each(|state| *state = state.summary());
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

fn is_current(connector: &ConnectorRef<'_>, outages: &[Outage]) -> bool {
    outages.iter().all(|outage| outage.connect_cluster.as_deref() != connector.connect_cluster)
}

#[cfg(test)]
mod tests {
    use logbus_connect::Task;

    use super::*;
    use crate::document::Level as DocumentLevel;
    use crate::findings;
    use crate::parts::{Brokers, Groups, Part, PartData, Poll, Sizes};
    use logbus_findings::CheckId;
    use logbus_ops::health::Level;

    fn sink(task: State) -> ConnectorsResult {
        let cause = (task == State::Failed).then(|| "Boom".to_owned());
        let tasks = vec![Task { state: task, ..Task::default() }];
        Ok(vec![Connector { name: "sink".into(), state: State::Running, cause, tasks, ..Connector::default() }])
    }

    fn after(results: Vec<ConnectorsResult>) -> ClusterSnapshot {
        let mut snapshot = ClusterSnapshot::default();
        results.into_iter().for_each(|result| snapshot.take_connectors(None, result, 1));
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
        assert_eq!(findings::of_cluster(&snapshot)[0].effects, ["last known state"]);
        assert!(snapshot.evaluate().unknown.iter().any(|unknown| unknown.text == "down"));
    }

    #[test]
    fn connectors_of_the_same_name_in_two_clusters_stay_apart() {
        let mut snapshot = ClusterSnapshot::default();
        ["cdc", "etl"].into_iter().for_each(|name| snapshot.expect_connect_cluster(Some(name)));
        let mut poll = |cluster: &str, result: ConnectorsResult| {
            snapshot.take_connectors(Some(cluster), result, 1);
            snapshot.evaluate().check(CheckId::Connectors).unwrap().level
        };
        assert_eq!(poll("etl", sink(State::Running)), Level::Unknown);
        assert_eq!(poll("cdc", sink(State::Running)), Level::Ok);
        assert_eq!(poll("etl", sink(State::Failed)), Level::Fail);
        assert_eq!(poll("cdc", sink(State::Running)), Level::Fail);
        assert_eq!(poll("cdc", Err("down".into())), Level::Fail);
        let events: Vec<&str> = snapshot.incidents.iter().map(|incident| &*incident.text).collect();
        assert_eq!(events, ["task 0 of connector etl/sink failed: Boom", "Connect cluster cdc: down"]);
        let [finding] = &crate::findings::of_cluster(&snapshot)[..] else { panic!("expected one finding") };
        assert_eq!((finding.id.to_string(), finding.effects.len()), ("connector-failed:etl/sink".to_owned(), 0));
        assert_eq!(Vec::from_iter(snapshot.current_connectors().map(|each| each.id())), ["etl/sink"]);
        let mut state = snapshot.connectors().unwrap().clone();
        let resources = Some(logbus_grants::Patterns { connectors: vec!["other".into()], ..Default::default() });
        let grant = logbus_grants::Grant { resources, ..logbus_grants::Grant::of(logbus_grants::Role::Viewer) };
        state.retain_visible(None, &Grants::from_iter([grant]));
        assert!(state.by_cluster().all(|(_, state)| state.connectors.is_empty()));
    }

    #[test]
    fn connect_is_healthy_only_with_a_recent_response() {
        let level = |snapshot: &ClusterSnapshot| serde_json::json!(snapshot.document())["level"].clone();
        let mut snapshot = ClusterSnapshot::default();
        for (part, data) in [
            (Part::Brokers, PartData::Brokers(Brokers::default())),
            (Part::Partitions, PartData::Partitions(Vec::new())),
            (Part::Groups, PartData::Groups(Groups::default())),
            (Part::Sizes, PartData::Sizes(Sizes::default())),
        ] {
            snapshot.apply(Poll::new(part, 0, 1, Ok(data)));
        }

        snapshot.expect_connect_cluster(None);
        assert_eq!(level(&snapshot), serde_json::json!(DocumentLevel::NotKnown));
        snapshot.take_connectors(None, sink(State::Running), 1);
        assert_eq!(level(&snapshot), "ok");
        snapshot.now = 60_000;
        assert_eq!(snapshot.evaluate().check(CheckId::Connectors).unwrap().level, Level::Unknown);
    }
}
