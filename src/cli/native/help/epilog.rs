//! The examples and notes that follow a command's options, laid out for 80 columns.

use clap::Command;

use crate::wrap::{LINE_WIDTH, wrapped};

/// The spaces between an example and its remark.
const GAP: &str = "   ";

/// A command line, and what it does.
pub(crate) struct Example {
    pub command: String,
    remark: Option<String>,
}

/// The parts of a command's `after_help`.
#[derive(Default)]
pub(crate) struct Epilog {
    pub examples: Vec<Example>,
    /// The other paragraphs.
    pub notes: Vec<String>,
}

impl Epilog {
    /// Splits the text of a command.
    pub(crate) fn of(command: &Command) -> Epilog {
        let text = command.get_after_help().map(ToString::to_string).unwrap_or_default();

        let mut epilog = Epilog::default();
        for paragraph in text.split_terminator("\n\n") {
            match paragraph.strip_prefix("Examples:\n") {
                Some(lines) => epilog.examples.extend(lines.lines().map(Example::parse)),
                None => epilog.notes.push(paragraph.to_owned()),
            }
        }
        epilog
    }

    /// Returns the examples. A command is never broken, so that it can be copied. Remarks are comments of the shell.
    pub(crate) fn example_lines(&self) -> String {
        let with_remark = || self.examples.iter().filter(|example| example.fits(0));
        let widest = with_remark().map(|example| example.command.chars().count()).max().unwrap_or(0);
        let column = if with_remark().all(|example| example.fits(widest)) { widest } else { 0 };

        let mut lines = String::new();
        for example in &self.examples {
            let command = &example.command;
            lines += &match &example.remark {
                Some(remark) if example.fits(column) => format!("  {command:column$}{GAP}# {remark}\n"),
                Some(remark) => format!("  # {remark}:\n  {command}\n"),
                None => format!("  {command}\n"),
            };
        }
        lines
    }

    /// Returns the notes. A paragraph of prose that is too wide is filled again.
    pub(super) fn note_lines(&self) -> String {
        let lay_out = |paragraph: &String| {
            let is_prose = paragraph.lines().all(|line| !line.starts_with(' '));
            let is_too_wide = paragraph.lines().any(|line| line.chars().count() > LINE_WIDTH);
            if is_prose && is_too_wide {
                wrapped("", &paragraph.replace('\n', " "), 0)
            } else {
                format!("{paragraph}\n")
            }
        };
        Vec::from_iter(self.notes.iter().map(lay_out)).join("\n")
    }
}

impl Example {
    fn parse(line: &str) -> Example {
        match line.trim().split_once(GAP) {
            Some((command, remark)) => Example { command: command.to_owned(), remark: Some(remark.trim().to_owned()) },
            None => Example { command: line.trim().to_owned(), remark: None },
        }
    }

    /// Returns whether it has a remark that fits on its line, if the command is padded to `column`.
    fn fits(&self, column: usize) -> bool {
        let Some(remark) = &self.remark else { return false };
        let command = &self.command;
        format!("  {command:column$}{GAP}# {remark}").chars().count() <= LINE_WIDTH
    }
}
