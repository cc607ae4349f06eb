//! Compares the messages with the incidents that were planted. It knows the documented delays, and none of the rules.

use std::ops::RangeInclusive;

use logbus_findings::Kind;

/// A message that a receiver got.
#[derive(Debug)]
pub(super) struct Sent {
    pub(super) at: i64,
    pub(super) receiver: String,
    pub(super) kind: Kind,
    pub(super) is_end: bool,
    pub(super) cause: String,
}

/// An alert that some receivers must get, once.
#[derive(Clone, Debug)]
pub(super) struct Expected {
    pub(super) receivers: &'static [&'static str],
    /// The kinds that describe the incident correctly.
    pub(super) kinds: &'static [Kind],
    pub(super) start: RangeInclusive<i64>,
    pub(super) end: RangeInclusive<i64>,
    /// Whether the docs allow the alert, but do not promise it.
    pub(super) is_optional: bool,
}

#[derive(Default)]
pub(super) struct Oracle(pub(super) Vec<Expected>);

impl Oracle {
    /// Returns the first mismatch, with its time.
    pub(super) fn verify(&self, messages: &[Sent]) -> Result<(), (i64, String)> {
        let (mut unmatched, mut mismatches): (Vec<&Sent>, _) = (messages.iter().collect(), Vec::new());
        for expected in &self.0 {
            for receiver in expected.receivers {
                let mut take = |kinds: &[Kind], is_end: bool, times: &RangeInclusive<i64>| {
                    let fits = |sent: &&Sent| {
                        sent.receiver == *receiver && sent.is_end == is_end && kinds.contains(&sent.kind)
                    };
                    let at = unmatched.iter().position(|sent| fits(sent) && times.contains(&sent.at))?;
                    Some(unmatched.remove(at).kind)
                };
                let (what, times) = match take(expected.kinds, false, &expected.start) {
                    Some(kind) if take(&[kind], true, &expected.end).is_none() => ("end", &expected.end),
                    None if !expected.is_optional => ("start", &expected.start),
                    _ => continue,
                };
                let kinds = expected.kinds;
                mismatches.push((*times.end(), format!("{receiver} got no {what} of {kinds:?} in {times:?}")));
            }
        }
        mismatches.extend(unmatched.iter().map(|Sent { at, receiver, kind, is_end, cause }| {
            let what = if *is_end { "end" } else { "start" };
            (*at, format!("{receiver} got an unexpected {what} of {kind:?} at {at}: {cause}"))
        }));
        mismatches.into_iter().min_by_key(|(at, _)| *at).map_or(Ok(()), Err)
    }
}
