//! Proposes numbers and strings that may meet the rules of a JSON schema. The caller validates them.

use fancy_regex::Expr;
use serde_json::{Number, Value};

use super::length;
use crate::example::{self, Bounds};
use crate::json::graph::Rule;

/// The characters to try for a class such as `[A-Z]`.
const CHARACTERS: &str = "aA1bcdefghijklmnopqrstuvwxyzBCDEFGHIJKLMNOPQRSTUVWXYZ023456789-_ .,:;/+=@#$%&*!?()";
/// Maximum size of a compiled character class.
const MAX_CLASS_BYTES: usize = 256 << 10;
/// The steps that compiling a character class counts as.
const CLASS_STEPS: usize = 10;
/// Up to this size, a double represents every integer.
const MAX_EXACT: f64 = 9e15;

/// Returns a string in a well-known `format`. Validation ignores formats, but consumers may not.
pub(crate) fn format_example(format: &str) -> Option<&'static str> {
    Some(match format {
        "date-time" => example::TIMESTAMP,
        "date" => example::DATE,
        "time" => "12:00:00Z",
        "duration" => "PT1H",
        "uuid" => example::UUID,
        "email" | "idn-email" => "user@example.com",
        "hostname" | "idn-hostname" => "example.com",
        "uri" | "iri" | "uri-reference" | "iri-reference" => "https://example.com/",
        "ipv4" => "192.0.2.1",
        "ipv6" => "2001:db8::1",
        _ => return None,
    })
}

/// Returns a small number, and then numbers at and between the limits.
pub(crate) fn numbers(rules: &[&Rule], variant: usize) -> Vec<Value> {
    let offset = variant as f64;
    let mut proposals = vec![1.0 + offset];
    for rule in rules {
        let Rule::Number(number) = rule else { continue };
        let min = number.inclusive.min.as_ref().or(number.exclusive.min.as_ref()).and_then(Number::as_f64);
        let max = number.inclusive.max.as_ref().or(number.exclusive.max.as_ref()).and_then(Number::as_f64);
        let unit = number.multiple_of.as_ref().and_then(Number::as_f64).unwrap_or(1.0);

        // The second multiple is for a limit that is exclusive.
        for distance in [offset, offset + 1.0] {
            proposals.extend(min.map(|min| ((min / unit).ceil() + distance) * unit));
            proposals.extend(max.map(|max| ((max / unit).floor() - distance) * unit));
        }
        proposals.push((1.0 + offset) * unit);
        proposals.extend(min.zip(max).map(|(min, max)| min.midpoint(max)));
    }

    let to_json = |number: f64| {
        if number.fract() == 0.0 && number.abs() < MAX_EXACT { Value::from(number as i64) } else { number.into() }
    };
    proposals.into_iter().filter(|number| number.is_finite()).map(to_json).collect()
}

/// Returns the example of the format, a text of a permitted length, and then matches of the patterns.
pub(crate) fn strings(rules: &[&Rule], format: Option<&str>, variant: usize, bounds: &mut Bounds) -> Vec<Value> {
    let mut min = 0;
    let mut max = example::MAX_LENGTH;
    let mut patterns = Vec::new();
    for rule in rules {
        let Rule::String(string) = rule else { continue };
        min = min.max(length(string.length.min.as_ref()).unwrap_or(min));
        max = max.min(length(string.length.max.as_ref()).unwrap_or(max));
        patterns.extend(&string.pattern);
    }

    let text = if variant == 0 { example::TEXT.to_owned() } else { format!("{variant}{}", example::TEXT) };
    let mut proposals: Vec<String> = format.filter(|_| variant == 0).map(str::to_owned).into_iter().collect();
    proposals.push(text.chars().cycle().take(text.len().max(min).min(max)).collect());

    for pattern in patterns {
        let Some(tree) = bounds.add_text(&pattern.source).and_then(|()| Expr::parse_tree(&pattern.source).ok()) else {
            continue;
        };
        let mut matched = String::new();
        if write_match(&tree.expr, min + variant, &mut matched, bounds).is_some() {
            proposals.push(matched);
        }
    }
    proposals.iter().filter_map(|text| bounds.string(text)).collect()
}

/// Appends a short match. A repetition continues beyond its minimum until the text has `min_length` bytes.
fn write_match(expr: &Expr, min_length: usize, out: &mut String, bounds: &mut Bounds) -> Option<()> {
    bounds.step()?;
    match expr {
        Expr::Literal { val, .. } => out.push_str(val),
        Expr::Any { .. } => out.push('a'),
        Expr::Concat(parts) => parts.iter().try_for_each(|part| write_match(part, min_length, out, bounds))?,
        Expr::Alt(alternatives) => write_match(alternatives.first()?, min_length, out, bounds)?,
        Expr::Group(inner) => write_match(inner, min_length, out, bounds)?,
        Expr::Repeat { child, lo, hi, .. } => {
            let mut once = String::new();
            write_match(child, 0, &mut once, bounds)?;
            let to_fill = min_length.saturating_sub(out.len()).div_ceil(once.len().max(1));
            out.push_str(&once.repeat(to_fill.min(*hi).max(*lo).min(example::MAX_LENGTH)));
        }
        Expr::Delegate { inner, .. } => {
            (0..CLASS_STEPS).try_for_each(|_| bounds.step())?;
            let class = regex::RegexBuilder::new(inner).size_limit(MAX_CLASS_BYTES).build().ok()?;
            out.push_str(class.find(CHARACTERS)?.as_str());
        }
        // Anchors and look-around match no text.
        _ => {}
    }
    (out.len() <= example::MAX_LENGTH).then_some(())
}
