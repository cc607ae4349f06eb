//! Usage, help and errors in argparse4j's layout.

use std::fmt::Write as _;

use super::{Argument, Group, Parser, Takes};
use crate::grammar::usage::line_break_segments;
use crate::report;
use logbus_model::SortRows as _;

/// The line width that argparse4j uses when it cannot query a terminal.
const WIDTH: usize = 75;
/// The column where option descriptions start.
pub(crate) const HELP_INDENT: usize = 25;

impl Argument {
    fn values(&self) -> String {
        match self.takes {
            Takes::Help | Takes::Nothing => String::new(),
            Takes::One(_) => format!(" {}", self.metavar),
            Takes::Words => format!(" {0} [{0} ...]", self.metavar),
        }
    }

    fn short_syntax(&self) -> String {
        let bare = self.bare_syntax();
        if self.required { bare } else { format!("[{bare}]") }
    }

    fn bare_syntax(&self) -> String {
        format!("{}{}", self.flags[0], self.values())
    }

    fn print(&self, out: &mut String) {
        let titles: Vec<String> = self.flags.iter().map(|flag| format!("{flag}{}", self.values())).collect();
        let title = titles.join(", ");
        let help = match self.default {
            Some(default) => format!("{} (default: {default})", self.help),
            None => self.help.to_owned(),
        };
        let text = wrap(&help, HELP_INDENT, HELP_INDENT);
        if title.chars().count() <= HELP_INDENT - 4 {
            let _ = writeln!(out, "  {title:0$}{text}", HELP_INDENT - 2);
        } else {
            let _ = writeln!(out, "  {title}\n{:HELP_INDENT$}{text}", "");
        }
    }
}

impl Parser {
    /// Returns the usage text.
    fn usage(&self) -> String {
        let mut syntaxes: Vec<String> =
            self.arguments.iter().filter(|a| !a.exclusive).map(Argument::short_syntax).collect();
        let group: Vec<String> = self.arguments.iter().filter(|a| a.exclusive).map(Argument::bare_syntax).collect();
        let (open, close) = if self.group.is_required() { ('(', ')') } else { ('[', ']') };
        if let [first, between @ .., last] = group.as_slice() {
            syntaxes.push(format!("{open}{first}"));
            for syntax in between {
                syntaxes.push("|".to_owned());
                syntaxes.push(syntax.clone());
            }
            syntaxes.push("|".to_owned());
            syntaxes.push(format!("{last}{close}"));
        } else {
            syntaxes.extend(group);
        }
        let to_strings = |words: &[&str]| words.iter().map(|&word| word.to_owned()).collect::<Vec<_>>();
        let syntaxes: Vec<String> = [to_strings(self.before), syntaxes, to_strings(self.after)].concat();
        let mut out = format!("usage: {}", self.prog);
        let (mut column, indent) = if out.len() > 30 { (6, 6) } else { (out.len(), out.len()) };
        if column == 6 {
            let _ = write!(out, "\n{:indent$}", "");
            // The space after a long program name counts toward the next line.
            column += 1;
        }
        for (n, syntax) in syntaxes.iter().enumerate() {
            if n > 0 && column + 1 + syntax.len() > WIDTH {
                let _ = write!(out, "\n{:indent$}", "");
                column = indent;
            }
            let _ = write!(out, " {syntax}");
            column += 1 + syntax.len();
        }
        out.push('\n');
        out
    }

    /// Returns the full help text.
    pub fn help(&self) -> String {
        self.help_with("")
    }

    /// Returns the full help text, with `commands` between the description and the options.
    pub fn help_with(&self, commands: &str) -> String {
        report::help_shown();
        let mut out = self.usage();
        if !self.description.is_empty() {
            let _ = writeln!(out, "\n{}", wrap(self.description, 0, 0));
        }
        out.push_str(commands);
        out.push_str("\noptional arguments:\n");
        let described = matches!(self.group, Group::Described(_) | Group::Titled(..));
        for argument in self.arguments.iter().filter(|a| a.section.is_empty() && !(described && a.exclusive)) {
            argument.print(&mut out);
        }
        let mut heading = "";
        for argument in self.arguments.iter().filter(|a| !a.section.is_empty()) {
            if argument.section != heading {
                heading = argument.section;
                let _ = writeln!(out, "\n{heading}:");
            }
            argument.print(&mut out);
        }
        let heading = match self.group {
            Group::Described(text) => Some((String::new(), text)),
            Group::Titled(title, text) => Some((format!("\n{title}:"), text)),
            _ => None,
        };
        if let Some((title, text)) = heading {
            let _ = writeln!(out, "{title}\n  {}\n", wrap(text, 2, 2));
            for argument in self.arguments.iter().filter(|a| a.exclusive) {
                argument.print(&mut out);
            }
        }
        out
    }

    /// Returns the text to print on stderr for an invalid command line.
    pub fn error(&self, message: &str, unknown: Option<&str>) -> String {
        report::usage_error();
        let mut out = self.usage();
        out.push_str(&wrap(&format!("{}: error: {message}\n", self.prog), 0, 0));
        let body = unknown.map(|word| word.trim_start_matches('-')).filter(|body| body.chars().count() >= 2);
        if let Some(body) = body {
            let flags = self.arguments.iter().flat_map(|a| a.flags);
            let named = flags.map(|&flag| (flag.trim_start_matches('-'), flag)).filter(|(name, _)| name.len() > 1);
            out.push_str(&did_you_mean(body, named));
        }
        out
    }
}

/// Suggests the names closest to an unknown one. Returns an empty string if none is close.
pub(crate) fn did_you_mean(body: &str, words: impl Iterator<Item = (&'static str, &'static str)>) -> String {
    let mut words: Vec<(usize, &str)> =
        words.map(|(name, word)| (if name.starts_with(body) { 0 } else { distance(body, name) }, word)).collect();
    words.sort_rows();
    let nearest = words.first().map_or(0, |(distance, _)| *distance);
    words.retain(|(distance, _)| *distance == nearest && nearest < 7);
    let words: Vec<&str> = words.into_iter().map(|(_, word)| word).collect();
    if words.is_empty() { String::new() } else { format!("\nDid you mean:\n\t{}\n", words.join("\n\t")) }
}

/// Returns argparse4j's weighted edit distance: a swap costs 0, an insertion 1, a substitution 2 and a deletion 4.
fn distance(from: &str, to: &str) -> usize {
    const SUBSTITUTE: usize = 2;
    const ADD: usize = 1;
    const DELETE: usize = 4;
    let (a, b): (Vec<char>, Vec<char>) = (from.chars().collect(), to.chars().collect());
    let mut before: Vec<usize> = Vec::new();
    let mut last: Vec<usize> = (0..=b.len()).collect();
    for i in 1..=a.len() {
        let mut row = vec![i; b.len() + 1];
        for j in 1..=b.len() {
            let same = a[i - 1] == b[j - 1];
            row[j] = last[j - 1] + if same { 0 } else { SUBSTITUTE };
            if i >= 2 && j >= 2 && !same && a[i - 2] == b[j - 1] && a[i - 1] == b[j - 2] {
                row[j] = row[j].min(before[j - 2]);
            }
            row[j] = row[j].min(last[j] + DELETE).min(row[j - 1] + ADD);
        }
        before = std::mem::replace(&mut last, row);
    }
    last[b.len()]
}

/// Wraps text at [`WIDTH`] columns and justifies every line except the last (`TextHelper.wrap`).
pub(crate) fn wrap(text: &str, offset: usize, indent: usize) -> String {
    let mut out = String::new();
    let mut line = String::new();
    let mut column = offset;
    for piece in line_break_segments(text) {
        let width = piece.chars().count();
        if column + width > WIDTH {
            let _ = write!(out, "{}\n{:indent$}", justified(&line, column), "");
            line.clear();
            column = indent;
        }
        column += width;
        line.push_str(piece);
    }
    out + &line
}

/// Pads a line to [`WIDTH`] by widening the gaps between words, starting in the middle.
fn justified(line: &str, column: usize) -> String {
    let trimmed = line.trim_matches(' ');
    let column = column - (line.chars().count() - trimmed.chars().count());
    let words: Vec<&str> = trimmed.split(' ').filter(|word| !word.is_empty()).collect();
    let gaps = words.len().saturating_sub(1);
    if gaps == 0 {
        return trimmed.to_owned();
    }
    let missing = WIDTH.saturating_sub(column);
    let each = missing / gaps;
    let rest = missing % gaps;
    let wider = (gaps - rest).div_ceil(2);
    let mut out = words[0].to_owned();
    for (gap, word) in words[1..].iter().enumerate() {
        let more = usize::from((wider..wider + rest).contains(&gap));
        let _ = write!(out, "{:1$}{word}", "", 1 + each + more);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn justifies_lines_from_the_middle() {
        let line = "word ".repeat(11);
        let filled = justified(&line, line.len());
        assert_eq!(filled.len(), WIDTH);
        // 21 spaces are spread over ten gaps: two in each, and one more in the middle.
        assert_eq!(filled, format!("{}word    {}", "word   ".repeat(5), "word   ".repeat(5).trim_end()));
    }
}
