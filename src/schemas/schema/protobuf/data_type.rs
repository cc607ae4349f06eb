//! Converts a Protobuf message to a [`DataType`].

use super::Schema;
use super::types::{self, Message, Shape, Type, Types, WellKnown};
use crate::data_type::{DataType, Expansion, Field};

impl Schema {
    pub(crate) fn data_type(&self, message: &[u32]) -> DataType {
        let types = self.types();
        let found = self.messages_at(message).next();
        let index = found.and_then(|found| types.messages.iter().position(|message| message.name == found.full_name()));
        index.map_or(DataType::Any, |index| of_type(types, Type::Message(index), &mut Expansion::default()))
    }
}

fn of_field(types: &Types, field: &types::Field, expansion: &mut Expansion) -> DataType {
    match (types.map_entry(field), field.shape) {
        (Some((key, value)), _) => {
            DataType::Map(of_type(types, key.kind, expansion).into(), of_type(types, value.kind, expansion).into())
        }
        (None, Shape::List | Shape::PackedList) => DataType::Array(of_type(types, field.kind, expansion).into()),
        (None, _) => of_type(types, field.kind, expansion),
    }
}

fn of_type(types: &Types, kind: Type, expansion: &mut Expansion) -> DataType {
    match kind {
        Type::Double => DataType::Double,
        Type::Float => DataType::Float,
        Type::Integer(integer) if integer.is_signed() && !integer.is_64_bit() => DataType::Int,
        Type::Integer(_) => DataType::Long,
        Type::Bool => DataType::Boolean,
        Type::String | Type::Enum(_) => DataType::String,
        Type::Bytes => DataType::Bytes,
        Type::Message(index) | Type::Group(index) => {
            expansion.nested(index, |inner| of_message(types, &types.messages[index], inner))
        }
    }
}

fn of_message(types: &Types, message: &Message, expansion: &mut Expansion) -> DataType {
    match message.well_known {
        Some(WellKnown::Timestamp) => DataType::Timestamp,
        Some(WellKnown::Duration | WellKnown::FieldMask) => DataType::String,
        Some(WellKnown::Decimal) => DataType::Decimal(None),
        Some(WellKnown::Any | WellKnown::Value) => DataType::Any,
        Some(WellKnown::Wrapper) => {
            message.fields.first().map_or(DataType::Any, |only| of_field(types, only, expansion))
        }
        None => {
            expansion.add_fields(message.fields.len());
            let fields = message.fields.iter().map(|field| Field {
                name: field.name.clone(),
                data_type: of_field(types, field, expansion),
                is_nullable: field.shape == Shape::Optional,
            });
            DataType::Record(fields.collect())
        }
    }
}
