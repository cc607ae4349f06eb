//! What consumers commit and report when they drain a topic, or when a signal or their output stops them.

use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use logbus_client::{ClientConfig, Cluster};
use rustix::process::{Pid, Signal, kill_process};

use super::{Reader, command, exits, run};
use crate::support::harness::{Broker, KillOnDrop, command_result, wait_for_exit};

/// The lines of a topic that is several times as large as a pipe.
const RECORDS: usize = 4000;
const CONSOLE: &str = "kafka-console-consumer --bootstrap-server @B --topic t --from-beginning --group";

fn broker() -> Broker {
    Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"])
}

/// Starts a broker whose topic `t` has lines of 100 bytes.
fn broker_with(records: usize) -> Broker {
    let broker = broker();
    run(&broker.bootstrap(), "topics create t", "");
    run(&broker.bootstrap(), "produce t", &String::from_iter((0..records).map(|n| format!("{n:099}\n"))));
    broker
}

/// Returns the sum of a group's committed offsets.
fn committed(bootstrap: &str, group: &str) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()]));
    let offsets = runtime.block_on(cluster.committed(group, None)).unwrap();
    offsets.into_values().map(|found| found.unwrap().offset.max(0) as usize).sum()
}

/// Reads a few bytes of a command's output, closes the pipe, and returns the exit code.
fn close_early(bootstrap: &str, line: &str) -> i32 {
    let mut child = command(bootstrap, line).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    child.stdout.take().unwrap().read_exact(&mut [0; 100]).unwrap();

    let ran = command_result(child.wait_with_output().unwrap());
    assert!(!ran.err.contains("error"), "{line}: {}", ran.err);
    ran.code
}

#[test]
fn a_drain_reads_each_record_once_and_starts_a_new_group_at_the_earliest_offset() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=300"]);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create t --partitions 2", "");
    run(&bootstrap, "produce t --partition 0", "a\nb\n");

    // The join takes longer than `--idle`.
    assert_eq!(run(&bootstrap, "consume t -g idle --from-beginning --idle 1ms", "").out, "a\nb\n");

    let drain = "consume t -g g --until end -X fetch.max.wait.ms=10";
    assert_eq!(run(&bootstrap, drain, "").out, "a\nb\n");
    run(&bootstrap, "produce t --partition 1", "c\n");
    assert_eq!(run(&bootstrap, drain, "").out, "c\n");
    assert_eq!(committed(&bootstrap, "g"), 3);

    exits(2, &bootstrap, "consume t -g g --until -1h");
    assert!(!exits(1, &bootstrap, "consume typo -g idle2 --until end").err.contains("did you mean group"));
    assert!(!run(&bootstrap, "topics list", "").out.contains("typo"));
}

#[test]
fn a_group_whose_offset_was_deleted_reads_what_is_left_and_reports_the_gap() {
    let broker = broker_with(5);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "groups reset-offsets g --topic t --to-offset 1 --create --execute", "");
    run(&bootstrap, "topics trim t --offset 3 --yes", "");

    let ran = exits(4, &bootstrap, "consume t -g g -n 2 -f {offset}");
    assert!(ran.out == "3\n4\n" && ran.err.contains("deleted 2 offsets of t-0"), "{}{}", ran.out, ran.err);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_drain_succeeds_only_if_the_other_members_reach_the_end_too() {
    let broker = broker();
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "topics create t --partitions 2", "");
    run(&bootstrap, "produce t --partition 0", "a\n");
    run(&bootstrap, "produce t --partition 1", "a\n");

    for (group, commits, code) in [("working", true, 0), ("stuck", false, 4)] {
        let properties = format!("-X enable.auto.commit={commits} -X heartbeat.interval.ms=100");
        let member = Reader::start(&bootstrap, &format!("consume t -g {group} --from-beginning {properties}"));
        assert!(super::wait_until(|| member.out() == "a\na\n"));

        let timeout = if commits { "60s" } else { "2s" };
        exits(code, &bootstrap, &format!("consume t -g {group} --until end --timeout {timeout}"));
    }
}

#[test]
fn a_closed_pipe_commits_nothing_that_was_in_it() {
    let broker = broker_with(RECORDS);
    let bootstrap = broker.bootstrap();
    for (line, code) in [
        ("consume t --from-beginning -g endless", 0),
        ("consume t --until end -g bounded", 4),
        // These records fit in the pipe, so no write fails.
        ("consume t --from-beginning -n 5 -g small", 4),
        (&format!("{CONSOLE} console"), 0),
    ] {
        assert_eq!(close_early(&bootstrap, line), code, "{line}");
        assert_eq!(committed(&bootstrap, line.rsplit(' ').next().unwrap()), 0, "{line}");
    }
    assert_eq!(close_early(&bootstrap, "consume t --until end"), 4);
}

#[test]
#[cfg(target_os = "linux")]
fn a_single_record_is_committed_if_the_reader_has_read_all_of_it() {
    let broker = broker_with(5);
    let bootstrap = broker.bootstrap();
    let one = "consume t --from-beginning -n 1 -g g";
    for (runs, line) in (1..).zip([one, one, &format!("{CONSOLE} g --max-messages 1")]) {
        assert_eq!((close_early(&bootstrap, line), committed(&bootstrap, "g")), (0, runs), "{line}");
    }

    let longer = format!("{one} -f {{offset}}:{{value}}");
    assert_eq!((close_early(&bootstrap, &longer), committed(&bootstrap, "g")), (4, 3));
}

#[test]
fn a_group_stops_before_the_first_record_that_needs_an_unavailable_registry() {
    let broker = broker_with(2);
    let bootstrap = broker.bootstrap();
    run(&bootstrap, "produce t --input-format json", "{\"value_hex\":\"00000000010e0278\"}\n{\"value\":\"last\"}\n");
    let registry = TcpListener::bind("127.0.0.1:0").unwrap();
    let drain = format!("consume t --until end --schema-registry http://{}", registry.local_addr().unwrap());
    std::thread::spawn(move || registry.incoming().for_each(drop));

    for (options, printed) in [("-g g", 2), ("-g g -f json", 0), ("-g g --field id=7 --commit", 0)] {
        let ran = exits(3, &bootstrap, &format!("{drain} {options}"));
        assert_eq!((ran.out.lines().count(), committed(&bootstrap, "g")), (printed, 2), "{options}: {}", ran.err);
    }
}

#[test]
fn a_signal_stops_a_consumer_whose_pipe_is_full() {
    let broker = broker_with(RECORDS);
    let bootstrap = broker.bootstrap();
    let lines = [("consume t --until end -g native".to_owned(), 4), (format!("{CONSOLE} console"), 143)];
    let blocked = lines.map(|(line, code)| {
        let child = command(&bootstrap, &line).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let pipe = child.stdout.as_ref().unwrap();
        assert!(super::wait_until(|| rustix::io::ioctl_fionread(pipe).unwrap() > 0));
        (KillOnDrop(child), line, code)
    });
    blocked.iter().for_each(|(child, ..)| kill_process(Pid::from_child(child), Signal::TERM).unwrap());

    for (mut child, line, code) in blocked {
        let group = line.rsplit(' ').next().unwrap();
        assert_eq!(
            (wait_for_exit(&mut child).unwrap().code(), committed(&bootstrap, group)),
            (Some(code), 0),
            "{line}"
        );
        assert!(run(&bootstrap, &format!("groups describe {group} -o json"), "").out.contains("Empty"), "{line}");
    }
}

#[test]
fn a_hangup_stops_a_consumer_in_order_unless_it_is_ignored() {
    // The tests themselves may run under `nohup`.
    if logbus_platform::process::ignores(Signal::HUP) != Some(false) {
        return;
    }
    let broker = broker_with(5);
    let bootstrap = broker.bootstrap();
    let console = command(&bootstrap, &format!("{CONSOLE} g"));
    let mut protected = Command::new("nohup");
    protected.arg(console.get_program()).args(console.get_args());
    for (name, value) in console.get_envs() {
        match value {
            Some(value) => protected.env(name, value),
            None => protected.env_remove(name),
        };
    }

    for (mut command, code, records) in [(console, 129, 6), (protected, 143, 8)] {
        run(&bootstrap, "produce t", "last\n");
        let mut reader = Reader::spawn("console", &mut command);
        assert!(super::wait_until(|| reader.out().ends_with("last\n")));
        reader.signal(Signal::HUP);
        if code == 143 {
            run(&bootstrap, "produce t", "alive\n");
            assert!(super::wait_until(|| reader.out().ends_with("alive\n")));
            reader.signal(Signal::TERM);
        }

        assert_eq!(wait_for_exit(&mut reader.child).unwrap().code(), Some(code));
        assert_eq!(committed(&bootstrap, "g"), records);
    }
}

#[test]
fn a_dump_that_is_cut_short_is_partial() {
    let broker = broker_with(RECORDS);
    let partition = broker.data().join("t-0");
    assert_eq!(close_early(&broker.bootstrap(), &format!("dump-log {} -p", partition.display())), 4);
}

#[test]
#[cfg(target_os = "linux")]
fn a_failed_write_commits_nothing() {
    let broker = broker_with(5);
    let bootstrap = broker.bootstrap();
    for line in ["consume t --until end -g g".to_owned(), format!("{CONSOLE} g")] {
        let full = File::options().write(true).open("/dev/full").unwrap();
        let ran = command_result(command(&bootstrap, &line).stdout(full).output().unwrap());
        assert_eq!((ran.code, committed(&bootstrap, "g")), (1, 0), "{line}: {}", ran.err);
    }
}

#[test]
fn a_signal_commits_what_was_written_and_leaves_the_group() {
    let broker = broker_with(RECORDS);
    let bootstrap = broker.bootstrap();
    for (line, signal, code) in [
        ("consume t --from-beginning -g endless", Signal::INT, 0),
        (&format!("consume t --from-beginning -n {} -g bounded", RECORDS + 1), Signal::TERM, 4),
        (&format!("{CONSOLE} console"), Signal::TERM, 143),
    ] {
        let mut child = command(&bootstrap, line).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        lines.next().unwrap().unwrap();
        kill_process(Pid::from_child(&child), signal).unwrap();

        let printed = 1 + lines.count();
        let group = line.rsplit(' ').next().unwrap();
        assert_eq!((child.wait().unwrap().code(), committed(&bootstrap, group)), (Some(code), printed), "{line}");
        assert!(run(&bootstrap, &format!("groups describe {group} -o json"), "").out.contains("Empty"), "{line}");
    }
}
