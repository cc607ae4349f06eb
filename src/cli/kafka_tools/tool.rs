//! The definition of a Kafka-named tool, which is a constant in the tool's file. Help, completions, `kafka-run-class`
//! and JSON output are derived from it.

use logbus_kafka_common::grammar::argparse::Parser;
use logbus_kafka_common::grammar::commands::Commands;
use logbus_kafka_common::grammar::jopt::Opt;
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::report::Reporter;

/// A Kafka-named tool.
#[derive(Debug)]
pub struct Tool {
    /// The name of its script, without `.sh`.
    pub name: &'static str,
    /// Its Java classes, in current and earlier releases.
    pub classes: &'static [&'static str],
    /// The parser of its command line.
    pub grammar: Grammar,
    /// The document kinds that it prints with `LOGBUS_OUTPUT=json`. `docs/tools/kafka-tools.md` lists their fields.
    pub kinds: &'static [&'static str],
    /// Whether it streams one document per line while it runs.
    pub lines: bool,
    /// Whether it works on files or processes, without connecting to a cluster.
    pub offline: bool,
    /// Runs the tool with the arguments after its name.
    pub(super) run: fn(&[String], &mut Streams<'_>) -> Result<(), Stop>,
}

/// The parser that a tool uses for its command line.
#[derive(Clone, Copy, Debug)]
pub enum Grammar {
    /// The tool parses its arguments itself.
    None,
    /// jopt-simple.
    Jopt(&'static [Opt]),
    /// argparse4j, with options only.
    Options(&'static Parser),
    /// argparse4j, with subcommands.
    Commands(&'static Commands),
}

impl Tool {
    pub(super) const fn reporter(&self) -> Reporter {
        Reporter { kinds: self.kinds, lines: self.lines, offline: self.offline }
    }

    /// Returns the jopt-simple option table, which is empty if the tool uses another parser.
    pub const fn options(&self) -> &'static [Opt] {
        match self.grammar {
            Grammar::Jopt(options) => options,
            Grammar::None | Grammar::Options(_) | Grammar::Commands(_) => &[],
        }
    }
}

#[cfg(test)]
impl Tool {
    /// Runs a command line, and returns the exit code, stdout and the first line of stderr.
    pub(super) fn run_captured(&self, line: &str) -> (u8, String, String) {
        logbus_kafka_common::captured::run(self.run, self.options(), line)
    }
}

#[cfg(test)]
mod tests;
