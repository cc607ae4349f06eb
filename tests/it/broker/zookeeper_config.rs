//! Config files from the ZooKeeper era.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, wait_until};
use crate::support::node::Node;

fn run(command: &str) -> CommandResult {
    command_result(logbus(command.split(' ')).output().unwrap())
}

fn write_old_file(directory: &Path, id: usize, port: u16) -> PathBuf {
    let file = directory.join(format!("server-{id}.properties"));
    let data = directory.join(format!("data-{id}"));
    let text = format!(
        "broker.id={id}\nlisteners=PLAINTEXT://127.0.0.1:{port}\nlog.dirs={}\nzookeeper.connect=localhost:2181\n",
        data.display()
    );
    fs::write(&file, text).unwrap();
    file
}

#[test]
fn a_new_node_is_neither_formatted_nor_started() {
    let directory = tempfile::tempdir().unwrap();
    let file = write_old_file(directory.path(), 1, free_port());
    let (file, data) = (file.display(), directory.path().join("data-1"));

    for command in [
        format!("storage format --config {file}"),
        format!("kafka-storage format --standalone -t q1Sh-9_ISia_zwGINzRvyQ --config {file}"),
        format!("broker --data-dir {} --override zookeeper.connect=localhost:2181", data.display()),
    ] {
        let result = run(&command);
        assert_eq!(result.code, 1, "{command}: {result:?}");
        assert!(result.err.contains("process.roles"), "{command}: {result:?}");
        assert!(!data.exists(), "{command}");
    }

    assert_eq!(run(&format!("storage format --data-dir {}", data.display())).code, 0);
    let result = run(&format!("broker --config {file}"));
    assert!(result.code == 1 && result.err.contains("supports only KRaft"), "{result:?}");
}

#[test]
fn a_directory_that_has_run_keeps_starting() {
    let mut broker = Broker::start();
    assert_eq!(run(&format!("topics create kept -b {}", broker.bootstrap())).code, 0);
    broker.terminate();

    let port = free_port();
    let directory = tempfile::tempdir().unwrap();
    let file = write_old_file(directory.path(), 1, port);
    let options = format!("--config {} --data-dir {}", file.display(), broker.data().display());
    let _node = start(&options);
    assert!(wait_until(|| run(&format!("topics list -b 127.0.0.1:{port}")).out.contains("kept")));
}

#[test]
fn brokers_that_follow_the_printed_lines_form_one_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let ports = [free_port(), free_port()];
    let files = [0, 1].map(|id| write_old_file(directory.path(), id, ports[id]));

    let mut voters = Vec::new();
    let mut texts = Vec::new();
    for (id, file) in files.iter().enumerate() {
        let refusal = run(&format!("broker --config {}", file.display())).err;
        // Other tests run on this host, so the controllers get free ports.
        let refusal = refusal.replace(&format!(":990{id}"), &format!(":{}", free_port()));
        let mut text = fs::read_to_string(file).unwrap().replace("zookeeper.connect=localhost:2181\n", "");
        for line in refusal.lines().map(str::trim).filter(|line| line.contains('=')) {
            match line.strip_prefix("controller.quorum.voters=") {
                Some(voter) => voters.push(voter.to_owned()),
                None => text += &format!("{line}\n"),
            }
        }
        texts.push(text);
    }

    let cluster_id = run("storage random-uuid").out;
    let mut nodes = Vec::new();
    for (file, text) in files.iter().zip(texts) {
        fs::write(file, format!("{text}controller.quorum.voters={}\n", voters.join(","))).unwrap();
        let formatted = run(&format!("storage format --config {} --cluster-id={}", file.display(), cluster_id.trim()));
        assert_eq!(formatted.code, 0, "{formatted:?}");
        nodes.push(start(&format!("--config {}", file.display())));
    }

    let create = format!("topics create shared --replication-factor 2 -b 127.0.0.1:{}", ports[0]);
    assert!(wait_until(|| run(&create).code == 0));
    assert!(wait_until(|| run(&format!("topics list -b 127.0.0.1:{}", ports[1])).out.contains("shared")));
}

fn start(options: &str) -> Node {
    Node::spawn(logbus(format!("broker --admin-listener none {options}").split(' ')))
}
