//! Splits SQL text into tokens and statements. It knows quotes and comments, but no grammar.

use std::ops::Range;

/// The kind of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A keyword, a number or an unquoted name.
    Word,
    /// A name in double quotes or backticks.
    QuotedName,
    /// A literal in single quotes.
    String,
    /// Any other character.
    Symbol,
    /// A literal, name or comment that is not closed.
    Unclosed,
}

/// A token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    /// The kind.
    pub kind: Kind,
    /// The text, including any quotes.
    pub text: &'a str,
    /// The position of the text in the input.
    pub span: Range<usize>,
}

impl Token<'_> {
    /// Returns whether this is the given keyword, in any case, or the given symbol.
    pub fn is(&self, text: &str) -> bool {
        matches!(self.kind, Kind::Word | Kind::Symbol) && self.text.eq_ignore_ascii_case(text)
    }

    /// Returns whether this is one of the given keywords or symbols.
    pub fn is_any(&self, texts: &[&str]) -> bool {
        texts.iter().any(|text| self.is(text))
    }

    /// Returns the text without its quotes.
    pub fn unquoted(&self) -> String {
        if !matches!(self.kind, Kind::QuotedName | Kind::String) {
            return self.text.to_owned();
        }
        let quote = &self.text[..1];
        self.text[1..self.text.len() - 1].replace(&quote.repeat(2), quote)
    }
}

/// Returns the tokens of a text, without its whitespace and comments.
pub fn tokenize(text: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut start = 0;
    while let Some(first) = text[start..].chars().next() {
        let rest = &text[start..];
        let (kind, length) = match first {
            _ if first.is_ascii_whitespace() => (None, Some(1)),
            '-' if rest.starts_with("--") => (None, Some(rest.find('\n').unwrap_or(rest.len()))),
            '/' if rest.starts_with("/*") => (None, rest[2..].find("*/").map(|end| end + 4)),
            '\'' => (Some(Kind::String), quoted_length(rest, first)),
            '"' | '`' => (Some(Kind::QuotedName), quoted_length(rest, first)),
            _ if is_word_char(first) => (Some(Kind::Word), Some(rest.find(|c| !is_word_char(c)).unwrap_or(rest.len()))),
            _ => (Some(Kind::Symbol), Some(1)),
        };
        let (kind, length) = length.map_or((Some(Kind::Unclosed), rest.len()), |length| (kind, length));
        tokens.extend(kind.map(|kind| Token { kind, text: &rest[..length], span: start..start + length }));
        start += length;
    }
    tokens
}

fn is_word_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_' || !c.is_ascii()
}

/// Returns the length of the quoted text at the start of `text`. A doubled quote does not end it.
fn quoted_length(text: &str, quote: char) -> Option<usize> {
    let mut length = 0;
    while text[length..].starts_with(quote) {
        length += text[length + 1..].find(quote)? + 2;
    }
    Some(length)
}

/// Splits a script at its semicolons, and returns the range of each statement.
pub fn split_script(script: &str) -> Vec<Range<usize>> {
    let tokens = tokenize(script);
    let statements = tokens.split(|token| token.is(";"));
    statements.filter_map(|tokens| Some(tokens.first()?.span.start..tokens.last()?.span.end)).collect()
}

/// Quotes a table or column name.
pub fn quote_name(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Quotes a name unless it consists of letters, digits and underscores.
pub fn quote_name_if_needed(name: &str) -> String {
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit()) && name.chars().all(is_word_char);
    if is_plain { name.to_owned() } else { quote_name(name) }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn semicolons_in_quotes_and_comments_do_not_end_a_statement() {
        let script = "SELECT ';''', \"a;\" -- b;\n FROM t;; /* ; */ SELECT 2\r\n";
        let statements: Vec<&str> = split_script(script).into_iter().map(|range| &script[range]).collect();
        assert_eq!(statements, ["SELECT ';''', \"a;\" -- b;\n FROM t", "SELECT 2"]);
    }

    proptest! {
        #[test]
        fn any_text_splits_into_tokens_that_can_be_unquoted(text in "['\"`a é;/*\n-]{0,12}") {
            for token in tokenize(&text) {
                prop_assert_eq!(token.text, &text[token.span.clone()]);
                prop_assert!(token.unquoted().len() <= token.text.len());
            }
        }

        #[test]
        fn a_quoted_name_is_one_token(name in "['\"`a é;-]{0,8}") {
            let quoted = quote_name(&name);
            prop_assert_eq!(tokenize(&quoted).iter().map(Token::unquoted).collect::<Vec<_>>(), [name]);
        }
    }
}
