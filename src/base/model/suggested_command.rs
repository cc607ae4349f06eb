//! Commands that logbus suggests in hints.
//!
//! Operators paste these into a shell, and any client can choose a group id or a transactional id. Every value is
//! therefore quoted, and none can be mistaken for an option.

use std::borrow::Cow;
use std::fmt::{self, Display, Write as _};

use crate::visible::is_terminal_control;

/// A `logbus` command line that is safe to paste into a shell.
///
/// Subcommands and option names are string literals. Everything else is a value, and is quoted where a shell needs it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct SuggestedCommand {
    subcommand: &'static str,
    words: Vec<Word>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Word {
    Positional(String),
    Option(&'static str, String),
    Flag(&'static str),
}

impl SuggestedCommand {
    /// Starts a command line with a subcommand such as `groups describe`.
    pub const fn new(subcommand: &'static str) -> SuggestedCommand {
        SuggestedCommand { subcommand, words: Vec::new() }
    }

    /// Adds a positional argument.
    pub fn arg(self, value: impl Display) -> SuggestedCommand {
        self.with(Word::Positional(value.to_string()))
    }

    /// Adds an option with its value.
    pub fn option(self, name: &'static str, value: impl Display) -> SuggestedCommand {
        self.with(Word::Option(name, value.to_string()))
    }

    /// Adds literal text, such as `--execute` or `--throttle 50MB`.
    pub fn flag(self, text: &'static str) -> SuggestedCommand {
        self.with(Word::Flag(text))
    }

    fn with(mut self, word: Word) -> SuggestedCommand {
        self.words.push(word);
        self
    }
}

impl Display for SuggestedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Quotes do not stop a group named `--execute` from being parsed as an option; `--` does.
        let needs_separator = self.words.iter().any(|w| matches!(w, Word::Positional(value) if value.starts_with('-')));
        let mut after_separator = String::new();
        write!(f, "logbus {}", self.subcommand)?;
        for word in &self.words {
            match word {
                Word::Positional(value) if needs_separator => write!(after_separator, " {}", shell_word(value))?,
                Word::Positional(value) => write!(f, " {}", shell_word(value))?,
                Word::Option(name, value) if value.starts_with('-') => write!(f, " {name}={}", shell_word(value))?,
                Word::Option(name, value) => write!(f, " {name} {}", shell_word(value))?,
                Word::Flag(text) => write!(f, " {text}")?,
            }
        }
        if needs_separator { write!(f, " --{after_separator}") } else { Ok(()) }
    }
}

impl From<SuggestedCommand> for String {
    fn from(command: SuggestedCommand) -> String {
        command.to_string()
    }
}

/// Returns `text` as one shell word, with quotes only if it needs them.
pub fn shell_word(text: &str) -> Cow<'_, str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-:,/@+=".contains(c);
    // zsh expands a leading `=` to the path of a command.
    if !text.is_empty() && !text.starts_with('=') && text.chars().all(is_plain) {
        Cow::Borrowed(text)
    } else {
        Cow::Owned(shell_quoted(text))
    }
}

/// Returns `text` as one quoted shell word.
///
/// Control characters are written as `$'\x0a'`, so the word stays on one line. Only bash and zsh decode that form; other
/// shells reject it or read a different name, but never run any of it.
pub fn shell_quoted(text: &str) -> String {
    let mut word = String::from("'");
    for c in text.chars() {
        match c {
            // fish treats a backslash as an escape even inside single quotes, so both go outside.
            '\'' | '\\' => word.extend(['\'', '\\', c, '\'']),
            c if is_terminal_control(c) => {
                word.push_str("'$'");
                word.extend(c.encode_utf8(&mut [0; 4]).bytes().map(|byte| format!("\\x{byte:02x}")));
                word.push_str("''");
            }
            c => word.push(c),
        }
    }
    word + "'"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_values_are_not_quoted() {
        let command = SuggestedCommand::new("configs set").option("--topic", "a.b").arg("retention.ms=1").flag("--yes");
        assert_eq!(command.to_string(), "logbus configs set --topic a.b retention.ms=1 --yes");
    }

    #[test]
    fn values_that_a_shell_would_change_are_quoted() {
        let lag = |group| SuggestedCommand::new("lag").arg(group).to_string();
        assert_eq!(lag(r#"my "team's" $HOME group"#), r#"logbus lag 'my "team'\''s" $HOME group'"#);
        assert_eq!(lag(""), "logbus lag ''");
        assert_eq!(lag("=ls"), "logbus lag '=ls'");
        assert_eq!(lag("a\\"), r"logbus lag 'a'\\''");
        assert_eq!(lag("a\nb"), r"logbus lag 'a'$'\x0a''b'");
    }

    #[test]
    fn values_that_look_like_options_stay_values() {
        let command =
            SuggestedCommand::new("groups describe").arg("--execute").option("--topic", "-t").flag("--members");
        assert_eq!(command.to_string(), "logbus groups describe --topic=-t --members -- --execute");
    }
}
