//! Keeps committing translated offsets in the destination. Each one points at a record that is already there, and
//! never past the record that its group would read next in the source.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::{Duration, Instant};

use super::synced::{Synced, SyncedOffsets};
use super::{GroupCounts, Health, Notice, Standby};
use crate::{Result, with_hint};
use logbus_client::shortfall::Shortfall;
use logbus_client::{At, CommittedOffset, Isolation, Metadata, OffsetAt, Topics};
use logbus_model::{CollectRows as _, SuggestedCommand, TimestampMs, Warning};
use logbus_ops::groups::translated::{GroupTranslation, SourceOffsets, TranslatedOffset, TranslationState};
use logbus_tasks::{JoinHandle, JoinSet};
use logbus_transfer::copy::{Copied, rewind_truncated};
use logbus_transfer::transfer::Translated;

const MAX_CONCURRENT_COMMITS: usize = 16;
/// Minimum time between two searches in a partition, each of which may read much of it.
const SEARCH_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which the first sync waits for the topics to start.
const START_INTERVAL: Duration = Duration::from_millis(200);
/// Maximum number of search results that a partition keeps.
const MAX_SEARCHED: usize = 1_000;

/// By group and destination partition.
type AllWanted<'a> = BTreeMap<String, BTreeMap<At, Wanted<'a>>>;

/// The offset that a group should have in the destination.
struct Wanted<'a> {
    /// The source topic, and the group's offset there.
    from: (&'a str, &'a CommittedOffset),
    offsets: Synced,
    /// Whether it points at the same record, and not just at none after it.
    is_exact: bool,
    /// The log start offset in the destination.
    start: i64,
}

/// What to do for a group.
#[derive(Default)]
struct Changes {
    offsets: Vec<TranslatedOffset>,
    /// Whether they replace offsets that the standby has not set.
    saves_undo: bool,
    /// The reason why the group does not follow, or not in every partition.
    reason: Option<String>,
}

#[derive(Debug, PartialEq, Eq)]
enum Decision {
    Keep,
    Commit,
    /// Someone else has committed the offset in the destination.
    LeaveAlone,
}

/// Decides about one offset, which is `current` in the destination.
fn decide(wanted: Synced, is_exact: bool, current: Option<i64>, last: Option<Synced>) -> Decision {
    match (current, last) {
        (None, _) => Decision::Commit,
        (Some(current), _) if current == wanted.destination => Decision::Keep,
        (Some(current), Some(last)) if current != last.destination => Decision::LeaveAlone,
        (Some(current), _) if current < wanted.destination => Decision::Commit,
        // The group was reset in the source, or the destination has lost records.
        (_, Some(last)) if wanted.source < last.source || is_exact => Decision::Commit,
        // The offset map has become less exact since.
        (_, Some(_)) => Decision::Keep,
        (_, None) => Decision::LeaveAlone,
    }
}

struct Syncer<'a> {
    standby: &'a Rc<Standby>,
    patterns: &'a [String],
    /// The deleted groups that were reported.
    gone: BTreeSet<String>,
    search: Option<JoinHandle<()>>,
    searched_at: BTreeMap<At, Instant>,
}

pub(super) async fn run(standby: &Rc<Standby>) -> Infallible {
    let Some(patterns) = standby.plan.groups.as_ref().filter(|_| !standby.plan.template.dry_run) else {
        match std::future::pending::<Infallible>().await {}
    };
    let (gone, searched_at, mut synced) = Default::default();
    let mut syncer = Syncer { standby, patterns, gone, search: None, searched_at };
    while standby.status.lock().topics.values().any(|topic| topic.health == Health::Starting) {
        tokio::time::sleep(START_INTERVAL).await;
    }
    loop {
        let next = tokio::time::Instant::now() + standby.interval;
        match syncer.sync(&mut synced).await {
            // The polls and the rounds report outages, and the age of the last sync shows the effect.
            Err(error) if error.is_retriable() && standby.status.lock().outage().is_some() => {}
            Err(error) => syncer.skip("", format!("cannot sync group offsets: {}", with_hint(&error))),
            Ok(()) => {}
        }
        tokio::time::sleep_until(next).await;
    }
}

impl Syncer<'_> {
    /// Reports a group, unless it is skipped for the same reason as last time.
    fn skip(&mut self, group: &str, message: String) {
        let before = self.standby.status.lock().skipped_groups.insert(group.to_owned(), message.clone());
        if before.as_ref() != Some(&message) {
            self.standby.notify(Notice::Shortfall(message));
        }
    }

    async fn sync(&mut self, synced: &mut Option<SyncedOffsets>) -> Result<()> {
        let standby = self.standby;
        let job = &self.standby.plan.template;
        let now = TimestampMs::now().0;
        let synced = match synced {
            Some(synced) => synced,
            None => synced.insert(SyncedOffsets::load(&standby.plan)?),
        };
        let mut source = SourceOffsets::read(&job.source, &|group| job.selects_group(self.patterns, group)).await?;
        let is_open = |(name, index): &At| {
            let topics = standby.topics.borrow();
            topics
                .get(name)
                .and_then(|topic| topic.copied.as_ref())
                .is_some_and(|copied| copied.next.contains_key(index))
        };
        let rewound = rewind_truncated(&job.source, &mut source, &is_open).await?;
        let is_known = |group: &str| source.groups.contains_key(group) || synced.has(group);
        let destination = SourceOffsets::read(&job.destination, &is_known).await?;
        // Without a group's current offsets, it is unknown whether someone else commits them.
        if let Some(Shortfall { fact, .. }) = destination.shortfalls.first() {
            self.skip("", format!("cannot sync group offsets: in the destination, {fact}"));
            return Ok(());
        }
        synced.retain(|group| destination.groups.contains_key(group));
        self.note_deletions(&source, &destination);
        let names = Vec::from_iter(standby.topics.borrow().keys().cloned());
        let (mut wanted, mut skipped) = self.translate(&source, &job.source.metadata(Topics::Named(&names)).await?);
        skipped.extend(rewound);
        let partitions: BTreeSet<&At> = wanted.values().flat_map(BTreeMap::keys).to_set();
        let earliest: Vec<_> = partitions.into_iter().map(|at| (at.clone(), OffsetAt::Earliest)).collect();
        let starts = job.destination.list_offsets(earliest, Isolation::ReadUncommitted).await?;
        let has_losses = !standby.status.lock().losses.is_empty();
        for (group, offsets) in &mut wanted {
            for (at, wanted) in offsets {
                wanted.start = starts.get(at).and_then(|start| start.ok()).map_or(0, |start| start.offset);
                if has_losses && wanted.offsets.destination < wanted.start {
                    skipped.insert(
                        group.clone(),
                        format!("the destination has deleted its next records in {}-{}", at.0, at.1),
                    );
                }
                // An offset that is out of range makes most consumers skip to the end.
                wanted.offsets.destination = wanted.offsets.destination.max(wanted.start);
            }
        }
        let changes =
            |(group, offsets): (&String, _)| (group.clone(), self.changes(group, offsets, &destination, synced));
        let changes = Vec::from_iter(wanted.iter().map(changes));
        // After a kill, the next run must recognize these commits as its own.
        synced.save()?;
        let mut commits = JoinSet::new();
        let mut results = Vec::new();
        for (group, Changes { offsets, saves_undo, reason }) in changes {
            skipped.extend(reason.map(|reason| (group.clone(), reason)));
            if offsets.is_empty() {
                continue;
            } else if !standby.may_write().await? {
                return Ok(());
            }
            let cluster = job.destination.clone();
            let kind = source.kind(&group);
            commits.spawn_local(async move {
                let mut translation = GroupTranslation::plan(&cluster, group, kind, offsets).await;
                translation.apply(&cluster, saves_undo).await;
                translation
            });
            if commits.len() >= MAX_CONCURRENT_COMMITS {
                results.extend(commits.join_next().await.and_then(|joined| joined.ok()));
            }
        }
        for GroupTranslation { group, state, reason, offsets, .. } in
            results.into_iter().chain(commits.join_all().await)
        {
            for each in offsets.into_iter().filter(|_| state == TranslationState::Committed) {
                let done = Synced { source: each.source_offset, destination: each.offset };
                synced.set(&group, &(each.topic, each.partition), [done]);
            }
            skipped.extend(reason.map(|reason| (group, reason)));
        }
        let is_current =
            |group: &String| skipped.contains_key(group) || (group.is_empty() && !source.shortfalls.is_empty());
        standby.status.lock().skipped_groups.retain(|group, _| is_current(group));
        let counts = GroupCounts {
            synced: wanted.keys().filter(|group| !skipped.contains_key(*group)).count(),
            skipped: skipped.len(),
        };
        for (group, reason) in skipped {
            self.skip(&group, format!("group {group} is not synced: {reason}"));
        }
        match source.shortfalls.first() {
            Some(Shortfall { fact, .. }) => self.skip("", format!("cannot sync all group offsets: {fact}")),
            None => standby.status.lock().groups = Some((counts, now)),
        }
        Ok(())
    }

    /// Reports the groups that were deleted in the source, or whose offsets have expired there.
    fn note_deletions(&mut self, source: &SourceOffsets, destination: &SourceOffsets) {
        let gone = destination.groups.keys().filter(|group| source.is_gone(group, destination)).cloned().to_set();
        for group in gone.difference(&self.gone) {
            let text = format!("group {group} is gone from the source; its offsets stay in the destination");
            self.standby.notify(Notice::Warning(Warning::observation(text)));
        }
        self.gone = gone;
    }

    /// Decides about a group, and notes the result in `synced`.
    fn changes(
        &self,
        group: &str,
        wanted: &BTreeMap<At, Wanted<'_>>,
        destination: &SourceOffsets,
        synced: &mut SyncedOffsets,
    ) -> Changes {
        let left_alone = |reason: String| Changes { reason: Some(reason), ..Changes::default() };
        if destination.active.contains(group) {
            return left_alone("it has members in the destination".to_owned());
        }
        let (topics, mut changes, mut noted) = (self.standby.topics.borrow(), Changes::default(), Vec::new());
        for (at, &Wanted { from: (name, committed), offsets, is_exact, start }) in wanted {
            let Some(copied) = topics.get(name).and_then(|topic| topic.copied.as_ref()) else {
                return left_alone(format!("its topic {name} is not being copied"));
            };
            let found = destination.groups.get(group).and_then(|offsets| offsets.get(at));
            let current = found.map(|found| found.offset);
            let last = synced.last(group, at, current);
            let decision = decide(offsets, is_exact, current, last);
            if decision == Decision::LeaveAlone {
                return left_alone(format!(
                    "it has other offsets in the destination; if nothing consumes there, `{}` in that cluster lets them \
                     follow again",
                    SuggestedCommand::new("groups delete").arg(group)
                ));
            }
            let look_up = |old| if let Translated::Exact(new) = copied.look_up(at.1, old) { Some(new) } else { None };
            let (offset, reason) = copied.move_group((at, start), committed, found, (offsets.destination, &look_up));
            match offset.filter(|offset| decision == Decision::Commit || offset.is_replacing()) {
                Some(offset) => {
                    changes.saves_undo |= current.is_some() && last.is_none();
                    noted.push((at, [last, Some(Synced { destination: offset.offset, ..offsets })]));
                    changes.offsets.push(offset.replacing(current));
                }
                None if reason.is_none() => {
                    noted.push((at, [None, current.map(|destination| Synced { destination, ..offsets })]));
                }
                None => {}
            }
            changes.reason = changes.reason.or(reason);
        }
        noted.into_iter().for_each(|(at, offsets)| synced.set(group, at, offsets.into_iter().flatten()));
        changes
    }

    /// Returns the new offsets of each group, and the groups that lack one, with the reason.
    fn translate<'s>(
        &mut self,
        source: &'s SourceOffsets,
        metadata: &Metadata,
    ) -> (AllWanted<'s>, BTreeMap<String, String>) {
        let (mut wanted, mut pending, mut unmapped) =
            (AllWanted::new(), BTreeMap::new(), BTreeMap::<At, BTreeSet<i64>>::new());
        let topics = self.standby.topics.borrow();
        let status = self.standby.status.lock();
        for (group, offsets) in &source.groups {
            for (at @ (name, index), committed) in offsets.iter().filter(|(at, _)| status.topics.contains_key(&at.0)) {
                let open = topics.get(name).and_then(|topic| Some((topic, topic.copied.as_ref()?)));
                let Some((topic, copied)) = open.filter(|(_, copied)| copied.has_same_source(metadata)) else {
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
                        let offsets = Synced { source: committed.offset, destination };
                        let offset = Wanted { from: (name, committed), offsets, is_exact, start: 0 };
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
        self.search = Some(logbus_tasks::spawn_local(async move {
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
        let at = |source, destination| Synced { source, destination };
        for (wanted, current, last, expected) in [
            (at(20, 10), None, Some(at(15, 5)), Decision::Commit),
            (at(20, 10), Some(10), None, Decision::Keep),
            (at(20, 10), Some(5), None, Decision::Commit),
            (at(20, 10), Some(12), None, Decision::LeaveAlone),
            (at(20, 10), Some(5), Some(at(15, 5)), Decision::Commit),
            (at(20, 10), Some(7), Some(at(15, 5)), Decision::LeaveAlone),
            (at(12, 2), Some(5), Some(at(15, 5)), Decision::Commit),
            (at(15, 2), Some(5), Some(at(15, 5)), Decision::Keep),
        ] {
            assert_eq!(decide(wanted, false, current, last), expected, "{wanted:?} {current:?} {last:?}");
        }
        assert_eq!(decide(at(15, 2), true, Some(5), Some(at(15, 5))), Decision::Commit);
    }
}
