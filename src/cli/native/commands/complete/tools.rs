//! Completion of options and their values for the Kafka-named tools that use jopt-simple.

use super::Candidate;
use super::line::{CompletionContext, NameKind, Values};
use logbus_kafka_common::grammar::jopt::{Arg, Opt};
use logbus_model::SortRows as _;

/// Works out what to complete. `words` has at least two elements and starts with the tool's name.
pub(super) fn parse_context(options: &[Opt], words: &[String]) -> CompletionContext {
    let word = words.last().cloned().unwrap_or_default();
    let takes = |name: &str| options.iter().any(|opt| opt.name == name && matches!(opt.arg, Arg::Required(..)));
    let mut given = Vec::new();
    let mut pending = None;
    for word in &words[1..words.len() - 1] {
        if let Some(name) = pending.take() {
            given.push((name, word.clone()));
        } else if let Some(name) = word.strip_prefix("--") {
            match name.split_once('=') {
                Some((name, value)) => given.push((name.to_owned(), value.to_owned())),
                None if takes(name) || options.is_empty() => pending = Some(name.to_owned()),
                None => {}
            }
        }
    }
    let entity = given.iter().find(|(name, _)| name == "entity-type").map(|(_, kind)| kind.clone());
    let mut context = CompletionContext::new(&word, given);
    if let Some(name) = pending {
        context.values = values(&name, entity.as_deref());
        return context;
    }
    match word.split_once('=') {
        Some((name, _)) if takes(name.trim_start_matches('-')) => {
            context.prefix = format!("{name}=");
            context.values = values(name.trim_start_matches('-'), entity.as_deref());
        }
        _ if word.starts_with('-') || word.is_empty() => {
            let mut shown: Vec<_> = options.iter().filter(|opt| !opt.hidden).collect();
            shown.sort_rows_by_key(|opt| opt.name);
            context.fixed.extend(shown.iter().map(|opt| Candidate::new(format!("--{}", opt.name), opt.description)));
        }
        _ => context.values = Values::Files,
    }
    context
}

/// Returns the source of candidates for an option's value.
fn values(option: &str, entity: Option<&str>) -> Values {
    let live = match (option, entity) {
        ("topic" | "include", _) | ("entity-name", Some("topics")) => NameKind::Topic,
        ("group" | "consumer-group", _) | ("entity-name", Some("groups")) => NameKind::Group,
        ("broker-list" | "broker-id", _) | ("entity-name", Some("brokers" | "broker-loggers")) => NameKind::Broker,
        ("add-config" | "delete-config" | "config", _) => NameKind::ConfigKey,
        _ if option.contains("config") || option.contains("file") => return Values::Files,
        _ => return Values::None,
    };
    Values::Live(live)
}

#[cfg(test)]
mod tests {
    use super::super::line::split;
    use super::*;

    fn at(line: &str) -> CompletionContext {
        let words = split(line);
        parse_context(logbus_kafka_tools::find(&words[0]).unwrap().options(), &words)
    }

    #[test]
    fn completes_names_after_options_that_take_them() {
        let of = |line: &str| at(line).values;
        assert_eq!(of("kafka-topics --bootstrap-server a:1 --describe --topic c"), Values::Live(NameKind::Topic));
        assert_eq!(of("kafka-consumer-groups.sh --describe --group "), Values::Live(NameKind::Group));
        assert_eq!(of("kafka-configs --entity-type brokers --entity-name "), Values::Live(NameKind::Broker));
        assert_eq!(of("kafka-topics --command-config "), Values::Files);
        assert_eq!(of("kafka-topics --topic t --list "), Values::None);
        let context = at("kafka-topics --bootstrap-server a:1 --describe --topic c");
        assert!(context.given.contains(&("bootstrap-server".into(), "a:1".into())));
    }
}
