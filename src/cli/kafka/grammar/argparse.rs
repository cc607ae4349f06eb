//! Command-line parsing the way argparse4j 0.7.0 does it, for those of Kafka's tools that use it.
//!
//! What matters to scripts: an unambiguous beginning of a long option stands for it; `--name value` and `--name=value`
//! are one; values are converted as they are met, the last one of an option wins; a word that belongs to no option is
//! an error; usage and error go to stderr in argparse4j's layout, help to stdout.

mod help;

pub(crate) use self::help::{HELP_INDENT, did_you_mean, wrap};

/// One option.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    /// Its spellings, dashes included; the first stands in the usage.
    pub flags: &'static [&'static str],
    /// What it takes.
    pub takes: Takes,
    /// What stands for its value in usage and help.
    pub metavar: &'static str,
    /// Refused when absent.
    pub required: bool,
    /// The value when it is absent.
    pub default: Option<&'static str>,
    /// Belongs to the parser's group of which only one may be given.
    pub exclusive: bool,
    /// The heading of the help under which it stands; empty for "optional arguments".
    pub section: &'static str,
    /// The words that it may have; any if there are none.
    pub choices: &'static [&'static str],
    /// The description.
    pub help: &'static str,
}

/// What an option takes after its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Takes {
    /// Nothing: it prints the help.
    Help,
    /// Nothing.
    Nothing,
    /// One word.
    One(Type),
    /// One word or more, up to the next option.
    Words,
}

/// What a word is converted to, by its name in Java.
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
    /// `-h`, which every parser has first.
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

    /// An option with one value.
    pub const fn one(flags: &'static [&'static str], ty: Type, metavar: &'static str, help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::One(ty), metavar) }
    }

    /// An option that takes nothing, and whose default the help does not show.
    pub const fn switch(flags: &'static [&'static str], help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::Nothing, "") }
    }

    /// Stands under a heading of its own in the help.
    pub const fn under(mut self, section: &'static str) -> Argument {
        self.section = section;
        self
    }

    /// An option with one value or more.
    pub const fn words(flags: &'static [&'static str], metavar: &'static str, help: &'static str) -> Argument {
        Argument { help, ..Argument::new(flags, Takes::Words, metavar) }
    }

    /// An option that takes nothing; false by default.
    pub const fn flag(flags: &'static [&'static str], help: &'static str) -> Argument {
        Argument { help, default: Some("false"), ..Argument::new(flags, Takes::Nothing, "") }
    }

    /// Refused when absent.
    pub const fn required(mut self) -> Argument {
        self.required = true;
        self
    }

    /// The value when it is absent.
    pub const fn or(mut self, default: &'static str) -> Argument {
        self.default = Some(default);
        self
    }

    /// One of these words, as Java prints them.
    pub const fn among(mut self, choices: &'static [&'static str]) -> Argument {
        self.choices = choices;
        self
    }

    /// Belongs to the group of which exactly one must be given.
    pub const fn exclusive(mut self) -> Argument {
        self.exclusive = true;
        self
    }

    /// As messages name it.
    fn name(&self) -> String {
        self.flags.join("/")
    }

    fn convert(&self, ty: Type, text: &str) -> Result<(), String> {
        let (fits, java) = match ty {
            Type::String => (true, ""),
            Type::Short => (text.parse::<i16>().is_ok(), "Short"),
            Type::Integer => (text.parse::<i32>().is_ok(), "Integer"),
            Type::Long => (text.parse::<i64>().is_ok(), "Long"),
            Type::Double => (double(text).is_some(), "Double"),
        };
        if fits && (self.choices.is_empty() || self.choices.contains(&text)) {
            return Ok(());
        }
        if fits {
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

/// Reads a number as `Double.valueOf` does: blanks around it and a type's letter behind it do not matter.
pub fn double(text: &str) -> Option<f64> {
    let text = text.trim();
    let number = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    match number.trim_start_matches(['+', '-']) {
        // Spellings of Rust that Java does not know.
        word if word.starts_with(['i', 'I', 'n', 'N']) && !matches!(word, "Infinity" | "NaN") => None,
        _ => number.parse().ok(),
    }
}

/// A tool's options and what its help says.
#[derive(Clone, Copy, Debug)]
pub struct Parser {
    /// The program's name.
    pub prog: &'static str,
    /// What it is for.
    pub description: &'static str,
    /// The options in the order of the usage, [`Argument::HELP`] first.
    pub arguments: &'static [Argument],
    /// The group of options of which only one may be given.
    pub group: Group,
    /// What stands in the usage between the program's name and the options: the way to a sub-command.
    pub before: &'static [&'static str],
    /// What stands in the usage behind the options.
    pub after: &'static [&'static str],
}

/// The group of options that exclude each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// There is none.
    None,
    /// One of them may be given.
    Optional,
    /// One of them must be given.
    Required,
    /// One of them must be given, and the help shows them apart, under this description.
    Described(&'static str),
    /// The same under a heading, and the description below it.
    Titled(&'static str, &'static str),
}

impl Group {
    const fn is_required(self) -> bool {
        matches!(self, Group::Required | Group::Described(_) | Group::Titled(..))
    }
}

/// Why a command line was not taken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// The help was asked for.
    Help,
    /// What is wrong with it, and the unknown option if that is it.
    Error(String, Option<String>),
}

/// A parsed command line.
#[derive(Clone, Debug)]
pub struct Namespace {
    arguments: &'static [Argument],
    found: Vec<(&'static str, Vec<String>)>,
}

impl Namespace {
    /// Whether the option was given.
    pub fn has(&self, flag: &str) -> bool {
        self.found.iter().any(|(name, _)| *name == flag)
    }

    /// The words of an option, the last time it was given.
    pub fn words(&self, flag: &str) -> Option<&[String]> {
        self.found.iter().rev().find(|(name, _)| *name == flag).map(|(_, words)| words.as_slice())
    }

    /// The single words of every time that the option was given, in order.
    pub fn all<'a>(&'a self, flag: &'a str) -> impl Iterator<Item = &'a str> {
        self.found.iter().filter(move |(name, _)| *name == flag).flat_map(|(_, words)| words).map(String::as_str)
    }

    /// The single word of an option, or its default.
    pub fn value(&self, flag: &str) -> Option<&str> {
        match self.words(flag) {
            Some(words) => words.first().map(String::as_str),
            None => self.arguments.iter().find(|a| a.flags[0] == flag).and_then(|a| a.default),
        }
    }

    /// The single word as a number; it was judged when it was met.
    pub fn number<N: std::str::FromStr>(&self, flag: &str) -> Option<N> {
        self.value(flag)?.parse().ok()
    }
}

/// Whether a word looks like an option. Negative numbers do not.
fn is_flag(word: &str) -> bool {
    let digits =
        word.strip_prefix('-').is_some_and(|rest| !rest.is_empty() && rest.bytes().all(|b| b.is_ascii_digit()));
    word == "--" || (word.starts_with('-') && !digits && word.bytes().any(|b| b != b'-'))
}

impl Parser {
    /// Parses the words behind the tool's name.
    ///
    /// # Errors
    /// [`Refused`] at the first word that does not fit, or for what is missing.
    pub fn parse(&self, args: &[String]) -> Result<Namespace, Refused> {
        let (namespace, chosen, _) = self.scan(args, false)?;
        self.check_required(&namespace, chosen)?;
        Ok(namespace)
    }

    /// The options up to the end, or up to the first word that is none; whether one of the group is among them, and how
    /// many words they are.
    pub(crate) fn scan(&self, args: &[String], stops_at_words: bool) -> Result<(Namespace, bool, usize), Refused> {
        let refuse = |message: String| Err(Refused::Error(message, None));
        let mut namespace = Namespace { arguments: self.arguments, found: Vec::new() };
        let mut chosen: Option<&Argument> = None;
        let mut at = 0;
        while let Some(word) = args.get(at) {
            if !is_flag(word) {
                if stops_at_words {
                    break;
                }
                return refuse(format!("unrecognized arguments: '{}'", args[at..].join(" ")));
            }
            at += 1;
            if word == "--" {
                match args.get(at..).filter(|rest| !rest.is_empty()) {
                    Some(rest) => return refuse(format!("unrecognized arguments: '{}'", rest.join(" "))),
                    None => break,
                }
            }
            let (flag, inline) = match word.split_once('=') {
                Some((flag, value)) => (flag, Some(value)),
                None => (word.as_str(), None),
            };
            let Some(argument) = self.resolve(flag).map_err(|message| Refused::Error(message, None))? else {
                // `-hx` is -h, and what follows is not looked at any more.
                if word.starts_with("-h") {
                    return Err(Refused::Help);
                }
                return Err(Refused::Error(format!("unrecognized arguments: '{word}'"), Some(word.clone())));
            };
            if argument.exclusive {
                match chosen {
                    Some(other) if other.flags != argument.flags => {
                        return refuse(format!(
                            "argument {}: not allowed with argument {}",
                            argument.name(),
                            other.name()
                        ));
                    }
                    _ => chosen = Some(argument),
                }
            }
            let words = self.take(argument, inline, args, &mut at)?;
            namespace.found.push((argument.flags[0], words));
        }
        Ok((namespace, chosen.is_some(), at))
    }

    fn take(
        &self,
        argument: &Argument,
        inline: Option<&str>,
        args: &[String],
        at: &mut usize,
    ) -> Result<Vec<String>, Refused> {
        let refuse = |message: String| Refused::Error(message, None);
        match (argument.takes, inline) {
            (Takes::Help | Takes::Nothing, Some(value)) => {
                Err(refuse(format!("argument {}: ignore implicit argument '{value}'", argument.name())))
            }
            (Takes::Help, None) => Err(Refused::Help),
            (Takes::Nothing, None) => Ok(Vec::new()),
            (Takes::One(ty), inline) => {
                let next = args.get(*at).filter(|next| inline.is_none() && !is_flag(next));
                *at += usize::from(next.is_some());
                let Some(value) = inline.or(next.map(String::as_str)) else {
                    return Err(refuse(format!("argument {}: expected one argument", argument.name())));
                };
                argument.convert(ty, value).map_err(refuse)?;
                Ok(vec![value.to_owned()])
            }
            (Takes::Words, Some(value)) => Ok(vec![value.to_owned()]),
            (Takes::Words, None) => {
                let words: Vec<String> = args[*at..].iter().take_while(|next| !is_flag(next)).cloned().collect();
                *at += words.len();
                if words.is_empty() {
                    return Err(refuse(format!("argument {}: expected 1 argument(s)", argument.name())));
                }
                Ok(words)
            }
        }
    }

    /// The option that a word names, in full or by an unambiguous beginning.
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
        candidates.sort_unstable();
        Err(format!("ambiguous option: {flag} could match {}", candidates.join(", ")))
    }

    pub(crate) fn check_required(&self, namespace: &Namespace, chosen: bool) -> Result<(), Refused> {
        // Of several that are missing argparse4j names the last.
        if let Some(missing) = self.arguments.iter().rev().find(|a| a.required && !namespace.has(a.flags[0])) {
            return Err(Refused::Error(format!("argument {} is required", missing.name()), None));
        }
        if chosen || !self.group.is_required() {
            return Ok(());
        }
        let group: Vec<String> = self.arguments.iter().filter(|a| a.exclusive).map(Argument::name).collect();
        Err(Refused::Error(format!("one of the arguments {} is required", group.join(" ")), None))
    }
}

#[cfg(test)]
mod tests;
