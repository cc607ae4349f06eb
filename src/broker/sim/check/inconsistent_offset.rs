//! A1: one offset of a partition had two different records, or the offset in an acknowledgement is wrong: readers found
//! another record there, or found this one elsewhere.

use super::history_index::{HistoryIndex, Observation};
use super::{Anomaly, Finding};

pub(super) fn find(index: &HistoryIndex<'_>, found: &mut Vec<Finding>) {
    for pair in index.observations.windows(2) {
        let [one, two] = pair else { continue };
        if (one.part, one.seen.offset) == (two.part, two.seen.offset) && one.seen.value != two.seen.value {
            let what = format!(
                "offset {} had value {} for {} but value {} for {}",
                one.seen.offset,
                one.seen.value,
                index.reader(one),
                two.seen.value,
                index.reader(two)
            );
            found.push(index.finding(Anomaly::InconsistentOffset, one.part, what, &[one.entry, two.entry]));
        }
    }
    for sent in &index.sends {
        let (Some(offset), Some(outcome)) = (sent.offset, sent.outcome) else { continue };
        let of_value = index.observations_of(sent.value).iter().map(|at| &index.observations[*at as usize]);
        let elsewhere: Option<&Observation> = {
            let mut here = false;
            let mut other = None;
            for observation in of_value {
                if (observation.part, observation.seen.offset) == (sent.part, offset) {
                    here = true;
                } else {
                    other = other.or(Some(observation));
                }
            }
            other.filter(|_| !here)
        };
        if let Some(observation) = elsewhere {
            let what = format!(
                "{} was acknowledged at offset {offset} and read at offset {} of {} by {}",
                index.name(sent),
                observation.seen.offset,
                index.history.part_name(observation.part),
                index.reader(observation)
            );
            found.push(index.finding(Anomaly::InconsistentOffset, sent.part, what, &[outcome, observation.entry]));
            continue;
        }
        let records = index.observations_in(sent.part);
        let at = records.partition_point(|s| s.seen.offset < offset);
        let other = records[at..].iter().take_while(|s| s.seen.offset == offset).find(|s| s.seen.value != sent.value);
        if let Some(observation) = other {
            let what = format!(
                "{} was acknowledged at offset {offset}, where {} read value {}",
                index.name(sent),
                index.reader(observation),
                observation.seen.value
            );
            found.push(index.finding(Anomaly::InconsistentOffset, sent.part, what, &[outcome, observation.entry]));
        }
    }
}
