//! `logbus demo`.

mod incident;
mod live;
mod sandbox;
mod traffic;

use std::io::IsTerminal as _;

use self::sandbox::{Sandbox, Stop};
use crate::error::{CliError, Exit};
use logbus_cli_common::terminal;

/// Try logbus on three temporary brokers with live traffic
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus demo          open top on a cluster with traffic; press q to quit
  logbus demo | cat    play an incident, and print each command with its output

The brokers listen on free ports of 127.0.0.1. They and their files are removed at the end.")]
pub struct Args {}

impl Args {
    /// Runs the command.
    #[expect(clippy::unused_self, reason = "every command is run in this way")]
    pub fn run(self) -> Result<Exit, CliError> {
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
