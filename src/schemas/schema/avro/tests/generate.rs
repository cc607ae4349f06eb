//! Generates schemas, changes to them, and payloads from a seed. Names come from small sets, so that they collide.

use serde_json::{Value, json};

use crate::avro::Schema;
use crate::avro::encode::{write_bytes, write_long};
use crate::avro::logical::Logical;
use crate::avro::types::{Kind, TypeId};

const PRIMITIVES: &[&str] = &["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
const FIELDS: &[&str] = &["a", "b", "c", "d", "größe", "string", "map", "T1"];
const SYMBOLS: &[&str] = &["A", "B", "C", "NaN", "abcd"];
const NAMESPACES: &[&str] = &["x", "x.y", ""];
const TEXTS: &[&str] =
    &["", "A", "abcd", "NaN", "12", "1.50", "2024-05-31", "P1D", "é\u{1f600}\u{7f}", "\"\\/\n\u{1}\u{1f}", "map", "a"];
const INTEGERS: &[(&str, &str)] = &[
    ("int", "date"),
    ("int", "time-millis"),
    ("long", "time-micros"),
    ("long", "timestamp-millis"),
    ("long", "timestamp-micros"),
    ("long", "timestamp-nanos"),
    ("long", "local-timestamp-millis"),
    ("long", "local-timestamp-micros"),
    ("long", "local-timestamp-nanos"),
    ("long", "date"),
    ("int", "unknown"),
];

pub(crate) struct Generator {
    state: u64,
    /// The full names of the types so far.
    names: Vec<String>,
}

impl Generator {
    pub fn new(seed: u64) -> Generator {
        Generator { state: seed.wrapping_mul(0x2545_f491_4f6c_dd1d), names: Vec::new() }
    }

    /// Returns the next number of SplitMix64.
    fn next(&mut self) -> u64 {
        self.state = self.state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.state ^ self.state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ mixed >> 31
    }

    pub fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())].clone()
    }

    fn distinct(&mut self, items: &[&'static str], count: usize) -> Vec<&'static str> {
        let mut rest = items.to_vec();
        (0..count).map(|_| rest.remove(self.below(rest.len()))).collect()
    }

    pub fn schema(&mut self) -> Value {
        if self.one_in(4) { self.any_type(3, "") } else { self.record(3, "") }
    }

    fn any_type(&mut self, depth: usize, namespace: &str) -> Value {
        if !self.one_in(3) {
            return self.branch(depth, namespace);
        }
        let mut branches: Vec<Value> = if self.one_in(2) { vec!["null".into()] } else { Vec::new() };
        let name = |branch: &Value| {
            let name = branch.get("name").or(branch.get("type")).unwrap_or(branch);
            name.as_str().unwrap().rsplit('.').next().unwrap().to_owned()
        };
        for _ in 0..=self.below(4) {
            let known = self.names.len();
            let branch = self.branch(depth, namespace);
            if branches.iter().all(|other| name(other) != name(&branch)) {
                branches.push(branch);
            } else {
                self.names.truncate(known);
            }
        }
        branches.into()
    }

    fn branch(&mut self, depth: usize, namespace: &str) -> Value {
        let simple = match self.below(if depth == 0 { 10 } else { 16 }) {
            0 | 1 if !self.names.is_empty() => return self.pick(&self.names.clone()).into(),
            0..=4 => return self.pick(PRIMITIVES).into(),
            5 => {
                let (base, logical) = self.pick(INTEGERS);
                json!({"type": base, "logicalType": logical})
            }
            6 => match self.below(4) {
                0 => json!({"type": "string", "logicalType": "uuid"}),
                1 => json!({"type": "bytes", "logicalType": "big-decimal"}),
                2 => json!({"scale": self.below(8), "type": "bytes", "precision": 60, "logicalType": "decimal"}),
                _ => json!({"type": self.pick(PRIMITIVES)}),
            },
            7 | 8 => return self.enumeration(namespace),
            9 => return self.fixed(namespace),
            10 => json!({"type": "array", "items": self.any_type(depth - 1, namespace)}),
            11 => json!({"values": self.any_type(depth - 1, namespace), "type": "map"}),
            _ => return self.record(depth - 1, namespace),
        };
        self.decorate(simple)
    }

    /// Starts a named type, and returns it with its namespace.
    fn named(&mut self, keyword: &str, enclosing: &str) -> (Value, String) {
        let simple = format!("T{}", self.names.len());
        let namespace = if self.one_in(3) { self.pick(NAMESPACES) } else { enclosing };
        let full = if namespace.is_empty() { simple.clone() } else { format!("{namespace}.{simple}") };
        let named = match self.below(3) {
            0 if namespace == enclosing => json!({"name": simple, "type": keyword}),
            1 if !namespace.is_empty() => json!({"type": keyword, "name": full, "namespace": "ignored"}),
            _ => json!({"namespace": namespace, "type": keyword, "name": simple}),
        };
        self.names.push(full);
        (self.decorate(named), namespace.to_owned())
    }

    fn record(&mut self, depth: usize, enclosing: &str) -> Value {
        let keyword = if self.one_in(20) { "error" } else { "record" };
        let (mut record, namespace) = self.named(keyword, enclosing);
        let count = self.below(5);
        record["fields"] =
            self.distinct(FIELDS, count).iter().map(|name| self.field(name, depth, &namespace)).collect();
        record
    }

    fn field(&mut self, name: &str, depth: usize, namespace: &str) -> Value {
        let mut field = json!({"type": self.any_type(depth, namespace), "name": name});
        if self.one_in(3) {
            field["default"] = self.any_json();
        }
        if self.one_in(10) {
            field["order"] = self.pick(&["ascending", "DESCENDING", "ignore"]).into();
        }
        self.decorate(field)
    }

    fn enumeration(&mut self, namespace: &str) -> Value {
        let mut enumeration = self.named("enum", namespace).0;
        let count = 1 + self.below(4);
        enumeration["symbols"] = self.distinct(SYMBOLS, count).into();
        if self.one_in(3) {
            enumeration["default"] = enumeration["symbols"][0].clone();
        }
        enumeration
    }

    pub fn fixed(&mut self, namespace: &str) -> Value {
        let mut fixed = self.named("fixed", namespace).0;
        let (size, logical) =
            self.pick(&[(0, ""), (3, ""), (16, "uuid"), (12, "duration"), (20, "decimal"), (5, "uuid")]);
        fixed["size"] = size.into();
        if !logical.is_empty() {
            fixed["logicalType"] = logical.into();
            fixed["precision"] = 47.into();
            fixed["scale"] = 2.into();
        }
        fixed
    }

    fn decorate(&mut self, mut object: Value) -> Value {
        for key in ["z.property", "doc", "a.property"] {
            if self.one_in(8) {
                object[key] = self.any_json();
            }
        }
        object
    }

    fn any_json(&mut self) -> Value {
        match self.below(9) {
            0 | 1 => Value::Null,
            2 => self.integer().into(),
            3 => self.pick(&[0.0, -1.5, 1e7, 1.25e-4, 0.1, 5e-324, f64::MAX]).into(),
            4 => self.one_in(2).into(),
            5 => json!([self.any_json(), 1]),
            6 => json!({"b": self.any_json(), "a": []}),
            _ => self.pick(TEXTS).into(),
        }
    }

    /// Makes one change of the kind that happens when a schema evolves. The result may be invalid.
    pub fn mutate(&mut self, schema: &mut Value) {
        let mut places = Vec::new();
        find_types(schema, String::new(), &mut places);
        let place = schema.pointer_mut(&self.pick(&places)).unwrap();
        match (self.below(8), &mut *place) {
            (0, Value::Array(branches)) if !branches.is_empty() => *place = self.pick(branches),
            (1..=3, Value::Array(branches)) if !branches.is_empty() => {
                drop(branches.remove(self.below(branches.len())))
            }
            (4, Value::Array(branches)) => branches.reverse(),
            (_, Value::Array(branches)) => branches.push(self.branch(1, "")),
            (0, _) => *place = json!(["null", place]),
            (1, Value::String(_)) => *place = self.any_type(1, ""),
            (1 | 2, Value::Object(object)) if object.contains_key("name") => self.rename(place),
            (_, Value::Object(object)) if object.contains_key("fields") => self.mutate_fields(&mut object["fields"]),
            (3, Value::Object(object)) if object.contains_key("symbols") => drop(object.remove("default")),
            (_, Value::Object(object)) if object.contains_key("symbols") => {
                let count = 1 + self.below(5);
                object["symbols"] = self.distinct(SYMBOLS, count).into();
            }
            (_, Value::Object(object)) if object.contains_key("size") => object["size"] = self.below(4).into(),
            _ => *place = self.pick(PRIMITIVES).into(),
        }
    }

    fn rename(&mut self, named: &mut Value) {
        let old = named["name"].as_str().unwrap().to_owned();
        match self.below(5) {
            0 => named["namespace"] = self.pick(NAMESPACES).into(),
            1 => named["name"] = "Renamed".into(),
            choice => {
                let alias = if choice == 2 { format!("{}.{old}", self.pick(NAMESPACES)) } else { old };
                named["name"] = self.pick(&["Renamed", "z.Renamed", "z.record"]).into();
                named["aliases"] = json!(["Unused", alias]);
            }
        }
    }

    fn mutate_fields(&mut self, fields: &mut Value) {
        let fields = fields.as_array_mut().unwrap();
        if fields.is_empty() || self.one_in(3) {
            return fields.push(self.field("added", 1, ""));
        }
        let index = self.below(fields.len());
        match self.below(7) {
            0 | 1 => drop(fields.remove(index)),
            2 => fields.rotate_left(index),
            3 => fields[index]["name"] = "renamed".into(),
            4 => fields[index]["aliases"] = json!([self.pick(FIELDS)]),
            _ => {
                fields[index]["aliases"] = json!(["unused", fields[index]["name"]]);
                fields[index]["name"] = "renamed".into();
            }
        }
    }

    /// Changes, removes or inserts a few bytes.
    pub fn corrupt(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..=self.below(3) {
            let at = self.below(bytes.len() + 1);
            match self.below(5) {
                0 => bytes.truncate(at),
                1 if at < bytes.len() => drop(bytes.remove(at)),
                2 | 3 if at < bytes.len() => bytes[at] = self.next() as u8,
                _ => bytes.insert(at, self.pick(b"\xff\x00\x01\x02[{\"/*\\")),
            }
        }
    }

    /// Replaces or removes one value somewhere in a document.
    pub fn corrupt_json(&mut self, json: &mut Value) {
        match json {
            Value::Array(items) if !items.is_empty() && !self.one_in(8) => {
                let index = self.below(items.len());
                self.corrupt_json(&mut items[index]);
            }
            Value::Object(entries) if !entries.is_empty() && !self.one_in(8) => {
                let key = entries.keys().nth(self.below(entries.len())).unwrap().clone();
                if self.one_in(4) { drop(entries.remove(&key)) } else { self.corrupt_json(&mut entries[&key]) }
            }
            _ => *json = self.any_json(),
        }
    }

    pub fn integer(&mut self) -> i64 {
        self.next() as i64 >> self.below(64)
    }

    fn bytes(&mut self, count: usize) -> Vec<u8> {
        (0..count).map(|_| self.next() as u8).collect()
    }

    /// Returns an unscaled decimal of up to 19 bytes, without a needless first byte.
    fn unscaled(&mut self) -> Vec<u8> {
        let count = self.pick(&[1, 1, 2, 8, 16, 17, 19]);
        num_bigint::BigInt::from_signed_bytes_be(&self.bytes(count)).to_signed_bytes_be()
    }

    /// Returns a payload in the form that the encoder writes. Returns `None` if the type has no small value.
    pub fn payload(&mut self, schema: &Schema) -> Option<Vec<u8>> {
        let mut payload = Vec::new();
        self.value(schema, schema.root, 0, &mut payload).map(|()| payload)
    }

    fn value(&mut self, schema: &Schema, id: TypeId, depth: usize, out: &mut Vec<u8>) -> Option<()> {
        let this = &schema.types[id];
        let count = self.below(if depth < 6 { 3 } else { 1 });
        let float = self.pick(&[0.0, -0.0, 1.5, 0.1, 3.0, 1e7, 1e-3, 1e21, f64::NAN, f64::INFINITY, f64::NEG_INFINITY]);
        match (&this.kind, this.logical) {
            _ if depth > 14 => return None,
            (Kind::Null, _) => {}
            (Kind::Boolean, _) => out.push(self.below(2) as u8),
            (Kind::Int, _) => write_long((self.integer() as i32).into(), out),
            (Kind::Long, _) => write_long(self.integer(), out),
            (Kind::Float, _) => {
                let random = Some(f32::from_bits(self.next() as u32)).filter(|number| count > 0 && !number.is_nan());
                out.extend(random.unwrap_or(float as f32).to_le_bytes());
            }
            (Kind::Double, _) => {
                let random = Some(f64::from_bits(self.next())).filter(|number| count > 0 && !number.is_nan());
                out.extend(random.unwrap_or(float).to_le_bytes());
            }
            (Kind::String, _) => write_bytes(self.pick(TEXTS).as_bytes(), out),
            (Kind::Bytes, Some(Logical::Decimal { .. })) => write_bytes(&self.unscaled(), out),
            (Kind::Bytes, Some(Logical::BigDecimal)) => {
                let mut inner = Vec::new();
                write_bytes(&self.unscaled(), &mut inner);
                write_long(self.pick(&[0, 2, 30, -3, 5000, i32::MIN]).into(), &mut inner);
                write_bytes(&inner, out);
            }
            (Kind::Bytes, _) => write_bytes(&self.bytes(count * 3), out),
            (Kind::Fixed(size), Some(Logical::Decimal { .. })) => {
                let unscaled = self.unscaled();
                out.resize(out.len() + size - unscaled.len(), if unscaled[0] >= 0x80 { 0xff } else { 0 });
                out.extend(unscaled);
            }
            (Kind::Fixed(size), _) => out.extend(self.bytes(*size)),
            (Kind::Enum(enumeration), _) => write_long(self.below(enumeration.symbols.len()) as i64, out),
            (Kind::Union(branches), _) => {
                let index = self.below(branches.len().max(1));
                write_long(index as i64, out);
                self.value(schema, branches.get(index)?.type_id, depth + 1, out)?;
            }
            (Kind::Record(record), _) => {
                record.fields.iter().try_for_each(|field| self.value(schema, field.type_id, depth + 1, out))?;
            }
            (Kind::Array(inner) | Kind::Map(inner), _) => {
                if count > 0 {
                    write_long(count as i64, out);
                }
                for key in self.distinct(FIELDS, count) {
                    if matches!(this.kind, Kind::Map(_)) {
                        write_bytes(key.as_bytes(), out);
                    }
                    self.value(schema, *inner, depth + 1, out)?;
                }
                out.push(0);
            }
        }
        Some(())
    }
}

/// Collects the JSON pointer of each type in a schema.
fn find_types(json: &Value, pointer: String, found: &mut Vec<String>) {
    for (index, branch) in json.as_array().into_iter().flatten().enumerate() {
        find_types(branch, format!("{pointer}/{index}"), found);
    }
    for (index, field) in json["fields"].as_array().into_iter().flatten().enumerate() {
        find_types(&field["type"], format!("{pointer}/fields/{index}/type"), found);
    }
    for key in ["items", "values"] {
        if let Some(inner) = json.get(key) {
            find_types(inner, format!("{pointer}/{key}"), found);
        }
    }
    found.push(pointer);
}
