//! Shared code of the verifiable clients: arguments and JSON events.

pub mod consumer;
pub mod producer;
pub mod share_consumer;

use std::fmt;
use std::io::{self, Write};

use serde_json::Value;

use logbus_client::Properties;
use logbus_kafka_common::cluster::load;
use logbus_kafka_common::grammar::argparse::{Namespace, ParseError, Parser};
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java::millis;
use logbus_kafka_common::report;

/// Parses a tool's arguments. Without arguments, prints the help and exits with 0.
pub(crate) fn parse(parser: &Parser, args: &[String], streams: &mut Streams<'_>) -> Result<Namespace, Stop> {
    if args.is_empty() {
        streams.out.write_all(parser.help().as_bytes())?;
        return Err(Stop::Exit(0));
    }
    match parser.parse(args) {
        Ok(options) => Ok(options),
        // Kafka's tools exit with 1 after printing their help.
        Err(ParseError::Help) => {
            streams.out.write_all(parser.help().as_bytes())?;
            Err(Stop::Exit(1))
        }
        Err(ParseError::Error(message, unknown)) => Err(parse_failure(parser, &message, unknown.as_deref())),
    }
}

/// Returns the error for an invalid command line.
pub(crate) fn parse_failure(parser: &Parser, message: &str, unknown: Option<&str>) -> Stop {
    Stop::Failure(parser.error(message, unknown).trim_end().to_owned())
}

/// Loads the properties from `--command-config` or its deprecated name `old`.
///
/// # Errors
/// Fails if both options are given, or if the file cannot be read.
pub(crate) fn load_command_config(
    parser: &Parser,
    options: &Namespace,
    old: &str,
    streams: &mut Streams<'_>,
) -> Result<Properties, Stop> {
    let (file, deprecated) = match (options.value("--command-config"), options.value(old)) {
        (Some(_), Some(_)) => {
            let text = format!("Options {old} and --command-config are mutually exclusive.");
            return Err(parse_failure(parser, &text, None));
        }
        (Some(file), None) => (file, false),
        (None, Some(file)) => (file, true),
        (None, None) => return Ok(Properties::default()),
    };
    if deprecated {
        writeln!(
            streams.out,
            "Option {old} has been deprecated and will be removed in a future version. Use --command-config instead."
        )?;
    }
    load(file).map_err(|failure| parse_failure(parser, &failure.message, None))
}

/// A JSON object that keeps its fields in insertion order.
#[derive(Debug, Default)]
pub(crate) struct Object(String);

impl Object {
    /// Adds a field.
    pub(crate) fn with(mut self, key: &str, value: impl Into<Value>) -> Object {
        self.add(key, &value.into().to_string());
        self
    }

    /// Adds a field that holds a list of objects.
    pub(crate) fn with_all(mut self, key: &str, values: impl IntoIterator<Item = Object>) -> Object {
        let values: Vec<String> = values.into_iter().map(|object| object.to_string()).collect();
        self.add(key, &format!("[{}]", values.join(",")));
        self
    }

    fn add(&mut self, key: &str, value: &str) {
        if !self.0.is_empty() {
            self.0.push(',');
        }
        self.0.push_str(&format!("\"{key}\":{value}"));
    }
}

impl fmt::Display for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{{{}}}", self.0)
    }
}

/// Prints an event as one line of JSON: the timestamp, the name, and then the other fields.
pub(crate) fn event(out: &mut dyn Write, name: &str, rest: Object) -> io::Result<()> {
    let mut line = Object::default().with("timestamp", millis()).with("name", name);
    if !rest.0.is_empty() {
        line.0.push(',');
        line.0.push_str(&rest.0);
    }
    print(out, &line.to_string())
}

/// Prints a line of JSON, which is the same in every output format.
pub(crate) fn print(out: &mut dyn Write, line: &str) -> io::Result<()> {
    report::event(line)?;
    writeln!(out, "{line}")?;
    out.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_keep_their_order_and_none_is_null() {
        let mut out = Vec::new();
        let part = Object::default().with("z", 1).with("a", "\"");
        event(&mut out, "records_consumed", Object::default().with("key", None::<String>).with_all("parts", [part]))
            .unwrap();
        let line = String::from_utf8(out).unwrap();
        let (head, rest) = line.split_once(",\"name\"").unwrap();
        assert!(head.starts_with("{\"timestamp\":1"), "{head}");
        assert_eq!(rest, ":\"records_consumed\",\"key\":null,\"parts\":[{\"z\":1,\"a\":\"\\\"\"}]}\n");
    }
}
