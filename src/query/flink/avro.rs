//! The Flink types of an Avro schema.
//!
//! Flink accepts a reader schema only if the columns are exactly those that its `AvroSchemaConverter` derives from it,
//! including their nullability. `logbus_schema::DataType` does not have that detail.

use std::collections::HashMap;

use serde_json::Value;

use crate::table::quote_name;

/// Maximum size of all type definitions. Types that refer to each other can expand exponentially.
const MAX_TYPE_BYTES: usize = 1 << 20;

/// An Avro schema that Flink can read.
#[derive(Clone, Debug)]
pub(crate) struct AvroRecord {
    pub schema: String,
    /// The name and type of each field.
    pub columns: Vec<(String, String)>,
    /// Whether the schema has an enum, which Flink reads as a string but cannot write.
    pub has_enum: bool,
}

/// Converts a schema without references, or returns the reason why Flink cannot read it correctly.
pub(crate) fn convert(text: String) -> Result<AvroRecord, String> {
    let schema: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    if schema["type"] != "record" {
        return Err("the Avro schema is not a record".to_owned());
    }
    let mut converter = Converter::default();
    Ok(AvroRecord { schema: text, columns: converter.fields(&schema, "")?, has_enum: converter.has_enum })
}

#[derive(Default)]
struct Converter {
    /// The named types whose definitions are complete, by their full names.
    named: HashMap<String, String>,
    expanded_bytes: usize,
    has_enum: bool,
}

impl Converter {
    fn fields(&mut self, record: &Value, enclosing: &str) -> Result<Vec<(String, String)>, String> {
        let name = defined_name(record, enclosing);
        let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
        let field = |field: &Value| {
            let name = field["name"].as_str().unwrap_or_default();
            let converted = self.with_nullability(&field["type"], namespace);
            Ok((name.to_owned(), converted.map_err(|why| format!("field {name}: {why}"))?))
        };
        record["fields"].as_array().into_iter().flatten().map(field).collect()
    }

    fn with_nullability(&mut self, schema: &Value, namespace: &str) -> Result<String, String> {
        match schema.as_array().map(Vec::as_slice) {
            Some([null, other] | [other, null]) if null == "null" => self.convert(other, namespace),
            Some([only]) => self.with_nullability(only, namespace),
            Some(_) => Err("Flink has no type for a union".to_owned()),
            None => Ok(format!("{} NOT NULL", self.convert(schema, namespace)?)),
        }
    }

    fn convert(&mut self, schema: &Value, namespace: &str) -> Result<String, String> {
        let kind = schema.as_str().or(schema["type"].as_str()).unwrap_or_default();
        let converted = match (kind, schema["logicalType"].as_str().unwrap_or_default()) {
            ("bytes" | "fixed", "decimal") => {
                format!("DECIMAL({}, {})", schema["precision"], schema["scale"].as_u64().unwrap_or(0))
            }
            ("int", "date") => "DATE".to_owned(),
            ("int", "time-millis") => "TIME(3)".to_owned(),
            ("long", "timestamp-millis") => "TIMESTAMP(3)".to_owned(),
            ("long", unit @ ("timestamp-micros" | "time-micros")) => {
                return Err(format!("Flink would read {unit} as milliseconds"));
            }
            ("boolean" | "int" | "float" | "double" | "bytes" | "string", _) => kind.to_uppercase(),
            ("long", _) => "BIGINT".to_owned(),
            ("enum", _) => "STRING".to_owned(),
            ("fixed", _) => format!("VARBINARY({})", schema["size"]),
            ("array", _) => format!("ARRAY<{}>", self.with_nullability(&schema["items"], namespace)?),
            ("map", _) => format!("MAP<STRING NOT NULL, {}>", self.with_nullability(&schema["values"], namespace)?),
            ("record", _) => {
                let fields = self.fields(schema, namespace)?;
                let fields: Vec<_> = fields.iter().map(|(name, kind)| format!("{} {kind}", quote_name(name))).collect();
                format!("ROW<{}>", fields.join(", "))
            }
            ("null", _) => return Err("Flink has no type for null".to_owned()),
            (name, _) => {
                let known = self.named.get(&full_name(name, namespace)).or(self.named.get(name));
                known.cloned().ok_or("Flink has no recursive types")?
            }
        };
        self.has_enum |= kind == "enum";
        self.expanded_bytes += converted.len();
        if self.expanded_bytes > MAX_TYPE_BYTES {
            return Err("the type is too large".to_owned());
        }
        if matches!(kind, "record" | "enum" | "fixed") {
            self.named.insert(defined_name(schema, namespace), converted.clone());
        }
        Ok(converted)
    }
}

fn defined_name(schema: &Value, enclosing: &str) -> String {
    full_name(schema["name"].as_str().unwrap_or_default(), schema["namespace"].as_str().unwrap_or(enclosing))
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() { name.to_owned() } else { format!("{namespace}.{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn types(fields: &[&str]) -> Result<Vec<String>, String> {
        let fields: Vec<_> = fields.iter().map(|kind| format!(r#"{{"name":"f","type":{kind}}}"#)).collect();
        let schema = format!(r#"{{"type":"record","name":"a.R","fields":[{}]}}"#, fields.join(","));
        Ok(convert(schema)?.columns.into_iter().map(|(_, kind)| kind).collect())
    }

    #[test]
    fn types_keep_their_nullability_and_names_are_resolved() {
        let fields = [r#"{"type":"fixed","name":"F","size":2}"#, r#"["null",{"type":"array","items":"a.F"}]"#];
        assert_eq!(types(&fields).unwrap(), ["VARBINARY(2) NOT NULL", "ARRAY<VARBINARY(2) NOT NULL>"]);
    }

    #[test]
    fn types_that_flink_cannot_read_are_reported() {
        for kind in [r#"["int","string"]"#, r#"["null","R"]"#, r#"{"type":"long","logicalType":"timestamp-micros"}"#] {
            assert!(types(&[kind]).unwrap_err().starts_with("field f: Flink"), "{kind}");
        }
    }
}
