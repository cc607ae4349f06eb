//! Config changes show their old values and the records that they delete, and ask a user first.

use serde_json::{Value, json};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};
use crate::support::terminal::Terminal;

/// A broker with 100 records in `orders` and in `kept`, which overrides the retention time. Retention never runs.
fn broker() -> Broker {
    let broker = Broker::with(&["log.retention.check.interval.ms=86400000"]);
    done(&broker, "topics create orders -p 1");
    done(&broker, "topics create kept -p 1 -c retention.ms=-1");
    for topic in ["orders", "kept"] {
        assert_eq!(
            run_with_stdin(&mut logbus(["produce", topic, "-b", &broker.bootstrap()]), &"record\n".repeat(100)).code,
            0
        );
    }
    broker
}

fn done(broker: &Broker, words: &str) -> CommandResult {
    let ran = command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

fn has_short_retention(broker: &Broker) -> bool {
    done(broker, "configs describe --topic orders -o csv").out.contains("retention.ms,1000,")
}

#[test]
fn a_dry_run_shows_old_values_and_records_at_risk() {
    let broker = broker();
    let preview = |words: &str| done(&broker, &format!("configs {words} --dry-run")).out;
    let shown = preview("set --topic orders retention.ms=1000");
    assert!(shown.contains("retention.ms: 604800000 (7d, default) -> 1000 (1s)\n"), "{shown}");
    assert!(shown.contains("orders: up to 100 of 100 records (older than 1s)\n"), "{shown}");
    assert!(preview("set --topic orders retention.bytes=0").contains("orders: about 100 of 100 records"));
    assert!(preview("set --topic orders cleanup.policy+=compact").contains("all but the latest of each key"));
    for brokers in ["--all-brokers", "--broker 1"] {
        let shown = preview(&format!("set {brokers} log.retention.ms=1000"));
        assert!(shown.contains("orders: up to 100") && !shown.contains("kept"), "{shown}");
    }
    for harmless in ["retention.ms=86400000", "retention.ms=-1", "retention.bytes=1000000", "segment.ms=60000"] {
        assert!(!preview(&format!("set --topic orders {harmless}")).contains("warning"), "{harmless}");
    }
    let document: Value = serde_json::from_str(&preview("set --topic orders retention.ms=1000 -o json")).unwrap();
    assert_eq!(document["data"][0]["changes"][0]["old"], json!({"value": "604800000", "source": "default"}));
    assert_eq!(document["data"][0]["records_at_risk"][0]["records"], 100);
    assert!(!has_short_retention(&broker));

    done(&broker, "configs set --all-brokers log.retention.ms=1000 --execute");
    let shown = preview("unset --topic kept retention.ms");
    assert!(shown.contains("-1 (unlimited) -> 1000 (1s, all brokers)") && shown.contains("kept: up to 100"), "{shown}");
}

#[test]
fn a_script_deletes_records_only_with_execute() {
    let broker = broker();
    let manifest = "topics: {orders: {configs: {retention.ms: 1000}}}";
    for words in [
        "configs set --topic orders retention.ms=1000",
        "configs set --all-brokers log.retention.ms=1000",
        "topics alter orders --config retention.ms=1000",
        "apply -f -",
    ] {
        let refused = run_with_stdin(&mut logbus(words.split(' ').chain(["-b", &broker.bootstrap()])), manifest);
        assert!(refused.code == 1 && refused.err.contains("add --execute"), "{refused:?}");
        assert!(refused.err.contains("orders: up to 100 of 100 records"), "{refused:?}");
    }
    assert!(!has_short_retention(&broker));

    for harmless in ["retention.ms=30d", "retention.ms=1d"] {
        assert_eq!(done(&broker, &format!("configs set --topic orders {harmless}")).err, "");
    }

    let changed = done(&broker, "configs set --topic orders retention.ms=1000 --execute");
    assert!(changed.err.starts_with("warning: this change deletes records"), "{}", changed.err);
    assert!(has_short_retention(&broker));

    let manifest = "topics: {kept: {configs: {retention.ms: 1000, segment.ms: 60000}}}";
    let applied = run_with_stdin(&mut logbus(["apply", "-f", "-", "--execute", "-b", &broker.bootstrap()]), manifest);
    assert!(applied.code == 0 && applied.err.contains("kept: up to 100 of 100 records"), "{}", applied.err);
    assert!(applied.out.contains("604800000 (default)"), "the inherited segment.ms: {}", applied.out);
}

#[test]
fn a_terminal_gets_a_prompt_before_records_are_deleted() {
    let broker = broker();
    let (dir, address) = (tempfile::tempdir().unwrap(), broker.bootstrap());
    let manifest = dir.path().join("cluster.yaml");
    std::fs::write(&manifest, "topics: {orders: {configs: {retention.ms: 1000}}}").unwrap();
    let set = ["configs", "set", "--topic", "orders", "retention.ms=1000", "-b", &address];
    let apply = ["apply", "-f", manifest.to_str().unwrap(), "-b", &address];
    for (command, answer, result) in
        [(&set[..], "n", "cancelled"), (&apply, "no", "cancelled"), (&set, "y", "changed ret")]
    {
        let Some(terminal) = Terminal::run("confirming a config change", command, dir.path()) else { return };
        assert!(terminal.wait_for_text("[y/N]").contains("up to 100 of 100 records"));
        terminal.type_text(answer);
        terminal.press("Enter");
        terminal.wait_for_text(result);
        assert_eq!(has_short_retention(&broker), answer == "y");
    }
}

#[test]
fn min_isr_above_the_replication_factor_causes_a_warning() {
    let broker = broker();
    let warns = |ran: CommandResult| ran.err.contains("min.insync.replicas=5, replication factor 1");
    assert!(warns(done(&broker, "configs set --topic orders min.insync.replicas=5")));
    assert!(warns(done(&broker, "topics create strict -c min.insync.replicas=5")));
    let manifest = "topics: {declared: {configs: {min.insync.replicas: 5}}}";
    assert!(warns(run_with_stdin(&mut logbus(["plan", "-f", "-", "-b", &broker.bootstrap()]), manifest)));
    assert!(warns(done(&broker, "configs set --all-brokers min.insync.replicas=5")));
    assert!(warns(done(&broker, "topics create inheriting")));
    assert_eq!(done(&broker, "configs set --topic orders min.insync.replicas=1").err, "");
}

#[test]
fn a_preview_never_prints_a_secret() {
    let broker = Broker::start();
    let words = ["configs", "set", "--broker", "1", "vendor.token=hunter2", "--dry-run", "-b", &broker.bootstrap()];
    let shown = command_result(logbus(words).output().unwrap());
    assert!(
        shown.out.contains("vendor.token: (secret)") && !shown.out.contains("hunter2"),
        "{}{}",
        shown.out,
        shown.err
    );
}
