//! The forms of an option's value in the table of guesses, and the translation of those that logbus writes differently.

use crate::display;

/// Returns our spelling of a value, if it has the form that a row requires, as `5` has for `--tail N`.
pub(super) fn translate(form: &str, value: &str) -> Option<String> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());

    let fits = match form {
        "KCAT-FORMAT" => return template_of(value),
        "REGEX" => return pattern_of(value),
        "COMPARISON" => return condition_of(value),
        "X" => true,
        "N" => is_number(value),
        "-N" => value.strip_prefix('-').is_some_and(is_number),
        "DURATION" => !is_number(value) && display::parse_duration(value).is_ok(),
        "HOST:PORT" => value.contains(':'),
        "NAME" => !value.contains(':'),
        // Kafka's tools also accept `a=1,b=2` and `a=[x,y]`, which logbus would take for one value.
        "KEY=VALUE" => value.matches('=').count() == 1 && !value.contains('['),
        literal => value == literal,
    };
    fits.then(|| value.to_owned())
}

/// Translates a format string of kcat or rpk, unless it has a field that logbus lacks.
fn template_of(format: &str) -> Option<String> {
    if format.contains(['{', '}']) {
        return None;
    }

    let (start, rest) = format.split_once('%')?;
    let mut template = start.to_owned();
    for part in rest.split('%') {
        let (letter, text) = part.split_at_checked(1)?;
        let field = match letter {
            "t" => "{topic}",
            "p" => "{partition}",
            "o" => "{offset}",
            "k" => "{key}",
            "s" | "v" => "{value}",
            "h" => "{headers}",
            "d" => "{timestamp}",
            _ => return None,
        };
        template.extend([field, text]);
    }
    Some(template)
}

/// Translates one comparison in the style of jq or SQL, such as `.amount > 990` or `select(.status == "PAID")`.
fn condition_of(filter: &str) -> Option<String> {
    let filter = filter.trim();
    let filter = filter.strip_prefix("select(").and_then(|rest| rest.strip_suffix(')')).unwrap_or(filter);
    let (path, rest) = filter.split_at(filter.find(['=', '!', '<', '>'])?);
    let operator = ["==", "!=", "<=", ">=", "=", "<", ">"].into_iter().find(|operator| rest.starts_with(operator))?;

    let path = path.trim().trim_start_matches('$').trim_start_matches('.');
    let value = rest[operator.len()..].trim();
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.strip_suffix(quote));

    let is_path = !path.is_empty() && path.chars().all(|c| c.is_alphanumeric() || "._-[]".contains(c));
    let is_one_value = match quoted {
        Some(text) => !text.contains(['"', '\'']),
        None => !value.is_empty() && !value.contains([' ', '=', '<', '>', '&', '|']),
    };
    (is_path && is_one_value).then(|| format!("{path}{}{}", operator.replace("==", "="), quoted.unwrap_or(value)))
}

/// Translates a regular expression that has only literal characters and dots.
fn pattern_of(regex: &str) -> Option<String> {
    let regex = regex.strip_prefix('^').unwrap_or(regex);
    let regex = regex.strip_suffix('$').unwrap_or(regex);

    let mut pattern = String::new();
    let mut chars = regex.chars().peekable();
    while let Some(c) = chars.next() {
        match c {
            '\\' => pattern.push(chars.next_if_eq(&'.')?),
            '.' if chars.next_if_eq(&'*').is_some() => pattern.push('*'),
            '.' => pattern.push('?'),
            _ if c.is_ascii_alphanumeric() || c == '-' || c == '_' => pattern.push(c),
            _ => return None,
        }
    }
    Some(pattern)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_string_is_translated_only_if_all_its_fields_are_known() {
        assert_eq!(template_of(r"at %p %o: %k=%s\n").unwrap(), r"at {partition} {offset}: {key}={value}\n");
        for format in ["json", "%S", "%s%", "%s {key}", "%é"] {
            assert_eq!(template_of(format), None, "{format}");
        }
    }

    #[test]
    fn only_a_single_comparison_becomes_a_condition() {
        assert_eq!(condition_of(".amount > 990").unwrap(), "amount>990");
        assert_eq!(condition_of(r#"select(.order.status == "NOT PAID")"#).unwrap(), "order.status=NOT PAID");
        for filter in ["error", "a b=c", ".a > 1 and .b < 2", r#".a == "x" or .b == "y""#] {
            assert_eq!(condition_of(filter), None, "{filter}");
        }
    }

    #[test]
    fn a_regular_expression_is_translated_only_if_a_pattern_matches_the_same_names() {
        assert_eq!(pattern_of(r"^old\.v.-.*$").unwrap(), "old.v?-*");
        for regex in ["old-[ab]", "old*", "a|b", r"a\d"] {
            assert_eq!(pattern_of(regex), None, "{regex}");
        }
    }
}
