//! Incidents of consumer groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use logbus_client::{ClientConfig, Cluster};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::BuilderOptions;
use logbus_wire::messages::offset_fetch::OffsetFetchRequest;

use super::frontends::{Frontend, Frontends, Outcome};
use super::traffic::{Member, STEADY, Script, Traffic, batch};
use super::{HOUR_MS, start, start_with};
use crate::support::faults::{proxied_broker, rewrite_responses, when_enabled};
use crate::support::harness::{Broker, wait_until};
use crate::support::test_client::{TestClient, batch_of};

const SERVICE: &str = "logbus.groups.services=g";

/// Creates the topic `t` with ten records of 1 kB.
fn fill(bootstrap: &str, configs: &[&str]) {
    let client = TestClient::connect(bootstrap);
    client.create("t", 1, configs);
    for _ in 0..10 {
        assert_eq!(client.produce("t", 0, batch_of(&[b'x'; 1_000], TimestampMs::now())).error_code, 0);
    }
}

/// Commits an offset of `t` for the group `g`.
fn commit(bootstrap: &str, offset: i64) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()]));
        cluster.commit_offsets("g", &[(("t".to_owned(), 0), offset)]).await.unwrap();
    });
}

/// Lets a member of `g` commit each offset of `t` up to this one, and leave.
fn consume_and_leave(bootstrap: &str, end: i64) {
    let mut member = Member::join(bootstrap, "g", "t");
    for offset in 1..=end {
        member.poll();
        member.commit("t", offset);
    }
    member.leave();
}

#[test]
#[ignore = "slow: make test-full"]
fn a_backfill_with_old_timestamps_falls_behind() {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 10.0, age_ms: HOUR_MS, ..STEADY });
    frontends.agree_on(&["warn group-falling-behind:g"]);
}

pub fn a_surge_falls_behind() -> Outcome {
    let (broker, frontends) = start();
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 10.0, ..STEADY });
    Some(frontends.agree_on(&["warn group-falling-behind:g"]))
}

pub fn a_slow_group_is_late_once_its_records_wait_for_longer_than_its_limit() -> Outcome {
    let (broker, frontends) = start_with("logbus.lag.max.time=10s");
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { capacity: 10.0, ..STEADY });
    Some(frontends.agree_on(&["fail high-lag:g"]))
}

pub fn a_stalled_group_fails_however_small_its_lag() -> Outcome {
    let (broker, frontends) = start_with("logbus.lag.max.time=10s");
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 9.0, stuck_at: 6.0, ..STEADY });
    let compared = frontends.agree_on(&["fail group-stalled:g"]);
    let health = frontends.run("health --disk 100");
    assert!(health.code == 5 && health.out.contains("group g is stalled"), "{}", health.out);

    let skip = "logbus groups reset-offsets g --topic g:0 --to-offset 7";
    assert!(health.out.contains(skip), "{}", health.out);
    assert!(frontends.run("lag g").err.contains(skip));
    assert!(frontends.run("explain group g").out.contains(skip));
    assert!(frontends.run("runbook consumer-lag g --sample 1s -o json").out.contains(skip));
    assert!(wait_until(|| frontends.daemon.get("/api/clusters/c/status").body.contains(skip)));
    Some(compared)
}

pub fn a_stopped_service_stays_stopped_after_a_reset() -> Outcome {
    let (broker, frontends) = start_with(SERVICE);
    let traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 9.0, stuck_at: 6.0, ..STEADY });
    assert!(wait_until(|| frontends.run("groups describe g -o csv --columns committed --no-headers").out == "6\n"));
    drop(traffic);
    let compared = frontends.agree_on(&["warn group-stopped:g"]);
    assert_eq!(frontends.run("groups reset-offsets g --topic g --to-offset 7 --create --execute").code, 0);
    for frontend in Frontend::SAMPLING.into_iter().chain(Frontend::POLLING) {
        assert_eq!(frontends.read(frontend), Some(["warn group-stopped:g".to_owned()].into()), "{frontend:?}");
    }
    Some(compared)
}

pub fn a_service_with_an_offset_past_the_log_end_fails() -> Outcome {
    let (broker, frontends) = start_with(SERVICE);
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    commit(&broker.bootstrap(), 50);
    Some(frontends.agree_on(&["fail group-past-end:g"]))
}

pub fn a_member_skips_the_backlog_and_never_commits() -> Outcome {
    let broker = Broker::start();
    fill(&broker.bootstrap(), &[]);
    // A member that joins soon after a record was produced may have read it.
    std::thread::sleep(Duration::from_secs(6));
    let mut member = Member::join(&broker.bootstrap(), "g", "t");
    let _polls = Traffic::repeat(move || member.poll());

    let frontends = Frontends::start(&broker.bootstrap());
    Some(frontends.agree_on(&["warn group-no-commits:g"]))
}

/// Creates a topic with three records that are nine hours old.
fn fill_last_night(bootstrap: &str, topic: &str) {
    let client = TestClient::connect(bootstrap);
    client.create(topic, 1, &[]);
    for _ in 0..3 {
        assert_eq!(client.produce(topic, 0, batch_of(b"v", TimestampMs::now() + -9 * HOUR_MS)).error_code, 0);
    }
}

pub fn a_group_that_read_once_warns_until_it_is_declared() -> Outcome {
    let broker = Broker::start();
    fill_last_night(&broker.bootstrap(), "t");
    consume_and_leave(&broker.bootstrap(), 1);
    let frontends = Frontends::start(&broker.bootstrap());
    let compared = frontends.agree_on(&["warn group-undeclared:g"]);

    let health = frontends.run("health --disk 100");
    assert!(health.code == 0 && health.out.contains("logbus groups declare g --job"), "{health:?}");
    assert_eq!(frontends.run("health --disk 100 --strict").code, 4);
    assert!(frontends.run("lag").err.contains("logbus groups declare g --job"));

    frontends.tool("groups declare g --job");
    frontends.agree_on(&[]);
    Some(compared)
}

#[test]
#[ignore = "slow: make test-full"]
fn the_group_of_a_paused_connector_is_inactive_in_every_frontend() {
    let (broker, frontends) = start_with("logbus.lag.max.time=g=2s");
    frontends.connect.add_sink("sink", &[("consumer.override.group.id", "g")]);
    let _traffic = Traffic::start(&broker.bootstrap(), "g", Script { produced: |_| 9.0, stuck_at: 6.0, ..STEADY });
    frontends.agree_on(&["fail group-stalled:g"]);

    frontends.tool("connect pause sink");
    frontends.agree_on(&[]);
    assert!(frontends.run("lag g").out.contains("its connector is paused"));
    assert!(!frontends.run("explain group g").out.contains("is stuck at"));
    assert!(!frontends.run("wait --until healthy --timeout 3s").err.contains("group g"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_member_that_hangs_before_its_first_commit_never_passes_among_busy_groups() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1"]);
    let bootstrap = broker.bootstrap();
    let client = TestClient::connect(&bootstrap);
    client.create("t", 1, &[]);
    client.create("wide", 100, &[]);
    let mut member = Member::join(&bootstrap, "g", "t");
    let _polls = Traffic::repeat(move || member.poll());

    // A record that arrives soon after the member may have been skipped.
    std::thread::sleep(Duration::from_secs(6));
    assert_eq!(client.produce("t", 0, batch_of(b"v", TimestampMs::now())).error_code, 0);
    let frontends = Frontends::with(&bootstrap, "logbus.lag.max.time=g=10s");
    assert!(wait_until(|| frontends.run("health --disk 100").code == 5));

    let commit_many = |count: usize| {
        let offsets = Vec::from_iter((0..100).map(|partition| (("wide".to_owned(), partition), 0)));
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.clone()]));
            for _ in 0..count / 100 {
                cluster.commit_offsets("busy", &offsets).await.unwrap();
            }
        });
    };
    commit_many(6_000);
    assert_eq!(frontends.run("health --disk 100").code, 5, "a deeper read finds the member's arrival");

    commit_many(20_000);
    let health = frontends.run("health --disk 100");
    assert!(health.code == 4 && health.err.contains("it has never committed"), "{health:?}");
}

pub fn a_member_crashes_in_a_loop() -> Outcome {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let bootstrap = broker.bootstrap();
    fill(&bootstrap, &[]);
    // With one record left, none is blamed.
    consume_and_leave(&bootstrap, 9);
    let frontends = Frontends::with(&bootstrap, SERVICE);
    let _restarts = Traffic::repeat(move || {
        let member = Member::join(&bootstrap, "g", "t");
        std::thread::sleep(Duration::from_secs(5));
        member.leave();
    });

    // Until its next commit is overdue, the group looks healthy whenever it has a member.
    std::thread::sleep(Duration::from_secs(35));
    Some(frontends.agree_on(&["warn group-rebalancing:g"]))
}

pub fn a_service_is_reset_to_an_earlier_offset() -> Outcome {
    let (broker, frontends) = start_with(SERVICE);
    fill(&broker.bootstrap(), &[]);
    consume_and_leave(&broker.bootstrap(), 8);
    frontends.agree_on(&["warn group-stopped:g"]);

    frontends.tool("groups reset-offsets g --topic t --to-offset 2 --create --execute");
    Some(frontends.agree_on(&["warn group-rewound:g", "warn group-stopped:g"]))
}

pub fn a_backlog_exceeds_the_retention_size() -> Outcome {
    let (broker, frontends) = start_with(SERVICE);
    fill(&broker.bootstrap(), &["retention.bytes=5000"]);
    consume_and_leave(&broker.bootstrap(), 1);
    Some(frontends.agree_on(&["warn unread-expiring:g", "warn group-stopped:g"]))
}

#[test]
#[ignore = "slow: make test-full"]
fn a_forecast_alone_makes_the_level_a_warning() {
    let (broker, frontends) = start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["retention.ms=14400000"]);
    assert_eq!(client.produce("t", 0, batch(BuilderOptions::default(), 10, 7 * HOUR_MS / 2)).error_code, 0);
    consume_and_leave(&broker.bootstrap(), 1);

    frontends.tool("groups declare g --service --limit 26h");
    frontends.agree_on(&["warn unread-expiring:g"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_consumer_that_has_jumped_over_deleted_records_is_found_although_it_has_no_lag() {
    let (broker, frontends) = start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &["retention.ms=600000"]);
    assert_eq!(client.produce("t", 0, batch(BuilderOptions::default(), 1_000, 0)).error_code, 0);

    let mut member = Member::join(&broker.bootstrap(), "g", "t");
    [10, 20, 30, 40, 1_000].into_iter().for_each(|offset| member.commit("t", offset));
    let _polls = Traffic::repeat(move || member.poll());
    frontends.tool("topics trim t --offset 500 --yes");

    let raise = "configs set --topic t retention.ms=3600000";
    for command in ["health --disk 100", "runbook consumer-lag"] {
        let found = frontends.run(command);
        assert!(found.out.contains("retention overtakes group g") && found.out.contains(raise), "{found:?}");
    }

    frontends.tool(raise);
    assert!(wait_until(|| frontends.run("runbook consumer-lag").code == 0));
}

pub fn a_backlog_is_trimmed() -> Outcome {
    let (broker, frontends) = start_with(SERVICE);
    fill(&broker.bootstrap(), &[]);
    consume_and_leave(&broker.bootstrap(), 2);
    frontends.tool("topics trim t --offset 6 --yes");
    Some(frontends.agree_on(&["fail unread-deleted:g", "warn group-stopped:g"]))
}

pub fn an_acl_hides_a_group() -> Outcome {
    let broker = Broker::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]);
    fill(&broker.bootstrap(), &[]);
    consume_and_leave(&broker.bootstrap(), 2);
    let frontends = Frontends::with(&broker.bootstrap(), SERVICE);
    frontends.agree_on(&["warn group-stopped:g"]);
    // The pollers would keep that finding while the group is hidden.
    commit(&broker.bootstrap(), 10);
    frontends.agree_on(&[]);

    frontends.tool("acls add --deny User:ANONYMOUS --group g");
    Some(frontends.agree_on(&["warn groups-hidden"]))
}

pub fn offsets_cannot_be_fetched_for_five_minutes() -> Outcome {
    let is_failing = Arc::new(AtomicBool::new(false));
    let fail = rewrite_responses::<OffsetFetchRequest>(|response| {
        for group in &mut response.groups {
            group.error_code = ErrorCode::UnknownServerError.code();
            group.topics.clear();
        }
    });
    let (_broker, proxy) = proxied_broker(&[], vec![when_enabled(&is_failing, fail)]);
    fill(&proxy, &[]);
    commit(&proxy, 10);
    let frontends = Frontends::start(&proxy);
    frontends.agree_on(&[]);

    is_failing.store(true, Ordering::Relaxed);
    std::thread::sleep(Duration::from_secs(300));
    Some(frontends.agree_on(&["warn group-unknown:g"]))
}

pub fn two_applications_share_a_group() -> Outcome {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let bootstrap = broker.bootstrap();
    let client = TestClient::connect(&bootstrap);
    client.create("orders", 4, &[]);
    client.create("payments", 1, &[]);
    client.create("orders-retry", 1, &[]);
    let frontends = Frontends::start(&bootstrap);

    let join = |topics: &[&str]| {
        let mut member = Member::subscribe(&bootstrap, "g", topics);
        Traffic::repeat(move || member.poll())
    };
    let _billing = join(&["orders"]);
    let _retries = join(&["orders-retry"]);
    frontends.agree_on(&[]);

    let _audit = join(&["orders", "payments"]);
    let compared = frontends.agree_on(&["warn group-subscriptions-differ:g"]);
    assert!(frontends.run("explain group g --sample 0s").out.contains("its own group.id"));
    Some(compared)
}
