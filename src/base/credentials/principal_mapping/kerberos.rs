//! `sasl.kerberos.principal.to.local.rules`, which map a Kerberos principal to a username (`KerberosShortNamer.java`).

use fancy_regex::Regex;

use super::{Case, MissingGroup, Part, replace, replacement_parts};

/// `RULE:[COMPONENTS:FORMAT](FILTER)s/PATTERN/REPLACEMENT/g/L`, where everything after the brackets is optional.
const RULE: &str = r"\ARULE:\[(\d+):([^\]]*)\](?:\(([^)]*)\))?(?:s/([^/]*)/([^/]*)/(g)?)?/?([LU])?\z";

/// An ordered list of rules. The first rule that matches is used.
#[derive(Clone, Debug)]
pub struct KerberosMapping {
    rules: Vec<Rule>,
}

#[derive(Clone, Debug)]
enum Rule {
    /// Maps a principal of the default realm to its first component.
    Default,
    Format(Box<FormatRule>),
}

#[derive(Clone, Debug)]
struct FormatRule {
    components: usize,
    /// Group 0 is the realm, and the following groups are the components.
    format: Vec<Part>,
    /// Must match the whole formatted name.
    filter: Option<Regex>,
    substitution: Option<Substitution>,
    case: Case,
}

#[derive(Clone, Debug)]
struct Substitution {
    pattern: Regex,
    with: Vec<Part>,
    max_matches: usize,
}

impl KerberosMapping {
    /// Parses the config value. As in Kafka, every comma ends a rule.
    ///
    /// # Errors
    /// A description of the invalid rule. Kafka detects some of these only when a client connects.
    pub fn parse(text: &str) -> Result<KerberosMapping, String> {
        let grammar = regex(RULE)?;
        let parse = |rule: &str| match rule {
            "DEFAULT" => Ok(Rule::Default),
            _ => FormatRule::parse(&grammar, rule)
                .map(|rule| Rule::Format(Box::new(rule)))
                .map_err(|why| format!("invalid rule `{rule}`: {why}")),
        };
        Ok(KerberosMapping { rules: text.split(',').map(str::trim).map(parse).collect::<Result<_, _>>()? })
    }

    /// Returns the username of `primary[/instance]@REALM`.
    ///
    /// # Errors
    /// The reason why the principal has none, in which case authentication must fail.
    pub fn apply(&self, principal: &str, default_realm: Option<&str>) -> Result<String, String> {
        let fields = split(principal).ok_or("it does not have the form NAME[/HOST]@REALM")?;
        for rule in &self.rules {
            let mapped = match rule {
                Rule::Default => (Some(fields[0]) == default_realm).then(|| fields[1].to_owned()),
                Rule::Format(rule) => rule.apply(&fields)?,
            };
            match mapped {
                Some(user) if user.is_empty() || user.contains(['/', '@']) => {
                    return Err(format!("the first matching rule gives `{user}`, which is empty or contains / or @"));
                }
                Some(user) => return Ok(user),
                None => {}
            }
        }
        Err(format!("no rule matches, and the default realm is {}", default_realm.unwrap_or("not set")))
    }
}

/// Returns the realm, followed by one or two components. A name with escapes is rejected, because it could imitate another.
fn split(principal: &str) -> Option<Vec<&str>> {
    let (name, realm) = principal.split_once('@').filter(|_| !principal.contains('\\'))?;
    let fields: Vec<&str> = std::iter::once(realm).chain(name.split('/')).collect();
    (fields.len() <= 3 && !realm.contains(['/', '@'])).then_some(fields)
}

impl FormatRule {
    fn parse(grammar: &Regex, rule: &str) -> Result<FormatRule, String> {
        let expected = "expected DEFAULT or RULE:[COMPONENTS:FORMAT](FILTER)s/PATTERN/REPLACEMENT/";
        let parts = grammar.captures(rule).map_err(|error| error.to_string())?.ok_or(expected)?;
        let part = |at: usize| parts.get(at).map(|part| part.as_str());
        let components = part(1).and_then(|digits| digits.parse().ok()).ok_or(expected)?;
        let substitution = part(4).zip(part(5)).map(|(pattern, with)| {
            let pattern = regex(pattern)?;
            let with = replacement_parts(with, &pattern, MissingGroup::IsError)?;
            Ok::<_, String>(Substitution { pattern, with, max_matches: part(6).map_or(1, |_| usize::MAX) })
        });
        Ok(FormatRule {
            components,
            format: format_parts(part(2).unwrap_or_default(), components)?,
            filter: part(3).map(|filter| regex(&format!(r"\A(?:{filter})\z"))).transpose()?,
            substitution: substitution.transpose()?,
            case: Case::of_flag(part(7)),
        })
    }

    /// Returns the mapped name if the rule matches. A pattern that cannot be evaluated must not pass the name to later rules.
    fn apply(&self, fields: &[&str]) -> Result<Option<String>, String> {
        if fields.len() - 1 != self.components {
            return Ok(None);
        }
        let mut name = String::new();
        for part in &self.format {
            name.push_str(match part {
                Part::Text(text) | Part::Named(text) => text,
                Part::Group(index) => fields[*index],
            });
        }
        if let Some(filter) = &self.filter
            && !filter.is_match(name.as_str()).map_err(|error| error.to_string())?
        {
            return Ok(None);
        }
        if let Some(Substitution { pattern, with, max_matches }) = &self.substitution {
            name = replace(pattern, with, &name, *max_matches)?;
        }
        Ok(Some(self.case.apply(name)))
    }
}

fn format_parts(format: &str, components: usize) -> Result<Vec<Part>, String> {
    let mut pieces = format.split('$');
    let mut parts = vec![Part::Text(pieces.next().unwrap_or_default().to_owned())];
    for piece in pieces {
        let text = piece.trim_start_matches(|c: char| c.is_ascii_digit());
        let index = piece[..piece.len() - text.len()].parse().ok().filter(|index| *index <= components);
        let index = index.ok_or_else(|| format!("the format can only refer to $0 to ${components}"))?;
        parts.extend([Part::Group(index), Part::Text(text.to_owned())]);
    }
    Ok(parts)
}

fn regex(pattern: &str) -> Result<Regex, String> {
    Regex::new(pattern).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mapped(rules: &str, principal: &str) -> Option<String> {
        KerberosMapping::parse(rules).unwrap().apply(principal, Some("HOME.TEST")).ok()
    }

    /// The expected values come from `KerberosShortNamer` in Kafka 4.4.
    #[test]
    fn principals_are_mapped_as_kafka_maps_them() {
        const PARTNER: &str = r"RULE:[1:$1@$0](.*@PARTNER\.TEST)s/@.*//L , DEFAULT";
        for (rules, principal, user) in [
            ("DEFAULT", "ann@HOME.TEST", Some("ann")),
            ("DEFAULT", "kafka/k1.home.test@HOME.TEST", Some("kafka")),
            ("DEFAULT", "ann@PARTNER.TEST", None),
            ("DEFAULT", "a/b/c@HOME.TEST", None),
            (PARTNER, "Bob@PARTNER.TEST", Some("bob")),
            (PARTNER, "Bob@HOME.TEST", Some("Bob")),
            (PARTNER, "bob@PARTNER.TEST.ORG", None),
            (PARTNER, "bob/k1@PARTNER.TEST", None),
            ("RULE:[2:$2-$1]", "app/k1@X", Some("k1-app")),
            ("RULE:[2:$1](app.*)s/app-(.*)/$1_svc//U", "app-pay/k1@X", Some("PAY_SVC")),
            ("RULE:[1:$1]s/a/o/", "banana@X", Some("bonana")),
            ("RULE:[1:$1]s/a/o/g", "banana@X", Some("bonono")),
            ("RULE:[1:$1]s/a/o/g/U", "banana@X", Some("BONONO")),
            ("RULE:[1:$1]s/.*/x/g", "ann@X", Some("xx")),
            ("RULE:[1:$1]s/z/o/", "ann@X", Some("ann")),
            ("RULE:[1:$1](an)", "ann@X", None),
            ("RULE:[1:$1]/L", "Ann@X", Some("ann")),
            ("RULE:[1:$1@$0],DEFAULT", "ann@HOME.TEST", None),
        ] {
            assert_eq!(mapped(rules, principal).as_deref(), user, "{rules} of {principal}");
        }
    }

    #[test]
    fn an_escaped_or_empty_name_maps_to_no_user() {
        for principal in [r"admin\@x@HOME.TEST", r"admin\/x@HOME.TEST", "@HOME.TEST", "admin", ""] {
            assert_eq!(mapped("DEFAULT", principal), None, "{principal}");
        }
    }

    #[test]
    fn an_invalid_rule_is_rejected_before_a_client_connects() {
        for (rules, expected) in [
            ("", "invalid rule ``: expected DEFAULT or RULE:"),
            ("DEFAULT,default", "invalid rule `default`: expected"),
            ("RULE:^CN=(.*)$/$1/", "expected DEFAULT or RULE:"),
            ("RULE:[1:$2]", "can only refer to $0 to $1"),
            ("RULE:[1:$]", "can only refer to $0 to $1"),
            ("RULE:[1:$1]s/(a)/$2/", "No group 2"),
            ("RULE:[1:$1]([)", "invalid rule `RULE:[1:$1]([)`: "),
        ] {
            let error = KerberosMapping::parse(rules).unwrap_err();
            assert!(error.contains(expected), "{rules}: {error}");
        }
    }
}
