//! Equality and arithmetic of JSON values, in which `1` and `1.0` are the same number.

use std::cmp::Ordering;

use serde_json::{Number, Value};

/// Returns JSON text that is the same for two values exactly if JSON Schema considers them equal.
pub(crate) fn identity(value: &Value) -> String {
    let mut out = String::new();
    write_identity(value, &mut out);
    out
}

fn write_identity(value: &Value, out: &mut String) {
    match value {
        Value::Number(number) => out.push_str(&integer(number).map_or_else(|| number.to_string(), |n| n.to_string())),
        Value::Array(items) => {
            out.push('[');
            for (index, item) in items.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write_identity(item, out);
            }
            out.push(']');
        }
        Value::Object(object) => {
            let mut entries: Vec<_> = object.iter().collect();
            entries.sort_unstable_by_key(|(key, _)| *key);
            out.push('{');
            for (index, (key, value)) in entries.into_iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                out.push_str(&Value::from(key.as_str()).to_string());
                out.push(':');
                write_identity(value, out);
            }
            out.push('}');
        }
        Value::Null | Value::Bool(_) | Value::String(_) => out.push_str(&value.to_string()),
    }
}

fn float(number: &Number) -> f64 {
    number.as_f64().unwrap_or_default()
}

/// Returns the number as an integer, if it is one and is small enough for exact arithmetic.
fn integer(number: &Number) -> Option<i128> {
    number.as_i128().or_else(|| (is_integer(number) && float(number).abs() < 1e20).then(|| float(number) as i128))
}

/// Returns whether the number has no fractional part.
pub(crate) fn is_integer(number: &Number) -> bool {
    float(number).fract() == 0.0
}

/// Compares two numbers, without rounding 64-bit integers.
pub(crate) fn compare(a: &Number, b: &Number) -> Ordering {
    match (integer(a), integer(b)) {
        (Some(a), Some(b)) => a.cmp(&b),
        _ => float(a).total_cmp(&float(b)),
    }
}

/// Returns whether `number` is a multiple of `factor` in decimal arithmetic, where 19.99 is a multiple of 0.01.
pub(crate) fn is_multiple(number: &Number, factor: &Number) -> bool {
    let ((digits, exponent), (factor, factor_exponent)) = (decimal(number), decimal(factor));
    if digits == 0 || factor == 0 || exponent < factor_exponent {
        return digits == 0;
    }
    // The factor fits in 64 bits, so more than 64 powers of ten cannot change the result.
    (factor_exponent..exponent).take(64).fold(digits % factor, |remainder, _| remainder * 10 % factor) == 0
}

/// Returns the digits of the absolute value without trailing zeros, and their power of ten.
fn decimal(number: &Number) -> (u128, i32) {
    let text = number.as_i128().map_or_else(|| format!("{:e}", float(number)), |integer| format!("{integer:e}"));
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let digits = mantissa.chars().filter_map(|c| c.to_digit(10));
    let (digits, count) = digits.fold((0, 0), |(digits, count), digit| (digits * 10 + u128::from(digit), count + 1));
    (digits, exponent.parse::<i32>().unwrap_or_default() + 1 - count)
}
