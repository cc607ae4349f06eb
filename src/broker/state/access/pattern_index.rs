//! Index of the resource patterns of one resource type.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use logbus_model::acl::PatternType;

use super::WILDCARD;

/// Values keyed by resource pattern: literal, prefixed or wildcard.
#[derive(Clone, Debug)]
pub(super) struct PatternIndex<T> {
    literals: HashMap<Box<str>, T, RandomState>,
    prefixes: HashMap<Box<str>, T, RandomState>,
    /// Distinct prefix lengths in ascending order, so that a match costs one lookup per length, not one per prefix.
    prefix_lengths: Vec<usize>,
}

impl<T> Default for PatternIndex<T> {
    fn default() -> PatternIndex<T> {
        PatternIndex { literals: HashMap::default(), prefixes: HashMap::default(), prefix_lengths: Vec::new() }
    }
}

impl<T: Default> PatternIndex<T> {
    /// Returns the value for a pattern, inserting the default if there is none.
    pub(super) fn entry(&mut self, name: &str, pattern: PatternType) -> &mut T {
        let values = match pattern {
            PatternType::Prefixed => {
                if let Err(at) = self.prefix_lengths.binary_search(&name.len()) {
                    self.prefix_lengths.insert(at, name.len());
                }
                &mut self.prefixes
            }
            _ => &mut self.literals,
        };
        values.entry(name.into()).or_default()
    }
}

impl<T> PatternIndex<T> {
    /// Returns the values whose pattern matches a resource name.
    pub(super) fn matching<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a T> {
        let wildcard = if name == WILDCARD { None } else { self.literals.get(WILDCARD) };
        let fitting = self.prefix_lengths.iter().take_while(|length| **length <= name.len());
        let prefixed = fitting.filter_map(|length| self.prefixes.get(name.get(..*length)?));
        self.literals.get(name).into_iter().chain(wildcard).chain(prefixed)
    }

    /// Returns every value with its name and pattern type.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, PatternType, &T)> {
        let literals = self.literals.iter().map(|(name, value)| (&**name, PatternType::Literal, value));
        literals.chain(self.prefixes.iter().map(|(name, value)| (&**name, PatternType::Prefixed, value)))
    }
}
