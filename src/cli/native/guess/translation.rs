//! Builds our command line from a reading of the first words, and translates the options that follow them.

use std::collections::VecDeque;

use clap::{Arg, Command};

use super::commands::Reading;
use super::row::Row;
use super::table::OPTIONS;
use super::values;
use crate::effect::Effect;

const EXECUTE_OPTIONS: [&str; 3] = ["--execute", "--yes", "-y"];

/// A command line in our words.
#[derive(Debug)]
pub(super) struct Translation {
    /// The name of the command, such as `topics list`.
    pub path: String,
    pub effect: Effect,
    /// Whether it destroys nothing: its command never does, or the user has named that command and gets its preview.
    pub is_safe: bool,
    /// The rows that were used.
    pub rows: Vec<&'static Row>,
    /// Whether it has an option that neither the command nor the table knows, or one that lacks its value.
    pub has_invalid_option: bool,
    /// Whether the user has typed a verb that leads to this command.
    pub has_verb: bool,
    /// The names that the command works on, and the other positional arguments as they were typed.
    positionals: Vec<String>,
    /// The positional arguments that were options, such as the config of `--add-config`. They come last.
    appended: Vec<String>,
    /// Each option with its value.
    options: Vec<Vec<String>>,
}

impl Translation {
    /// Translates a reading.
    pub(super) fn new(root: &Command, reading: &Reading) -> Translation {
        let mut template = reading.ours.split(' ').peekable();
        let mut command = root;
        let mut path = Vec::new();
        while let Some(subcommand) = template.peek().and_then(|word| command.find_subcommand(word)) {
            command = subcommand;
            path.extend(template.next());
        }

        let mut translation = Translation {
            path: path.join(" "),
            effect: Effect::of(command),
            is_safe: false,
            rows: Vec::from_iter(reading.row),
            has_invalid_option: false,
            has_verb: reading.has_verb,
            positionals: Vec::new(),
            appended: Vec::new(),
            options: Vec::new(),
        };
        translation.add_typed(command, &reading.rest);
        translation.add_template(command, &Vec::from_iter(template));
        translation.positionals.append(&mut translation.appended);

        let destroys = translation.effect == Effect::Destroys || translation.changes_retention();
        let executes = |option: &Vec<String>| EXECUTE_OPTIONS.contains(&option[0].as_str());
        let is_dry_run = translation.options.iter().any(|option| option[0] == "--dry-run");
        translation.is_safe =
            !destroys || reading.row.is_none() && is_dry_run && !translation.options.iter().any(executes);

        // The user has not agreed to what our command does differently, so the hint leads to its preview.
        if destroys && !translation.is_exact() {
            translation.options.retain(|option| !executes(option));
        }
        translation
    }

    /// Returns whether it changes a config that can delete existing records.
    fn changes_retention(&self) -> bool {
        let is_retention = |word: &String| {
            let name = word.rsplit_once('=').map_or("", |(name, _)| name);
            name.contains("retention.") || name.ends_with("cleanup.policy")
        };

        let mut words = self.positionals.iter().chain(self.options.iter().flatten());
        ["configs set", "topics alter"].contains(&self.path.as_str()) && words.any(is_retention)
    }

    /// Returns whether it means exactly what the user has typed.
    pub(super) fn is_exact(&self) -> bool {
        self.rows.iter().all(|row| row.is_exact)
    }

    /// Returns the words, from `logbus` on.
    pub(super) fn words(&self) -> Vec<String> {
        let mut words = vec!["logbus".to_owned()];
        words.extend(self.path.split(' ').map(str::to_owned));

        if self.positionals.iter().any(|word| is_option(word)) {
            words.extend(self.options.concat());
            words.push("--".to_owned());
            words.extend_from_slice(&self.positionals);
        } else {
            words.extend_from_slice(&self.positionals);
            words.extend(self.options.concat());
        }
        words
    }

    fn add_typed(&mut self, command: &Command, typed: &[String]) {
        let mut words = VecDeque::from(typed.to_vec());
        while let Some(word) = words.pop_front() {
            if word == "--" {
                self.positionals.extend(words.drain(..));
            } else if !is_option(&word) {
                self.positionals.push(word);
            } else if !self.add_foreign_option(command, &word, &mut words, typed) {
                self.keep_option(command, word, &mut words);
            }
        }
    }

    /// Adds our words for an option of the table, and takes its value from `following`. Returns whether it has a row.
    fn add_foreign_option(
        &mut self,
        command: &Command,
        word: &str,
        following: &mut VecDeque<String>,
        line: &[String],
    ) -> bool {
        let (name, attached) = split_option(word);
        let next = following.front().filter(|next| !next.starts_with("--")).cloned();
        let value = attached.or(next.as_deref());
        let is_own = find_option(command, name).is_some();
        let our_value = |spelling: &str| match spelling.split_once(' ') {
            Some((_, "X")) | None if is_own => None,
            Some((option, form)) if option == name => values::translate(form, value?),
            None if spelling == name && attached.is_none() => Some(String::new()),
            _ => None,
        };

        for row in OPTIONS {
            let found = row.spellings().find_map(|spelling| Some((spelling, our_value(spelling)?)));
            let Some((spelling, value)) = found else { continue };
            if !applies_to(row, &self.path, command) || !row.has_companion_in(line) {
                continue;
            }

            if spelling.contains(' ') && attached.is_none() {
                following.pop_front();
            }
            self.add_row(command, row, &value);
            return true;
        }
        false
    }

    fn add_row(&mut self, command: &Command, row: &'static Row, value: &str) {
        self.rows.push(row);

        let mut template = row.ours.split_whitespace();
        while let Some(word) = template.next() {
            match find_option(command, word) {
                Some(arg) if takes_value(arg) => {
                    let value = template.next().map(|template| template.replace("{}", value));
                    self.add_option(Vec::from_iter([word.to_owned()].into_iter().chain(value)));
                }
                Some(_) => self.add_option(vec![word.to_owned()]),
                None if row.positional.is_some() => self.positionals.insert(0, value.to_owned()),
                None => self.appended.push(word.replace("{}", value)),
            }
        }
    }

    /// Adds an option as it was typed. An unknown one keeps the next word, which may be its value.
    fn keep_option(&mut self, command: &Command, word: String, following: &mut VecDeque<String>) {
        let (name, attached) = split_option(&word);
        let arg = find_option(command, name);
        self.has_invalid_option |= arg.is_none();

        let is_value_next = following.front().is_some_and(|next| !is_option(next));
        let has_value = match arg {
            _ if attached.is_some() => false,
            Some(arg) if !takes_value(arg) => false,
            Some(arg) if arg.get_num_args().is_none_or(|count| count.min_values() > 0) => true,
            _ => is_value_next,
        };

        let mut option = vec![word];
        if has_value && following.front().is_some_and(|next| !next.starts_with("--")) {
            option.extend(following.pop_front());
        } else if has_value {
            self.has_invalid_option = true;
        }
        self.add_option(option);
    }

    /// Adds the options that a row has after the command's name. Each `{}` takes the next name among the positionals.
    fn add_template(&mut self, command: &Command, template: &[&str]) {
        let mut kept = 0;
        let mut words = template.iter().copied();
        while let Some(word) = words.next() {
            let Some(arg) = find_option(command, word) else {
                kept += 1;
                continue;
            };

            if !takes_value(arg) {
                self.add_option(vec![word.to_owned()]);
                continue;
            }
            let is_given =
                self.options.iter().any(|option| find_option(command, split_option(&option[0]).0) == Some(arg));
            let value = match words.next() {
                _ if is_given => None,
                Some("{}") => self.take_name(kept),
                value => value.map(str::to_owned),
            };
            if let Some(value) = value {
                self.add_option(vec![word.to_owned(), value]);
            }
        }
    }

    /// Removes the first positional argument from `start` on that is not a config.
    fn take_name(&mut self, start: usize) -> Option<String> {
        let at = (start..self.positionals.len()).find(|at| !self.positionals[*at].contains('='))?;
        Some(self.positionals.remove(at))
    }

    /// Adds an option once, because two words of another tool may both imply it.
    fn add_option(&mut self, option: Vec<String>) {
        if !self.options.contains(&option) {
            self.options.push(option);
        }
    }
}

/// Returns whether a row of options is for this command, and the command has our words.
pub(super) fn applies_to(row: &Row, path: &str, command: &Command) -> bool {
    let is_in_scope = |scope: &str| scope.is_empty() || format!("{path} ").starts_with(&format!("{scope} "));
    let mut options = row.ours.split(' ').filter(|word| word.starts_with("--"));
    let first_positional = command.get_positionals().next().and_then(|arg| arg.get_value_names()?.first());

    row.scope.split('|').any(is_in_scope)
        && options.all(|option| find_option(command, option).is_some())
        && row.positional.is_none_or(|wanted| first_positional.is_some_and(|name| name.starts_with(wanted)))
}

/// Returns the command's option with this spelling, such as `--output` or `-o`.
pub(super) fn find_option<'a>(command: &'a Command, spelling: &str) -> Option<&'a Arg> {
    if let Some(long) = spelling.strip_prefix("--") {
        let has_name =
            |arg: &&Arg| arg.get_long() == Some(long) || arg.get_all_aliases().unwrap_or_default().contains(&long);
        return command.get_arguments().find(has_name);
    }

    let short: char = spelling.strip_prefix('-')?.parse().ok()?;
    let has_name =
        |arg: &&Arg| arg.get_short() == Some(short) || arg.get_all_short_aliases().unwrap_or_default().contains(&short);
    command.get_arguments().find(has_name)
}

fn takes_value(arg: &Arg) -> bool {
    arg.get_action().takes_values()
}

fn is_option(word: &str) -> bool {
    word.starts_with('-') && word != "-"
}

/// Splits `--name=value`, `-nvalue` or `-n=value` into the option and its value.
fn split_option(word: &str) -> (&str, Option<&str>) {
    if word.starts_with("--") {
        return word.split_once('=').map_or((word, None), |(name, value)| (name, Some(value)));
    }

    match word.split_at_checked(2) {
        Some((name, value)) if !value.is_empty() => (name, Some(value.strip_prefix('=').unwrap_or(value))),
        _ => (word, None),
    }
}
