//! Runs the commands of the systemd unit with typical operator configurations.

use std::fs;

use crate::support::harness::{CommandResult, command_result, logbus, repository};

const CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// Runs the unit's `ExecStartPre` on the packaged configuration plus `extra`.
fn format(dir: &tempfile::TempDir, extra: &str, cluster_id: Option<&str>) -> CommandResult {
    let read = |name| fs::read_to_string(repository().join("packaging").join(name)).unwrap();
    let config = dir.path().join("server.properties");
    let data = dir.path().join("data");
    fs::write(&config, format!("{}log.dirs={}\n{extra}\n", read("server.properties"), data.display())).unwrap();
    let unit = read("logbus.service").replace("/etc/logbus/server.properties", config.to_str().unwrap());
    let words = unit.lines().find_map(|line| line.strip_prefix("ExecStartPre=/usr/bin/logbus ")).unwrap();
    command_result(logbus(words.split(' ')).envs(cluster_id.map(|id| ("LOGBUS_CLUSTER_ID", id))).output().unwrap())
}

#[test]
fn a_single_node_is_formatted_without_a_cluster_id() {
    for extra in ["", "controller.quorum.voters=1@127.0.0.1:9093", "controller.quorum.bootstrap.servers=localhost:9093"]
    {
        let dir = tempfile::tempdir().unwrap();
        for _start in 0..2 {
            let formatted = format(&dir, extra, None);
            assert_eq!(formatted.code, 0, "{extra}: {}", formatted.err);
        }
    }
}

#[test]
fn a_node_of_a_larger_quorum_needs_the_cluster_id_on_its_first_start_only() {
    let dir = tempfile::tempdir().unwrap();
    let voters = "controller.quorum.voters=1@127.0.0.1:9093,2@127.0.0.2:9093";
    let refused = format(&dir, voters, None);
    assert!(refused.code == 1 && refused.err.contains("LOGBUS_CLUSTER_ID"), "{}", refused.err);
    assert!(!dir.path().join("data/meta.properties").exists());

    assert_eq!(format(&dir, voters, Some(CLUSTER_ID)).code, 0);
    assert!(fs::read_to_string(dir.path().join("data/meta.properties")).unwrap().contains(CLUSTER_ID));
    assert_eq!(format(&dir, voters, None).code, 0);
}

#[test]
fn dynamic_quorum_controller_is_not_formatted_as_standalone() {
    let servers = "controller.quorum.bootstrap.servers=127.0.0.1:9093,127.0.0.2:9093";
    let refused = format(&tempfile::tempdir().unwrap(), servers, Some(CLUSTER_ID));
    assert!(refused.code == 1 && refused.err.contains("--no-initial-controllers"), "{}", refused.err);
}
