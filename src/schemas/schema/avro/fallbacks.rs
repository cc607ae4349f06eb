//! The values that a reader gives to the fields that an older record lacks.

use super::types::Kind;
use super::{Schema, decode, encode};
use crate::{Fallback, Output, Tags};

impl Schema {
    pub(crate) fn fallbacks(&self) -> Vec<Fallback> {
        let Kind::Record(record) = &self.types[self.root].kind else { return Vec::new() };
        let mut defaults = encode::Defaults::default();
        let fields = record.fields.iter().filter(|field| field.default.is_some() || !field.aliases.is_empty());
        let fallbacks = fields.map(|field| {
            let default = field.default.as_ref().and_then(|default| {
                let payload = defaults.encode(self, field.type_id, default).ok()?;
                let mut json = Vec::new();
                decode::decode(self, field.type_id, &payload, Output::default(), &mut json, &mut Tags::default())
                    .ok()?;
                String::from_utf8(json).ok()
            });
            Fallback { field: field.name.clone(), aliases: field.aliases.clone(), default }
        });
        fallbacks.collect()
    }
}
