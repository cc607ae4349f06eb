//! The console producer's line parser (`LineMessageReader`).

use std::ops::Range;

use logbus_java_regex::JavaRegex;
use logbus_kafka_common::cluster::{Failure, Settings, settings_of};
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::{Stop, key_values};

/// A header key and its optional value.
pub(crate) type LineHeader<'a> = (&'a [u8], Option<&'a [u8]>);

/// A parsed input line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ParsedLine<'a> {
    pub key: Option<&'a [u8]>,
    pub value: Option<&'a [u8]>,
    /// The headers, in order.
    pub headers: Vec<LineHeader<'a>>,
}

/// The fields to parse from a line, and their separators.
#[derive(Clone, Debug)]
pub(crate) struct LineReader {
    parse_key: bool,
    parse_headers: bool,
    ignore_error: bool,
    key_separator: Vec<u8>,
    headers_delimiter: Vec<u8>,
    headers_separator: Separator,
    headers_key_separator: Vec<u8>,
    null_marker: Option<Vec<u8>>,
}

impl LineReader {
    /// Creates the reader from `--reader-config` and the properties that were passed with `option`, and
    /// also returns those properties.
    ///
    /// # Errors
    /// Fails if the properties conflict.
    pub fn from_options(options: &Options, option: &str) -> Result<(LineReader, Settings), Stop> {
        let failed = |failure: Failure| Stop::Failure(failure.to_string());
        let mut settings = match options.value("reader-config").map_err(|e| Stop::Failure(e.to_string()))? {
            Some(file) => settings_of(file).map_err(failed)?,
            None => Settings::new(),
        };
        settings.extend(key_values(&options.values(option)));
        LineReader::new(&settings)
            .map(|reader| (reader, settings))
            .map_err(|message| failed(Failure::new("org.apache.kafka.common.KafkaException", message)))
    }

    fn new(settings: &Settings) -> Result<LineReader, String> {
        let flag = |key: &str| settings.get(key).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"));
        let text = |key: &str, default: &str| settings.get(key).map_or(default, String::as_str).as_bytes().to_vec();
        let reader = LineReader {
            parse_key: flag("parse.key"),
            parse_headers: flag("parse.headers"),
            ignore_error: flag("ignore.error"),
            key_separator: text("key.separator", "\t"),
            headers_delimiter: text("headers.delimiter", "\t"),
            headers_separator: Separator::new(settings.get("headers.separator").map_or(",", String::as_str)),
            headers_key_separator: text("headers.key.separator", ":"),
            null_marker: settings.get("null.marker").map(|text| text.as_bytes().to_vec()),
        };
        let headers_separator = text("headers.separator", ",");
        let named = [
            ("headers.delimiter", &reader.headers_delimiter),
            ("headers.separator", &headers_separator),
            ("headers.key.separator", &reader.headers_key_separator),
        ];
        for (at, (first, one)) in named.iter().enumerate() {
            if let Some((second, _)) = named[at + 1..].iter().find(|(_, other)| one == other) {
                return Err(format!("{first} and {second} may not be equal"));
            }
        }
        if let Some(marker) = &reader.null_marker {
            let clash = std::iter::once(("key.separator", &reader.key_separator))
                .chain([named[1], named[0], named[2]])
                .find(|(_, separator)| *separator == marker);
            if let Some((name, _)) = clash {
                return Err(format!("null.marker and {name} may not be equal"));
            }
        }
        Ok(reader)
    }

    /// Parses a line. `number` is its line number, starting at 1.
    ///
    /// # Errors
    /// Returns a message with the missing part and the line number.
    pub fn parse<'a>(&self, line: &'a [u8], number: u64) -> Result<ParsedLine<'a>, String> {
        let mut rest = line;
        let mut part = |enabled: bool, separator: &[u8], name: &str| -> Result<Option<&'a [u8]>, String> {
            if !enabled {
                return Ok(None);
            }
            match memchr::memmem::find(rest, separator) {
                Some(at) => {
                    let head = &rest[..at];
                    rest = &rest[at + separator.len()..];
                    Ok(Some(head))
                }
                None if self.ignore_error => Ok(None),
                None => Err(format!("No {name} found on line number {number}: '{}'", String::from_utf8_lossy(line))),
            }
        };
        let headers = part(self.parse_headers, &self.headers_delimiter, "headers delimiter")?;
        let key = part(self.parse_key, &self.key_separator, "key separator")?;
        Ok(ParsedLine {
            key: key.and_then(|key| self.unless_null(key)),
            value: self.unless_null(rest),
            headers: match headers.and_then(|headers| self.unless_null(headers)) {
                Some(headers) => self.headers(headers, number)?,
                None => Vec::new(),
            },
        })
    }

    fn unless_null<'a>(&self, text: &'a [u8]) -> Option<&'a [u8]> {
        (self.null_marker.as_deref() != Some(text)).then_some(text)
    }

    fn headers<'a>(&self, text: &'a [u8], number: u64) -> Result<Vec<LineHeader<'a>>, String> {
        let header = |pair: &'a [u8]| match memchr::memmem::find(pair, &self.headers_key_separator) {
            Some(at) => {
                let name = &pair[..at];
                let value = &pair[at + self.headers_key_separator.len()..];
                if self.null_marker.as_deref() == Some(name) {
                    return Err(format!(
                        "Header keys should not be equal to the null marker '{}' as they can't be null",
                        String::from_utf8_lossy(name)
                    ));
                }
                Ok((name, self.unless_null(value)))
            }
            None if self.ignore_error => Ok((pair, None)),
            None => Err(format!(
                "No header key separator found in pair '{}' on line number {number}",
                String::from_utf8_lossy(pair)
            )),
        };
        self.headers_separator.split(text).into_iter().map(header).collect()
    }
}

/// The header separator, which Java treats as a regular expression.
#[derive(Clone, Debug)]
enum Separator {
    Pattern(JavaRegex),
    Bytes(Vec<u8>),
}

impl Separator {
    /// Creates a separator. A single character is matched literally, because in Java a lone metacharacter is either
    /// invalid or useless as a separator. So is an invalid pattern, or a pattern such as `||` that matches the empty
    /// string.
    fn new(text: &str) -> Separator {
        let pattern = JavaRegex::new(text).ok().filter(|pattern| !pattern.is_match(""));
        match pattern {
            Some(pattern) if text.chars().count() > 1 && text.contains(|c: char| c.is_ascii_punctuation()) => {
                Separator::Pattern(pattern)
            }
            _ => Separator::Bytes(text.as_bytes().to_vec()),
        }
    }

    fn find(&self, text: &[u8], from: usize) -> Option<Range<usize>> {
        match self {
            Separator::Pattern(pattern) => pattern.find_at(text, from),
            Separator::Bytes(bytes) => {
                let at = from + memchr::memmem::find(text.get(from..)?, bytes)?;
                Some(at..at + bytes.len())
            }
        }
    }

    /// Splits `text` like `Pattern.split`, which drops trailing empty parts.
    fn split<'a>(&self, text: &'a [u8]) -> Vec<&'a [u8]> {
        let mut parts = Vec::new();
        let mut begin = 0;
        let mut from = 0;
        while let Some(found) = self.find(text, from).filter(|found| found.start < text.len()) {
            // A zero-width match splits the text, but produces no leading empty part.
            if found.end > 0 {
                parts.push(&text[begin..found.start]);
                begin = found.end;
            }
            from = if found.is_empty() { found.end + 1 } else { found.end };
        }
        parts.push(&text[begin..]);
        while parts.len() > 1 && parts.last().is_some_and(|part| part.is_empty()) {
            parts.pop();
        }
        parts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reader(pairs: &[(&str, &str)]) -> Result<LineReader, String> {
        let mut settings = Settings::new();
        pairs.iter().for_each(|(key, value)| drop(settings.insert((*key).to_owned(), (*value).to_owned())));
        LineReader::new(&settings)
    }

    #[test]
    fn plain_line_is_a_value_even_if_it_contains_a_separator() {
        let parsed = reader(&[]).unwrap().parse(b"a\tb", 1).map(|parsed| (parsed.key, parsed.value));
        assert_eq!(parsed, Ok((None, Some(b"a\tb".as_slice()))));
    }

    #[test]
    fn parses_headers_and_key_before_the_value() {
        let reader = reader(&[("parse.key", "TRUE"), ("parse.headers", "true"), ("null.marker", "NULL")]).unwrap();
        let parsed = reader.parse(b"h1:v1,h2:NULL\tk\tv\tw", 1).unwrap();
        assert_eq!((parsed.key, parsed.value), (Some(b"k".as_slice()), Some(b"v\tw".as_slice())));
        assert_eq!(parsed.headers, [(b"h1".as_slice(), Some(b"v1".as_slice())), (b"h2".as_slice(), None)]);
        let parsed = reader.parse(b"NULL\tNULL\tNULL", 1).unwrap();
        assert_eq!(parsed, ParsedLine::default());
    }

    #[test]
    fn missing_separator_error_includes_line_number() {
        let keyed = reader(&[("parse.key", "true"), ("key.separator", ":")]).unwrap();
        assert_eq!(keyed.parse(b"abc", 3).unwrap_err(), "No key separator found on line number 3: 'abc'");
        let headed = reader(&[("parse.headers", "true")]).unwrap();
        assert_eq!(headed.parse(b"x\tv", 2).unwrap_err(), "No header key separator found in pair 'x' on line number 2");
        let lenient = reader(&[("parse.key", "true"), ("ignore.error", "true")]).unwrap();
        assert_eq!(lenient.parse(b"abc", 1).unwrap().value, Some(b"abc".as_slice()));
    }

    #[test]
    fn splits_headers_by_pattern_like_java() {
        let parts = |pattern: &str, text: &'static str| -> Vec<&str> {
            Separator::new(pattern)
                .split(text.as_bytes())
                .into_iter()
                .map(|p| std::str::from_utf8(p).unwrap())
                .collect()
        };
        assert_eq!(parts(r"\|", "a:1|b:2||"), ["a:1", "b:2"]);
        assert_eq!(parts("[;,]", "a:1;b:2,c:3"), ["a:1", "b:2", "c:3"]);
        assert_eq!(parts(r"\s*;\s*", "a:1 ; b:2"), ["a:1", "b:2"]);
        assert_eq!(parts("(?=b)", "a:1b:2"), ["a:1", "b:2"]);
        assert_eq!(parts(",", ",a:1,,b:2,"), ["", "a:1", "", "b:2"]);
        assert_eq!(parts(",", ""), [""]);
        // These do not work in Kafka, so they are matched literally.
        for sign in ["|", ".", "*", "$", "||", "+("] {
            let text: &'static str = format!("a:1{sign}b:2").leak();
            assert_eq!(parts(sign, text), ["a:1", "b:2"], "{sign}");
        }
        let reader = reader(&[("parse.headers", "true"), ("parse.key", "true"), ("headers.separator", r"\|")]).unwrap();
        let parsed = reader.parse(b"a:1|b:2\tk\tv", 1).unwrap();
        assert_eq!(parsed.headers, [(&b"a"[..], Some(&b"1"[..])), (b"b", Some(b"2"))]);
    }

    #[test]
    fn separators_must_differ() {
        assert_eq!(
            reader(&[("headers.delimiter", ",")]).unwrap_err(),
            "headers.delimiter and headers.separator may not be equal"
        );
        assert_eq!(reader(&[("null.marker", "\t")]).unwrap_err(), "null.marker and key.separator may not be equal");
    }
}
