//! Regular expressions in `java.util.regex` syntax, which Kafka operators are used to: look-around, possessive
//! quantifiers, backreferences and quoting. A pattern without these features runs on the `regex` crate, at its speed.
//!
//! A [`JavaRegex`] can take exponential time, so it is only for patterns that the user of a command typed. A pattern
//! from the network must be run as a [`Re2Regex`].

mod re2;
mod syntax;

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use fancy_regex::{BytesMode, RegexBuilder};

pub use self::re2::Re2Regex;

/// The size limit of a pattern that arrives from the network.
const MAX_PATTERN_BYTES: usize = 8 * 1024;

fn check_size(pattern: &str) -> Result<(), SyntaxError> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(SyntaxError {
            description: format!("The pattern is longer than {MAX_PATTERN_BYTES} bytes"),
            index: None,
        });
    }
    Ok(())
}

/// A compiled pattern.
#[derive(Clone, Debug)]
pub struct JavaRegex(fancy_regex::Regex);

/// A syntax error, worded like the first line of Java's `PatternSyntaxException`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct SyntaxError {
    description: String,
    index: Option<usize>,
}

impl fmt::Display for SyntaxError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description)?;
        self.index.map_or(Ok(()), |index| write!(f, " near index {index}"))
    }
}

impl JavaRegex {
    /// Compiles a pattern that may match anywhere in the text.
    pub fn new(pattern: &str) -> Result<JavaRegex, SyntaxError> {
        JavaRegex::compile(&syntax::translate(pattern)?)
    }

    /// Compiles a pattern that has to match the whole text (`Matcher.matches`).
    pub fn whole(pattern: &str) -> Result<JavaRegex, SyntaxError> {
        JavaRegex::compile(&format!(r"\A(?:{})\z", syntax::translate(pattern)?))
    }

    /// Returns a pattern that matches exactly these bytes, which need not be UTF-8.
    pub fn of_bytes(bytes: &[u8]) -> Result<JavaRegex, SyntaxError> {
        let escaped: String =
            bytes.iter().flat_map(|byte| format!(r"\x{byte:02x}").into_bytes()).map(char::from).collect();
        let built = RegexBuilder::new(&format!(r"\A{escaped}\z")).bytes_mode(BytesMode::Ascii).build();
        built.map(JavaRegex).map_err(|error| SyntaxError { description: error.to_string(), index: None })
    }

    /// Checks the syntax of a pattern without compiling it, which is cheap enough for a pattern from the network.
    ///
    /// # Errors
    /// If Java would reject the pattern, or it is longer than [`MAX_PATTERN_BYTES`].
    pub fn check_syntax(pattern: &str) -> Result<(), SyntaxError> {
        check_size(pattern)?;
        syntax::translate(pattern).map(drop)
    }

    fn compile(translated: &str) -> Result<JavaRegex, SyntaxError> {
        let mut builder = RegexBuilder::new(translated);
        // Keys are not always UTF-8. Java has no backtracking limit either: the user can wait or cancel the command.
        let built = builder.bytes_mode(BytesMode::UnicodeBytes).backtrack_limit(usize::MAX).build();
        built.map(JavaRegex).map_err(|error| SyntaxError { description: error.to_string(), index: None })
    }

    /// Returns whether the text matches.
    pub fn is_match(&self, text: impl AsRef<[u8]>) -> bool {
        // Matching fails only where Java would overflow its stack.
        self.0.is_match(text.as_ref()).unwrap_or(false)
    }

    /// Returns the first match at or after `from`.
    pub fn find_at(&self, text: &[u8], from: usize) -> Option<Range<usize>> {
        self.0.find_from_pos(text, from).ok().flatten().map(|found| found.range())
    }
}

impl FromStr for JavaRegex {
    type Err = SyntaxError;

    fn from_str(pattern: &str) -> Result<JavaRegex, SyntaxError> {
        JavaRegex::new(pattern)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn supports_java_syntax_that_the_regex_crate_lacks() {
        for (pattern, matching, other) in [
            ("(?!__).*", "orders", "__consumer_offsets"),
            ("(?!.*-dlq$).+", "orders", "orders-dlq"),
            (".*(?<!-dlq)", "orders", "orders-dlq"),
            (".*(?<=-v[0-9]{1,3})", "orders-v12", "orders"),
            (r"([a-z]+)\.\1", "a.a", "a.b"),
            (r"(?<team>[a-z]+)\.\k<team>\.\w+", "pay.pay.x", "pay.buy.x"),
            ("[a-z]++-[0-9]*+", "ab-12", "ab12"),
            ("(?>a|ab)c", "ac", "abc"),
            (r"\Qa.b\E.*", "a.b.c", "a-b"),
            (r"\p{Alnum}+\p{Punct}\P{Digit}", "a1.b", "a1.1"),
            ("[a-z&&[^aeiou]]+", "xyz", "abc"),
            ("[a-c[x-z]]+", "ax", "ad"),
            ("(?iu)ORDERS", "orders", "order"),
            ("(?d)[]a]{2}", "]a", "]b"),
            (r"\u0061\x62\x{63}\0144\cM", "abcd\r", "abcd"),
        ] {
            let regex = JavaRegex::whole(pattern).unwrap_or_else(|error| panic!("{pattern}: {error}"));
            assert!(regex.is_match(matching) && !regex.is_match(other), "{pattern}");
        }
    }

    #[test]
    fn a_pattern_of_bytes_matches_only_those_bytes() {
        let regex = JavaRegex::of_bytes(b"\0.\xc8").unwrap();
        assert!(regex.is_match(b"\0.\xc8"));
        assert!(![&b"\0a\xc8"[..], b"\0.\xc8\n", "\0.\u{c8}".as_bytes()].iter().any(|other| regex.is_match(other)));
    }

    #[test]
    fn only_whole_patterns_are_anchored() {
        assert!(JavaRegex::new("b").unwrap().is_match("abc"));
        assert!(!JavaRegex::whole("b|a").unwrap().is_match("abc"));
        assert_eq!(JavaRegex::new("b").unwrap().find_at(b"bab", 1), Some(2..3));
    }

    #[test]
    fn a_syntax_check_does_not_compile_the_pattern_and_has_a_size_limit() {
        assert_eq!(JavaRegex::check_syntax(r"((\pL{1000}){1000}){1000}(?<!-0)"), Ok(()));
        assert!(JavaRegex::check_syntax(r"\p{Foo}").is_err());
        assert!(JavaRegex::check_syntax(&"a".repeat(MAX_PATTERN_BYTES)).is_ok());
        assert!(JavaRegex::check_syntax(&"a".repeat(MAX_PATTERN_BYTES + 1)).is_err());
    }

    #[test]
    fn matches_keys_that_are_not_utf8() {
        assert!(JavaRegex::new("^(?!x)").unwrap().is_match(b"\xff\x00a"));
        assert!(JavaRegex::new("a$").unwrap().is_match(b"\xff\x00a"));
    }
}
