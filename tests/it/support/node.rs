//! A `logbus broker` process with a config file that a test can change between restarts.

use std::fs;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::{Arc, Mutex};

use crate::support::harness::{collect, command_result, logbus, signal_term, wait_for_exit, wait_until};

/// Cluster ID used to format every node.
pub const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// A running node. Dropping it kills the process.
pub struct Node {
    home: tempfile::TempDir,
    child: Option<Child>,
    log: Arc<Mutex<String>>,
}

impl Node {
    /// Formats a directory for this config and starts the node.
    pub fn start(settings: &str) -> Node {
        Node::formatted(settings, &[])
    }

    /// Like [`Node::start`], with extra arguments for the format command.
    pub fn formatted(settings: &str, format_args: &[&str]) -> Node {
        let mut node = Node { home: tempfile::tempdir().unwrap(), child: None, log: Arc::default() };
        node.set_config(settings);
        let is_controller = settings.contains("process.roles=broker,controller\n");
        let is_alone = is_controller && format_args.is_empty() && !settings.contains("controller.quorum.voters");
        let mut format = logbus(["kafka-storage", "format", "--cluster-id", CLUSTER, "--config"]);
        format.arg(node.config()).args(is_alone.then_some("--standalone")).args(format_args);
        let outcome = command_result(format.output().unwrap());
        assert_eq!(outcome.code, 0, "{outcome:?}");
        node.restart();
        node
    }

    /// Returns the path of `server.properties`.
    pub fn config(&self) -> PathBuf {
        self.home.path().join("server.properties")
    }

    /// Returns a path in the node's own directory. `data` is the default log directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().unwrap().id()
    }

    /// Returns what the status socket reports, or nothing if it is not open.
    pub fn status(&self) -> String {
        let line = std::os::unix::net::UnixStream::connect(self.path("status")).and_then(std::io::read_to_string);
        line.unwrap_or_default().trim().to_owned()
    }

    /// Waits until the status socket reports `status`.
    pub fn wait_for_status(&self, status: &str) {
        assert!(wait_until(|| self.status() == status), "the status is `{}`, not `{status}`", self.status());
    }

    /// Waits until the node exits with 1 and logs `reason`.
    pub fn wait_for_failure(&mut self, reason: &str) {
        self.wait_for_log(reason);
        assert_eq!(wait_for_exit(self.child.as_mut().unwrap()).and_then(|status| status.code()), Some(1));
        self.child = None;
    }

    /// Replaces the config for the next start. `@HOME` stands for the node's own directory.
    pub fn set_config(&self, settings: &str) {
        let data = self.home.path().join("data");
        let text = format!("log.dirs={}\nlogbus.admin.listener=\n{settings}\n", data.display());
        fs::write(self.config(), text.replace("@HOME", self.home.path().to_str().unwrap())).unwrap();
    }

    /// Starts the node after a stop, without waiting for it to become ready.
    pub fn restart(&mut self) {
        let mut command = logbus(["broker", "--config"]);
        command.arg(self.config()).env("LOGBUS_LOG", "info,openraft=error");
        command.arg("--status-socket").arg(self.path("status"));
        let mut child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        self.log = collect(child.stderr.take().unwrap());
        self.child = Some(child);
    }

    /// Performs a controlled shutdown.
    pub fn stop(&mut self) {
        let mut child = self.child.take().unwrap();
        signal_term(child.id());
        assert!(wait_for_exit(&mut child).is_some_and(|status| status.success()), "{}", self.log());
    }

    /// Sends SIGKILL. Use this for a node that is not ready and would wait for the other nodes.
    pub fn kill(&mut self) {
        let mut child = self.child.take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Returns the log since the last start.
    pub fn log(&self) -> String {
        self.log.lock().unwrap().clone()
    }

    /// Waits until the log contains `text`.
    pub fn wait_for_log(&self, text: &str) {
        assert!(wait_until(|| self.log().contains(text)), "the log does not contain `{text}`:\n{}", self.log());
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.child.is_some() {
            self.kill();
        }
        if std::thread::panicking() {
            eprintln!("--- log of a node\n{}---", self.log());
        }
    }
}
