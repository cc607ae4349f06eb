//! The forms of an option's value in the table of guesses, and the translation of those that logbus writes differently.

use crate::display;

/// Returns our spelling of a value, if it has the form that a row requires, as `5` has for `--tail N`.
pub(super) fn translate(form: &str, value: &str) -> Option<String> {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());

    let fits = match form {
        "KCAT-FORMAT" => return template_of(value),
        "REGEX" => return pattern_of(value),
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
    fn a_regular_expression_is_translated_only_if_a_pattern_matches_the_same_names() {
        assert_eq!(pattern_of(r"^old\.v.-.*$").unwrap(), "old.v?-*");
        for regex in ["old-[ab]", "old*", "a|b", r"a\d"] {
            assert_eq!(pattern_of(regex), None, "{regex}");
        }
    }
}
