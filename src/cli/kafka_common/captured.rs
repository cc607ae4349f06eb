//! Runs a tool in memory, for the unit tests of the crates that have tools.

use crate::grammar::jopt::Opt;
use crate::grammar::usage::{Stop, Streams};

/// Runs a command line, and returns the exit code, stdout and the first line of stderr.
pub fn run(
    tool: fn(&[String], &mut Streams<'_>) -> Result<(), Stop>,
    options: &[Opt],
    line: &str,
) -> (u8, String, String) {
    let args: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
    let mut out = Vec::new();
    let mut err = Vec::new();
    let mut streams = Streams { out: &mut out, err: &mut err };
    let ended = tool(&args, &mut streams);
    let code = ended.map_or_else(|stop| stop.finish(options, &mut streams), |()| 0);
    let err = String::from_utf8_lossy(&err).lines().next().unwrap_or_default().to_owned();
    (code, String::from_utf8_lossy(&out).into_owned(), err)
}
