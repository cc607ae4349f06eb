//! A command-line parser that behaves like argparse4j 0.7.0, which some of Kafka's tools use.
//!
//! Scripts can rely on this behavior:
//!
//! - A long option can be abbreviated to an unambiguous prefix.
//! - `--name value` and `--name=value` are equivalent.
//! - Values are converted during parsing, and the last value of an option wins.
//! - An argument that belongs to no option is an error.
//! - Usage and errors go to stderr in argparse4j's layout, and help goes to stdout.

use logbus_model::SortRows as _;

mod help;

pub(crate) use self::help::{HELP_INDENT, did_you_mean, wrap};

/// The definition of an option.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    /// The option's names, including dashes. The usage shows the first one.
    pub flags: &'static [&'static str],
    /// The values that the option takes.
    pub takes: Takes,
    /// The placeholder for the value in usage and help.
    pub metavar: &'static str,
    /// Whether the option is required.
    pub required: bool,
    /// The default value.
    pub default: Option<&'static str>,
    /// Whether the option is in the parser's mutually exclusive group.
    pub exclusive: bool,
    /// The help section that lists the option. Empty means "optional arguments".
    pub section: &'static str,
    /// The allowed values. Empty means any value.
    pub choices: &'static [&'static str],
    /// The description.
    pub help: &'static str,
}

/// The values that follow an option's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// No value. The option prints the help.
    Help,
    /// No value.
    Nothing,
    /// One value.
    One(Type),
    /// One or more values, up to the next option.
    Words,
}

/// The Java type that a value is converted to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// Any text.
    String,
    /// A 16-bit integer.
    Short,
    /// A 32-bit integer.
    Integer,
    /// A 64-bit integer.
    Long,
    /// A floating-point number.
    Double,
}

impl Argument {
    /// `-h`, the first option of every parser.
    pub const HELP: Argument =
        Argument { help: "show this help message and exit", ..Argument::new(&["-h", "--help"], Takes::Help, "") };

    const fn new(flags: &'static [&'static str], takes: Takes, metavar: &'static str) -> Argument {
        Argument {
            flags,
            takes,
            metavar,
            required: false,
            default: None,
            exclusive: false,
            section: "",
            choices: &[],
            help: "",
        }
    }

    /// Creates an option with one value.
    pub const fn one(flags: &'static [&'static str], ty: Type, metavar: &'static str, help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::One(ty), metavar) }
    }

    /// Creates an option that takes no value and shows no default in the help.
    pub const fn switch(flags: &'static [&'static str], help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::Nothing, "") }
    }

    /// Lists the option under `section` in the help.
    pub const fn under(mut self, section: &'static str) -> Argument {
        self.section = section;
        self
    }

    /// Creates an option with one or more values.
    pub const fn words(flags: &'static [&'static str], metavar: &'static str, help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::Words, metavar) }
    }

    /// Creates an option that takes no value and defaults to false.
    pub const fn flag(flags: &'static [&'static str], help: &'static str) -> Argument {
        Argument { help, default: Some("false"), ..Argument::new(flags, Takes::Nothing, "") }
    }

    /// Makes the option required.
    pub const fn required(mut self) -> Argument {
        self.required = true;
        self
    }

    /// Sets the default value.
    pub const fn or(mut self, default: &'static str) -> Argument {
        self.default = Some(default);
        self
    }

    /// Restricts the value to `choices`, which are spelled as Java prints them.
    pub const fn among(mut self, choices: &'static [&'static str]) -> Argument {
        self.choices = choices;
        self
    }

    /// Adds the option to the mutually exclusive group.
    pub const fn exclusive(mut self) -> Argument {
        self.exclusive = true;
        self
    }

    /// Returns the name used in error messages.
    fn name(&self) -> String {
        self.flags.join("/")
    }

    fn convert(&self, ty: Type, text: &str) -> Result<(), String> {
        let (is_valid, java) = match ty {
            Type::String => (true, ""),
            Type::Short => (text.parse::<i16>().is_ok(), "Short"),
            Type::Integer => (text.parse::<i32>().is_ok(), "Integer"),
            Type::Long => (text.parse::<i64>().is_ok(), "Long"),
            Type::Double => (double(text).is_some(), "Double"),
        };
        if is_valid && (self.choices.is_empty() || self.choices.contains(&text)) {
            return Ok(());
        }
        if is_valid {
            let choices = self.choices.join(",");
            return Err(format!("argument {}: invalid choice: '{text}' (choose from {{{choices}}})", self.name()));
        }
        let why = match (ty, text) {
            (Type::Double, "") => "empty String".to_owned(),
            (Type::Short, _) if text.parse::<i32>().is_ok() => {
                format!("Value out of range. Value:\"{text}\" Radix:10")
            }
            _ => format!("For input string: \"{text}\""),
        };
        Err(format!("argument {}: could not convert '{text}' to {java} ({why})", self.name()))
    }
}

/// Parses a number like `Double.valueOf`, which ignores surrounding whitespace and a type suffix.
pub fn double(text: &str) -> Option<f64> {
    let text = text.trim();
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    match number.trim_start_matches(['+', '-']) {
        // Rust accepts these spellings, but Java does not.
        word if word.starts_with(['i', 'I', 'n', 'N']) && !matches!(word, "Infinity" | "NaN") => None,
        _ => number.parse().ok(),
    }
}

/// A tool's options and help text.
#[derive(Clone, Copy, Debug)]
pub struct Parser {
    /// The program name.
    pub prog: &'static str,
    /// The description in the help.
    pub description: &'static str,
    /// The options in usage order, starting with [`Argument::HELP`].
    pub arguments: &'static [Argument],
    /// The mutually exclusive group.
    pub group: Group,
    /// Usage text between the program name and the options, which leads up to a subcommand.
    pub before: &'static [&'static str],
    /// Usage text after the options.
    pub after: &'static [&'static str],
}

/// The kind of mutually exclusive option group that a parser has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// No group.
    None,
    /// At most one of the options may be given.
    Optional,
    /// Exactly one of the options must be given.
    Required,
    /// Like `Required`, and the help lists the options separately under this description.
    Described(&'static str),
    /// Like `Described`, with a heading above the description.
    Titled(&'static str, &'static str),
}

impl Group {
    const fn is_required(self) -> bool {
        matches!(self, Group::Required | Group::Described(_) | Group::Titled(..))
    }
}

/// The reason why parsing stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ParseError {
    /// The user requested the help.
    Help,
    /// An error message, and the unknown option if that was the cause.
    Error(String, Option<String>),
}

/// A parsed command line.
#[derive(Clone, Debug)]
pub struct Namespace {
    arguments: &'static [Argument],
    found: Vec<(&'static str, Vec<String>)>,
}

impl Namespace {
    /// Returns whether the option was given.
    pub fn has(&self, flag: &str) -> bool {
        self.found.iter().any(|(name, _)| *name == flag)
    }

    /// Returns the values of the option's last occurrence.
    pub fn words(&self, flag: &str) -> Option<&[String]> {
        self.found.iter().rev().find(|(name, _)| *name == flag).map(|(_, words)| words.as_slice())
    }

    /// Returns the values of all occurrences of the option, in order.
    pub fn all<'a>(&'a self, flag: &'a str) -> impl Iterator<Item = &'a str> {
        self.found.iter().filter(move |(name, _)| *name == flag).flat_map(|(_, words)| words).map(String::as_str)
    }

    /// Returns the option's value, or its default.
    pub fn value(&self, flag: &str) -> Option<&str> {
        match self.words(flag) {
            Some(words) => words.first().map(String::as_str),
            None => self.arguments.iter().find(|a| a.flags[0] == flag).and_then(|a| a.default),
        }
    }

    /// Returns the option's value as a number. The parser has already validated it.
    pub fn number<N: std::str::FromStr>(&self, flag: &str) -> Option<N> {
        self.value(flag)?.parse().ok()
    }
}

/// Returns whether `word` looks like an option. Negative numbers do not.
fn is_flag(word: &str) -> bool {
    let digits =
        word.strip_prefix('-').is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()));
    word == "--" || (word.starts_with('-') && !digits && word.bytes().any(|b| b != b'-'))
}

impl Parser {
    /// Parses the arguments after the tool's name.
    ///
    /// # Errors
    /// Returns [`ParseError`] for the first invalid argument, or for a missing required option.
    pub fn parse(&self, args: &[String]) -> Result<Namespace, ParseError> {
        let (namespace, chosen, _) = self.scan(args, false)?;
        self.check_required(&namespace, chosen)?;
        Ok(namespace)
    }

    /// Parses options to the end, or to the first positional argument if `stop_at_positional` is set. Also returns
    /// whether an option of the exclusive group was given, and the number of arguments consumed.
    pub fn scan(&self, args: &[String], stop_at_positional: bool) -> Result<(Namespace, bool, usize), ParseError> {
        let parse_error = |message: String| Err(ParseError::Error(message, None));
        let mut namespace = Namespace { arguments: self.arguments, found: Vec::new() };
        let mut chosen: Option<&Argument> = None;
        let mut at = 0;
        while let Some(word) = args.get(at) {
            if !is_flag(word) {
                if stop_at_positional {
                    break;
                }
                return parse_error(format!("unrecognized arguments: '{}'", args[at..].join(" ")));
            }
            at += 1;
            if word == "--" {
                match args.get(at..).filter(|rest| !rest.is_empty()) {
                    Some(rest) => return parse_error(format!("unrecognized arguments: '{}'", rest.join(" "))),
                    None => break,
                }
            }
            let (flag, inline) = match word.split_once('=') {
                Some((flag, value)) => (flag, Some(value)),
                None => (word.as_str(), None),
            };
            let Some(argument) = self.resolve(flag).map_err(|message| ParseError::Error(message, None))? else {
                // `-hx` means `-h`, and the rest is ignored.
                if word.starts_with("-h") {
                    return Err(ParseError::Help);
                }
                return Err(ParseError::Error(format!("unrecognized arguments: '{word}'"), Some(word.clone())));
            };
            if argument.exclusive {
                match chosen {
                    Some(other) if other.flags != argument.flags => {
                        return parse_error(format!(
                            "argument {}: not allowed with argument {}",
                            argument.name(),
                            other.name()
                        ));
                    }
                    _ => chosen = Some(argument),
                }
            }
            let words = self.take_values(argument, inline, args, &mut at)?;
            namespace.found.push((argument.flags[0], words));
        }
        Ok((namespace, chosen.is_some(), at))
    }

    fn take_values(
        &self,
        argument: &Argument,
        inline: Option<&str>,
        args: &[String],
        at: &mut usize,
    ) -> Result<Vec<String>, ParseError> {
        let parse_error = |message: String| ParseError::Error(message, None);
        match (argument.takes, inline) {
            (Takes::Help | Takes::Nothing, Some(value)) => {
                Err(parse_error(format!("argument {}: ignore implicit argument '{value}'", argument.name())))
            }
            (Takes::Help, None) => Err(ParseError::Help),
            (Takes::Nothing, None) => Ok(Vec::new()),
            (Takes::One(ty), inline) => {
                let next = args.get(*at).filter(|next| inline.is_none() && !is_flag(next));
                *at += usize::from(next.is_some());
                let Some(value) = inline.or(next.map(String::as_str)) else {
                    return Err(parse_error(format!("argument {}: expected one argument", argument.name())));
                };
                argument.convert(ty, value).map_err(parse_error)?;
                Ok(vec![value.to_owned()])
            }
            (Takes::Words, Some(value)) => Ok(vec![value.to_owned()]),
            (Takes::Words, None) => {
                let words: Vec<String> = args[*at..].iter().take_while(|next| !is_flag(next)).cloned().collect();
                *at += words.len();
                if words.is_empty() {
                    return Err(parse_error(format!("argument {}: expected 1 argument(s)", argument.name())));
                }
                Ok(words)
            }
        }
    }

    /// Finds an option by its full name or an unambiguous prefix.
    fn resolve(&self, flag: &str) -> Result<Option<&'static Argument>, String> {
        if let Some(exact) = self.arguments.iter().find(|a| a.flags.contains(&flag)) {
            return Ok(Some(exact));
        }
        let mut candidates: Vec<&str> =
            self.arguments.iter().flat_map(|a| a.flags).copied().filter(|f| f.starts_with(flag)).collect();
        if let [only] = candidates[..] {
            return Ok(self.arguments.iter().find(|a| a.flags.contains(&only)));
        }
        if candidates.is_empty() {
            return Ok(None);
        }
        candidates.sort_rows();
        Err(format!("ambiguous option: {flag} could match {}", candidates.join(", ")))
    }

    pub(crate) fn check_required(&self, namespace: &Namespace, chosen: bool) -> Result<(), ParseError> {
        // If several options are missing, argparse4j reports the last one.
        if let Some(missing) = self.arguments.iter().rev().find(|a| a.required && !namespace.has(a.flags[0])) {
            return Err(ParseError::Error(format!("argument {} is required", missing.name()), None));
        }
        if chosen || !self.group.is_required() {
            return Ok(());
        }
        let group: Vec<String> = self.arguments.iter().filter(|a| a.exclusive).map(Argument::name).collect();
        Err(ParseError::Error(format!("one of the arguments {} is required", group.join(" ")), None))
    }
}

#[cfg(test)]
mod tests;
