//! The limits and the sample values that the examples of all schema languages share.

use serde_json::Value;

pub(crate) const TEXT: &str = "text";
/// The base64 of `bytes`.
pub(crate) const BYTES: &str = "Ynl0ZXM=";
pub(crate) const UUID: &str = "123e4567-e89b-42d3-a456-426614174000";
pub(crate) const DATE: &str = "2026-01-31";
pub(crate) const TIME: &str = "12:00:00";
pub(crate) const LOCAL_TIMESTAMP: &str = "2026-01-31T12:00:00";
pub(crate) const TIMESTAMP: &str = "2026-01-31T12:00:00Z";
pub(crate) const MAP_KEY: &str = "key";

/// Maximum length of a string, of bytes or of an array that a schema may require.
pub(crate) const MAX_LENGTH: usize = 1024;
/// Beyond this nesting, or this number of steps, an example gets only what its schema requires.
const OPTIONAL_DEPTH: usize = 8;
const OPTIONAL_STEPS: usize = 1_000;
/// Beyond these, there is no example. Types that refer to each other can expand exponentially.
const MAX_DEPTH: usize = 48;
const MAX_STEPS: usize = 20_000;
/// The amount of text that counts as one step.
const BYTES_PER_STEP: usize = 64;

/// Bounds the work and the size of one example.
#[derive(Default)]
pub(crate) struct Bounds {
    path: Vec<usize>,
    steps: usize,
}

impl Bounds {
    /// Counts one step. Returns `None` if there are too many.
    pub fn step(&mut self) -> Option<()> {
        self.add_text("")
    }

    /// Counts a text that is copied from the schema. Returns `None` if there is too much.
    pub fn add_text(&mut self, text: &str) -> Option<()> {
        self.steps += 1 + text.len() / BYTES_PER_STEP;
        (self.steps <= MAX_STEPS).then_some(())
    }

    /// Counts a text, and returns it as a value.
    pub fn string(&mut self, text: &str) -> Option<Value> {
        self.add_text(text).map(|()| text.into())
    }

    /// Returns whether the example is still small enough for content that the schema does not require.
    pub const fn allows_optional(&self) -> bool {
        self.path.len() <= OPTIONAL_DEPTH && self.steps <= OPTIONAL_STEPS
    }

    /// Enters the type with this index. Returns `None` if it contains itself or is nested too deeply.
    pub fn enter(&mut self, index: usize) -> Option<()> {
        if self.path.contains(&index) || self.path.len() >= MAX_DEPTH {
            return None;
        }
        self.path.push(index);
        Some(())
    }

    /// Leaves the type that was entered last.
    pub fn leave(&mut self) {
        self.path.pop();
    }
}

#[cfg(test)]
mod tests;
