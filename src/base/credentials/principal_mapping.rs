//! `ssl.principal.mapping.rules`, which map a certificate's distinguished name to a username (KIP-371,
//! `SslPrincipalMapper.java`). `kerberos` has the rules for Kerberos principals, which replace text in the same way.

mod kerberos;

use fancy_regex::{Captures, Regex};

pub use self::kerberos::KerberosMapping;

/// The pattern with which Kafka splits a list of rules.
const RULE: &str = r"(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?).*?|.*?";

/// An ordered list of rules. The first rule that matches is used.
#[derive(Clone, Debug)]
pub(crate) struct PrincipalMapping {
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    /// Keeps the name unchanged.
    Default,
    Replace(Box<Replacement>),
}

/// A rule that applies if `whole` matches, and then replaces every match of `pattern`.
#[derive(Clone, Debug)]
struct Replacement {
    whole: Regex,
    pattern: Regex,
    with: Vec<Part>,
    case: Case,
}

#[derive(Clone, Copy, Debug)]
enum Case {
    Kept,
    Lower,
    Upper,
}

impl Case {
    fn of_flag(flag: Option<&str>) -> Case {
        match flag {
            Some("L") => Case::Lower,
            Some("U") => Case::Upper,
            _ => Case::Kept,
        }
    }

    fn apply(self, name: String) -> String {
        match self {
            Case::Kept => name,
            Case::Lower => name.to_lowercase(),
            Case::Upper => name.to_uppercase(),
        }
    }
}

/// The meaning of `$7` in a replacement if the pattern has groups, but fewer than seven.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MissingGroup {
    IsText,
    IsError,
}

/// A piece of a replacement.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Part {
    Text(String),
    Group(usize),
    Named(String),
}

impl PrincipalMapping {
    /// Parses the config value.
    ///
    /// # Errors
    /// A description of the invalid rule. Kafka detects some of these only when a client connects.
    pub fn parse(text: &str) -> Result<PrincipalMapping, String> {
        let regex = |text: &str| Regex::new(text).map_err(|error| error.to_string());
        let splitter = regex(&format!(r"\s*((?:{RULE}))\s*(?:,\s*|$)"))?;
        let parser = regex(&format!(r"\A(?:{RULE})"))?;
        let mut rules = Vec::new();
        for found in matches(&splitter, text.trim())? {
            let rule = found.get(1).map_or("", |rule| rule.as_str());
            let Some(parts) = parser.captures(rule).map_err(|error| error.to_string())? else { continue };
            let end = parts.get(0).map_or(0, |whole| whole.end());
            if end != rule.len() {
                return Err(format!("Invalid rule: `{rule}`, unmatched substring: `{}`", &rule[end..]));
            }
            let part = |at: usize| parts.get(at).map(|part| part.as_str());
            if part(1).is_some() {
                rules.push(Rule::Default);
            } else if let (Some(pattern), Some(replacement)) = (part(2), part(3)) {
                let case = Case::of_flag(part(4));
                let invalid = |error: String| format!("Invalid rule: `{rule}`, {error}");
                let whole = regex(&format!(r"\A(?:{pattern})\z")).map_err(invalid)?;
                let pattern = regex(pattern).map_err(invalid)?;
                let with = replacement_parts(replacement, &pattern, MissingGroup::IsText).map_err(invalid)?;
                rules.push(Rule::Replace(Box::new(Replacement { whole, pattern, with, case })));
            }
        }
        Ok(PrincipalMapping { rules })
    }

    /// Returns the username, or `None` if no rule matches, in which case authentication must fail.
    pub fn apply(&self, distinguished: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| rule.apply(distinguished))
    }
}

impl Rule {
    fn apply(&self, name: &str) -> Option<String> {
        let Rule::Replace(rule) = self else { return Some(name.to_owned()) };
        let Replacement { whole, pattern, with, case } = &**rule;
        if !whole.is_match(name).unwrap_or(false) {
            return None;
        }
        Some(case.apply(replace(pattern, with, name, usize::MAX).ok()?))
    }
}

/// Replaces the first `max_matches` matches of a pattern.
fn replace(pattern: &Regex, with: &[Part], name: &str, max_matches: usize) -> Result<String, String> {
    let mut out = String::new();
    let mut copied = 0;
    for found in matches(pattern, name)?.into_iter().take(max_matches) {
        let Some(all) = found.get(0) else { continue };
        out.push_str(&name[copied..all.start()]);
        copied = all.end();
        for part in with {
            out.push_str(match part {
                Part::Text(text) => text,
                Part::Group(group) => found.get(*group).map_or("", |group| group.as_str()),
                Part::Named(group) => found.name(group).map_or("", |group| group.as_str()),
            });
        }
    }
    out.push_str(&name[copied..]);
    Ok(out)
}

/// Returns all matches as Java finds them, including an empty match directly after another match.
fn matches<'t>(pattern: &Regex, text: &'t str) -> Result<Vec<Captures<'t, str>>, String> {
    let mut found = Vec::new();
    let mut from = 0;
    while from <= text.len() {
        let next = pattern.captures_from_pos(text, from).map_err(|error| error.to_string())?;
        let Some((next, all)) = next.and_then(|next| next.get(0).map(|all| all.range()).map(|all| (next, all))) else {
            break;
        };
        let step = text[all.end..].chars().next().map_or(1, char::len_utf8);
        from = if all.is_empty() { all.end + step } else { all.end };
        found.push(next);
    }
    Ok(found)
}

/// Parses a replacement as `Matcher.appendReplacement` does.
fn replacement_parts(text: &str, pattern: &Regex, missing_group: MissingGroup) -> Result<Vec<Part>, String> {
    let groups = pattern.captures_len() - 1;
    let mut parts = Vec::new();
    let mut plain = String::new();
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        let part = match c {
            '\\' => {
                plain.push(rest.next().ok_or("character to be escaped is missing")?);
                continue;
            }
            '$' if rest.next_if_eq(&'{').is_some() => {
                let name: String = rest.by_ref().take_while(|c| *c != '}').collect();
                if !pattern.capture_names().flatten().any(|known| known == name) {
                    return Err(format!("No group with name {{{name}}}"));
                }
                Part::Named(name)
            }
            '$' => {
                let Some(first) = rest.next_if(char::is_ascii_digit).and_then(|c| c.to_digit(10)) else {
                    return Err("Illegal group reference".to_owned());
                };
                let mut group = first as usize;
                if group > groups {
                    if groups == 0 || missing_group == MissingGroup::IsError {
                        return Err(format!("No group {group}"));
                    }
                    plain.push_str(&format!("${group}"));
                    continue;
                }
                while let Some(digit) = rest.peek().and_then(|c| c.to_digit(10)) {
                    let longer = group * 10 + digit as usize;
                    if longer > groups {
                        break;
                    }
                    group = longer;
                    rest.next();
                }
                Part::Group(group)
            }
            c => {
                plain.push(c);
                continue;
            }
        };
        if !plain.is_empty() {
            parts.push(Part::Text(std::mem::take(&mut plain)));
        }
        parts.push(part);
    }
    if !plain.is_empty() {
        parts.push(Part::Text(plain));
    }
    Ok(parts)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapped(rules: &str, name: &str) -> Option<String> {
        PrincipalMapping::parse(rules).unwrap_or_else(|error| panic!("{rules}: {error}")).apply(name)
    }

    /// The expected values come from `SslPrincipalMapper` in Kafka 4.4.
    #[test]
    fn names_are_mapped_as_kafka_maps_them() {
        const THREE: &str = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/ , \
                             RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
                             RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L, DEFAULT";
        for (rules, name, user) in [
            ("DEFAULT", "CN=kafka,O=Test", "CN=kafka,O=Test"),
            ("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "CN=duke,OU=ServiceUsers,O=Org", "duke"),
            (THREE, "CN=Duke,OU=ServiceUsers,O=Org", "Duke"),
            (THREE, "CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            (THREE, "O=x,CN=Duke,C=US", "duke"),
            (THREE, "OU=JavaSoft", "OU=JavaSoft"),
            ("RULE:^CN=(.*?),.*$/$1/U", "CN=a b,O=x", "A B"),
            ("RULE:(.*)/x$1/", "CN=a", "xCN=ax"),
            ("RULE:.*/x/", "CN=a", "xx"),
            (r"RULE:^CN=(.*),O=(.*)$/$1\/$2/L", "CN=A,O=B", "a/b"),
            (r"RULE:^CN=(.*?)\/(.*)$/$2-$1/", "CN=a/b", "b-a"),
            (r"RULE:^CN=(\w+).*$/$12$2$0/", "CN=abc", "abc2$2CN=abc"),
            ("RULE:^CN=(?<who>[^,]+).*$/${who}!/", "CN=abc,O=d", "abc!"),
            (",DEFAULT", "CN=a", "CN=a"),
            (" DEFAULT ,", "CN=a", "CN=a"),
            ("RULE:^CN=(.*?),O=x,y$/$1/, DEFAULT", "CN=a,O=x,y", "a"),
            ("RULE:a|CN=(b)?.*/[$1]/", "CN=a", "[]"),
            (r"RULE:^(.*)$/\$1\\q/", "CN=a", r"$1\q"),
        ] {
            assert_eq!(mapped(rules, name).as_deref(), Some(user), "{rules} of {name}");
        }
        assert_eq!(mapped("RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/", "CN=other,O=x"), None);
        assert_eq!(mapped("", "CN=a"), None);
    }

    #[test]
    fn rejects_invalid_rules_with_kafkas_messages() {
        for (rules, expected) in [
            ("DEFAULTX", "Invalid rule: `DEFAULTX`, unmatched substring: `X`"),
            ("DEFAULT,abc", "Invalid rule: `abc`, unmatched substring: `abc`"),
            ("default", "Invalid rule: `default`, unmatched substring: `default`"),
            ("RULE:a/b", "Invalid rule: `RULE:a/b`, unmatched substring: `RULE:a/b`"),
            ("RULE:a/b/Lx", "Invalid rule: `RULE:a/b/Lx`, unmatched substring: `x`"),
            ("RULE:^CN=a.*$/$1/", "Invalid rule: `RULE:^CN=a.*$/$1/`, No group 1"),
            ("RULE:^CN=a.*$/a$/", "Invalid rule: `RULE:^CN=a.*$/a$/`, Illegal group reference"),
        ] {
            assert_eq!(PrincipalMapping::parse(rules).unwrap_err(), expected);
        }
        assert!(PrincipalMapping::parse("RULE:(/b/L").unwrap_err().starts_with("Invalid rule: `RULE:(/b/L`, "));
    }
}
