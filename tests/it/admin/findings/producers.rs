//! Incidents that make producers wait or fail.

use std::io::Write as _;
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use logbus_model::TimestampMs;
use serde_json::Value;

use super::frontends::{Frontends, Outcome};
use crate::support::harness::{Broker, wait_until};
use crate::support::http::metric_value;
use crate::support::local_cluster::LocalCluster;
use crate::support::syscall_fault::InjectedFault;
use crate::support::test_client::{TestClient, batch_of};

/// Sets its flag when it is dropped, so that a failed assertion also stops a thread.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Returns a finding of `health`.
fn finding(frontends: &Frontends, id: &str) -> Value {
    let report: Value = serde_json::from_str(&frontends.run("health -o json").out).unwrap();
    let mut findings =
        report["data"].as_array().unwrap().iter().flat_map(|check| check["findings"].as_array().unwrap());
    findings.find(|finding| finding["id"] == id).unwrap_or_else(|| panic!("{id} is not in {report:#}")).clone()
}

/// Runs the preview that a finding suggests, and then the change.
fn apply_next(frontends: &Frontends, id: &str) {
    let finding = finding(frontends, id);
    let preview = finding["next"].as_str().unwrap().strip_prefix("logbus ").unwrap();

    frontends.tool(preview);
    frontends.tool(preview.strip_suffix(" --dry-run").unwrap());
}

/// The slow broker is only a follower, so the latency appears on its leader.
pub fn one_disk_is_slow() -> Outcome {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create t --assignment 1:2:3");
    let load = cluster.load("t", 0);
    load.wait_for_more(1);

    let pid = cluster.status()[2]["pid"].as_u64().unwrap() as u32;
    let data = cluster.node(3).join("data");
    let _fault = InjectedFault::slow("a slow disk", pid, "pwritev", &data.join("t-0/00000000000000000000.log"))?;

    let frontends = Frontends::start(cluster.bootstrap());
    let compared = frontends.agree_on(&["warn slow-broker:3"]);
    assert_eq!(finding(&frontends, "slow-broker:3")["evidence"]["log_dir"], data.to_str().unwrap());
    assert_eq!(frontends.run("health --disk 100 --p99 200ms").code, 5);
    Some(compared)
}

/// One request has nearly arrived, and leaves no room for another one.
pub fn a_slow_sender_fills_the_request_memory() -> Outcome {
    let broker = Broker::with(&["queued.max.request.bytes=1000000", "socket.request.max.bytes=1000000"]);
    let frontends = Frontends::start(&broker.bootstrap());
    let begin_request = |sent_bytes: usize| {
        let mut stream = TcpStream::connect(broker.bootstrap()).unwrap();
        stream.write_all(&990_000_i32.to_be_bytes()).unwrap();
        stream.write_all(&vec![0; sent_bytes]).unwrap();
        stream
    };

    let mut slow = begin_request(900_000);
    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_stopped);
        scope.spawn(|| {
            while !is_stopped.load(Ordering::Relaxed) {
                slow.write_all(&[0]).unwrap();
                std::thread::sleep(Duration::from_millis(100));
            }
        });
        let used = || metric_value(&broker, "logbus_request_memory_used_bytes{pool=\"clients\"}");
        assert!(wait_until(|| used() >= 900_000.0));

        let _waiting = begin_request(30_000);
        Some(frontends.agree_on(&["warn request-memory-exhausted:1"]))
    })
}

pub fn a_producer_exceeds_the_record_size() -> Outcome {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    TestClient::connect(&bootstrap).create("t", 1, &["max.message.bytes=1000"]);
    let frontends = Frontends::start(&bootstrap);

    let is_stopped = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let _stop = StopOnDrop(&is_stopped);
        scope.spawn(|| {
            let client = TestClient::with_client_id("uploader", &bootstrap);
            while !is_stopped.load(Ordering::Relaxed) {
                client.produce("t", 0, batch_of(&[0; 5_000], TimestampMs::now()));
                std::thread::sleep(Duration::from_millis(200));
            }
        });

        let compared = frontends.agree_on(&["warn producer-refused:uploader"]);
        let listed = frontends.run("clients list --client-id uploader");
        assert!(listed.out.contains("MESSAGE_TOO_LARGE"), "{listed:?}");

        apply_next(&frontends, "producer-refused:uploader");
        frontends.agree_on(&[]);
        Some(compared)
    })
}

pub fn a_quota_stops_a_producer() -> Outcome {
    let broker = Broker::start();
    let frontends = Frontends::start(&broker.bootstrap());
    frontends.tool("quotas set --client-id loader producer_byte_rate=100");

    let client = TestClient::with_client_id("loader", &broker.bootstrap());
    client.create("t", 1, &[]);
    client.produce("t", 0, batch_of(&[0; 500_000], TimestampMs::now()));
    let compared = frontends.agree_on(&["warn producer-throttled:loader"]);

    apply_next(&frontends, "producer-throttled:loader");
    frontends.agree_on(&[]);
    Some(compared)
}
