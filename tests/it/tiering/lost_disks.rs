//! The only replica of a tiered partition loses its disk, and an unclean election accepts that.

use super::reads::{abort, transactional};
use super::*;
use crate::support::node::CLUSTER;
use crate::support::syscall_fault::InjectedFault;

/// Starts a broker with two log directories, and returns the one that has `t-0` and nothing else.
fn with_second_disk() -> (Tiered, PathBuf) {
    let settings = "log.dirs=@HOME/data,@HOME/second\ntransaction.partition.verification.enable=false\n";
    let tiered = Tiered::start(1, settings);
    let [first, second] = ["data", "second"].map(|name| tiered.cluster.nodes[0].path(name));
    let cordon =
        |dir: &Path| tiered.cluster.tool(&format!("configs set --broker 0 cordoned.log.dirs={} --yes", dir.display()));
    cordon(&second);
    tiered.create("other", "-p 1");
    tiered.cluster.nodes[0].wait_for_log("loaded the metadata of remote segments");
    cordon(&first);
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(0), 0, 0..1);
    tiered.cluster.tool("configs unset --broker 0 cordoned.log.dirs --yes");
    assert!(second.join("t-0").is_dir());
    (tiered, second)
}

fn elect(tiered: &Tiered) {
    let arguments = ["partitions", "elect", "t:0", "--unclean", "--yes", "-b", tiered.cluster.address(0)];
    let is_elected = || {
        logbus(arguments).output().unwrap();
        list_offset(&tiered.cluster.client(0), EARLIEST).is_ok()
    };
    assert!(wait_until(is_elected));
}

#[test]
fn consumers_pass_the_offsets_of_a_failed_disk_and_trimmed_records_stay_deleted() {
    let (mut tiered, disk) = with_second_disk();
    let client = tiered.cluster.client(0);
    produce(&client, 0, 1..13);
    wait_for_offset(&client, EARLIEST_LOCAL, 10);
    tiered.cluster.tool("topics trim t --offset 2 --yes");
    let (pid, log) = (tiered.cluster.nodes[0].pid(), disk.join("t-0/00000000000000000010.log"));
    let Some(fault) = InjectedFault::next("a failed tiered disk", pid, "pwritev", &log) else { return };
    assert_eq!(code(&client.produce("t", 0, record(13))), ErrorCode::KafkaStorageError);
    drop(fault);
    elect(&tiered);
    // A change of the config starts a round, which sees the new log before its first append.
    tiered.cluster.tool("configs set --topic t remote.copy.lag.ms=0 --yes");
    produce(&client, 0, 13..15);
    let expected: Vec<_> = (2..10).chain(13..15).map(|offset| format!("{offset:200}").into_bytes()).collect();
    assert_eq!(client.read("t", 0, expected.len()), expected);
    tiered.wait_for_no_finding("remote-metadata-missing");
    tiered.while_stopped(0, || fs::remove_dir_all(disk.join("t-0")).unwrap());
    assert_eq!(tiered.cluster.client(0).read("t", 0, expected.len()), expected);
}

#[test]
fn a_partition_on_an_empty_disk_continues_after_its_remote_records_and_hides_open_transactions() {
    let (mut tiered, disk) = with_second_disk();
    let client = tiered.cluster.client(0);
    transactional(&client, 7, 0);
    produce(&client, 0, 2..6);
    abort(&client, 7);
    // The marker is much younger than the records, so it starts a segment.
    wait_for_offset(&client, EARLIEST_LOCAL, 6);
    let config = tiered.cluster.nodes[0].config();
    tiered.while_stopped(0, || {
        fs::remove_dir_all(&disk).unwrap();
        let format = ["kafka-storage", "format", "--ignore-formatted", "--cluster-id", CLUSTER, "--config"];
        assert!(logbus(format).arg(config).output().unwrap().status.success());
    });
    tiered.cluster.nodes[0].wait_for_log("loaded the metadata of remote segments");
    elect(&tiered);
    let client = tiered.cluster.client(0);
    // The new leader rejects records until it has found its next offset.
    produce(&client, 0, 7..8);
    assert_eq!(list_offset(&client, LATEST).unwrap().0, 8);
    assert_eq!(client.read("t", 0, 7).last().unwrap(), format!("{:200}", 7).as_bytes());
    let data = fetch(&client, &FetchRequest { isolation_level: 1, ..fetch_request(&[(0, 0)]) }).remove(0);
    let aborted: Vec<_> = data.aborted_transactions.iter().flatten().map(|txn| txn.first_offset).collect();
    assert_eq!((offsets_in(&data), aborted), (vec![0, 1, 2, 3, 4], vec![1]));
}
