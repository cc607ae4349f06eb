//! Keeps committing translated offsets in the destination. Each one points at a record that is already there, and
//! never past the record that its group would read next in the source.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::task::{JoinHandle, JoinSet};

use super::rounds::with_hint;
use super::{GroupCounts, Health, Notice, Standby};
use crate::Result;
use logbus_client::{At, Isolation, OffsetAt};
use logbus_model::{CollectRows as _, SuggestedCommand, TimestampMs};
use logbus_ops::groups::translated::{GroupTranslation, SourceOffsets, TranslatedOffset, TranslationState};
use logbus_transfer::copy::Copied;
use logbus_transfer::transfer::Translated;

const MAX_CONCURRENT_COMMITS: usize = 16;
/// Minimum time between two searches in a partition, each of which may read much of it.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which the first sync waits for the topics to start.
const START_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of search results that a partition keeps.
const MAX_SEARCHED: usize = 1_000;

/// The new offset and the metadata, by group and destination partition.
type Wanted<'a> = BTreeMap<String, BTreeMap<At, (Synced, &'a str)>>;

/// An offset that the standby has set, or found as it would have set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Synced {
    source: i64,
    destination: i64,
    /// Whether it points at the same record, and not just at none after it.
    is_exact: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Keep,
    Commit,
    /// Someone else has committed the offset in the destination.
    LeaveAlone,
}

/// Decides about one offset, which is `current` in the destination.
fn decide(wanted: Synced, current: Option<i64>, last: Option<Synced>) -> Decision {
    match (current, last) {
        (None, _) => Decision::Commit,
        (Some(current), _) if current == wanted.destination => Decision::Keep,
        (Some(current), Some(last)) if current != last.destination => Decision::LeaveAlone,
        (Some(current), _) if current < wanted.destination => Decision::Commit,
        // The group was reset in the source, or the destination has lost records.
        (_, Some(last)) if wanted.source < last.source || wanted.is_exact => Decision::Commit,
        // The offset map has become less exact since.
        (_, Some(_)) => Decision::Keep,
        (_, None) => Decision::LeaveAlone,
    }
}

struct Syncer<'a> {
    standby: &'a Rc<Standby>,
    patterns: &'a [String],
    /// By group and destination partition.
    synced: BTreeMap<String, BTreeMap<At, Synced>>,
    /// The reason why each skipped group is, and under an empty name the last error.
    reasons: BTreeMap<String, String>,
    search: Option<JoinHandle<()>>,
    searched_at: BTreeMap<At, Instant>,
}

pub(super) async fn run(standby: &Rc<Standby>) -> Infallible {
    let Some(patterns) = standby.plan.groups.as_ref().filter(|_| !standby.plan.template.dry_run) else {
        return std::future::pending().await;
    };
    let (synced, reasons, searched_at) = Default::default();
    let mut syncer = Syncer { standby, patterns, synced, reasons, search: None, searched_at };
    while standby.status.lock().topics.values().any(|topic| topic.health == Health::Starting) {
        tokio::time::sleep(START_INTERVAL).await;
    }
    loop {
        let next = tokio::time::Instant::now() + standby.interval;
        match syncer.sync().await {
            // The polls and the rounds report outages, and the age of the last sync shows the effect.
            Err(error) if error.is_retriable() && standby.status.lock().outage().is_some() => {}
            Err(error) => syncer.skip("", format!("cannot sync group offsets: {}", with_hint(&error))),
            Ok(()) => {}
        }
        tokio::time::sleep_until(next).await;
    }
}

impl Syncer<'_> {
    /// Warns, unless the group is skipped for the same reason as last time.
    fn skip(&mut self, group: &str, warning: String) {
        if self.reasons.insert(group.to_owned(), warning.clone()).as_ref() != Some(&warning) {
            self.standby.notify(Notice::Warning(warning));
        }
    }

    async fn sync(&mut self) -> Result<()> {
        let (standby, job, now) = (self.standby, &self.standby.plan.template, TimestampMs::now().0);
        let source = SourceOffsets::read(&job.source, &|group| job.selects_group(self.patterns, group)).await?;
        let destination = SourceOffsets::read(&job.destination, &|group| source.groups.contains_key(group)).await?;
        // Without a group's current offsets, it is unknown whether someone else commits them.
        if let Some(failure) = destination.failures.first() {
            self.skip("", format!("cannot sync group offsets: in the destination, {failure}"));
            return Ok(());
        }
        let (mut wanted, pending) = self.translate(&source);
        let partitions: BTreeSet<&At> = wanted.values().flat_map(BTreeMap::keys).to_set();
        let earliest: Vec<_> = partitions.into_iter().map(|at| (at.clone(), OffsetAt::Earliest)).collect();
        let starts = job.destination.list_offsets(earliest, Isolation::ReadUncommitted).await?;
        for (at, (offset, _)) in wanted.values_mut().flatten() {
            // An offset that is out of range makes most consumers skip to the end.
            offset.destination =
                offset.destination.max(starts.get(at).and_then(|start| start.ok()).map_or(0, |s| s.offset));
        }
        let (mut commits, mut skipped) = (JoinSet::new(), pending);
        let mut results = Vec::new();
        for (group, offsets) in &wanted {
            match self.changes(group, offsets, &destination) {
                Err(reason) => drop(skipped.insert(group.clone(), reason)),
                Ok((changes, _)) if changes.is_empty() => {}
                Ok((changes, saves_undo)) => {
                    let (cluster, group, kind) = (job.destination.clone(), group.clone(), source.kind(group));
                    commits.spawn_local(async move {
                        let mut translation = GroupTranslation::plan(&cluster, group, kind, changes).await;
                        translation.apply(&cluster, saves_undo).await;
                        translation
                    });
                }
            }
            if commits.len() >= MAX_CONCURRENT_COMMITS {
                results.extend(commits.join_next().await.and_then(|joined| joined.ok()));
            }
        }
        for translation in results.into_iter().chain(commits.join_all().await) {
            if translation.state == TranslationState::Committed {
                let done = translation.offsets.iter().map(|each| {
                    (
                        (each.topic.clone(), each.partition),
                        Synced { source: each.source_offset, destination: each.offset, is_exact: false },
                    )
                });
                self.synced.entry(translation.group).or_default().extend(done);
            } else if let Some(reason) = translation.reason {
                skipped.insert(translation.group, reason);
            }
        }
        self.synced.retain(|group, _| source.groups.contains_key(group) || !source.failures.is_empty());
        self.reasons
            .retain(|group, _| skipped.contains_key(group) || (group.is_empty() && !source.failures.is_empty()));
        let counts = GroupCounts {
            synced: wanted.keys().filter(|group| !skipped.contains_key(*group)).count(),
            skipped: skipped.len(),
        };
        for (group, reason) in skipped {
            self.skip(&group, format!("group {group} is not synced: {reason}"));
        }
        match source.failures.first() {
            Some(failure) => self.skip("", format!("cannot sync all group offsets: {failure}")),
            None => standby.status.lock().groups = Some((counts, now)),
        }
        Ok(())
    }

    /// Returns the offsets to commit for a group and whether they replace someone else's, or the reason not to move it.
    fn changes(
        &mut self,
        group: &str,
        wanted: &BTreeMap<At, (Synced, &str)>,
        destination: &SourceOffsets,
    ) -> Result<(Vec<TranslatedOffset>, bool), String> {
        if destination.active.contains(group) {
            return Err("it has members in the destination".to_owned());
        }
        let (synced, mut changes, mut replaces_others) =
            (self.synced.entry(group.to_owned()).or_default(), Vec::new(), false);
        for (at, &(offset, metadata)) in wanted {
            let current = destination.groups.get(group).and_then(|offsets| offsets.get(at)).map(|found| found.offset);
            match decide(offset, current, synced.get(at).copied()) {
                Decision::Keep => {
                    synced.insert(at.clone(), Synced { destination: current.unwrap_or(-1), ..offset });
                }
                Decision::Commit => {
                    replaces_others |= current.is_some() && !synced.contains_key(at);
                    changes.push(
                        TranslatedOffset::new(at.clone(), offset.source, offset.destination, metadata)
                            .replacing(current),
                    );
                }
                Decision::LeaveAlone => {
                    return Err(format!(
                        "it has other offsets in the destination; if nothing consumes there, `{}` lets them follow again",
                        SuggestedCommand::new("groups delete").arg(group)
                    ));
                }
            }
        }
        Ok((changes, replaces_others))
    }

    /// Returns the new offsets and the metadata of each group, and the groups that lack one, with the reason.
    fn translate<'s>(&mut self, source: &'s SourceOffsets) -> (Wanted<'s>, BTreeMap<String, String>) {
        let (mut wanted, mut pending, mut unmapped) =
            (Wanted::new(), BTreeMap::new(), BTreeMap::<At, BTreeSet<i64>>::new());
        let topics = self.standby.topics.borrow();
        let status = self.standby.status.lock();
        for (group, offsets) in &source.groups {
            for (at @ (name, index), committed) in offsets.iter().filter(|(at, _)| status.topics.contains_key(&at.0)) {
                let Some((topic, copied)) = topics.get(name).and_then(|topic| Some((topic, topic.copied.as_ref()?)))
                else {
                    pending.insert(group.clone(), format!("its topic {name} is not being copied"));
                    continue;
                };
                let (Ok(to), true) = (copied.destination(), copied.next.contains_key(index)) else { continue };
                let found = copied.look_up(*index, committed.offset);
                let (is_exact, new) = (
                    matches!(found, Translated::Exact(_)),
                    match found {
                        Translated::Exact(new) => Some(new),
                        Translated::Unknown { floor, .. } => {
                            let searched =
                                topic.searched.get(index).and_then(|all| all.range(..=committed.offset).next_back());
                            if searched.is_none_or(|(old, _)| *old != committed.offset) {
                                unmapped.entry(at.clone()).or_default().insert(committed.offset);
                            }
                            floor.max(searched.map(|(_, new)| *new))
                        }
                    },
                );
                match new {
                    Some(destination) => {
                        let offset =
                            (Synced { source: committed.offset, destination, is_exact }, committed.metadata.as_str());
                        wanted.entry(group.clone()).or_default().insert((to.to_owned(), *index), offset);
                    }
                    None => drop(pending.insert(group.clone(), format!("its record in {name} has not been found yet"))),
                }
            }
        }
        drop((topics, status));
        self.start_search(unmapped);
        (wanted, pending)
    }

    /// Searches for the records at offsets that no map has, without delaying the other groups.
    fn start_search(&mut self, mut unmapped: BTreeMap<At, BTreeSet<i64>>) {
        unmapped.retain(|at, _| self.searched_at.get(at).is_none_or(|time| time.elapsed() >= SEARCH_INTERVAL));
        if unmapped.is_empty() || self.search.as_ref().is_some_and(|search| !search.is_finished()) {
            return;
        }
        self.searched_at.extend(unmapped.keys().map(|at| (at.clone(), Instant::now())));
        let standby = Rc::clone(self.standby);
        self.search = Some(tokio::task::spawn_local(async move {
            for ((name, index), offsets) in unmapped {
                let Some(copied): Option<Copied> = standby.topic(&name, |topic| topic.copied.clone()) else { continue };
                // The groups stay reported as not synced if this fails.
                let Ok(found) = copied.search(index, &offsets).await else { continue };
                standby.topic(&name, |topic| {
                    let searched = topic.searched.entry(index).or_default();
                    searched.extend(found);
                    while searched.len() > MAX_SEARCHED && searched.pop_first().is_some() {}
                });
            }
        }));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_follows_the_source_unless_someone_else_has_committed_it() {
        let at = |source, destination| Synced { source, destination, is_exact: false };
        for (wanted, current, last, expected) in [
            (at(20, 10), None, Some(at(15, 5)), Decision::Commit),
            (at(20, 10), Some(10), None, Decision::Keep),
            (at(20, 10), Some(5), None, Decision::Commit),
            (at(20, 10), Some(12), None, Decision::LeaveAlone),
            (at(20, 10), Some(5), Some(at(15, 5)), Decision::Commit),
            (at(20, 10), Some(7), Some(at(15, 5)), Decision::LeaveAlone),
            (at(12, 2), Some(5), Some(at(15, 5)), Decision::Commit),
            (at(15, 2), Some(5), Some(at(15, 5)), Decision::Keep),
            (Synced { is_exact: true, ..at(15, 2) }, Some(5), Some(at(15, 5)), Decision::Commit),
        ] {
            assert_eq!(decide(wanted, current, last), expected, "{wanted:?} {current:?} {last:?}");
        }
    }
}
