//! Runs a user's shell command for a step that the Kafka protocol cannot do, such as restarting a process.

use std::fs::File;
use std::io;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Child, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process, kill_process_group};

use logbus_model::format;
use logbus_platform::permissions::user_command;

/// Interval between checks of whether the command has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time between SIGTERM and SIGKILL for a command that timed out.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// A command for `sh -c`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hook {
    command: String,
}

/// The reason why a hook failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum HookError {
    /// The shell could not be started or awaited.
    #[error("cannot run the command: {0}")]
    Io(#[from] io::Error),
    /// The exit code was not 0.
    #[error("the command failed with exit code {0}")]
    Exit(i32),
    /// A signal ended the command.
    #[error("the command was ended by signal {0}")]
    Signal(i32),
    /// The command did not exit in time.
    #[error("the command did not exit within {}, and was terminated", format::duration(*.0))]
    TimedOut(Duration),
}

impl Hook {
    /// Creates a hook without running it.
    pub fn new(command: impl Into<String>) -> Hook {
        Hook { command: command.into() }
    }

    /// Returns the command as the user typed it.
    pub(crate) fn command(&self) -> &str {
        &self.command
    }

    /// Returns whether the command mentions `$NAME` or `${NAME}`.
    pub(crate) fn uses(&self, name: &str) -> bool {
        let rests = self.command.split('$').skip(1).filter_map(|rest| rest.trim_start_matches('{').strip_prefix(name));
        rests.into_iter().any(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_'))
    }

    /// Runs the command and waits for it to exit. The variables go into its environment, never into its text. Its
    /// output goes to stderr, so that stdout stays valid JSON.
    ///
    /// Dropping the future leaves the command running, because half of a restart is worse than all of it.
    pub(crate) async fn run(&self, variables: &[(&str, &str)], timeout: Duration) -> Result<(), HookError> {
        let mut command = user_command("sh");
        command.arg("-c").arg(&self.command).envs(variables.iter().copied());
        command.stdin(Stdio::null()).stdout(io::stderr());
        // Only the terminal's foreground process group can prompt for a password, as ssh and sudo do.
        let has_own_group = File::open("/dev/tty").is_err();
        if has_own_group {
            command.process_group(0);
        }
        let mut child = command.spawn()?;
        if let Ok(status) = tokio::time::timeout(timeout, exit_of(&mut child)).await {
            let status = status?;
            return match status.code() {
                Some(0) => Ok(()),
                Some(code) => Err(HookError::Exit(code)),
                None => Err(HookError::Signal(status.signal().unwrap_or_default())),
            };
        }
        let pid = Pid::from_child(&child);
        for signal in [Signal::TERM, Signal::KILL] {
            // The command may have exited meanwhile.
            let _ = if has_own_group { kill_process_group(pid, signal) } else { kill_process(pid, signal) };
            if tokio::time::timeout(GRACE_PERIOD, exit_of(&mut child)).await.is_ok() {
                break;
            }
        }
        Err(HookError::TimedOut(timeout))
    }
}

async fn exit_of(child: &mut Child) -> io::Result<ExitStatus> {
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    #[tokio::test]
    async fn a_variable_is_data_and_not_code() {
        Hook::new(r#": $NAME; [ "$NAME" = 'a; exit 7' ]"#).run(&[("NAME", "a; exit 7")], LONG).await.unwrap();
    }

    #[tokio::test]
    async fn an_exit_code_a_signal_and_a_timeout_are_failures() {
        assert!(matches!(Hook::new("exit 255").run(&[], LONG).await, Err(HookError::Exit(255))));
        assert!(matches!(Hook::new("kill -9 $$").run(&[], LONG).await, Err(HookError::Signal(9))));
        assert!(matches!(Hook::new("exec sleep 600").run(&[], POLL_INTERVAL).await, Err(HookError::TimedOut(_))));
    }

    #[test]
    fn finds_whole_variable_names() {
        let uses = |command| Hook::new(command).uses("HOST");
        assert!(uses("ssh $HOST x") && uses("ssh ${HOST}x") && !uses("ssh $HOSTNAME HOST"));
    }
}
