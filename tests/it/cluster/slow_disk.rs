//! A slow disk delays metadata commits, but never looks like a dead voter or broker.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::harness::{signal_term, skip_privileged};
use crate::support::local_cluster::LocalCluster;

/// Longer than the leader's lease and the broker session timeout of this test.
const SYNC_DELAY: Duration = Duration::from_secs(7);

/// Delays every fsync and fdatasync of a process until it is dropped.
struct SlowSyncs(Child);

impl SlowSyncs {
    /// Returns `None` where processes cannot be traced.
    fn inject(pid: u64) -> Option<SlowSyncs> {
        let mut strace = Command::new("strace");
        strace.args(["-f", "-p", &pid.to_string(), "-o", "/dev/null", "-e", "trace=fsync,fdatasync", "-e"]);
        strace.arg(format!("inject=fsync,fdatasync:delay_enter={}", SYNC_DELAY.as_micros()));
        let mut slow = SlowSyncs(strace.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().ok()?);
        let mut lines = BufReader::new(slow.0.stderr.take()?).lines().map_while(Result::ok);
        let is_attached = lines.next()?.contains("attached");
        std::thread::spawn(move || lines.for_each(drop));
        is_attached.then_some(slow)
    }
}

impl Drop for SlowSyncs {
    fn drop(&mut self) {
        signal_term(self.0.id());
        let _ = self.0.wait();
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn slow_syncs_on_every_node_cause_no_election_and_fence_no_broker() {
    let settings = [
        "controller.quorum.election.timeout.ms=3000",
        "broker.session.timeout.ms=4000",
        "broker.heartbeat.interval.ms=300",
    ];
    let cluster = LocalCluster::start(3, &settings);
    cluster.tool("topics create before --partitions 3 --replication-factor 3");
    let log = |id: i32| std::fs::read_to_string(cluster.node(id).join("broker.log")).unwrap();
    let logged_before: Vec<usize> = (1..=3).map(|id| log(id).len()).collect();

    let nodes = cluster.status();
    let slow: Option<Vec<SlowSyncs>> =
        nodes.iter().map(|node| SlowSyncs::inject(node["pid"].as_u64().unwrap())).collect();
    let Some(slow) = slow else { return skip_privileged("slow syncs", "strace cannot trace a process") };
    let start = Instant::now();
    cluster.tool("topics create during --partitions 3 --replication-factor 3 --timeout 60s");
    assert!(start.elapsed() >= SYNC_DELAY, "a commit waits for the disk");
    drop(slow);
    cluster.tool("topics create after --partitions 3 --replication-factor 3");

    for (id, before) in (1..=3).zip(logged_before) {
        let log = log(id).split_off(before);
        for event in ["active controller", "broker fenced", "broker is fenced", "broker is unfenced"] {
            assert!(!log.contains(event), "node {id}:\n{log}");
        }
    }
}
