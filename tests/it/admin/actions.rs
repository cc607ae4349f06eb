//! The console's actions.

mod connector_editor;
mod connectors;
mod details;
mod fixes;
mod frontends;
mod groups;
mod partitions;
mod reassignments;
mod records;
mod roles;
mod schemas;
mod security;
mod topics;
mod users;

use std::process::Command;

use serde_json::{Value, json};

use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{Broker, command_result, logbus, logbus_bin, run_with_stdin};
use crate::support::http::{HttpResponse, send_to};

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
/// A name that breaks a command unless it is quoted and kept apart from the options.
const HOSTILE: &str = "--it's $(echo x) `y` -- \"z\"; \\ <b>";

/// Sends the requests of the console to one cluster of a daemon.
struct Console {
    authority: String,
    cluster: &'static str,
    headers: String,
}

impl Console {
    fn new(authority: &str, cluster: &'static str) -> Console {
        let headers = format!("Host: {authority}\r\nX-Requested-With: logbus\r\n");
        Console { authority: authority.to_owned(), cluster, headers }
    }

    fn post(&self, step: &str, body: &Value) -> HttpResponse {
        let path = format!("/api/clusters/{}/actions/{step}", self.cluster);
        send_to(&self.authority, "POST", &path, &body.to_string(), &self.headers).unwrap()
    }

    fn get(&self, view: &str) -> Value {
        let path = format!("/api/clusters/{}/{view}", self.cluster);
        send_to(&self.authority, "GET", &path, "", &self.headers).unwrap().json()
    }

    /// Previews an action, and checks that the equivalent command parses.
    #[track_caller]
    fn preview(&self, action: &Value) -> Value {
        let response = self.post("preview", action);
        assert_eq!(response.status, 200, "{action}\n{}", response.body);
        let preview = response.json();
        for words in split_commands(preview["command"].as_str().unwrap()) {
            let parsed = logbus_cli::command().try_get_matches_from(&words);
            assert!(parsed.is_ok(), "{words:?}: {}", parsed.unwrap_err());
        }
        preview
    }

    #[track_caller]
    fn try_run(&self, preview: &Value) -> HttpResponse {
        assert!(preview["token"].is_string(), "no token in {preview:#}");
        self.post("run", &json!({"token": preview["token"], "confirmation": preview["confirm_with"]}))
    }

    #[track_caller]
    fn run(&self, preview: &Value) -> Value {
        let response = self.try_run(preview);
        assert_eq!(response.status, 200, "{preview:#}\n{}", response.body);
        response.json()
    }

    #[track_caller]
    fn apply(&self, action: &Value) -> Value {
        self.run(&self.preview(action))
    }

    /// Returns the message with which the preview of an action fails.
    #[track_caller]
    fn refusal(&self, action: &Value, status: u16) -> String {
        let response = self.post("preview", action);
        assert_eq!(response.status, status, "{action}\n{}", response.body);
        response.json()["message"].as_str().unwrap().to_owned()
    }

    /// Checks that a preview no longer runs, for the given reason.
    #[track_caller]
    fn assert_stale(&self, preview: &Value, reason: &str) {
        let response = self.try_run(preview);
        assert!(response.status == 409 && response.body.contains(reason), "{} {}", response.status, response.body);
    }
}

/// Returns the arguments of each command in a line, as a shell passes them.
fn split_commands(line: &str) -> Vec<Vec<String>> {
    let script = format!("logbus() {{ printf '%s\\0' logbus \"$@\"; printf '\\1'; }}; {line}");
    let result = command_result(Command::new("bash").args(["-c", &script]).output().unwrap());
    assert!(result.code == 0 && result.out.ends_with('\u{1}'), "{line}\n{}", result.err);
    let words = |command: &str| command.split_terminator('\0').map(str::to_owned).collect();
    result.out.split_terminator('\u{1}').map(words).collect()
}

/// Runs the equivalent command of a preview, as a user who pastes it would.
#[track_caller]
fn paste(preview: &Value) {
    paste_with_input(preview, "");
}

/// Adds --execute to the command of a preview, which would otherwise ask on a terminal before a permanent change.
fn confirmed(preview: &Value) -> Value {
    json!({"command": preview["command"].as_str().unwrap().replace(" -b ", " --execute -b ")})
}

#[track_caller]
fn paste_with_input(preview: &Value, input: &str) {
    let script = format!("logbus() {{ \"$LOGBUS\" \"$@\"; }}; {}", preview["command"].as_str().unwrap());
    let mut shell = Command::new("bash");
    for (name, value) in logbus([""; 0]).get_envs() {
        match value {
            Some(value) => shell.env(name, value),
            None => shell.env_remove(name),
        };
    }
    let result = run_with_stdin(shell.args(["-c", &script]).env("LOGBUS", logbus_bin()), input);
    assert_eq!(result.code, 0, "{script}\n{}{}", result.out, result.err);
}

/// Checks that one of the sentences in a field contains a text.
#[track_caller]
fn assert_says(response: &Value, field: &str, text: &str) {
    let sentences = response[field].as_array().unwrap();
    assert!(sentences.iter().any(|line| line.as_str().unwrap().contains(text)), "no `{text}` in {response:#}");
}

/// A broker, and a daemon that manages it.
struct Setup {
    console: Console,
    daemon: AdminDaemon,
    broker: Broker,
}

impl Setup {
    fn start(overrides: &[&str]) -> Setup {
        let broker = Broker::with(overrides);
        let daemon = AdminDaemon::start(&["--name", "prod", "-b", &broker.bootstrap()]);
        Setup { console: Console::new(daemon.authority(), "prod"), daemon, broker }
    }

    /// Runs a command against the broker and returns its output.
    #[track_caller]
    fn tool(&self, line: &str) -> String {
        self.tool_with_input(line, "")
    }

    #[track_caller]
    fn tool_with_input(&self, line: &str, input: &str) -> String {
        let result = run_with_stdin(logbus(line.split(' ')).args(["-b", &self.broker.bootstrap()]), input);
        assert_eq!(result.code, 0, "{line}\n{}{}", result.out, result.err);
        result.out
    }

    /// Creates topic `orders`, with two partitions and ten records in the first.
    fn with_orders(self) -> Setup {
        self.tool("topics create orders --partitions 2");
        self.tool_with_input("produce orders --partition 0", &"record\n".repeat(10));
        self
    }
}

#[test]
fn a_token_runs_once_and_only_with_its_confirmation() {
    let setup = Setup::start(&[]).with_orders();
    let console = &setup.console;
    let preview = console.preview(&json!({"type": "delete_topic", "topic": "orders"}));
    assert_eq!(preview["title"], "Delete topic orders");
    assert_eq!(preview["command"], format!("logbus topics delete orders --execute -b {}", setup.broker.bootstrap()));
    assert_eq!((&preview["confirm_with"], &preview["is_destructive"]), (&json!("orders"), &json!(true)));
    assert_says(&preview, "lines", "Would delete topic orders (2 partitions, 10 records");
    for confirmation in [json!(null), json!("order")] {
        let response = console.post("run", &json!({"token": preview["token"], "confirmation": confirmation}));
        assert!(response.status == 400 && response.body.contains("type orders to confirm"), "{}", response.body);
    }
    assert_eq!(console.post("run", &json!({"token": "guess", "confirmation": "orders"})).status, 409);
    assert!(setup.tool("topics list -o name").contains("orders"));

    let ran = console.run(&preview);
    assert_eq!([&ran["lines"][0], &ran["undo"]], [&json!("Deleted topic orders."), &json!(null)]);
    assert!(!setup.tool("topics list -o name").contains("orders"));
    console.assert_stale(&preview, "already run");
    assert!(!setup.daemon.log().contains("panicked"));
}

#[test]
fn invalid_actions_are_rejected_with_the_reason() {
    let setup = Setup::start(&[]).with_orders();
    let reset = |fields: Value| {
        let mut action = json!({"type": "reset_offsets", "group": "g", "to": "earliest"});
        action.as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
        action
    };
    let configs = |set: Value, delete: Value| json!({"type": "alter_configs", "resource_type": "topic", "name": "orders", "set": set, "delete": delete});
    for (action, status, reason) in [
        (json!({"type": "format_disk"}), 400, "unknown variant"),
        (json!({"type": "clear_throttles", "broker": 1}), 400, "unknown field"),
        (json!({"type": "drain_broker", "broker": 1, "undo": "plan.json"}), 400, "unknown field"),
        (json!({"type": "drain_broker", "broker": 1, "throttle": "0"}), 400, "must be above 0"),
        (json!({"type": "restore_offsets", "group": "g", "undo_id": "undo.json"}), 404, "no longer available"),
        (json!({"type": "delete_topic", "topic": ""}), 400, "a name is empty"),
        (json!({"type": "delete_topic", "topic": "x".repeat(40_000)}), 400, "longer than 1024 bytes"),
        (json!({"type": "delete_topic", "topic": "missing"}), 404, "topic missing does not exist"),
        (json!({"type": "delete_group", "group": "missing"}), 404, "missing"),
        (json!({"type": "create_topic", "topic": "orders"}), 400, "already exists"),
        (json!({"type": "create_topic", "topic": "t", "partitions": -1}), 400, "at least 1"),
        (json!({"type": "create_topic", "topic": "t", "replication_factor": 3}), 400, "start more brokers"),
        (json!({"type": "add_partitions", "topic": "orders", "partitions": 1}), 400, "can only be increased"),
        (json!({"type": "elect_leaders", "partition": 0}), 400, "only with its topic"),
        (json!({"type": "elect_leaders", "topic": "orders", "partition": 2}), 404, "failed for orders:2"),
        (json!({"type": "produce", "topic": "orders"}), 400, "missing field `value`"),
        (json!({"type": "produce", "topic": "missing", "value": "v"}), 404, "does not exist"),
        (json!({"type": "alter_quota", "set": {"producer_byte_rate": 1}}), 400, "needs a user"),
        (json!({"type": "alter_quota", "user": "u", "set": {"producer_byte_rate": "fast"}}), 400, "not a number"),
        (json!({"type": "alter_configs", "resource_type": "broker", "name": "x", "delete": ["a"]}), 400, "broker ID"),
        (configs(json!({}), json!([])), 400, "nothing to set or delete"),
        (configs(json!({"retention.ms": "1"}), json!(["retention.ms"])), 400, "both set and delete"),
        (configs(json!({"retention.ms": "soon"}), json!([])), 400, "retention.ms"),
        (configs(json!({"cleanup.policy+": "compact"}), json!([])), 400, "invalid name"),
        (reset(json!({"partitions": [0]})), 400, "only together with a topic"),
        (reset(json!({"topic": "orders", "partitions": []})), 400, "is empty"),
        (reset(json!({"to": "offset"})), 400, "needs a value"),
        (reset(json!({"to": "shift", "value": "1.5"})), 400, "not a whole number"),
    ] {
        let message = setup.console.refusal(&action, status);
        // A browser has no flags, but a complete command in backticks helps there too.
        let has_flag = message.split('`').step_by(2).any(|prose| prose.contains(" --"));
        assert!(message.contains(reason) && !has_flag, "{message}");
    }
    assert!(!setup.tool("topics list -o name").contains("missing"));
}

#[test]
fn a_profile_blocks_what_it_forbids() {
    let setup = Setup::start(&[]).with_orders();
    let delete = json!({"type": "delete_topic", "topic": "orders"});
    let produce = json!({"type": "produce", "topic": "orders", "value": "v"});
    let reset = json!({"type": "reset_offsets", "group": "h", "topic": "orders", "to": "latest"});
    let trim = json!({"type": "delete_records", "topic": "orders", "all": true});
    let offsets = json!({"type": "delete_offsets", "group": "h", "topic": "orders"});
    let user = json!({"type": "set_password", "user": "u", "mechanism": "SCRAM-SHA-512", "password": "p"});
    setup.tool("groups reset-offsets h --topic orders --to-earliest --create --execute");
    for (line, actions, reason) in [
        ("logbus.protect=ord*", [&delete, &reset, &trim, &offsets], "is protected by ord*"),
        ("logbus.read.only=true", [&delete, &produce, &trim, &user], "read-only"),
    ] {
        let file = setup.daemon.directory().join("client.properties");
        std::fs::write(&file, line).unwrap();
        let daemon = AdminDaemon::start(&[
            "--name",
            "prod",
            "-b",
            &setup.broker.bootstrap(),
            "--command-config",
            file.to_str().unwrap(),
        ]);
        for action in actions {
            let preview = Console::new(daemon.authority(), "prod").preview(action);
            assert_eq!(preview["token"], json!(null));
            assert_says(&preview, "warnings", reason);
        }
    }
}
