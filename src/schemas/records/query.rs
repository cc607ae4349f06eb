//! The conditions of a record search.

use std::cell::RefCell;

use logbus_schema::Tags;
use logbus_wire::batch::Record;
use regex::bytes::{Regex, RegexBuilder};

use crate::json::{contains_object, find_members, is_binary, trim};
use crate::literal::Comparison;
use crate::operator::Operator;
use crate::{Content, Decoder, Encoding, FieldPath, Literal, Part, Source, TypedValue, header_number};

thread_local! {
    /// The decoded key and the tags of the current record. They are kept, so that a search does not allocate for each one.
    static SCRATCH: RefCell<(Vec<u8>, Tags)> = const { RefCell::new((Vec::new(), Tags::recording())) };
}

/// Conditions that a record must all meet. They apply to what the user sees, so a search reveals no masked field.
#[derive(Clone, Debug, Default)]
pub struct Query {
    /// The key.
    pub key: Option<Literal>,
    /// Headers, as names and values.
    pub headers: Vec<(String, String)>,
    /// Patterns that must each match in the key, the value or a header value.
    pub patterns: Vec<Regex>,
    /// Fields of a JSON value.
    pub fields: Vec<FieldCondition>,
}

impl Query {
    /// Returns whether every record matches.
    pub const fn is_empty(&self) -> bool {
        self.key.is_none() && self.headers.is_empty() && self.patterns.is_empty() && self.fields.is_empty()
    }

    /// Compiles a regular expression, with an error of one line.
    pub fn pattern(text: &str) -> Result<Regex, String> {
        Query::pattern_within(text, 1)
    }

    /// Compiles one of `count` patterns, which together get the memory that one would.
    fn pattern_within(text: &str, count: usize) -> Result<Regex, String> {
        builder(text, count).build().map_err(|error| {
            let error = error.to_string();
            let cause = error.lines().last().unwrap_or_default().trim_start_matches("error: ");
            format!("invalid regular expression `{text}`: {cause}")
        })
    }

    /// Parses `PATH=VALUE`, or the same with `!=`, `<`, `<=`, `>` or `>=`.
    pub fn field(text: &str) -> Result<FieldCondition, String> {
        let Some((path, operator, value)) = Operator::split(text).filter(|(path, ..)| !path.trim().is_empty()) else {
            return Err(format!("expected PATH=VALUE, or one of != < <= > >= in place of =, got `{text}`"));
        };
        if operator == Operator::Equal {
            return FieldCondition::new(path.trim(), operator, value);
        }

        let value = value.trim_start();
        if operator.is_ordering() && value.is_empty() {
            return Err(format!("`{text}` needs a value after the operator"));
        }
        if value.starts_with('=') || (operator.is_ordering() && value.starts_with(['<', '>'])) {
            return Err(format!("`{text}` has an unknown operator; use one of = != < <= > >="));
        }
        FieldCondition::new(path.trim(), operator, value)
    }

    /// Returns whether a record matches. It decodes only what it must.
    pub fn matches(&self, decoder: &Decoder, topic: &str, record: &Record<'_>, buffer: &mut Vec<u8>) -> bool {
        let has_header = |(name, wanted): &(String, String)| {
            record.headers.filter(|header| header.key == name.as_bytes()).any(|header| {
                let shown = decoder.mask().apply_to_header(header.key, header.value.unwrap_or_default());
                *shown == *wanted.as_bytes()
                    || header_number(header.key, &shown).is_some_and(|n| wanted.parse() == Ok(n))
            })
        };
        self.headers.iter().all(has_header)
            && SCRATCH.with_borrow_mut(|(key_buffer, tags)| {
                self.has_content(decoder, topic, record, [key_buffer, buffer], tags)
            })
    }

    fn has_content(
        &self,
        decoder: &Decoder,
        topic: &str,
        record: &Record<'_>,
        [key_buffer, buffer]: [&mut Vec<u8>; 2],
        tags: &mut Tags,
    ) -> bool {
        let needs_key = self.key.is_some() || !self.patterns.is_empty();
        let key = if needs_key { Source::of(topic, Part::Key, record) } else { None };
        let key = key.map(|key| decoder.decode_source(&key, key_buffer, tags).0);
        if let Some(wanted) = &self.key
            && !key.as_ref().is_some_and(|key| is_key(decoder, wanted, key, tags))
        {
            return false;
        }
        if self.patterns.is_empty() && self.fields.is_empty() {
            return true;
        }
        let value = Source::of(topic, Part::Value, record).map(|value| decoder.decode_source(&value, buffer, tags).0);
        let has_match = |pattern: &Regex| {
            value.iter().chain(&key).any(|content| pattern.is_match(content.bytes)) || { record.headers }.any(
                |header| {
                    pattern.is_match(&decoder.mask().apply_to_header(header.key, header.value.unwrap_or_default()))
                },
            )
        };
        self.patterns.iter().all(has_match)
            && (self.fields.is_empty() || value.is_some_and(|value| self.has_fields(decoder, &value, tags)))
    }

    /// Describes each condition that could not be compared with any of the keys or values so far.
    pub fn unusable_fields(&self) -> Vec<String> {
        let key = self.key.iter().filter(|key| key.best() == Comparison::WrongType as u8);
        let key = key.map(|key| format!("`{}` is not valid for the type of the keys", key.text()));
        key.chain(self.fields.iter().filter_map(FieldCondition::problem)).collect()
    }

    fn has_fields(&self, decoder: &Decoder, value: &Content<'_>, tags: &Tags) -> bool {
        // The decoder has already reported an undecodable value.
        !matches!(value.encoding, Encoding::Undecodable(..))
            && self.compare_fields(decoder, value.bytes, tags).unwrap_or_else(|cause| {
                decoder.report_unsearchable(Part::Value, cause);
                false
            })
    }

    /// Returns whether a value meets the field conditions, or the reason why that is unknown.
    fn compare_fields(&self, decoder: &Decoder, data: &[u8], tags: &Tags) -> Result<bool, &'static str> {
        const UNREADABLE: &str = "it is not JSON, and has no known schema ID; name its format";
        const MASKED: &str = "a mask hides the field or the whole value";
        let json = str::from_utf8(trim(data)).map_err(|_| UNREADABLE)?;
        if decoder.mask().is_placeholder(json) {
            return Err(MASKED);
        }
        let may_have_fields = || is_binary(data) || contains_object(data);
        let mut result = Ok(true);
        for field in &self.fields {
            if result == Ok(false) && field.was_compared() {
                continue;
            }
            let mut best = Comparison::Absent;
            let mut is_masked = false;
            let selected = field.path.select(TypedValue::new(json, tags), &mut |value| {
                if field.operator != Operator::Equal && decoder.mask().has_placeholder(value.json()) {
                    // A placeholder differs from any literal and has an order, but neither applies to the hidden value.
                    is_masked = true;
                    best = best.max(Comparison::Different);
                } else {
                    is_masked |= decoder.mask().is_placeholder(value.json());
                    best = best.max(field.compare(value));
                }
            });
            let is_json = || {
                selected.is_some()
                    && (json.starts_with(['{', '[']) || serde_json::from_str::<serde::de::IgnoredAny>(json).is_ok())
            };
            if best != Comparison::Equal && !is_json() && may_have_fields() {
                return Err(UNREADABLE);
            }
            field.wanted.record(best);

            let is_unknown = is_masked && best != Comparison::Equal;
            if is_unknown && result != Ok(false) {
                result = Err(MASKED);
            } else if is_unknown || !field.is_met_by(best) {
                result = Ok(false);
            }
        }
        result
    }
}

/// Returns whether a key, or the key in a windowed one, equals the literal.
fn is_key(decoder: &Decoder, wanted: &Literal, key: &Content<'_>, tags: &Tags) -> bool {
    let data = key.bytes;
    let text = wanted.text().as_bytes();
    if key.encoding == Encoding::Plain {
        wanted.record(Comparison::Different);
    }
    match &key.encoding {
        Encoding::Decoded(info) => str::from_utf8(data).is_ok_and(|json| {
            let whole = TypedValue::new(json, tags);
            let mut best = wanted.compare(whole);
            if info.format.is_some_and(|format| format.window.is_some()) {
                let compare = |(), inner| best = best.max(wanted.compare(whole.child(inner)));
                find_members(json, |name| (name == "key").then_some(()), compare);
            }
            wanted.record(best);
            best == Comparison::Equal
        }),
        _ if data == text => true,
        Encoding::Undecodable(..) => false,
        Encoding::Plain => {
            if wanted.is_number() && matches!(data.len(), 2 | 4 | 8) && is_binary(data) {
                decoder.report_unsearchable(
                    Part::Key,
                    "it may be a binary number; name its format, such as integer or long",
                );
            } else if matches!(data.len().wrapping_sub(text.len()), 8 | 16)
                && data.starts_with(text)
                && data[text.len()] == 0
            {
                decoder.report_unsearchable(
                    Part::Key,
                    "it may have a window; name its format, such as time-windowed:text",
                );
            }
            false
        }
    }
}

/// The condition that a field has a value, or compares with it in another way.
#[derive(Clone, Debug)]
pub struct FieldCondition {
    name: String,
    path: FieldPath,
    operator: Operator,
    wanted: Literal,
}

impl FieldCondition {
    fn new(name: &str, operator: Operator, wanted: &str) -> Result<FieldCondition, String> {
        let path = FieldPath::parse(name).map_err(|cause| format!("invalid path `{name}`: {cause}"))?;
        Ok(FieldCondition { name: name.to_owned(), path, operator, wanted: Literal::new(wanted) })
    }

    fn compare(&self, value: TypedValue<'_>) -> Comparison {
        if self.operator.is_ordering() {
            self.wanted.order_any(self.operator, value, 0)
        } else {
            self.wanted.compare_any(value, 0)
        }
    }

    /// Returns whether the maximum result for the values at the path meets the condition.
    fn is_met_by(&self, best: Comparison) -> bool {
        match self.operator {
            Operator::NotEqual => matches!(best, Comparison::Different | Comparison::Empty),
            _ => best == Comparison::Equal,
        }
    }

    fn was_compared(&self) -> bool {
        self.wanted.best() >= Comparison::Different as u8
    }

    fn problem(&self) -> Option<String> {
        let name = &self.name;
        let wanted = self.wanted.text();
        match self.wanted.best() {
            best if best == Comparison::Absent as u8 => {
                Some(format!("none of the searched values has the field {name}"))
            }
            best if best == Comparison::WrongType as u8 => {
                let hint =
                    if self.wanted.lacks_zone() { "; a timestamp needs its zone, such as Z or +01:00" } else { "" };
                Some(format!("`{wanted}` is not valid for the type of the field {name}{hint}"))
            }
            _ => None,
        }
    }
}

/// A search as it is typed in `top` and in the console.
#[derive(Clone, Debug, Default)]
pub struct Search {
    /// The conditions.
    query: Query,
    /// The words such as `amount>490`, each as text to find and as a field condition. One of the two must match.
    comparisons: Vec<(Query, Query)>,
    /// Whether to include the records of open and aborted transactions.
    pub reads_uncommitted: bool,
    /// The position to start at.
    pub from: Option<String>,
    /// The position to stop before.
    pub until: Option<String>,
}

impl Search {
    /// Parses words such as `key:K`, `header:NAME=VALUE`, `field:PATH=VALUE`, `grep:REGEX`, `from:POSITION`,
    /// `until:POSITION` and `read:uncommitted`. Any other word is text to find, in any case, and one such as `amount>490`
    /// also compares that field unless it is in quotes. Quotes keep spaces in a word.
    pub fn parse(line: &str) -> Result<Search, String> {
        let mut search = Search::default();
        let words = words(line)?;
        let count = words.len();
        if words.iter().filter_map(|word| word.text.strip_prefix("grep:")).any(|text| text.len() > MAX_PATTERN_BYTES) {
            return Err(format!("a regular expression is longer than {} KiB", MAX_PATTERN_BYTES >> 10));
        }
        if count > MAX_WORDS {
            return Err(format!("a search has at most {MAX_WORDS} words; put a longer text in quotes"));
        }
        for Word { text: word, is_quoted } in words {
            let pair = |text: &str| {
                let (name, value) =
                    text.split_once('=').ok_or(format!("`{word}` needs the form NAME=VALUE after the colon"))?;
                Ok::<_, String>((name.to_owned(), value.to_owned()))
            };
            match word.split_once(':') {
                Some(("key", _)) if search.query.key.is_some() => return Err("a search has only one key".to_owned()),
                Some(("key", key)) => search.query.key = Some(Literal::new(key)),
                Some(("header", text)) => search.query.headers.push(pair(text)?),
                Some(("field", text)) => search.query.fields.push(Query::field(text)?),
                Some(("grep", text)) => search.query.patterns.push(Query::pattern_within(text, count)?),
                Some(("from", text)) => search.from = Some(text.to_owned()),
                Some(("until", text)) => search.until = Some(text.to_owned()),
                Some(("read", "uncommitted")) if !is_quoted => search.reads_uncommitted = true,
                _ => {
                    let text = builder(&regex::escape(&word), count).case_insensitive(true).build();
                    let text = text.map_err(|_| "the search text is too long")?;
                    match bare_comparison(&word).filter(|_| !is_quoted) {
                        Some(field) => search.comparisons.push((
                            Query { patterns: vec![text], ..Query::default() },
                            Query { fields: vec![field], ..Query::default() },
                        )),
                        None => search.query.patterns.push(text),
                    }
                }
            }
        }
        Ok(search)
    }

    /// Returns whether a record must meet any condition, apart from its position.
    pub const fn has_conditions(&self) -> bool {
        !self.query.is_empty() || !self.comparisons.is_empty()
    }

    /// Returns whether a record meets the conditions.
    pub fn matches(&self, decoder: &Decoder, topic: &str, record: &Record<'_>, buffer: &mut Vec<u8>) -> bool {
        let mut meets = |query: &Query| query.matches(decoder, topic, record, buffer);
        meets(&self.query) && self.comparisons.iter().all(|(text, field)| meets(text) || meets(field))
    }

    /// See [`Query::unusable_fields`].
    pub fn unusable_fields(&self) -> Vec<String> {
        self.query.unusable_fields()
    }

    /// Describes each word that looks like a comparison, but could only be searched as text.
    pub fn unusable_comparisons(&self) -> Vec<String> {
        self.comparisons.iter().flat_map(|(_, field)| field.unusable_fields()).collect()
    }
}

/// Returns the condition of a word that starts with a plain path and an operator.
fn bare_comparison(word: &str) -> Option<FieldCondition> {
    let (path, _, value) = Operator::split(word)?;
    let is_path = path.starts_with(|c: char| c.is_alphabetic() || "_$.".contains(c))
        && path.chars().all(|c| c.is_alphanumeric() || "_$.[]*-".contains(c));
    Query::field(word).ok().filter(|_| is_path && !value.is_empty())
}

/// Maximum number of words in a search, which anyone who reads records can send to the daemon.
const MAX_WORDS: usize = 200;
/// Maximum size of a pattern in it. Parsing can take 3 kB for each byte.
const MAX_PATTERN_BYTES: usize = 4 << 10;

/// Returns a builder with a share of the `regex` crate's default limits for the compiled pattern and its cache.
fn builder(pattern: &str, shares: usize) -> RegexBuilder {
    let mut builder = RegexBuilder::new(pattern);
    builder.size_limit((10 << 20) / shares).dfa_size_limit((2 << 20) / shares);
    builder
}

/// A word of a search, without its quotes.
struct Word {
    text: String,
    /// Whether all of it was in quotes.
    is_quoted: bool,
}

/// Splits at spaces. A quote counts only at the start of a word or of its value, so that JSON can be typed as it is.
fn words(line: &str) -> Result<Vec<Word>, String> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while !rest.is_empty() {
        let end = rest.find(char::is_whitespace).unwrap_or(rest.len());
        let is_strict_comparison = rest.starts_with("field:") && !rest[..end].contains('=');
        let starts_value = |before: &str| {
            before.is_empty() || before.ends_with([':', '=']) || (is_strict_comparison && before.ends_with(['<', '>']))
        };
        let quote = rest[..end].find(['"', '\'']).filter(|at| starts_value(&rest[..*at]));
        let (word, after) = match quote {
            Some(at) => {
                let (quoted, after) = rest[at + 1..].split_once(&rest[at..=at]).ok_or("a quote is not closed")?;
                (format!("{}{quoted}", &rest[..at]), after)
            }
            None => (rest[..end].to_owned(), &rest[end..]),
        };
        words.push(Word { text: word, is_quoted: quote == Some(0) });
        rest = after.trim_start();
    }
    Ok(words)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::{Offset, TimestampMs};
    use logbus_wire::batch::Headers;

    const VALUE: &str = r#"{"id": 9007199254740993, "price": 12.0, "decimal": "1.50", "to": "New York", "a.b": null, "tags": ["x", "y"],
        "items": [{"sku": "A\"1"}, {"sku": "B"}], "a>b": "<c>", "debt": -0.05, "at": "2026-01-31T12:00:00+02:00"}"#;

    fn finds(line: &str) -> bool {
        let record = Record {
            offset: Offset(0),
            timestamp: TimestampMs(0),
            offset_delta: 0,
            attributes: 0,
            key: Some(b"order-1"),
            value: Some(VALUE.as_bytes()),
            headers: Headers::default(),
            size_in_bytes: 0,
        };
        Search::parse(line).unwrap().matches(&Decoder::default(), "t", &record, &mut Vec::new())
    }

    #[test]
    fn finds_keys_fields_and_text() {
        for line in [
            "key:order-1",
            "field:id=9007199254740993 field:price=12 field:decimal=1.50",
            "field:to='New York' \"new york\" ORDER",
            "field:a.b=null field:tags=y field:.tags[0]=x",
            "field:items.sku=B field:items[].sku=A\"1",
            r#"grep:^order-\d$ field:items[1]={"sku":"B"}"#,
        ] {
            assert!(finds(line), "{line}");
        }
    }

    #[test]
    fn every_condition_must_hold_exactly() {
        for line in [
            "key:order",
            "field:id=9007199254740992",
            "field:items[0].sku=B",
            "field:sku=B",
            "field:decimal=1.5",
            "york boston",
            "header:a=b",
        ] {
            assert!(!finds(line), "{line}");
        }
    }

    #[test]
    fn a_comparison_is_exact_and_needs_the_field() {
        for line in [
            "field:id>9007199254740992 field:id<9007199254740993.000000000000000001 field:id!=9007199254740992",
            "field:price>=12 field:price<=1.2e1 field:price>9 field:price>-100 field:decimal<10",
            "field:debt<0 field:debt>-0.5 field:debt<-0.049",
            "field:to>'New Jersey' field:to!=Bern field:tags>x field:tags!=z field:a.b!=1",
            "field:at<2026-01-31T11:00:00Z",
        ] {
            assert!(finds(line), "{line}");
        }
        for condition in ["id>9007199254740993", "price!=12", "price!=x", "tags!=x", "absent!=1", "a.b<1", "to>1"] {
            assert!(!finds(&format!("field:{condition}")), "{condition}");
        }
    }

    #[test]
    fn an_operator_in_a_name_a_value_or_a_quoted_word_is_text() {
        assert!(finds(r#"field:a>b=<c> a>b field:$."a>b">;"#));
        assert!(!finds("'price>1'"));
    }

    #[test]
    fn a_plain_word_with_an_operator_compares_the_field() {
        assert!(finds("price>1 price<=12 items[].sku=B to='New York' at<2026-01-31T11:00:00Z"));
        assert!(["price>12", "price!=12", "absent>1", "price>1 boston"].iter().all(|line| !finds(line)));
    }

    #[test]
    fn an_invalid_search_names_the_mistake() {
        for (line, cause) in [
            ("field:id", "PATH=VALUE"),
            ("field:>1", "PATH=VALUE"),
            ("field:id>", "needs a value"),
            ("field:id<>1", "unknown operator"),
            ("grep:(", "unclosed group"),
            ("'a b", "quote"),
        ] {
            assert!(Search::parse(line).unwrap_err().contains(cause), "{line}");
        }
    }
}
