//! Expands the patterns among the names of topics and groups. `*` matches any text, and `?` one character.

use std::collections::BTreeSet;

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Format, Output, print_out};
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, Topics, glob_matches};
use logbus_model::SuggestedCommand;
use logbus_ops::topic_patterns::is_pattern;
use logbus_ops::{OpsError, groups};

/// The names that a command line selects.
#[derive(Debug)]
pub(crate) struct Selection {
    /// The typed names, followed by the others that the patterns match.
    pub(crate) names: Vec<String>,
    /// The first pattern that matches nothing.
    pub(crate) unmatched: Option<String>,
}

impl Selection {
    /// Fails if a pattern matches nothing, because a mistyped one must not pass a check.
    pub(crate) fn require_matches(self, noun: &str) -> Result<Vec<String>, CliError> {
        match self.unmatched {
            Some(pattern) => Err(no_match(noun, &pattern)),
            None => Ok(self.names),
        }
    }
}

/// Returns the selected topics. Without a pattern, it sends no request.
pub(crate) fn topics(connect: &ConnectionArgs, typed: Vec<String>) -> Result<Vec<String>, CliError> {
    if !has_pattern(&typed) {
        return Ok(typed);
    }
    connect.run(async |cluster| select_topics(&cluster, typed).await)?.require_matches("topic")
}

/// Returns the selected groups. Without a pattern, it sends no request.
pub(crate) fn groups(connect: &ConnectionArgs, typed: Vec<String>) -> Result<Vec<String>, CliError> {
    if !has_pattern(&typed) {
        return Ok(typed);
    }
    connect.run(async |cluster| select_groups(&cluster, typed).await)?.require_matches("group")
}

/// Refuses a pattern in a change. A new group of that name would hide the groups that the pattern was meant to match.
pub(crate) fn refuse_group_pattern(connect: &ConnectionArgs, name: &str) -> Result<(), CliError> {
    if !is_pattern(name) {
        return Ok(());
    }

    let selection = connect.run(async |cluster| select_groups(&cluster, vec![name.to_owned()]).await)?;
    // A name with * or ? that matches no other group is only a name.
    if selection.names.iter().all(|selected| selected == name) {
        return Ok(());
    }

    let error = CliError::usage(format!("no group is named {name}, and this command takes no pattern"));
    Err(error.with_hint(loop_hint("group", name)))
}

/// Returns how to run a command that takes no pattern for all of its matches.
pub(crate) fn loop_hint(noun: &str, pattern: &str) -> String {
    let list = SuggestedCommand::new(if noun == "group" { "groups list" } else { "topics list" }).arg(pattern);
    format!("run it for each {noun} that `{}` prints", list.flag("-o name"))
}

/// Refuses a pattern without a literal character in a deletion. A script gets one from `"$PREFIX*"` if the variable is
/// empty. `remedy` says how to select everything on purpose.
pub(crate) fn refuse_bare_wildcard(typed: &[String], remedy: &str) -> Result<(), CliError> {
    let is_bare = |name: &&String| !name.is_empty() && name.chars().all(|c| matches!(c, '*' | '?'));
    match typed.iter().find(is_bare) {
        Some(pattern) => {
            let error =
                CliError::usage(format!("the pattern {pattern} has only wildcards, so it can match every topic"));
            Err(error.with_hint(format!("if you mean that, {remedy}")))
        }
        None => Ok(()),
    }
}

pub(crate) fn has_pattern(typed: &[String]) -> bool {
    typed.iter().any(|name| is_pattern(name))
}

pub(crate) async fn select_topics(cluster: &Cluster, typed: Vec<String>) -> Result<Selection, OpsError> {
    let metadata = cluster.metadata(Topics::All).await?;
    Ok(select_topics_of(&Vec::from_iter(metadata.topics.into_keys()), typed))
}

pub(crate) fn select_topics_of(existing: &[String], typed: Vec<String>) -> Selection {
    expand(typed, existing, matches_topic)
}

pub(crate) async fn select_groups(cluster: &Cluster, typed: Vec<String>) -> Result<Selection, OpsError> {
    let listed = groups::list(cluster, &[], &[]).await?.whole()?;
    let existing = Vec::from_iter(listed.into_iter().filter(|group| !group.is_internal()).map(|group| group.group));
    Ok(expand(typed, &existing, glob_matches))
}

/// Runs a command that shows one topic or group for each of these, and returns the first exit code that is not 0.
pub(crate) fn for_each(
    names: &[String],
    output: &Output,
    run: impl Fn(&str) -> Result<Exit, CliError>,
) -> Result<Exit, CliError> {
    if let [name] = names {
        return run(name);
    }

    let is_page = output.is_table() && !output.is_arranged();
    if !is_page && !matches!(output.format, Format::Json | Format::Yaml) {
        let error = CliError::usage(format!("the pattern matches {} names, whose rows would be mixed", names.len()));
        return Err(error.with_hint("use -o json, which prints a document for each"));
    }

    let mut exit = Exit::Done;
    for (index, name) in names.iter().enumerate() {
        match output.format {
            Format::Json => {}
            Format::Yaml => print_out("---\n")?,
            _ => print_out(&format!("{}== {}\n", if index == 0 { "" } else { "\n" }, cell(name)))?,
        }

        let outcome = run(name).unwrap_or_else(|error| {
            error.print();
            error.exit()
        });
        exit = exit.or(outcome);
    }
    Ok(exit)
}

/// Parses the pattern of a listing. A plain word there is more likely a mistyped verb, or a name to describe.
pub(crate) fn parse(text: &str) -> Result<String, String> {
    if is_pattern(text) { Ok(text.to_owned()) } else { Err("a pattern needs * or ?".to_owned()) }
}

/// Returns whether a listing shows a name. Without patterns, it shows all.
pub(crate) fn is_listed(patterns: &[String], name: &str) -> bool {
    patterns.is_empty() || patterns.iter().any(|pattern| glob_matches(pattern, name))
}

/// Kafka and other services keep their state in topics that start with `_`, so only a pattern that does matches them.
fn matches_topic(pattern: &str, topic: &str) -> bool {
    glob_matches(pattern, topic) && (pattern.starts_with('_') || !topic.starts_with('_'))
}

/// Replaces the patterns by the names that they match. A name that exists is never a pattern.
fn expand(typed: Vec<String>, existing: &[String], matches: fn(&str, &str) -> bool) -> Selection {
    let (patterns, mut names): (Vec<_>, Vec<_>) =
        typed.into_iter().partition(|name| is_pattern(name) && !existing.contains(name));

    let mut matched = BTreeSet::new();
    let mut unmatched = None;
    for pattern in patterns {
        let found = Vec::from_iter(existing.iter().filter(|name| matches(&pattern, name)).cloned());
        if found.is_empty() {
            unmatched.get_or_insert(pattern);
        }
        matched.extend(found);
    }

    matched.retain(|name| !names.contains(name));
    names.extend(matched);
    Selection { names, unmatched }
}

pub(crate) fn no_match(noun: &str, pattern: &str) -> CliError {
    let syntax = "a pattern is not a regular expression: * matches any text, and ? one character";
    CliError::failed(format!("no {noun} matches {pattern}"))
        .with_hint(format!("{syntax}; `logbus {noun}s list` shows the {noun}s"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn select(typed: &str, existing: &str, matches: fn(&str, &str) -> bool) -> Result<String, String> {
        let words = |text: &str| Vec::from_iter(text.split(' ').map(str::to_owned));
        let selection = expand(words(typed), &words(existing), matches);
        selection.unmatched.map_or(Ok(selection.names.join(" ")), Err)
    }

    #[test]
    fn a_name_that_exists_is_not_a_pattern() {
        assert_eq!(select("a*", "a* ab", glob_matches).unwrap(), "a*");
        assert_eq!(select("ac a? missing", "ab ac b", glob_matches).unwrap(), "ac missing ab");
        assert_eq!(select("a* c*", "ab", glob_matches).unwrap_err(), "c*");
    }

    #[test]
    fn only_a_pattern_that_starts_with_an_underscore_matches_the_topics_of_services() {
        assert_eq!(select("*", "_schemas orders", matches_topic).unwrap(), "orders");
        assert_eq!(select("_*", "_schemas orders", matches_topic).unwrap(), "_schemas");
    }
}
