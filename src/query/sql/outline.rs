//! Parses sampled JSON within a budget. A tree of small values takes a hundred times the memory of its text.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use crate::infer::MAX_FIELDS;

/// Number of nested values that a sample keeps.
const MAX_NESTED_VALUES: usize = 40_000;
/// Number of characters of a string that it keeps.
const MAX_TEXT_CHARS: usize = 1 << 10;

/// Parses the documents of one sample. Once the budget is spent, it keeps only top-level fields.
#[derive(Default)]
pub(crate) struct Outliner {
    nested_values: usize,
}

impl Outliner {
    /// Returns the outline of a document, or `None` if it is not JSON.
    pub fn parse(&mut self, text: &str) -> Option<Value> {
        let mut parser = serde_json::Deserializer::from_str(text);
        let value = Node { outliner: self, is_root: true }.deserialize(&mut parser).ok()?;
        parser.end().ok().map(|()| value)
    }

    fn nested(&mut self) -> Option<Node<'_>> {
        self.nested_values = self.nested_values.saturating_add(1);
        (self.nested_values <= MAX_NESTED_VALUES).then_some(Node { outliner: self, is_root: false })
    }
}

struct Node<'a> {
    outliner: &'a mut Outliner,
    is_root: bool,
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::String(text.chars().take(MAX_TEXT_CHARS).collect()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut kept = Vec::new();
        while let Some(node) = self.outliner.nested() {
            let Some(item) = items.next_element_seed(node)? else { return Ok(Value::Array(kept)) };
            kept.push(item);
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(Value::Array(kept))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Value, A::Error> {
        let mut kept = Map::new();
        while let Some(name) = members.next_key::<String>()? {
            let node = if self.is_root {
                (kept.len() < MAX_FIELDS).then_some(Node { outliner: self.outliner, is_root: false })
            } else {
                self.outliner.nested()
            };
            match node {
                Some(node) => drop(kept.insert(name, members.next_value_seed(node)?)),
                None => drop(members.next_value::<IgnoredAny>()?),
            }
        }
        Ok(Value::Object(kept))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_small_document_is_kept_whole_and_a_large_one_keeps_its_fields() {
        let mut outliner = Outliner::default();
        let small = json!({"a": [1, -2, 2.5, null, {"b": true}], "c": "text", "d": u64::MAX});
        assert_eq!(outliner.parse(&small.to_string()), Some(small));
        let large = outliner.parse(&json!({"a": vec![0; 100_000], "b": {"c": 1}, "d": 7}).to_string()).unwrap();
        assert!((1..=MAX_NESTED_VALUES).contains(&large["a"].as_array().unwrap().len()));
        assert_eq!((&large["b"], &large["d"]), (&json!({}), &json!(7)));
        assert_eq!([outliner.parse("{} x"), outliner.parse(r#"{"a":[1,"#)], [None, None]);
    }
}
