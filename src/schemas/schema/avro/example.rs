//! Builds an example of an Avro type, as readable JSON.

use logbus_model::base64_encode;
use serde_json::{Map, Value, json};

use super::Schema;
use super::logical::Logical;
use super::time::Temporal;
use super::types::{Branch, Kind, Record, TypeId};
use super::unions::{self, Choice};
use crate::example::{self, Bounds};

impl Schema {
    pub(crate) fn example(&self) -> Option<Value> {
        self.example_of(self.root, &mut Bounds::default())
    }

    fn example_of(&self, id: TypeId, bounds: &mut Bounds) -> Option<Value> {
        bounds.step()?;
        let this = &self.types[id];
        if let Some(logical) = this.logical {
            return Some(logical_example(logical).into());
        }

        match &this.kind {
            Kind::Null => Some(Value::Null),
            Kind::Boolean => Some(false.into()),
            Kind::Int | Kind::Long => Some(1.into()),
            Kind::Float | Kind::Double => Some(1.5.into()),
            Kind::Bytes => Some(example::BYTES.into()),
            Kind::String => Some(example::TEXT.into()),
            Kind::Fixed(size) if *size > example::MAX_LENGTH => None,
            Kind::Fixed(size) => bounds.string(&base64_encode(&vec![0; *size])),
            Kind::Enum(enumeration) => bounds.string(enumeration.symbols.first()?),
            Kind::Array(items) => Some(self.optional_example(*items, bounds).into_iter().collect()),
            Kind::Map(values) => {
                let entry = self.optional_example(*values, bounds).map(|value| (example::MAP_KEY, value));
                Some(entry.into_iter().collect())
            }
            Kind::Union(branches) => self.union_example(branches, bounds),
            Kind::Record(record) => {
                bounds.enter(id)?;
                let value = self.record_example(record, bounds);
                bounds.leave();
                value
            }
        }
    }

    fn optional_example(&self, id: TypeId, bounds: &mut Bounds) -> Option<Value> {
        if bounds.allows_optional() { self.example_of(id, bounds) } else { None }
    }

    fn record_example(&self, record: &Record, bounds: &mut Bounds) -> Option<Value> {
        let mut object = Map::new();
        for field in &record.fields {
            bounds.add_text(&field.name)?;
            object.insert(field.name.clone(), self.example_of(field.type_id, bounds)?);
        }
        Some(object.into())
    }

    /// Uses the first branch that has an example. Null comes last, because it shows nothing of the type.
    fn union_example(&self, branches: &[Branch], bounds: &mut Bounds) -> Option<Value> {
        let is_null = |branch: &Branch| matches!(self.types[branch.type_id].kind, Kind::Null);
        let is_nullable = branches.iter().any(is_null);

        for (index, branch) in branches.iter().enumerate().filter(|(_, branch)| !is_null(branch)) {
            if is_nullable && !bounds.allows_optional() {
                break;
            }
            bounds.step()?;
            let Some(value) = self.example_of(branch.type_id, bounds) else { continue };
            if matches!(unions::choose(&self.types, branches, &value), Some(Choice::Bare(chosen)) if chosen == index) {
                return Some(value);
            }

            let name = self.types[branch.type_id].branch_name();
            bounds.add_text(name)?;
            return Some(json!({name: value}));
        }
        is_nullable.then_some(Value::Null)
    }
}

const fn logical_example(logical: Logical) -> &'static str {
    match logical {
        // Zero fits every precision and scale.
        Logical::Decimal { .. } | Logical::BigDecimal => "0",
        Logical::Uuid => example::UUID,
        Logical::Duration => "P1M2DT3.5S",
        Logical::Temporal(Temporal::Date) => example::DATE,
        Logical::Temporal(Temporal::Time(_)) => example::TIME,
        Logical::Temporal(Temporal::Timestamp(_)) => example::TIMESTAMP,
        Logical::Temporal(Temporal::LocalTimestamp(_)) => example::LOCAL_TIMESTAMP,
    }
}
