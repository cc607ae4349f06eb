//! Runs Apache Kafka for parity tests, from the jars in `.cache/kafka-libs`: one KRaft node with a small heap, on free
//! ports.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use rustix::process::Pid;

use crate::support::harness::{
    collect, command_result, free_port, has_live_broker, logbus, repository, skip, wait_until,
};

/// Arguments of the storage tool. The path of the config file follows them.
const FORMAT: [&str; 5] = ["format", "--standalone", "-t", "5L6g3nShT-eMCtK--X86sw", "-c"];

/// Returns Apache Kafka's class path, or prints a skip message and returns `None` if the jars or the JDK are missing.
pub fn class_path(test: &str) -> Option<String> {
    let libs = repository().join(".cache/kafka-libs");
    if !libs.join("complete").exists() {
        skip(test, "no Apache Kafka jars");
        return None;
    }
    if !std::env::split_paths(&std::env::var_os("PATH").unwrap_or_default()).any(|folder| folder.join("javac").exists())
    {
        skip(test, "no JDK");
        return None;
    }
    Some(format!("{}/*", libs.display()))
}

/// Returns a `java` command tuned for fast startup. A class data sharing archive of Kafka's classes halves the startup
/// time. The archive is created once, next to the jars.
pub fn java(class_path: &str) -> Command {
    static ARCHIVE: OnceLock<PathBuf> = OnceLock::new();
    let archive = ARCHIVE.get_or_init(|| {
        let libs = repository().join(".cache/kafka-libs");
        let archive = libs.join("classes.jsa");
        if !archive.exists() {
            archive_classes(&format!("{}/*", libs.display()), &archive);
        }
        archive
    });
    java_with(&format!("-XX:SharedArchiveFile={}", archive.display()), class_path)
}

/// Compiles a Java source file of the repository and returns the class path with its classes appended.
pub fn with_classes_of(class_path: &str, source: &str) -> String {
    let mut compile = Command::new(repository().join("scripts/java-classes"));
    let compiled = command_result(compile.arg(repository().join(source)).output().expect("scripts/java-classes runs"));
    assert_eq!(compiled.code, 0, "{source}: {}", compiled.err);
    format!("{class_path}:{}", compiled.out.trim_end())
}

/// Returns a command that runs a program from `tests/harness/clients/java`.
pub fn program(class_path: &str, name: &str) -> Command {
    let mut command = java(&with_classes_of(class_path, &format!("tests/harness/clients/java/{name}.java")));
    command.arg(name);
    command
}

/// Waits until a broker has applied all metadata changes so far. Apache Kafka responds to a change once the controller
/// has it, and brokers apply changes later, but in order. This function therefore changes the quota of an unused client
/// ID and waits for that change to appear.
pub fn wait_until_caught_up(bootstrap: &str) {
    static CHANGES: AtomicU32 = AtomicU32::new(1);
    let configs = |arguments: &str| {
        let mut command = logbus(["kafka-configs", "--bootstrap-server", bootstrap, "--client", "nobody"]);
        let ran = command_result(command.args(arguments.split(' ')).output().expect("the binary is built"));
        assert_eq!(ran.code, 0, "{arguments}: {}", ran.err);
        ran.out
    };
    let marker = format!("request_percentage={}", CHANGES.fetch_add(1, Ordering::Relaxed));
    configs(&format!("--alter --add-config {marker}"));
    assert!(wait_until(|| configs("--describe").contains(&format!("{marker}.0"))), "{bootstrap} did not catch up");
}

fn java_with(option: &str, class_path: &str) -> Command {
    let mut command = Command::new("java");
    // Disable JVM logging: warnings about a mismatched archive would appear in the tool's output.
    command.args([
        "-Xmx512m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        // Compile less: in a short-lived process, most compiled code does not run again.
        "-XX:CompileThresholdScaling=5",
        "-Xlog:disable",
        option,
        "-cp",
        class_path,
    ]);
    command
}

/// Runs Kafka briefly to list its classes, and writes a class data sharing archive of them.
///
/// A second JVM writes the archive. With `-XX:ArchiveClassesAtExit`, the first can crash while Kafka's threads still run.
fn archive_classes(class_path: &str, archive: &Path) {
    let run = |command: &mut Command| {
        let result = command_result(command.output().expect("java runs"));
        assert_eq!(result.code, 0, "{}{}", result.out, result.err);
    };

    let directory = tempfile::tempdir().expect("a temporary directory");
    let (port, properties) = write_properties(directory.path(), &[]);
    let classes = directory.path().join("classes");
    let mut command = java_with(&format!("-XX:DumpLoadedClassList={}", classes.display()), class_path);
    // Run from source, because the JVM writes no archive if the class path contains a directory of classes.
    command.arg(repository().join("tests/harness/clients/java/ShortLife.java")).arg(format!("127.0.0.1:{port}"));
    run(command.arg(&properties).args(FORMAT).arg(&properties));

    let temporary = archive.with_extension(std::process::id().to_string());
    let mut command = java_with(&format!("-XX:SharedArchiveFile={}", temporary.display()), class_path);
    run(command.arg("-Xshare:dump").arg(format!("-XX:SharedClassListFile={}", classes.display())));
    std::fs::rename(temporary, archive).expect("the directory of the jars is writable");
}

/// Writes the config of a single node on free ports. Returns the broker port and the path of the file.
fn write_properties(directory: &Path, extra_config: &[&str]) -> (u16, PathBuf) {
    let (port, controller) = (free_port(), free_port());
    let text = format!(
        "process.roles=broker,controller\nnode.id=1\nlog.dirs={}\n\
         listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller}\n\
         controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=127.0.0.1:{controller}\n\
         offsets.topic.replication.factor=1\noffsets.topic.num.partitions=4\n\
         transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n\
         transaction.state.log.num.partitions=4\n\
         group.initial.rebalance.delay.ms=0\n{}\n",
        directory.join("data").display(),
        extra_config.join("\n").replace("{port}", &port.to_string()).replace("{controller}", &controller.to_string())
    );
    let properties = directory.join("server.properties");
    std::fs::write(&properties, text).expect("the directory is writable");
    (port, properties)
}

/// A running Apache Kafka. Dropping it kills the process and removes its directory.
pub struct ApacheKafka {
    child: Child,
    output: Arc<Mutex<String>>,
    directory: tempfile::TempDir,
    class_path: String,
    port: u16,
}

impl ApacheKafka {
    /// Formats and starts a node, or prints a skip message and returns `None` if Kafka is not installed.
    pub fn start(test: &str) -> Option<ApacheKafka> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        ApacheKafka::start_in(test, directory, &[])
    }

    /// Starts a node in a directory that may already contain `data/`, with extra lines for its `server.properties`.
    pub fn start_in(test: &str, directory: tempfile::TempDir, extra_config: &[&str]) -> Option<ApacheKafka> {
        ApacheKafka::start_with(test, directory, extra_config, &[])
    }

    /// Like [`ApacheKafka::start_in`], with extra arguments for the format command. `{port}` and `{controller}` in the
    /// config lines are replaced by the ports of the first listener and of the controller.
    pub fn start_with(
        test: &str,
        directory: tempfile::TempDir,
        extra_config: &[&str],
        format: &[&str],
    ) -> Option<ApacheKafka> {
        let class_path = class_path(test)?;
        let (port, properties) = write_properties(directory.path(), extra_config);
        let mut server = program(&class_path, "FormatAndServe");
        server.arg(&properties);
        if !directory.path().join("data/meta.properties").exists() {
            server.args(FORMAT).arg(&properties).args(format);
        }
        let (child, output) = spawn(&mut server);
        let mut kafka = ApacheKafka { child, output, directory, class_path, port };
        kafka.wait_until_ready();
        Some(kafka)
    }

    fn wait_until_ready(&mut self) {
        let (port, child) = (self.port, &mut self.child);
        let is_ready = wait_until(|| has_live_broker(port) || matches!(child.try_wait(), Ok(Some(_))));
        assert!(is_ready && has_live_broker(port), "Apache Kafka did not start:\n{}", self.output());
        self.raise_priority();
    }

    /// Raises the JVM's scheduling priority. Commands time out after a few seconds, and a JVM pause can last that long
    /// when it competes with dozens of busy threads. This needs root, as in `make soak`.
    fn raise_priority(&self) {
        if !rustix::process::geteuid().is_root() {
            return;
        }
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id())).expect("Kafka is running");
        for thread in threads.filter_map(|entry| Pid::from_raw(entry.ok()?.file_name().to_str()?.parse().ok()?)) {
            // Ignore errors: the thread may have exited, or a container may forbid this. New threads inherit the
            // priority.
            let _ = rustix::process::setpriority_process(Some(thread), -5);
        }
    }

    /// Returns the broker's `host:port`.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// Returns the data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Returns the path of `server.properties`.
    pub fn properties(&self) -> PathBuf {
        self.directory.path().join("server.properties")
    }

    /// Returns the class path for Kafka's tools.
    pub fn class_path(&self) -> &str {
        &self.class_path
    }

    /// Returns the output of the process so far.
    pub fn output(&self) -> String {
        self.output.lock().expect("the reader does not panic").clone()
    }

    /// Sends SIGKILL and restarts with the same directory and ports.
    pub fn kill_and_start_again(&mut self) {
        self.kill_and_start_again_after(|_| {});
    }

    /// Sends SIGKILL, calls `change` with the data directory, and restarts.
    pub fn kill_and_start_again_after(&mut self, change: impl FnOnce(&Path)) {
        self.stop();
        change(&self.data());
        (self.child, self.output) = spawn(java(&self.class_path).arg("kafka.Kafka").arg(self.properties()));
        self.wait_until_ready();
    }

    fn stop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Drop for ApacheKafka {
    fn drop(&mut self) {
        self.stop();
    }
}

fn spawn(server: &mut Command) -> (Child, Arc<Mutex<String>>) {
    // Capture stdout too, because Kafka prints startup errors there.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let stdout_writer = writer.try_clone().expect("a pipe");
    let child = server.stdin(Stdio::null()).stdout(stdout_writer).stderr(writer).spawn().expect("java runs");
    // The command holds the write end of the pipe until the caller drops it.
    (child, collect(reader))
}
