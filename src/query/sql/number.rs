//! Numbers that keep their digits. One that neither of SQLite's number types can hold is a [`Value::Exact`].

use std::cmp::Ordering;

use logbus_records::Decimal;

use crate::Value;

/// A double holds every number of this many digits.
const DOUBLE_DIGITS: usize = 15;
/// A double holds every integer up to this one.
const MAX_DOUBLE_INTEGER: u64 = 1 << 53;

/// Parses a number. Equal numbers give values that SQLite takes for equal.
pub(crate) fn parse(text: &str) -> Option<Value<'static>> {
    let text = text.trim_ascii();
    if let Ok(integer) = text.parse() {
        return Some(Value::Integer(integer));
    }
    // Rust would also parse "inf" and "NaN".
    let real: f64 = text.parse().ok().filter(|_| text.ends_with(|c: char| c.is_ascii_digit() || c == '.'))?;
    let is_small = real.abs() < MAX_DOUBLE_INTEGER as f64;
    if !real.is_normal() || is_small && (text.len() <= DOUBLE_DIGITS || is_shortest(real, text)) {
        return Some(Value::Real(real));
    }
    let decimal = Decimal::parse(text)?;
    let is_integer = !text.contains(['.', 'e', 'E']);
    let is_real = !is_integer && shortest(real) == decimal;
    let digits = plain(&decimal);
    Some(match digits.parse() {
        Ok(integer) if !is_real || real as i64 != integer => Value::Integer(integer),
        // 1e30 is a double, whereas the same number with a fraction of zeros is a decimal.
        _ if is_real && (real.abs() < i64::MAX as f64 || text.contains(['e', 'E'])) => Value::Real(real),
        _ => Value::Exact(digits.into()),
    })
}

/// Returns an integer for a column of type REAL, in which SQLite would round a large one.
pub(crate) fn in_real_column(integer: i64) -> Value<'static> {
    if integer.unsigned_abs() <= MAX_DOUBLE_INTEGER {
        Value::Real(integer as f64)
    } else {
        Value::Exact(integer.to_string().into())
    }
}

/// Returns the digits, if a blob holds a [`Value::Exact`]. Other blobs are not valid UTF-8.
pub(crate) fn exact_digits(blob: &[u8]) -> Option<&str> {
    let unsigned = blob.strip_prefix(b"-").unwrap_or(blob);
    let mut parts = unsigned.splitn(2, |byte| *byte == b'.');
    let is_number = unsigned.len() > DOUBLE_DIGITS
        && !matches!(unsigned, [b'0', b'0'..=b'9', ..])
        && parts.all(|part| !part.is_empty() && part.iter().all(u8::is_ascii_digit));
    is_number.then(|| str::from_utf8(blob).ok())?
}

/// Returns the text of a number. A whole number has no fraction.
pub(crate) fn text(value: &Value<'_>) -> Option<String> {
    match value {
        Value::Integer(integer) => Some(integer.to_string()),
        Value::Real(real) => Some(real.to_string()),
        Value::Exact(digits) => Some(digits.to_string()),
        _ => None,
    }
}

/// Appends bytes that sort like the number: its nearest double, and its digits if they differ from that double's.
pub(crate) fn write_sort_key(value: &Value<'_>, out: &mut Vec<u8>) {
    let (real, digits) = match value {
        Value::Real(real) => (*real, None),
        Value::Integer(integer) if integer.unsigned_abs() <= MAX_DOUBLE_INTEGER => (*integer as f64, None),
        other => {
            let text = text(other).unwrap_or_default();
            (text.parse().unwrap_or_default(), Decimal::parse(&text))
        }
    };
    // Adding zero turns -0 into 0.
    let bits = (real + 0.0).to_bits();
    out.extend((if real < 0.0 { !bits } else { bits | 1 << 63 }).to_be_bytes());
    let Some(digits) = digits.as_ref().map(digits_key) else { return out.push(1) };
    match digits.cmp(&digits_key(&shortest(real))) {
        Ordering::Equal => out.push(1),
        side => {
            out.push(if side.is_lt() { 0 } else { 2 });
            out.extend(digits);
        }
    }
}

/// Returns bytes that sort like the numbers of one sign.
fn digits_key(decimal: &Decimal) -> Vec<u8> {
    let key = (decimal.exponent ^ i64::MIN).to_be_bytes().into_iter().chain(decimal.digits.bytes()).chain([0]);
    key.map(|byte| if decimal.is_negative { !byte } else { byte }).collect()
}

/// Returns the shortest number that reads back as this double.
fn shortest(real: f64) -> Decimal {
    Decimal::parse(&format!("{real:e}")).unwrap_or_default()
}

/// Returns whether the text is what most programs print for this double. It does not allocate.
fn is_shortest(real: f64, text: &str) -> bool {
    let mut buffer = [0; 32];
    serde_json::to_writer(&mut buffer[..], &real).is_ok()
        && buffer.split(|byte| *byte == 0).next() == Some(text.as_bytes())
}

/// Formats a number in the range of doubles without an exponent.
fn plain(Decimal { is_negative, digits, exponent }: &Decimal) -> String {
    let sign = if *is_negative { "-" } else { "" };
    match usize::try_from(*exponent) {
        Ok(whole) if whole >= digits.len() => format!("{sign}{digits:0<whole$}"),
        Ok(whole @ 1..) => format!("{sign}{}.{}", &digits[..whole], &digits[whole..]),
        _ => format!("{sign}0.{}{digits}", "0".repeat(exponent.unsigned_abs() as usize)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_number_is_exact_only_if_sqlite_would_change_it() {
        for (text, expected) in [
            (" +7 ", Value::Integer(7)),
            ("9.500000000000000000", Value::Real(9.5)),
            ("0.30000000000000004", Value::Real(0.1 + 0.2)),
            ("1e300", Value::Real(1e300)),
            ("1234567890123456789.00", Value::Integer(1_234_567_890_123_456_789)),
            ("10000000000000000000", Value::Exact("10000000000000000000".into())),
            ("10000000000000000000.00", Value::Exact("10000000000000000000".into())),
            ("-12345678901234567.890", Value::Exact("-12345678901234567.89".into())),
            ("1.2345678901234567890e-2", Value::Exact("0.01234567890123456789".into())),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        for text in ["", "inf", "NaN", "3x", "0x10", "1,5", "."] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    proptest! {
        #[test]
        fn sort_keys_have_the_order_of_the_numbers(
            base in prop_oneof![any::<i64>().prop_map(i128::from), -1000..1000_i128, any::<i128>().prop_map(|n| n / 2)],
            step in -2000..2000_i128,
            scale in 0..25_u8,
        ) {
            let key = |unscaled: i128| {
                let value = parse(&plain(&Decimal::parse(&format!("{unscaled}e-{scale}")).unwrap())).unwrap_or(Value::Integer(0));
                if let Value::Exact(digits) = &value {
                    assert_eq!(exact_digits(digits.as_bytes()), Some(&**digits));
                }
                let mut key = Vec::new();
                write_sort_key(&value, &mut key);
                key
            };
            prop_assert_eq!(key(base + step).cmp(&key(base)), step.cmp(&0));
        }
    }
}
