//! `logbus complete`, which the completion scripts call on every Tab press. It takes a partial command line and prints
//! the candidates for the word at the cursor, one per line. It is not a clap subcommand.
//!
//! `line` works out what to complete, `live` queries the cluster, and `scripts` holds the shell scripts. Errors are
//! never printed, because the shell would show them in the middle of the line being typed.

mod argparse;
mod line;
mod live;
pub(crate) mod scripts;
mod tools;

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use line::{CompletionContext, Values};
use logbus_kafka_tools::{self as kafka, Grammar};

/// The name of the hidden command.
pub(crate) const NAME: &str = "complete";
/// Output that makes the shell complete file names instead.
const FILES: &str = ":files";

/// A completion candidate and its description.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Candidate {
    value: String,
    description: String,
}

impl Candidate {
    fn new(value: impl Into<String>, description: &str) -> Candidate {
        let description = description.lines().next().unwrap_or_default().trim();
        Candidate { value: value.into(), description: description.to_owned() }
    }
}

/// Runs `logbus complete SHELL WORD…`. The words are the command line up to the cursor, and the last one is partial.
/// Bash instead passes the whole line as one argument, followed by its word-break characters.
pub(crate) fn run(args: &[OsString]) -> ExitCode {
    let mut args = args.iter().map(|arg| arg.to_string_lossy().into_owned());
    let shell = args.next().unwrap_or_default();
    let rest: Vec<String> = args.collect();
    let (words, breaks) = match shell.as_str() {
        "bash" => {
            let line = rest.first().map(String::as_str).unwrap_or_default();
            (line::split(line), rest.get(1).cloned().unwrap_or_default())
        }
        _ => (rest, String::new()),
    };
    let Some(context) = parse_context(&words) else { return ExitCode::SUCCESS };
    let found = candidates(&context);
    let mut out = std::io::stdout().lock();
    if found.is_empty() && context.values == Values::Files {
        let _ = writeln!(out, "{FILES}");
    }
    for candidate in found {
        let _ = match shell.as_str() {
            "bash" => writeln!(out, "{}", after_word_break(&candidate.value, &context.word, &breaks)),
            _ if candidate.description.is_empty() => writeln!(out, "{}", candidate.value),
            _ => writeln!(out, "{}\t{}", candidate.value, candidate.description),
        };
    }
    ExitCode::SUCCESS
}

/// Works out what to complete at the end of a command line. Returns `None` while the program name is still being typed.
fn parse_context(words: &[String]) -> Option<CompletionContext> {
    let tool = |at: usize| words.get(at).filter(|name| at + 1 < words.len() && kafka::is_tool(name));
    if let Some(at) = (0..2).find(|at| tool(*at).is_some()) {
        let words = &words[at..];
        return Some(match kafka::find(&words[0]).map(|tool| tool.grammar) {
            Some(Grammar::Options(parser)) => argparse::parse_context(parser, &[], words),
            Some(Grammar::Commands(tool)) => argparse::parse_context(&tool.parser, tool.commands, words),
            Some(Grammar::Jopt(options)) => tools::parse_context(options, words),
            Some(Grammar::None) | None => tools::parse_context(&[], words),
        });
    }
    (words.len() > 1).then(|| line::parse_context(&crate::app::command(), words))
}

/// Returns the candidates that match the partial word, in order.
fn candidates(context: &CompletionContext) -> Vec<Candidate> {
    let mut all = context.fixed.clone();
    if let Values::Live(kind) = &context.values {
        let named = |candidate: Candidate| Candidate { value: candidate.value + context.suffix, ..candidate };
        all.extend(live::candidates(*kind, context).into_iter().map(named));
    }
    // Candidates must include any prefix in the same word, such as `--topic=`.
    let mut matching: Vec<Candidate> = all
        .into_iter()
        .map(|candidate| Candidate { value: format!("{}{}", context.prefix, candidate.value), ..candidate })
        .filter(|candidate| candidate.value.starts_with(&context.word))
        .collect();
    matching.dedup_by(|a, b| a.value == b.value);
    matching
}

/// Returns the escaped part of a candidate that bash inserts. Bash treats `=` and `:` as word breaks.
fn after_word_break(value: &str, word: &str, breaks: &str) -> String {
    let kept = word.rfind(|c: char| breaks.contains(c) && matches!(c, '=' | ':')).map_or(0, |at| at + 1);
    let mut out = String::new();
    for c in value.get(kept..).unwrap_or_default().chars() {
        if c.is_whitespace() || "\\'\"$&|;<>()`*?[]{}!#".contains(c) {
            out.push('\\');
        }
        out.push(c);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(line: &str) -> Vec<String> {
        let context = parse_context(&line::split(line)).unwrap();
        candidates(&context).into_iter().map(|candidate| candidate.value).collect()
    }

    #[test]
    fn commands_options_and_fixed_values_are_completed() {
        assert_eq!(values("logbus top"), ["topics", "top"].map(String::from));
        assert_eq!(values("logbus topics desc"), ["describe"]);
        assert_eq!(values("logbus topics list --no-"), ["--no-headers"]);
        assert_eq!(values("logbus topics list -o js"), ["json"]);
        assert_eq!(values("logbus topics list --output=js"), ["--output=json"]);
        assert!(values("logbus topics list -b here:9092 --col").contains(&"--columns".to_owned()));
        assert!(parse_context(&line::split("logbus")).is_none() && parse_context(&[]).is_none());
    }

    #[test]
    fn options_of_kafkas_tools_are_completed() {
        assert_eq!(values("kafka-topics.sh --bootstrap-server a:1 --desc"), ["--describe"]);
        assert_eq!(values("logbus kafka-topics --unav"), ["--unavailable-partitions"]);
    }

    #[test]
    fn every_kafka_named_tool_completes_its_options() {
        // The shell scripts of these two pass words on, and have no table of them.
        let bare = ["kafka-server-stop", "zookeeper-shell"];
        for name in logbus_kafka_tools::names().filter(|name| !bare.contains(name)) {
            assert!(!values(&format!("{name}.sh --")).is_empty(), "{name}");
        }
    }

    #[test]
    fn bash_gets_only_the_part_after_a_word_break() {
        assert_eq!(after_word_break("--topic=clicks", "--topic=cl", " \t=:"), "clicks");
        assert_eq!(after_word_break("--topic=clicks", "--topic=cl", " \t"), "--topic=clicks");
        assert_eq!(after_word_break("a group", "a", "=:"), "a\\ group");
    }
}
