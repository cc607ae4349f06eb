//! Runs the commands of `docs/broker/replace-a-node.md` on three combined nodes, and the mistake that it warns of.

use std::fs;
use std::process::Command;

use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ReplicaState};
use logbus_wire::messages::metadata::MetadataRequest;
use logbus_wire::messages::vote::{VoteRequest, VoteRequestPartitionData, VoteRequestTopicData};

use crate::support::harness::{
    CommandResult, UNSYNCED, command_result, free_address, logbus, logbus_bin, repository, run_with_stdin, wait_until,
};
use crate::support::node::{CLUSTER, Node, NodeBuilder};
use crate::support::test_client::TestClient;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Quorum {
    Static,
    Dynamic,
}

/// The nodes of `docs/broker/deployment.md`. A node's ID is its index, and node 0 is the one that is replaced.
struct Deployment {
    quorum: Quorum,
    nodes: Vec<Node>,
    brokers: [String; 3],
    controllers: [String; 3],
    home: tempfile::TempDir,
}

impl Deployment {
    fn start(quorum: Quorum) -> Deployment {
        Deployment::start_with(quorum, "")
    }

    fn start_with(quorum: Quorum, properties: &str) -> Deployment {
        let free_addresses = || [(); 3].map(|()| free_address());
        let mut cluster = Deployment {
            quorum,
            nodes: Vec::new(),
            brokers: free_addresses(),
            controllers: free_addresses(),
            home: tempfile::tempdir().unwrap(),
        };
        std::os::unix::fs::symlink(logbus_bin(), cluster.home.path().join("logbus")).unwrap();
        // The first voter comes last, so that the others already wait for it when it is formatted.
        for id in [2, 1, 0] {
            let format_args: &[&str] = if quorum == Quorum::Dynamic && id > 0 { &["-N"] } else { &[] };
            let node = NodeBuilder::from_config(&cluster.config(id)).properties(properties);
            cluster.nodes.insert(0, node.format_args(format_args).start());
        }
        cluster.nodes.iter().for_each(|node| node.wait_for_status("ready"));
        if quorum == Quorum::Dynamic {
            for node in &cluster.nodes[1..] {
                // On a slow machine, the leader can change before it has confirmed the new voter.
                let add = || cluster.try_tool(&format!("quorum add --config {} --execute", node.config().display()));
                assert!(wait_until(|| add().err.contains("already")), "{:?}", add());
            }
        }
        cluster.succeed("topics create orders --partitions 3 --replication-factor 3");
        let produced = run_with_stdin(&mut cluster.tool("produce orders"), "a\nb\nc\n");
        assert_eq!(produced.code, 0, "{produced:?}");
        cluster
    }

    fn config(&self, id: usize) -> String {
        let [first, second, third] = &self.controllers;
        let quorum = match self.quorum {
            Quorum::Static => format!("controller.quorum.voters=0@{first},1@{second},2@{third}"),
            Quorum::Dynamic => format!("controller.quorum.bootstrap.servers={first},{second},{third}"),
        };
        format!(
            "process.roles=broker,controller\nnode.id={id}\n{quorum}\ncontroller.listener.names=CONTROLLER\n\
             listeners=PLAINTEXT://{},CONTROLLER://{}\nlog.dirs=@HOME/data,@HOME/second\nmin.insync.replicas=2",
            self.brokers[id], self.controllers[id]
        )
    }

    /// Returns a command for the brokers that are not replaced.
    fn tool(&self, words: &str) -> Command {
        let mut command = logbus(words.split_whitespace());
        command.args(["-b", &self.brokers[1..].join(",")]);
        command
    }

    fn try_tool(&self, words: &str) -> CommandResult {
        command_result(self.tool(words).output().unwrap())
    }

    fn succeed(&self, words: &str) -> String {
        let result = self.try_tool(words);
        assert_eq!(result.code, 0, "{words}: {result:?}");
        result.out
    }

    fn describe_quorum(&self) -> serde_json::Value {
        let described: serde_json::Value = serde_json::from_str(&self.succeed("quorum describe -o json")).unwrap();
        described["data"].clone()
    }

    /// Runs `sh` blocks of the page in one shell. Each is given by its section and its number there.
    fn follow(&self, blocks: &[(&str, usize)]) {
        let page = fs::read_to_string(repository().join("docs/broker/replace-a-node.md")).unwrap();
        let mut script = String::new();
        for (section, number) in blocks {
            let text = page.split("\n## ").find(|text| text.starts_with(section)).unwrap();
            script += text.split("```sh\n").nth(1 + number).unwrap().split("```").next().unwrap();
        }
        // The speed and the disk of this machine are no part of the test.
        let script = script.replace("logbus health", "logbus health --sample 0 --disk 100 --p99 10s");
        let mut shell = Command::new("sh");
        shell.args(["-euc", &script]);
        shell.env("PATH", format!("{}:{}", self.home.path().display(), std::env::var("PATH").unwrap()));
        shell.env("LOGBUS_BOOTSTRAP_SERVER", self.brokers[1..].join(","));
        shell.env("CONFIG", self.nodes[0].config()).env("NODE", "0");
        shell.env("METADATA", self.nodes[0].path("data/__cluster_metadata-0")).env("KEEP", self.home.path());
        shell.env("XDG_CONFIG_HOME", "/dev/null/config").env("XDG_STATE_HOME", self.home.path());
        let result = command_result(shell.env("LOGBUS_UNDO_DIR", self.home.path()).output().unwrap());
        assert_eq!(result.code, 0, "{script}: {result:?}");
    }

    /// Waits until the survivors have an active controller, and have fenced node 0.
    fn wait_for_two_brokers(&self) {
        let lists_two =
            |id: usize| TestClient::connect(&self.brokers[id]).send(&MetadataRequest::default()).brokers.len() == 2;
        assert!(wait_until(|| self.try_tool("quorum describe").code == 0 && lists_two(1) && lists_two(2)));
    }

    fn wipe(&self, dirs: &[&str]) {
        for dir in dirs {
            fs::remove_dir_all(self.nodes[0].path(dir)).unwrap();
        }
    }

    fn start_and_wait(&mut self, id: usize) {
        self.nodes[id].restart();
        self.nodes[id].wait_for_status("ready");
    }

    /// Replaces node 0, which has lost its metadata log, and checks that it has a vote and the records.
    fn replace_controller(&mut self) {
        self.wait_for_two_brokers();
        let section = match self.quorum {
            Quorum::Static => "A controller of a static quorum",
            Quorum::Dynamic => "A controller of a dynamic quorum",
        };
        self.follow(&[("Check the cluster", 0), (section, 0)]);
        self.start_and_wait(0);
        if self.quorum == Quorum::Dynamic {
            self.follow(&[(section, 1)]);
        }
        self.verify_controller();
    }

    fn verify_controller(&mut self) {
        self.follow(&[("Verify", 0)]);

        self.nodes[2].stop();
        assert!(wait_until(|| self.try_tool("topics create needs-its-vote -r 1 --if-not-exists").code == 0));
        self.start_and_wait(2);
        self.assert_has_records();
    }

    fn assert_has_records(&self) {
        let consumed = self.succeed("consume orders --from-beginning --until end");
        let mut records: Vec<&str> = consumed.lines().collect();
        records.sort_unstable();
        assert_eq!(records, ["a", "b", "c"]);
    }
}

fn replaces_a_lost_disk(quorum: Quorum) {
    let mut cluster = Deployment::start(quorum);
    cluster.nodes[0].kill();
    cluster.wipe(&["second"]);
    cluster.wait_for_two_brokers();
    cluster.follow(&[("Check the cluster", 0), ("A broker or a data disk", 0)]);
    cluster.start_and_wait(0);
    cluster.follow(&[("Verify", 0)]);

    cluster.nodes[0].kill();
    cluster.wipe(&["data"]);
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_failure(&format!("belongs to cluster {CLUSTER}. If this node has lost its disk, follow"));
    cluster.replace_controller();
}

fn recovers_from_a_power_cut(quorum: Quorum) {
    // Replicas that have synced every record would lead again without an operator.
    let mut cluster = Deployment::start_with(quorum, UNSYNCED);
    // Stopped processes cannot react to the end of the others.
    let pids = cluster.nodes.iter().map(|node| node.pid().to_string());
    assert!(Command::new("kill").arg("-STOP").args(pids).status().unwrap().success());
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.wipe(&["data", "second"]);
    cluster.nodes[1..].iter_mut().for_each(Node::restart);
    cluster.nodes[1..].iter().for_each(|node| node.wait_for_status("ready"));
    cluster.wait_for_two_brokers();
    let health = cluster.try_tool("health");
    assert!(health.out.contains("3 partitions offline") && health.err.contains("replace-a-node.md"), "{health:?}");
    cluster.follow(&[("After a power cut", 0)]);
    cluster.succeed("wait --until topic-ready orders");
    cluster.replace_controller();
}

fn replaces_a_corrupt_metadata_log(quorum: Quorum) {
    const SECTION: &str = "A corrupt metadata log";
    let mut cluster = Deployment::start(quorum);
    cluster.nodes[0].stop();
    let segment = cluster.nodes[0].path("data/__cluster_metadata-0/00000000000000000000.log");
    let mut bytes = fs::read(&segment).unwrap();
    bytes[70] ^= 1;
    fs::write(&segment, bytes).unwrap();
    cluster.nodes[0].restart();
    cluster.nodes[0].wait_for_failure(SECTION);

    cluster.wait_for_two_brokers();
    cluster.follow(&[("Check the cluster", 0)]);
    if quorum == Quorum::Dynamic {
        cluster.follow(&[(SECTION, 0)]);
    }
    cluster.follow(&[(SECTION, 1)]);
    cluster.start_and_wait(0);
    if quorum == Quorum::Dynamic {
        cluster.follow(&[(SECTION, 2)]);
    }

    cluster.verify_controller();
}

#[test]
#[ignore = "slow: make test-full"]
fn a_corrupt_metadata_log_is_replaced_in_a_static_quorum() {
    replaces_a_corrupt_metadata_log(Quorum::Static);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_corrupt_metadata_log_is_replaced_in_a_dynamic_quorum() {
    replaces_a_corrupt_metadata_log(Quorum::Dynamic);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_lost_disk_is_replaced_in_a_static_quorum() {
    replaces_a_lost_disk(Quorum::Static);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_lost_disk_is_replaced_in_a_dynamic_quorum() {
    replaces_a_lost_disk(Quorum::Dynamic);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_machine_that_stays_dead_after_a_power_cut_is_replaced_in_a_static_quorum() {
    recovers_from_a_power_cut(Quorum::Static);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_machine_that_stays_dead_after_a_power_cut_is_replaced_in_a_dynamic_quorum() {
    recovers_from_a_power_cut(Quorum::Dynamic);
}

#[test]
fn a_second_quorum_with_the_id_of_a_running_cluster_is_not_formatted() {
    let mut cluster = Deployment::start(Quorum::Dynamic);
    cluster.nodes[0].kill();
    cluster.wipe(&["data", "second"]);
    let mut native = logbus(["storage", "format", "--standalone", "--cluster-id", CLUSTER, "--config"]);
    let native = command_result(native.arg(cluster.nodes[0].config()).output().unwrap());
    let only_itself = format!("0@{}:{}", cluster.controllers[0], Uuid::random());
    let listed = cluster.nodes[0].try_format(&["--initial-controllers", &only_itself]);
    for refused in [cluster.nodes[0].try_format(&["--standalone"]), listed, native] {
        assert!(refused.code == 1 && refused.err.contains("a second, empty quorum"), "{refused:?}");
    }
    let mut container = logbus(["broker", "--from-env", "--config"]);
    container.arg(cluster.nodes[0].config()).env("CLUSTER_ID", CLUSTER).env("KAFKA_INITIAL_CONTROLLERS", &only_itself);
    Node::spawn(container).wait_for_failure("a second, empty quorum");
    assert!(!cluster.nodes[0].path("data").exists());

    // Without a running cluster, only the option shows that a new quorum is meant.
    cluster.nodes.iter_mut().skip(1).for_each(Node::kill);
    let mut unasked = logbus(["storage", "format", "--cluster-id", CLUSTER, "--config"]);
    let refused = command_result(unasked.arg(cluster.nodes[0].config()).output().unwrap());
    assert!(refused.code == 1 && refused.err.contains("--standalone"), "{refused:?}");
    assert!(!cluster.nodes[0].path("data").exists());
}

#[test]
#[ignore = "slow: make test-full"]
fn intact_voters_ignore_a_node_that_was_formatted_as_standalone_again() {
    let mut cluster = Deployment::start(Quorum::Dynamic);
    cluster.nodes.iter_mut().for_each(Node::kill);
    cluster.wipe(&["data", "second"]);
    cluster.nodes[0].format(&["--standalone"]);
    // Each start raises its epoch, until that is above the real quorum's.
    for _ in 0..5 {
        cluster.start_and_wait(0);
        cluster.nodes[0].stop();
    }
    cluster.start_and_wait(0);

    // The first voter is alone with it for longer than it waits before it checks whether it was removed.
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_log("ignoring voter 0");
    cluster.nodes[1].wait_for_log("no active controller since");
    std::thread::sleep(std::time::Duration::from_secs(2));
    cluster.start_and_wait(2);
    cluster.nodes[1].wait_for_status("ready");
    cluster.succeed("topics create after -r 2");
    for node in &cluster.nodes[1..] {
        assert!(!node.log().contains("as an observer") && !node.log().contains("truncating the metadata"));
    }
    cluster.nodes[0].wait_for_log("If this node has lost its disk or was formatted again");
    assert!(!cluster.nodes[0].path("data/orders-0").exists());

    cluster.nodes[0].stop();
    cluster.wipe(&["data", "second"]);
    cluster.wait_for_two_brokers();
    cluster.follow(&[("After a power cut", 0)]);
    cluster.succeed("wait --until topic-ready orders");
    cluster.replace_controller();
}

#[test]
fn only_a_voter_with_a_higher_epoch_causes_an_election() {
    let cluster = Deployment::start(Quorum::Dynamic);
    let before = cluster.describe_quorum();
    let leader = before["leader_id"].as_i64().unwrap() as usize;
    let epoch = before["leader_epoch"].as_i64().unwrap() as i32;
    let voter = before["voters"].as_array().unwrap().iter().find(|voter| voter["id"] != leader).unwrap();
    let replica_id = voter["id"].as_i64().unwrap() as i32;
    let client = TestClient::connect(&cluster.controllers[leader]);
    let vote = |replica_directory_id: Uuid, pre_vote: bool| {
        let partition = VoteRequestPartitionData {
            replica_id,
            replica_directory_id,
            replica_epoch: epoch + 1,
            pre_vote,
            ..Default::default()
        };
        let topic = VoteRequestTopicData { topic_name: "__cluster_metadata".into(), partitions: vec![partition] };
        assert_eq!(client.send(&VoteRequest { topics: vec![topic], ..Default::default() }).error_code, 0);
    };

    let outsider = Uuid(77_777);
    vote(outsider, true);
    vote(outsider, false);
    let partition =
        FetchPartition { current_leader_epoch: epoch + 1, replica_directory_id: outsider, ..Default::default() };
    let topic = FetchTopic { topic_id: Uuid::METADATA_TOPIC, partitions: vec![partition], ..Default::default() };
    let replica_state = ReplicaState { replica_id, replica_epoch: -1 };
    let fetched = client.send_version(&FetchRequest { replica_state, topics: vec![topic], ..Default::default() }, 17);
    assert_eq!(fetched.responses[0].partitions[0].error_code, ErrorCode::UnknownLeaderEpoch.code());
    assert!(!cluster.nodes[leader].log().contains("transferred leadership"));

    vote(voter["directory_id"].as_str().unwrap().parse().unwrap(), true);
    cluster.nodes[leader].wait_for_log("leadership of the metadata quorum");
}
