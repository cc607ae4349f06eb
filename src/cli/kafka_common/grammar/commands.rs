//! Subcommand parsing as in argparse4j 0.7.0: global options, then the subcommand name, then its options.

use std::fmt::Write as _;

use crate::grammar::argparse::{HELP_INDENT, Namespace, ParseError, Parser, did_you_mean, wrap};
use crate::grammar::usage::{Stop, Streams};

/// A tool with subcommands.
#[derive(Clone, Copy, Debug)]
pub struct Commands {
    /// The options before the subcommand.
    pub parser: Parser,
    /// The subcommands, in help order.
    pub commands: &'static [Command],
}

/// A subcommand.
#[derive(Clone, Copy, Debug)]
pub struct Command {
    /// The subcommand name.
    pub name: &'static str,
    /// The summary in the tool's help.
    pub help: &'static str,
    /// The subcommand's options.
    pub parser: Parser,
}

/// A parsed command line.
#[derive(Clone, Debug)]
pub struct Line {
    /// The subcommand name.
    pub command: &'static str,
    /// The options before the subcommand.
    pub before: Namespace,
    /// The options after the subcommand.
    pub own: Namespace,
}

/// The reason why parsing produced no subcommand to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommandLineError {
    /// The user requested this help text.
    Help(String),
    /// The command line is invalid.
    Wrong {
        /// The error message.
        message: String,
        /// Usage and error as argparse4j prints them.
        text: String,
    },
}

impl CommandLineError {
    /// Prints the help to stdout or the error to stderr, like argparse4j's default handler.
    ///
    /// # Errors
    /// Always returns the [`Stop`] that ends the tool.
    pub fn stop<T>(self, help_exit: u8, streams: &mut Streams<'_>) -> Result<T, Stop> {
        match self {
            CommandLineError::Help(text) => {
                streams.out.write_all(text.as_bytes())?;
                Err(Stop::Exit(help_exit))
            }
            CommandLineError::Wrong { text, .. } => Err(Stop::Failure(text.trim_end().to_owned())),
        }
    }
}

impl Commands {
    /// Parses the arguments after the tool's name.
    pub fn parse(&self, args: &[String]) -> Result<Line, CommandLineError> {
        let (before, chosen, at) = self.parser.scan(args, true).map_err(|error| self.convert_error(error))?;
        let Some(word) = args.get(at) else { return Err(self.usage_error("too few arguments".to_owned())) };
        let Some(command) = self.commands.iter().find(|command| command.name == word) else {
            let known: Vec<String> = self.commands.iter().map(|command| format!("'{}'", command.name)).collect();
            let message = format!("invalid choice: '{word}' (choose from {})", known.join(", "));
            let names = self.commands.iter().map(|command| (command.name, command.name));
            let text = self.parser.error(&message, None) + &did_you_mean(word, names);
            return Err(CommandLineError::Wrong { message, text });
        };
        let own = command.parser.parse(&args[at + 1..]).map_err(|error| match error {
            ParseError::Help => CommandLineError::Help(command.parser.help()),
            ParseError::Error(message, unknown) => {
                CommandLineError::Wrong { text: command.parser.error(&message, unknown.as_deref()), message }
            }
        })?;
        self.parser.check_required(&before, chosen).map_err(|error| self.convert_error(error))?;
        Ok(Line { command: command.name, before, own })
    }

    fn convert_error(&self, error: ParseError) -> CommandLineError {
        match error {
            ParseError::Help => CommandLineError::Help(self.help()),
            ParseError::Error(message, unknown) => {
                CommandLineError::Wrong { text: self.parser.error(&message, unknown.as_deref()), message }
            }
        }
    }

    fn usage_error(&self, message: String) -> CommandLineError {
        self.convert_error(ParseError::Error(message, None))
    }

    /// Returns the tool's help text.
    fn help(&self) -> String {
        let names: Vec<&str> = self.commands.iter().map(|command| command.name).collect();
        // If the tool has its own placeholder for subcommands, it also heads the list.
        let mut list = match self.parser.after.first() {
            Some(word) if !word.starts_with('{') => format!("\ncommands:\n  {word}\n"),
            _ => format!("\npositional arguments:\n  {{{}}}\n", names.join(",")),
        };
        for Command { name, help, .. } in self.commands {
            let text = wrap(help, HELP_INDENT, HELP_INDENT);
            if name.len() <= HELP_INDENT - 4 {
                let _ = writeln!(list, "    {name:0$}{text}", HELP_INDENT - 4);
            } else {
                let _ = writeln!(list, "    {name}\n{:HELP_INDENT$}{text}", "");
            }
        }
        self.parser.help_with(&list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grammar::argparse::{Argument, Group, Type};

    const TOOL: Commands = Commands {
        parser: Parser {
            prog: "kafka-tool",
            description: "",
            arguments: &[
                Argument::HELP,
                Argument::one(&["--server"], Type::String, "SERVER", "").exclusive(),
                Argument::one(&["--controller"], Type::String, "CONTROLLER", "").exclusive(),
            ],
            group: Group::Required,
            before: &[],
            after: &["{look,change}", "..."],
        },
        commands: &[
            Command { name: "look", help: "Look.", parser: sub("look") },
            Command { name: "change", help: "Change.", parser: sub("change") },
        ],
    };

    const OWN: &[Argument] = &[Argument::HELP, Argument::one(&["--feature", "-f"], Type::String, "FEATURE", "")];

    const fn sub(name: &'static str) -> Parser {
        Parser {
            prog: "kafka-tool",
            description: "",
            arguments: OWN,
            group: Group::None,
            before: match name.len() {
                4 => &["look"],
                _ => &["change"],
            },
            after: &[],
        }
    }

    fn parsed(line: &str) -> Result<Line, CommandLineError> {
        TOOL.parse(&line.split_whitespace().map(str::to_owned).collect::<Vec<_>>())
    }

    fn message(line: &str) -> String {
        match parsed(line) {
            Err(CommandLineError::Wrong { message, .. }) => message,
            other => panic!("{line}: {other:?}"),
        }
    }

    #[test]
    fn parses_options_before_and_after_the_subcommand() {
        let line = parsed("--server a:1 look -f x=1 --feat y=2").unwrap();
        assert_eq!((line.command, line.before.value("--server")), ("look", Some("a:1")));
        assert_eq!(line.own.all("--feature").collect::<Vec<_>>(), ["x=1", "y=2"]);
    }

    #[test]
    fn errors_include_the_matching_usage() {
        assert_eq!(message(""), "too few arguments");
        assert_eq!(message("look"), "one of the arguments --server --controller is required");
        assert_eq!(message("--server a:1 frob"), "invalid choice: 'frob' (choose from 'look', 'change')");
        let Err(CommandLineError::Wrong { text, .. }) = parsed("--server a:1 look -f") else { panic!() };
        assert!(text.starts_with("usage: kafka-tool look [-h] [--feature FEATURE]\nkafka-tool: error: "), "{text}");
        let Err(CommandLineError::Help(text)) = parsed("-h") else { panic!() };
        assert!(text.starts_with("usage: kafka-tool [-h] (--server SERVER | --controller CONTROLLER)\n"), "{text}");
        assert!(text.contains("\n    look                 Look.\n"), "{text}");
    }
}
