//! Infers a type from sample JSON values.

use serde_json::Value;

use logbus_schema::{DataType, Field};

/// Maximum number of fields of a record. An object with more has data in its names.
pub(crate) const MAX_FIELDS: usize = 500;

/// Returns the narrowest type that covers all samples.
pub(crate) fn common_type(samples: &[&Value]) -> DataType {
    let present: Vec<&Value> = samples.iter().copied().filter(|value| !value.is_null()).collect();
    let all = |test: fn(&Value) -> bool| !present.is_empty() && present.iter().all(|value| test(value));
    if all(Value::is_boolean) {
        DataType::Boolean
    } else if all(|value| value.is_i64() || value.is_u64()) {
        DataType::Long
    } else if all(Value::is_number) {
        DataType::Double
    } else if all(Value::is_string) {
        DataType::String
    } else if all(Value::is_array) {
        let items: Vec<&Value> = present.iter().filter_map(|value| value.as_array()).flatten().collect();
        DataType::Array(common_type(&items).into())
    } else if all(Value::is_object) {
        DataType::Record(fields(&present))
    } else {
        DataType::Any
    }
}

/// Returns the members of objects, in the order of their first occurrence.
fn fields(objects: &[&Value]) -> Vec<Field> {
    let mut names = Vec::new();
    let mut seen = foldhash::HashSet::default();
    for name in objects.iter().filter_map(|value| value.as_object()).flat_map(|object| object.keys()) {
        if names.len() < MAX_FIELDS && seen.insert(name) {
            names.push(name);
        }
    }
    let field = |name: &String| {
        let values: Vec<&Value> = objects.iter().filter_map(|object| object.get(name)).collect();
        Field { name: name.clone(), data_type: common_type(&values), is_nullable: true }
    };
    names.into_iter().map(field).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_field_gets_the_type_that_covers_all_samples() {
        let samples = [json!({"n": 1, "x": 1, "s": null, "m": 1}), json!({"x": 1.5, "s": "a", "m": "a", "l": [true]})];
        let DataType::Record(fields) = common_type(&[&samples[0], &samples[1]]) else { panic!() };
        let types: Vec<_> = fields.iter().map(|field| (field.name.as_str(), field.data_type.clone())).collect();
        let list = DataType::Array(DataType::Boolean.into());
        assert_eq!(
            types,
            [
                ("n", DataType::Long),
                ("x", DataType::Double),
                ("s", DataType::String),
                ("m", DataType::Any),
                ("l", list)
            ]
        );
    }
}
