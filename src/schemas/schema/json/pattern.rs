//! The regular expressions of `pattern` and `patternProperties`, with limits on their size and running time.

use std::sync::OnceLock;

use fancy_regex::Expr;
use logbus_java_regex::JavaRegex;

use super::budget::{Budget, Exhausted};
use super::text::excerpt;

/// Maximum length of a pattern.
const MAX_PATTERN_BYTES: usize = 64 << 10;

// The engines do not report their work. So a pattern is tried with rising limits, and each attempt is charged for its
// limits: ordinary patterns stay cheap, and expensive ones use up the budget.
const PROGRAM_BYTES: [usize; 3] = [64 << 10, 1 << 20, 16 << 20];
const BACKTRACKS: [usize; 3] = [500, 20_000, 1_000_000];
/// Maximum of [`empty_iterations`] for [`Engine::Counting`], because the limit on backtracking does not cover them.
const MAX_EMPTY_ITERATIONS: usize = 100;

/// A class that matches nothing.
const NO_CHARACTER: &str = r"[^\x00-\x{10FFFF}]";

/// A pattern. It is compiled at its first use, because most schemas are only stored or used for decoding.
#[derive(Debug)]
pub(crate) struct Pattern {
    pub source: String,
    parse_steps: usize,
    compiled: [[OnceLock<Result<Box<Engine>, String>>; BACKTRACKS.len()]; PROGRAM_BYTES.len()],
}

#[derive(Debug)]
enum Engine {
    Linear(regex::Regex),
    /// For look-around and backreferences.
    Backtracking(fancy_regex::Regex),
    /// For long repetitions such as `.{1,65535}`. It backtracks with a counter, where the linear engine makes copies.
    Counting(fancy_regex::Regex),
}

/// The reason why a pattern could not be matched.
pub(crate) enum MatchError {
    Exhausted,
    Unusable(String),
}

impl From<Exhausted> for MatchError {
    fn from(_: Exhausted) -> MatchError {
        MatchError::Exhausted
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Pattern) -> bool {
        self.source == other.source
    }
}

impl Pattern {
    /// Checks the syntax. The specification uses ECMA-262 and Confluent's registry uses Java, so both are accepted.
    pub fn new(source: &str) -> Result<Pattern, String> {
        if source.len() > MAX_PATTERN_BYTES {
            return Err(format!("the pattern is longer than {} KiB", MAX_PATTERN_BYTES >> 10));
        }
        match JavaRegex::check_syntax(source) {
            Err(error) if Expr::parse_tree(&translate(source)).is_err() => {
                Err(format!("{} is not a valid regular expression: {error}", excerpt(source)))
            }
            _ => Ok(Pattern {
                source: source.to_owned(),
                parse_steps: parse_steps(source),
                compiled: Default::default(),
            }),
        }
    }

    /// Returns whether the pattern matches anywhere in the text.
    pub fn is_match(&self, text: &str, budget: &mut Budget) -> Result<bool, MatchError> {
        let mut size = 0;
        let mut effort = 0;
        let mut reason = "";
        while let (Some(&program_bytes), Some(&backtracks)) = (PROGRAM_BYTES.get(size), BACKTRACKS.get(effort)) {
            let compiled = &self.compiled[size][effort];
            budget.spend_once(compiled, program_bytes / 256 + self.parse_steps)?;
            budget.spend(1 + text.len() / (16 >> (2 * size)))?;
            match compiled.get_or_init(|| compile(&self.source, program_bytes, backtracks).map(Box::new)).as_deref() {
                Ok(Engine::Linear(regex)) => return Ok(regex.is_match(text)),
                Ok(engine @ (Engine::Backtracking(regex) | Engine::Counting(regex))) => {
                    // A look-around can scan the whole text again after each backtrack.
                    budget.spend(backtracks.saturating_mul(128 + text.len()) / 4096)?;
                    match regex.is_match(text) {
                        Ok(matched) => return Ok(matched),
                        // The linear engine may fit into the next size.
                        Err(_) if matches!(engine, Engine::Counting(_)) && size + 1 < PROGRAM_BYTES.len() => size += 1,
                        Err(_) => (effort, reason) = (effort + 1, "it backtracks too much"),
                    }
                }
                Err(error) => (size, reason) = (size + 1, error),
            }
        }
        Err(MatchError::Unusable(format!("the pattern {} cannot be evaluated: {reason}", excerpt(&self.source))))
    }
}

/// Estimates the work that the size limit does not cover: building character classes, and folding their case.
fn parse_steps(source: &str) -> usize {
    let has_i = |group: &str| group.chars().take_while(char::is_ascii_alphabetic).any(|flag| flag == 'i');
    let per_class = if source.split("(?").skip(1).any(has_i) { 5000 } else { 50 };
    source.len() + per_class * source.matches(['[', '\\']).count()
}

fn compile(source: &str, program_bytes: usize, backtracks: usize) -> Result<Engine, String> {
    let translated = translate(source);
    let backtracking = |pattern: &str| {
        fancy_regex::RegexBuilder::new(pattern)
            .backtrack_limit(backtracks)
            // The limit applies to each piece between two look-arounds, and a longer pattern can have more of them.
            .delegate_size_limit(program_bytes / (1 + source.len() / 64))
            .build()
    };
    let error = match regex::RegexBuilder::new(&translated).size_limit(program_bytes).build() {
        Ok(regex) => return Ok(Engine::Linear(regex)),
        Err(regex::Error::CompiledTooBig(_)) => "it is too large when compiled".to_owned(),
        Err(_) => match backtracking(&translated) {
            Ok(regex) => return Ok(Engine::Backtracking(regex)),
            Err(error) => excerpt(&error.to_string()),
        },
    };
    if program_bytes == PROGRAM_BYTES[0] || empty_iterations(&translated) > MAX_EMPTY_ITERATIONS {
        return Err(error);
    }
    // The look-ahead always holds. It keeps `fancy-regex` from passing the repetitions on to the linear engine.
    backtracking(&format!("(?:{translated})(?!{NO_CHARACTER})")).map(Engine::Counting).map_err(|_| error)
}

/// Returns an upper bound for the required iterations of groups and anchors, which may consume no text.
fn empty_iterations(pattern: &str) -> usize {
    let parts = || pattern.split('{');
    let repeated =
        parts().zip(parts().skip(1)).filter(|(before, _)| before.ends_with([')', '^', '$', 'b', 'B', 'A', 'z', 'Z']));
    let counts = repeated.filter_map(|(_, after)| after.split([',', '}']).next()?.parse::<usize>().ok());
    counts.fold(1, |product, count| product.saturating_mul(count.max(1)))
}

/// Translates ECMA-262 syntax to that of the `regex` crate, along with Java's `\Q…\E` and `\h`.
fn translate(source: &str) -> String {
    let mut out = String::with_capacity(source.len() + 16);
    let mut rest = source;
    let mut in_class = false;
    while let Some(c) = rest.chars().next() {
        rest = &rest[c.len_utf8()..];
        match c {
            '\\' => {
                let is_class = rest.starts_with(['d', 'D', 'w', 'W', 's', 'S', 'h', 'p', 'P']);
                rest = translate_escape(rest, in_class, &mut out);
                // In `[\w-.]` the hyphen is not a range.
                if in_class && is_class && rest.starts_with('-') {
                    out.push_str(r"\-");
                    rest = &rest[1..];
                }
            }
            '[' if !in_class && rest.starts_with("^]") && !rest[2..].contains(']') => {
                out.push_str("(?s:.)");
                rest = &rest[2..];
            }
            '[' if !in_class => {
                in_class = true;
                out.push(c);
            }
            ']' if in_class => {
                in_class = false;
                out.push(c);
            }
            '[' | '&' | '~' if in_class => out.extend(['\\', c]),
            // Two hyphens would be the difference of two sets.
            '-' if in_class && out.ends_with('-') && !out.ends_with(r"\-") => out.push_str(r"\x2D"),
            '-' if in_class && rest.starts_with('-') && out.ends_with(['[', '^']) => out.push_str(r"\x2D"),
            '{' if !in_class && !starts_repetition(rest) => out.push_str(r"\{"),
            c => out.push(c),
        }
    }
    out
}

/// Returns whether the text after a `{` continues like `2}`, `2,}` or `2,3}`.
fn starts_repetition(rest: &str) -> bool {
    rest.starts_with(|c: char| c.is_ascii_digit())
        && rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',').starts_with('}')
}

/// Translates what follows a backslash, and returns the rest.
fn translate_escape<'a>(text: &'a str, in_class: bool, out: &mut String) -> &'a str {
    let Some(c) = text.chars().next() else {
        out.push('\\');
        return text;
    };
    if let Some(rest) = translate_surrogate(text, in_class, out) {
        return rest;
    }
    let rest = &text[c.len_utf8()..];
    match c {
        'd' => out.push_str("[0-9]"),
        'D' => out.push_str("[^0-9]"),
        'w' => out.push_str("[0-9A-Z_a-z]"),
        'W' => out.push_str("[^0-9A-Z_a-z]"),
        's' => out.push_str(r"[\t-\r\p{Z}\x{FEFF}]"),
        'S' => out.push_str(r"[^\t-\r\p{Z}\x{FEFF}]"),
        'h' => out.push_str(r"[\t\p{Zs}]"),
        'b' if in_class => out.push_str(r"\x08"),
        '0' => out.push_str(r"\x00"),
        'c' if rest.starts_with(|c: char| c.is_ascii_alphabetic()) => {
            out.push_str(&format!(r"\x{:02X}", rest.as_bytes()[0] % 32));
            return &rest[1..];
        }
        'Q' => {
            let (quoted, rest) = rest.split_once(r"\E").unwrap_or((rest, ""));
            out.push_str(&regex::escape(quoted));
            return rest;
        }
        'p' | 'P' | 'u' | 'x' if rest.starts_with('{') => {
            let (argument, rest) = rest.split_at(rest.find('}').map_or(rest.len(), |brace| brace + 1));
            out.extend(['\\', c]);
            out.push_str(argument);
            return rest;
        }
        c if c.is_ascii_alphanumeric() => out.extend(['\\', c]),
        c => out.push_str(&regex::escape(c.encode_utf8(&mut [0; 4]))),
    }
    rest
}

/// Translates an escape such as `uD800`, and returns the rest. As in Java, a pair of surrogates is one character, and a
/// single one matches nothing in valid text.
fn translate_surrogate<'a>(text: &'a str, in_class: bool, out: &mut String) -> Option<&'a str> {
    let (character, mut rest) = surrogate_escape(text)?;
    let ends_range = in_class && out.ends_with('-') && ![r"\-", "[-", "[^-"].iter().any(|end| out.ends_with(end));
    let range_end = rest.strip_prefix('-').filter(|end| in_class && !end.starts_with(']'));
    match (character, range_end) {
        (Some(character), _) => out.push(character),
        (None, _) if ends_range => out.push('\u{D7FF}'),
        (None, Some(end)) => match end.strip_prefix('\\').and_then(surrogate_escape) {
            Some((None, after)) => {
                out.push_str(NO_CHARACTER);
                rest = after;
            }
            _ => out.push('\u{E000}'),
        },
        (None, None) => out.push_str(NO_CHARACTER),
    }
    Some(rest)
}

/// Reads the escape of a surrogate after its backslash. Returns the character if it starts a pair, and the rest.
fn surrogate_escape(text: &str) -> Option<(Option<char>, &str)> {
    fn unit(text: &str) -> Option<(u16, &str)> {
        let (digits, rest) = text.strip_prefix('u')?.split_at_checked(4)?;
        Some((u16::from_str_radix(digits, 16).ok().filter(|unit| (0xD800..=0xDFFF).contains(unit))?, rest))
    }
    let (high, rest) = unit(text)?;
    let pair = rest
        .strip_prefix('\\')
        .and_then(unit)
        .and_then(|(low, rest)| Some((Some(char::decode_utf16([high, low]).next()?.ok()?), rest)));
    Some(pair.unwrap_or((None, rest)))
}
