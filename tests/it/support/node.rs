//! A `logbus broker` process, and the builder that configures, formats and starts it.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex, mpsc};

use tempfile::TempDir;

use crate::support::harness::{
    CommandResult, KillOnDrop, collect, command_result, free_address, has_live_broker, logbus, signal_term,
    test_timeout, wait_for_exit, wait_for_output, wait_until,
};

/// The cluster ID of a node, unless its builder sets another.
pub const CLUSTER: &str = "MkU3OEVBNTcwNTJENDM2Qg";

/// Describes a node with a config file. Its log directory is `@HOME/data` and it has no admin daemon, unless its
/// properties say otherwise. `@HOME` stands for the node's own directory.
#[derive(Default)]
pub struct NodeBuilder {
    id: Option<usize>,
    /// The listeners of the broker role, if the node has that role.
    listeners: Option<String>,
    /// The address of the `CONTROLLER` listener, if the node has that role.
    controller: Option<String>,
    properties: String,
    cluster_id: Option<&'static str>,
    format_args: Vec<String>,
    env: Vec<(String, String)>,
}

impl NodeBuilder {
    /// Describes a node whose config has its ID, roles, listeners and quorum.
    pub fn from_config(config: &str) -> NodeBuilder {
        NodeBuilder::default().properties(config)
    }

    /// Describes a broker with a plaintext listener on a free port.
    pub fn broker(id: usize) -> NodeBuilder {
        NodeBuilder { id: Some(id), listeners: Some(format!("PLAINTEXT://{}", free_address())), ..Default::default() }
    }

    /// Describes a controller on a free port.
    pub fn controller(id: usize) -> NodeBuilder {
        NodeBuilder { id: Some(id), controller: Some(free_address()), ..Default::default() }
    }

    /// Describes a node with both roles.
    pub fn combined(id: usize) -> NodeBuilder {
        NodeBuilder { controller: Some(free_address()), ..NodeBuilder::broker(id) }
    }

    /// Describes node 1 with both roles, as the only voter of a dynamic quorum.
    pub fn standalone() -> NodeBuilder {
        let node = NodeBuilder::combined(1);
        let quorum = format!("controller.quorum.bootstrap.servers={}", node.controller.as_ref().unwrap());
        node.properties(&quorum)
    }

    /// Replaces the listeners of the broker role.
    pub fn listeners(mut self, listeners: &str) -> NodeBuilder {
        self.listeners = Some(listeners.to_owned());
        self
    }

    /// Adds lines to `server.properties`. The last value of a key wins.
    pub fn properties(mut self, lines: &str) -> NodeBuilder {
        self.properties += &format!("{lines}\n");
        self
    }

    /// Sets the cluster ID with which the node is formatted.
    pub fn cluster_id(mut self, id: &'static str) -> NodeBuilder {
        self.cluster_id = Some(id);
        self
    }

    /// Sets extra arguments for the format command. Without any, a combined node that has no static quorum is formatted
    /// with `--standalone`.
    pub fn format_args(mut self, args: &[&str]) -> NodeBuilder {
        self.format_args = args.iter().map(|&arg| arg.to_owned()).collect();
        self
    }

    /// Adds environment variables for the broker process.
    pub fn env(mut self, variables: &[(&str, &str)]) -> NodeBuilder {
        self.env.extend(variables.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())));
        self
    }

    /// Returns the `host:port` of the first listener of a broker.
    pub fn broker_address(&self) -> Option<&str> {
        let first = self.listeners.as_ref()?.split(',').next()?;
        Some(first.split_once("://")?.1)
    }

    /// Returns the ID and the `host:port` of a controller.
    pub fn voter(&self) -> Option<(usize, &str)> {
        self.id.zip(self.controller.as_deref())
    }

    /// Returns the node's config, without the defaults for the log directory and the admin daemon.
    pub fn config(&self) -> String {
        let Some(id) = self.id else { return self.properties.clone() };
        let (roles, listeners) = match (&self.listeners, &self.controller) {
            (Some(listeners), Some(address)) => ("broker,controller", format!("{listeners},CONTROLLER://{address}")),
            (Some(listeners), None) => ("broker", listeners.clone()),
            (None, Some(address)) => ("controller", format!("CONTROLLER://{address}")),
            (None, None) => unreachable!("a node with an ID has a role"),
        };
        format!(
            "process.roles={roles}\nnode.id={id}\ncontroller.listener.names=CONTROLLER\nlisteners={listeners}\n{}",
            self.properties
        )
    }

    /// Writes the config and formats the log directories. [`Node::restart`] then starts the node.
    pub fn format(self) -> Node {
        let mut node = Node::new(tempfile::tempdir().unwrap(), logbus(["broker"]));
        let (file, socket) = (node.config(), node.path("status"));
        node.command.arg("--config").arg(file).arg("--status-socket").arg(socket);
        node.command.env("LOGBUS_LOG", "info,openraft=error").envs(self.env.iter().cloned());
        node.cluster_id = self.cluster_id.unwrap_or(CLUSTER);

        let config = self.config();
        node.set_config(&config);

        let mut args: Vec<&str> = self.format_args.iter().map(String::as_str).collect();
        let is_combined = config.contains("process.roles=broker,controller\n");
        if args.is_empty() && is_combined && !config.contains("controller.quorum.voters") {
            args.push("--standalone");
        }
        node.format(&args);
        node
    }

    /// Formats and starts the node, without waiting for it to become ready.
    pub fn start(self) -> Node {
        let mut node = self.format();
        node.restart();
        node
    }
}

/// A node with a directory of its own. Dropping it kills the process and removes the directory. If the test has failed,
/// it also prints the log.
pub struct Node {
    /// The process of the last start, which may have exited.
    process: Option<Process>,
    command: Command,
    cluster_id: &'static str,
    home: TempDir,
}

struct Process {
    child: KillOnDrop,
    /// The lines of standard output that the test has not read yet.
    stdout: Mutex<mpsc::Receiver<String>>,
    log: Arc<Mutex<String>>,
}

impl Node {
    fn new(home: TempDir, command: Command) -> Node {
        Node { process: None, command, cluster_id: CLUSTER, home }
    }

    /// Formats and starts a node with a complete config. See [`NodeBuilder::from_config`].
    pub fn start(config: &str) -> Node {
        NodeBuilder::from_config(config).start()
    }

    /// Starts a node with exactly this command, for tests of a command line or of files that another program wrote.
    pub fn spawn(command: Command) -> Node {
        Node::spawn_in(tempfile::tempdir().unwrap(), command)
    }

    /// Like [`Node::spawn`], with `home` as the node's own directory.
    pub fn spawn_in(home: TempDir, command: Command) -> Node {
        let mut node = Node::new(home, command);
        node.restart();
        node
    }

    /// Returns a path in the node's own directory.
    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Returns the default log directory.
    pub fn data(&self) -> PathBuf {
        self.path("data")
    }

    /// Returns the path of `server.properties`.
    pub fn config(&self) -> PathBuf {
        self.path("server.properties")
    }

    /// Replaces the config for the next start, as [`NodeBuilder::from_config`] would write it.
    pub fn set_config(&self, config: &str) {
        let text = format!("log.dirs=@HOME/data\nlogbus.admin.listener=\n{config}\n");
        fs::write(self.config(), text.replace("@HOME", self.home.path().to_str().unwrap())).unwrap();
    }

    /// Runs `kafka-storage format` on the node's config, with extra arguments.
    pub fn try_format(&self, args: &[&str]) -> CommandResult {
        let mut format = logbus(["kafka-storage", "format", "--cluster-id", self.cluster_id, "--config"]);
        command_result(format.arg(self.config()).args(args).output().unwrap())
    }

    /// Like [`Node::try_format`], and asserts that it succeeds.
    pub fn format(&self, args: &[&str]) {
        let result = self.try_format(args);
        assert_eq!(result.code, 0, "{result:?}");
    }

    /// Starts a node that is not running, without waiting for it to become ready.
    pub fn restart(&mut self) {
        let spawned = self.command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
        let mut child = spawned.unwrap_or_else(|e| panic!("cannot start {:?}: {e}", self.command.get_program()));
        let log = collect(child.stderr.take().unwrap());

        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let (sender, receiver) = mpsc::channel();
        std::thread::spawn(move || lines.map_while(Result::ok).for_each(|line| drop(sender.send(line))));

        self.process = Some(Process { child: KillOnDrop(child), stdout: Mutex::new(receiver), log });
    }

    fn process(&self) -> &Process {
        self.process.as_ref().expect("the node was started")
    }

    fn child(&mut self) -> &mut KillOnDrop {
        &mut self.process.as_mut().expect("the node was started").child
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.process().child.id()
    }

    /// Returns whether the process has exited.
    pub fn has_exited(&mut self) -> bool {
        self.child().try_wait().unwrap().is_some()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        self.child().kill().unwrap();
        self.child().wait().unwrap();
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn terminate(&mut self) -> ExitStatus {
        signal_term(self.pid());
        wait_for_exit(self.child()).expect("the node exits after SIGTERM")
    }

    /// Performs a controlled shutdown, and asserts that it succeeds.
    pub fn stop(&mut self) {
        let status = self.terminate();
        assert!(status.success(), "the node ended with {status}");
    }

    /// Returns the log since the last start.
    pub fn log(&self) -> String {
        self.process().log.lock().unwrap().clone()
    }

    /// Returns what the status socket reports, or nothing if it is not open.
    pub fn status(&self) -> String {
        let line = UnixStream::connect(self.path("status")).and_then(std::io::read_to_string).unwrap_or_default();
        line.strip_suffix('\n').unwrap_or_default().to_owned()
    }

    /// Waits until the log contains `text`, and returns the log. Lines arrive through a pipe, some time after the
    /// event.
    pub fn wait_for_log(&self, text: &str) -> String {
        assert!(wait_until(|| self.log().contains(text)), "the log does not contain `{text}`");
        self.log()
    }

    /// Waits until the status socket reports `status`.
    pub fn wait_for_status(&self, status: &str) {
        assert!(wait_until(|| self.status() == status), "the status is `{}`, not `{status}`", self.status());
    }

    /// Waits for the ready line, which is printed once for each start, and returns it.
    pub fn wait_for_ready_line(&self) -> String {
        let line = self.process().stdout.lock().unwrap().recv_timeout(test_timeout());
        let line = line.expect("the node becomes ready");
        assert!(line.starts_with("logbus ready: "), "the first line is {line:?}");
        line
    }

    /// Waits until the plaintext listener on `port` reports a live broker.
    pub fn wait_for_live_broker(&mut self, port: u16) {
        let is_decided = wait_until(|| has_live_broker(port) || self.has_exited());
        assert!(is_decided && has_live_broker(port), "the node did not start");
    }

    /// Waits until the process exits, and returns its exit code, its output and its whole log.
    pub fn wait_for_exit(&mut self) -> CommandResult {
        let status = wait_for_exit(self.child()).expect("the node exits");
        let err = wait_for_output(&self.process().log);
        let out = self.process().stdout.lock().unwrap().iter().map(|line| line + "\n").collect();
        CommandResult { code: status.code().unwrap_or(-1), out, err }
    }

    /// Waits until the node logs `reason` and exits with 1.
    pub fn wait_for_failure(&mut self, reason: &str) {
        self.wait_for_log(reason);
        assert_eq!(wait_for_exit(self.child()).and_then(|status| status.code()), Some(1));
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        let Some(Process { child, stdout, log }) = self.process.take() else { return };
        drop(child);

        if std::thread::panicking() {
            // The reason for a failed start is in the last lines, which may still be in the pipe.
            wait_until(|| Arc::strong_count(&log) == 1);
            let out: String = stdout.into_inner().unwrap().try_iter().map(|line| line + "\n").collect();
            eprintln!("--- log of a node\n{out}{}---", log.lock().unwrap());
        }
    }
}
