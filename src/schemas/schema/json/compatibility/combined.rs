//! The rules for `allOf`, `anyOf` and `oneOf`, and for subschemas of different kinds.

use std::collections::{HashMap, VecDeque};

use super::shape::{Part, Shape};
use super::{Both, Compared, Comparison, Pair, Step};
use crate::json::graph::Combinator;

impl<'a> Comparison<'a> {
    /// Compares subschemas of different kinds. That can only succeed through a member of a combined schema.
    pub(super) fn different_shapes(&mut self, pair: Pair<'a>, shapes: &Both<Shape<'a>>) -> Compared {
        let candidates: Vec<Pair> = match (&shapes.writer, &shapes.reader) {
            (_, Shape::Combined(combinator, members)) if *combinator != Combinator::All || members.len() == 1 => {
                members.iter().map(|&reader| Both { reader, ..pair }).collect()
            }
            (Shape::Combined(combinator, members), _) if *combinator == Combinator::All || members.len() == 1 => {
                members.iter().map(|&writer| Both { writer, ..pair }).collect()
            }
            _ => Vec::new(),
        };
        for &candidate in &candidates {
            if self.is_compatible(candidate)? {
                return Ok(());
            }
        }
        // Kafka Connect has changed the type with which it writes decimals.
        if !(pair.writer.is_connect_bytes() && pair.reader.is_connect_bytes()) {
            self.report("TYPE_CHANGED", Step::Here, || expectations(pair));
            self.explain_closest(&candidates)?;
        }
        Ok(())
    }

    /// Compares two combined schemas. Each member of the shorter one needs a compatible member of its own in the other.
    pub(super) fn combined(
        &mut self,
        pair: Pair<'a>,
        combinators: Both<Combinator>,
        members: Both<&[Part<'a>]>,
    ) -> Compared {
        let (Both { writer, reader }, count) = (combinators, members.map(<[_]>::len));
        let is_widened = reader == Combinator::Any
            || (count.writer == 1 && (count.reader == 1 || reader == Combinator::One))
            || (count.reader == 1 && writer == Combinator::All);
        if writer != reader && !is_widened {
            self.report("COMBINED_TYPE_CHANGED", Step::Here, || {
                let reader = reader.keyword();
                let writer = writer.keyword();
                format!("{} ({reader} instead of {writer})", expectations(pair))
            });
            return Ok(());
        }
        if count.reader > count.writer && reader == Combinator::All {
            self.report("PRODUCT_TYPE_EXTENDED", Step::Here, || {
                format!(
                    "{} (the reader combines {} subschemas, the writer {})",
                    expectations(pair),
                    count.reader,
                    count.writer
                )
            });
        } else if count.reader < count.writer && writer != Combinator::All {
            self.report("SUM_TYPE_NARROWED", Step::Here, || {
                format!("{} ({} alternatives reduced to {})", expectations(pair), count.writer, count.reader)
            });
        }
        let mut matching = Matching::new(members);
        let mut unmatched = Vec::new();
        for member in 0..count.writer.min(count.reader) {
            if !self.find_partner(&mut matching, member)? {
                unmatched.push(member);
                if !self.is_explaining() {
                    break;
                }
            }
        }
        for member in unmatched {
            let part = matching.shorter[member];
            self.report("COMBINED_TYPE_SUBSCHEMAS_CHANGED", Step::Here, || {
                let (own, other) = if matching.is_writer_shorter { ("writer", "reader") } else { ("reader", "writer") };
                format!("the {own}'s subschema for {} has no compatible counterpart in the {other}", part.describe())
            });
            let free = (0..matching.longer.len()).filter(|&other| matching.owners[other].is_none());
            self.explain_closest(&free.map(|other| matching.pair(member, other)).collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Adds the messages of the only failed pair whose sides resemble each other. They name the property that changed.
    fn explain_closest(&mut self, candidates: &[Pair<'a>]) -> Compared {
        if !self.is_explaining() {
            return Ok(());
        }
        let mut similar = Vec::new();
        for &candidate in candidates {
            if self.shape(candidate.writer)?.resembles(&self.shape(candidate.reader)?) {
                similar.push(candidate);
            }
        }
        if let [only] = similar[..] { self.require(Step::Here, only) } else { Ok(()) }
    }

    /// Matches a member of the shorter list, moving others to new partners if needed (an augmenting path).
    fn find_partner(&mut self, matching: &mut Matching<'a, '_>, start: usize) -> Compared<bool> {
        // For each member of the longer list that the search reached, the member that it was reached from.
        let mut reached_from = HashMap::new();
        let mut queue = VecDeque::from([start]);
        while let Some(member) = queue.pop_front() {
            // Members mostly keep their order, so the search starts after the previous partner.
            for other in (matching.next..matching.longer.len()).chain(0..matching.next) {
                self.budget.spend(1)?;
                if reached_from.contains_key(&other) || !self.is_compatible(matching.pair(member, other))? {
                    continue;
                }
                reached_from.insert(other, member);
                let Some(owner) = matching.owners[other] else {
                    matching.augment(other, &reached_from);
                    return Ok(true);
                };
                queue.push_back(owner);
            }
        }
        Ok(false)
    }
}

fn expectations(pair: Pair) -> String {
    format!("the reader expects {}, but the writer has {}", pair.reader.describe(), pair.writer.describe())
}

/// A one-to-one assignment between the members of two combined schemas.
struct Matching<'a, 'm> {
    is_writer_shorter: bool,
    shorter: &'m [Part<'a>],
    longer: &'m [Part<'a>],
    /// The partner of each member of `shorter`.
    partners: Vec<Option<usize>>,
    /// The partner of each member of `longer`.
    owners: Vec<Option<usize>>,
    /// The member of `longer` to try first.
    next: usize,
}

impl<'a, 'm> Matching<'a, 'm> {
    fn new(Both { writer, reader }: Both<&'m [Part<'a>]>) -> Self {
        let is_writer_shorter = writer.len() <= reader.len();
        let (shorter, longer) = if is_writer_shorter { (writer, reader) } else { (reader, writer) };
        let (partners, owners) = (vec![None; shorter.len()], vec![None; longer.len()]);
        Matching { is_writer_shorter, shorter, longer, partners, owners, next: 0 }
    }

    fn pair(&self, member: usize, other: usize) -> Pair<'a> {
        let member = self.shorter[member];
        let other = self.longer[other];
        if self.is_writer_shorter {
            Both { writer: member, reader: other }
        } else {
            Both { writer: other, reader: member }
        }
    }

    /// Reassigns the partners along the path that ends at a free member of `longer`.
    fn augment(&mut self, free: usize, reached_from: &HashMap<usize, usize>) {
        self.next = free + 1;
        let mut released = Some(free);
        while let Some(other) = released {
            let member = reached_from[&other];
            self.owners[other] = Some(member);
            released = self.partners[member].replace(other);
        }
    }
}
