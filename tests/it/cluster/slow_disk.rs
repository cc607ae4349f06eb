//! A slow disk delays metadata commits, but never looks like a dead voter or broker. A node whose metadata disk fails
//! exits.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::support::harness::{command_result, logbus, signal_term, skip_privileged, wait_until};
use crate::support::local_cluster::LocalCluster;

/// Longer than the leader's lease and the broker session timeout of this test.
const SYNC_DELAY: Duration = Duration::from_secs(7);

/// Delays or fails system calls of a process until it is dropped.
struct DiskFault(Child);

impl DiskFault {
    /// Returns `None` where processes cannot be traced.
    fn inject(pid: u64, calls: &str, effect: &str, file: Option<&Path>) -> Option<DiskFault> {
        let mut strace = Command::new("strace");
        strace.args(["-f", "-p", &pid.to_string(), "-o", "/dev/null"]);
        strace.args(["-e", &format!("trace={calls}"), "-e", &format!("inject={calls}:{effect}")]);
        if let Some(file) = file {
            strace.arg("-P").arg(file);
        }
        let mut slow = DiskFault(strace.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().ok()?);
        let mut lines = BufReader::new(slow.0.stderr.take()?).lines().map_while(Result::ok);
        let is_attached = lines.next()?.contains("attached");
        std::thread::spawn(move || lines.for_each(drop));
        is_attached.then_some(slow)
    }
}

impl Drop for DiskFault {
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
    let delay = format!("delay_enter={}", SYNC_DELAY.as_micros());
    let slow: Option<Vec<DiskFault>> = nodes
        .iter()
        .map(|node| DiskFault::inject(node["pid"].as_u64().unwrap(), "fsync,fdatasync", &delay, None))
        .collect();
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

#[test]
#[ignore = "slow: make test-full"]
fn a_node_whose_metadata_log_fails_exits_and_the_others_continue() {
    const OBSERVER: i32 = 4;
    let cluster = LocalCluster::with_options("--nodes 4 --controllers 3", &[]);
    let faults = [
        (None, "fdatasync", "error=EIO", "Input/output error"),
        (None, "pwritev", "error=EROFS", "Read-only file system"),
        (Some(OBSERVER), "pwritev", "error=EROFS", "Read-only file system"),
    ];
    for (round, (node, call, effect, message)) in faults.into_iter().enumerate() {
        let id = node.unwrap_or_else(|| cluster.controller());
        let pid = || cluster.status()[id as usize - 1]["pid"].as_u64();
        let segment = cluster.node(id).join("data/__cluster_metadata-0/00000000000000000000.log");
        let Some(fault) = DiskFault::inject(pid().unwrap(), call, effect, Some(&segment)) else {
            return skip_privileged("a failed metadata log", "strace cannot trace a process");
        };
        let create = |name: &str| {
            cluster
                .try_tool(&format!("topics create {name}-{round} --replication-factor 1 --if-not-exists --timeout 3s"))
        };
        let log = || std::fs::read_to_string(cluster.node(id).join("broker.log")).unwrap();
        let has_failed = || {
            create("during");
            log().lines().any(|line| line.contains("fatal error") && line.contains(message))
        };
        assert!(wait_until(has_failed), "node {id}, {call}:{effect}");
        assert!(wait_until(|| create("after").code == 0), "node {id}, {call}:{effect}");
        drop(fault);
        assert!(wait_until(|| pid().is_none()), "node {id} exits");
        cluster.run_ok(&format!("start {id}"));
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn metadata_changes_continue_while_the_leaders_log_hangs() {
    let cluster = LocalCluster::with_options("--nodes 4 --controllers 3", &[]);
    // The hanging node may lose its leadership, and then has stale metadata.
    let observer = cluster.bootstrap().rsplit(',').next().unwrap();
    let tool = |words: &str| command_result(logbus(words.split(' ').chain(["-b", observer])).output().unwrap());
    for call in ["pwritev", "fdatasync"] {
        let id = cluster.controller();
        let pid = cluster.status()[id as usize - 1]["pid"].as_u64().unwrap();
        let segment = cluster.node(id).join("data/__cluster_metadata-0/00000000000000000000.log");
        let Some(_fault) = DiskFault::inject(pid, call, "delay_enter=600s", Some(&segment)) else {
            return skip_privileged("a hanging metadata log", "strace cannot trace a process");
        };
        for n in 0..3 {
            let topic = format!("{call}-{n}");
            let is_created = || {
                tool(&format!("topics create {topic} --assignment 4 --timeout 3s"));
                tool("topics list -o name --timeout 3s").out.contains(&topic)
            };
            assert!(wait_until(is_created), "{topic}");
        }
    }
}
