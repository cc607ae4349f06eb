//! Option checks and the option table of Kafka's jopt-simple tools (`org.apache.kafka.server.util.CommandLineUtils`),
//! and the ways in which a tool can exit.

use std::io::{self, Write};

use crate::grammar::jopt::{Arg, Opt, OptionError, Options};
use crate::report;
use logbus_model::SortRows as _;

/// `--help`, which every tool has (`CommandDefaultOptions`).
pub const HELP: Opt = Opt::flag("help", "Show this help.");
/// `--version`, which every tool has.
pub const VERSION: Opt = Opt::flag("version", "Show the Apache Kafka version that this tool is compatible with.");

/// The Kafka release that these tools match. `--version` prints it, because runbooks check it.
pub const KAFKA_VERSION: &str = "4.4.0";
/// The commit of that release, which `kafka-transactions` prints with the version.
pub const KAFKA_COMMIT: &str = "1156b2752aaa28ea";

/// The output streams of a tool. Tests use buffers.
pub struct Streams<'a> {
    /// Standard output.
    pub out: &'a mut dyn Write,
    /// Standard error.
    pub err: &'a mut dyn Write,
}

/// The reason why a tool exits early.
#[derive(Debug)]
pub enum Stop {
    /// Prints the message and the option table to stderr, and exits with 1 (`CommandLineUtils.printUsageAndExit`).
    Usage(String),
    /// Prints the message to stderr, and exits with 1.
    Failure(String),
    /// Exits with this code, without further output.
    Exit(u8),
    /// An I/O error, usually a closed output stream.
    Io(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Stop {
        Stop::Io(error)
    }
}

impl Stop {
    /// Formats an error like an exception that escapes Java's `main`.
    pub fn uncaught(exception: &str, message: impl std::fmt::Display) -> Stop {
        let message = message.to_string();
        let colon = if message.is_empty() { "" } else { ": " };
        Stop::Failure(format!("Exception in thread \"main\" {exception}{colon}{message}"))
    }

    /// Like [`Stop::uncaught`], for an option error.
    pub fn uncaught_option(error: OptionError) -> Stop {
        Stop::uncaught(&format!("joptsimple.{}", error.exception()), error)
    }

    /// Formats an option error followed by the option table, like tools that catch the parser's exception.
    pub fn usage_option(error: OptionError) -> Stop {
        Stop::Usage(error.to_string())
    }

    /// Prints the error, if there is one, and returns the exit code.
    pub fn finish(&self, table: &[Opt], streams: &mut Streams<'_>) -> u8 {
        let written = match self {
            Stop::Usage(message) => writeln!(streams.err, "{message}").and_then(|()| print_table(table, streams.err)),
            Stop::Failure(message) => writeln!(streams.err, "{message}"),
            Stop::Exit(_) | Stop::Io(_) => Ok(()),
        };
        match self {
            Stop::Exit(code) => *code,
            // A closed pipe is not a failure, because Java's print streams ignore write errors.
            Stop::Io(error) if error.kind() == io::ErrorKind::BrokenPipe => 0,
            _ if written.is_err() => 1,
            _ => 1,
        }
    }
}

/// Handles `--help` and an empty command line, which print the option table and exit with 1, and `--version`, which
/// prints the version and exits with 0.
///
/// # Errors
/// Returns [`Stop`] in each of these cases.
pub fn help_or_version(options: &Options, no_args: bool, about: &str, streams: &mut Streams<'_>) -> Result<(), Stop> {
    if options.has("help") {
        report::help_shown();
    }
    if no_args || options.has("help") {
        return Err(Stop::Usage(about.to_owned()));
    }
    if options.has("version") {
        writeln!(streams.out, "{KAFKA_VERSION}")?;
        return Err(Stop::Exit(0));
    }
    Ok(())
}

/// Fails unless every option in `names` is present.
pub fn require(options: &Options, names: &[&str]) -> Result<(), Stop> {
    match names.iter().find(|name| !options.has(name)) {
        Some(name) => Err(Stop::Usage(format!("Missing required argument \"[{name}]\""))),
        None => Ok(()),
    }
}

/// Fails if `used` is combined with any of `others`.
pub fn forbid(options: &Options, used: &str, others: &[&str]) -> Result<(), Stop> {
    if !options.has(used) {
        return Ok(());
    }
    match others.iter().find(|other| options.has(other)) {
        Some(other) => Err(Stop::Usage(format!("Option \"[{used}]\" can't be used with option \"[{other}]\""))),
        None => Ok(()),
    }
}

/// Returns the name that was used for an option that also has a deprecated name. Defaults to the new name.
///
/// # Errors
/// Returns a usage error if both names were used.
pub fn name_in_use(options: &Options, new: &'static str, old: &'static str) -> Result<&'static str, Stop> {
    match (options.has(new), options.has(old)) {
        (true, true) => Err(Stop::Usage(format!("Options --{new} and --{old} cannot be specified together."))),
        (false, true) => Ok(old),
        _ => Ok(new),
    }
}

/// Like [`name_in_use`], for tools whose error message lists the old name first.
///
/// # Errors
/// See [`name_in_use`].
pub fn name_in_use_old_first(options: &Options, old: &'static str, new: &'static str) -> Result<&'static str, Stop> {
    // The new name is still the default when neither was given.
    if options.has(new) { name_in_use(options, old, new) } else { name_in_use(options, new, old) }
}

/// Writes a log line in the log4j layout of Kafka's tools.
pub fn log4j(level: &str, text: impl std::fmt::Display, err: &mut dyn Write) -> io::Result<()> {
    let now = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S,%3f").to_string();
    writeln!(err, "[{now}] {level} {text}")
}

/// Fails unless exactly one of `names` is present.
pub fn exactly_one_of(options: &Options, names: &[&str]) -> Result<(), Stop> {
    if names.iter().filter(|name| options.has(name)).count() == 1 {
        return Ok(());
    }
    let list: Vec<String> = names.iter().map(|name| format!("[{name}]")).collect();
    Err(Stop::Usage(format!("Exactly one of the following arguments is required: {}", list.join(", "))))
}

/// Parses `key=value` arguments (`CommandLineUtils.parseKeyValueArgs`). An argument without `=` is a key with an empty
/// value.
pub fn key_values(words: &[&str]) -> Vec<(String, String)> {
    let pair = |word: &&str| {
        let (key, value) = word.split_once('=').unwrap_or((word, ""));
        (key.to_owned(), value.to_owned())
    };
    words.iter().map(pair).collect()
}

/// Prints the option table like jopt-simple's default formatter: two columns in 80 characters, with a hanging indent of
/// two.
fn print_table(table: &[Opt], out: &mut dyn Write) -> io::Result<()> {
    const WIDTH: usize = 80;
    const GAP: usize = 2;
    let mut rows =
        vec![("Option".to_owned(), "Description".to_owned()), ("------".to_owned(), "-----------".to_owned())];
    let mut shown: Vec<&Opt> = table.iter().filter(|opt| !opt.hidden).collect();
    shown.sort_rows_by_key(|opt| opt.name);
    rows.extend(shown.into_iter().map(|opt| (left_cell(opt), right_cell(opt))));
    let widest = |cell: fn(&(String, String)) -> &String, rows: &[(String, String)]| {
        rows.iter().flat_map(|row| cell(row).split('\n')).map(|line| line.chars().count()).max().unwrap_or(0)
    };
    let left = widest(|row| &row.0, &rows).min((WIDTH - GAP) / 2);
    let right = widest(|row| &row.1, &rows).min(WIDTH - left - GAP);
    for (option, description) in rows {
        let options = wrap(&option, left);
        let descriptions = wrap(&description, right);
        for line in 0..options.len().max(descriptions.len()) {
            let cell = |lines: &[String]| lines.get(line).cloned().unwrap_or_default();
            writeln!(out, "{:left$}{:GAP$}{:right$}", cell(&options), "", cell(&descriptions))?;
        }
    }
    Ok(())
}

fn left_cell(opt: &Opt) -> String {
    let typed = |ty: &str, placeholder: &str| match placeholder {
        "" => ty.to_owned(),
        _ => format!("{ty}: {placeholder}"),
    };
    match opt.arg {
        Arg::None => format!("--{}", opt.name),
        Arg::Required(ty, placeholder) => format!("--{} <{}>", opt.name, typed(ty.name(), placeholder)),
        Arg::Optional(ty, placeholder) => format!("--{} [{}]", opt.name, typed(ty.name(), placeholder)),
    }
}

fn right_cell(opt: &Opt) -> String {
    match opt.default {
        Some(default) => format!("{} (default: {default})", opt.description),
        None => opt.description.to_owned(),
    }
}

/// Wraps text after spaces and hyphens, and inside dotted names. Continuation lines are indented by two spaces.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    for paragraph in text.trim().split('\n') {
        let mut line = String::new();
        for word in line_break_segments(paragraph) {
            if line.chars().count() + word.chars().count() > width {
                lines.push(line.trim_end().to_owned());
                line = String::from("  ");
            }
            line.push_str(word);
        }
        if !line.is_empty() {
            lines.push(line);
        }
    }
    lines
}

/// Splits text at the possible line breaks, like Java's `BreakIterator`.
pub(crate) fn line_break_segments(text: &str) -> impl Iterator<Item = &str> {
    let mut rest = text;
    std::iter::from_fn(move || {
        if rest.is_empty() {
            return None;
        }
        let mut chars = rest.char_indices().peekable();
        let mut end = rest.len();
        while let Some((_, c)) = chars.next() {
            let Some(&(at, next)) = chars.peek() else { break };
            let after_blank = c == ' ' && next != ' ';
            let after_mark =
                (c == '-' && next != ' ' && next != '-') || (matches!(c, '.' | ':') && next.is_alphabetic());
            if after_blank || after_mark {
                end = at;
                break;
            }
        }
        let (piece, tail) = rest.split_at(end);
        rest = tail;
        Some(piece)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grammar::jopt::{Type, parse};

    const TABLE: &[Opt] = &[
        HELP,
        VERSION,
        Opt::required(
            "topic",
            Type::String,
            "topic",
            "The topic to create, alter, describe or delete; a regular expression but for --create.",
        ),
        Opt::optional("codec", Type::String, "", "The codec.").or("gzip"),
        Opt::flag("list", "List."),
    ];

    fn options(line: &[&str]) -> Options {
        parse(TABLE, &line.iter().map(|&word| word.to_owned()).collect::<Vec<_>>()).unwrap()
    }

    fn usage(stop: Result<(), Stop>) -> String {
        match stop {
            Err(Stop::Usage(message)) => message,
            other => panic!("not a usage error: {other:?}"),
        }
    }

    #[test]
    fn option_check_messages_match_kafka() {
        assert_eq!(usage(require(&options(&[]), &["topic"])), "Missing required argument \"[topic]\"");
        assert_eq!(
            usage(forbid(&options(&["--topic", "t", "--list"]), "topic", &["codec", "list"])),
            "Option \"[topic]\" can't be used with option \"[list]\""
        );
        assert_eq!(
            usage(exactly_one_of(&options(&[]), &["topic", "list"])),
            "Exactly one of the following arguments is required: [topic], [list]"
        );
        let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
        assert_eq!(key_values(&["a=b=c", "d=", "e"]), [pair("a", "b=c"), pair("d", ""), pair("e", "")]);
    }

    #[test]
    fn rejects_old_and_new_option_name_together() {
        assert_eq!(name_in_use(&options(&[]), "topic", "codec").unwrap(), "topic");
        assert_eq!(name_in_use(&options(&["--codec", "x"]), "topic", "codec").unwrap(), "codec");
        let both = name_in_use(&options(&["--codec", "x", "--topic", "t"]), "topic", "codec");
        assert_eq!(usage(both.map(drop)), "Options --topic and --codec cannot be specified together.");
    }

    #[test]
    fn option_table_matches_jopt_simple() {
        let mut text = Vec::new();
        print_table(TABLE, &mut text).unwrap();
        let text = String::from_utf8(text).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines[0].trim_end(), "Option                   Description");
        assert_eq!(lines[1].trim_end(), "------                   -----------");
        assert_eq!(lines[2].trim_end(), "--codec [String]         The codec. (default: gzip)");
        assert_eq!(lines[4].trim_end(), "--list                   List.");
        assert_eq!(lines[5].trim_end(), "--topic <String: topic>  The topic to create, alter, describe or delete; a");
        assert!(lines[6].starts_with(&format!("{:27}regular expression", "")));
        assert!(lines.iter().all(|line| line.len() == lines[0].len() && line.len() <= 80));
    }
}
