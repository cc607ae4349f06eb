//! A node's process: starts it detached, finds it by its pid file, and verifies its identity before signalling it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub use rustix::process::Signal;

use super::error::{IoContext as _, LocalError};
use super::layout::Node;
use logbus_platform::{ProcessState, process};

/// The polling interval while waiting for a process.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Number of log lines to show when a process fails to start or stop.
const LOG_LINES: usize = 8;
/// Number of bytes to read from the end of the log for those lines.
const LOG_BYTES: u64 = 8192;
/// The prefix of the broker's ready line.
const READY: &str = "logbus ready: ";
/// The action in an error about the process table.
const INSPECT: &str = "inspect the process of";

/// A node's running process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Process {
    /// The process ID.
    pub pid: u32,
    /// Whether it is stopped by SIGSTOP.
    pub is_paused: bool,
    /// Its start time, on the clock that the pid file names.
    start: u64,
}

impl Process {
    /// Returns how long the process has been running.
    pub(crate) fn age(&self) -> Option<Duration> {
        process::age(self.start)
    }
}

/// A newly started process.
#[derive(Debug)]
pub struct Started {
    node: Node,
    child: Child,
}

/// Starts a node from `binary` in its own process group, so that it outlives the command and Ctrl-C in the terminal
/// does not reach it.
pub fn spawn(node: &Node, binary: &Path) -> Result<Started, LocalError> {
    // The config of an older cluster may be world-readable. The node itself reports any data that stays open.
    let _ = logbus_platform::permissions::close_directory(&node.dir, &|_, _| true);

    let log_path = node.log();
    let log = OpenOptions::new().create(true).append(true).open(&log_path).at("open", &log_path)?;
    let ready_path = node.ready_path();
    let ready = File::create(&ready_path).at("create", &ready_path)?;

    let mut command = Command::new(binary);
    command.arg("broker").arg("--config").arg(node.properties());
    command.stdin(Stdio::null()).stdout(ready).stderr(log).process_group(0);
    let mut child = command.spawn().at("start", binary)?;

    if let Err(error) = write_pid_file(node, child.id()) {
        // Without a pid file no later command could find the process, so kill it.
        let _ = child.kill();
        let _ = child.wait();
        return Err(error);
    }
    Ok(Started { node: node.clone(), child })
}

/// The contents of a pid file. The start time distinguishes the process from a later one with the same PID.
struct PidFile<'a> {
    pid: u32,
    start: u64,
    /// The clock of the start time.
    clock: &'a str,
}

impl PidFile<'_> {
    fn parse(text: &str) -> Option<PidFile<'_>> {
        let mut fields = text.split_whitespace();
        let pid = fields.next()?.parse().ok()?;
        let start = fields.next()?.parse().ok()?;
        let clock = fields.next()?;
        Some(PidFile { pid, start, clock })
    }
}

fn write_pid_file(node: &Node, pid: u32) -> Result<(), LocalError> {
    // If it has already exited, the caller that waits for it reports that.
    let Some(ProcessState { start, .. }) = state(node, pid)? else { return Ok(()) };

    let path = node.pid_path();
    fs::write(&path, format!("{pid} {start} {}\n", start_clock(node)?)).at("write", &path)
}

fn start_clock(node: &Node) -> Result<String, LocalError> {
    process::start_clock().at(INSPECT, &node.dir)
}

fn state(node: &Node, pid: u32) -> Result<Option<ProcessState>, LocalError> {
    process::state(pid).at(INSPECT, &node.dir)
}

/// Returns the node's process if it is running. A later process that reuses the PID does not match.
///
/// # Errors
/// [`LocalError::File`] if the pid file or the process table cannot be read.
pub fn process_of(node: &Node) -> Result<Option<Process>, LocalError> {
    let path = node.pid_path();
    let text = match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other.at("read", &path)?,
    };

    let Some(PidFile { pid, start, clock }) = PidFile::parse(&text) else { return Ok(None) };
    if clock != start_clock(node)? {
        return Ok(None);
    }

    match state(node, pid)? {
        Some(running) if running.start == start => Ok(Some(Process { pid, is_paused: running.is_paused, start })),
        _ => Ok(None),
    }
}

/// Sends a signal to a node's process. Does nothing if the process has exited.
pub fn send(node: &Node, process: &Process, signal: Signal) -> Result<(), LocalError> {
    let failed = |source| LocalError::Signal { id: node.id, pid: process.pid, source };
    process::signal(process.pid, process.start, signal).map_err(failed)
}

/// Waits until a node's process has exited.
pub fn wait_for_end(node: &Node, process: &Process, deadline: Instant, timeout: Duration) -> Result<(), LocalError> {
    while state(node, process.pid)?.is_some_and(|found| found.start == process.start) {
        if Instant::now() >= deadline {
            return Err(timeout_error(node, "did not exit", timeout));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}

/// Waits until all processes have printed their ready line.
///
/// # Errors
/// [`LocalError::Ended`] if one exits first, or [`LocalError::Late`] on timeout.
pub fn wait_until_ready(started: &mut [Started], timeout: Duration) -> Result<(), LocalError> {
    let deadline = Instant::now() + timeout;
    loop {
        let mut waiting = None;
        for process in &mut *started {
            if process.is_ready()? {
                continue;
            }
            if let Some(status) = process.child.try_wait().at("wait for", &process.node.dir)? {
                let log = tail_of_log(&process.node);
                return Err(LocalError::Ended { id: process.node.id, status: status.to_string(), log });
            }
            waiting = Some(process.node.clone());
        }

        match waiting {
            None => return Ok(()),
            Some(node) if Instant::now() >= deadline => return Err(timeout_error(&node, "was not ready", timeout)),
            Some(_) => std::thread::sleep(POLL_INTERVAL),
        }
    }
}

impl Started {
    fn is_ready(&self) -> Result<bool, LocalError> {
        let path = self.node.ready_path();
        Ok(fs::read_to_string(&path).at("read", &path)?.starts_with(READY))
    }
}

fn timeout_error(node: &Node, what: &'static str, timeout: Duration) -> LocalError {
    LocalError::Late { id: node.id, what, seconds: timeout.as_secs(), log: tail_of_log(node) }
}

/// Returns the last lines of a node's log, or no lines if it cannot be read.
pub(crate) fn tail_of_log(node: &Node) -> Vec<String> {
    let read = || -> io::Result<String> {
        let mut file = File::open(node.log())?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(LOG_BYTES)))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes)?;
        Ok(String::from_utf8_lossy(&bytes).into_owned())
    };

    let text = read().unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines.iter().skip(lines.len().saturating_sub(LOG_LINES)).map(|line| (*line).to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local_cluster::{Plan, create};

    fn a_node(dir: &Path) -> Node {
        create(dir, &Plan::of(1)).unwrap().remove(0)
    }

    #[test]
    fn a_reused_pid_is_neither_found_nor_signalled() {
        let tmp = tempfile::tempdir().unwrap();
        let node = a_node(tmp.path());
        assert_eq!(process_of(&node).unwrap(), None);
        let mut child = Command::new("sleep").arg("600").spawn().unwrap();
        write_pid_file(&node, child.id()).unwrap();
        let found = process_of(&node).unwrap().unwrap();
        assert_eq!((found.pid, found.is_paused), (child.id(), false));

        // The same PID with another start time, as after PID reuse.
        let other = Process { start: found.start + 1, ..found.clone() };
        send(&node, &other, Signal::KILL).unwrap();
        assert!(process_of(&node).unwrap().is_some(), "the signal was meant for another process");
        send(&node, &found, Signal::KILL).unwrap();
        wait_for_end(&node, &found, Instant::now() + Duration::from_secs(10), Duration::from_secs(10)).unwrap();
        assert_eq!(process_of(&node).unwrap(), None, "a zombie does not count as running");
        child.wait().unwrap();
        send(&node, &found, Signal::KILL).unwrap();

        fs::write(node.pid_path(), "1 1 another-boot\n").unwrap();
        assert_eq!(process_of(&node).unwrap(), None);
        fs::write(node.pid_path(), "").unwrap();
        assert_eq!(process_of(&node).unwrap(), None);
    }

    #[test]
    fn an_early_exit_is_reported_with_the_log() {
        let tmp = tempfile::tempdir().unwrap();
        let node = a_node(tmp.path());
        fs::write(node.log(), (0..20).map(|n| format!("line {n}\n")).collect::<String>()).unwrap();
        let mut started = [spawn(&node, Path::new("/bin/false")).unwrap()];
        match wait_until_ready(&mut started, Duration::from_secs(10)) {
            Err(LocalError::Ended { id: 1, log, .. }) => {
                assert_eq!(log.first().map(String::as_str), Some("line 12"));
            }
            other => panic!("{other:?}"),
        }
    }
}
