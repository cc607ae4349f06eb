//! Formats a schema for people, with one field on each line, so that a diff shows whole fields.

use logbus_schema::SchemaType;
use serde_json::Value;

use crate::types::Definition;

/// Maximum width of a line that holds a whole object or array.
const MAX_WIDTH: usize = 100;

/// Returns a schema's text with line breaks, ending in one.
pub fn pretty(definition: &Definition) -> String {
    let parsed =
        serde_json::from_str(&definition.schema).ok().filter(|_| definition.schema_type != SchemaType::Protobuf);
    let text = parsed.map_or_else(|| definition.schema.trim_end().to_owned(), |value| indented(&value, 0, true));
    text + "\n"
}

fn members(value: &Value) -> Option<(char, Vec<(Option<&str>, &Value)>, char)> {
    match value {
        Value::Array(items) => Some(('[', items.iter().map(|item| (None, item)).collect(), ']')),
        Value::Object(fields) => {
            Some(('{', fields.iter().map(|(key, item)| (Some(key.as_str()), item)).collect(), '}'))
        }
        _ => None,
    }
}

fn label(key: Option<&str>) -> String {
    key.map(|key| format!("{}: ", Value::from(key))).unwrap_or_default()
}

/// Returns a value on one line, unless it has a list of fields.
fn inline(value: &Value) -> Option<String> {
    let Some((open, members, close)) = members(value) else { return Some(value.to_string()) };
    let member = |(key, item)| (!lists_fields(key)).then(|| Some(label(key) + &inline(item)?))?;
    Some(format!("{open}{}{close}", members.into_iter().map(member).collect::<Option<Vec<_>>>()?.join(", ")))
}

fn lists_fields(key: Option<&str>) -> bool {
    matches!(key, Some("fields" | "properties"))
}

fn indented(value: &Value, depth: usize, must_break: bool) -> String {
    let Some((open, members, close)) = members(value).filter(|(_, members, _)| !members.is_empty()) else {
        return value.to_string();
    };
    if let Some(line) = inline(value).filter(|line| !must_break && 2 * depth + line.len() <= MAX_WIDTH) {
        return line;
    }
    let margin = "  ".repeat(depth);
    let line = |(key, item)| format!("{margin}  {}{}", label(key), indented(item, depth + 1, lists_fields(key)));
    format!("{open}\n{}\n{margin}{close}", members.into_iter().map(line).collect::<Vec<_>>().join(",\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_field_gets_one_line() {
        let schema = r#"{"type":"record","name":"A","fields":[{"name":"a","type":["null","int"]}]}"#.to_owned();
        assert_eq!(
            pretty(&Definition { schema, ..Definition::default() }),
            "{\n  \"type\": \"record\",\n  \"name\": \"A\",\n  \"fields\": [\n    {\"name\": \"a\", \"type\": [\"null\", \"int\"]}\n  ]\n}\n"
        );
    }
}
