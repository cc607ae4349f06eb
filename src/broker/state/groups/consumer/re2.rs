//! Compiles subscription patterns, which have the syntax of RE2/J 1.8 as in Kafka.
//!
//! The regex crate has another dialect, so a pattern is parsed here and written out with only groups, counted repeats,
//! anchors and explicit classes. The result is equivalent for topic names, which are ASCII and have no line breaks.

mod class;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use regex::bytes::{Regex, RegexBuilder};

use self::class::Class;

/// Limits the memory and time that one pattern can take.
const MAX_COMPILED_BYTES: usize = 4 << 20;
/// RE2's limit for a count in braces.
const MAX_REPEAT: u32 = 1_000;

const BAD_ESCAPE: &str = "invalid escape sequence";
const BAD_CLASS: &str = "invalid character class range";

/// A value, or the reason why the pattern is invalid.
type Parsed<T> = Result<T, &'static str>;

/// Compiles a pattern that must match a whole topic name.
pub(super) fn compile(pattern: &str) -> Parsed<Regex> {
    let translated = Translator { rest: pattern, ..Translator::default() }.translate()?;
    let mut builder = RegexBuilder::new(&format!(r"\A(?:{translated})\z"));
    builder.unicode(false).size_limit(MAX_COMPILED_BYTES).build().map_err(|_| "it is too large or too deeply nested")
}

#[derive(Default)]
struct Translator<'a> {
    rest: &'a str,
    out: String,
    /// The flag `i`. The flags `m`, `s` and `U` cannot change whether a topic name matches.
    ignores_case: bool,
    /// For each open group, the flag `i` outside it.
    groups: Vec<bool>,
    names: BTreeSet<&'a str>,
    /// Whether the output ends with something that can be repeated.
    has_operand: bool,
}

impl<'a> Translator<'a> {
    fn translate(mut self) -> Parsed<String> {
        let mut follows_repeat = false;
        while !self.rest.is_empty() {
            // RE2/J does not let a repeat follow a literal brace either.
            let looks_like_repeat = self.rest.starts_with(['*', '+', '?', '{']);
            match self.repeat()? {
                Some(_) if follows_repeat => return Err("invalid nested repetition operator"),
                Some(_) if !self.has_operand => return Err("missing argument to repetition operator"),
                Some(counts) => {
                    self.eat("?");
                    self.out.extend(["{", counts, "}"]);
                }
                None => self.term()?,
            }
            follows_repeat = looks_like_repeat;
        }
        if self.groups.is_empty() { Ok(self.out) } else { Err("missing closing )") }
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Takes the prefix of the first entry that matches, and returns its value.
    fn eat_any<T: Copy>(&mut self, table: &[(&str, T)]) -> Option<T> {
        table.iter().find(|(prefix, _)| self.eat(prefix)).map(|(_, value)| *value)
    }

    fn take(&mut self, bytes: usize) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_at_checked(bytes)?;
        self.rest = rest;
        Some(taken)
    }

    fn take_char(&mut self) -> Option<char> {
        self.rest.chars().next().inspect(|next| self.rest = &self.rest[next.len_utf8()..])
    }

    /// Takes the text before `end`, and skips `end`.
    fn take_until(&mut self, end: &str) -> Option<&'a str> {
        let (taken, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(taken)
    }

    fn emit(&mut self, text: &str, is_operand: bool) {
        self.out.push_str(text);
        self.has_operand = is_operand;
    }

    fn emit_class(&mut self, class: Class) {
        self.emit(&class.to_string(), true);
    }

    fn emit_literal(&mut self, code: u32) {
        self.emit_class(Class::range(code, code, self.ignores_case));
    }

    /// Takes a repetition operator, and returns its counts. A brace that starts none is literal text.
    fn repeat(&mut self) -> Parsed<Option<&'a str>> {
        let Some(body) = self.rest.strip_prefix('{') else {
            return Ok(self.eat_any(&[("*", "0,"), ("+", "1,"), ("?", "0,1")]));
        };
        let after = body.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',');
        let counts = &body[..body.len() - after.len()];
        let count = |text: &str| {
            let is_number = text == "0" || !(text.is_empty() || text.starts_with('0') || text.contains(','));
            is_number.then(|| text.parse().unwrap_or(u32::MAX))
        };
        let (min, max) = counts.split_once(',').unwrap_or((counts, ""));
        let max = if max.is_empty() { min } else { max };
        let (Some(min), Some(max), Some(rest)) = (count(min), count(max), after.strip_prefix('}')) else {
            return Ok(None);
        };
        self.rest = rest;
        if min <= max && max <= MAX_REPEAT { Ok(Some(counts)) } else { Err("invalid repeat count") }
    }

    fn term(&mut self) -> Parsed<()> {
        let plain =
            [("^", "^"), (r"\A", "^"), ("$", "$"), (r"\z", "$"), (r"\b", r"(?:\b)"), (r"\B", r"\B"), (".", ".")];
        if let Some(text) = self.eat_any(&plain) {
            self.emit(text, true);
        } else if self.eat("|") {
            self.emit("|", false);
        } else if self.eat("(") {
            self.open_group()?;
        } else if self.eat(")") {
            self.ignores_case = self.groups.pop().ok_or("unexpected )")?;
            self.emit(")", true);
        } else if self.eat("[") {
            self.bracketed_class().map(|class| self.emit_class(class))?;
        } else if self.eat(r"\Q") {
            let quoted = self.take_until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            quoted.chars().for_each(|literal| self.emit_literal(literal.into()));
        } else if let Some(class) = self.escaped_class()? {
            self.emit_class(class);
        } else {
            self.character().map(|code| self.emit_literal(code))?;
        }
        Ok(())
    }

    fn open_group(&mut self) -> Parsed<()> {
        let outside = self.ignores_case;
        if self.eat("?P<") || self.eat("?<") {
            let is_word =
                |name: &&str| !name.is_empty() && name.bytes().all(|c| c.is_ascii_alphanumeric() || c == b'_');
            let name = self.take_until(">").filter(is_word).ok_or("invalid named capture")?;
            if !self.names.insert(name) {
                return Err("duplicate capture group name");
            }
        } else if self.eat("?") && self.flags()? == ')' {
            return Ok(());
        }
        self.groups.push(outside);
        self.emit("(?:", false);
        Ok(())
    }

    /// Applies flags such as `i-s`, and returns the `:` or `)` after them.
    fn flags(&mut self) -> Parsed<char> {
        let mut sets = true;
        loop {
            match self.take_char() {
                Some('i') => self.ignores_case = sets,
                Some('m' | 's' | 'U') => {}
                Some('-') if sets && !self.rest.starts_with([':', ')']) => sets = false,
                Some(end @ (':' | ')')) => return Ok(end),
                _ => return Err("invalid or unsupported Perl syntax"),
            }
        }
    }

    /// Takes the rest of `[…]`. The first item may be `]`.
    fn bracketed_class(&mut self) -> Parsed<Class> {
        let is_negated = self.eat("^");
        let mut class = self.class_item()?;
        while !self.eat("]") {
            class = class.union(self.class_item()?);
        }
        Ok(class.negated_if(is_negated))
    }

    fn class_item(&mut self) -> Parsed<Class> {
        if self.rest.starts_with("[:")
            && let Some(opened) = self.take_until(":]")
        {
            return self.named_class(opened.strip_prefix("[:").ok_or(BAD_CLASS)?, Class::posix);
        }
        if let Some(class) = self.escaped_class()? {
            return Ok(class);
        }
        let first = self.character()?;
        let last = if !self.rest.starts_with("-]") && self.eat("-") { self.character()? } else { first };
        if first <= last { Ok(Class::range(first, last, self.ignores_case)) } else { Err(BAD_CLASS) }
    }

    /// Takes a class such as `\d`, `\pL` or `\P{Greek}`.
    fn escaped_class(&mut self) -> Parsed<Option<Class>> {
        let perl = [
            (r"\d", "digit"),
            (r"\D", "^digit"),
            (r"\s", "space"),
            (r"\S", "^space"),
            (r"\w", "word"),
            (r"\W", "^word"),
        ];
        if let Some(name) = self.eat_any(&perl) {
            return self.named_class(name, Class::posix).map(Some);
        }
        let Some(is_negated) = self.eat_any(&[(r"\p", false), (r"\P", true)]) else { return Ok(None) };
        let name = if self.eat("{") { self.take_until("}") } else { self.take(1) };
        Ok(Some(self.named_class(name.ok_or(BAD_CLASS)?, Class::unicode)?.negated_if(is_negated)))
    }

    fn named_class(&self, name: &str, find: fn(&str) -> Option<Class>) -> Parsed<Class> {
        let class = find(name.strip_prefix('^').unwrap_or(name)).ok_or(BAD_CLASS)?;
        Ok(class.folded_if(self.ignores_case).negated_if(name.starts_with('^')))
    }

    /// Takes a literal or escaped character, and returns its code point.
    fn character(&mut self) -> Parsed<u32> {
        if !self.eat("\\") {
            // Only a class can reach the end of the pattern here.
            return self.take_char().map(u32::from).ok_or("missing closing ]");
        }
        let octal_digits = self.rest.bytes().take(3).take_while(|c| matches!(c, b'0'..=b'7')).count();
        // Any other single digit would be a backreference.
        if octal_digits > 1 || self.rest.starts_with('0') {
            return code_point(self.take(octal_digits), 8);
        }
        if self.eat("x") {
            return code_point(if self.eat("{") { self.take_until("}") } else { self.take(2) }, 16);
        }
        if let Some(control) = self.eat_any(&[("a", 7), ("t", 9), ("n", 10), ("v", 11), ("f", 12), ("r", 13)]) {
            return Ok(control);
        }
        let escaped = self.take_char().ok_or("trailing backslash at end of expression")?;
        if escaped.is_ascii_alphanumeric() { Err(BAD_ESCAPE) } else { Ok(escaped.into()) }
    }
}

fn code_point(digits: Option<&str>, radix: u32) -> Parsed<u32> {
    let code =
        digits.filter(|digits| !digits.starts_with('+')).and_then(|digits| u32::from_str_radix(digits, radix).ok());
    code.filter(|code| *code <= u32::from(char::MAX)).ok_or(BAD_ESCAPE)
}
