//! Completion for the Kafka-named tools that use argparse4j, which have options and subcommands.

use super::Candidate;
use super::line::{CompletionContext, NameKind, Values};
use logbus_kafka_common::grammar::argparse::{Argument, Parser, Takes};
use logbus_kafka_common::grammar::commands::Command;
use logbus_model::SortRows as _;

/// Works out what to complete. `words` has at least two elements and starts with the tool's name.
pub(super) fn parse_context(
    mut parser: &'static Parser,
    mut commands: &'static [Command],
    words: &[String],
) -> CompletionContext {
    let word = words.last().cloned().unwrap_or_default();
    let mut given = Vec::new();
    let mut pending = None;
    for word in &words[1..words.len() - 1] {
        if word.starts_with('-') {
            let (flag, value) = word.split_once('=').map_or((word.as_str(), None), |(flag, value)| (flag, Some(value)));
            let argument = find(parser, flag);
            if let (Some(argument), Some(value)) = (argument, value) {
                given.push((name(argument).to_owned(), value.to_owned()));
            }
            pending = argument.filter(|argument| value.is_none() && takes_value(argument));
        } else if let Some(argument) = pending {
            given.push((name(argument).to_owned(), word.clone()));
            pending = Some(argument).filter(|argument| argument.takes == Takes::Words);
        } else if let Some(command) = commands.iter().find(|command| command.name == word) {
            (parser, commands) = (&command.parser, &[]);
        }
    }
    let mut context = CompletionContext::new(&word, given);
    if let Some(argument) = pending.filter(|_| !word.starts_with('-')) {
        complete_value(&mut context, argument);
    } else if let Some((flag, _)) = word.split_once('=') {
        if let Some(argument) = find(parser, flag).filter(|argument| takes_value(argument)) {
            context.prefix = format!("{flag}=");
            complete_value(&mut context, argument);
        }
    } else if word.starts_with('-') || (word.is_empty() && commands.is_empty()) {
        context.fixed.extend(parser.arguments.iter().map(|a| Candidate::new(format!("--{}", name(a)), a.help)));
        context.fixed.sort_rows_by(|a, b| a.value.cmp(&b.value));
    } else if commands.is_empty() {
        context.values = Values::Files;
    } else {
        context.fixed.extend(commands.iter().map(|command| Candidate::new(command.name, command.help)));
    }
    context
}

fn find(parser: &Parser, flag: &str) -> Option<&'static Argument> {
    parser.arguments.iter().find(|argument| argument.flags.contains(&flag))
}

/// Returns the long option name, without dashes.
fn name(argument: &Argument) -> &'static str {
    let long = argument.flags.iter().find_map(|flag| flag.strip_prefix("--"));
    long.unwrap_or_else(|| argument.flags[0].trim_start_matches('-'))
}

const fn takes_value(argument: &Argument) -> bool {
    matches!(argument.takes, Takes::One(_) | Takes::Words)
}

fn complete_value(context: &mut CompletionContext, argument: &Argument) {
    context.fixed.extend(argument.choices.iter().map(|choice| Candidate::new(*choice, "")));
    context.values = match name(argument) {
        "topic" => Values::Live(NameKind::Topic),
        "group-id" => Values::Live(NameKind::Group),
        "broker-id" | "id" => Values::Live(NameKind::Broker),
        name if ["config", "file", "snapshot", "directory"].iter().any(|word| name.ends_with(word)) => Values::Files,
        _ => Values::None,
    };
}

#[cfg(test)]
mod tests {
    use super::super::{candidates, line::split};
    use super::*;
    use logbus_kafka_tools::{Grammar, find as tool};

    fn at(line: &str) -> CompletionContext {
        let words = split(line);
        match tool(&words[0]).unwrap().grammar {
            Grammar::Options(parser) => parse_context(parser, &[], &words),
            Grammar::Commands(tool) => parse_context(&tool.parser, tool.commands, &words),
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
            Values::Live(NameKind::Topic)
        );
        assert_eq!(at("kafka-verifiable-consumer --group-id=").values, Values::Live(NameKind::Group));
        assert_eq!(at("kafka-storage format -c ").values, Values::Files);
        assert_eq!(at("kafka-metadata-shell --snapshot ").values, Values::Files);
        assert_eq!(offered("kafka-verifiable-producer --acks -"), offered("kafka-verifiable-producer -"));
        let context = at("kafka-producer-perf-test --bootstrap-server a:1 --topic t");
        assert!(context.given.contains(&("bootstrap-server".into(), "a:1".into())), "{context:?}");
    }
}
