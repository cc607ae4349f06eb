//! `logbus connect`, and connectors in `health`, `top` and `groups describe`, against a mock worker.

use std::net::TcpListener;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::harness::{
    Broker, CommandResult, command_result, free_port, logbus, signal_term, wait_for_exit, wait_until,
};
use crate::support::mock_connect::{CAUSE, CLASSES, MockConnect, SINK_CLASS};
use crate::support::terminal::Terminal;
use crate::support::tls_proxy::{TlsProxy, fixture};

const CREDENTIALS: &str = "--set logbus.connect.username=ann --set logbus.connect.password=s3cret";

/// A mock worker with the sink `orders`, and a directory for files and profiles.
struct Sandbox {
    mock: MockConnect,
    directory: TempDir,
}

impl Sandbox {
    fn new(config: &[(&str, &str)]) -> Sandbox {
        let mock = MockConnect::start();
        mock.add_sink("orders", config);
        Sandbox { mock, directory: tempfile::tempdir().unwrap() }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = logbus(line.split(' '));
        command.current_dir(self.directory.path()).env("XDG_CONFIG_HOME", self.directory.path());
        command.env("LOGBUS_CONNECT_URL", self.mock.url()).stdin(Stdio::null());
        command
    }

    #[track_caller]
    fn exits(&self, code: i32, line: &str) -> CommandResult {
        let ran = command_result(self.command(line).output().unwrap());
        assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
        ran
    }

    #[track_caller]
    fn out(&self, line: &str) -> String {
        self.exits(0, line).out
    }

    fn json(&self, line: &str) -> Value {
        serde_json::from_str::<Value>(&self.out(&format!("{line} -o json"))).unwrap()["data"].take()
    }

    fn write(&self, name: &str, text: &str) {
        std::fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn config(&self, connector: &str) -> Value {
        self.mock.state().connectors[connector].config.clone()
    }
}

#[track_caller]
fn assert_contains(text: &str, part: &str) {
    assert!(text.contains(part), "no `{part}` in:\n{text}");
}

fn failure() -> String {
    format!("task 0 of connector orders failed: {CLASSES}")
}

#[test]
fn list_and_describe_show_the_cause_and_the_next_command() {
    let sandbox = Sandbox::new(&[]);
    sandbox.mock.add_sink("a/b?c", &[]);
    sandbox.mock.fail_task("orders");
    let table = "\
CONNECTOR  TYPE  CLASS                    TASKS  RUNNING  STATE
a/b?c      sink  FileStreamSinkConnector      1        1  RUNNING
orders     sink  FileStreamSinkConnector      1        0  1 task FAILED";
    let failure = format!("task 0 of connector orders failed: {CAUSE}");
    assert_eq!(sandbox.out("connect list"), format!("{table}\n\n{failure}\nnext: logbus connect describe orders\n"));
    assert_eq!(sandbox.out("connect list --failed -o name"), "orders\n");
    let described = sandbox.out("connect describe orders --trace");
    for part in [&failure, "\tat a.Task.start", "logbus connect restart orders --failed"] {
        assert_contains(&described, part);
    }
    assert_eq!(sandbox.json("connect describe a/b?c")["name"], "a/b?c");
    assert_contains(
        &sandbox.exits(1, "connect describe nothing").err,
        "error: connector nothing does not exist\nhint: ",
    );
    assert_eq!(sandbox.out("connect restart orders --failed"), "restarting 1 failed task of connector orders\n");
    assert_eq!(sandbox.mock.changes(), ["POST /connectors/orders/restart?includeTasks=true&onlyFailed=true"]);
    assert_contains(&sandbox.exits(1, "connect restart orders --task 7").err, "has no task 7");
}

#[test]
fn no_output_format_shows_a_secret() {
    let config =
        [("db.password", "s3cret-1"), ("licence", "s3cret-2"), ("url", "db://ann:s3cret-3@db"), ("token", "${env:T}")];
    let sandbox = Sandbox::new(&config);
    sandbox.mock.fail_task_with("orders", "a.LoginException: s3cret-1, s3cret-2 or s3cret-3 is wrong");
    for command in ["list", "describe orders --trace", "update orders --set licence=s3cret-4 --unset url"] {
        for format in ["table", "wide", "json", "yaml", "csv", "name"] {
            let out = sandbox.out(&format!("connect {command} -o {format}"));
            assert!(out.contains("orders") || out.contains("FAILED"), "{command} {format}: {out}");
            assert!(!out.contains("s3cret"), "{command} {format}: {out}");
        }
    }
    let config = sandbox.json("connect describe orders")["config"].take();
    assert_eq!((&config["url"], &config["token"]), (&json!("db://ann:(hidden)@db"), &json!("${env:T}")));
}

#[test]
fn the_password_keys_of_every_plugin_are_hidden_and_stay_hidden() {
    let sandbox = Sandbox::new(&[
        ("transforms.h.type", "Cipher"),
        ("transforms.h.pin", "s3cret-1"),
        ("transforms.h.field", "card"),
        ("value.converter", "Cipher"),
        ("value.converter.pin", "s3cret-2"),
        ("predicates.p.type", "Missing"),
        ("predicates.p.anything", "s3cret-3"),
    ]);
    let described = sandbox.out("connect describe orders");
    assert!(!described.contains("s3cret") && described.contains("transforms.h.field=card"), "{described}");
    for change in ["--unset transforms.h.type", "--set value.converter=Plain"] {
        let refused = sandbox.exits(2, &format!("connect update orders {change} --yes")).err;
        assert_contains(&refused, ".pin: the new plugin would not hide this secret");
    }
    assert_eq!(sandbox.mock.changes(), [""; 0]);
    let diff = sandbox.out("connect update orders --unset transforms.h.type --unset transforms.h.pin --yes");
    assert_contains(&diff, "- transforms.h.pin=(hidden)");
}

#[test]
fn a_profile_with_masks_withholds_messages_and_traces() {
    let sandbox = Sandbox::new(&[]);
    sandbox.mock.fail_task_with("orders", "java.lang.NumberFormatException: For input string: \"4111-1111\"");
    sandbox.write("masked.properties", "logbus.mask.fields=card_number");
    for command in ["list -o wide", "list -o json", "describe orders --trace", "describe orders -o json"] {
        assert_contains(&sandbox.out(&format!("connect {command}")), "4111-1111");
        let ran = sandbox.exits(0, &format!("connect {command} --command-config masked.properties"));
        assert!(ran.out.contains("NumberFormatException") && !ran.out.contains("4111"), "{}", ran.out);
        assert_eq!(ran.err.contains("are withheld"), command.starts_with("describe"), "{}", ran.err);
    }
}

#[test]
fn a_profile_keeps_its_connect_clusters_apart() {
    let (sandbox, etl, broker) = (Sandbox::new(&[]), MockConnect::start(), Broker::start());
    etl.add_sink("orders", &[]);
    etl.fail_task("orders");
    etl.state().authorization = Some("Basic YW5uOnMzY3JldA==".to_owned());
    let credentials = CREDENTIALS.replace("connect.", "connect.clusters.etl.");
    let clusters = format!("--connect-cluster cdc={} --connect-cluster etl={}", sandbox.mock.url(), etl.url());
    sandbox.out(&format!("profiles create prod -b {} {clusters} {credentials}", broker.bootstrap()));
    let listed = sandbox.exits(0, "connect list -o name -C prod");
    assert_eq!((listed.out.as_str(), listed.err.as_str()), ("cdc/orders\netl/orders\n", ""));
    assert_contains(
        &sandbox.out("connect list -C prod"),
        "next: logbus connect describe --connect-cluster etl orders -C prod",
    );
    assert_contains(
        &sandbox.exits(5, "health --sample 0 --disk 100 -o json -C prod").out,
        "connector-failed:etl/orders",
    );
    let top = command_result(sandbox.command("top --once -i 100ms -o json -C prod").output().unwrap()).out;
    let connectors = serde_json::from_str::<Value>(&top).unwrap()["data"]["connectors"].take();
    assert_eq!([&connectors[0]["connect_cluster"], &connectors[1]["connect_cluster"]], ["cdc", "etl"]);

    assert_contains(&sandbox.exits(2, "connect pause orders -C prod").err, "name one of cdc, etl");
    assert_contains(&sandbox.exits(2, "connect pause orders -C prod --connect-cluster x").err, "is named x");
    assert_eq!(sandbox.out("connect stop orders -C prod --connect-cluster etl"), "stopped connector etl/orders\n");
    sandbox.out(&format!("connect delete orders --yes -C prod --connect-url {}", etl.url()));
    assert_eq!((etl.changes().len(), sandbox.mock.changes().len()), (2, 0));
    assert!(sandbox.mock.state().requests.iter().all(|(_, authorization)| authorization.is_none()));

    etl.state().is_down = true;
    let partial = sandbox.exits(4, "connect list -o name -C prod");
    assert!(partial.out == "cdc/orders\n" && partial.err.contains("Connect cluster etl: "), "{}", partial.err);
    sandbox.exits(4, "health --sample 0 --disk 100 -C prod");
}

#[test]
fn an_update_shows_a_diff_and_never_writes_a_mask() {
    let sandbox = Sandbox::new(&[("licence", "s3cret"), ("url", "db://ann:s3cret@db")]);
    let mut expected = sandbox.config("orders");
    sandbox.write("orders.json", &sandbox.out("connect describe orders -o json"));
    assert_eq!(
        sandbox.out("connect update -f orders.json --set topics=clicks"),
        "- topics=orders\n+ topics=clicks\nwould change 1 key of connector orders\nNothing was changed: add --execute to apply.\n"
    );
    for refused in ["update orders --set url=db://ann:(hidden)@other --yes", "create copy -f orders.json"] {
        assert_contains(&sandbox.exits(2, &format!("connect {refused}")).err, "contains a mask");
    }
    sandbox.mock.add_sink("other", &[]);
    assert_contains(&sandbox.exits(2, "connect update other -f orders.json --yes").err, "is for connector orders");
    assert_eq!(sandbox.mock.changes(), [""; 0]);
    sandbox.out("connect update -f orders.json --set topics=clicks --yes");
    expected["topics"] = json!("clicks");
    assert_eq!(sandbox.config("orders"), expected);
}

#[test]
fn create_validates_first_and_retries_during_a_rebalance() {
    let sandbox = Sandbox::new(&[]);
    sandbox.write("sink.properties", &format!("\u{feff}name=new\r\nconnector.class={SINK_CLASS}\r\n"));
    for verb in ["validate", "create"] {
        let err = sandbox.exits(1, &format!("connect {verb} -f sink.properties")).err;
        assert_contains(&err, "connector new has 1 invalid key\n  topics: Must configure topics\nhint: ");
    }
    assert_contains(&sandbox.exits(1, "connect create x --set connector.class=Nope").err, "Nope is not installed");
    sandbox.out("connect create -f sink.properties --set topics=t --dry-run");
    assert_eq!(sandbox.mock.changes(), [""; 0]);
    sandbox.mock.state().rebalances = 2;
    sandbox.out("connect create -f sink.properties --set topics=t");
    assert_eq!(sandbox.config("new"), json!({"name": "new", "connector.class": SINK_CLASS, "topics": "t"}));
    assert_contains(&sandbox.exits(1, "connect create -f sink.properties").err, "already exists");
    assert_contains(&sandbox.out("connect delete new"), "would delete connector new");
    assert_eq!(sandbox.exits(4, "connect delete new nothing --yes").out, "deleted connector new\n");
    assert_eq!(sandbox.out("connect list -o name"), "orders\n");
}

#[test]
fn offsets_change_only_while_stopped_and_can_be_undone() {
    let sandbox = Sandbox::new(&[]);
    let before = sandbox.json("connect offsets orders");
    assert_contains(&sandbox.out("connect offsets orders --set orders:0=9"), "orders-0         5    9  skips 4");
    assert_contains(&sandbox.exits(1, "connect offsets orders --reset --execute").err, "logbus connect stop orders");
    assert_eq!(sandbox.mock.changes(), [""; 0]);
    sandbox.out("connect stop orders");
    sandbox.write("taken.json", "");
    assert_contains(
        &sandbox.exits(1, "connect offsets orders --reset --execute --backup taken.json").err,
        "nothing was changed",
    );
    for change in ["--reset", "--set orders:0=9 --set orders:1=2"] {
        let err = sandbox.exits(0, &format!("connect offsets orders {change} --execute")).err;
        assert_ne!(sandbox.json("connect offsets orders"), before);
        sandbox.out(err.lines().find_map(|line| line.strip_prefix("to undo: logbus ")).unwrap());
        assert_eq!(sandbox.json("connect offsets orders"), before);
    }
}

#[test]
fn a_restricted_profile_blocks_changes() {
    let sandbox = Sandbox::new(&[]);
    sandbox.out("connect stop orders");
    let destructive = ["delete orders --yes", "update orders --set a=b --yes", "offsets orders --reset --execute"];
    let others = ["pause orders", "resume orders", "stop orders", "create x --set topics=t"];
    for (restriction, blocked) in [
        ("--read-only", &[&destructive[..], &others[..]].concat()[..]),
        ("--protect ord*", &destructive[..]),
        ("--protect connect-*", &destructive[2..]),
    ] {
        let url = sandbox.mock.url();
        sandbox.out(&format!(
            "profiles create prod -b 127.0.0.1:{} --connect-url {url} --force {restriction}",
            free_port()
        ));
        for change in blocked {
            assert_contains(&sandbox.exits(1, &format!("connect {change} -C prod")).err, "blocked by profile prod");
        }
        sandbox.out("connect describe orders -C prod");
    }
    assert_eq!(sandbox.mock.changes(), ["PUT /connectors/orders/stop"]);
}

#[test]
fn a_profile_sends_its_credentials_only_to_its_own_workers() {
    let (sandbox, own) = (Sandbox::new(&[]), MockConnect::start());
    own.state().authorization = Some("Basic YW5uOnMzY3JldA==".to_owned());
    sandbox.out(&format!(
        "profiles create prod -b 127.0.0.1:{} --connect-url {} {CREDENTIALS}",
        free_port(),
        own.url()
    ));
    let listed = sandbox.exits(0, "connect list -C prod");
    assert_eq!((listed.out.as_str(), listed.err.as_str()), ("no connectors\n", ""));
    assert!(!sandbox.out("profiles show prod").contains("s3cret"));
    sandbox.write("other.properties", &format!("logbus.connect.url={}", sandbox.mock.url()));
    sandbox.out("profiles use prod");
    for elsewhere in [&format!("-C prod --connect-url {}", sandbox.mock.url()), "--command-config other.properties"] {
        assert_eq!(sandbox.out(&format!("connect list -o name {elsewhere}")), "orders\n");
    }
    sandbox.mock.state().authorization = own.state().authorization.clone();
    assert_contains(&sandbox.exits(1, "connect list").err, "sent only to the workers in logbus.connect.url");
    assert!(sandbox.mock.state().requests.iter().all(|(_, authorization)| authorization.is_none()));
}

#[test]
fn https_needs_a_trusted_certificate() {
    let (sandbox, port) = (Sandbox::new(&[]), free_port());
    let _proxy = TlsProxy::start(port, "broker.pem", sandbox.mock.address().to_owned());
    let list = format!("connect list -o name --connect-url https://localhost:{port}");
    assert_contains(&sandbox.exits(1, &list).err, "logbus.connect.ssl.truststore.location");
    let trust =
        format!("logbus.connect.ssl.truststore.type=PEM\nlogbus.connect.ssl.truststore.location={}", fixture("ca.pem"));
    sandbox.write("tls.properties", &trust);
    let listed = sandbox.exits(0, &format!("{list} --command-config tls.properties"));
    assert_eq!((listed.out.as_str(), listed.err.as_str()), ("orders\n", ""));
}

#[test]
fn requests_fail_over_and_an_unreachable_cluster_is_exit_code_3() {
    let (sandbox, closed) = (Sandbox::new(&[]), format!("http://127.0.0.1:{}", free_port()));
    let broken = MockConnect::start();
    broken.state().is_down = true;
    let workers = format!("{closed},{},{}", broken.url(), sandbox.mock.url());
    assert_eq!(sandbox.out(&format!("connect pause orders --connect-url {workers}")), "paused connector orders\n");
    assert_eq!(broken.changes(), [""; 0]);
    let refused = sandbox.exits(3, &format!("connect pause a b --connect-url {closed}")).err;
    assert_contains(&refused, &format!("error: cannot reach Kafka Connect at {closed} (connection refused)\nhint: "));
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let hung = format!("connect list --timeout 200ms --connect-url http://{}", silent.local_addr().unwrap());
    assert_contains(&sandbox.exits(3, &hung).err, "no response within");
}

#[test]
fn health_and_top_report_a_failed_task_and_never_pass_without_a_response() {
    let (sandbox, broker) = (Sandbox::new(&[]), Broker::start());
    let health = format!("health --sample 0 --disk 100 -b {}", broker.bootstrap());
    let top = format!("top --once -i 100ms --size 120x30 -b {}", broker.bootstrap());
    let level = |code| {
        let checks: Value = serde_json::from_str(&sandbox.exits(code, &format!("{health} -o json")).out).unwrap();
        checks["data"].as_array().unwrap().iter().find(|c| c["check"] == "failed connectors").unwrap()["level"].clone()
    };
    let frame = || command_result(sandbox.command(&top).output().unwrap());
    assert_eq!(level(0), "ok");
    sandbox.mock.fail_task("orders");
    assert_contains(&sandbox.exits(5, &health).out.replace("\n      ", " "), &failure());
    assert_contains(&frame().out, &failure());
    sandbox.mock.state().is_down = true;
    assert_eq!(level(4), "unknown");
    let unknown = frame();
    assert!(unknown.code == 4 && !unknown.out.contains("Healthy"), "{}", unknown.out);
    assert_contains(&unknown.err, "cannot reach Kafka Connect");
}

#[test]
fn live_top_shows_a_failure_and_its_recovery() {
    let (sandbox, broker) = (Sandbox::new(&[]), Broker::start());
    sandbox.mock.fail_task("orders");
    let args = ["top", "-b", &broker.bootstrap(), "--connect-url", &sandbox.mock.url()];
    let Some(top) = Terminal::run("top with connectors", &args, sandbox.directory.path()) else { return };
    top.wait_for_text(&failure());
    sandbox.mock.recover("orders");
    top.wait_for_text("connector orders recovered");
}

#[test]
fn a_recording_keeps_failed_connectors_but_not_their_configs() {
    let (sandbox, broker) = (Sandbox::new(&[]), Broker::start());
    sandbox.mock.fail_task("orders");
    let mut record = sandbox.command(&format!("top --record night.top -b {}", broker.bootstrap()));
    let mut recorder = record.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let replay = "top --replay night.top --once --size 120x30";
    let is_recorded = wait_until(|| command_result(sandbox.command(replay).output().unwrap()).out.contains(&failure()));
    signal_term(recorder.id());
    wait_for_exit(&mut recorder);
    assert!(is_recorded);
    let connector = sandbox.json(replay)["connectors"][0].take();
    assert_eq!((&connector["config"], &connector["tasks"][0]["trace"]), (&json!({}), &Value::Null));
}

#[test]
fn groups_describe_names_the_groups_of_connect_and_streams() {
    let (sandbox, broker) = (Sandbox::new(&[]), Broker::with(&["offsets.topic.num.partitions=1"]));
    let at = format!("-b {}", broker.bootstrap());
    sandbox.out(&format!("topics create orders app-count-repartition {at}"));
    for (group, topic, application) in [
        ("connect-orders", "orders", json!({"type": "connect-sink", "connector": "orders", "by_name_only": true})),
        ("app", "app-count-repartition", json!({"type": "streams"})),
        ("billing", "app-count-repartition", Value::Null),
    ] {
        sandbox.out(&format!("groups reset-offsets {group} --topic {topic} --to-earliest --create --execute {at}"));
        assert_eq!(sandbox.json(&format!("groups describe {group} {at}"))[0]["application"], application);
    }
    assert_contains(&sandbox.out(&format!("groups describe connect-orders {at}")), "Kafka Connect sink orders");
}
