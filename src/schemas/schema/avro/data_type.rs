//! Converts an Avro type to a [`DataType`].

use super::Schema;
use super::logical::Logical;
use super::time::Temporal;
use super::types::{Kind, TypeId};
use crate::data_type::{DataType, Expansion, Field};

impl Schema {
    pub(crate) fn data_type(&self, keeps_unions: bool) -> DataType {
        let mut expansion = Expansion::default();
        expansion.keeps_unions = keeps_unions;
        self.convert(self.root, &mut expansion)
    }

    fn convert(&self, id: TypeId, expansion: &mut Expansion) -> DataType {
        let this = &self.types[id];
        match (this.logical, &this.kind) {
            (Some(Logical::Decimal { precision, scale }), _) => DataType::Decimal(Some((precision, scale))),
            (Some(Logical::BigDecimal), _) => DataType::Decimal(None),
            (Some(Logical::Temporal(Temporal::Date)), _) => DataType::Date,
            (Some(Logical::Temporal(Temporal::Time(_))), _) => DataType::Time,
            (Some(Logical::Temporal(Temporal::Timestamp(_))), _) => DataType::Timestamp,
            (Some(Logical::Temporal(Temporal::LocalTimestamp(_))), _) => DataType::LocalTimestamp,
            (Some(Logical::Uuid | Logical::Duration), _) | (_, Kind::String | Kind::Enum(_)) => DataType::String,
            (_, Kind::Null) => DataType::Any,
            (_, Kind::Boolean) => DataType::Boolean,
            (_, Kind::Int) => DataType::Int,
            (_, Kind::Long) => DataType::Long,
            (_, Kind::Float) => DataType::Float,
            (_, Kind::Double) => DataType::Double,
            (_, Kind::Bytes | Kind::Fixed(_)) => DataType::Bytes,
            (_, Kind::Array(items)) => {
                expansion.nested(id, |inner| DataType::Array(self.convert(*items, inner).into()))
            }
            (_, Kind::Map(values)) => expansion
                .nested(id, |inner| DataType::Map(DataType::String.into(), self.convert(*values, inner).into())),
            (_, Kind::Union(branches)) => {
                let present = branches.iter().map(|branch| branch.type_id).filter(|branch| !self.is_nullable(*branch));
                match present.collect::<Vec<_>>()[..] {
                    [] => DataType::Any,
                    [only] => self.convert(only, expansion),
                    _ if !expansion.keeps_unions => DataType::Any,
                    ref several => {
                        expansion.add_fields(several.len());
                        let branch = |id: &TypeId| Field {
                            name: self.types[*id].branch_name().to_owned(),
                            data_type: self.convert(*id, expansion),
                            is_nullable: true,
                        };
                        DataType::Union(several.iter().map(branch).collect())
                    }
                }
            }
            (_, Kind::Record(record)) => expansion.nested(id, |inner| {
                inner.add_fields(record.fields.len());
                let fields = record.fields.iter().map(|field| Field {
                    name: field.name.clone(),
                    data_type: self.convert(field.type_id, inner),
                    is_nullable: self.is_nullable(field.type_id),
                });
                DataType::Record(fields.collect())
            }),
        }
    }

    fn is_nullable(&self, id: TypeId) -> bool {
        match &self.types[id].kind {
            Kind::Union(branches) => branches.iter().any(|branch| self.is_nullable(branch.type_id)),
            kind => matches!(kind, Kind::Null),
        }
    }
}
