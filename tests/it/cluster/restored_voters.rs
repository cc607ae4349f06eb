//! Voters that return with an empty or an older metadata log, and the first election of a new cluster.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::support::harness::{CommandResult, command_result, free_address, logbus, wait_until};
use crate::support::node::{CLUSTER, Node, NodeBuilder};

const METADATA: &str = "data/__cluster_metadata-0";
const ABSTAINS: &str = "not voting, because this node's metadata log is new or restored";

/// Three combined nodes of a static quorum. A node's ID is its index.
struct Cluster {
    nodes: [Node; 3],
    brokers: [String; 3],
}

impl Cluster {
    fn format() -> Cluster {
        let builders = [0, 1, 2].map(NodeBuilder::combined);
        let brokers = builders.each_ref().map(|node| node.broker_address().unwrap().to_owned());
        let voters = builders.each_ref().map(|node| node.voter().map(|(id, at)| format!("{id}@{at}")).unwrap());
        let quorum = format!("controller.quorum.voters={}", voters.join(","));
        Cluster { nodes: builders.map(|node| node.properties(&quorum).format()), brokers }
    }

    /// Starts the nodes, and waits until they have caught up.
    fn start(&mut self, ids: &[usize]) {
        for id in ids {
            self.nodes[*id].restart();
        }
        for id in ids {
            self.wait_until_caught_up(*id);
        }
    }

    fn wait_until_caught_up(&self, id: usize) {
        self.nodes[id].wait_for_status("ready");
        assert!(wait_until(|| !self.marker(id).exists()), "node {id} is still marked");
    }

    fn marker(&self, id: usize) -> PathBuf {
        self.nodes[id].path(METADATA).join("logbus-voter-catching-up")
    }

    fn run(&self, id: usize, words: &str) -> CommandResult {
        command_result(logbus(words.split(' ')).args(["-b", &self.brokers[id]]).output().unwrap())
    }

    /// Commits a topic that only nodes 0 and 1 know, and kills them.
    fn commit_without_node_2(&mut self) {
        self.nodes[2].kill();
        let create = "topics create latest --assignment 0 --if-not-exists";
        assert!(wait_until(|| self.run(0, create).code == 0), "{:?}", self.run(0, create));
        self.nodes[..2].iter_mut().for_each(Node::kill);
    }

    fn wipe(&self, id: usize) {
        fs::remove_dir_all(self.nodes[id].data()).unwrap();
        self.nodes[id].format(&[]);
    }

    /// Starts nodes 1 and 2, and waits until node 1 has refused to elect a leader.
    fn start_without_node_0(&mut self) {
        self.nodes[1..].iter_mut().for_each(Node::restart);
        self.nodes[1].wait_for_log(ABSTAINS);
    }

    fn assert_all_have_the_topic(&self) {
        for id in 0..3 {
            self.wait_until_caught_up(id);
            assert!(wait_until(|| self.run(id, "topics list").out.contains("latest")), "node {id} lacks the topic");
        }
    }
}

fn started() -> Cluster {
    let mut cluster = Cluster::format();
    cluster.start(&[0, 1, 2]);
    cluster
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-pR").args([from, to]).status().unwrap().success());
}

#[test]
fn a_new_cluster_forms_and_restarts_before_its_last_voter_has_started() {
    let mut cluster = Cluster::format();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_status("starting");
    cluster.start(&[1]);
    cluster.wait_until_caught_up(0);

    cluster.nodes[..2].iter_mut().for_each(Node::kill);
    cluster.start(&[0, 1]);

    cluster.start(&[2]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_wiped_voter_does_not_elect_a_stale_one_even_after_a_restart() {
    let mut cluster = started();
    cluster.commit_without_node_2();
    cluster.wipe(1);

    cluster.start_without_node_0();
    cluster.nodes[1].kill();
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_log(ABSTAINS);

    cluster.nodes[0].restart();
    cluster.assert_all_have_the_topic();
}

#[test]
#[ignore = "slow: make test-full"]
fn a_restored_voter_does_not_elect_a_stale_one() {
    let mut cluster = started();
    let (metadata, backup) = (cluster.nodes[1].path(METADATA), cluster.nodes[1].path("backup"));
    cluster.nodes[1].kill();
    copy(&metadata, &backup);
    let vote = fs::File::open(backup.join("quorum-state")).unwrap();
    vote.set_modified(SystemTime::now() - Duration::from_hours(1)).unwrap();
    cluster.start(&[1]);
    cluster.commit_without_node_2();

    fs::remove_dir_all(&metadata).unwrap();
    copy(&backup, &metadata);
    if vote.metadata().unwrap().created().is_err() {
        // The manual's step for a restore that leaves no trace.
        fs::write(cluster.marker(1), "").unwrap();
    }

    cluster.start_without_node_0();
    cluster.nodes[0].restart();
    cluster.assert_all_have_the_topic();
}

#[test]
#[ignore = "slow: make test-full"]
fn a_wiped_majority_copies_the_log_of_the_voter_that_is_running() {
    let mut cluster = started();
    cluster.commit_without_node_2();
    cluster.wipe(1);
    cluster.wipe(2);

    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_log("no active controller since");
    cluster.start(&[1, 2]);

    cluster.assert_all_have_the_topic();
}

#[test]
#[ignore = "slow: make test-full"]
fn removing_the_marker_elects_a_leader_without_the_lost_voter() {
    let mut cluster = started();
    cluster.commit_without_node_2();
    cluster.wipe(1);
    cluster.start_without_node_0();

    cluster.nodes[1].wait_for_log(&format!("`rm {}`", cluster.marker(1).display()));
    fs::remove_file(cluster.marker(1)).unwrap();

    cluster.wait_until_caught_up(1);
    cluster.wait_until_caught_up(2);
}

#[test]
fn the_only_controller_gets_no_empty_metadata_log_beside_its_partitions() {
    let node = NodeBuilder::standalone().properties("log.dirs=@HOME/data,@HOME/second").format();
    fs::create_dir(node.path("second/orders-0")).unwrap();
    fs::remove_dir_all(node.data()).unwrap();
    let format = |options: &[&str]| {
        let mut command = logbus(["storage", "format", "--ignore-formatted", "--config"]);
        command_result(command.arg(node.config()).args(options).output().unwrap())
    };

    let refused = format(&[]);
    assert!(refused.code == 1 && refused.err.contains("--standalone"), "{refused:?}");

    let log_dirs = format!("log.dirs={},{}", node.data().display(), node.path("second").display());
    let listener = free_address();
    let start = logbus(["broker", "--admin-listener", "none", "--listener", &listener, "--override", &log_dirs]);
    Node::spawn(start).wait_for_failure("has partitions");
    assert!(!node.data().exists());

    let accepted = format(&["--standalone"]);
    assert!(accepted.code == 0 && accepted.out.contains(CLUSTER), "{accepted:?}");
}

#[test]
fn a_node_without_a_config_file_does_not_format_itself_beside_other_controllers() {
    let home = tempfile::tempdir().unwrap();
    let data = home.path().join("data");
    let controller = free_address();
    let mut start = logbus(["broker", "--admin-listener", "none", "--data-dir"]);
    start.arg(&data);
    for config in [
        format!("listeners=PLAINTEXT://{},CONTROLLER://{controller}", free_address()),
        format!("controller.quorum.voters=1@{controller},2@{}", free_address()),
        "process.roles=broker,controller".to_owned(),
        "controller.listener.names=CONTROLLER".to_owned(),
    ] {
        start.args(["--override", &config]);
    }

    Node::spawn(start).wait_for_failure("every node needs the same ID");

    assert!(!data.join("meta.properties").exists());
}
