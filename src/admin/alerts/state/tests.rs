use std::time::Duration;

use super::*;
use crate::FindingPattern;
use crate::outbox::MAX_AGE_MS;
use crate::tracker::MAX_PER_FAMILY;
use logbus_findings::{Kind, Severity};
use logbus_model::SuggestedCommand;

const START: i64 = 1_790_000_000_000;
const NOTHING: [&str; 0] = [];

/// Parses a finding such as `broker-down:3`, or `warn group-stopped:g`.
fn finding(text: &str) -> Finding {
    let (severity, id) = text.strip_prefix("warn ").map_or((Severity::Fail, text), |id| (Severity::Warn, id));
    let (kind, subject) = id.split_once(':').unwrap_or((id, ""));
    let subject = match subject.parse() {
        Ok(broker) => Subject::Broker(broker),
        Err(_) if subject.is_empty() => Subject::Cluster,
        Err(_) => Subject::Group(subject.to_owned()),
    };
    let kind: Kind = *Kind::ALL.iter().find(|known| known.name() == kind).unwrap();
    Finding::new(kind, subject, severity, format!("cause of {id}"), SuggestedCommand::new("health"))
}

/// A daemon with a delay of two minutes and the receiver `hook`, which observes every five seconds.
struct Daemon {
    state: State,
    policy: Policy,
    now: i64,
    /// The result of every request.
    response: Result<(), Failure>,
}

impl Daemon {
    fn new() -> Daemon {
        Daemon::with(Route::default())
    }

    fn with(route: Route) -> Daemon {
        let policy = Policy { delay_ms: 120_000, routes: vec![("hook".into(), route)] };
        Daemon { state: State::default(), policy, now: START, response: Ok(()) }
    }

    /// Observes these findings and no other problem, and returns the messages that were delivered.
    fn run(&mut self, seconds: i64, findings: &[&str]) -> Vec<String> {
        self.advance(seconds, findings, true)
    }

    /// Like `run`, but nothing is known about other problems.
    fn run_blind(&mut self, seconds: i64, findings: &[&str]) -> Vec<String> {
        self.advance(seconds, findings, false)
    }

    fn advance(&mut self, seconds: i64, findings: &[&str], is_known: bool) -> Vec<String> {
        let findings: Vec<Finding> = findings.iter().map(|text| finding(text)).collect();
        let seen = Observation { findings: &findings, effects: &[], proves_absent: &|_| is_known, is_reachable: true };
        let mut delivered = Vec::new();
        for _ in 0..seconds / 5 {
            self.now += 5_000;
            self.state.observe(&seen, &self.policy, self.now);
            while let Some(message) = self.state.outbox.due("hook", self.now).cloned() {
                self.state.complete("hook", 1, &self.response, self.now);
                let text = format!("{} {}", message.status(), message.notice().unwrap().problem.id);
                delivered.extend(self.response.is_ok().then_some(text));
            }
        }
        delivered
    }

    fn restart(&mut self) {
        self.state = State::decode(&self.state.encode().unwrap(), &self.policy).unwrap();
        self.now += 3_600_000;
    }

    fn mute(&mut self, findings: &str, starts_in_s: i64, seconds: u64) -> u64 {
        let starts_at = self.now + starts_in_s * 1_000;
        let duration = Duration::from_secs(seconds);
        self.state.add_mute(Mute::new(findings, starts_at, duration, "upgrade", self.now).unwrap()).unwrap().id
    }
}

fn refused() -> Result<(), Failure> {
    Err(Failure::retriable("connection refused".into()))
}

#[test]
fn a_lasting_finding_gives_one_start_after_the_delay_and_one_end() {
    let mut daemon = Daemon::new();
    assert_eq!(daemon.run(120, &["broker-down:3"]), NOTHING);
    assert_eq!(daemon.run(3_600, &["broker-down:3"]), ["firing broker-down:3"]);
    assert_eq!(daemon.run(60, &[]), NOTHING);
    assert_eq!(daemon.run(3_600, &[]), ["resolved broker-down:3"]);
}

#[test]
fn a_rolling_restart_gives_nothing_but_a_crash_loop_fires_once() {
    let mut daemon = Daemon::with(Route { severity: Severity::Warn, ..Route::default() });
    for id in 1..=5 {
        assert_eq!(daemon.run(90, &[&format!("broker-down:{id}")]), NOTHING);
        assert_eq!(daemon.run(90, &[&format!("replicas-lagging:{id}"), "warn leader-imbalance"]), NOTHING);
    }
    assert_eq!(daemon.run(300, &["warn leader-imbalance"]), NOTHING);
    assert_eq!(daemon.run(600, &[]), NOTHING);
    assert!(daemon.state.tracker.pending.is_empty());
    let crashes = (0..20).flat_map(|_| [daemon.run(60, &["broker-down:1"]), daemon.run(20, &[])].concat());
    assert_eq!(crashes.collect::<Vec<_>>(), ["firing broker-down:1"]);
}

#[test]
fn the_stages_of_an_incident_are_one_alert() {
    let mut daemon = Daemon::with(Route { severity: Severity::Warn, ..Route::default() });
    assert_eq!(daemon.run(100, &["broker-down:3", "group-rebalancing:g"]), NOTHING);
    assert_eq!(
        daemon.run(30, &["broker-down:3", "group-stalled:g"]),
        ["firing broker-down:3", "firing group-stalled:g"]
    );
    assert_eq!(daemon.run(900, &["replicas-lagging:3", "warn group-stopped:g"]), NOTHING);
    assert_eq!(daemon.run(900, &["high-lag:g"]), ["resolved broker-down:3"]);
    assert_eq!(daemon.run(900, &[]), ["resolved group-stalled:g"]);
}

#[test]
fn the_end_repeats_the_cause_of_the_start() {
    let mut daemon = Daemon::new();
    daemon.run(300, &["broker-down:3"]);
    let findings = [Finding { cause: "down since before the daemon's restart".into(), ..finding("broker-down:3") }];
    let seen = Observation { findings: &findings, effects: &[], proves_absent: &|_| true, is_reachable: true };
    daemon.state.observe(&seen, &daemon.policy, daemon.now);
    daemon.run(300, &[]);
    let causes = daemon.state.outbox.finished.iter().map(|sent| sent.message.notice().unwrap().problem.cause.as_str());
    assert_eq!(causes.collect::<Vec<_>>(), ["cause of broker-down:3"; 2]);
}

#[test]
fn a_warning_does_not_hide_the_failure_that_follows_it() {
    let mut daemon = Daemon::with(Route { severity: Severity::Warn, ..Route::default() });
    assert_eq!(daemon.run(300, &["warn disk-filling:1"]), ["firing disk-filling:1"]);
    assert_eq!(daemon.run(300, &["disk-full:1"]), ["firing disk-full:1"]);
    assert_eq!(daemon.run(300, &[]), ["resolved disk-full:1", "resolved disk-filling:1"]);
    assert_eq!(daemon.run(300, &["high-lag:g", "warn group-stopped:g"]), ["firing high-lag:g"]);
}

#[test]
fn only_routed_findings_are_sent() {
    let ignore = vec![FindingPattern::parse("high-lag").unwrap()];
    let mut daemon = Daemon::with(Route { ignore, ..Route::default() });
    daemon.policy.routes.push(("other".into(), Route::default()));
    assert_eq!(daemon.run(300, &["high-lag:g", "warn reassigning"]), NOTHING);
    assert_eq!(daemon.state.outbox.len("other"), 1);
    assert_eq!(daemon.run(10, &["group-stalled:g"]).len(), 1, "the same alert, at a stage that is not ignored");
}

#[test]
fn unknown_neither_fires_nor_resolves() {
    let mut daemon = Daemon::new();
    daemon.run(100, &["broker-down:3"]);
    assert_eq!(daemon.run_blind(300, &[]), NOTHING);
    assert_eq!(daemon.run(40, &["broker-down:3"]), ["firing broker-down:3"]);
    assert_eq!(daemon.run_blind(86_400, &["cluster-unreachable"]), ["firing cluster-unreachable"]);
    assert_eq!(daemon.run(300, &["broker-down:3"]), ["resolved cluster-unreachable"]);
    assert_eq!(daemon.run_blind(7 * 86_400 + 10, &[]), NOTHING);
    assert!(daemon.state.tracker.firing.is_empty(), "it is dropped after a week, without an end");
}

#[test]
fn a_restart_neither_repeats_nor_loses_a_message() {
    let mut daemon = Daemon::new();
    assert_eq!(daemon.run(300, &["group-stalled:g"]).len(), 1);
    daemon.restart();
    assert_eq!(daemon.run_blind(100, &[]), NOTHING);
    assert_eq!(daemon.run(300, &["group-stalled:g"]), NOTHING);
    daemon.restart();
    daemon.response = refused();
    daemon.run(85, &[]);
    assert_eq!(daemon.state.outbox.len("hook"), 0, "a group's first verdicts prove nothing");
    daemon.run(20, &[]);
    daemon.restart();
    daemon.response = Ok(());
    assert_eq!(daemon.run(300, &[]), ["resolved group-stalled:g"]);
}

#[test]
fn a_mute_holds_starts_until_it_ends_but_never_an_end() {
    let mut daemon = Daemon::new();
    assert_eq!(daemon.run(300, &["broker-down:1"]).len(), 1);
    daemon.mute("", 0, 3_600);
    assert_eq!(daemon.run(600, &["broker-down:2", "broker-down:3"]), ["resolved broker-down:1"]);
    assert_eq!(daemon.run(2_990, &["broker-down:3"]), NOTHING);
    assert_eq!(daemon.run(20, &["broker-down:3"]), ["firing broker-down:3"]);
    assert!(daemon.state.mutes.is_empty());
}

#[test]
fn a_mute_applies_to_its_findings_and_its_window_and_survives_a_restart() {
    let mut daemon = Daemon::new();
    let id = daemon.mute("broker-down:3", 0, 86_400);
    daemon.mute("", 80_000, 60);
    daemon.restart();
    assert_eq!(daemon.run(300, &["broker-down:2", "broker-down:3"]), ["firing broker-down:2"]);
    assert_eq!(daemon.run(300, &["broker-down:2", "replicas-lagging:3"]), NOTHING);
    daemon.state.remove_mute(id).unwrap();
    assert_eq!(daemon.run(5, &["broker-down:2", "replicas-lagging:3"]), ["firing broker-down:3"]);
}

#[test]
fn retries_back_off_and_keep_the_order() {
    let mut daemon = Daemon { response: refused(), ..Daemon::new() };
    daemon.run(300, &["broker-down:3"]);
    daemon.run(3_600, &[]);
    let requests = daemon.state.outbox.health_of("hook").counts.failed_requests;
    assert!((60..75).contains(&requests), "{requests}");
    daemon.response = Err(Failure { retry_after_ms: Some(300_000), ..refused().unwrap_err() });
    daemon.run(60, &[]);
    daemon.response = Ok(());
    assert_eq!(daemon.run(200, &[]), NOTHING);
    assert_eq!(daemon.run(100, &[]), ["firing broker-down:3", "resolved broker-down:3"]);
}

#[test]
fn a_rejected_message_is_given_up_and_an_expired_start_is_queued_again() {
    let rejected = Err(Failure { is_final: true, ..refused().unwrap_err() });
    let mut daemon = Daemon { response: rejected, ..Daemon::new() };
    daemon.run(600, &["broker-down:1"]);
    assert_eq!(daemon.state.outbox.health_of("hook").counts.failed_requests, 1);
    daemon.response = refused();
    daemon.run(MAX_AGE_MS / 1_000 + 600, &["broker-down:1", "broker-down:2"]);
    daemon.response = Ok(());
    assert_eq!(daemon.run(120, &["broker-down:1", "broker-down:2"]), ["firing broker-down:2"]);
    assert_eq!(daemon.state.outbox.health_of("hook").counts.failed, 2);
}

#[test]
fn alerts_and_queues_are_bounded_and_groups_do_not_crowd_out_a_broker() {
    let mut all: Vec<String> = (0..MAX_PER_FAMILY + 7).map(|n| format!("group-stalled:g{n}")).collect();
    all.push("broker-down:3".into());
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    let mut daemon = Daemon { response: refused(), ..Daemon::new() };
    daemon.run(130, &all);
    assert_eq!((daemon.state.tracker.left_out, daemon.state.outbox.len("hook")), (7, MAX_QUEUED));
    daemon.run(70, &[]);
    assert_eq!(daemon.state.outbox.health_of("hook").counts.dropped, (MAX_PER_FAMILY + 1 - MAX_QUEUED) as u64);
    daemon.response = Ok(());
    let delivered = daemon.run(70, &[]);
    assert_eq!((delivered[0].as_str(), delivered.len()), ("firing broker-down:3", 2 * MAX_QUEUED));
}

#[test]
fn alertmanager_is_reminded_of_open_alerts_and_recent_ends() {
    let repeated = |daemon: &Daemon| -> Vec<&str> {
        daemon.state.repetitions("hook", daemon.now).into_iter().map(|n| Message::Alert(n).status()).collect()
    };
    let mut daemon = Daemon::new();
    daemon.run(300, &["broker-down:3"]);
    daemon.run_blind(300, &[]);
    assert_eq!(repeated(&daemon), ["firing"]);
    daemon.run(70, &[]);
    assert_eq!(repeated(&daemon), ["resolved"]);
    daemon.run(130, &["broker-down:3"]);
    assert_eq!(repeated(&daemon), ["firing"], "the old end would resolve the new alert");
    daemon.run(400, &[]);
    assert_eq!(repeated(&daemon), NOTHING);
}

const STORED: &[u8] = include_bytes!("../../../../tests/data/fixtures/admin-alerts/version-1.alerts");

#[test]
fn a_stored_file_of_version_1_opens() {
    let mut daemon = Daemon::new();
    daemon.state = State::decode(STORED, &daemon.policy).unwrap();
    assert_eq!(daemon.state.outbox.finished.len(), 2);
    assert_eq!(
        daemon.run(300, &["broker-down:3", "disk-full:1"]),
        ["firing group-stalled:billing", "resolved group-stalled:billing"]
    );
    assert_eq!(daemon.state.add_mute(daemon.state.mutes[0].clone()).unwrap().id, 5);
}

#[test]
fn a_truncated_or_newer_file_is_an_error() {
    let policy = Daemon::new().policy;
    let whole = STORED.trim_ascii_end();
    assert!((0..whole.len()).step_by(7).all(|end| State::decode(&whole[..end], &policy).is_err()));
    let newer = State::decode(br#"{"version": 2, "state": []}"#, &policy);
    assert_eq!(newer.unwrap_err(), "it has version 2, and this logbus reads version 1");
}

#[test]
fn a_group_that_an_outage_blocks_is_sent_only_to_its_own_team() {
    let mut daemon = Daemon::new();
    daemon.policy.routes.push(("team".into(), Route { names: vec!["bill*".into()], ..Route::default() }));
    let findings = ["broker-down:3", "group-stalled:billing"].map(finding);
    let seen =
        Observation { findings: &findings, effects: &findings[1..], proves_absent: &|_| true, is_reachable: true };
    for _ in 0..60 {
        daemon.now += 5_000;
        daemon.state.observe(&seen, &daemon.policy, daemon.now);
    }
    let sent = |alert: &Alert| (alert.problem.id.to_string(), Vec::from_iter(alert.notified.iter().cloned()).join(","));
    let sent: Vec<_> = daemon.state.tracker.firing.iter().map(sent).collect();
    assert_eq!(sent, [("broker-down:3".into(), "hook".into()), ("group-stalled:billing".into(), "team".to_owned())]);
    assert_eq!(daemon.run(60, &["broker-down:3", "group-stalled:billing"]), ["firing broker-down:3"]);
    assert_eq!(daemon.run(120, &["broker-down:3", "group-stalled:billing"]), ["firing group-stalled:billing"]);
}

#[test]
fn a_forecast_that_comes_true_gives_a_message_about_the_loss_and_is_not_resolved() {
    let mut daemon = Daemon::with(Route { severity: Severity::Warn, ..Route::default() });
    assert_eq!(daemon.run(200, &["warn unread-expiring:g"]), ["firing unread-expiring:g"]);
    assert_eq!(daemon.run(600, &["warn unread-deleted:g"]), ["firing unread-deleted:g"]);
    assert_eq!(daemon.run(90, &[]).len(), 2);
    for end in daemon.state.outbox.finished.iter().skip(2).filter_map(|delivery| delivery.message.notice()) {
        assert_eq!(
            (&*end.problem.cause, &*end.problem.effects[0]),
            ("cause of unread-deleted:g", "the records remain lost")
        );
    }
}

#[test]
fn a_stored_file_with_partitions_connect_clusters_and_a_teams_mute_opens() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures/admin-alerts/teams.alerts");
    let mut daemon = Daemon::new();
    let topic = "orders".to_owned();
    let subject = Subject::ConnectCluster("cdc".into());
    let evidence = logbus_findings::Evidence::Group {
        lag: 9,
        topic,
        partition: 1,
        partitions: 1,
        is_presumed: false,
        is_uncommitted: false,
        reason: None,
    };
    let next = SuggestedCommand::new("connect list");
    let outage = Finding::new(Kind::ConnectUnreachable, subject, Severity::Fail, "refused".into(), next);
    let findings =
        [Finding { evidence, ..finding("group-stalled:billing") }, finding("unread-deleted:billing"), outage];
    let seen =
        Observation { findings: &findings, effects: &findings[..1], proves_absent: &|_| true, is_reachable: true };
    (0..30).for_each(|step| drop(daemon.state.observe(&seen, &daemon.policy, START + step * 5_000)));
    let mute = Mute::new("*:billing", START, Duration::from_secs(3_600), "", START).unwrap();
    daemon.state.add_mute(Mute { only: vec![crate::MutedSubject(Subject::Group("billing".into()))], ..mute }).unwrap();
    daemon.restart();
    let mut stored = State::decode(&std::fs::read(path).unwrap(), &daemon.policy).unwrap();
    for state in [&mut stored, &mut daemon.state] {
        state.tracker.firing.sort_by_key(|alert| alert.problem.id.clone());
    }
    assert_eq!(stored, daemon.state);
    assert!(daemon.state.tracker.firing.iter().any(|alert| alert.is_effect && alert.problem.partition.is_some()));
    let uncommitted = std::fs::read(path.replace("teams", "uncommitted")).unwrap();
    let firing = State::decode(&uncommitted, &daemon.policy).unwrap().tracker.firing;
    assert!(firing.iter().any(|alert| alert.problem.is_uncommitted));
}
