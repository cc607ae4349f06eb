//! An Apache Kafka for parity tests, from the jars in `.cache/kafka-libs`: one KRaft node, a small heap, free ports.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use rustix::process::Pid;

use crate::support::harness::{collect, free_port, has_live_broker, logbus, ran, repository, skip, wait_until};

/// The words of the storage tool, up to the file of settings.
const FORMAT: [&str; 5] = ["format", "--standalone", "-t", "5L6g3nShT-eMCtK--X86sw", "-c"];

/// The class path of Apache Kafka; `None`, and a line on stderr, when jars or Java are missing.
pub fn class_path(test: &str) -> Option<String> {
    let libs = repository().join(".cache/kafka-libs");
    if !libs.join("complete").exists() {
        skip(test, "no Apache Kafka jars");
        return None;
    }
    if !std::env::split_paths(&std::env::var_os("PATH")?).any(|folder| folder.join("javac").exists()) {
        skip(test, "no JDK");
        return None;
    }
    Some(format!("{}/*", libs.display()))
}

/// `java`, tuned to start fast: an archive of the classes that Kafka loads halves that. It is made once, beside the jars.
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

/// The class path with the classes of a Java source of the repository behind it.
pub fn with_classes_of(class_path: &str, source: &str) -> String {
    let mut compile = Command::new(repository().join("scripts/java-classes"));
    let compiled = ran(compile.arg(repository().join(source)).output().expect("the script is ours"));
    assert_eq!(compiled.code, 0, "{source}: {}", compiled.err);
    format!("{class_path}:{}", compiled.out.trim_end())
}

/// A program of `tests/clients/java`.
pub fn program(class_path: &str, name: &str) -> Command {
    let mut command = java(&with_classes_of(class_path, &format!("tests/clients/java/{name}.java")));
    command.arg(name);
    command
}

/// Waits until a broker knows of all that was changed so far. Apache Kafka answers a change once its controller has it; its
/// brokers learn of changes later, but in their order. So one more is made, to a quota of nobody, and waited for.
pub fn wait_until_caught_up(bootstrap: &str) {
    static CHANGES: AtomicU32 = AtomicU32::new(1);
    let configs = |words: &str| {
        let mut command = logbus(["kafka-configs", "--bootstrap-server", bootstrap, "--client", "nobody"]);
        let ran = ran(command.args(words.split(' ')).output().expect("the binary is built"));
        assert_eq!(ran.code, 0, "{words}: {}", ran.err);
        ran.out
    };
    let mark = format!("request_percentage={}", CHANGES.fetch_add(1, Ordering::Relaxed));
    configs(&format!("--alter --add-config {mark}"));
    assert!(wait_until(|| configs("--describe").contains(&format!("{mark}.0"))), "{bootstrap} does not catch up");
}

fn java_with(option: &str, class_path: &str) -> Command {
    let mut command = Command::new("java");
    // What Java says of an archive that does not fit would stand in a tool's output.
    command.args([
        "-Xmx512m",
        "-XX:+UseSerialGC",
        "-XX:TieredStopAtLevel=1",
        // Most of what a short life compiles does not run again.
        "-XX:CompileThresholdScaling=5",
        "-Xlog:disable",
        option,
        "-cp",
        class_path,
    ]);
    command
}

/// Writes the archive at the end of a short life of a Kafka.
fn archive_classes(class_path: &str, archive: &Path) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (port, properties) = write_properties(directory.path(), &[]);
    let made = archive.with_extension(std::process::id().to_string());
    let mut life = java_with(&format!("-XX:ArchiveClassesAtExit={}", made.display()), class_path);
    // From its source: no archive is written with a folder of classes on the class path.
    life.arg(repository().join("tests/clients/java/ShortLife.java")).arg(format!("127.0.0.1:{port}"));
    let lived = ran(life.arg(&properties).args(FORMAT).arg(&properties).output().expect("java runs"));
    assert_eq!(lived.code, 0, "{}{}", lived.out, lived.err);
    // Where Java cannot write one, its programs start without.
    let _ = std::fs::rename(made, archive);
}

/// Settings of one node on free ports, the first of which is given back.
fn write_properties(directory: &Path, more: &[&str]) -> (u16, PathBuf) {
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
        more.join("\n").replace("{port}", &port.to_string()).replace("{controller}", &controller.to_string())
    );
    let properties = directory.join("server.properties");
    std::fs::write(&properties, text).expect("the directory is ours");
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
    /// Formats and starts one; `None`, and a line on stderr, when it is not installed.
    pub fn start(test: &str) -> Option<ApacheKafka> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        ApacheKafka::start_in(test, directory, &[])
    }

    /// Starts one on a directory that may already hold `data/`, with more lines for its `server.properties`.
    pub fn start_in(test: &str, directory: tempfile::TempDir, more: &[&str]) -> Option<ApacheKafka> {
        ApacheKafka::start_with(test, directory, more, &[])
    }

    /// The same with more words for the format command. `{port}` and `{controller}` in the lines stand for the ports of
    /// the first listener and of the controller.
    pub fn start_with(test: &str, directory: tempfile::TempDir, more: &[&str], format: &[&str]) -> Option<ApacheKafka> {
        let class_path = class_path(test)?;
        let (port, properties) = write_properties(directory.path(), more);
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
        self.let_it_go_first();
    }

    /// Commands give a server seconds. Beside dozens of busy threads a JVM's pause lasts that long, unless it has more than
    /// its share of the cores. Only root may give it that, as in `make soak`.
    fn let_it_go_first(&self) {
        if !rustix::process::geteuid().is_root() {
            return;
        }
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.child.id())).expect("it runs");
        for thread in threads.filter_map(|entry| Pid::from_raw(entry.ok()?.file_name().to_str()?.parse().ok()?)) {
            // A thread may have ended, and a container may forbid it. Those that begin later inherit it.
            let _ = rustix::process::setpriority_process(Some(thread), -5);
        }
    }

    /// `host:port` of the broker.
    pub fn bootstrap(&self) -> String {
        format!("127.0.0.1:{}", self.port)
    }

    /// The data directory.
    pub fn data(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Its `server.properties`.
    pub fn properties(&self) -> PathBuf {
        self.directory.path().join("server.properties")
    }

    /// The class path of its tools.
    pub fn class_path(&self) -> &str {
        &self.class_path
    }

    /// What it has printed.
    pub fn output(&self) -> String {
        self.output.lock().expect("the reader does not panic").clone()
    }

    /// SIGKILL, and a start on the same directory and ports.
    pub fn kill_and_start_again(&mut self) {
        self.kill_and_start_again_after(|_| {});
    }

    /// SIGKILL, a change of the data directory, and a start on what it is then.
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
    // Why it does not start it says on standard output.
    let (reader, writer) = std::io::pipe().expect("a pipe");
    let said = writer.try_clone().expect("a pipe");
    let child = server.stdin(Stdio::null()).stdout(said).stderr(writer).spawn().expect("java runs");
    // The command has the other end, and goes with the caller.
    (child, collect(reader))
}
