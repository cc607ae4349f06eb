//! Finds the current user's brokers on this machine, reads their startup options and sends them signals.
//!
//! Brokers are discovered in the process table, so they need no pid file.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use rustix::process::{Pid, Signal, kill_process};

use logbus_model::{Properties, SortRows as _};
use logbus_platform::{Program, process};

/// The file name of the executable.
const PROGRAM: &str = "logbus";
/// The subcommand that runs a broker.
const COMMAND: &str = "broker";

/// A broker running on this machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalBroker {
    /// The process ID.
    pub pid: i32,
    /// The configs that identify it.
    pub role: Result<Role, UnreadableConfig>,
}

/// The node ID and roles of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// The raw value of `node.id`.
    pub node_id: String,
    /// The raw value of `process.roles`.
    pub process_roles: String,
}

/// The config file that a broker was started with cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot read {0}")]
pub struct UnreadableConfig(pub PathBuf);

/// Returns the current user's brokers, sorted by process ID.
pub fn find_running() -> io::Result<Vec<LocalBroker>> {
    process::programs(PROGRAM).map(brokers)
}

fn brokers(programs: Vec<Program>) -> Vec<LocalBroker> {
    let broker = |program: &Program| {
        Some(LocalBroker { pid: program.pid, role: role(broker_options(program)?, program.directory.as_deref()) })
    };
    let mut found: Vec<LocalBroker> = programs.iter().filter_map(broker).collect();
    found.sort_rows_by_key(|broker| broker.pid);
    found
}

/// Returns the options after the subcommand, or `None` if the program runs another one.
fn broker_options(program: &Program) -> Option<&[String]> {
    program.args.get(1).filter(|word| *word == COMMAND).map(|_| &program.args[2..])
}

/// Reads the node ID and roles from a broker's options, which override its config file.
fn role(options: &[String], directory: Option<&Path>) -> Result<Role, UnreadableConfig> {
    let mut settings = Properties::new();
    let mut overrides = Vec::new();
    let mut node_id = None;
    let mut words = options.iter();
    while let Some(word) = words.next() {
        let (name, inline) = word.split_once('=').map_or((word.as_str(), None), |(name, value)| (name, Some(value)));
        if !matches!(name, "--config" | "--override" | "--node-id") {
            continue;
        }
        let Some(value) = inline.or_else(|| words.next().map(String::as_str)) else { continue };
        match name {
            "--config" => {
                let unreadable = || UnreadableConfig(PathBuf::from(value));
                let bytes = fs::read(directory.ok_or_else(unreadable)?.join(value)).map_err(|_| unreadable())?;
                settings = Properties::read_of_node(&bytes).map_err(|_| unreadable())?;
            }
            "--node-id" => node_id = Some(value.to_owned()),
            _ => overrides.extend(value.split_once('=')),
        }
    }
    if let Some(id) = node_id {
        settings.set("node.id", &id);
    }
    for (key, value) in overrides {
        settings.set(key.trim(), value.trim());
    }
    let text = |keys: &[&str], fallback: &str| {
        keys.iter().find_map(|key| settings.get(key)).unwrap_or(fallback).trim().to_owned()
    };
    Ok(Role {
        node_id: text(&["node.id", "broker.id"], "1"),
        process_roles: text(&["process.roles"], "broker,controller"),
    })
}

/// Parses a signal name or number, such as `TERM`, `SIGTERM` or `15`.
pub fn signal(name: &str) -> Option<Signal> {
    let upper = name.to_ascii_uppercase();
    let name = upper.strip_prefix("SIG").unwrap_or(&upper);
    let known = [
        ("HUP", Signal::HUP),
        ("INT", Signal::INT),
        ("QUIT", Signal::QUIT),
        ("ABRT", Signal::ABORT),
        ("KILL", Signal::KILL),
        ("USR1", Signal::USR1),
        ("USR2", Signal::USR2),
        ("TERM", Signal::TERM),
        ("CONT", Signal::CONT),
        ("STOP", Signal::STOP),
        ("TSTP", Signal::TSTP),
    ];
    // The numbers differ between operating systems.
    let found = known.into_iter().find(|(word, signal)| *word == name || signal.as_raw().to_string() == name);
    found.map(|(_, signal)| signal)
}

/// Sends a signal to a broker, unless its process ID now belongs to another program.
pub fn send_to_running(broker: &LocalBroker, signal: Signal) -> io::Result<()> {
    send_if_broker(process::program(PROGRAM, broker.pid), signal)
}

fn send_if_broker(program: Option<Program>, signal: Signal) -> io::Result<()> {
    let broker = program.filter(|program| broker_options(program).is_some());
    let pid = broker.and_then(|broker| Pid::from_raw(broker.pid)).ok_or(rustix::io::Errno::SRCH)?;
    Ok(kill_process(pid, signal)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a process to a fake `/proc` tree.
    fn process(proc: &Path, pid: i32, program: &str, words: &[&str]) {
        let at = proc.join(pid.to_string());
        fs::create_dir_all(&at).unwrap();
        std::os::unix::fs::symlink(program, at.join("exe")).unwrap();
        std::os::unix::fs::symlink(proc, at.join("cwd")).unwrap();
        fs::write(at.join("cmdline"), words.iter().map(|word| format!("{word}\0")).collect::<String>()).unwrap();
    }

    #[test]
    fn finds_brokers_and_their_roles_among_other_processes() {
        let directory = tempfile::tempdir().unwrap();
        let proc = directory.path();
        fs::write(proc.join("a.properties"), "node.id = 7\nprocess.roles=broker\n").unwrap();
        process(proc, 12, "/usr/bin/logbus", &["logbus", "broker", "--config", "a.properties"]);
        process(proc, 9, "/opt/logbus (deleted)", &["x", "broker", "--config=a.properties", "--override", "node.id=8"]);
        process(proc, 30, "/usr/bin/logbus", &["logbus", "broker", "--node-id", "3"]);
        process(proc, 31, "/usr/bin/logbus", &["logbus", "broker", "--config", "gone.properties"]);
        process(proc, 40, "/usr/bin/logbus", &["logbus", "kafka-configs", "--entity-type", "broker"]);
        process(proc, 41, "/usr/bin/java", &["java", "broker"]);
        fs::create_dir(proc.join("self")).unwrap();
        let found = brokers(logbus_platform::procfs::programs(proc, PROGRAM).unwrap());
        let role = |id: &str, roles: &str| Ok(Role { node_id: id.to_owned(), process_roles: roles.to_owned() });
        let expected = [
            (9, role("8", "broker")),
            (12, role("7", "broker")),
            (30, role("3", "broker,controller")),
            (31, Err(UnreadableConfig("gone.properties".into()))),
        ];
        assert_eq!(found, expected.map(|(pid, role)| LocalBroker { pid, role }));
    }

    #[test]
    fn does_not_signal_a_process_that_is_no_longer_a_broker() {
        let directory = tempfile::tempdir().unwrap();
        let broker = LocalBroker { pid: 5, role: Err(UnreadableConfig(PathBuf::new())) };
        let error = send_if_broker(
            logbus_platform::procfs::program(directory.path(), PROGRAM, broker.pid),
            rustix::process::Signal::TERM,
        )
        .unwrap_err();
        assert_eq!(error.raw_os_error(), Some(rustix::io::Errno::SRCH.raw_os_error()));
    }

    #[test]
    fn signals_have_names_and_numbers() {
        for name in ["TERM", "SIGTERM", "term", "15"] {
            assert_eq!(signal(name), Some(rustix::process::Signal::TERM), "{name}");
        }
        assert_eq!(signal("NONSENSE"), None);
    }
}
