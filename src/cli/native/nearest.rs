//! Suggests the nearest name after a command has failed on a mistyped command, topic or group.

use std::time::Duration;

use clap::{ArgMatches, Command};
use parking_lot::Mutex;

use super::connection::block_on;
use super::effect::Effect;
use super::guess::is_read_verb;
use super::patterns;
use logbus_client::{ClientConfig, Cluster, Topics, glob_matches};
use logbus_config::table::nearest_of;
use logbus_ops::groups;
use logbus_ops::topic_patterns::is_pattern;

/// A suggestion is not worth a longer wait.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The cluster that the command has used, and the errors that said that something does not exist.
static SEEN: Mutex<(Option<ClientConfig>, Vec<String>)> = Mutex::new((None, Vec::new()));

/// Remembers the cluster of the running command.
pub(crate) fn note_cluster(config: &ClientConfig) {
    SEEN.lock().0.get_or_insert_with(|| config.clone());
}

/// Remembers an error that is about a name that does not exist.
pub(crate) fn note_error(message: &str) {
    if ["does not exist", "no such", "not found", "invalid topic"].iter().any(|words| message.contains(words)) {
        SEEN.lock().1.push(message.to_owned());
    }
}

/// Returns the name in `known` that `text` spells in any case. Brokers ignore a filter that they do not know.
pub(crate) fn one_of(known: &[&str], text: &str) -> Result<String, String> {
    let found = known.iter().find(|name| name.eq_ignore_ascii_case(text.trim()));
    found.map(|name| (*name).to_owned()).ok_or_else(|| format!("expected one of {}", known.join(", ")))
}

/// Returns the subcommand of `command` that is most similar to `word`. For a verb that reads, it only reads too.
pub(crate) fn subcommand<'a>(command: &'a Command, word: &str) -> Option<&'a str> {
    let is_offered = |sub: &&Command| !sub.is_hide_set() && (!is_read_verb(word) || Effect::of(sub) == Effect::Reads);
    let names = || command.get_subcommands().filter(is_offered).map(Command::get_name);
    let is_shuffled = |name: &&str| name.len() == word.len() && name.chars().all(|c| word.contains(c));
    let is_started = |name: &&str| word.len() > 1 && name.starts_with(word);
    nearest_of(word, names()).or_else(|| names().find(is_shuffled)).or_else(|| names().find(is_started))
}

/// Prints a hint for each typed topic or group that does not exist, but resembles one that does.
pub(crate) fn suggest(mut command: &Command, mut matches: &ArgMatches) {
    let (config, errors) = std::mem::take(&mut *SEEN.lock());
    let Some(config) = config.filter(|_| !errors.is_empty()) else { return };
    while let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        (command, matches) = (subcommand, inner);
    }
    let typed = |kind: &str| {
        let is_kind = |name: &str| name.get(..kind.len()).is_some_and(|start| start.eq_ignore_ascii_case(kind));
        let of_kind = command.get_arguments().filter(|arg| {
            is_kind(arg.get_id().as_str()) || arg.get_value_names().into_iter().flatten().any(|name| is_kind(name))
        });
        let values = of_kind.filter_map(|arg| matches.try_get_raw(arg.get_id().as_str()).ok()?).flatten();
        Vec::from_iter(values.map(|value| value.to_string_lossy().into_owned()))
    };
    let topics = typed("topic");
    let mut group_ids = typed("group");
    // Next to a mistyped topic, the group may well be a new one.
    let is_named = |name: &String| errors.iter().any(|error| error.split([' ', ':']).any(|word| word == name));
    if topics.iter().any(is_named) {
        group_ids.retain(is_named);
    }
    let takes_patterns =
        command.get_arguments().filter_map(|arg| arg.get_help()).any(|help| help.to_string().contains("pattern"));

    let search = async {
        let cluster = Cluster::new(config);
        if !topics.is_empty() {
            let known = Vec::from_iter(cluster.metadata(Topics::All).await.ok()?.topics.into_keys());
            topics
                .iter()
                .filter_map(|word| word.split(':').next())
                .for_each(|name| hint("topic", name, &known, takes_patterns));
        }
        if !group_ids.is_empty() {
            let listed = groups::list(&cluster, &[], &[]).await.ok()?.best_effort();
            let known = Vec::from_iter(listed.into_iter().map(|listed| listed.group));
            group_ids.iter().for_each(|name| hint("group", name, &known, takes_patterns));
        }
        Some(())
    };
    // The command has reported its own error.
    let _ = block_on(async { tokio::time::timeout(TIMEOUT, search).await });
}

fn hint(kind: &str, name: &str, known: &[String], takes_patterns: bool) {
    let has_matches = is_pattern(name) && known.iter().any(|other| glob_matches(name, other));
    if has_matches && !takes_patterns && !known.iter().any(|other| other == name) {
        let advice = patterns::loop_hint(kind, name);
        return note!("hint: this command takes no pattern; {}", logbus_cli_common::terminal::line_for_err(&advice));
    }

    if let Some(nearest) = nearest_of(name, known.iter().map(String::as_str)).filter(|nearest| *nearest != name) {
        note!("hint: did you mean {kind} {}?", logbus_cli_common::terminal::line_for_err(nearest));
    }
}
