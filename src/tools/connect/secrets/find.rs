//! Recognizes secrets by the name of their key, and inside values such as URLs, JAAS lines, headers and JSON.

use std::ops::Range;
use std::sync::LazyLock;

use regex::{Captures, Regex};

/// Words that mark a key as secret, without separators.
const SECRET_WORDS: &[&str] = &[
    "password",
    "passwd",
    "passphrase",
    "secret",
    "apikey",
    "accesskey",
    "accountkey",
    "privatekey",
    "userinfo",
    "authorization",
];
/// Last words of a key that mark it as secret.
const SECRET_ENDINGS: &[&str] = &["pwd", "pass", "sig", "signature", "keyfile", "cookie"];
/// Last words of a key that describe a token or credential instead of holding it.
const DESCRIPTIVE_ENDINGS: &[&str] =
    &["url", "uri", "endpoint", "class", "provider", "source", "location", "path", "type", "ms", "seconds"];
/// Names that are secret as the parameters of a URL, but not as config keys.
const SECRET_PARAMETERS: &[&str] = &["key", "code", "auth", "appid", "jwt"];
/// A string in either kind of quotes.
const QUOTED: &str = r#""(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'"#;

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("the patterns are constants")
}

/// A config provider reference (KIP-297), which names a secret without revealing it.
pub(crate) static REFERENCE: LazyLock<Regex> = LazyLock::new(|| pattern(r"^\s*(\$\{[^}:]+:[^}]*\})+\s*$"));
/// Such a reference inside a text.
static INNER_REFERENCE: LazyLock<Regex> = LazyLock::new(|| pattern(r"\$\{[^}:]+:[^}]*\}"));
/// The password in `scheme://user:password@host`.
static URL_PASSWORD: LazyLock<Regex> = LazyLock::new(|| pattern(r"://(?:\$\{[^}]*\}|[^\s/:{])*:(\S+)@"));
/// Forms whose first group is a secret whatever its name.
static UNNAMED: LazyLock<[Regex; 6]> = LazyLock::new(|| {
    [
        // Oracle's `jdbc:oracle:thin:user/password@host`.
        r"jdbc:oracle:[a-z0-9]+:[^\s/@]+/(\S+)@",
        // `https://token@host`. With other schemes, such as `sftp`, this part is a user's name.
        r#"(?i-u:https?|wss?|nats|rediss?)://([^\s/:@?#,"']+)(?::(?:x-oauth-basic)?)?@"#,
        // The path of a chat's webhook.
        r#"https://(?:hooks\.slack\.com|[A-Za-z0-9.-]+\.webhook\.office\.com|discord\.com/api/webhooks)/([^\s",']+)"#,
        r#"(?i-u:authorization)"?\s*[:=]\s*"?(?:[A-Za-z]+ )?([^\s"'\[\\,;|][^\s",;|]*)"#,
        // The value of a header whose name is elsewhere.
        r#"(?:^|["',=|])(?:Bearer|Basic) ([^\s"'\\,;|]+)"#,
        r"-----BEGIN [A-Z ]*PRIVATE KEY-----((?s:.)*?)(?:-----END|$)",
    ]
    .map(pattern)
});
/// Forms with a name and then its value: JSON inside a JSON string, and XML.
static NAMED: LazyLock<[Regex; 2]> = LazyLock::new(|| {
    [r#"\\"([A-Za-z0-9_.-]+)\\"\s*:\s*\[?\s*\\"(.*?)\\""#, r"<([A-Za-z0-9_.-]+)>([^<]*)</"].map(pattern)
});
/// The name in `name=value`, `"name": value`, `'name': value` or `name: value`.
static OPTION_NAME: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r#"([A-Za-z0-9_.-]+)[ \t]*=>?[ \t]*|["']([A-Za-z0-9_.-]+)["']\s*(?::|=>?)\s*|(?<bare>[A-Za-z0-9_.-]+):[ \t]*"#,
    )
});
/// The value that follows: in quotes, in braces as in SQL Server's URLs, a list of strings, or the start of a bare value.
static OPTION_VALUE: LazyLock<Regex> = LazyLock::new(|| {
    let list = format!(r#"\[(\s*(?:{QUOTED})(?:{QUOTED}|[^\]"'])*)\]"#);
    pattern(&[r#"^(?:"((?:\\.|[^"\\])*)"|'((?:\\.|[^'\\])*)'|\{((?:\}\}|[^}])*)\}|"#, &list, r"|(\S))"].concat())
});
/// The scheme that precedes the credentials in a header.
static LEADING_SCHEME: LazyLock<Regex> = LazyLock::new(|| pattern("^(?:Bearer|Basic|Token|Splunk|ApiKey) "));
/// An object without objects in it.
static OBJECT: LazyLock<Regex> = LazyLock::new(|| pattern(&format!(r#"\{{(?:{QUOTED}|[^{{}}"'])*\}}"#)));

/// Returns whether a key's name suggests that its value is secret.
pub(crate) fn is_secret_name(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    let letters: String = key.chars().filter(char::is_ascii_alphanumeric).collect();
    let last = key.rsplit(['.', '_', '-']).next().unwrap_or_default();
    SECRET_WORDS.iter().any(|word| letters.contains(word))
        || SECRET_ENDINGS.contains(&last)
        // A bare `key` is a record's key, as in the `key=` of a trace.
        || last == "key" && key != last
        || (letters.contains("token") || letters.contains("credential")) && !DESCRIPTIVE_ENDINGS.contains(&last)
}

/// Returns the positions of the secrets inside a text. They may overlap.
pub(crate) fn inline_secrets(text: &str) -> Vec<Range<usize>> {
    let group = |index| move |captures: Captures<'_>| captures.get(index).map(|secret| secret.range());
    let mut found: Vec<Range<usize>> = URL_PASSWORD.captures_iter(text).filter_map(group(1)).collect();
    // In `//host:1433;user=ann@example.com`, the colon starts a port.
    found.retain(|range| {
        let secret = &text[range.clone()];
        let rest = secret.trim_start_matches(|c: char| c.is_ascii_digit());
        rest.len() == secret.len() || !rest.starts_with(['/', ';', '?']) || !rest.contains('=')
    });
    found.extend(UNNAMED.iter().flat_map(|form| form.captures_iter(text)).filter_map(group(1)));
    let named = NAMED.iter().flat_map(|form| form.captures_iter(text));
    found.extend(named.filter(|captures| is_secret_name(&captures[1])).filter_map(group(2)));
    found.extend(option_values(text));
    found.extend(OBJECT.find_iter(text).flat_map(|object| entry_values(text, object.range())));
    found.retain(|range| !range.is_empty() && !REFERENCE.is_match(&text[range.clone()]));
    found
}

/// Returns the positions of the values that follow a secret name.
fn option_values(text: &str) -> Vec<Range<usize>> {
    let references: Vec<Range<usize>> = INNER_REFERENCE.find_iter(text).map(|found| found.range()).collect();
    let mut found: Vec<Range<usize>> = Vec::new();
    for option in OPTION_NAME.captures_iter(text) {
        let whole = option.get_match();
        let has_colon = option.name("bare").is_some();
        let before = &text[..whole.start()];
        let rest = &text[whole.end()..];
        let name = option.iter().skip(1).flatten().next().map_or("", |name| name.as_str());
        let is_parameter = before.ends_with(['?', '&']) && SECRET_PARAMETERS.contains(&&*name.to_ascii_lowercase());
        let next_reference = references.get(references.partition_point(|range| range.end <= whole.start()));
        let is_in_reference = next_reference.is_some_and(|range| range.start <= whole.start());
        if !(is_parameter || is_secret_name(name))
            || found.last().is_some_and(|last| whole.end() < last.end)
            || has_colon && (is_in_reference || !starts_header(before, name, rest))
        {
            continue;
        }
        let Some(value) = value_at(rest) else { continue };
        let range = match value.start {
            0 if has_colon => LEADING_SCHEME.find(rest).map_or(0, |scheme| scheme.end())..header_length(before, rest),
            0 => 0..bare_length(before, rest),
            _ => value,
        };
        found.push(whole.end() + range.start..whole.end() + range.end);
    }
    found
}

/// Returns the position of the value at the start of `rest`. It starts at 0 only if it is bare, and its end is then unknown.
fn value_at(rest: &str) -> Option<Range<usize>> {
    Some(OPTION_VALUE.captures(rest)?.iter().skip(1).flatten().next()?.range())
}

/// Returns whether `name:` starts a header or a line of YAML. A colon also follows a scheme, a host and an exception.
fn starts_header(before: &str, name: &str, rest: &str) -> bool {
    let is_host = name.contains('.') && rest.starts_with(|c: char| c.is_ascii_digit());
    let is_exception = name.ends_with("Exception") || name.ends_with("Error");
    !(before.ends_with(['/', '@', '$']) || rest.starts_with("//") || is_host || is_exception)
}

/// Returns the length of the unquoted value at the start of `rest`. It ends at the separator that precedes its name,
/// because a password may contain the other separators.
fn bare_length(before_name: &str, rest: &str) -> usize {
    let end = match before_name.chars().next_back() {
        Some(';') => rest.find([';', '\n']),
        Some('?' | '&') => rest.find(|c: char| c == '&' || c.is_whitespace()),
        _ => rest.find(|c: char| c == ';' || c.is_whitespace()),
    };
    end.unwrap_or(rest.len())
}

/// Like [`bare_length`], for a value after a colon, which may contain spaces.
fn header_length(before_name: &str, rest: &str) -> usize {
    let separator = before_name.trim_end_matches([' ', '\t']).chars().next_back().filter(|c| ",;".contains(*c));
    rest.find(|c| "|\r\n".contains(c) || Some(c) == separator).unwrap_or(rest.len())
}

/// Returns the positions of the values in an object such as `{"name": "Authorization", "value": "…"}`.
fn entry_values(text: &str, object: Range<usize>) -> Vec<Range<usize>> {
    let mut is_secret = false;
    let mut values = Vec::new();
    let mut at = object.start;
    while let Some(option) = OPTION_NAME.captures_at(&text[..object.end], at) {
        let name = option.iter().skip(1).flatten().next().map_or("", |name| name.as_str()).to_ascii_lowercase();
        let start = option.get_match().end();
        let rest = &text[start..object.end];
        let value = match value_at(rest) {
            Some(value) if value.start > 0 => value,
            _ => 0..rest.find([',', '}']).unwrap_or(rest.len()),
        };
        if name.ends_with("value") || name.ends_with("values") {
            values.push(start + value.start..start + value.end);
        } else if ["name", "key", "header"].iter().any(|ending| name.ends_with(ending)) {
            is_secret |= is_secret_name(rest[value.clone()].trim());
        }
        // The closing quote or bracket must not start the next name.
        at = start + value.end + usize::from(value.start > 0);
    }
    if is_secret { values } else { Vec::new() }
}
