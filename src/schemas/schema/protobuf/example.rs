//! Builds an example of a Protobuf message, as readable JSON.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use super::Schema;
use super::types::{Field, Message, Shape, Type, Types, WellKnown};
use crate::example::{self, Bounds};

impl Schema {
    pub(crate) fn example(&self, message: &[u32]) -> Option<Value> {
        let types = self.types();
        let found = self.messages_at(message).next()?;
        let index = types.messages.iter().position(|message| message.name == found.full_name())?;
        of_type(types, Type::Message(index), &mut Bounds::default())
    }
}

fn of_type(types: &Types, kind: Type, bounds: &mut Bounds) -> Option<Value> {
    bounds.step()?;
    match kind {
        Type::Double | Type::Float => Some(1.5.into()),
        Type::Integer(_) => Some(1.into()),
        Type::Bool => Some(false.into()),
        Type::String => Some(example::TEXT.into()),
        Type::Bytes => Some(example::BYTES.into()),
        Type::Enum(index) => {
            let enumeration = &types.enums[index];
            bounds.string(enumeration.names.get(&enumeration.default)?)
        }
        Type::Message(index) | Type::Group(index) => {
            bounds.enter(index)?;
            let value = of_message(types, &types.messages[index], bounds);
            bounds.leave();
            value
        }
    }
}

fn of_field(types: &Types, field: &Field, bounds: &mut Bounds) -> Option<Value> {
    if let Some((key, value)) = types.map_entry(field) {
        let key = match key.kind {
            Type::Bool => "true",
            Type::Integer(_) => "1",
            _ => example::MAP_KEY,
        };
        return Some(of_type(types, value.kind, bounds).map(|value| (key, value)).into_iter().collect());
    }

    let value = of_type(types, field.kind, bounds);
    if matches!(field.shape, Shape::List | Shape::PackedList) { Some(value.into_iter().collect()) } else { value }
}

fn of_message(types: &Types, message: &Message, bounds: &mut Bounds) -> Option<Value> {
    match message.well_known {
        Some(WellKnown::Any) => Some(json!({})),
        Some(WellKnown::Timestamp) => Some(example::TIMESTAMP.into()),
        Some(WellKnown::Duration) => Some("1.5s".into()),
        Some(WellKnown::FieldMask | WellKnown::Value) => Some(example::TEXT.into()),
        Some(WellKnown::Decimal) => Some("1.5".into()),
        Some(WellKnown::Wrapper) => of_field(types, message.fields.first()?, bounds),
        None => of_fields(types, message, bounds),
    }
}

fn of_fields(types: &Types, message: &Message, bounds: &mut Bounds) -> Option<Value> {
    let mut object = Map::new();
    let mut set_oneofs = HashSet::new();
    for field in &message.fields {
        let is_required = field.shape == Shape::Required;
        let is_excluded = field.oneof.is_some_and(|oneof| set_oneofs.contains(&oneof));
        if !is_required && (is_excluded || !bounds.allows_optional()) {
            continue;
        }

        bounds.add_text(&field.name)?;
        match of_field(types, field, bounds) {
            Some(value) => {
                object.insert(field.name.clone(), value);
                set_oneofs.extend(field.oneof);
            }
            None if is_required => return None,
            None => {}
        }
    }
    Some(object.into())
}
