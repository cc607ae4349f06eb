//! Adapts the messages of the commands to a browser.

use crate::error::{CliError, Exit};
use crate::interactive::commands::ShellQuotes;
use logbus_admin::Problem;

/// The place of the files that a message names. The reader would otherwise look for them on their own machine.
pub(super) const ON_DAEMON_HOST: &str = "on the admin daemon's host";
/// Maximum number of details of an error. A group may have thousands of members.
const MAX_DETAILS: usize = 10;
/// The separators between the clauses of a hint.
const SEPARATORS: [&str; 4] = ["; ", ": ", ", or ", ", with "];

/// Converts a command's error to an HTTP error.
pub(super) fn problem(error: &CliError) -> Problem {
    match error.cause() {
        Some(cause) => Problem::from(cause.clone()).with_message(one_line(error)),
        None if error.exit() == Exit::Usage => Problem::bad_request(one_line(error)),
        None => Problem::internal(one_line(error)),
    }
}

/// Formats an error as `message: details (hint)`, like the errors of the REST API.
pub(super) fn one_line(error: &CliError) -> String {
    let locate = |line: &str| {
        if line.contains("logbus-undo-") { format!("{ON_DAEMON_HOST}, {line}") } else { line.to_owned() }
    };
    let mut text = locate(&error.to_string());
    if let Some((last, others)) = error.details().split_last() {
        // The last detail is always shown, because it may be the command that undoes a partial change.
        let mut details: Vec<String> = others.iter().take(MAX_DETAILS - 1).map(|line| locate(line)).collect();
        let omitted = others.len() - details.len();
        details.extend((omitted > 0).then(|| format!("{omitted} more")));
        details.push(locate(last));
        text = format!("{}: {}", text.trim_end_matches('.'), details.join("; "));
    }
    match error.hint().map(without_flags).filter(|hint| !hint.is_empty()) {
        Some(hint) => format!("{} ({hint})", text.trim_end_matches('.')),
        None => text,
    }
}

/// Formats a line of a command's output as a sentence. The line must not start with a name.
pub(super) fn sentence(line: &str) -> String {
    let line = line.strip_prefix("warning: ").unwrap_or(line);
    let mut chars = line.chars();
    let mut text: String = chars.next().map(|c| c.to_ascii_uppercase()).into_iter().chain(chars).collect();
    // A full stop after a command would be copied with it.
    if !text.ends_with('.') && !text.contains(": logbus ") {
        text.push('.');
    }
    text
}

/// Joins a warning that has one item per indented line.
pub(super) fn join_list(warning: &str) -> String {
    let mut text = String::new();
    for line in warning.split("\n  ") {
        text.push_str(match text.chars().last() {
            None => "",
            Some(':' | '.') => " ",
            Some(_) if line.ends_with('.') => ". ",
            Some(_) => "; ",
        });
        text.push_str(line);
    }
    text
}

/// Removes the clauses of a hint that advise a command-line flag. Complete commands stay.
fn without_flags(hint: &str) -> String {
    let mut kept = String::new();
    for (separator, clause, prose) in clauses(hint) {
        let is_flag = |word: &str| word.starts_with("--") || matches!(word.as_bytes(), [b'-', b'A'..=b'z', ..]);
        if clause.starts_with("logbus ") || !prose.split([' ', '`']).any(is_flag) {
            kept.push_str(if kept.is_empty() { "" } else { separator });
            kept.push_str(clause);
        }
    }
    kept
}

/// Splits a hint. Returns each clause with the separator before it, and its text without the `logbus` commands.
fn clauses(hint: &str) -> Vec<(&str, &str, String)> {
    let (mut found, mut separator, mut start, mut prose) = (Vec::new(), "", 0, String::new());
    // The names in a command are arbitrary, so they may contain separators and backticks.
    let mut command: Option<ShellQuotes> = None;
    for (at, c) in hint.char_indices() {
        if let Some(quotes) = &mut command {
            if quotes.is_bare(c) && c == '`' {
                command = None;
            }
        } else if hint[at..].starts_with("`logbus ") {
            command = Some(ShellQuotes::default());
        } else if let Some(next) = SEPARATORS.into_iter().find(|next| at >= start && hint[at..].starts_with(next)) {
            found.push((separator, &hint[start..at], std::mem::take(&mut prose)));
            (separator, start) = (next, at + next.len());
        } else {
            prose.push(c);
        }
    }
    found.push((separator, &hint[start..], prose));
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_lose_their_advice_about_flags_and_keep_their_commands() {
        for (hint, expected) in [
            ("increase --timeout, or check the broker's load", "check the broker's load"),
            ("use -b to connect", ""),
            ("`logbus topics describe t` shows it; add --if-not-exists", "`logbus topics describe t` shows it"),
            ("raise the limit, with `-X a=b` for `logbus produce`; see the topic", "raise the limit; see the topic"),
        ] {
            assert_eq!(without_flags(hint), expected);
        }
        for hint in [
            "when the broker is back, run: logbus brokers throttle --clear --broker 2",
            r"stop the group's consumers; `logbus groups describe 'a`; -x '\''; b' --members` lists them",
        ] {
            assert_eq!(without_flags(hint), hint);
        }
    }

    #[test]
    fn an_error_says_where_its_undo_file_is() {
        let details = (0..20).map(|n| n.to_string()).chain(["to undo: logbus x logbus-undo-1.json".to_owned()]);
        assert_eq!(
            one_line(&CliError::failed("failed").with_details(details.collect())),
            "failed: 0; 1; 2; 3; 4; 5; 6; 7; 8; 11 more; on the admin daemon's host, to undo: logbus x logbus-undo-1.json"
        );
    }
}
