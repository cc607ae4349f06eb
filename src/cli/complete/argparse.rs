//! Completion for the Kafka-named tools that use argparse4j, which have options and subcommands.

use super::Candidate;
use super::line::{Asked, Live, Values};
use logbus_kafka_tools::grammar::argparse::{Argument, Parser, Takes};
use logbus_kafka_tools::grammar::commands::Command;
use logbus_model::SortRows as _;

/// Works out what to complete. `words` has at least two elements and starts with the tool's name.
pub(super) fn asked(mut parser: &'static Parser, mut commands: &'static [Command], words: &[String]) -> Asked {
    let word = words.last().cloned().unwrap_or_default();
    let (mut given, mut pending) = (Vec::new(), None);
    for word in &words[1..words.len() - 1] {
        if word.starts_with('-') {
            let (flag, value) = word.split_once('=').map_or((word.as_str(), None), |(flag, value)| (flag, Some(value)));
            let argument = find(parser, flag);
            if let (Some(argument), Some(value)) = (argument, value) {
                given.push((name(argument).to_owned(), value.to_owned()));
            }
            pending = argument.filter(|argument| value.is_none() && takes_words(argument));
        } else if let Some(argument) = pending {
            given.push((name(argument).to_owned(), word.clone()));
            pending = Some(argument).filter(|argument| argument.takes == Takes::Words);
        } else if let Some(command) = commands.iter().find(|command| command.name == word) {
            (parser, commands) = (&command.parser, &[]);
        }
    }
    let mut asked = Asked::new(&word, given);
    if let Some(argument) = pending.filter(|_| !word.starts_with('-')) {
        take_value(&mut asked, argument);
    } else if let Some((flag, _)) = word.split_once('=') {
        if let Some(argument) = find(parser, flag).filter(|argument| takes_words(argument)) {
            asked.before = format!("{flag}=");
            take_value(&mut asked, argument);
        }
    } else if word.starts_with('-') || (word.is_empty() && commands.is_empty()) {
        asked.fixed.extend(parser.arguments.iter().map(|a| Candidate::new(format!("--{}", name(a)), a.help)));
        asked.fixed.sort_rows_by(|a, b| a.value.cmp(&b.value));
    } else if commands.is_empty() {
        asked.values = Values::Files;
    } else {
        asked.fixed.extend(commands.iter().map(|command| Candidate::new(command.name, command.help)));
    }
    asked
}

fn find(parser: &Parser, flag: &str) -> Option<&'static Argument> {
    parser.arguments.iter().find(|argument| argument.flags.contains(&flag))
}

/// Returns the long option name, without dashes.
fn name(argument: &Argument) -> &'static str {
    let long = argument.flags.iter().find_map(|flag| flag.strip_prefix("--"));
    long.unwrap_or_else(|| argument.flags[0].trim_start_matches('-'))
}

const fn takes_words(argument: &Argument) -> bool {
    matches!(argument.takes, Takes::One(_) | Takes::Words)
}

fn take_value(asked: &mut Asked, argument: &Argument) {
    asked.fixed.extend(argument.choices.iter().map(|choice| Candidate::new(*choice, "")));
    asked.values = match name(argument) {
        "topic" => Values::Live(Live::Topic),
        "group-id" => Values::Live(Live::Group),
        "broker-id" | "id" => Values::Live(Live::Broker),
        name if ["config", "file", "snapshot", "directory"].iter().any(|word| name.ends_with(word)) => Values::Files,
        _ => Values::None,
    };
}

#[cfg(test)]
mod tests {
    use super::super::{candidates, line::split};
    use super::*;
    use logbus_kafka_tools::{Grammar, find as tool};

    fn at(line: &str) -> Asked {
        let words = split(line);
        match tool(&words[0]).unwrap().grammar {
            Grammar::Options(parser) => asked(parser, &[], &words),
            Grammar::Commands(tool) => asked(&tool.parser, tool.commands, &words),
            other => panic!("{other:?}"),
        }
    }

    fn offered(line: &str) -> Vec<String> {
        candidates(&at(line)).into_iter().map(|candidate| candidate.value).collect()
    }

    #[test]
    fn completes_subcommands_and_their_options() {
        assert_eq!(offered("kafka-storage.sh r"), ["random-uuid"]);
        assert_eq!(offered("kafka-features.sh --bootstrap-server a:1 desc"), ["describe"]);
        assert_eq!(offered("kafka-storage format --cluster"), ["--cluster-id"]);
        assert_eq!(offered("kafka-storage --cluster"), [] as [&str; 0]);
        assert_eq!(offered("kafka-producer-perf-test --num"), ["--num-records"]);
        assert_eq!(offered("kafka-verifiable-consumer.sh --topic t --group-i"), ["--group-id", "--group-instance-id"]);
    }

    #[test]
    fn completes_names_files_and_choices() {
        assert_eq!(
            at("kafka-transactions --bootstrap-server a:1 describe-producers --topic ").values,
            Values::Live(Live::Topic)
        );
        assert_eq!(at("kafka-verifiable-consumer --group-id=").values, Values::Live(Live::Group));
        assert_eq!(at("kafka-storage format -c ").values, Values::Files);
        assert_eq!(at("kafka-metadata-shell --snapshot ").values, Values::Files);
        assert_eq!(offered("kafka-verifiable-producer --acks -"), offered("kafka-verifiable-producer -"));
        let asked = at("kafka-producer-perf-test --bootstrap-server a:1 --topic t");
        assert!(asked.given.contains(&("bootstrap-server".into(), "a:1".into())), "{asked:?}");
    }
}
