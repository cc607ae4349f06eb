//! Runs a user's command that prints credentials.

use std::fs::File;
use std::io::{self, Read, Write as _};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use logbus_credentials::oauth::request;

const MAX_OUTPUT_BYTES: u64 = 1 << 20;

/// The limit for callers that set none. It leaves time for a sign-in in a browser.
const MAX_TIME: Duration = Duration::from_secs(300);

/// Tokio's process support would add work to every poll of the broker's event loop, so the command is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Reads a process ID, and kills that process and its descendants when standard input closes. That also happens if
/// logbus is killed.
const WATCHDOG: &str = r#"
end() {
    kill -s STOP "$1" || return
    for child in $(pgrep -P "$1"); do (end "$child"); done
    kill -s KILL "$1"
}
read -r pid || exit
read -r _
kill -s KILL -- "-$pid" || end "$pid"
"#;

/// A command that is killed on drop, and when this process ends.
struct Running {
    child: Child,
    watchdog: Child,
}

impl Running {
    fn start(command: &str) -> io::Result<Running> {
        let mut watchdog = Command::new("sh");
        watchdog.args(["-c", WATCHDOG]).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // A signal to our process group must not end the watchdog.
        let mut watchdog = watchdog.process_group(0).spawn()?;
        let mut shell = logbus_platform::permissions::user_command("sh");
        shell.arg("-c").arg(command).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        // Only the terminal's foreground process group can prompt for a code.
        if File::open("/dev/tty").is_err() {
            shell.process_group(0);
        }
        let child = shell.spawn().inspect_err(|_| drop(watchdog.wait()))?;
        let mut running = Running { child, watchdog };
        if let Some(pipe) = &mut running.watchdog.stdin {
            pipe.write_all(format!("{}\n", running.child.id()).as_bytes())?;
        }
        Ok(running)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // A command that has exited may have started an agent on purpose.
        if !matches!(self.child.try_wait(), Ok(None)) {
            let _ = self.watchdog.kill();
        }
        // This closes the watchdog's standard input first.
        let _ = (self.watchdog.wait(), self.child.kill(), self.child.wait());
    }
}

/// Runs `sh -c COMMAND` and returns its standard output. Dropping the future kills the command.
///
/// # Errors
/// A message with the start of the command's standard error. The command and its output may hold secrets.
pub(crate) async fn output(command: &str) -> Result<Vec<u8>, String> {
    let mut running = Running::start(command).map_err(|error| format!("cannot start sh: {error}"))?;
    let finished = tokio::time::timeout(MAX_TIME, finish(&mut running.child)).await;
    let (status, stdout, stderr) = finished.map_err(|_| "it did not exit within 5 minutes")??;
    if status.success() {
        return Ok(stdout);
    }
    let stderr = String::from_utf8_lossy(&stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    let reason = request::reason(stderr.as_bytes());
    Err(if reason.is_empty() { status.to_string() } else { format!("{reason} ({status})") })
}

/// Reads until the command exits, and not until its pipes close, because a background process may keep them open.
async fn finish(child: &mut Child) -> Result<(ExitStatus, Vec<u8>, Vec<u8>), String> {
    let mut stdout = Vec::new();
    let mut stderr = Vec::new();
    loop {
        let status = child.try_wait().map_err(|error| error.to_string())?;
        read_available(child.stdout.as_mut(), &mut stdout)?;
        read_available(child.stderr.as_mut(), &mut stderr)?;
        if let Some(status) = status {
            return Ok((status, stdout, stderr));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn read_available(pipe: Option<&mut (impl Read + AsFd)>, bytes: &mut Vec<u8>) -> Result<(), String> {
    let Some(pipe) = pipe else { return Ok(()) };
    let failed = |error: io::Error| format!("cannot read its output: {error}");
    rustix::io::ioctl_fionbio(&*pipe, true).map_err(|errno| failed(errno.into()))?;
    match pipe.take(MAX_OUTPUT_BYTES - bytes.len() as u64).read_to_end(bytes) {
        Err(error) if error.kind() != io::ErrorKind::WouldBlock => Err(failed(error)),
        _ if bytes.len() as u64 == MAX_OUTPUT_BYTES => Err("it printed 1 MiB or more".into()),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use rustix::process::Pid;

    use super::*;

    #[tokio::test]
    async fn a_failure_shows_standard_error_but_not_standard_output() {
        assert_eq!(output("echo a; echo b >&2").await.unwrap(), b"a\n");
        let error = output("echo secret; printf '\\nsign\\nin\\n' >&2; exit 3").await.unwrap_err();
        assert_eq!(error, "sign in (exit status: 3)");
        assert!(output("exec yes").await.unwrap_err().contains("1 MiB"));
    }

    #[tokio::test]
    async fn a_command_ends_when_its_caller_stops_waiting() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let command = format!("echo $$ > {}; exec sleep 600", file.path().display());
        let started = async {
            loop {
                match std::fs::read_to_string(file.path()).unwrap().trim().parse() {
                    Ok(pid) => break Pid::from_raw(pid).unwrap(),
                    Err(_) => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            }
        };
        let pid = tokio::select! {
            pid = started => pid,
            result = output(&command) => panic!("{result:?}"),
        };
        assert!(rustix::process::test_kill_process(pid).is_err());
    }
}
