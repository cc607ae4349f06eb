//! Generates schemas and values that have a secret at the path `card.number`, among random unions, arrays and maps.

use serde_json::{Value, json};

use crate::support::mutation::SeededRng;

/// The text in a value that the test replaces with a secret.
pub const SLOT: &str = "SLOT";

/// A schema and a value, in the JSON form that the REST API encodes.
pub struct Case {
    pub schema: String,
    pub value: Value,
    /// The full path of the secret.
    pub path: String,
}

/// One level around the secret.
#[derive(Clone, Copy)]
enum Layer {
    /// A record with this field, as the branch with this index in a union of three.
    Union(&'static str, usize),
    Record(&'static str),
    Map(&'static str),
    Array,
}

/// Generates a case for `AVRO`, `PROTOBUF` or `JSONSCHEMA`.
pub fn case(format: &str, rng: &mut SeededRng) -> Case {
    let names = &["order", "payment", "card", ["number", "Number"][rng.next_below(2)]][rng.next_below(3)..];
    let (mut value, mut layers) = (json!(SLOT), Vec::new());
    // The innermost names may be in a JSON document in a string.
    let (outer, embedded) = names.split_at(names.len() - rng.next_below(5).saturating_sub(2));
    if !embedded.is_empty() {
        value = json!(embedded.iter().rev().fold(value, |inner, &name| json!({name: inner})).to_string());
    }
    for &name in outer.iter().rev() {
        layers.extend((rng.next_below(3) == 0).then_some(Layer::Array));
        layers.push(match rng.next_below(5) {
            3 => Layer::Record(name),
            4 => Layer::Map(name),
            branch => Layer::Union(name, branch),
        });
    }
    layers.push(Layer::Record("body"));
    let (schema, value) = match format {
        "AVRO" => avro(&layers, value),
        "PROTOBUF" => protobuf(&layers, value),
        _ => json_schema(&layers, value),
    };
    Case { schema, value, path: format!("body.{}", names.join(".")) }
}

fn bare(layer: Layer, inner: &Value) -> Value {
    match layer {
        Layer::Union(name, _) | Layer::Record(name) | Layer::Map(name) => json!({name: inner}),
        Layer::Array => json!([inner, inner]),
    }
}

fn avro(layers: &[Layer], mut value: Value) -> (String, Value) {
    let mut schema = json!("string");
    for (depth, &layer) in layers.iter().enumerate() {
        let type_name = |branch: usize| format!("shop.R{depth}_{branch}");
        let record = |branch, name, inner: &Value| json!({"type": "record", "name": type_name(branch), "fields": [{"name": name, "type": inner}]});
        value = bare(layer, &value);
        schema = match layer {
            Layer::Union(name, chosen) => {
                value = json!({type_name(chosen): value});
                let other = json!("int");
                (0..3).map(|branch| record(branch, name, if branch == chosen { &schema } else { &other })).collect()
            }
            Layer::Record(name) => record(0, name, &schema),
            Layer::Map(_) => json!({"type": "map", "values": schema}),
            Layer::Array => json!({"type": "array", "items": schema}),
        };
    }
    (schema.to_string(), value)
}

fn protobuf(layers: &[Layer], mut value: Value) -> (String, Value) {
    let (mut messages, mut kind) = (String::new(), "string".to_owned());
    for (depth, &layer) in layers.iter().enumerate() {
        // A list or a map can only be a plain field of a message.
        let is_single = !kind.contains(' ');
        let mut message = |fields: String| {
            messages.insert_str(0, &format!("message M{depth} {{ {fields} }} "));
            format!("M{depth}")
        };
        kind = match layer {
            Layer::Array if is_single => format!("repeated {kind}"),
            Layer::Array => continue,
            Layer::Map(_) if is_single => format!("map<string, {kind}>"),
            Layer::Union(name, _) if is_single => message(format!("oneof one {{ int32 n = 1; {kind} {name} = 2; }}")),
            Layer::Union(name, _) | Layer::Record(name) | Layer::Map(name) => message(format!("{kind} {name} = 1;")),
        };
        value = bare(layer, &value);
    }
    (format!("syntax = \"proto3\"; {messages}"), value)
}

fn json_schema(layers: &[Layer], mut value: Value) -> (String, Value) {
    let mut schema = json!({"type": "string"});
    for &layer in layers {
        let object = |name: &str| json!({"type": "object", "properties": {name: schema}});
        schema = match layer {
            Layer::Union(name, _) => json!({"oneOf": [{"type": "null"}, object(name)]}),
            Layer::Record(name) => object(name),
            Layer::Map(_) => json!({"type": "object", "additionalProperties": schema}),
            Layer::Array => json!({"type": "array", "items": schema}),
        };
        value = bare(layer, &value);
    }
    (schema.to_string(), value)
}
