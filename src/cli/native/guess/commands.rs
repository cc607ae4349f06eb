//! Finds the commands that the first words of a command line may mean.

use clap::Command;

use super::row::Row;
use super::table::{COMMANDS, LEADING_OPTIONS, NOUNS, VERB_OPTIONS};

/// One way to read the first words.
pub(super) struct Reading {
    /// Our words: the name of a command, which a row may follow with options.
    pub ours: String,
    /// The row that led here, unless the verb is our own.
    pub row: Option<&'static Row>,
    /// The remaining words.
    pub rest: Vec<String>,
    /// Whether the user has typed a verb that leads here.
    pub has_verb: bool,
}

/// Returns the possible readings of the words after `logbus`, with the most likely first.
pub(super) fn readings(root: &Command, words: &[String]) -> Vec<Reading> {
    let (leading, words) = split_leading_options(words);
    let mut found = match find_noun(root, words) {
        Some((noun, rest)) => readings_of_noun(noun, &with_verb_first(noun, rest)),
        None => readings_of_rows("", words),
    };

    for reading in &mut found {
        reading.rest.splice(0..0, leading.iter().cloned());
    }
    found
}

/// Splits the words after the options that precede the command.
fn split_leading_options(words: &[String]) -> (&[String], &[String]) {
    let mut end = 0;
    while let Some(word) = words.get(end) {
        let has_value = words.get(end + 1).is_some_and(|value| !value.starts_with('-'));
        match word.split_once('=') {
            Some((name, _)) if LEADING_OPTIONS.contains(&name) => end += 1,
            None if has_value && LEADING_OPTIONS.contains(&word.as_str()) => end += 2,
            _ => break,
        }
    }
    words.split_at(end)
}

/// Returns the noun and the other words. The verb may come first, as in `get topics` and `list-topics`.
fn find_noun<'a>(root: &'a Command, words: &[String]) -> Option<(&'a Command, Vec<String>)> {
    if let Some((noun, rest)) = leading_noun(root, words) {
        return Some((noun, rest.to_vec()));
    }

    let (first, others) = words.split_first()?;
    if !readings_of_rows("", words).is_empty() && !is_verb_of_a_noun(first) {
        return None;
    }

    let (verb, others) = match first.split_once('-') {
        Some((verb, noun)) => (verb, [&[noun.to_owned()], others].concat()),
        None => (first.as_str(), others.to_vec()),
    };
    let (noun, rest) = leading_noun(root, &others)?;

    // A command without verbs would take the first word for a name.
    let takes_verbs = noun.has_subcommands() || noun.get_positionals().next().is_none();
    takes_verbs.then(|| (noun, [&[verb.to_owned()], rest].concat()))
}

/// Returns whether a word that is a command on its own may also precede a noun, unlike `tail` in `tail users`.
fn is_verb_of_a_noun(word: &str) -> bool {
    matches!(word, "list" | "ls" | "describe" | "create" | "delete" | "rm")
}

fn leading_noun<'a, 'w>(root: &'a Command, words: &'w [String]) -> Option<(&'a Command, &'w [String])> {
    for row in NOUNS {
        if let Some(rest) = row.spellings().find_map(|spelling| strip_words(words, spelling)) {
            return Some((root.find_subcommand(row.ours)?, rest));
        }
    }

    let (first, rest) = words.split_first()?;
    Some((root.find_subcommand(first)?, rest))
}

/// Turns an option such as `--list` into the verb.
fn with_verb_first(noun: &Command, mut words: Vec<String>) -> Vec<String> {
    let lacks_verb = noun.has_subcommands() && words.first().is_some_and(|word| word.starts_with('-'));
    if lacks_verb && let Some(at) = words.iter().position(|word| VERB_OPTIONS.contains(&word.as_str())) {
        let option = words.remove(at);
        words.insert(0, option.trim_start_matches('-').to_owned());
    }
    words
}

fn readings_of_noun(noun: &Command, words: &[String]) -> Vec<Reading> {
    let mut command = noun;
    let mut own = Reading { ours: noun.get_name().to_owned(), row: None, rest: words.to_vec(), has_verb: false };
    while let Some(verb) = own.rest.first().and_then(|word| command.find_subcommand(word)) {
        command = verb;
        own.ours = format!("{} {}", own.ours, verb.get_name());
        own.rest.remove(0);
        own.has_verb = true;
    }

    let mut found = readings_of_rows(noun.get_name(), words);
    found.retain(|reading| match reading.row.and_then(|row| row.ours.strip_prefix("* ")) {
        Some(verb) => noun.find_subcommand(verb).is_some(),
        None => true,
    });
    if own.has_verb || found.iter().any(|reading| reading.has_verb) {
        found.retain(|reading| reading.has_verb);
    }

    // A row that depends on another word of the line is more specific than our own verb.
    let (mut readings, general): (Vec<_>, Vec<_>) =
        found.into_iter().partition(|reading| reading.row.is_some_and(|row| row.companions.is_some()));
    readings.push(own);
    readings.extend(general);
    readings
}

fn readings_of_rows(noun: &str, words: &[String]) -> Vec<Reading> {
    let is_in_scope = |row: &&Row| row.scope.split('|').any(|scope| scope == noun || scope == "*" && !noun.is_empty());

    let mut found = Vec::new();
    for row in COMMANDS.iter().filter(is_in_scope).filter(|row| row.has_companion_in(words)) {
        if let Some(rest) = row.spellings().find_map(|spelling| strip_words(words, spelling)) {
            found.push(Reading {
                ours: row.ours.replacen('*', noun, 1),
                row: Some(row),
                rest: rest.to_vec(),
                has_verb: rest.len() < words.len(),
            });
        }
    }
    found
}

/// Returns the words after `start`, if they begin with it.
fn strip_words<'w>(mut words: &'w [String], start: &str) -> Option<&'w [String]> {
    for expected in start.split_whitespace() {
        let (first, rest) = words.split_first()?;
        if first != expected {
            return None;
        }
        words = rest;
    }
    Some(words)
}
