//! Translates a pattern from `java.util.regex.Pattern` syntax to `fancy_regex` syntax.
//!
//! The two are mostly the same. A pattern that Java rejects is rejected here, with the same message and index.

use super::SyntaxError;

/// Metacharacters of a pattern or class, which must be escaped to match literally.
const SPECIAL: &str = r"\.+*?()|[]{}^$#&-~";

/// Returns the pattern in `fancy_regex` syntax.
pub(super) fn translate(pattern: &str) -> Result<String, SyntaxError> {
    let text: Vec<char> = pattern.chars().collect();
    let mut reader =
        Translator { text: &text, pos: 0, out: String::with_capacity(pattern.len() + 8), groups: 0, names: vec![] };
    reader.pattern()?;
    Ok(reader.out)
}

struct Translator<'a> {
    text: &'a [char],
    /// Index of the next character.
    pos: usize,
    out: String,
    /// Number of capturing groups opened so far. `names` lists the named ones.
    groups: usize,
    names: Vec<String>,
}

/// The meaning of an escape sequence.
enum Escaped {
    Literal(char),
    /// A character class, an assertion or a backreference, already translated.
    Other(String),
}

impl Translator<'_> {
    fn peek(&self) -> Option<char> {
        self.text.get(self.pos).copied()
    }

    fn next(&mut self) -> Option<char> {
        let next = self.peek();
        self.pos += usize::from(next.is_some());
        next
    }

    fn eat(&mut self, wanted: char) -> bool {
        let matched = self.peek() == Some(wanted);
        self.pos += usize::from(matched);
        matched
    }

    fn eat_while(&mut self, wanted: impl Fn(char) -> bool) -> String {
        let rest = &self.text[self.pos..];
        let matched: String = rest.iter().take_while(|&&c| wanted(c)).collect();
        self.pos += matched.chars().count();
        matched
    }

    /// Returns an error at the next character, or at the end of the pattern.
    fn error<T>(&self, what: impl Into<String>) -> Result<T, SyntaxError> {
        error(what, Some(self.pos))
    }

    /// Returns an error at the last character read.
    fn error_at_previous<T>(&self, what: impl Into<String>) -> Result<T, SyntaxError> {
        error(what, self.pos.checked_sub(1))
    }

    fn literal(&mut self, c: char) {
        if SPECIAL.contains(c) {
            self.out.push('\\');
        }
        self.out.push(c);
    }

    fn pattern(&mut self) -> Result<(), SyntaxError> {
        // The closing text of each open group.
        let mut open = Vec::new();
        // Whether the previous item can take a quantifier.
        let mut repeatable = false;
        while let Some(c) = self.next() {
            repeatable = match c {
                '(' => {
                    open.extend(self.group()?);
                    false
                }
                ')' => {
                    let Some(end) = open.pop() else {
                        return error("Unmatched closing ')'", self.pos.checked_sub(2));
                    };
                    self.out.push_str(end);
                    true
                }
                '*' | '+' | '?' if !repeatable => {
                    return self.error_at_previous(format!("Dangling meta character '{c}'"));
                }
                '*' | '+' | '?' => {
                    let suffix = self.quantifier_suffix();
                    self.out.push(c);
                    self.out.extend(suffix);
                    false
                }
                '{' => {
                    let times = self.repetition()?;
                    let suffix = self.quantifier_suffix();
                    // A repetition with no preceding item is ignored.
                    if repeatable {
                        self.out.push_str(&times);
                        self.out.extend(suffix);
                    }
                    false
                }
                '[' => {
                    self.class()?;
                    true
                }
                '\\' if self.eat('Q') => {
                    self.quoted();
                    true
                }
                '\\' => {
                    match self.escaped(false)? {
                        Escaped::Literal(c) => self.literal(c),
                        Escaped::Other(text) => self.out.push_str(&text),
                    }
                    true
                }
                '|' => {
                    self.out.push(c);
                    false
                }
                ']' | '}' => {
                    self.literal(c);
                    true
                }
                _ => {
                    self.out.push(c);
                    true
                }
            };
        }
        if open.is_empty() { Ok(()) } else { self.error("Unclosed group") }
    }

    /// Consumes the suffix that makes a quantifier reluctant (`?`) or possessive (`+`).
    fn quantifier_suffix(&mut self) -> Option<char> {
        let mark = self.peek().filter(|mark| matches!(mark, '?' | '+'));
        self.pos += usize::from(mark.is_some());
        mark
    }

    /// Reads `{2}`, `{2,}` or `{2,3}`, after the opening brace.
    fn repetition(&mut self) -> Result<String, SyntaxError> {
        let min = self.eat_while(|c| c.is_ascii_digit());
        if min.is_empty() {
            return self.error("Illegal repetition");
        }
        let mut max = min.clone();
        let mut text = format!("{{{min}");
        if self.eat(',') {
            max = self.eat_while(|c| c.is_ascii_digit());
            text = format!("{text},{max}");
        }
        let number = |digits: &str| digits.parse::<i32>();
        match (number(&min), number(&max)) {
            _ if self.peek() != Some('}') => return self.error("Unclosed counted closure"),
            (Ok(_), _) if max.is_empty() => {}
            (Ok(min), Ok(max)) if min <= max => {}
            _ => return self.error("Illegal repetition range"),
        }
        self.pos += 1;
        Ok(text + "}")
    }

    /// Translates what follows `(`. Returns the text that closes the group, or `None` if it only sets flags.
    fn group(&mut self) -> Result<Option<&'static str>, SyntaxError> {
        if !self.eat('?') {
            self.groups += 1;
            self.out.push('(');
            return Ok(Some(")"));
        }
        match self.next() {
            Some(kind @ (':' | '>')) => self.out.extend(['(', '?', kind]),
            Some(kind @ ('=' | '!')) => {
                // Java allows a quantifier on a look-around, so wrap it in a group.
                self.out.extend(["(?>(?", kind.encode_utf8(&mut [0; 4])]);
                return Ok(Some("))"));
            }
            Some('<') => match self.peek() {
                Some(kind @ ('=' | '!')) => {
                    self.pos += 1;
                    self.out.extend(["(?>(?<", kind.encode_utf8(&mut [0; 4])]);
                    return Ok(Some("))"));
                }
                _ => {
                    let name = self.group_name()?;
                    if self.names.contains(&name) {
                        return self.error_at_previous(format!("Named capturing group <{name}> is already defined"));
                    }
                    self.out.push_str(&format!("(?<{name}>"));
                    self.names.push(name);
                    self.groups += 1;
                }
            },
            Some('$' | '@') => return self.error_at_previous("Unknown group type"),
            next => {
                self.pos -= usize::from(next.is_some());
                return self.flags();
            }
        }
        Ok(Some(")"))
    }

    fn group_name(&mut self) -> Result<String, SyntaxError> {
        if !self.peek().is_some_and(|c| c.is_ascii_alphabetic()) {
            return self.error("capturing group name does not start with a Latin letter");
        }
        let name = self.eat_while(|c| c.is_ascii_alphanumeric());
        if self.eat('>') { Ok(name) } else { self.error("named capturing group is missing trailing '>'") }
    }

    /// Translates inline flags such as `i` or `s-x`. They apply to the rest of the group, or to a new group if a colon
    /// follows.
    fn flags(&mut self) -> Result<Option<&'static str>, SyntaxError> {
        let flags = self.eat_while(|c| "idmsuxU-".contains(c));
        // Java's other flags concern Unicode and line terminators, where the translated pattern is already the most
        // permissive.
        let mut kept: String = flags.chars().filter(|c| "imsx-".contains(*c)).collect();
        kept.truncate(kept.trim_end_matches('-').len());
        match self.next() {
            Some(')') if kept.is_empty() => {}
            Some(end @ (')' | ':')) => self.out.push_str(&format!("(?{kept}{end}")),
            Some(_) => return self.error_at_previous("Unknown inline modifier"),
            None => return self.error("Unknown inline modifier"),
        }
        Ok((self.text[self.pos - 1] == ':').then_some(")"))
    }

    /// Translates the text between `\Q` and `\E`.
    fn quoted(&mut self) {
        while let Some(c) = self.next() {
            if c == '\\' && self.eat('E') {
                return;
            }
            self.literal(c);
        }
    }

    /// Translates a character class, after its `[`. Classes can be nested.
    fn class(&mut self) -> Result<(), SyntaxError> {
        // For each open class, whether it is still empty.
        let mut empty = vec![true];
        self.open_class();
        while let Some(is_empty) = empty.last_mut() {
            let Some(c) = self.next() else { return self.error_at_previous("Unclosed character class") };
            let first = std::mem::replace(is_empty, false);
            match c {
                '[' => {
                    empty.push(true);
                    self.open_class();
                }
                ']' if !first => {
                    empty.pop();
                    self.out.push(c);
                }
                '&' if self.eat('&') => self.out.push_str("&&"),
                '\\' if self.eat('Q') => self.quoted(),
                '\\' => match self.escaped(true)? {
                    Escaped::Literal(c) => self.range(c)?,
                    Escaped::Other(text) => self.out.push_str(&text),
                },
                c => self.range(c)?,
            }
        }
        Ok(())
    }

    fn open_class(&mut self) {
        self.out.push('[');
        if self.eat('^') {
            self.out.push('^');
        }
    }

    /// Translates one character of a class, or a range that starts with it.
    fn range(&mut self, first: char) -> Result<(), SyntaxError> {
        self.literal(first);
        let ends = |c: Option<&char>| matches!(c, None | Some('[' | ']'));
        if self.peek() != Some('-') || ends(self.text.get(self.pos + 1)) {
            return Ok(());
        }
        self.pos += 1;
        let last = match self.next() {
            Some('\\') => self.escaped(true)?,
            c => Escaped::Literal(c.unwrap_or_default()),
        };
        match last {
            Escaped::Literal(last) if first <= last => {
                self.out.push('-');
                self.literal(last);
                Ok(())
            }
            _ => self.error_at_previous("Illegal character range"),
        }
    }

    /// Reads what follows a backslash.
    fn escaped(&mut self, in_class: bool) -> Result<Escaped, SyntaxError> {
        let Some(c) = self.next() else { return self.error("Unexpected internal error") };
        let class = |text: &str| Ok(Escaped::Other(text.to_owned()));
        match c {
            // ASCII only, as in Java.
            'd' => class("[0-9]"),
            'D' => class("[^0-9]"),
            'w' => class("[0-9A-Z_a-z]"),
            'W' => class("[^0-9A-Z_a-z]"),
            's' => class(r"[\t-\r ]"),
            'S' => class(r"[^\t-\r ]"),
            'h' => class(r"[\t \x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}]"),
            'H' => class(r"[^\t \x{A0}\x{1680}\x{180E}\x{2000}-\x{200A}\x{202F}\x{205F}\x{3000}]"),
            'v' => class(r"[\n-\r\x{85}\x{2028}\x{2029}]"),
            'V' => class(r"[^\n-\r\x{85}\x{2028}\x{2029}]"),
            'p' | 'P' => self.property(c == 'P').map(Escaped::Other),
            'A' | 'B' | 'G' | 'R' | 'Z' | 'b' | 'z' if !in_class => Ok(Escaped::Other(format!("\\{c}"))),
            '1'..='9' if !in_class => Ok(Escaped::Other(self.backreference(c))),
            'k' if !in_class => self.named_backreference().map(Escaped::Other),
            't' => Ok(Escaped::Literal('\t')),
            'n' => Ok(Escaped::Literal('\n')),
            'r' => Ok(Escaped::Literal('\r')),
            'f' => Ok(Escaped::Literal('\x0C')),
            'a' => Ok(Escaped::Literal('\x07')),
            'e' => Ok(Escaped::Literal('\x1B')),
            'c' => match self.next() {
                Some(c) => Ok(Escaped::Literal(char::from_u32(c as u32 ^ 64).unwrap_or(c))),
                None => self.error_at_previous("Illegal control escape sequence"),
            },
            '0' | 'x' | 'u' => self.numeric_escape(c).map(Escaped::Literal),
            c if c.is_ascii_alphanumeric() => self.error_at_previous("Illegal/unsupported escape sequence"),
            c => Ok(Escaped::Literal(c)),
        }
    }

    /// Translates a numbered backreference. Consumes digits for as long as they name an existing group.
    fn backreference(&mut self, first: char) -> String {
        let mut number = first as usize - '0' as usize;
        while let Some(digit) = self.peek().and_then(|c| c.to_digit(10)) {
            let longer = number * 10 + digit as usize;
            if longer > self.groups {
                break;
            }
            number = longer;
            self.pos += 1;
        }
        // Java accepts a reference to a group that does not exist. It never matches.
        if number > self.groups { "(?>(?!))".to_owned() } else { format!("(?:\\{number})") }
    }

    fn named_backreference(&mut self) -> Result<String, SyntaxError> {
        if !self.eat('<') {
            return self.error("\\k is not followed by '<' for named capturing group");
        }
        let name = self.group_name()?;
        if !self.names.contains(&name) {
            return self.error_at_previous(format!("named capturing group <{name}> does not exist"));
        }
        Ok(format!("\\k<{name}>"))
    }

    /// Reads a numeric escape: `\0101`, `\x41`, `\x{41}` or `\u0041`.
    fn numeric_escape(&mut self, kind: char) -> Result<char, SyntaxError> {
        let (radix, name) = match kind {
            '0' => (8, "octal"),
            'x' => (16, "hexadecimal"),
            _ => (16, "Unicode"),
        };
        let message = format!("Illegal {name} escape sequence");
        let braces = kind == 'x' && self.eat('{');
        let (min, max) = match kind {
            '0' => (1, if matches!(self.peek(), Some('0'..='3')) { 3 } else { 2 }),
            'x' if braces => (1, 6),
            'x' => (2, 2),
            _ => (4, 4),
        };
        let mut number = 0;
        let mut digits = 0;
        while digits < max {
            let Some(digit) = self.peek().and_then(|c| c.to_digit(radix)) else { break };
            number = number * radix + digit;
            digits += 1;
            self.pos += 1;
        }
        if digits < min || (braces && !self.eat('}')) {
            return self.error(message);
        }
        char::from_u32(number).map_or_else(|| self.error_at_previous(message), Ok)
    }

    /// Translates a character property: `\pL`, `\p{Alnum}` or `\p{IsLatin}`.
    fn property(&mut self, negated: bool) -> Result<String, SyntaxError> {
        let name = if self.eat('{') {
            let name = self.eat_while(|c| c != '}');
            if !self.eat('}') {
                return self.error("Unclosed character family");
            }
            name
        } else {
            self.next().map(String::from).unwrap_or_default()
        };
        let not = if negated { "^" } else { "" };
        const POSIX: [&str; 13] = [
            "Lower", "Upper", "ASCII", "Alpha", "Digit", "Alnum", "Punct", "Graph", "Print", "Blank", "Cntrl",
            "XDigit", "Space",
        ];
        let class = match POSIX.contains(&name.as_str()) {
            true => format!("[{not}[:{}:]]", name.to_ascii_lowercase()),
            false => format!("[{not}\\p{{{name}}}]"),
        };
        // Only the name is checked here. The size limit skips the expensive compilation of the class.
        match regex::RegexBuilder::new(&class).size_limit(0).build() {
            Ok(_) | Err(regex::Error::CompiledTooBig(_)) => Ok(class),
            Err(_) => self.error_at_previous(format!("Unknown character property name {{{name}}}")),
        }
    }
}

fn error<T>(what: impl Into<String>, at: Option<usize>) -> Result<T, SyntaxError> {
    Err(SyntaxError { description: what.into(), index: at })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_patterns_fail_with_javas_messages() {
        for (pattern, expected) in [
            ("(a", "Unclosed group near index 2"),
            (")", "Unmatched closing ')'"),
            ("a)", "Unmatched closing ')' near index 0"),
            ("[a", "Unclosed character class near index 1"),
            ("*.log", "Dangling meta character '*' near index 0"),
            ("a**", "Dangling meta character '*' near index 2"),
            ("a{", "Illegal repetition near index 2"),
            ("a{1", "Unclosed counted closure near index 3"),
            ("a{2,1}", "Illegal repetition range near index 5"),
            (r"a\y", "Illegal/unsupported escape sequence near index 2"),
            ("[b-a]", "Illegal character range near index 3"),
            ("(?z)a", "Unknown inline modifier near index 2"),
            ("(?<1>a)", "capturing group name does not start with a Latin letter near index 3"),
            (r"\p{Foo}", "Unknown character property name {Foo} near index 6"),
        ] {
            assert_eq!(translate(pattern).unwrap_err().to_string(), expected, "{pattern}");
        }
    }
}
