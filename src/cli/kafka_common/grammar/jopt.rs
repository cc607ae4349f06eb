//! A command-line parser that behaves like jopt-simple 5.0.4 with abbreviations disabled, as in Kafka's tools.
//!
//! Scripts can rely on this behavior:
//!
//! - `--name value`, `--name=value` and `-name value` are equivalent.
//! - A required argument always consumes the next word, even if it starts with a dash.
//! - An optional argument consumes the next word only if it does not look like an option.
//! - Values are converted when they are read, not during parsing.
//! - Non-option arguments are kept and ignored.

use crate::report;
use std::fmt;

use logbus_model::{SortRows as _, java_string_hash};

/// One option of a tool. Built with [`Opt::flag`], [`Opt::required`] and [`Opt::optional`].
#[derive(Clone, Copy, Debug)]
pub struct Opt {
    /// The long name, without dashes.
    pub name: &'static str,
    /// One or more sentences for the option table; `\n` starts a new line there.
    pub description: &'static str,
    /// The argument that the option takes.
    pub arg: Arg,
    /// The value when the option is absent, or present without its optional argument.
    pub default: Option<&'static str>,
    /// If not empty, the option is rejected unless one of these options is present.
    pub only_with: &'static [&'static str],
    /// Whether the option is left out of the option table. It is still accepted.
    pub hidden: bool,
}

/// The argument that follows an option's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arg {
    /// No argument. A value given with `=` is ignored.
    None,
    /// Exactly one value.
    Required(Type, &'static str),
    /// An optional value, consumed if the next word does not look like an option.
    Optional(Type, &'static str),
}

/// The type that an argument is converted to, named as in Java's option table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Type {
    /// Any text.
    String,
    /// A 32-bit integer.
    Integer,
    /// A 64-bit integer.
    Long,
}

impl Type {
    /// Returns the class name shown in the option table.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Type::String => "String",
            Type::Integer => "Integer",
            Type::Long => "Long",
        }
    }

    fn accepts(self, text: &str) -> bool {
        match self {
            Type::String => true,
            Type::Integer => text.parse::<i32>().is_ok(),
            Type::Long => text.parse::<i64>().is_ok(),
        }
    }
}

impl Opt {
    const fn new(name: &'static str, arg: Arg, description: &'static str) -> Opt {
        Opt { name, description, arg, default: None, only_with: &[], hidden: false }
    }

    /// Creates an option that takes no value.
    pub const fn flag(name: &'static str, description: &'static str) -> Opt {
        Opt::new(name, Arg::None, description)
    }

    /// Creates an option with one value. `placeholder` may be empty.
    pub const fn required(name: &'static str, ty: Type, placeholder: &'static str, description: &'static str) -> Opt {
        Opt::new(name, Arg::Required(ty, placeholder), description)
    }

    /// Creates an option with an optional value.
    pub const fn optional(name: &'static str, ty: Type, placeholder: &'static str, description: &'static str) -> Opt {
        Opt::new(name, Arg::Optional(ty, placeholder), description)
    }

    /// Sets the default value.
    pub const fn or(mut self, default: &'static str) -> Opt {
        self.default = Some(default);
        self
    }

    /// Rejects the option unless one of `names` is present (jopt-simple's `availableIf`).
    pub const fn only_with(mut self, names: &'static [&'static str]) -> Opt {
        self.only_with = names;
        self
    }

    /// Hides the option from the option table.
    pub const fn hidden(mut self) -> Opt {
        self.hidden = true;
        self
    }
}

/// The exceptions of jopt-simple. The messages must match exactly.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OptionError {
    /// The option is unknown.
    #[error("{0} is not a recognized option")]
    Unrecognized(String),
    /// The command line ended before the option's value.
    #[error("Option {0} requires an argument")]
    MissingArgument(String),
    /// The tool expects one value, but several were given.
    #[error("Found multiple arguments for option {0}, but you asked for only one")]
    MultipleArguments(String),
    /// The value is not of the option's type.
    #[error("Cannot parse argument '{value}' of option {option}")]
    Conversion {
        /// The value as given.
        value: String,
        /// The option's name.
        option: String,
    },
    /// The option requires another option, which is missing.
    #[error("Option(s) [{0}] are unavailable given other options on the command line")]
    Unavailable(String),
}

impl OptionError {
    /// Records a usage error, regardless of how the tool handles it.
    fn recorded(self) -> OptionError {
        report::usage_error();
        self
    }

    /// Returns the simple name of the Java exception, for tools that do not catch it.
    pub const fn exception(&self) -> &'static str {
        match self {
            OptionError::Unrecognized(_) => "UnrecognizedOptionException",
            OptionError::MissingArgument(_) => "OptionMissingRequiredArgumentException",
            OptionError::MultipleArguments(_) => "MultipleArgumentsForOptionException",
            OptionError::Conversion { .. } => "OptionArgumentConversionException",
            OptionError::Unavailable(_) => "UnavailableOptionException",
        }
    }
}

/// A parsed command line.
#[derive(Clone, Debug)]
pub struct Options {
    table: &'static [Opt],
    found: Vec<(&'static Opt, Option<String>)>,
    stray: Vec<String>,
}

/// Parses `args` against `table`. Every table must list `help` and `version`.
/// If either is present, the [`Opt::only_with`] rules are skipped.
///
/// # Errors
/// Fails on an unknown option, a missing value, or an option that requires another one.
pub fn parse(table: &'static [Opt], args: &[String]) -> Result<Options, OptionError> {
    scan(table, args).map_err(OptionError::recorded)
}

fn scan(table: &'static [Opt], args: &[String]) -> Result<Options, OptionError> {
    let find = |name: &str| table.iter().find(|opt| opt.name == name);
    let mut options = Options { table, found: Vec::new(), stray: Vec::new() };
    let mut words = args.iter().peekable();
    while let Some(word) = words.next() {
        if word == "--" {
            options.stray.extend(words.cloned());
            break;
        }
        let Some((name, inline)) = option_token(word) else {
            options.stray.push(word.clone());
            continue;
        };
        let Some(opt) = find(name) else {
            // A single dash starts a group of one-letter options. Kafka's tools have none, so the first letter is the
            // unknown option.
            let unknown = if word.starts_with("--") { name.to_owned() } else { word.chars().skip(1).take(1).collect() };
            return Err(OptionError::Unrecognized(unknown));
        };
        let inline = inline.filter(|value| !value.is_empty()).map(str::to_owned);
        let value = match opt.arg {
            Arg::None => None,
            Arg::Required(..) => match inline.or_else(|| words.next().cloned()) {
                Some(value) => Some(value),
                None => return Err(OptionError::MissingArgument(opt.name.to_owned())),
            },
            Arg::Optional(ty, _) => inline.or_else(|| {
                words.next_if(|next| ty.accepts(next) && (option_token(next).is_none() || ty != Type::String)).cloned()
            }),
        };
        options.found.push((opt, value));
    }
    options.check_dependencies()?;
    Ok(options)
}

/// Splits `--name`, `--name=value` and `-name[=value]`; `None` for plain words, a lone dash and the terminator.
fn option_token(word: &str) -> Option<(&str, Option<&str>)> {
    if word == "-" || word == "--" {
        return None;
    }
    let body = word.strip_prefix("--").or_else(|| word.strip_prefix('-'))?;
    Some(match body.split_once('=') {
        Some((name, value)) => (name, Some(value)),
        None => (body, None),
    })
}

impl Options {
    fn check_dependencies(&self) -> Result<(), OptionError> {
        if self.has("help") || self.has("version") {
            return Ok(());
        }
        let mut unavailable: Vec<&str> = self
            .table
            .iter()
            .filter(|opt| !opt.only_with.is_empty() && self.has(opt.name))
            .filter(|opt| !opt.only_with.iter().any(|name| self.has(name)))
            .map(|opt| opt.name)
            .collect();
        // List them in the iteration order of Java's hash map of rules.
        unavailable.sort_rows_by_key(|name| {
            let hash = java_string_hash(name).wrapping_add(31) as u32;
            (hash ^ (hash >> 16)) & 15
        });
        if unavailable.is_empty() { Ok(()) } else { Err(OptionError::Unavailable(unavailable.join(", "))) }
    }

    /// Returns whether the option was given.
    pub fn has(&self, name: &str) -> bool {
        self.found.iter().any(|(opt, _)| opt.name == name)
    }

    /// Returns the names of the given options, in command-line order.
    pub fn given_names(&self) -> impl Iterator<Item = &'static str> {
        self.found.iter().map(|(opt, _)| opt.name)
    }

    /// Returns the non-option arguments, which most tools ignore.
    pub fn stray(&self) -> &[String] {
        &self.stray
    }

    /// Returns the value of a string option, or its default.
    ///
    /// # Errors
    /// Fails if the option was given more than once.
    pub fn value<'a>(&'a self, name: &'a str) -> Result<Option<&'a str>, OptionError> {
        let mut values = self.given(name);
        match (values.next(), values.next()) {
            (Some(_), Some(_)) => Err(OptionError::MultipleArguments(name.to_owned()).recorded()),
            (Some(value), None) => Ok(Some(value)),
            (None, _) => Ok(self.table.iter().find(|opt| opt.name == name).and_then(|opt| opt.default)),
        }
    }

    /// Returns all values of the option in order, or its default if there are none.
    pub fn values<'a>(&'a self, name: &'a str) -> Vec<&'a str> {
        let given: Vec<&str> = self.given(name).collect();
        if given.is_empty() {
            self.table.iter().filter(|opt| opt.name == name).filter_map(|opt| opt.default).collect()
        } else {
            given
        }
    }

    /// Returns the option's value as a number.
    ///
    /// # Errors
    /// Fails if the option was given more than once, or if the value is not a valid `N`.
    pub fn number<N: std::str::FromStr>(&self, name: &str) -> Result<Option<N>, OptionError> {
        let Some(text) = self.value(name)? else { return Ok(None) };
        match text.parse() {
            Ok(number) => Ok(Some(number)),
            Err(_) => Err(OptionError::Conversion { value: text.to_owned(), option: name.to_owned() }.recorded()),
        }
    }

    fn given<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.found.iter().filter(move |(opt, _)| opt.name == name).filter_map(|(_, value)| value.as_deref())
    }
}

impl fmt::Display for Opt {
    /// Formats the option as in Kafka's messages: `[topic]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{}]", self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &[Opt] = &[
        Opt::flag("help", ""),
        Opt::flag("version", ""),
        Opt::flag("describe", ""),
        Opt::flag("members", "").only_with(&["describe"]),
        Opt::required("topic", Type::String, "topic", ""),
        Opt::required("shift-by", Type::Long, "n", "").or("3"),
        Opt::optional("state", Type::String, "", ""),
    ];

    fn parsed(line: &str) -> Result<Options, OptionError> {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        parse(TABLE, &words)
    }

    #[test]
    fn accepts_all_value_syntaxes() {
        for line in ["--topic t", "--topic=t", "-topic t", "-topic=t", "stray --topic t words"] {
            assert_eq!(parsed(line).unwrap().value("topic").unwrap(), Some("t"), "{line}");
        }
    }

    #[test]
    fn a_required_argument_takes_the_next_word_even_with_a_dash() {
        assert_eq!(parsed("--shift-by -10").unwrap().number::<i64>("shift-by"), Ok(Some(-10)));
        assert_eq!(parsed("--topic --describe").unwrap().value("topic").unwrap(), Some("--describe"));
        assert_eq!(parsed("--topic= t").unwrap().value("topic").unwrap(), Some("t"));
    }

    #[test]
    fn optional_argument_does_not_consume_options() {
        let options = parsed("--state --describe").unwrap();
        assert!(options.has("state") && options.has("describe"));
        assert_eq!(options.value("state").unwrap(), None);
        assert_eq!(parsed("--state stable").unwrap().value("state").unwrap(), Some("stable"));
    }

    #[test]
    fn rejects_abbreviations() {
        assert_eq!(parsed("--top t").unwrap_err().to_string(), "top is not a recognized option");
        assert_eq!(parsed("-xyz").unwrap_err().to_string(), "x is not a recognized option");
    }

    #[test]
    fn validates_values_when_they_are_read() {
        let options = parsed("--shift-by ten --topic a --topic b").unwrap();
        assert_eq!(
            options.number::<i64>("shift-by").unwrap_err().to_string(),
            "Cannot parse argument 'ten' of option shift-by"
        );
        assert_eq!(options.values("topic"), ["a", "b"]);
        assert_eq!(
            options.value("topic").unwrap_err().to_string(),
            "Found multiple arguments for option topic, but you asked for only one"
        );
        assert_eq!(parsed("").unwrap().number::<i64>("shift-by"), Ok(Some(3)));
    }

    #[test]
    fn enforces_option_dependencies_unless_help_is_requested() {
        assert_eq!(
            parsed("--members").unwrap_err().to_string(),
            "Option(s) [members] are unavailable given other options on the command line"
        );
        assert!(parsed("--members --describe").is_ok());
        assert!(parsed("--members --help").is_ok());
    }

    #[test]
    fn handles_missing_value_and_terminator() {
        assert_eq!(parsed("--topic").unwrap_err().to_string(), "Option topic requires an argument");
        assert!(!parsed("-- --describe").unwrap().has("describe"));
    }
}
