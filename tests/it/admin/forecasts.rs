//! The forecasts, in every frontend.

use std::process::Stdio;
use std::time::Instant;

use serde_json::Value;

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, TinyDisk, logbus, run_with_stdin, signal_term, wait_for_exit, wait_until};
use crate::support::test_client::{TestClient, batch_of};
use logbus_model::TimestampMs;

/// Returns all output of a command.
fn run(connection: &[&str], line: &str) -> String {
    let done = run_with_stdin(logbus(line.split(' ')).args(connection), "");
    done.out + &done.err
}

/// Returns the seconds of a forecast in the metrics, if the console and REST have it too.
fn seconds_left(daemon: &AdminDaemon, id: &str) -> Option<f64> {
    let paths = ["/api/clusters/main/status", "/v3/clusters/main/picture"];
    let is_shown = paths.iter().all(|path| daemon.get(path).body.contains(id));
    let metrics = daemon.get("/metrics").body;
    let line = metrics.lines().find(|line| line.starts_with("logbus_forecast_seconds{") && line.contains(id))?;
    line.rsplit(' ').next()?.parse().ok().filter(|_| is_shown)
}

#[test]
#[ignore = "slow: make test-full"]
fn every_frontend_forecasts_that_retention_deletes_unread_records() {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    // Only a group that should be running gets a forecast.
    let (bootstrap, client_file) = (broker.bootstrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(client_file.path(), "logbus.groups.services=*").unwrap();
    let connection = ["-b", &bootstrap, "--command-config", client_file.path().to_str().unwrap()];
    let (client, started) = (TestClient::connect(&broker.bootstrap()), Instant::now());
    for (name, config) in
        [("old", "retention.ms=14400000"), ("big", "retention.bytes=5000"), ("safe", "retention.ms=-1")]
    {
        client.create(name, 1, &[config]);
        for _ in 0..10 {
            client.produce(name, 0, batch_of(&[b'x'; 1_000], TimestampMs::now() + -3 * 3_600_000));
        }
        assert!(run(&connection, &format!("consume {name} --group {name} --from-beginning -n 1")).starts_with("xxx"));
    }
    let daemon = AdminDaemon::start(&[&connection[..], &["--name", "main"]].concat());
    let recording = daemon.directory().join("recording");
    let mut top = logbus(["top"].into_iter().chain(connection).chain(["--record"]));
    let mut top = top.arg(&recording).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let replay = || run_with_stdin(logbus(["top", "--once", "-o", "json", "--replay"]).arg(&recording), "").out;
    let has_both = |text: String| {
        assert!(!text.contains("unread-expiring:safe"), "{text}");
        text.contains("unread-expiring:old") && text.contains("unread-expiring:big")
    };
    let is_recorded = wait_until(|| has_both(replay()));
    signal_term(top.id());
    wait_for_exit(&mut top);
    assert!(is_recorded, "{}", replay());

    for command in ["lag -o json", "health --sample 1s -o json", "top --once -o json"] {
        assert!(wait_until(|| has_both(run(&connection, command))), "{}", run(&connection, command));
    }
    assert!(run(&connection, "lag").contains("warning: group big can lose unread records at any time"));
    assert!(wait_until(|| seconds_left(&daemon, "unread-expiring:big") == Some(0.0)));
    let is_right = |left: f64| (3_599.0 - started.elapsed().as_secs_f64()..=3_600.0).contains(&left);
    assert!(wait_until(|| seconds_left(&daemon, "unread-expiring:old").is_some_and(is_right)));
    assert!(wait_until(|| daemon.get("/api/clusters/main/events").body.contains("group old can lose unread records")));

    run(&connection, "configs set --topic old retention.ms=604800000");
    assert!(wait_until(|| seconds_left(&daemon, "unread-expiring:old").is_none()));
    assert!(!run(&connection, "lag -o json").contains("unread-expiring:old"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_filling_disk_is_forecast_and_one_that_retention_bounds_is_not() {
    const BATCH_BYTES: usize = 20_000;
    const BATCHES_PER_SECOND: f64 = 10.0;
    let mut clusters = Vec::new();
    for retention in ["retention.bytes=-1", "retention.bytes=1000000"] {
        let Some(disk) = TinyDisk::mount("the disk forecast", 100) else { return };
        let broker =
            Broker::with(&[&format!("log.dirs={}", disk.path().display()), "log.retention.check.interval.ms=1000"]);
        let client = TestClient::connect(&broker.bootstrap());
        client.create("t", 1, &[retention, "segment.bytes=30000000"]);
        clusters.push((AdminDaemon::start(&["-b", &broker.bootstrap(), "--name", "main"]), client, broker, disk));
    }
    let (filling, bounded) = (&clusters[0].0, &clusters[1].0);
    let (started, mut batches, mut snapshot) = (Instant::now(), 0.0, Value::Null);
    let is_forecast = wait_until(|| {
        // Pacing by the clock keeps the rate the same on a slow machine.
        while batches < started.elapsed().as_secs_f64() * BATCHES_PER_SECOND {
            for (_, client, ..) in &clusters {
                client.produce("t", 0, batch_of(&[0; BATCH_BYTES], TimestampMs::now()));
            }
            batches += 1.0;
        }
        assert!(!bounded.get("/v3/clusters/main/picture").body.contains("disk-filling"));
        snapshot = filling.get("/v3/clusters/main/picture").json();
        let truth = (f64::from(100 << 20) / BATCH_BYTES as f64 - batches) / BATCHES_PER_SECOND;
        snapshot["events"].to_string().contains("a disk of broker 1 will be full in about")
            && seconds_left(filling, "disk-filling:1").is_some_and(|left| (left / truth - 1.0).abs() < 0.3)
    });
    assert!(is_forecast && snapshot["events"].to_string().contains("mostly topic t"), "{snapshot}");
}
