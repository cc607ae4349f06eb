//! `logbus demo`.

mod banner;
mod billing;
mod brokers;
mod cleanup;
mod consumers;
mod incident;
mod live;
mod sandbox;
mod scenario;
mod session;
mod steps;
mod traffic;
mod transaction;

use std::io::IsTerminal as _;
use std::path::PathBuf;

use self::sandbox::{Sandbox, Stop};
use crate::error::{CliError, Exit};
use logbus_cli_common::terminal;

/// Try logbus on a temporary cluster with live traffic
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus demo          open top on a cluster with a problem to solve; press q to quit
  logbus demo | cat    play an incident, and print each command with its output

The brokers listen on free ports of 127.0.0.1. They and their files are removed at the end.")]
pub(crate) struct Args {
    /// Run the applications and top in the current directory, for the demo with this process ID
    #[arg(long, hide = true, value_name = "PID")]
    session: Option<i32>,
    /// Wait until the demo in this directory has ended, and remove its cluster
    #[arg(long, hide = true, value_name = "DIR", conflicts_with = "session")]
    watchdog: Option<PathBuf>,
}

impl Args {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        if let Some(parent) = self.session {
            return session::run(parent);
        }
        if let Some(dir) = &self.watchdog {
            cleanup::remove_when_unused(dir)?;
            return Ok(Exit::Done);
        }

        let has_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal() && !terminal::is_dumb();
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
        let mut sandbox = Sandbox::create(&runtime)?;

        let result = if has_terminal { live::run(&mut sandbox) } else { incident::play(&mut sandbox) };
        sandbox.remove()?;
        match result {
            Ok(()) | Err(Stop::OutputClosed) => Ok(Exit::Done),
            // A signal is a usual way to leave `top`, but it cuts the incident short.
            Err(Stop::Signal) if has_terminal => Ok(Exit::Done),
            Err(Stop::Signal) => Err(CliError::failed("the demo was interrupted, and its cluster was removed")),
            Err(Stop::Error(error)) => Err(error),
        }
    }
}
