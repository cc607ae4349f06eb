//! Patterns in RE2 syntax, which Kafka's brokers use (through RE2/J) for patterns from clients.
//!
//! The `regex` crate has the same linear-time guarantee but a slightly different syntax, so a pattern is translated first:
//! RE2 has `\Q…\E`, octal escapes, literal braces and ASCII-only `\d`, `\s`, `\w` and `\b`, and has no nested classes.

use super::{SyntaxError, check_size};

/// RE2's limit for the count of a repetition.
const MAX_REPEAT: u32 = 1000;
/// Limits the compiled program, and with it the work for each byte of the text.
const MAX_PROGRAM_BYTES: usize = 1024 * 1024;
/// Limits the recursion of the compiler.
const MAX_NESTING: u32 = 100;

const POSIX_CLASSES: [&str; 14] = [
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word",
    "xdigit",
];

/// A compiled pattern that matches in time linear in the length of the text.
#[derive(Clone, Debug)]
pub struct Re2Regex(regex::Regex);

impl Re2Regex {
    /// Compiles a pattern that has to match the whole text.
    ///
    /// # Errors
    /// If the pattern is not valid RE2 (which has no look-around and no backreferences), is longer than
    /// [`MAX_PATTERN_BYTES`](super::MAX_PATTERN_BYTES), or compiles to more than 1 MiB.
    pub fn whole(pattern: &str) -> Result<Re2Regex, SyntaxError> {
        check_size(pattern)?;
        let mut translator = Translator { rest: pattern, out: String::new(), names: Vec::new() };
        translator.pattern().map_err(|what| SyntaxError { description: what.to_owned(), index: None })?;
        let mut builder = regex::RegexBuilder::new(&format!(r"\A(?:{})\z", translator.out));
        let built = builder.size_limit(MAX_PROGRAM_BYTES).nest_limit(MAX_NESTING).build();
        built.map(Re2Regex).map_err(|error| SyntaxError { description: error.to_string(), index: None })
    }

    /// Returns whether the text matches.
    pub fn is_match(&self, text: &str) -> bool {
        self.0.is_match(text)
    }
}

type Parsed<T> = Result<T, &'static str>;

struct Translator<'a> {
    rest: &'a str,
    out: String,
    /// The names of the groups so far.
    names: Vec<&'a str>,
}

impl<'a> Translator<'a> {
    fn next(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.rest = &self.rest[next.len_utf8()..];
        Some(next)
    }

    fn eat(&mut self, prefix: &str) -> bool {
        self.rest.strip_prefix(prefix).map(|rest| self.rest = rest).is_some()
    }

    /// Consumes and returns the text before `end`, and consumes `end`.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.rest = rest;
        Some(text)
    }

    fn literal(&mut self, c: char) {
        self.out.push_str(&format!(r"\x{{{:X}}}", u32::from(c)));
    }

    fn pattern(&mut self) -> Parsed<()> {
        let mut depth = 0_usize;
        let mut is_repeatable = false;
        loop {
            if let Some(operator) = self.repetition()? {
                if !std::mem::take(&mut is_repeatable) {
                    return Err("missing argument to repetition operator");
                }
                self.out.push_str(operator);
                if self.eat("?") {
                    self.out.push('?');
                }
                continue;
            }
            let Some(c) = self.next() else { break };
            is_repeatable = !matches!(c, '(' | '|');
            match c {
                '(' => depth += usize::from(self.group()?),
                ')' => {
                    depth = depth.checked_sub(1).ok_or("unexpected )")?;
                    self.out.push(c);
                }
                '|' | '.' | '^' | '$' => self.out.push(c),
                '[' => self.class()?,
                '\\' => self.escape()?,
                _ => self.literal(c),
            }
        }
        if depth == 0 { Ok(()) } else { Err("missing closing )") }
    }

    /// Consumes a repetition operator, if one is next. A brace that does not start one is a literal.
    fn repetition(&mut self) -> Parsed<Option<&'a str>> {
        let len = if self.rest.starts_with(['*', '+', '?']) {
            1
        } else {
            let Some((counts, _)) = self.rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) else {
                return Ok(None);
            };
            let (min, max) = match counts.split_once(',') {
                Some((min, "")) => (min, min),
                range => range.unwrap_or((counts, counts)),
            };
            let (Some(min), Some(max)) = (count(min), count(max)) else { return Ok(None) };
            if min > max || max > MAX_REPEAT {
                return Err("invalid repeat count");
            }
            counts.len() + 2
        };
        let (operator, rest) = self.rest.split_at(len);
        self.rest = rest;
        Ok(Some(operator))
    }

    /// Translates what follows `(`. Returns whether a group is open now; `(?i)` only sets flags.
    fn group(&mut self) -> Parsed<bool> {
        if self.eat("?P<") || self.eat("?<") {
            let is_word = |name: &&str| !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
            let name = self.until(">").filter(is_word).filter(|name| !self.names.contains(name));
            self.names.push(name.ok_or("invalid named capture")?);
        } else if self.eat("?") {
            return self.flags();
        }
        self.out.push_str("(?:");
        Ok(true)
    }

    fn flags(&mut self) -> Parsed<bool> {
        const UNSUPPORTED: &str = "invalid or unsupported Perl syntax";
        let (flags, rest) = self.rest.split_at(self.rest.find([':', ')']).ok_or(UNSUPPORTED)?);
        let (on, off) = flags.split_once('-').unwrap_or((flags, ""));
        if flags.ends_with('-') || !on.chars().chain(off.chars()).all(|flag| "imsU".contains(flag)) {
            return Err(UNSUPPORTED);
        }
        self.rest = &rest[1..];
        let opens_group = rest.starts_with(':');
        if opens_group {
            self.out.push_str("(?:");
        }
        // One at a time, because the `regex` crate rejects a flag that is given twice.
        self.out.extend(on.chars().map(|flag| format!("(?{flag})")));
        self.out.extend(off.chars().map(|flag| format!("(?-{flag})")));
        Ok(opens_group)
    }

    /// Translates what follows a backslash outside a class.
    fn escape(&mut self) -> Parsed<()> {
        if self.eat("Q") {
            let quoted = self.until(r"\E").unwrap_or_else(|| std::mem::take(&mut self.rest));
            quoted.chars().for_each(|c| self.literal(c));
            return Ok(());
        }
        for (name, assertion) in [("A", r"\A"), ("z", r"\z"), ("b", r"(?-u:\b)"), ("B", r"(?-u:\B)")] {
            if self.eat(name) {
                self.out.push_str(assertion);
                return Ok(());
            }
        }
        if let Some(c) = self.class_escape()? {
            self.literal(c);
        }
        Ok(())
    }

    /// Translates a class, after its `[`.
    fn class(&mut self) -> Parsed<()> {
        let open = if self.eat("^") { "[^" } else { "[" };
        self.out.push_str(open);
        // The first item may be a `]`.
        loop {
            self.class_item()?;
            if self.eat("]") {
                self.out.push(']');
                return Ok(());
            }
        }
    }

    fn class_item(&mut self) -> Parsed<()> {
        if let Some((name, rest)) = self.rest.strip_prefix("[:").and_then(|rest| rest.split_once(":]")) {
            if !POSIX_CLASSES.contains(&name.strip_prefix('^').unwrap_or(name)) {
                return Err("invalid character class range");
            }
            self.out.push_str(&format!("[:{name}:]"));
            self.rest = rest;
            return Ok(());
        }
        let Some(first) = self.class_char()? else { return Ok(()) };
        self.literal(first);
        if !self.rest.starts_with("-]") && self.eat("-") {
            let last = self.class_char()?.filter(|last| first <= *last).ok_or("invalid character class range")?;
            self.out.push('-');
            self.literal(last);
        }
        Ok(())
    }

    fn class_char(&mut self) -> Parsed<Option<char>> {
        match self.next().ok_or("missing closing ]")? {
            '\\' => self.class_escape(),
            c => Ok(Some(c)),
        }
    }

    /// Reads an escape that is valid in a class. Returns its character, or translates a class such as `\d` and returns `None`.
    fn class_escape(&mut self) -> Parsed<Option<char>> {
        let c = self.next().ok_or("trailing backslash at end of expression")?;
        let members = match c {
            'd' | 'D' => "0-9".to_owned(),
            's' | 'S' => r"\t\n\f\r ".to_owned(),
            'w' | 'W' => "0-9A-Za-z_".to_owned(),
            'p' | 'P' => self.unicode_class().ok_or("invalid character class range")?,
            _ => return self.escaped_char(c).map(Some).ok_or("invalid escape sequence"),
        };
        let negation = if c.is_ascii_uppercase() { "^" } else { "" };
        self.out.push_str(&format!("[{negation}{members}]"));
        Ok(None)
    }

    /// Reads the general category or script after `\p`.
    fn unicode_class(&mut self) -> Option<String> {
        let name = if self.eat("{") { self.until("}")?.to_owned() } else { self.next()?.to_string() };
        let (escape, name) = name.strip_prefix('^').map_or(('p', name.as_str()), |name| ('P', name));
        let property = match name {
            "Any" => "",
            _ if name.len() > 2 || name == "Yi" => "sc=",
            _ => "gc=",
        };
        let is_name = name.starts_with(|c: char| c.is_ascii_uppercase())
            && name.chars().all(|c| c.is_ascii_alphabetic() || c == '_');
        is_name.then(|| format!(r"\{escape}{{{property}{name}}}"))
    }

    fn escaped_char(&mut self, c: char) -> Option<char> {
        match c {
            '0'..='7' => {
                let len = self.rest.bytes().take(2).take_while(|digit| matches!(digit, b'0'..=b'7')).count();
                let (digits, rest) = self.rest.split_at(len);
                self.rest = rest;
                // A single digit other than 0 would be a backreference.
                code_point(&format!("{c}{digits}"), 8).filter(|_| c == '0' || len > 0)
            }
            'x' if self.eat("{") => code_point(self.until("}")?, 16),
            'x' => code_point(&String::from_iter([self.next()?, self.next()?]), 16),
            'a' => Some('\x07'),
            'f' => Some('\x0C'),
            'n' => Some('\n'),
            'r' => Some('\r'),
            't' => Some('\t'),
            'v' => Some('\x0B'),
            _ => Some(c).filter(|c| !c.is_ascii_alphanumeric()),
        }
    }
}

/// Parses the count of a repetition, which has no sign and no leading zero.
fn count(digits: &str) -> Option<u32> {
    let is_number = !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
    (is_number && (digits == "0" || !digits.starts_with('0'))).then(|| digits.parse().unwrap_or(u32::MAX))
}

fn code_point(digits: &str, radix: u32) -> Option<char> {
    u32::from_str_radix(digits, radix).ok().filter(|_| !digits.starts_with('+')).and_then(char::from_u32)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MAX_PATTERN_BYTES;

    #[test]
    fn patterns_match_as_in_re2() {
        for (pattern, matching, other) in [
            ("orders-.*", "orders-1", "my-orders-1"),
            ("a|ab", "ab", "abc"),
            ("^a+?$", "aa", ""),
            (r"\Qa.b(\E\d+", "a.b(12", "a-b(12"),
            (r"\Qa.", "a.", "ab"),
            (r"\w+\s\S", "a_1 é", "é é"),
            (r"\d", "7", "٣"),
            (r"a\b.", "aé", "ab"),
            (r"a\B.", "ab", "aé"),
            ("a{,2}{x}", "a{,2}{x}", "aa"),
            ("a{2}b{1,}c{0,1}", "aabb", "abc"),
            (".{1,249}", "x", ""),
            ("[a&&b]+", "a&b", "c"),
            ("[[a]]", "[]", "a"),
            ("[]a-]+", "]-a", "b"),
            (r"[^\d[:upper:]]", "a", "A"),
            (r"\101\x42\x{43}\0\<", "ABC\0<", "ABC"),
            (r"\pL\p{Greek}\P{Lu}\p{^N}", "aβcd", "abcd"),
            ("(?i)a(?-i:b)c", "AbC", "ABC"),
            ("(?P<team>a)(?<app>b)()", "ab", "a"),
        ] {
            let regex = Re2Regex::whole(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert!(regex.is_match(matching) && !regex.is_match(other), "{pattern}");
        }
    }

    #[test]
    fn rejects_patterns_that_re2_rejects() {
        for pattern in [
            "([a-z0-9]+-?)+(?<!-0)",
            "(?=a)a",
            "(?!a)b",
            "(?<=a)b",
            "(?>a)",
            r"(a)\1",
            r"(?<n>a)\k<n>",
            "a*+",
            "a**",
            "a{2}{3}",
            "*a",
            "(",
            "a)(b",
            "[a",
            "[b-a]",
            r"[a-\d]",
            "[[:foo:]]",
            "a{1001}",
            "a{2,1}",
            "(?x)a",
            "(?i-)a",
            "(?<n>a)(?<n>b)",
            r"\Z",
            r"\u0061",
            r"\p{Alpha}",
            "\\",
        ] {
            assert!(Re2Regex::whole(pattern).is_err(), "{pattern}");
        }
    }

    #[test]
    fn length_nesting_and_compiled_size_are_limited() {
        assert!(Re2Regex::whole(&"a".repeat(MAX_PATTERN_BYTES)).is_ok());
        let nested = format!("{}a{}", "(".repeat(2000), ")*".repeat(2000));
        for pattern in [&"a".repeat(MAX_PATTERN_BYTES + 1), &nested, "((a{1000}){1000}){1000}", r"\pL{1000}"] {
            assert!(Re2Regex::whole(pattern).is_err(), "{pattern:.40}");
        }
    }

    #[test]
    fn nested_repetitions_do_not_backtrack() {
        let regex = Re2Regex::whole("([a-z0-9]+-?)+!").unwrap();
        assert!(!regex.is_match(&"connect-cluster-orders".repeat(1000)));
    }

    proptest::proptest! {
        #[test]
        fn no_pattern_causes_a_panic(pattern in r"[\\()\[\]{}?*+|^$:<>,PQEpxi01é-]{0,16}") {
            if let Ok(regex) = Re2Regex::whole(&pattern) {
                regex.is_match("é01");
            }
        }
    }
}
