//! Understands a command line that is written in the words of another tool.
//!
//! It sees only the lines that do not parse, so it never changes the meaning of one that does. `table` has the words,
//! `commands` finds the command, and `translation` rewrites the options.

mod commands;
mod row;
mod table;
#[cfg(test)]
mod tests;
mod translation;
mod values;

use clap::Command;

use self::translation::Translation;
use logbus_model::shell_word;

/// The result of a translation. Its words start with `logbus`.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Guess {
    /// These words replace the typed ones. They mean the same, and either destroy nothing or do not parse.
    Replace(Vec<String>),
    /// The user has to decide whether the command in the hint is what they meant.
    Suggest {
        /// The name of that command, such as `logbus topics delete`.
        path: String,
        hint: String,
    },
}

/// Translates the words after `logbus`, which do not parse. Returns `None` if the table does not help.
pub(crate) fn guess(root: &mut Command, words: &[String]) -> Option<Guess> {
    let readings = commands::readings(root, words);
    let translations = Vec::from_iter(readings.iter().map(|reading| Translation::new(root, reading)));

    for translation in &translations {
        match root.try_get_matches_from_mut(translation.words()) {
            Ok(_) if translation.is_exact() && translation.is_safe => {
                return Some(Guess::Replace(translation.words()));
            }
            Ok(_) => return Some(suggestion(translation)),
            Err(help) if !help.use_stderr() => return Some(Guess::Replace(translation.words())),
            Err(_) => {}
        }
    }

    // Something else is wrong too. The error of the intended command says what.
    let is_ours = |translation: &&Translation| translation.rows.iter().all(|row| !row.typed.is_empty());
    let intended =
        translations.iter().find(|translation| translation.has_verb).or_else(|| translations.iter().find(is_ours))?;
    if !intended.is_exact() && !intended.has_invalid_option {
        return Some(suggestion(intended));
    }

    let is_as_typed = intended.rows.is_empty() && words.join(" ").starts_with(&intended.path);
    if is_as_typed { None } else { Some(Guess::Replace(intended.words())) }
}

/// Returns whether `word` is a verb that only reads, in any of the tools.
pub(crate) fn is_read_verb(word: &str) -> bool {
    table::READ_VERBS.split('|').any(|verb| verb == word)
}

fn suggestion(translation: &Translation) -> Guess {
    let words = Vec::from_iter(translation.words().iter().map(|word| shell_word(&without_secret(word)).into_owned()));
    let mut hint = format!("use `{}`", words.join(" "));

    for note in translation.rows.iter().filter_map(|row| row.note) {
        if !hint.contains(note) {
            hint = format!("{hint}; {note}");
        }
    }
    Guess::Suggest { path: format!("logbus {}", translation.path), hint }
}

/// Replaces a password with a placeholder, because stderr often ends up in a log.
fn without_secret(word: &str) -> String {
    let lowercase = word.to_ascii_lowercase();
    let secret = ["password", "secret", "jaas"].iter().filter_map(|part| lowercase.find(part)).min();
    if let Some(start) = secret
        && let Some(length) = word[start..].find('=')
    {
        return format!("{}=VALUE", &word[..start + length]);
    }

    match (word.split_once("://"), word.rsplit_once('@')) {
        (Some((scheme, _)), Some((_, host))) => format!("{scheme}://USER:PASSWORD@{host}"),
        _ => word.to_owned(),
    }
}
