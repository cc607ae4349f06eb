use super::super::details::{BrokerProblem, BrokerState, FetchQuota, Influences, MarkerRun, MissingAcl, Roster};
use super::*;
use crate::{Evidence, GroupVerdict};
use logbus_lag::{Assessment, Failure, Policy, RebalanceLoop};

const NOW_MS: i64 = 1_000_000;

/// A stable group on the topic `t`, whose partitions are added one by one.
struct Scene {
    states: Vec<PartitionState<'static>>,
    roster: Roster,
    influences: Option<Influences>,
    broker: Option<BrokerProblem>,
    blocked: Option<BlockingRecord>,
}

impl Scene {
    fn with_members(count: usize) -> Scene {
        let member = |n| Member { client_id: format!("app-{n}"), host: "10.0.0.7".into(), ..Member::default() };
        let roster = Roster { members: (0..count).map(member).collect(), is_stable: true, ..Roster::default() };
        let influences = Some(Influences { brokers: 3, ..Influences::default() });
        Scene { states: Vec::new(), roster, influences, broker: None, blocked: None }
    }

    fn add(mut self, member: Option<usize>, lag: u64, assessment: Assessment) -> Scene {
        let assessment = Assessment { should_run: true, has_members: true, ..assessment };
        let state = PartitionState::for_test(self.states.len() as i32, lag, assessment);
        self.states.push(PartitionState { member, committed: Some(40), start: Some(0), ..state });
        if let Some(index) = member {
            self.roster.members[index].partitions += 1;
        }
        self
    }

    /// Adds a partition that advances at these rates.
    fn flowing(self, member: usize, produced: f64, consumed: f64) -> Scene {
        let condition = if consumed < produced { Condition::FallingBehind } else { Condition::Ok };
        let assessment = Assessment {
            condition,
            in_rate: Some(produced),
            out_rate: Some(consumed),
            since_progress_ms: Some(2_000),
            ..Assessment::default()
        };
        self.add(Some(member), ((produced - consumed) * 100.0) as u64, assessment)
    }

    fn stalled(self, member: usize, lag: u64) -> Scene {
        self.add(Some(member), lag, standstill(Condition::Stalled))
    }

    /// Adds a partition on whose next record consumers have failed.
    fn blocked(self, member: usize, lag: u64) -> Scene {
        self.add(Some(member), lag, Assessment { is_blocked: true, ..standstill(Condition::Stalled) })
    }

    /// Removes the members of a group that is not known to be a service.
    fn emptied(mut self) -> Scene {
        self.roster.members.clear();
        for state in &mut self.states {
            let condition = Condition::Inactive;
            state.assessment = Assessment { condition, should_run: false, has_members: false, ..state.assessment };
            state.member = None;
        }
        self
    }

    /// Adds a partition of a group whose members rejoin every ten seconds.
    fn looping(mut self, since_progress_ms: i64) -> Scene {
        self.roster.is_stable = false;
        let found = RebalanceLoop { previous_rejoin_ms: 20_000, ..RebalanceLoop::default() };
        let assessment = Assessment {
            rebalance_loop: Some(found),
            is_position_known: true,
            since_progress_ms: Some(since_progress_ms),
            idle_ms: since_progress_ms,
            is_blocked: since_progress_ms >= 30_000,
            ..standstill(Condition::Rebalancing)
        };
        self.add(None, 500, assessment)
    }

    fn influenced(mut self, change: impl FnOnce(&mut Influences)) -> Scene {
        change(self.influences.as_mut().unwrap());
        self
    }

    fn leaving(self, cause: DepartureCause) -> Scene {
        let member = self.roster.members[0].clone();
        let since_ms = NOW_MS - 150_000;
        let departures = Departures { cause, member, poll_interval_ms: Some(10_000), count: 3, since_ms };
        self.influenced(|influences| influences.departures = Some(departures))
    }

    /// Adds a quota that can match the first member. Records have 1,000 bytes.
    fn limited(self, bytes_per_s: f64, user: Option<&str>, names_client: bool) -> Scene {
        let quota = FetchQuota {
            client_id: "app-0".into(),
            bytes_per_s,
            user: user.map(str::to_owned),
            names_client,
            fix: Some(Fix::ChangeQuota { entity: Vec::new(), key: "consumer_byte_rate".into(), value: None }),
            ..FetchQuota::default()
        };
        self.influenced(|influences| {
            influences.quotas.push(quota);
            influences.record_bytes.insert("t".into(), 1_000.0);
        })
    }

    fn verdict(&self) -> GroupVerdict {
        let details = Details {
            roster: Some(&self.roster).filter(|roster| !roster.members.is_empty()),
            influences: self.influences.as_ref(),
            broker: self.broker,
            blocked: self.blocked.as_ref(),
            now_ms: NOW_MS,
        };
        GroupVerdict::of("g", &self.states, details, Policy::DEFAULT)
    }

    fn cause(&self) -> Cause {
        self.verdict().cause.unwrap()
    }

    /// Returns the partition and the offset of the record that the group's finding offers to skip.
    fn skip(&self) -> Option<(i32, i64)> {
        match self.verdict().findings.first()?.next.fix()? {
            Fix::SkipRecord { partition, offset, .. } => Some((*partition, *offset)),
            _ => None,
        }
    }

    fn reason(&self) -> Option<Reason> {
        self.cause().reason
    }
}

fn standstill(condition: Condition) -> Assessment {
    Assessment {
        condition,
        idle_ms: 60_000,
        since_progress_ms: Some(60_000),
        in_rate: Some(2.0),
        out_rate: Some(0.0),
        is_position_known: true,
        ..Assessment::default()
    }
}

#[test]
fn the_finding_has_the_sentence_the_reason_and_the_fix() {
    let finding = Scene::with_members(1).flowing(0, 4.0, 2.0).flowing(0, 4.0, 2.0).verdict().findings.remove(0);
    assert!(finding.cause.ends_with("; it has only 1 consumer for 2 partitions"), "{finding}");
    assert_eq!(finding.next.to_string(), "start up to 1 more consumer of g");

    assert!(matches!(finding.evidence, Evidence::Group { reason: Some(Reason::TooFewConsumers), .. }));
    assert_eq!(serde_json::to_value(&finding).unwrap()["evidence"]["reason"], "too-few-consumers");
}

#[test]
fn idle_members_get_a_partition_each_with_a_warning_about_keys() {
    let mut scene = Scene::with_members(4).flowing(0, 6.0, 5.0).flowing(1, 6.0, 5.0);
    let cause = scene.cause();
    assert_eq!(cause.sentence.unwrap(), "2 of its 4 members are idle, because t has only 2 partitions");
    assert_eq!(cause.next.to_string(), "logbus topics alter t --partitions 4 --dry-run");
    assert!(cause.caution.unwrap().contains("which partition a key goes to"));

    scene.roster.style = Style::Streams;
    assert_eq!(scene.cause().next.fix(), None, "new partitions would break its internal topics");
}

#[test]
fn members_of_other_topics_are_not_idle() {
    let mut scene = Scene::with_members(2).flowing(0, 6.0, 5.0);
    scene.roster.members[1].topics = Some(vec!["t-retry".into()]);
    assert_eq!(scene.reason(), Some(Reason::SlowConsumers));
}

#[test]
fn a_partition_is_hot_only_if_one_consumer_cannot_keep_up_with_it() {
    let hot = Scene::with_members(4).flowing(0, 18.0, 5.0).flowing(1, 1.0, 1.0).flowing(2, 1.0, 1.0);
    assert_eq!(hot.cause().sentence.unwrap(), "t-0 gets 90% of the records, and only one consumer can read it");

    let shared = Scene::with_members(1).flowing(0, 10.0, 6.0).flowing(0, 3.0, 3.0).flowing(0, 3.0, 3.0);
    assert_eq!(shared.reason(), Some(Reason::TooFewConsumers));
}

#[test]
fn a_hot_partition_is_named_whichever_partition_its_consumer_reads_at_the_moment() {
    for [hot, first, second] in [[3.0, 0.0, 0.0], [0.0, 0.9, 0.9], [2.6, 0.5, 0.5]] {
        let scene = Scene::with_members(1).flowing(0, 3.3, hot).flowing(0, 1.0, first).flowing(0, 1.0, second);
        assert!(scene.cause().sentence.unwrap().starts_with("t-0 gets 62%"), "{hot}");
    }
}

#[test]
fn a_member_is_slow_only_if_another_processes_more() {
    let slow = Scene::with_members(2).flowing(0, 10.0, 10.0).flowing(1, 10.0, 3.0).cause();
    assert_eq!(slow.reason, Some(Reason::SlowMember));
    assert!(slow.sentence.unwrap().starts_with("member app-1 (10.0.0.7) has most of the lag"));

    let busier = Scene::with_members(2).flowing(0, 10.0, 10.0).flowing(1, 14.0, 11.0);
    assert_eq!(busier.reason(), Some(Reason::SlowConsumers));
}

#[test]
fn an_assignment_is_uneven_only_beyond_what_a_remainder_explains() {
    let two_partitions = |members| Scene::with_members(members).flowing(0, 4.0, 3.0).flowing(0, 4.0, 3.0);
    assert_eq!(two_partitions(2).reason(), Some(Reason::UnevenAssignment));
    assert_eq!(two_partitions(2).flowing(1, 4.0, 4.0).reason(), Some(Reason::TooFewConsumers));
}

#[test]
fn a_quota_is_blamed_only_if_the_member_uses_it_up() {
    let reason = |bytes_per_s| Scene::with_members(1).flowing(0, 4.0, 3.0).limited(bytes_per_s, None, false).reason();
    assert_eq!(reason(3_000.0), Some(Reason::Quota));
    assert_eq!(reason(1e6), Some(Reason::SlowConsumers), "the member stays far below it");
    assert_eq!(reason(100.0), Some(Reason::SlowConsumers), "it evidently does not apply");
}

#[test]
fn a_tiny_quota_explains_a_stall_and_no_record_is_blamed() {
    let stalled = || Scene::with_members(1).blocked(0, 500);
    let cause = stalled().limited(3_000.0, Some("app"), true).cause();
    assert!(matches!(cause.next.fix(), Some(Fix::ChangeQuota { .. })), "{cause:?}");
    assert_eq!((cause.reason, cause.record), (Some(Reason::Quota), None));

    assert_eq!(stalled().limited(1e7, None, false).reason(), Some(Reason::BlockingRecord));
    assert_eq!(stalled().limited(3_000.0, Some("other"), false).reason(), None, "the member's user is unknown");
}

#[test]
fn equal_quotas_of_several_users_decide_nothing() {
    let scene = Scene::with_members(1).flowing(0, 4.0, 3.0);
    let cause = scene.limited(3_000.0, Some("a"), false).limited(3_000.0, Some("b"), false).cause();
    assert!(cause.reason.is_none() && cause.next.to_string().contains("`logbus explain throttle app-0`"), "{cause:?}");
}

#[test]
fn a_blocking_record_is_skipped_with_a_caution() {
    let scene = Scene::with_members(1).flowing(0, 2.0, 2.0).blocked(0, 120);
    let finding = scene.verdict().findings.remove(0);
    assert_eq!(finding.cause, "group g is stalled; member app-0 (10.0.0.7) does not get past offset 40 of t-1");
    assert!(finding.to_string().contains("loses that record"), "{finding}");
    assert_eq!((scene.skip(), finding.since.unwrap().ms), (Some((1, 40)), NOW_MS - 60_000));

    let markers = MarkerRun { topic: "t".into(), partition: 1, from: 40, to: 43 };
    assert_eq!(scene.influenced(|all| all.marker_runs.push(markers)).skip(), Some((1, 43)));
}

#[test]
fn no_record_is_skipped_for_a_consumer_that_may_fail_on_a_later_one() {
    let batched = Assessment { is_blocked: true, is_position_known: false, ..standstill(Condition::Stalled) };
    let cause = Scene::with_members(1).add(Some(0), 120, batched).cause();
    assert_eq!(cause.next.fix(), None);
    assert!(cause.sentence.unwrap().ends_with("does not get past offset 40 of t-0"));
}

#[test]
fn a_group_keeps_its_warning_when_its_hung_member_is_evicted() {
    let deserted = Assessment { is_deserted: true, ..standstill(Condition::Stalled) };
    let finding = Scene::with_members(1).add(Some(0), 120, deserted).emptied().verdict().findings.remove(0);
    assert_eq!(finding.id.to_string(), "group-stopped:g");
}

#[test]
fn a_first_standstill_gets_no_advice_to_skip_reset_or_restart() {
    let alone = || Scene::with_members(2).stalled(0, 120);
    for scene in [alone(), alone().flowing(0, 2.0, 2.0), alone().stalled(0, 90), alone().stalled(1, 90)] {
        let finding = scene.verdict().findings.remove(0);
        assert!(finding.cause.starts_with("group g: no commit for 1m"), "{finding}");

        let text = format!("{finding}; {}", finding.next);
        assert!(["stalled", "skip", "reset", "restart"].iter().all(|word| !text.contains(word)), "{text}");
    }
}

#[test]
fn no_record_is_blamed_while_something_else_may_explain_the_stall() {
    let one = || Scene::with_members(2).blocked(0, 120);
    assert_eq!(one().blocked(0, 90).flowing(1, 2.0, 2.0).reason(), Some(Reason::HungMember));
    assert_eq!(one().blocked(1, 90).reason(), Some(Reason::HungMembers));
    assert_eq!(one().influenced(|all| all.rejecting_partition = Some(7)).reason(), Some(Reason::CommitsRejected));
    assert_eq!(Scene { influences: None, ..one() }.reason(), None);

    assert_eq!(Scene::with_members(1).blocked(0, 1).reason(), None, "it may commit the offset of its last record");
    let unread = Assessment { is_blocked: true, ..standstill(Condition::Stalled) };
    let unassigned = Scene::with_members(1).flowing(0, 2.0, 2.0).add(None, 120, unread);
    assert_eq!(unassigned.cause().sentence.unwrap(), "no member is assigned t-1");
}

#[test]
fn no_application_is_blamed_while_a_request_for_evidence_has_failed() {
    let one = || Scene::with_members(1);
    for scene in [one().blocked(0, 120), one().stalled(0, 120).stalled(0, 90), one().flowing(0, 4.0, 2.0)] {
        let cause = scene.influenced(|all| all.unknown.push("the quotas".into())).cause();
        assert_eq!((cause.reason, cause.next.fix()), (None, None));
        assert_eq!(cause.sentence.unwrap(), "the cause is unknown, because the quotas could not be read");
    }
}

#[test]
fn a_group_that_waits_for_a_broker_has_a_finding_only_beyond_its_limit() {
    let broker = Some(BrokerProblem { broker: 2, state: BrokerState::Slow, stores_commits: true });
    let waiting = Scene { broker, ..Scene::with_members(1).blocked(0, 120) }.verdict();
    assert_eq!((&*waiting.text, &waiting.findings[..]), ("no commit for 1m", &[][..]));

    let stuck = Assessment { failure: Some(Failure::Stuck), is_blocked: true, ..standstill(Condition::Stalled) };
    let finding = Scene { broker, ..Scene::with_members(1).add(Some(0), 120, stuck) }.verdict().findings.remove(0);
    assert!(finding.cause.ends_with("; broker 2, which stores its commits, is slow"), "{finding}");
    assert_eq!(finding.next.fix(), None);
}

#[test]
fn no_record_is_blamed_while_the_member_works_through_another_backlog() {
    let reason = |behind_ms| {
        let advancing = Assessment { behind_ms, since_progress_ms: Some(2_000), ..Assessment::default() };
        Scene::with_members(1).add(Some(0), 50, advancing).blocked(0, 120).reason()
    };
    assert_eq!(reason(4_000), Some(Reason::BlockingRecord));
    assert_eq!(reason(45_000), None);
}

#[test]
fn a_member_that_hangs_again_after_a_restart_has_a_blocking_record() {
    let stalled = standstill(Condition::Stalled);
    let older = Assessment { idle_ms: 110_000, since_progress_ms: Some(110_000), is_blocked: true, ..stalled };
    let with = |first| Scene::with_members(1).stalled(0, 900).add(Some(0), 200, first);
    assert_eq!(with(older).skip(), Some((1, 40)));

    let starved = Assessment { behind_ms: 300_000, ..older };
    assert_eq!(with(starved).reason(), Some(Reason::HungMember), "it may only have waited for its turn");
}

#[test]
fn a_crash_loop_blames_a_record_only_if_one_partition_is_stuck() {
    let one_stuck = || Scene::with_members(1).looping(5_000).looping(60_000);
    assert_eq!(one_stuck().skip(), Some((1, 40)));
    assert_eq!(one_stuck().leaving(DepartureCause::Closed).skip(), Some((1, 40)));
    assert_eq!(Scene::with_members(1).looping(60_000).looping(60_000).reason(), Some(Reason::Rebalances));
    assert_eq!(Scene::with_members(1).looping(40_000).looping(90_000).skip(), Some((1, 40)));

    let storm = one_stuck().leaving(DepartureCause::PollTimeout).cause();
    assert_eq!(storm.sentence.unwrap(), "member app-0 (10.0.0.7) probably exceeds max.poll.interval.ms (10s)");
}

#[test]
fn a_blocked_group_has_the_same_finding_with_and_without_members() {
    let running = || Scene::with_members(1).flowing(0, 2.0, 2.0).blocked(0, 120);
    for scene in [running(), running().emptied(), Scene::with_members(1).looping(5_000).looping(60_000)] {
        let finding = scene.verdict().findings.remove(0);
        assert_eq!((&*finding.id.to_string(), scene.skip()), ("group-stalled:g", Some((1, 40))));
        assert!(!finding.to_string().contains("--job"), "{finding}");
    }
}

#[test]
fn a_record_that_was_blamed_needs_no_more_evidence_until_the_offset_moves() {
    let skip = |committed| {
        let blocked =
            Some(BlockingRecord { topic: "t".into(), partition: 0, offset: committed, committed, is_exact: true });
        Scene { blocked, influences: None, ..Scene::with_members(1).stalled(0, 120).emptied() }.skip()
    };
    assert_eq!([skip(40), skip(39)], [Some((0, 40)), None]);
}

#[test]
fn members_that_keep_timing_out_are_reported_while_the_group_keeps_up() {
    let findings = |cause| Scene::with_members(1).flowing(0, 2.0, 2.0).leaving(cause).verdict().findings;
    let cause = &findings(DepartureCause::SessionTimeout)[0].cause;
    assert!(cause.starts_with("group g is rebalancing: members timed out 3 times in 2m30s; member app-0"), "{cause}");
    assert_eq!(findings(DepartureCause::Closed), [], "a deployment closes its members");
}

#[test]
fn a_missing_acl_is_named_without_the_hint_to_declare_a_job() {
    let acl = || MissingAcl { principal: "User:ledger".into(), topic: "t".into(), is_denied: false };
    let one = || Scene::with_members(1).influenced(|all| all.missing_acls.push(acl()));

    for scene in [one().stalled(0, 120).emptied(), one().add(None, 120, standstill(Condition::Stopped))] {
        let finding = scene.verdict().findings.remove(0);
        assert!(finding.cause.ends_with("; User:ledger may read the group, but not the topic t"), "{finding}");
        assert!(matches!(finding.next.fix(), Some(Fix::AllowAcl { .. })), "{finding:?}");
        assert!(!finding.to_string().contains("declare"), "{finding}");
    }
}

#[test]
fn a_group_that_never_commits_has_the_same_cause_before_and_after_its_limit() {
    for condition in [Condition::NoCommits, Condition::Stalled] {
        let uncommitted = Assessment { is_uncommitted: true, ..standstill(condition) };
        let scene = Scene::with_members(1).add(Some(0), 9, uncommitted).add(Some(0), 9, uncommitted);
        assert_eq!(scene.reason(), Some(Reason::NoCommits));
    }
}

#[test]
fn no_finding_leads_back_to_the_lag() {
    use Condition::{FallingBehind, HeldBack, NoCommits, Offline, PastEnd, Rebalancing, Stalled, Stopped};

    for condition in [NoCommits, Stopped, FallingBehind, Stalled, Rebalancing, HeldBack, PastEnd, Offline] {
        let verdict = Scene::with_members(1).add(Some(0), 9, standstill(condition)).verdict();
        let finding = verdict.findings.first().or(verdict.outage.as_ref()).unwrap();
        let next = finding.next.to_string();
        assert!(!next.contains("logbus lag") && !next.contains("explain group"), "{finding:?}");
    }
}
