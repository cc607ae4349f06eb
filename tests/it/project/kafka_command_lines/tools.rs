//! A shell with the Kafka-named tools on its PATH, and long-running commands started from it.

use super::*;

/// A cluster and a working directory for shell commands.
pub(super) struct Tools {
    pub(super) bootstrap: String,
    pub(super) data: PathBuf,
    pub(super) directory: tempfile::TempDir,
}

impl Tools {
    pub(super) fn new(bootstrap: String, data: PathBuf) -> Tools {
        let directory = tempfile::tempdir().unwrap();
        let links = directory.path().join("bin");
        fs::create_dir(&links).unwrap();
        std::os::unix::fs::symlink(logbus_bin(), links.join("logbus")).unwrap();
        for tool in logbus_kafka_tools::names() {
            for name in [tool.to_owned(), format!("{tool}.sh")] {
                std::os::unix::fs::symlink(logbus_bin(), links.join(name)).unwrap();
            }
        }
        Tools { bootstrap, data, directory }
    }

    /// Returns a shell command for `line`, with the address and data directory from the docs replaced by this
    /// cluster's.
    pub(super) fn shell(&self, line: &str) -> Command {
        let line = line.replace("localhost:9092", &self.bootstrap).replace('…', &self.data.display().to_string());
        let path = std::env::var("PATH").unwrap_or_default();
        let mut command = Command::new("sh");
        command.arg("-c").arg(format!("exec {line}")).current_dir(self.directory.path());
        command.env("PATH", format!("{}:{path}", self.directory.path().join("bin").display()));
        command.env("LOGBUS_BOOTSTRAP_SERVER", &self.bootstrap);
        command
    }

    pub(super) fn run(&self, line: &str) -> CommandResult {
        command_result(self.shell(line).stdin(Stdio::null()).output().unwrap())
    }

    /// Runs a line, asserts that it succeeds, and returns its output.
    pub(super) fn run_ok(&self, line: &str) -> CommandResult {
        let result = self.run(line);
        assert_eq!(result.code, 0, "{line}\n{}{}", result.out, result.err);
        if ["--create", "--alter", "--delete"].iter().any(|change| line.contains(change)) {
            apache_kafka::wait_until_caught_up(&self.bootstrap);
        }
        result
    }

    pub(super) fn feed(&self, line: &str, input: &str) -> CommandResult {
        run_with_stdin(&mut self.shell(line), input)
    }

    pub(super) fn json(&self, line: &str) -> Value {
        let document: Value = serde_json::from_str(&self.run_ok(&format!("{line} -o json")).out).unwrap();
        document["data"].clone()
    }

    /// Returns every record of a topic, as the JSON that `logbus consume` prints.
    pub(super) fn records(&self, topic: &str) -> Vec<Value> {
        let read = self.run_ok(&format!("logbus consume {topic} --from-beginning --until end -f json --quiet"));
        read.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Returns the first segment of the lowest partition that has records.
    pub(super) fn segment(&self, topic: &str) -> PathBuf {
        let files = (0..6).map(|p| self.data.join(format!("{topic}-{p}/00000000000000000000.log")));
        let mut written = files.filter(|file| fs::metadata(file).is_ok_and(|meta| meta.len() > 0));
        written.next().unwrap_or_else(|| panic!("no partition of {topic} has records"))
    }
}

/// A tool that runs until it is stopped.
pub(super) struct Running {
    pub(super) child: KillOnDrop,
    pub(super) out: Arc<Mutex<String>>,
    pub(super) err: Arc<Mutex<String>>,
}

impl Running {
    pub(super) fn start(mut command: Command) -> Running {
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let out = collect(child.stdout.take().unwrap());
        let err = collect(child.stderr.take().unwrap());
        Running { child: KillOnDrop(child), out, err }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        self.out.lock().unwrap().lines().map(str::to_owned).collect()
    }

    pub(super) fn wait_for_lines(&self, count: usize) -> Vec<String> {
        let arrived = wait_until(|| self.lines().len() >= count);
        assert!(arrived, "expected {count} lines, got:\n{}{}", self.out.lock().unwrap(), self.err.lock().unwrap());
        self.lines()
    }

    /// Sends SIGINT and returns the exit code and stderr.
    pub(super) fn interrupt(mut self) -> (Option<i32>, String) {
        let pid = rustix::process::Pid::from_raw(self.child.id().cast_signed()).unwrap();
        rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
        let status = wait_for_exit(&mut self.child).expect("the tool exits on SIGINT");
        (status.code(), wait_for_output(&self.err))
    }
}
