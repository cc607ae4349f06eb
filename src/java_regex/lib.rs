//! Regular expressions as `java.util.regex` reads them, which is how whoever runs Kafka writes them: with look-around,
//! possessive quantifiers, references to groups and quoted parts. A plain one is as fast as one of the `regex` crate, which
//! is what does the work then.
//!
//! A [`JavaRegex`] can take exponential time, so it is only for patterns that the user of a command typed. A pattern from the
//! network must be run as a [`Re2Regex`].

mod re2;
mod syntax;

use std::ops::Range;
use std::str::FromStr;

use fancy_regex::{BytesMode, RegexBuilder};

pub use self::re2::Re2Regex;

/// The size limit of a pattern that arrives from the network.
pub const MAX_PATTERN_BYTES: usize = 8 * 1024;

fn check_size(pattern: &str) -> Result<(), SyntaxError> {
    if pattern.len() > MAX_PATTERN_BYTES {
        return Err(SyntaxError { what: format!("The pattern is longer than {MAX_PATTERN_BYTES} bytes"), at: None });
    }
    Ok(())
}

/// A compiled pattern.
#[derive(Clone, Debug)]
pub struct JavaRegex(fancy_regex::Regex);

/// What is wrong with a pattern, as `PatternSyntaxException` says it in its first line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{what}{}", at.map(|at| format!(" near index {at}")).unwrap_or_default())]
pub struct SyntaxError {
    what: String,
    at: Option<usize>,
}

impl JavaRegex {
    /// A pattern that is looked for in a text.
    pub fn new(pattern: &str) -> Result<JavaRegex, SyntaxError> {
        JavaRegex::compile(&syntax::translate(pattern)?)
    }

    /// A pattern that has to match the whole of a text (`Matcher.matches`).
    pub fn whole(pattern: &str) -> Result<JavaRegex, SyntaxError> {
        JavaRegex::compile(&format!(r"\A(?:{})\z", syntax::translate(pattern)?))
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
        // Keys are not always text. Java has no limit on tries: who wrote the pattern waits, or gives up.
        let built = builder.bytes_mode(BytesMode::UnicodeBytes).backtrack_limit(usize::MAX).build();
        built.map(JavaRegex).map_err(|error| SyntaxError { what: error.to_string(), at: None })
    }

    /// Whether the pattern is met.
    pub fn is_match(&self, text: impl AsRef<[u8]>) -> bool {
        // It fails where Java's overflows its stack.
        self.0.is_match(text.as_ref()).unwrap_or(false)
    }

    /// Where the pattern is met first, at `from` or behind it.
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
    fn a_pattern_may_have_what_java_has_and_rust_has_not() {
        for (pattern, met, not_met) in [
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
            assert!(regex.is_match(met) && !regex.is_match(not_met), "{pattern}");
        }
    }

    #[test]
    fn only_a_whole_match_has_to_reach_both_ends() {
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
    fn a_key_need_not_be_text() {
        assert!(JavaRegex::new("^(?!x)").unwrap().is_match(b"\xff\x00a"));
        assert!(JavaRegex::new("a$").unwrap().is_match(b"\xff\x00a"));
    }
}
