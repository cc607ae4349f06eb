//! Adds the user's connection options to the commands that logbus suggests, so that they run on the same cluster.
//!
//! Hints come from every crate, and most of those know nothing about the command line. So they are completed here, when
//! they are printed. A suggested command gets each typed option that it accepts and does not have yet.

use std::path::PathBuf;
use std::sync::Arc;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command};
use parking_lot::Mutex;

use super::connection::ConnectionArgs;
use logbus_model::{SuggestedCommand, Warning};

const BOOTSTRAP: &str = "--bootstrap-server";
const PROFILE: &str = "--profile";
const COMMAND_CONFIG: &str = "--command-config";

/// The connection options: their names, and the spellings in which they are suggested.
const OPTIONS: [(&str, &str); 10] = [
    ("--schema-registry", "--schema-registry"),
    ("--connect-url", "--connect-url"),
    ("--connect-cluster", "--connect-cluster"),
    (BOOTSTRAP, "-b"),
    ("--bootstrap-controller", "--bootstrap-controller"),
    (PROFILE, "-C"),
    (COMMAND_CONFIG, COMMAND_CONFIG),
    ("--ssh", "--ssh"),
    ("--proxy", "--proxy"),
    ("--map-address", "--map-address"),
];

/// The options that select the destination of a copy, and their equivalents for a single cluster.
const DESTINATION_OPTIONS: [(&str, &str); 3] =
    [("--to-bootstrap-server", BOOTSTRAP), ("--to-profile", PROFILE), ("--to-command-config", COMMAND_CONFIG)];

/// The commands in which these options do not select the one cluster to work on.
const EXEMPT: [&str; 2] = ["profiles", "admin"];

const NEXT_LABEL: &str = "next: ";
const UNDO_LABEL: &str = "to undo: ";
/// Starts the line that applies an undo file, after the one with the number of the change.
pub(crate) const UNDO_FILE_LABEL: &str = "to undo from the file: ";
/// The starts of the lines that suggest commands.
const LABELS: [&str; 4] = ["hint: ", NEXT_LABEL, UNDO_LABEL, UNDO_FILE_LABEL];

static CURRENT: Mutex<Option<Arc<CommandLine>>> = Mutex::new(None);

/// The names and values of options.
type Options = Vec<(&'static str, String)>;

struct CommandLine {
    /// The definition of all commands.
    root: Command,
    options: Options,
    destination: Options,
}

/// Stores the connection options of the command that is about to run.
pub(crate) fn remember(root: Command, matches: &ArgMatches) {
    *CURRENT.lock() = Some(Arc::new(CommandLine::new(root, matches)));
}

/// Completes the commands in each line that starts with `hint:`, `next:` or `to undo:`.
pub(crate) fn complete(text: &str) -> String {
    let current = CURRENT.lock().clone();
    let Some(current) = current else { return text.to_owned() };
    text.split_inclusive('\n').map(|line| current.complete(line)).collect()
}

/// Completes a text that starts with a command.
pub(crate) fn complete_command(command: &str) -> String {
    complete(&format!("{NEXT_LABEL}{command}"))[NEXT_LABEL.len()..].to_owned()
}

/// Completes the commands in messages that are about the destination of a copy.
pub(crate) fn for_destination(messages: &[String]) -> Vec<String> {
    let current = CURRENT.lock().clone();
    let Some(current) = current else { return messages.to_vec() };
    let options = current.destination_options();
    messages.iter().map(|message| current.complete_with(message, &options)).collect()
}

/// Prints warnings whose commands are meant for the destination.
pub(crate) fn warn_for_destination(warnings: &[Warning]) {
    for warning in warnings {
        let text = for_destination(std::slice::from_ref(&warning.text)).concat();
        crate::note::warning(&Warning { text, reason: warning.reason });
    }
}

/// Adds the connection options to one command.
pub(crate) fn with_options(command: SuggestedCommand) -> SuggestedCommand {
    let current = CURRENT.lock().clone();
    let Some(current) = current else { return command };
    let text = command.to_string();
    current.add_missing(command, &split_command(&text).0, &current.options)
}

impl CommandLine {
    fn new(root: Command, mut matches: &ArgMatches) -> CommandLine {
        let is_exempt = matches.subcommand_name().is_some_and(|name| EXEMPT.contains(&name));
        let mut command = &root;
        while let Some((name, inner)) = matches.subcommand().filter(|_| !is_exempt)
            && let Some(subcommand) = command.find_subcommand(name)
        {
            (command, matches) = (subcommand, inner);
        }
        let typed = |(name, stored): (&str, &'static str)| -> Options {
            let id = option_id(command, name).filter(|id| matches.value_source(id) == Some(ValueSource::CommandLine));
            let values = id.and_then(|id| matches.get_raw(id)).into_iter().flatten();
            values.map(|value| (stored, without_secret(name, &value.to_string_lossy()))).collect()
        };
        let options = OPTIONS.into_iter().flat_map(|(name, _)| typed((name, name))).collect();
        let destination = DESTINATION_OPTIONS.into_iter().flat_map(typed).collect();
        CommandLine { root, options, destination }
    }

    fn complete(&self, line: &str) -> String {
        let label = LABELS.into_iter().find(|label| line.trim_start().starts_with(label));
        let options = match label {
            Some(_) if self.destination.is_empty() => self.options.clone(),
            Some(UNDO_LABEL | UNDO_FILE_LABEL) => self.destination_options(),
            // The other hints of a copy may be about either cluster.
            _ => return line.to_owned(),
        };
        self.complete_with(line, &options)
    }

    fn complete_with(&self, line: &str, options: &Options) -> String {
        let mut completed = String::new();
        let mut rest = line;
        while let Some(start) = rest.find("logbus ") {
            completed.push_str(&rest[..start]);
            rest = &rest[start..];
            let (words, end) = split_command(rest);
            let is_command = ["`", ": ", "   "].iter().any(|before| completed.ends_with(before))
                && words.get(1).is_some_and(|name| self.root.find_subcommand(name).is_some());
            let end = if is_command { end } else { "logbus".len() };
            let empty = SuggestedCommand::new("");
            let added = if is_command { self.add_missing(empty, &words, options) } else { empty };
            // After `--`, the options would be parsed as names.
            let before_separator = words.iter().take_while(|word| **word != "--").map(|word| word.len() + 1);
            let at = (before_separator.sum::<usize>() - 1).min(end);
            completed.extend([&rest[..at], &added.to_string()["logbus ".len()..], &rest[at..end]]);
            rest = &rest[end..];
        }
        completed + rest
    }

    /// Returns the options that select the destination. With only an address, it has the configs of the source.
    fn destination_options(&self) -> Options {
        let mut options = self.destination.clone();
        if options.iter().all(|(name, _)| *name == BOOTSTRAP) {
            let value = |name| self.options.iter().find(|option| option.0 == name).map(|option| option.1.clone());
            let source =
                ConnectionArgs::new(value(BOOTSTRAP), value(PROFILE), value(COMMAND_CONFIG).map(PathBuf::from));
            // `-b` turns the current profile off, so it has to be named.
            let profile = value(PROFILE).or_else(|| source.effective_profile().ok().flatten());
            options.extend(profile.map(|name| (PROFILE, name)));
            options.extend(self.options.iter().filter(|(name, _)| ![BOOTSTRAP, PROFILE].contains(name)).cloned());
        }
        options
    }

    /// Adds to `to` the options that the command line `words` accepts and lacks.
    fn add_missing(&self, mut to: SuggestedCommand, words: &[&str], options: &Options) -> SuggestedCommand {
        // `--node` is for another machine.
        if words.get(1).is_some_and(|name| EXEMPT.contains(name))
            || words.iter().any(|w| ["--help", "--node"].contains(w))
        {
            return to;
        }
        let mut command = &self.root;
        for word in words.iter().skip(1) {
            let Some(subcommand) = command.find_subcommand(word) else { break };
            command = subcommand;
        }
        let given = Vec::from_iter(words.iter().take_while(|word| **word != "--").filter_map(|w| w.split('=').next()));
        for (name, spelling) in OPTIONS {
            if option_id(command, name).is_some() && !given.contains(&name) && !given.contains(&spelling) {
                let values = options.iter().filter(|option| option.0 == name);
                to = values.fold(to, |to, (_, value)| to.option(spelling, value));
            }
        }
        to
    }
}

fn option_id<'a>(command: &'a Command, name: &str) -> Option<&'a str> {
    Some(command.get_arguments().find(|arg| arg.get_long() == name.strip_prefix("--"))?.get_id().as_str())
}

/// Replaces a URL with credentials. Leaving the option out would select the default server.
fn without_secret(name: &str, value: &str) -> String {
    let is_url = ["--schema-registry", "--connect-url", "--proxy"].contains(&name);
    if is_url && value.contains('@') { "URL" } else { value }.to_owned()
}

/// Returns the shell words at the start of `text`, and their end: a backtick, two spaces or the end of the line.
fn split_command(text: &str) -> (Vec<&str>, usize) {
    let mut words = Vec::new();
    let mut start = 0;
    let mut is_quoted = false;
    let mut is_escaped = false;
    for (at, c) in text.char_indices() {
        if !is_quoted && !is_escaped && matches!(c, ' ' | '`' | '\n') {
            words.push(&text[start..at]);
            if c != ' ' || text[at..].starts_with("  ") {
                return (words, at);
            }
            start = at + 1;
        }
        is_quoted ^= c == '\'' && !is_escaped;
        is_escaped = c == '\\' && !is_quoted && !is_escaped;
    }
    words.push(&text[start..]);
    (words, text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn assert_completes(typed: &str, lines: &[(&str, &str)]) {
        let mut root = crate::app::command();
        let matches = root.try_get_matches_from_mut(typed.split(' ')).unwrap();
        let command_line = CommandLine::new(root, &matches);
        for (line, options) in lines {
            assert_eq!(command_line.complete(&line.replace('^', "")), line.replace('^', options));
        }
    }

    #[test]
    fn a_command_gets_the_options_that_it_accepts_and_lacks() {
        let all = " -b k:1 --ssh ops@jump";
        assert_completes(
            "logbus lag -b k:1 --ssh ops@jump",
            &[
                ("hint: `logbus isr^` and `logbus lag g^` show more, and logbus waits\n", all),
                ("  next: logbus brokers describe 1^   logbus brokers describe 2^\n", all),
                ("next: logbus lag^ -- --execute", all),
                (r"next: logbus lag 'a: logbus isr  `'\'' -- -b'^", all),
                ("next: logbus connect list^", " --ssh ops@jump"),
                ("next: logbus lag g -b k:1^", " --ssh ops@jump"),
                ("hint: logbus cannot do that: run `logbus isr^`", all),
                ("hint: run `logbus lag --help`, `logbus profiles create` or `logbus broker`", ""),
                ("warning: logbus lag is slow", ""),
            ],
        );
    }

    #[test]
    fn a_url_with_credentials_is_not_repeated() {
        let line = ("next: logbus schemas list^", " --schema-registry URL");
        assert_completes("logbus consume t --schema-registry http://u:s3cret@r", &[line]);
    }

    #[test]
    fn the_undo_of_a_copy_selects_the_destination() {
        let undo = "to undo: logbus groups undo-reset f --execute^";
        let hint = ("hint: `logbus topics create`", "");
        assert_completes("logbus copy a b -b k:1 --ssh h --to-profile dr", &[(undo, " -C dr"), hint]);
        assert_completes("logbus copy a b -C p --ssh h --to-bootstrap-server d:1", &[(undo, " -b d:1 -C p --ssh h")]);
    }
}
