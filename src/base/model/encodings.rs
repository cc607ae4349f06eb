//! Text forms that other programs define.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// Formats a number like Java's `Double.toString`: `0.5`, `1024.0`, `2.0E7`, `Infinity`.
pub fn java_double(number: f64) -> String {
    if number == 0.0 || (1e-3..1e7).contains(&number.abs()) || !number.is_finite() {
        return format!("{number:?}").replace("inf", "Infinity");
    }
    let text = format!("{number:E}");
    match text.split_once('E') {
        Some((digits, exponent)) if !digits.contains('.') => format!("{digits}.0E{exponent}"),
        _ => text,
    }
}

/// Percent-encodes everything except letters, digits and `-._~` (RFC 3986).
pub fn percent_encoded(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn doubles_have_the_form_of_java() {
        let numbers = [0.0, 0.5, 1024.0, 2e7, 1.5e-4, f64::NEG_INFINITY, f64::NAN];
        assert_eq!(numbers.map(java_double), ["0.0", "0.5", "1024.0", "2.0E7", "1.5E-4", "-Infinity", "NaN"]);
    }

    #[test]
    fn only_unreserved_characters_stay_in_a_url() {
        assert_eq!(percent_encoded("a-b.c_d~ /ü"), "a-b.c_d~%20%2F%C3%BC");
    }
}
