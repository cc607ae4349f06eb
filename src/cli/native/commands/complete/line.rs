//! Works out what to complete in a partial native command line.

use clap::{Arg, ArgAction, Command};

use super::Candidate;

/// A kind of name that must be looked up in the cluster or in the user's files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum NameKind {
    Topic,
    Group,
    Broker,
    Profile,
    /// Config names of the resource that the command line refers to.
    ConfigKey,
    /// The changes that `undo` can revert.
    Change,
}

/// The source of dynamic candidates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Values {
    /// No dynamic candidates.
    None,
    /// File names, which the shell completes.
    Files,
    Live(NameKind),
}

/// The completion context at the cursor.
#[derive(Clone, Debug)]
pub(super) struct CompletionContext {
    /// The partial word.
    pub(super) word: String,
    /// The part of the word before the value, such as `--topic=` or `clicks,`.
    pub(super) prefix: String,
    /// Text to append to the value, such as `=`.
    pub(super) suffix: &'static str,
    /// Static candidates.
    pub(super) fixed: Vec<Candidate>,
    pub(super) values: Values,
    /// Options already on the line that select the cluster or the config resource, with their values.
    pub(super) given: Vec<(String, String)>,
}

/// The options to record in [`CompletionContext::given`].
const RECORDED_OPTIONS: &[&str] = &[
    "bootstrap-server",
    "profile",
    "command-config",
    "ssh",
    "proxy",
    "map-address",
    "topic",
    "broker",
    "all-brokers",
    "group",
    "broker-logger",
    "client-metrics",
];

/// Splits a partial line as a shell does. The last word may be empty.
pub(super) fn split(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word = String::new();
    let mut in_word = false;
    let mut quote = None;
    let mut escaped = false;
    for c in line.chars() {
        match (quote, c) {
            _ if escaped => {
                word.push(c);
                escaped = false;
            }
            (Some('\''), c) if c != '\'' => word.push(c),
            (_, '\\') => (in_word, escaped) = (true, true),
            (Some(q), c) if q == c => quote = None,
            (None, '\'' | '"') => (in_word, quote) = (true, Some(c)),
            (None, c) if c.is_whitespace() => {
                if in_word {
                    words.push(std::mem::take(&mut word));
                }
                in_word = false;
            }
            (None, '|' | ';' | '&') => {
                words.clear();
                word.clear();
                in_word = false;
            }
            (_, c) => {
                word.push(c);
                in_word = true;
            }
        }
    }
    words.push(word);
    words
}

/// Works out what to complete in a native command line. `words` has at least two elements.
pub(super) fn parse_context(root: &Command, words: &[String]) -> CompletionContext {
    let mut root = root.clone();
    root.build();
    let word = words.last().cloned().unwrap_or_default();
    let before = &words[1..words.len() - 1];
    let mut parser =
        LineParser { command: &root, path: Vec::new(), positionals: 0, pending: None, only_positionals: false };
    let mut given = Vec::new();
    for word in before {
        parser.consume(word, &mut given);
    }
    let mut context = CompletionContext::new(&word, given);
    if let Some(arg) = parser.pending {
        context.complete_value(&parser.path, arg, &word);
        return context;
    }
    if !parser.only_positionals
        && word.starts_with("--")
        && let Some((name, value)) = word.split_once('=')
    {
        if let Some(arg) = parser.long(&name[2..]).filter(|arg| takes_value(arg)) {
            context.prefix = format!("{name}=");
            context.complete_value(&parser.path, arg, value);
        }
        return context;
    }
    if !parser.only_positionals && word.starts_with('-') {
        context.fixed = parser.options();
        return context;
    }
    if parser.positionals == 0 {
        let visible = parser.command.get_subcommands().filter(|sub| !sub.is_hide_set());
        context.fixed.extend(visible.map(|sub| Candidate::new(sub.get_name(), &about(sub.get_about()))));
    }
    if let Some(arg) = parser.positional() {
        context.complete_value(&parser.path, arg, &word);
    }
    context
}

fn about(text: Option<&clap::builder::StyledStr>) -> String {
    text.map(ToString::to_string).unwrap_or_default()
}

fn takes_value(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Set | ArgAction::Append)
}

/// Parser state for the words before the cursor.
struct LineParser<'a> {
    command: &'a Command,
    path: Vec<&'a str>,
    /// Number of positional arguments so far.
    positionals: usize,
    /// The option whose value comes next.
    pending: Option<&'a Arg>,
    /// Whether `--` has been seen.
    only_positionals: bool,
}

impl<'a> LineParser<'a> {
    fn consume(&mut self, word: &str, given: &mut Vec<(String, String)>) {
        let mut keep = |arg: &Arg, value: &str| {
            if let Some(name) = arg.get_long().filter(|name| RECORDED_OPTIONS.contains(name)) {
                given.push((name.to_owned(), value.to_owned()));
            }
        };
        if let Some(arg) = self.pending.take() {
            keep(arg, word);
            return;
        }
        if self.only_positionals {
            self.positionals += 1;
        } else if word == "--" {
            self.only_positionals = true;
        } else if let Some(name) = word.strip_prefix("--") {
            let (name, value) = name.split_once('=').map_or((name, None), |(name, value)| (name, Some(value)));
            match (self.long(name), value) {
                (Some(arg), Some(value)) => keep(arg, value),
                (Some(arg), None) if needs_value(arg) => self.pending = Some(arg),
                (Some(arg), None) => keep(arg, ""),
                (None, _) => {}
            }
        } else if word.len() > 1 && word.starts_with('-') {
            for (at, letter) in word.char_indices().skip(1) {
                let Some(arg) = self.short(letter) else { break };
                if takes_value(arg) {
                    match &word[at + letter.len_utf8()..] {
                        "" if needs_value(arg) => self.pending = Some(arg),
                        value => keep(arg, value.trim_start_matches('=')),
                    }
                    break;
                }
            }
        } else if let Some(sub) = self.command.find_subcommand(word).filter(|_| self.positionals == 0) {
            self.command = sub;
            self.path.push(sub.get_name());
        } else {
            self.positionals += 1;
        }
    }

    fn long(&self, name: &str) -> Option<&'a Arg> {
        self.command
            .get_arguments()
            .find(|arg| arg.get_long() == Some(name) || arg.get_all_aliases().unwrap_or_default().contains(&name))
    }

    fn short(&self, letter: char) -> Option<&'a Arg> {
        self.command.get_arguments().find(|arg| arg.get_short() == Some(letter))
    }

    /// Returns the positional argument at the cursor. The last one may take several values.
    fn positional(&self) -> Option<&'a Arg> {
        let all: Vec<&Arg> = self.command.get_positionals().collect();
        let several = |arg: &&&Arg| {
            matches!(arg.get_action(), ArgAction::Append) || arg.get_num_args().is_some_and(|n| n.max_values() > 1)
        };
        all.get(self.positionals).or_else(|| all.last().filter(several)).copied()
    }

    fn options(&self) -> Vec<Candidate> {
        let visible = self.command.get_arguments().filter(|arg| !arg.is_positional() && !arg.is_hide_set());
        let named = visible.filter_map(|arg| Some((arg, arg.get_long()?)));
        named.map(|(arg, name)| Candidate::new(format!("--{name}"), &about(arg.get_help()))).collect()
    }
}

fn needs_value(arg: &Arg) -> bool {
    takes_value(arg) && arg.get_num_args().is_none_or(|n| n.min_values() > 0)
}

impl CompletionContext {
    /// Creates a context with no candidates.
    pub(super) fn new(word: &str, given: Vec<(String, String)>) -> CompletionContext {
        CompletionContext {
            word: word.to_owned(),
            prefix: String::new(),
            suffix: "",
            fixed: Vec::new(),
            values: Values::None,
            given,
        }
    }

    /// Sets up completion of the value of `arg`, of which `so_far` has been typed.
    fn complete_value(&mut self, path: &[&str], arg: &Arg, so_far: &str) {
        if let Some(separator) = arg.get_value_delimiter()
            && let Some(at) = so_far.rfind(separator)
        {
            self.prefix.push_str(&so_far[..at + separator.len_utf8()]);
        }
        let possible = arg.get_possible_values();
        if !possible.is_empty() {
            let visible = possible.iter().filter(|value| !value.is_hide_set());
            self.fixed.extend(visible.map(|value| Candidate::new(value.get_name(), &about(value.get_help()))));
            return;
        }
        let value = arg.get_value_names().unwrap_or_default().first();
        self.suffix = if value.is_some_and(|name| name.as_str() == "NAME=VALUE") { "=" } else { "" };
        self.values = match name_kind(path, arg) {
            Some(kind) => Values::Live(kind),
            None if is_file(arg) => Values::Files,
            None => Values::None,
        };
    }
}

fn is_file(arg: &Arg) -> bool {
    let name = arg.get_value_names().unwrap_or_default().first();
    name.is_some_and(|name| matches!(name.as_str(), "FILE" | "DIR" | "PATH" | "PLAN"))
}

/// Returns the kind of name that an argument takes, based on its id and value name: `TOPIC` always means a topic.
pub(super) fn name_kind(path: &[&str], arg: &Arg) -> Option<NameKind> {
    let value = arg.get_value_names().unwrap_or_default().first().map(|name| name.as_str()).unwrap_or_default();
    let id = arg.get_id().as_str();
    let is_under = |noun: &str| path.first() == Some(&noun);
    if is_under("profiles") && matches!(id, "name" | "names") && path.get(1) != Some(&"create") {
        return Some(NameKind::Profile);
    }
    match (id, value) {
        ("profile" | "to_profile", _) => Some(NameKind::Profile),
        // These commands work on local nodes and files, so a cluster may not be running.
        _ if is_under("cluster") || is_under("broker") || is_under("storage") || is_under("links") => None,
        // A topic that is being created has no name to look up yet.
        ("names", "TOPIC") if path == ["topics", "create"] => None,
        (_, "TOPIC" | "TOPIC[:PARTITION]" | "TOPIC:PARTITION") | ("topic" | "topics", _) => Some(NameKind::Topic),
        (_, "GROUP") | ("group" | "groups", _) => Some(NameKind::Group),
        ("broker" | "brokers" | "broker_logger", _) => Some(NameKind::Broker),
        (_, "CHANGE") => Some(NameKind::Change),
        ("configs", _) => Some(NameKind::ConfigKey),
        ("pairs" | "names", _) if is_under("configs") => Some(NameKind::ConfigKey),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(line: &str) -> CompletionContext {
        parse_context(&crate::command(), &split(line))
    }

    #[test]
    fn splits_a_line_like_a_shell() {
        assert_eq!(split("logbus  topics 'a b' c\\ d "), ["logbus", "topics", "a b", "c d", ""]);
        assert_eq!(split("cat x | logbus pro"), ["logbus", "pro"]);
    }

    #[test]
    fn detects_the_kind_of_name_at_the_cursor() {
        for (line, wanted) in [
            ("logbus topics describe ", NameKind::Topic),
            ("logbus topics describe a b", NameKind::Topic),
            ("logbus groups describe x", NameKind::Group),
            ("logbus topics list -C ", NameKind::Profile),
            ("logbus profiles use ", NameKind::Profile),
            ("logbus configs describe --topic ", NameKind::Topic),
            ("logbus configs set --topic t ", NameKind::ConfigKey),
            ("logbus brokers describe ", NameKind::Broker),
            ("logbus consume -b a:1 ", NameKind::Topic),
            ("logbus partitions elect ", NameKind::Topic),
            ("logbus lag ", NameKind::Group),
            ("logbus undo ", NameKind::Change),
        ] {
            assert_eq!(at(line).values, Values::Live(wanted), "{line}");
        }
        assert_eq!(at("logbus topics create ").values, Values::None);
        assert_eq!(at("logbus apply --file ").values, Values::Files);
        assert_eq!(at("logbus cluster kill ").values, Values::None);
    }

    #[test]
    fn records_connection_options() {
        let context = at("logbus topics describe --bootstrap-server=a:1 -C prod t");
        assert!(context.given.contains(&("bootstrap-server".into(), "a:1".into())), "{context:?}");
        assert!(context.given.contains(&("profile".into(), "prod".into())), "{context:?}");
        assert_eq!(context.values, Values::Live(NameKind::Topic));
    }
}
