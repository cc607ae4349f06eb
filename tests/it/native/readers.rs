//! Where readers start and stop, and how they follow a topic that changes under them.

mod positions;
mod stops;
mod truncation;

use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::admin::records::get_records;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::{CommandResult, KillOnDrop, collect, logbus, run_with_stdin, wait_until};

/// Builds a command. `@B` stands for the bootstrap server.
fn command(bootstrap: &str, line: &str) -> Command {
    let mut command = logbus(line.replace("@B", bootstrap).split(' '));
    command.env("LOGBUS_BOOTSTRAP_SERVER", bootstrap);
    command
}

/// Runs a command that must succeed.
#[track_caller]
fn run(bootstrap: &str, line: &str, input: &str) -> CommandResult {
    let ran = run_with_stdin(&mut command(bootstrap, line), input);
    assert_eq!(ran.code, 0, "{line}\n{}{}", ran.out, ran.err);
    ran
}

/// Runs a command that must exit with this code.
#[track_caller]
fn exits(code: i32, bootstrap: &str, line: &str) -> CommandResult {
    let ran = run_with_stdin(&mut command(bootstrap, line), "");
    assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
    ran
}

/// Reads a page of the console's record browser.
fn page(daemon: &AdminDaemon, topic: &str, query: &str) -> Value {
    let response = get_records(daemon, topic, query);
    assert_eq!(response.status, 200, "{}", response.body);
    response.json()
}

/// Returns the values of a page, one on each line.
fn lines_of(page: &Value) -> String {
    let records = page["records"].as_array().unwrap();
    records.iter().map(|record| format!("{}\n", record["value"]["data"].as_str().unwrap())).collect()
}

/// A reader that runs until it is dropped.
struct Reader {
    name: String,
    child: KillOnDrop,
    out: Arc<Mutex<String>>,
    err: Arc<Mutex<String>>,
}

impl Reader {
    fn start(bootstrap: &str, line: &str) -> Reader {
        Reader::spawn(line, &mut command(bootstrap, line))
    }

    fn spawn(name: &str, command: &mut Command) -> Reader {
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let out = collect(child.stdout.take().unwrap());
        let err = collect(child.stderr.take().unwrap());
        Reader { name: name.to_owned(), child: KillOnDrop(child), out, err }
    }

    fn out(&self) -> String {
        self.out.lock().unwrap().clone()
    }

    fn err(&self) -> String {
        self.err.lock().unwrap().clone()
    }

    /// Waits for the last of these lines, and checks that the reader has printed exactly them.
    #[track_caller]
    fn expect_output(&self, lines: &str) {
        let last = lines.lines().last().unwrap();
        wait_until(|| self.out().ends_with(&format!("{last}\n")));
        assert_eq!(self.out(), lines, "{}\n{}", self.name, self.err());
    }

    #[track_caller]
    fn expect_message(&self, text: &str) {
        assert!(wait_until(|| self.err().contains(text)), "{}\n{}", self.name, self.err());
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }
}
