//! Index of the resource patterns of one resource type.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use logbus_model::acl::PatternType;

use super::WILDCARD;

/// Values keyed by resource pattern: literal, prefixed or wildcard.
#[derive(Clone, Debug)]
pub(super) struct ByName<T> {
    whole: HashMap<Box<str>, T, RandomState>,
    beginnings: HashMap<Box<str>, T, RandomState>,
    /// Distinct prefix lengths in ascending order, so that a match costs one lookup per length, not one per prefix.
    lengths: Vec<usize>,
}

impl<T> Default for ByName<T> {
    fn default() -> ByName<T> {
        ByName { whole: HashMap::default(), beginnings: HashMap::default(), lengths: Vec::new() }
    }
}

impl<T: Default> ByName<T> {
    /// Returns the value for a pattern, inserting the default if there is none.
    pub(super) fn entry(&mut self, name: &str, pattern: PatternType) -> &mut T {
        let values = match pattern {
            PatternType::Prefixed => {
                if let Err(at) = self.lengths.binary_search(&name.len()) {
                    self.lengths.insert(at, name.len());
                }
                &mut self.beginnings
            }
            _ => &mut self.whole,
        };
        values.entry(name.into()).or_default()
    }
}

impl<T> ByName<T> {
    /// Returns the values whose pattern matches a resource name.
    pub(super) fn about<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a T> {
        let all = if name == WILDCARD { None } else { self.whole.get(WILDCARD) };
        let fitting = self.lengths.iter().take_while(|length| **length <= name.len());
        let beginnings = fitting.filter_map(|length| self.beginnings.get(name.get(..*length)?));
        self.whole.get(name).into_iter().chain(all).chain(beginnings)
    }

    /// Returns every value with its name and pattern type.
    pub(super) fn all(&self) -> impl Iterator<Item = (&str, PatternType, &T)> {
        let whole = self.whole.iter().map(|(name, value)| (&**name, PatternType::Literal, value));
        whole.chain(self.beginnings.iter().map(|(name, value)| (&**name, PatternType::Prefixed, value)))
    }
}
