//! Runs a user's command that prints credentials.

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use logbus_credentials::oauth::request;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::net::unix::pipe;

const MAX_OUTPUT_BYTES: u64 = 1 << 20;

/// The limit for callers that set none. It leaves time for a sign-in in a browser.
const MAX_TIME: Duration = Duration::from_secs(300);

/// A command that is killed on drop.
struct Running {
    child: Child,
    has_own_group: bool,
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Ok(None) = self.child.try_wait() {
            // The command may have exited meanwhile.
            if self.has_own_group {
                let _ = kill_process_group(Pid::from_child(&self.child), Signal::KILL);
            }
            let _ = (self.child.kill(), self.child.wait());
        }
    }
}

/// Runs `sh -c COMMAND` and returns its standard output. Dropping the future kills the command.
///
/// # Errors
/// A message with the start of the command's standard error. The command and its output may hold secrets.
pub async fn output(command: &str) -> Result<Vec<u8>, String> {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(command).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    // Only the terminal's foreground process group can prompt for a code.
    let has_own_group = File::open("/dev/tty").is_err();
    if has_own_group {
        shell.process_group(0);
    }
    let child = shell.spawn().map_err(|error| format!("cannot start sh: {error}"))?;
    let mut running = Running { child, has_own_group };
    let finished = tokio::time::timeout(MAX_TIME, finish(&mut running.child)).await;
    let (status, stdout, stderr) = finished.map_err(|_| "it did not exit within 5 minutes")??;
    if status.success() {
        return Ok(stdout);
    }
    let stderr = String::from_utf8_lossy(&stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    let reason = request::reason(stderr.as_bytes());
    Err(if reason.is_empty() { status.to_string() } else { format!("{reason} ({status})") })
}

async fn finish(child: &mut Child) -> Result<(ExitStatus, Vec<u8>, Vec<u8>), String> {
    let (stdout, stderr) = (child.stdout.take().map(OwnedFd::from), child.stderr.take().map(OwnedFd::from));
    let (stdout, stderr) = tokio::try_join!(read(stdout), read(stderr))?;
    // Tokio's process support would add work to every poll of the broker's event loop.
    loop {
        if let Some(status) = child.try_wait().map_err(|error| error.to_string())? {
            return Ok((status, stdout, stderr));
        }
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

async fn read(stream: Option<OwnedFd>) -> Result<Vec<u8>, String> {
    let failed = |error: std::io::Error| format!("cannot read its output: {error}");
    let mut bytes = Vec::new();
    if let Some(stream) = stream {
        let mut limited = pipe::Receiver::from_owned_fd(stream).map_err(failed)?.take(MAX_OUTPUT_BYTES);
        if limited.read_to_end(&mut bytes).await.map_err(failed)? as u64 == MAX_OUTPUT_BYTES {
            return Err("it printed 1 MiB or more".into());
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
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
