//! What every test needs: the `logbus` command, free ports, child processes and waits.

use std::ffi::OsStr;
use std::hash::{BuildHasher, RandomState};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::ops::{Deref, DerefMut, Range};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use tokio::net::TcpSocket;

pub use super::broker::Broker;
pub use super::skips::{asserts_timing, skip, skip_privileged};

/// The ports of servers. They are below the ephemeral range, because an outgoing connection could otherwise take one
/// while its server restarts, and a client that connects too early could connect to itself.
const PORTS: Range<u16> = 20_000..32_000;

/// The broker config that switches the sync of every record off.
pub const UNSYNCED: &str = "log.flush.interval.messages=9223372036854775807";

/// Returns how long a test waits for something that is stuck: a minute, or `LOGBUS_TEST_WAIT_SECONDS`.
pub fn test_timeout() -> Duration {
    let seconds = std::env::var("LOGBUS_TEST_WAIT_SECONDS").map(|text| text.parse().expect("a number of seconds"));
    Duration::from_secs(seconds.unwrap_or(60))
}

/// Returns the binary under test: `LOGBUS_BIN` if it is set, otherwise the one from this build.
pub fn logbus_bin() -> PathBuf {
    std::env::var_os("LOGBUS_BIN").map_or_else(|| PathBuf::from(env!("CARGO_BIN_EXE_logbus")), PathBuf::from)
}

/// Returns the root of the repository.
pub fn repository() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns a `logbus` command that is isolated from the user's environment.
pub fn logbus(args: impl IntoIterator<Item = impl AsRef<OsStr>>) -> Command {
    // Keeps undo files out of the repository and apart from those of other tests. Process IDs repeat within a run.
    static STATE: LazyLock<PathBuf> =
        LazyLock::new(|| Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("state-{:016x}", random())));
    let mut command = Command::new(logbus_bin());
    command.args(args).env_remove("LOGBUS_BOOTSTRAP_SERVER").env_remove("LOGBUS_PROFILE");
    command.env_remove("LOGBUS_CONNECT_URL").env_remove("LOGBUS_SCHEMA_REGISTRY");
    command.env("LOGBUS_UNDO_DIR", STATE.join("undo")).env("XDG_STATE_HOME", STATE.join("home"));
    // Ignore the user's connection profiles.
    command.env("XDG_CONFIG_HOME", "/dev/null/config");
    // Mock servers are on loopback, and must not be reached through the developer's proxy.
    for name in ["http_proxy", "https_proxy", "all_proxy", "no_proxy"] {
        command.env_remove(name).env_remove(name.to_ascii_uppercase());
    }
    // Ignore the AWS identity of the user and of the machine. A test that needs one starts a mock.
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"AWS_")) {
        command.env_remove(name);
    }
    command.env("AWS_CONFIG_FILE", "/dev/null").env("AWS_SHARED_CREDENTIALS_FILE", "/dev/null");
    command.env("AWS_EC2_METADATA_DISABLED", "true");
    command
}

fn random() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

/// Exit code and output of a command.
#[derive(Debug)]
pub struct CommandResult {
    /// Exit code, or -1 if a signal ended the process.
    pub code: i32,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

/// Converts the output of a process to a [`CommandResult`]. It drops the note that names the cluster of a variable, which
/// `tests/suites/commands` checks.
pub fn command_result(output: Output) -> CommandResult {
    let is_note = |line: &&str| line.starts_with("note: cluster ") && line.ends_with(" LOGBUS_BOOTSTRAP_SERVER\n");
    CommandResult {
        code: output.status.code().unwrap_or(-1),
        out: String::from_utf8_lossy(&output.stdout).into_owned(),
        err: String::from_utf8_lossy(&output.stderr).split_inclusive('\n').filter(|line| !is_note(line)).collect(),
    }
}

/// Runs a command with `input` on its standard input.
pub fn run_with_stdin(command: &mut Command, input: &str) -> CommandResult {
    let command = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("the command starts");
    // Ignore errors: a command that stops at an invalid line does not read the rest.
    let _ = child.stdin.take().expect("piped").write_all(input.as_bytes());
    command_result(child.wait_with_output().expect("the command is our child"))
}

/// Returns a free TCP port, and reserves it until this process ends.
///
/// A port looks free until its server listens. The tests in every language therefore hold the UDP port with the same
/// number, which keeps all other test processes from choosing it.
pub fn free_port() -> u16 {
    static RESERVED: Mutex<Vec<UdpSocket>> = Mutex::new(Vec::new());
    loop {
        let port = PORTS.start + (random() % PORTS.len() as u64) as u16;
        let reservation = match UdpSocket::bind(("127.0.0.1", port)) {
            Ok(socket) => socket,
            Err(error) if error.kind() == ErrorKind::AddrInUse => continue,
            Err(error) => panic!("cannot reserve port {port}: {error}"),
        };

        // Without SO_REUSEADDR, this also skips a port that closed connections still have. A node cannot keep such a
        // port to itself before it listens.
        if TcpSocket::new_v4().and_then(|socket| socket.bind(([127, 0, 0, 1], port).into())).is_ok() {
            RESERVED.lock().expect("nothing panics under this lock").push(reservation);
            return port;
        }
    }
}

/// Returns a loopback address with a [`free_port`], as `host:port`.
pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// A child process that gets SIGKILL when it is dropped.
pub struct KillOnDrop(pub Child);

impl Deref for KillOnDrop {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for KillOnDrop {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A small tmpfs that a test can fill up. Dropping it unmounts it.
pub struct TinyDisk {
    directory: tempfile::TempDir,
}

impl TinyDisk {
    /// Mounts a tmpfs of `mib` MiB, or prints a skip message and returns `None` if mounting is not permitted.
    pub fn mount(test: &str, mib: usize) -> Option<TinyDisk> {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut mount = Command::new("mount");
        mount.args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "tmpfs"]).arg(directory.path());
        let mounted = mount.stdout(Stdio::null()).stderr(Stdio::null()).status();
        if !mounted.is_ok_and(|status| status.success()) {
            skip_privileged(test, "cannot mount a tmpfs");
            return None;
        }
        Some(TinyDisk { directory })
    }

    /// Returns the mount point.
    pub fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl Drop for TinyDisk {
    fn drop(&mut self) {
        // Unmount lazily, because a failed test may have left a file open.
        let _ = Command::new("umount").arg("-l").arg(self.path()).status();
    }
}

/// Reads a stream into a string on a background thread.
pub fn collect(mut stream: impl Read + Send + 'static) -> Arc<Mutex<String>> {
    let text = Arc::new(Mutex::new(String::new()));
    let sink = Arc::clone(&text);
    std::thread::spawn(move || {
        let mut buffer = [0u8; 8192];
        while let Ok(n @ 1..) = stream.read(&mut buffer) {
            if let Ok(mut text) = sink.lock() {
                text.push_str(&String::from_utf8_lossy(&buffer[..n]));
            }
        }
    });
    text
}

/// Waits until the stream passed to [`collect`] ends, and returns all of its text. The last bytes may arrive after the
/// process has exited.
pub fn wait_for_output(text: &Arc<Mutex<String>>) -> String {
    // The reader thread drops its reference at the end of the stream.
    assert!(wait_until(|| Arc::strong_count(text) == 1), "the write end of the pipe is still open");
    text.lock().expect("the reader does not panic").clone()
}

/// Sends SIGTERM.
pub fn signal_term(pid: u32) {
    let pid = i32::try_from(pid).ok().and_then(rustix::process::Pid::from_raw).expect("a live process has an id");
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("the process is our child");
}

/// Waits for a process to exit. Returns `None` on timeout.
pub fn wait_for_exit(child: &mut Child) -> Option<ExitStatus> {
    let mut status = None;
    wait_until(|| {
        status = child.try_wait().expect("the process is our child");
        status.is_some()
    });
    status
}

/// Polls a condition until it is true. Returns `false` if [`test_timeout`] expires first.
pub fn wait_until(mut condition: impl FnMut() -> bool) -> bool {
    let began = Instant::now();
    while began.elapsed() < test_timeout() {
        if condition() {
            return true;
        }
        // Back off: many conditions start a process, and frequent polls would take CPU time from the awaited work.
        std::thread::sleep((began.elapsed() / 10).clamp(Duration::from_millis(20), Duration::from_millis(500)));
    }
    condition()
}

/// Returns whether a Kafka server on `port` reports a live broker, using a hand-encoded Metadata v1 request.
pub fn has_live_broker(port: u16) -> bool {
    let broker_count = || -> std::io::Result<i32> {
        let mut stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        // length; api key 3, version 1; correlation id; no client id; no topics
        let request = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0, 0, 0, 0];
        stream.write_all(&request)?;
        let mut head = [0u8; 12];
        stream.read_exact(&mut head)?;
        Ok(i32::from_be_bytes([head[8], head[9], head[10], head[11]]))
    };
    matches!(broker_count(), Ok(1..))
}
