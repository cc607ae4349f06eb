//! The temporary directory of the demo, and the commands that run in it. They see none of the user's profiles or
//! variables, and leave no file outside it.

use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::symlink;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::{Pid, kill_process, kill_process_group};
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use super::cleanup::{self, Lease};
use crate::error::{CliError, Exit};
use logbus_cli_common::terminal;
use logbus_machine::local_cluster::{Signal, nodes};
use logbus_model::TimestampMs;

/// The default directory of `logbus cluster`.
pub(super) const CLUSTER_DIR: &str = "logbus-cluster";
/// The directory with a link to this binary, which may have another name and may not be on the `PATH`.
const BIN_DIR: &str = "bin";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The reason why the demo ends early.
pub(super) enum Stop {
    Signal,
    /// The reader of the output has left, as `head` does.
    OutputClosed,
    Error(CliError),
}

impl<E: Into<CliError>> From<E> for Stop {
    fn from(error: E) -> Stop {
        Stop::Error(error.into())
    }
}

/// What happens to the output of a command.
#[derive(Clone, Copy)]
pub(super) enum Echo {
    /// The command and all its output go to stdout.
    Shown,
    /// The output is shown only if the command fails.
    Hidden,
}

pub(super) struct Sandbox {
    dir: PathBuf,
    binary: PathBuf,
    runtime: Handle,
    has_signal: Arc<AtomicBool>,
    /// Empty until the cluster has started.
    bootstrap: Vec<String>,
    /// Present until the sandbox is removed.
    lease: Option<Lease>,
    watchdog: Option<Child>,
}

impl Sandbox {
    pub(super) fn create(runtime: &Runtime) -> Result<Sandbox, CliError> {
        // From here on, a signal no longer ends the process before it has cleaned up.
        let has_signal = watch_signals(runtime)?;
        let binary = logbus_platform::process::executable()
            .map_err(|e| CliError::failed(format!("cannot find the logbus executable: {e}")))?;

        let name = format!("logbus-demo-{}-{}", std::process::id(), TimestampMs::now().0);
        let dir = std::path::absolute(std::env::temp_dir().join(name))?;
        fs::create_dir(&dir).map_err(|e| CliError::file("create", &dir, &e))?;

        let lease = Some(Lease::create(&dir)?);
        let runtime = runtime.handle().clone();
        let mut sandbox = Sandbox { dir, binary, runtime, has_signal, bootstrap: Vec::new(), lease, watchdog: None };
        sandbox.watchdog = Some(sandbox.start_watchdog()?);

        let bin = sandbox.dir.join(BIN_DIR);
        let linked = fs::create_dir(&bin).and_then(|()| symlink(&sandbox.binary, bin.join("logbus")));
        linked.map_err(|e| CliError::file("create", &bin, &e))?;
        Ok(sandbox)
    }

    /// Starts the process that removes the sandbox if this one is killed.
    fn start_watchdog(&self) -> io::Result<Child> {
        let mut command = self.command(&self.binary);
        command.args(["demo", "--watchdog"]).arg(&self.dir);
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());

        // In its own process group, it gets no signal from the terminal, and none that is meant for the demo's group.
        command.process_group(0).spawn()
    }

    pub(super) const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Starts the nodes, three by default, with these configs as `KEY=VALUE`. All later commands use them.
    pub(super) fn start_cluster(&mut self, count: Option<u16>, configs: &[&str], echo: Echo) -> Result<(), Stop> {
        let mut line = "logbus cluster start".to_owned();
        line.extend(count.map(|count| format!(" --nodes {count}")));
        for config in configs {
            line.push_str(" --override ");
            line.push_str(config);
        }

        // If it were interrupted, it could leave a node without its pid file.
        self.run_with(&line, echo, |child| Ok(child.wait()?))?;
        self.check_signal()?;

        let nodes = nodes(&self.dir.join(CLUSTER_DIR))?;
        self.bootstrap = nodes.into_iter().filter_map(|node| node.kafka).collect();
        Ok(())
    }

    pub(super) fn bootstrap(&self) -> &[String] {
        &self.bootstrap
    }

    /// Runs a line of shell, which must succeed.
    pub(super) fn run(&self, line: &str, echo: Echo) -> Result<(), Stop> {
        self.run_with(line, echo, |child| self.wait_for(child, |pid| kill_process_group(pid, Signal::KILL)))
    }

    fn run_with(
        &self,
        line: &str,
        echo: Echo,
        wait: impl FnOnce(&mut Child) -> Result<ExitStatus, Stop>,
    ) -> Result<(), Stop> {
        if matches!(echo, Echo::Shown) {
            print(&format!("$ {line}\n"))?;
        }

        let path = self.dir.join("output");
        let file = fs::File::create(&path).map_err(|e| CliError::file("create", &path, &e))?;
        let mut command = self.command(Path::new("/bin/sh"));
        if let Some(lease) = &self.lease {
            lease.share_with(&mut command)?;
        }
        // Its own process group keeps Ctrl-C from it, and lets one signal end a whole pipeline.
        command.args(["-c", line]).stdout(file.try_clone()?).stderr(file).process_group(0);
        let status = wait(&mut command.spawn()?)?;

        let output = fs::read(&path).map_err(|e| CliError::file("read", &path, &e))?;
        let output = String::from_utf8_lossy(&output);

        // A diagnosis is meant to find the demo's incident.
        if !status.success() && status.code() != Some(Exit::ConditionFails as i32) {
            let error = CliError::failed(format!("`{line}` failed in the demo ({status})"));
            return Err(error.with_details(output.lines().map(str::to_owned).collect()).into());
        }
        if matches!(echo, Echo::Shown) {
            print(&output)?;
        }
        Ok(())
    }

    /// Runs logbus on this terminal, until the user quits it.
    pub(super) fn run_on_terminal(&self, args: &[String]) -> Result<(), Stop> {
        let mut child = self.command(&self.binary).args(args).spawn()?;
        // It restores the terminal on SIGTERM.
        let status = self.wait_for(&mut child, |pid| kill_process(pid, Signal::TERM))?;

        self.check_signal()?;
        if !status.success() {
            return Err(CliError::failed(format!("the dashboard of the demo failed ({status})")).into());
        }
        Ok(())
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(&self.dir);
        for (name, _) in std::env::vars_os() {
            if ["LOGBUS_", "KAFKA_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix)) {
                command.env_remove(name);
            }
        }
        for name in ["XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_CACHE_HOME"] {
            command.env(name, &self.dir);
        }

        let mut path = self.dir.join(BIN_DIR).into_os_string();
        path.push(":/usr/bin:/bin:");
        path.push(std::env::var_os("PATH").unwrap_or_default());
        command.env("PATH", path);
        if !self.bootstrap.is_empty() {
            command.env("LOGBUS_BOOTSTRAP_SERVER", self.bootstrap.join(","));
        }
        command
    }

    /// Waits for a child. After a signal, it ends the child with `end`.
    fn wait_for(&self, child: &mut Child, end: fn(Pid) -> rustix::io::Result<()>) -> Result<ExitStatus, Stop> {
        loop {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            if let Err(signal) = self.pause() {
                // It may have exited just now.
                let _ = end(Pid::from_child(child));
                child.wait()?;
                return Err(signal);
            }
        }
    }

    /// Sleeps briefly between two polls.
    pub(super) fn pause(&self) -> Result<(), Stop> {
        std::thread::sleep(POLL_INTERVAL);
        self.check_signal()
    }

    fn check_signal(&self) -> Result<(), Stop> {
        if self.has_signal.load(Ordering::Acquire) { Err(Stop::Signal) } else { Ok(()) }
    }

    /// Kills the nodes, and deletes the directory.
    pub(super) fn remove(&mut self) -> Result<(), CliError> {
        self.lease = None;
        if let Some(mut watchdog) = self.watchdog.take() {
            watchdog.wait()?;
        }

        // Usually nothing is left by now. If the watchdog has failed, this reports why.
        cleanup::remove_when_unused(&self.dir)
    }
}

impl Drop for Sandbox {
    /// Covers a panic or a failed creation. Otherwise the caller has removed it, and has reported any error.
    fn drop(&mut self) {
        let _ = self.remove();
    }
}

/// Writes to stdout. Unlike the output of other commands, this does not exit on a closed pipe, which would leave the
/// brokers running.
pub(super) fn print(text: &str) -> Result<(), Stop> {
    let mut out = io::stdout().lock();
    match out.write_all(terminal::for_out(text).as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Err(Stop::OutputClosed),
        written => Ok(written?),
    }
}

/// Returns a flag that is set by any signal that would end the process.
fn watch_signals(runtime: &Runtime) -> io::Result<Arc<AtomicBool>> {
    let _entered = runtime.enter();
    let has_signal = Arc::new(AtomicBool::new(false));
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()] {
        let mut signals = signal(kind)?;
        let has_signal = Arc::clone(&has_signal);
        logbus_tasks::spawn(async move {
            signals.recv().await;
            has_signal.store(true, Ordering::Release);
        });
    }
    Ok(has_signal)
}
