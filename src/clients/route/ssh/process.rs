//! One `ssh` process, which ends when this process does.

use std::fs::DirBuilder;
use std::io::{BufRead as _, BufReader, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::io_error_text;
use logbus_model::Uuid;

/// Runs `ssh` until standard input closes, which also happens if logbus is killed, and then removes the directory `$1`.
/// Ctrl-C is ignored, so that logbus can still use the tunnel to finish, for example to commit offsets.
const SUPERVISOR: &str = r#"
trap '' INT
directory=$1
shift
exec 3<&0
ssh "$@" 3<&- &
ssh=$!
exec 2>/dev/null
{ read -r _ <&3; kill "$ssh"; } &
watcher=$!
trap 'kill "$ssh"' HUP TERM
wait "$ssh"
status=$?
kill "$watcher"
rm -rf -- "$directory"
exit "$status"
"#;

const OPTIONS: [&str; 7] = [
    // A shared master connection or a forked process would keep the tunnel open after we exit.
    "ControlPath=none",
    // OpenSSH before 8.7 lacks the next option. Naming only that would replace the user's own list.
    "IgnoreUnknown=*",
    "ForkAfterAuthentication=no",
    // The first would remove our own forwarding, and the user's session may hold the ports of theirs.
    "ClearAllForwardings=no",
    "ExitOnForwardFailure=no",
    // These detect a dead network.
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
];

const MAX_CONNECT_SECONDS: u64 = 60;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Whether `ssh` may ask for a password or about an unknown host key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Prompts {
    Allowed,
    Forbidden,
}

pub(super) struct SshProcess {
    supervisor: Child,
    directory: PathBuf,
}

impl SshProcess {
    /// Starts `ssh`, and waits until it has logged in. The error is its last message.
    pub(super) fn start(destination: &str, prompts: Prompts, connect_timeout: Duration) -> Result<SshProcess, String> {
        let directory = std::env::temp_dir().join(format!("logbus-ssh-{}", Uuid::random()));
        let created = DirBuilder::new().mode(0o700).create(&directory);
        created.map_err(|error| format!("cannot create {}: {}", directory.display(), io_error_text(&error)))?;
        let mut command = logbus_platform::permissions::user_command("/bin/sh");
        command.args(["-c", SUPERVISOR, "sh"]).arg(&directory).args(["-N", "-D"]).arg(directory.join("socks"));
        let batch_mode = (prompts == Prompts::Forbidden).then_some("BatchMode=yes");
        command.args(OPTIONS.into_iter().chain(batch_mode).flat_map(|option| ["-o", option]));
        // `ssh` takes whole seconds, and zero would mean no limit.
        let seconds = (connect_timeout.as_secs_f64().ceil() as u64).clamp(1, MAX_CONNECT_SECONDS);
        command.arg("-o").arg(format!("ConnectTimeout={seconds}"));
        command.args(["--", destination]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let supervisor = command.spawn().map_err(|error| {
            let _ = std::fs::remove_dir(&directory);
            format!("cannot start /bin/sh: {}", io_error_text(&error))
        })?;
        let mut process = SshProcess { supervisor, directory };
        // A person may have to find a password or a second factor.
        process.wait_for_login(Duration::from_secs(if prompts == Prompts::Allowed { 120 } else { 2 * seconds }))?;
        Ok(process)
    }

    fn wait_for_login(&mut self, timeout: Duration) -> Result<(), String> {
        let started = Instant::now();
        let message = Arc::new(Mutex::new(String::new()));
        let stderr = self.supervisor.stderr.take();
        let last = Arc::clone(&message);
        let reader = std::thread::Builder::new().spawn(move || stderr.map(|stderr| keep_last_line(stderr, &last)));
        let reader = reader.map_err(|error| io_error_text(&error))?;
        while UnixStream::connect(self.socket()).is_err() {
            if !self.is_running() {
                // A ProxyCommand may keep the pipe open.
                let ended = Instant::now();
                while !reader.is_finished() && ended.elapsed() < POLL_INTERVAL * 50 {
                    std::thread::sleep(POLL_INTERVAL);
                }
                let message = message.lock().clone();
                return Err(if message.is_empty() { "it exited without a message".to_owned() } else { message });
            }
            if started.elapsed() > timeout {
                let text = format!("no tunnel after {} {}", humantime::format_duration(timeout), message.lock());
                return Err(text.trim_end().to_owned());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    pub(super) fn socket(&self) -> PathBuf {
        self.directory.join("socks")
    }

    pub(super) fn is_running(&mut self) -> bool {
        matches!(self.supervisor.try_wait(), Ok(None))
    }
}

impl Drop for SshProcess {
    fn drop(&mut self) {
        // This closes the supervisor's standard input first.
        let _ = self.supervisor.wait();
    }
}

/// Reads to the end, so that `ssh` never blocks on its messages. They may come from the server, so they are cleaned.
fn keep_last_line(stderr: impl Read, last: &Mutex<String>) {
    for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
        let line: String = String::from_utf8_lossy(&line).chars().filter(|c| !c.is_control()).take(300).collect();
        if !line.trim().is_empty() {
            *last.lock() = line.trim().trim_end_matches('.').to_owned();
        }
    }
}
