//! What a statement has learned from the schemas of the records that it has read. SQLite passes only text to functions,
//! so they cannot get it from the value.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use foldhash::HashSet;
use logbus_schema::DataType;
use parking_lot::RwLock;

use crate::json;

#[derive(Default)]
pub struct SeenSchemas {
    /// The names of the branches of unions.
    branches: RwLock<HashSet<String>>,
    has_unions: AtomicBool,
    has_decimals: AtomicBool,
}

impl SeenSchemas {
    pub(crate) fn add(&self, data_type: &DataType) {
        match data_type {
            DataType::Decimal(_) => self.has_decimals.store(true, Relaxed),
            DataType::Array(items) | DataType::Map(_, items) => self.add(items),
            DataType::Record(fields) => fields.iter().for_each(|field| self.add(&field.data_type)),
            DataType::Union(branches) => {
                self.has_unions.store(true, Relaxed);
                self.branches.write().extend(branches.iter().map(|branch| branch.name.clone()));
                branches.iter().for_each(|branch| self.add(&branch.data_type));
            }
            _ => {}
        }
    }

    /// Returns whether text that spells a number may be a decimal.
    pub(crate) fn has_decimals(&self) -> bool {
        self.has_decimals.load(Relaxed)
    }

    pub(crate) fn is_branch(&self, name: &str) -> bool {
        self.branches.read().contains(name)
    }

    /// Returns the value inside, if the JSON is the wrapper of a union's branch, such as `{"long":5}`.
    pub(crate) fn wrapped<'a>(&self, json: &'a str) -> Option<&'a str> {
        let after_brace = json.strip_prefix("{\"").filter(|_| self.has_unions.load(Relaxed))?;
        after_brace.split_once('"').filter(|(name, _)| self.is_branch(name))?;
        let mut count = 0;
        let mut inner = None;
        json::members(json, |_| Some(()), |(), value| (count, inner) = (count + 1, Some(value))).ok()?;
        inner.filter(|_| count == 1)
    }

    /// Removes the wrapper of a union's branch. A record keeps it, because it tells the branches apart.
    pub(crate) fn unwrap_scalar<'a>(&self, json: &'a str) -> &'a str {
        self.wrapped(json).filter(|inner| !inner.starts_with('{')).unwrap_or(json)
    }
}
