//! A parser for JAAS configurations: `sasl.jaas.config` and the `java.security.auth.login.config` file.

use std::collections::BTreeMap;

/// A login module with its options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginModule {
    /// The class name.
    pub class: String,
    /// The control flag, such as `required` or `sufficient`.
    pub flag: String,
    /// The options.
    pub options: BTreeMap<String, String>,
}

impl LoginModule {
    /// Returns the value of an option.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    /// Returns the class name without its package.
    pub fn simple_name(&self) -> &str {
        self.class.rsplit('.').next().unwrap_or(&self.class)
    }
}

const FILE_OPTION: &str = "-Djava.security.auth.login.config=";

#[derive(Debug, PartialEq, Eq)]
enum Token {
    Word(String),
    Symbol(char),
}

/// Parses one or more login modules of the form `CLASS FLAG KEY=VALUE … ;`.
///
/// # Errors
/// A description of the syntax error.
pub fn parse_setting(text: &str) -> Result<Vec<LoginModule>, String> {
    let tokens = tokens(text)?;
    let mut at = 0;
    let mut modules = Vec::new();
    while at < tokens.len() {
        modules.push(module(&tokens, &mut at)?);
    }
    if modules.is_empty() { Err("no login module is specified".into()) } else { Ok(modules) }
}

/// Parses a file of `NAME { MODULE … };` sections and returns the modules of each.
///
/// # Errors
/// A description of the syntax error.
pub fn parse_file(text: &str) -> Result<BTreeMap<String, Vec<LoginModule>>, String> {
    let tokens = tokens(text)?;
    let mut at = 0;
    let mut sections = BTreeMap::new();
    while at < tokens.len() {
        let name = expect_word(&tokens, &mut at, "a section name")?;
        expect_symbol(&tokens, &mut at, '{')?;
        let mut modules = Vec::new();
        while tokens.get(at) != Some(&Token::Symbol('}')) {
            modules.push(module(&tokens, &mut at)?);
        }
        at += 1;
        expect_symbol(&tokens, &mut at, ';')?;
        sections.insert(name, modules);
    }
    Ok(sections)
}

/// Returns the path of the JAAS file in Java options such as `KAFKA_OPTS`; the last one applies. Java also accepts `==PATH`
/// and a `file:` URL.
pub fn file_of(options: &str) -> Option<&str> {
    const QUOTES: [char; 2] = ['"', '\''];
    let value =
        options.split_whitespace().rev().find_map(|word| word.trim_matches(QUOTES).strip_prefix(FILE_OPTION))?;
    let value = value.trim_start_matches(QUOTES);
    let value = value.strip_prefix('=').unwrap_or(value).trim_start_matches(QUOTES);
    Some(["file://localhost", "file://", "file:"].iter().find_map(|url| value.strip_prefix(url)).unwrap_or(value))
}

/// Expands `${system.property}` and `${/}` in a value of a JAAS file, as Java does. `${{…}}` and an unclosed `${` are
/// kept.
///
/// # Errors
/// A message if a system property is undefined or the value would become empty.
pub fn expand(value: &str, property: impl Fn(&str) -> Option<String>) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once("${") {
        expanded.push_str(before);
        rest = &rest[before.len()..];
        if after.starts_with('{') {
            let end = rest.find("}}").map_or(rest.len(), |at| at + 2);
            expanded.push_str(&rest[..end]);
            rest = &rest[end..];
            continue;
        }
        let Some((name, after)) = after.split_once('}') else { break };
        let found = if name == "/" { Some("/".to_owned()) } else { property(name) };
        let undefined = || format!("the system property {name} is not set; add -D{name}=VALUE to KAFKA_OPTS");
        expanded.push_str(&found.ok_or_else(undefined)?);
        rest = after;
    }
    expanded.push_str(rest);
    if expanded.is_empty() && !value.is_empty() {
        Err(format!("{value} expands to an empty value"))
    } else {
        Ok(expanded)
    }
}

fn module(tokens: &[Token], at: &mut usize) -> Result<LoginModule, String> {
    let class = expect_word(tokens, at, "a login module")?;
    let flag = expect_word(tokens, at, "a control flag")?;
    if !["required", "requisite", "sufficient", "optional"].contains(&flag.to_ascii_lowercase().as_str()) {
        return Err(format!("invalid control flag `{flag}`: expected required, requisite, sufficient or optional"));
    }
    let mut options = BTreeMap::new();
    while tokens.get(*at) != Some(&Token::Symbol(';')) {
        let key = expect_word(tokens, at, "an option or a final `;`")?;
        expect_symbol(tokens, at, '=')?;
        options.insert(key, expect_word(tokens, at, "a value")?);
    }
    *at += 1;
    Ok(LoginModule { class, flag, options })
}

fn expect_word(tokens: &[Token], at: &mut usize, what: &str) -> Result<String, String> {
    let found = match tokens.get(*at) {
        Some(Token::Word(word)) => word.clone(),
        Some(Token::Symbol(sign)) => return Err(format!("expected {what}, found `{sign}`")),
        None => return Err(format!("expected {what}, found the end of the input")),
    };
    *at += 1;
    Ok(found)
}

fn expect_symbol(tokens: &[Token], at: &mut usize, sign: char) -> Result<(), String> {
    match tokens.get(*at) {
        Some(Token::Symbol(found)) if *found == sign => {
            *at += 1;
            Ok(())
        }
        Some(Token::Symbol(found)) => Err(format!("expected `{sign}`, found `{found}`")),
        // Do not print the word, because it may be a password.
        Some(Token::Word(_)) => Err(format!("expected `{sign}`, found a word")),
        None => Err(format!("expected `{sign}`, found the end of the input")),
    }
}

fn tokens(text: &str) -> Result<Vec<Token>, String> {
    let mut tokens = Vec::new();
    let mut chars = text.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            c if c.is_whitespace() => {}
            '{' | '}' | ';' | '=' => tokens.push(Token::Symbol(c)),
            '"' | '\'' => {
                let mut word = String::new();
                loop {
                    match chars.next() {
                        None | Some('\n') => return Err("a quote is not closed".into()),
                        Some(end) if end == c => break,
                        Some('\\') => word.push(escaped(&mut chars)),
                        Some(other) => word.push(other),
                    }
                }
                tokens.push(Token::Word(word));
            }
            '/' if chars.peek() == Some(&'/') => while chars.next().is_some_and(|c| c != '\n') {},
            '/' if chars.peek() == Some(&'*') => {
                let mut last = ' ';
                chars.next();
                loop {
                    match chars.next() {
                        None => return Err("a comment is not closed".into()),
                        Some('/') if last == '*' => break,
                        Some(c) => last = c,
                    }
                }
            }
            first => {
                let mut word = String::from(first);
                while let Some(c) = chars.peek().copied().filter(|c| is_word(*c)) {
                    word.push(c);
                    chars.next();
                }
                tokens.push(Token::Word(word));
            }
        }
    }
    Ok(tokens)
}

fn is_word(c: char) -> bool {
    !c.is_whitespace() && !matches!(c, '{' | '}' | ';' | '=' | '"' | '\'')
}

/// Reads the escape sequence after a backslash, as `java.io.StreamTokenizer` does.
fn escaped(chars: &mut std::iter::Peekable<std::str::Chars<'_>>) -> char {
    match chars.next() {
        Some('n') => '\n',
        Some('t') => '\t',
        Some('r') => '\r',
        Some('b') => '\u{8}',
        Some('f') => '\u{c}',
        Some('a') => '\u{7}',
        Some('v') => '\u{b}',
        Some(first @ '0'..='7') => {
            let mut value = first.to_digit(8).unwrap_or(0);
            for _ in 0..if first <= '3' { 2 } else { 1 } {
                let Some(digit) = chars.peek().and_then(|c| c.to_digit(8)) else { break };
                value = value * 8 + digit;
                chars.next();
            }
            char::from_u32(value).unwrap_or('?')
        }
        Some(other) => other,
        None => '\\',
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_a_module_with_quoted_options() {
        let text = "org.apache.kafka.common.security.scram.ScramLoginModule required\n \
                    username=\"a;b\" password='x\\\"y\\101' tokenauth=true /* no */ ; // end";
        let modules = parse_setting(text).unwrap();
        let module = &modules[0];
        assert_eq!((modules.len(), module.simple_name(), module.flag.as_str()), (1, "ScramLoginModule", "required"));
        assert_eq!(module.option("username"), Some("a;b"));
        assert_eq!(module.option("password"), Some("x\"yA"));
        assert_eq!(module.option("tokenauth"), Some("true"));
    }

    #[test]
    fn a_file_has_sections() {
        let sections = parse_file("KafkaServer { A required; };\n// c\nKafkaClient {\n B optional x=y;\n};").unwrap();
        assert_eq!(sections.keys().collect::<Vec<_>>(), ["KafkaClient", "KafkaServer"]);
        assert_eq!(sections["KafkaClient"][0].option("x"), Some("y"));
    }

    #[test]
    fn finds_the_jaas_file_in_java_options() {
        let name = "-Djava.security.auth.login.config";
        assert_eq!(file_of(&format!("-Xmx1g {name}=/a {name}='/b' -x")), Some("/b"));
        assert_eq!(file_of("-Xmx1g"), None);
        for value in ["==/a/b", "=file:/a/b", "==file:///a/b", "==\"/a/b\"", "=file://localhost/a/b"] {
            assert_eq!(file_of(&format!("{name}{value}")), Some("/a/b"), "{value}");
            assert_eq!(file_of(&format!("'{name}{value}'")), Some("/a/b"), "{value}");
        }
    }

    #[test]
    fn system_properties_are_expanded_once_and_must_be_defined() {
        let properties = BTreeMap::from([("a.b", "${c}"), ("empty", "")]);
        let expand = |value| expand(value, |name| properties.get(name).map(|&value| value.to_owned()));
        for (value, expected) in
            [("x${a.b}${/}y", "x${c}/y"), ("${{a.b}}${empty}", "${{a.b}}"), ("$a${b", "$a${b"), ("", "")]
        {
            assert_eq!(expand(value).as_deref(), Ok(expected));
        }
        assert!(expand("${c}").unwrap_err().contains("-Dc=VALUE"));
        assert!(expand("${empty}").is_err());
    }

    #[test]
    fn syntax_errors_do_not_reveal_the_password() {
        for (text, expected) in [
            ("", "no login module is specified"),
            ("A", "expected a control flag, found the end of the input"),
            ("A maybe;", "invalid control flag `maybe`: expected required, requisite, sufficient or optional"),
            ("A required x", "expected `=`, found the end of the input"),
            ("A required x=\"y", "a quote is not closed"),
            ("A required password=\"s\" \"t\" \"secret\";", "expected `=`, found a word"),
            ("A required x=y", "expected an option or a final `;`, found the end of the input"),
        ] {
            assert_eq!(parse_setting(text).unwrap_err(), expected);
        }
    }
}
