//! Splits a JSON object whose names have no escapes. Most records are such objects, and most of a scan's time goes
//! into passing over their values.

use serde::de::IgnoredAny;

/// Calls `visit` with the name and the JSON text of each member. Returns `None` if the text needs a full parser, which
/// includes all invalid JSON. Some members may have been visited by then.
pub(crate) fn members<'a>(object: &'a str, mut visit: impl FnMut(&str, &'a str)) -> Option<()> {
    let bytes = object.as_bytes();
    let mut at = after(bytes, 0, b'{')?;
    loop {
        let name = after_space(bytes, at);
        let name_end = string_end(bytes, name)?;
        let value = after_space(bytes, after(bytes, name_end, b':')?);
        let value_end =
            string_end(bytes, value).or_else(|| number_end(bytes, value)).or_else(|| any_end(object, value))?;
        visit(object.get(name + 1..name_end - 1)?, object.get(value..value_end)?);
        match after(bytes, value_end, b',') {
            Some(next) => at = next,
            None => return (after_space(bytes, after(bytes, value_end, b'}')?) == bytes.len()).then_some(()),
        }
    }
}

fn after_space(bytes: &[u8], mut at: usize) -> usize {
    while matches!(bytes.get(at), Some(b' ' | b'\n' | b'\r' | b'\t')) {
        at += 1;
    }
    at
}

/// Returns the position after the next token, if it is this character.
fn after(bytes: &[u8], at: usize, token: u8) -> Option<usize> {
    let at = after_space(bytes, at);
    (bytes.get(at) == Some(&token)).then_some(at + 1)
}

/// Returns the end of a string without escapes.
fn string_end(bytes: &[u8], at: usize) -> Option<usize> {
    let content = bytes.get(at..)?.strip_prefix(b"\"")?;
    let length = content.iter().position(|byte| matches!(byte, b'"' | b'\\' | ..0x20))?;
    (content[length] == b'"').then_some(at + length + 2)
}

/// Returns the end of a number without a sign or an exponent.
fn number_end(bytes: &[u8], at: usize) -> Option<usize> {
    let digits_end =
        |at: usize| Some(at + bytes.get(at..)?.iter().position(|byte| !byte.is_ascii_digit()).filter(|n| *n > 0)?);
    let end = digits_end(at).filter(|end| bytes[at] != b'0' || *end == at + 1)?;
    let end = if bytes[end] == b'.' { digits_end(end + 1)? } else { end };
    (!matches!(bytes[end], b'e' | b'E')).then_some(end)
}

fn any_end(object: &str, at: usize) -> Option<usize> {
    let mut values = serde_json::Deserializer::from_str(object.get(at..)?).into_iter::<IgnoredAny>();
    values.next()?.ok().map(|_| at + values.byte_offset())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::value::RawValue;

    use super::*;

    #[test]
    fn it_agrees_with_the_full_parser_after_any_change_of_one_character() {
        let object = r#" { "a" : "é x", "b":10.25,"c":{"d":[1,"}"]},"e":null,"f":"\n","g":-1e5,"h":0} "#;
        let split = |text: &str| {
            let mut found = BTreeMap::new();
            members(text, |name, value| drop(found.insert(name.to_owned(), value.to_owned()))).map(|()| found)
        };
        assert_eq!(split(object).map(|found| found.len()), Some(7));
        for (at, old) in object.char_indices() {
            for new in ["", " ", "\n", "\"", "\\", ",", ":", "{", "}", "0", ".", "e", "-", "\u{c}"] {
                let text = format!("{}{new}{}", &object[..at], &object[at + old.len_utf8()..]);
                let Some(found) = split(&text) else { continue };
                let full: BTreeMap<String, &RawValue> = serde_json::from_str(&text).expect(&text);
                assert_eq!(
                    found,
                    full.into_iter().map(|(name, value)| (name, value.get().to_owned())).collect(),
                    "{text}"
                );
            }
        }
    }
}
