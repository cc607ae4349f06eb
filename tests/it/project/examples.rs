//! Checks that every command has an example in its help, and runs every example as written on a small cluster.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus, logbus_bin, wait_for_exit};
use crate::support::mock_connect::MockConnect;

/// Handling of an example that does not simply exit with 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Handling {
    /// The example may exit with any of these codes.
    ExitCodes(&'static [i32]),
    /// The example runs until it is stopped, so the test lets it run briefly.
    LongRunning,
    /// The example would use this machine's default ports or the user's defaults, so these arguments are appended.
    ExtraArgs(&'static str),
    /// The example changes state, which this command restores.
    Cleanup(&'static str),
    /// The example cannot run here, for this reason.
    Skip(&'static str),
}

/// Handling by command prefix. The longest matching prefix wins.
const HANDLING: &[(&str, Handling)] = &[
    ("logbus admin ", Handling::ExtraArgs("--listen 127.0.0.1:@P --data-dir ./history")),
    ("logbus admin create-mcp-token", Handling::ExitCodes(&[0])),
    ("logbus admin explain", Handling::ExitCodes(&[0, 5])),
    ("logbus admin --listen", Handling::ExtraArgs("--data-dir ./history")),
    ("logbus bench null-broker", Handling::LongRunning),
    (
        "logbus broker ",
        Handling::ExtraArgs("--listener PLAINTEXT://127.0.0.1:@P --admin-listener 127.0.0.1:@P --data-dir ./new"),
    ),
    ("logbus broker --config", Handling::ExtraArgs("--admin-listener 127.0.0.1:@P")),
    ("logbus broker --data-dir", Handling::ExtraArgs("--admin-listener 127.0.0.1:@P")),
    ("logbus brokers can-restart", Handling::ExitCodes(&[0, 5])),
    ("logbus brokers decommission 3 --execute", Handling::Skip("later examples need the broker; rebalance.rs runs it")),
    ("logbus report failures", Handling::ExitCodes(&[0, 5])),
    ("logbus brokers drain", Handling::ExitCodes(&[0, 5])),
    ("logbus brokers rebalance", Handling::ExitCodes(&[0, 5])),
    ("logbus brokers restart", Handling::ExitCodes(&[0, 5])),
    ("logbus cluster kill 2", Handling::Cleanup("logbus cluster start 2")),
    ("logbus demo", Handling::Skip("native::demo runs it with and without a terminal")),
    ("logbus cluster start", Handling::Skip("this test starts a cluster itself")),
    ("logbus cluster stop 3", Handling::Cleanup("logbus cluster start")),
    // The other cluster's profile has no registry.
    ("logbus copy '*' 'standby.*'", Handling::ExtraArgs("--no-schemas")),
    ("logbus copy orders mirror --follow", Handling::LongRunning),
    // The node in the config file is not running.
    ("logbus doctor --node", Handling::ExitCodes(&[3])),
    // No standby of the examples has failed over. transfer/failover.rs runs these.
    ("logbus failback", Handling::ExitCodes(&[1])),
    ("logbus recover", Handling::ExitCodes(&[0, 1, 4])),
    ("logbus failover", Handling::ExitCodes(&[0, 4])),
    ("logbus health", Handling::ExitCodes(&[0, 5])),
    ("logbus metrics watch", Handling::LongRunning),
    ("logbus migrate", Handling::ExitCodes(&[0, 5])),
    ("logbus partitions move-dir", Handling::Skip("it needs a second disk; log_dir_moves.rs has one")),
    ("logbus partitions reassign plan", Handling::ExitCodes(&[0, 5])),
    ("logbus plan", Handling::ExitCodes(&[0, 5])),
    // The example checks for drift.
    ("logbus plan -f cluster.yaml -o json", Handling::ExitCodes(&[0, 1])),
    ("logbus quorum add", Handling::Skip("it needs a controller that is not a voter yet; dynamic_quorum.rs has one")),
    // The quorum of a local cluster is static, so the preview refuses. dynamic_quorum.rs removes a voter.
    ("logbus quorum remove", Handling::ExitCodes(&[1])),
    ("logbus runbook", Handling::ExitCodes(&[0, 5])),
    ("logbus tokens", Handling::Skip("tokens need an authenticated client; the security tests have one")),
    ("logbus top --record", Handling::LongRunning),
    ("logbus topics skew orders --max", Handling::ExitCodes(&[0, 5])),
    ("logbus transactions abort", Handling::Skip("it needs a hanging transaction")),
    // Which change has this number depends on the other examples. native/undo.rs reverts changes by their number.
    ("logbus undo 7", Handling::ExitCodes(&[0, 1])),
    ("logbus transactions describe", Handling::Skip("it needs a transactional producer")),
];

/// Maximum number of examples that may be [`Handling::Skip`].
const MAX_SKIPPED: usize = 16;

fn handling_for(line: &str) -> Handling {
    let fitting = HANDLING.iter().filter(|(prefix, _)| line.starts_with(prefix) || line == prefix.trim());
    fitting.max_by_key(|(prefix, _)| prefix.len()).map_or(Handling::ExitCodes(&[0]), |(_, how)| *how)
}

/// Returns the command of an example line, without the comment after it.
fn example_command(line: &str) -> &str {
    line.trim().split("   ").next().unwrap_or_default()
}

/// Collects every runnable command with its examples.
fn commands(command: &clap::Command, path: &str, found: &mut Vec<(String, Vec<String>)>) {
    let subcommands: Vec<&clap::Command> =
        command.get_subcommands().filter(|sub| !sub.get_name().contains("complete")).collect();
    if !path.is_empty() && (subcommands.is_empty() || !command.is_subcommand_required_set()) {
        let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
        let lines = help
            .lines()
            .filter(|line| line.starts_with("  ") && example_command(line).contains("logbus "))
            .map(|line| example_command(line).to_owned());
        found.push((path.to_owned(), lines.collect()));
    }
    for sub in subcommands.into_iter().filter(|sub| sub.get_name() != "help") {
        commands(sub, format!("{path} {}", sub.get_name()).trim(), found);
    }
}

fn all() -> Vec<(String, Vec<String>)> {
    let mut found = Vec::new();
    commands(&logbus_cli::command(), "", &mut found);
    found
}

#[test]
fn every_command_has_an_example() {
    let without: Vec<String> = all()
        .into_iter()
        .filter(|(path, lines)| !lines.iter().any(|line| line.contains(&format!("logbus {path}"))))
        .map(|(path, _)| path)
        .collect();
    assert!(without.is_empty(), "no example for {without:?}: add one to src/cli/native/examples.rs");
}

/// A working directory and a three-node cluster for running examples.
struct Sandbox {
    directory: tempfile::TempDir,
    bootstrap: String,
    admin: String,
    /// A second cluster, which the examples call `other`.
    other: Broker,
    connect: MockConnect,
}

/// Commands that create the topics, records, groups and files that the examples use.
const SETUP: &[&str] = &[
    "printf '%s\\n' one two three four five > events.jsonl",
    "printf 'bootstrap.servers=%s\\n' \"$LOGBUS_BOOTSTRAP_SERVER\" > client.properties",
    "printf 'node.id=1\\nlisteners=PLAINTEXT://127.0.0.1:@P\\nlog.dirs=./from-file\\n' > server.properties",
    "logbus storage format -c server.properties -t $(logbus storage random-uuid)",
    "logbus topics create orders -p 3 -b other:9092",
    "logbus profiles create backup -b other:9092",
    "logbus profiles create main -b \"$LOGBUS_BOOTSTRAP_SERVER\"",
    "echo '{clusters: [{name: backup, profile: backup}], access: {password_file: users.htpasswd}}' > admin.yaml",
    "echo 'ann:$2y$04$.....................................................' > users.htpasswd",
    "ln -s logbus-cluster/node-1/data logbus-data",
    "mkdir bin",
    "printf 'profiles:\\n- {name: eu, kafka_api: {brokers: [\"other:9092\"]}}\\n' > rpk.yaml",
    r#"echo '{"name":"clicks-sink","connector.class":"FileStreamSinkConnector","topics":"clicks"}' > clicks-sink.json"#,
    r#"echo '{"type":"record","name":"Shipment","fields":[]}' | logbus schemas register shipments-value -f -"#,
    r#"echo '{"type":"record","name":"Shipment","fields":[{"name":"to","type":"string","default":""}]}' > shipment.avsc"#,
    "logbus schemas register shipments-value -f shipment.avsc",
    // With three replicas, no broker could be drained.
    "logbus topics alter _schemas --replication-factor 2",
    r#"echo '{"to":"Oslo"}' > shipments.jsonl"#,
    "logbus topics create shipments",
    "logbus topics create clicks orders old-clicks -p 3",
    "logbus quotas set --user alice --client-id reports producer_byte_rate=1024",
    "logbus topics create orders.DLT orders-copy suspicious mirror replay -p 3",
    // Fills the partition whose files the examples dump.
    "logbus produce clicks -p 0 < events.jsonl",
    "logbus produce orders < events.jsonl",
    "logbus produce orders.DLT -H 'kafka_dlt-original-topic=orders' -H error=timeout < events.jsonl",
    "logbus consume orders -g billing --from-beginning -n 5",
    "logbus consume clicks -g billing --from-beginning -n 5",
    "logbus consume orders -g old-billing --from-beginning -n 5",
    "logbus groups reset-offsets billing --topic orders --to-earliest --create --execute",
    "mv logbus-undo-reset-billing-*.json logbus-undo-reset-billing-1790000000000.json",
];

impl Sandbox {
    fn new() -> Sandbox {
        let mut sandbox = Sandbox {
            directory: tempfile::tempdir().unwrap(),
            bootstrap: String::new(),
            admin: String::new(),
            other: Broker::start(),
            connect: MockConnect::start(),
        };
        sandbox.connect.add_sink("orders-sink", &[]);
        let settings = [
            "default.replication.factor=2",
            "offsets.topic.replication.factor=2",
            "offsets.topic.num.partitions=5",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "super.users=User:ANONYMOUS",
        ];
        let settings = settings.map(|setting| format!(" --override {setting}")).concat();
        let started = sandbox.run(&format!("logbus cluster start -o json{settings}"));
        assert_eq!(started.code, 0, "{}{}", started.out, started.err);
        let status: serde_json::Value =
            serde_json::from_str(&sandbox.run("logbus cluster status -o json").out).unwrap();
        let nodes = status["data"].as_array().unwrap();
        sandbox.bootstrap = nodes.iter().map(|node| node["kafka"].as_str().unwrap()).collect::<Vec<_>>().join(",");
        sandbox.admin = format!("http://{}", nodes[0]["admin"].as_str().unwrap());
        for line in SETUP {
            let ran = sandbox.run(line);
            assert_eq!(ran.code, 0, "{line}\n{}{}", ran.out, ran.err);
        }
        sandbox
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    /// Returns a shell command that runs `line`.
    fn shell(&self, line: &str, bootstrap: &str) -> Command {
        let folder: PathBuf = logbus_bin().parent().unwrap().to_owned();
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap_or_default());
        let mut command = logbus([] as [&str; 0]);
        let kept: Vec<_> =
            command.get_envs().map(|(name, value)| (name.to_owned(), value.map(ToOwned::to_owned))).collect();
        command = Command::new("sh");
        let mut line =
            line.replace("other:9092", &self.other.bootstrap()).replace("/var/lib/logbus", "./var-lib-logbus");
        line = line.replace(" :9092", " 127.0.0.1:@P").replace(" :8082", " 127.0.0.1:@P");
        while line.contains("@P") {
            line = line.replacen("@P", &free_port().to_string(), 1);
        }
        command.args(["-c", &line]);
        for (name, value) in kept {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command.env("PATH", path).env("LOGBUS_BOOTSTRAP_SERVER", bootstrap);
        command.env("LOGBUS_ADMIN", &self.admin).env("LOGBUS_CONNECT_URL", self.connect.url());
        command.env("LOGBUS_SCHEMA_REGISTRY", &self.admin);
        command.env("LOGBUS_UNDO_DIR", ".").env("XDG_CONFIG_HOME", self.path().join("config"));
        // `logbus undo 7` must not depend on the changes of other tests in this process.
        command.env("XDG_STATE_HOME", self.path().join("state"));
        command.current_dir(self.path()).stdin(Stdio::null());
        command
    }

    fn run(&self, line: &str) -> CommandResult {
        command_result(self.shell(line, &self.bootstrap).output().unwrap())
    }

    /// Runs a line briefly, and stops it. Returns its errors if it had ended by itself.
    fn run_briefly(&self, line: &str) -> Option<String> {
        let errors = self.path().join("stderr");
        let mut child = self
            .shell(&format!("exec {line}"), &self.bootstrap)
            .stdout(Stdio::null())
            .stderr(std::fs::File::create(&errors).unwrap())
            .spawn()
            .unwrap();

        std::thread::sleep(Duration::from_millis(1500));
        let ended = child.try_wait().unwrap();
        if ended.is_none() {
            // A copy that is killed stays unfinished, which a later example would report.
            kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
            wait_for_exit(&mut child);
        }
        child.kill().unwrap();
        child.wait().unwrap();
        ended.map(|status| format!("ended early with {status}\n{}", std::fs::read_to_string(errors).unwrap()))
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.run("logbus cluster stop --timeout 1s");
    }
}

#[test]
fn every_example_runs() {
    let sandbox = Sandbox::new();
    let mut skipped = 0;
    let mut failures = Vec::new();
    let mut slow: Vec<(Duration, String)> = Vec::new();
    for (path, lines) in all() {
        for line in lines {
            let begun = Instant::now();
            let expect = |ran: &CommandResult, codes: &[i32]| {
                (!codes.contains(&ran.code)).then(|| format!("exit {}\n{}{}", ran.code, ran.out, ran.err))
            };
            let failure = match handling_for(&line) {
                // Skip this one, because the later examples need the cluster.
                _ if line == "logbus cluster stop" => None,
                Handling::ExitCodes(codes) => expect(&sandbox.run(&line), codes),
                Handling::Cleanup(cleanup) => {
                    expect(&sandbox.run(&line), &[0]).or_else(|| expect(&sandbox.run(cleanup), &[0]))
                }
                Handling::LongRunning => sandbox.run_briefly(&line),
                Handling::ExtraArgs(more) => sandbox.run_briefly(&format!("{line} {more}")),
                Handling::Skip(_) => {
                    skipped += 1;
                    None
                }
            };
            failures.extend(failure.map(|failure| format!("{path}: {line}\n{failure}")));
            slow.push((begun.elapsed(), line));
        }
    }

    assert!(failures.is_empty(), "{}", failures.join("\n"));
    assert!(skipped <= MAX_SKIPPED, "{skipped} examples cannot run here");
    slow.sort();
    let longest = slow.iter().rev().take(5).map(|(took, line)| format!("{took:.1?} {line}")).collect::<Vec<_>>();
    println!("slowest examples: {longest:#?}");
    for (prefix, _) in HANDLING {
        let used = slow.iter().any(|(_, line)| line.starts_with(prefix) || line == prefix.trim());
        assert!(used, "no example starts with `{prefix}`: remove it from HANDLING");
    }
}
