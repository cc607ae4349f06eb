//! The types that JSON text cannot express, kept in a table beside the text.

/// The type of a decoded value whose JSON form is ambiguous.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tag {
    /// An object that only names the type of its last member: a branch of an Avro union, or a Protobuf `Any`.
    Wrapper,
    /// A string with an exact number.
    Decimal,
    /// A string with an instant.
    Timestamp,
    /// A string with a date and a time, without an offset.
    LocalTimestamp,
    /// A string with a date.
    Date,
    /// A string with a time of day.
    Time,
    /// A string with bytes in base64.
    Bytes,
    /// A string with a message of an unknown type in base64.
    Opaque,
}

/// The tags of a JSON text, by the position of each value's first byte.
#[derive(Debug, Default)]
pub struct Tags {
    /// Sorted by position. `None` if tags are discarded.
    entries: Option<Vec<(usize, Tag)>>,
}

impl Tags {
    /// Creates a table that keeps tags. The default one discards them, so that plain decoding does not allocate.
    pub const fn recording() -> Tags {
        Tags { entries: Some(Vec::new()) }
    }

    /// Creates an empty table that keeps tags if this one does.
    #[must_use]
    pub fn empty_like(&self) -> Tags {
        Tags { entries: self.entries.as_ref().map(|_| Vec::new()) }
    }

    /// Tags the value at a position after all earlier ones.
    #[inline]
    pub fn push(&mut self, position: usize, tag: Tag) {
        if let Some(entries) = &mut self.entries {
            entries.push((position, tag));
        }
    }

    /// Returns the tag of the value at a position.
    pub fn get(&self, position: usize) -> Option<Tag> {
        let entries = self.entries.as_ref()?;
        entries.binary_search_by_key(&position, |entry| entry.0).ok().map(|index| entries[index].1)
    }

    /// Removes all tags. With `must_record`, the table keeps tags from now on.
    #[inline]
    pub fn reset(&mut self, must_record: bool) {
        match &mut self.entries {
            Some(entries) => entries.clear(),
            None if must_record => self.entries = Some(Vec::new()),
            None => {}
        }
    }

    /// Removes the tags at and after a position.
    pub fn truncate(&mut self, position: usize) {
        if let Some(entries) = &mut self.entries {
            entries.truncate(entries.partition_point(|entry| entry.0 < position));
        }
    }

    /// Records that the opening of a wrapper, of `length` bytes, was inserted at a position.
    pub(crate) fn insert_wrapper(&mut self, position: usize, length: usize) {
        if let Some(entries) = &mut self.entries {
            let index = entries.partition_point(|entry| entry.0 < position);
            entries[index..].iter_mut().for_each(|entry| entry.0 += length);
            entries.insert(index, (position, Tag::Wrapper));
        }
    }

    /// Adds the tags of a text that was appended at a position.
    pub(crate) fn append(&mut self, position: usize, other: Tags) {
        other.entries.into_iter().flatten().for_each(|(at, tag)| self.push(position + at, tag));
    }
}
