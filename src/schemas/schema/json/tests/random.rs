//! Seeded random schemas, values and texts. `LOGBUS_JSON_SEEDS` sets the number of seeds for a longer run.

use serde_json::{Value, json};

use super::expand;
use crate::json::{Schema, compatibility};

/// A SplitMix64 generator.
struct Random(u64);

fn for_each_seed(default: u64, test: impl Fn(&mut Random)) {
    let seeds = std::env::var("LOGBUS_JSON_SEEDS").map_or(default, |seeds| seeds.parse().unwrap());
    (0..seeds).for_each(|seed| test(&mut Random(seed)));
}

impl Random {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) as usize % limit
    }

    /// Picks one of the words.
    fn word(&mut self, words: &'static str) -> &'static str {
        words.split(' ').nth(self.below(words.split(' ').count())).unwrap()
    }

    fn several<T, C: FromIterator<T>>(&mut self, mut make: impl FnMut(&mut Random) -> T) -> C {
        (0..self.below(4)).map(|_| make(self)).collect()
    }

    fn value(&mut self, depth: usize) -> Value {
        match self.below(if depth == 0 { 1 } else { 3 }) {
            0 => expand(self.word("null true 0 1 2 -1 1.5 1e300 18446744073709551615 '' 'a' 'éb'")).parse().unwrap(),
            1 => Value::Array(self.several(|random| random.value(depth - 1))),
            _ => Value::Object(self.several(|random| (random.word("a b c").to_owned(), random.value(depth - 1)))),
        }
    }

    fn pattern(&mut self) -> String {
        let pieces = r"a é ^ $ . * + | ( ) (?= (?! [ [^ ] - { } {2} \ \d \b \1 \Q \c \p{L} \u";
        (0..self.below(6)).map(|_| self.word(pieces)).collect()
    }

    /// Returns a schema with any keywords, which are sometimes malformed.
    fn schema(&mut self, depth: usize) -> Value {
        if depth == 0 {
            return expand(self.word("true false {} {'type':'integer'} {'$ref':'#'}")).parse().unwrap();
        }
        let mut schema = json!({});
        for _ in 0..=self.below(3) {
            let inner = |random: &mut Random| random.schema(depth - 1);
            let (keywords, value) = match self.below(14) {
                0 => ("type", self.word("null integer number string array object").into()),
                1 => ("type", Value::Array(self.several(|random| random.word("null string array object").into()))),
                2 => ("minimum exclusiveMaximum multipleOf maxLength minItems maxContains", self.below(3).into()),
                3 => ("const default enum uniqueItems required $recursiveAnchor", self.value(1)),
                4 => ("pattern", self.pattern().into()),
                5 => ("$ref $dynamicRef $recursiveRef $id $dynamicAnchor", self.word("# #/items #a a ../é %").into()),
                6 => ("$schema", "https://json-schema.org/draft/2020-12/schema".into()),
                7 | 8 => ("allOf anyOf oneOf items prefixItems", Value::Array(self.several(inner))),
                9 | 10 => {
                    let entries = self.several(|random| (random.word("a b c").to_owned(), inner(random)));
                    ("properties properties patternProperties dependencies", Value::Object(entries))
                }
                11 => ("not if then else contains propertyNames", inner(self)),
                _ => ("items additionalItems additionalProperties unevaluatedItems unevaluatedProperties", inner(self)),
            };
            schema[self.word(keywords)] = value;
        }
        schema
    }

    /// Returns a schema with only those keywords for which Confluent's rules miss nothing.
    fn strict_schema(&mut self, depth: usize) -> Value {
        match self.below(if depth == 0 { 3 } else { 8 }) {
            0 => json!({"type": self.word("integer number"), self.word("minimum maximum multipleOf"): self.below(3)}),
            1 => json!({"enum": self.several::<_, Vec<_>>(|random| random.below(3))}),
            2 => json!({"type": ["null", self.word("string number")], "maxLength": self.below(2)}),
            3 => json!({"type": "array", "items": self.recursive_schema(depth - 1)}),
            4 => json!({"not": self.strict_schema(depth - 1)}),
            5 => json!({self.word("anyOf allOf"): [self.strict_schema(depth - 1), self.strict_schema(depth - 1)]}),
            _ => {
                let entry = |random: &mut Random| (random.word("a b").to_owned(), random.recursive_schema(depth - 1));
                let properties = Value::Object(self.several(entry));
                json!({"type": "object", "properties": properties, "additionalProperties": self.below(2) == 0})
            }
        }
    }

    fn recursive_schema(&mut self, depth: usize) -> Value {
        if self.below(4) == 0 { json!({"$ref": "#"}) } else { self.strict_schema(depth) }
    }

    fn damage(&mut self, text: &str) -> Vec<u8> {
        let mut bytes = text.as_bytes().to_vec();
        for _ in 0..self.below(3) {
            let at = self.below(bytes.len());
            let alphabet = b" \n\"\\{}[],:-.0e\xff";
            bytes.splice(at..at + self.below(2), [alphabet[self.below(alphabet.len())]]);
        }
        bytes
    }
}

#[test]
fn decoding_agrees_with_a_full_parser() {
    let schema = super::schema("{}");
    for_each_seed(3000, |random| {
        let text = format!("{:#}", random.value(3));
        let payload = random.damage(&text);
        let mut json = Vec::new();
        match (schema.decode(&payload, crate::MAX_JSON_BYTES, &mut json), serde_json::from_slice::<Value>(&payload)) {
            (Ok(()), Ok(value)) => {
                assert!(!json.contains(&b'\n'));
                assert_eq!(serde_json::from_slice::<Value>(&json).unwrap(), value);
            }
            (Ok(()), Err(error)) => assert!(error.to_string().starts_with("number out of range"), "{payload:?}"),
            (Err(_), parsed) => assert!(parsed.is_err(), "{payload:?}"),
        }
    });
}

#[test]
fn stored_texts_parse_to_themselves() {
    for_each_seed(1500, |random| {
        let text = format!("{:#}", random.schema(2));
        let Ok(schema) = Schema::parse(&String::from_utf8_lossy(&random.damage(&text)), &[]) else { return };
        assert_eq!(Schema::parse(&schema.canonical(), &[]).unwrap().canonical(), schema.canonical());
        assert_eq!(Schema::parse(&schema.normalized(), &[]).unwrap().normalized(), schema.normalized());
    });
}

#[test]
fn any_schema_reads_itself_and_gives_reasons_for_refusals() {
    for_each_seed(500, |random| {
        let [Ok(a), Ok(b)] = [(); 2].map(|()| Schema::parse(&random.schema(3).to_string(), &[])) else { return };
        let found = compatibility::check(&a.graph, &a.graph);
        assert!(found.iter().all(|found| found.kind == "SCHEMA_TOO_COMPLEX"), "{}: {found:?}", a.canonical());
        assert!(a.incompatibilities(&b).iter().all(|found| found.message.contains("reader")));
        for _ in 0..5 {
            assert!(a.encode(&random.value(3), &mut Vec::new()).err().is_none_or(|error| !error.reason.is_empty()));
        }
    });
}

#[test]
fn a_compatible_reader_accepts_what_the_writer_accepts() {
    for_each_seed(60, |random| {
        let values: Vec<_> = (0..60).map(|index| random.value(index % 3)).collect();
        let schemas = [(); 20].map(|()| {
            let schema = Schema::parse(&random.strict_schema(2).to_string(), &[]).unwrap();
            let accepted: Vec<_> = values.iter().map(|value| schema.encode(value, &mut Vec::new()).is_ok()).collect();
            (schema, accepted)
        });
        for ((writer, written), (reader, read)) in schemas.iter().flat_map(|a| schemas.iter().map(move |b| (a, b))) {
            if let Some(lost) = (0..values.len()).find(|&index| written[index] && !read[index]) {
                let found = reader.incompatibilities(writer);
                let value = &values[lost];
                assert!(!found.is_empty(), "{} reads {}, but not {value}", reader.canonical(), writer.canonical());
            }
        }
    });
}
