//! Message indexes: the path from a file to one of its messages, which precedes each payload.
//!
//! Clients disagree about the entry message of a map field. Those that work on descriptors (Python, Go, and Java with
//! generated classes) count it at the position of its field. Java does not count it in text with `map<K, V>`, nor when
//! it normalizes. Both agree if the entry comes after the declared messages, so that is its place in a schema from
//! text. The entries of a schema from a descriptor stay where they are.

use std::collections::HashSet;

use prost_reflect::MessageDescriptor;
use prost_reflect::prost_types::{DescriptorProto, FieldDescriptorProto};

use super::Schema;
use super::validate::group_name;

/// Starts the path to a message in another file of a descriptor set. The message's index in the pool follows.
const OTHER_FILE: u32 = u32::MAX;

#[derive(Clone, Copy)]
enum Counting {
    /// As in the descriptor that the registry serves.
    Served,
    /// As in the descriptor that `protoc` makes of the text.
    Protoc,
    WithoutMapEntries,
}

/// Returns the positions of a scope's messages, with those that maps and groups declare implicitly at the end.
pub(crate) fn served_order<'a>(
    messages: &[DescriptorProto],
    fields: impl Iterator<Item = &'a FieldDescriptorProto>,
) -> Vec<usize> {
    let groups: HashSet<&str> = fields.filter_map(group_name).collect();
    let mut order: Vec<usize> = (0..messages.len()).collect();
    order.sort_by_key(|&position| {
        let message = &messages[position];
        let is_map_entry = message.options.as_ref().is_some_and(|options| options.map_entry());
        (is_map_entry || groups.contains(message.name())).then(|| message.name())
    });
    order
}

impl Schema {
    /// Returns the messages that a producer can have meant with these indexes, the most likely first.
    pub(super) fn messages_at(&self, indexes: &[u32]) -> impl Iterator<Item = MessageDescriptor> {
        let countings = [Counting::Served, Counting::Protoc, Counting::WithoutMapEntries];
        countings.into_iter().filter_map(|counting| self.message_at(indexes, counting))
    }

    fn message_at(&self, indexes: &[u32], counting: Counting) -> Option<MessageDescriptor> {
        let (first, rest) = match *indexes {
            [OTHER_FILE, index] if self.is_descriptor_set => {
                return self.file.parent_pool().all_messages().nth(index as usize);
            }
            [] => (0, &[][..]),
            [first, ref rest @ ..] => (first as usize, rest),
        };
        let position = match counting {
            Counting::Served if !self.written.extension.is_empty() => {
                *served_order(&self.written.message_type, self.written.extension.iter()).get(first)?
            }
            _ => first,
        };
        let mut written = self.written.message_type.get(position)?;
        let mut message = self.file.messages().nth(position)?;
        for &index in rest {
            let position = match counting {
                Counting::Served => *nested_order(written).get(index as usize)?,
                Counting::Protoc => index as usize,
                Counting::WithoutMapEntries => {
                    message
                        .child_messages()
                        .enumerate()
                        .filter(|(_, child)| !child.is_map_entry())
                        .nth(index as usize)?
                        .0
                }
            };
            written = written.nested_type.get(position)?;
            let child = message.child_messages().nth(position)?;
            message = child;
        }
        Some(message).filter(|message| !message.is_map_entry())
    }

    /// Finds a message by its full name or by the end of it. If several match, the schema's own file is preferred, and
    /// then the least nested message. A tie finds nothing.
    pub(crate) fn find_message(&self, name: &str) -> Option<Vec<u32>> {
        let full_name = name.strip_prefix('.').unwrap_or(name);
        let suffix = format!(".{name}");
        let mut matches: Vec<_> = (self.file.parent_pool().all_messages().zip(0..))
            .filter(|(message, _)| message.full_name() == full_name || message.full_name().ends_with(&suffix))
            .filter(|(message, _)| !message.is_map_entry())
            .map(|(message, index)| {
                let is_imported = message.parent_file() != self.file;
                ((message.full_name() != full_name, is_imported, message.path().len()), index, message)
            })
            .filter(|((_, is_imported, _), ..)| self.is_descriptor_set || !is_imported)
            .collect();
        matches.sort_by_key(|(rank, ..)| *rank);
        let (rank @ (_, is_imported, _), index, message) = matches.first()?;
        if matches.get(1).is_some_and(|(second, ..)| second == rank) {
            return None;
        } else if *is_imported {
            return Some(vec![OTHER_FILE, *index]);
        }
        let mut messages = &self.written.message_type;
        let mut order = served_order(messages, self.written.extension.iter());
        // A descriptor path alternates between field numbers and positions.
        (message.path().iter().skip(1).step_by(2))
            .map(|&position| {
                let index = order.iter().position(|&other| other == position as usize)?;
                let written = messages.get(position as usize)?;
                (messages, order) = (&written.nested_type, nested_order(written));
                Some(index as u32)
            })
            .collect()
    }
}

pub(crate) fn nested_order(message: &DescriptorProto) -> Vec<usize> {
    served_order(&message.nested_type, message.field.iter().chain(&message.extension))
}
