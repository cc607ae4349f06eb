//! Follows new and deleted topics, partitions and configs, and notes the topics' origins in the destination.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use super::polls::{SILENCE, after_silence};
use super::{Health, Notice, Standby, TopicStatus};
use crate::notes::{self, Note};
use crate::origins::Origins;
use crate::plan::Stage;
use crate::{Preflight, Result, with_hint};
use logbus_client::shortfall::facts;
use logbus_client::{Metadata, Topics};
use logbus_model::{CollectRows as _, Uuid, Warning, format, plural};
use logbus_transfer::copy::{self, TopicPair};
use logbus_transfer::transfer::TransferError;

/// Time between the first syncs, so that the notes soon have the state of the copy.
const START_INTERVAL: Duration = Duration::from_secs(1);

/// A topic's ID and the leader epoch of each partition. While they stay the same, so does its log.
type Shape = Option<(Uuid, Vec<i32>)>;

struct Follower<'a> {
    standby: &'a Rc<Standby>,
    /// The topics as they were last prepared.
    pairs: BTreeMap<String, TopicPair>,
    shapes: HashMap<String, [Shape; 2]>,
    /// The notices that were shown.
    shown: BTreeSet<Notice>,
}

pub(super) async fn run(standby: &Rc<Standby>, preflight: &Preflight) -> Infallible {
    let pairs = preflight.pairs.iter().map(|pair| (pair.from.clone(), pair.clone())).to_map();
    let warnings = preflight.warnings.iter().cloned().map(Notice::Warning);
    let shown = warnings.chain(facts(&preflight.hidden).into_iter().map(Notice::Shortfall)).to_set();
    let mut follower = Follower { standby, pairs, shapes: HashMap::new(), shown };
    let mut pause = START_INTERVAL;
    loop {
        match follower.sync().await {
            // The polls and the rounds report outages.
            Err(error) if !error.is_retriable() => {
                follower.warn(Warning::retry(format!("cannot follow the topics: {}", with_hint(&error))))
            }
            _ => {}
        }
        tokio::time::sleep(pause.min(standby.interval)).await;
        pause = (pause * 2).min(standby.interval);
    }
}

fn shape(metadata: &Metadata, name: &str) -> Shape {
    let topic = metadata.topics.get(name).filter(|topic| topic.error.is_ok())?;
    Some((topic.id, topic.partitions.iter().map(|partition| partition.leader_epoch).collect()))
}

impl Follower<'_> {
    fn notify_once(&mut self, notice: Notice) {
        if self.shown.insert(notice.clone()) {
            self.standby.notify(notice);
        }
    }

    fn warn(&mut self, warning: Warning) {
        self.notify_once(Notice::Warning(warning));
    }

    async fn sync(&mut self) -> Result<()> {
        let standby = self.standby;
        let plan = &self.standby.plan;
        let job = &plan.template;
        let only = std::slice::from_ref(&plan.from);
        let known: Vec<String> = self.pairs.values().map(|pair| pair.to.clone()).collect();
        let set_outage = |cause| standby.status.lock().destination_outage = cause;
        let on_silence = || set_outage(Some(format!("no response within {}", format::duration(SILENCE))));
        let destination = after_silence(job.destination.metadata(Topics::Named(&known)), on_silence).await;
        set_outage(destination.as_ref().err().map(ToString::to_string));
        let source = job.source.metadata(if plan.has_pattern() { Topics::All } else { Topics::Named(only) }).await?;
        let destination = destination?;
        if !standby.may_write().await? {
            return Ok(());
        }
        let hidden = facts(&plan.hidden().await?);
        hidden.iter().for_each(|fact| self.notify_once(Notice::Shortfall(fact.clone())));
        standby.status.lock().hidden = hidden;
        let names = match plan.has_pattern() {
            true if source.topics.keys().any(|name| logbus_client::glob_matches(&plan.from, name)) => {
                plan.without_excluded(copy::pairs_in(&source, &plan.from, &plan.to, standby.is_same_cluster)?)
            }
            true => Vec::new(),
            false => vec![(plan.from.clone(), plan.to.clone())],
        };
        if plan.has_pattern() {
            self.note_deletions(&names);
        }
        let origins = Origins::read(plan, &names).await?;
        // The preflight cannot see a loop whose other copies start at the same time, or whose notes are still spreading.
        if let Err(error) = origins.refuse_loops() {
            *standby.refusal.borrow_mut() = Some(error);
            return Ok(());
        }
        let pairs = copy::describe_pairs(job, &names).await?;
        for pair in pairs {
            let shapes = [shape(&source, &pair.from), shape(&destination, &pair.to)];
            let name = pair.from.clone();
            let has_changed = self.shapes.insert(pair.from.clone(), shapes.clone()).is_none_or(|old| old != shapes);
            let was_prepared = self.follow(pair).await;
            if has_changed || !matches!(was_prepared, Ok(false)) {
                standby.topics.borrow_mut().entry(name.clone()).and_modify(|topic| {
                    topic.must_revalidate = true;
                    topic.wake.notify_one();
                });
            }
            if let Err(error) = was_prepared {
                self.report_failure(&name, &error);
            }
        }
        // The notes would replace a fence that was set during the lease.
        standby.lease.lock().await.take();
        if job.dry_run || !standby.may_write().await? {
            return Ok(());
        }
        if let Err(error) = notes::write(&job.destination, &self.notes(origins)).await {
            let is_outage = error.is_retriable() && job.destination.metadata(Topics::None).await.is_err();
            if !is_outage {
                self.warn(Warning::retry(format!(
                    "neither a failover nor a copy in the opposite direction would notice this standby: {error}"
                )));
            }
        }
        Ok(())
    }

    fn notes(&self, origins: Origins) -> notes::Notes {
        let status = self.standby.status.lock();
        let problems = notes::shortened(self.standby.plan.selection().into_iter().chain(status.problems()));
        origins.into_notes(|from| Note {
            complete_until_ms: status.topics.get(from).and_then(|topic| topic.complete_until_ms),
            lag_records: status.topics.get(from).and_then(|topic| topic.lag_records),
            groups_synced_ms: status.groups.map(|(_, time)| time),
            problems: problems.clone(),
            ..Note::default()
        })
    }

    fn note_deletions(&mut self, names: &[(String, String)]) {
        let existing: BTreeSet<&String> = names.iter().map(|(from, _)| from).to_set();
        let mut status = self.standby.status.lock();
        let status = &mut *status;
        for (name, topic) in &mut status.topics {
            let was_deleted = std::mem::replace(&mut topic.is_deleted, !existing.contains(name));
            if topic.is_deleted && !was_deleted {
                let text = format!("topic {name} is gone from the source; its copy stays");
                status.notices.push(Notice::Warning(Warning::observation(text)));
            }
        }
    }

    /// Reports a topic that could not be prepared. A new one has no task that could say so.
    fn report_failure(&mut self, name: &str, error: &TransferError) {
        let is_new = !self.pairs.contains_key(name);
        if is_new {
            let health = if error.is_retriable() { Health::Waiting } else { Health::Failed }(error.to_string());
            self.standby.status.lock().topics.insert(name.to_owned(), TopicStatus { health, ..TopicStatus::default() });
        }
        if !error.is_retriable() {
            let cause = with_hint(error);
            self.notify_once(match is_new {
                true => Notice::Shortfall(format!("{name} is not being copied: {cause}")),
                // Its task fails if that keeps a record from being copied.
                false => {
                    Notice::Warning(Warning::retry(format!("{name} has changed, but its copy cannot follow: {cause}")))
                }
            });
        }
    }

    /// Prepares a topic if it is new or has changed, and returns whether it did.
    async fn follow(&mut self, pair: TopicPair) -> Result<bool> {
        let standby = self.standby;
        let old = self.pairs.get(&pair.from).cloned();
        let is_same = |old: &TopicPair| {
            (old.partitions, &old.configs, old.destination_partitions, &old.destination_configs)
                == (pair.partitions, &pair.configs, pair.destination_partitions, &pair.destination_configs)
        };
        if old.as_ref().is_some_and(is_same) {
            return Ok(false);
        }
        let stage = Stage::Running(old.as_ref().and_then(|old| old.configs.as_ref()));
        let Preflight { pairs, created, grown, reconfigured, warnings, .. } =
            standby.plan.prepare(vec![pair], stage).await?;
        created.iter().for_each(|name| standby.notify(Notice::Info(format!("created topic {name}"))));
        for (name, count) in grown {
            standby.notify(Notice::Info(format!("topic {name} now has {}", plural(count, "partition"))));
        }
        reconfigured.into_iter().for_each(|change| standby.notify(Notice::Info(change)));
        warnings.into_iter().for_each(|warning| self.warn(warning));
        for pair in pairs {
            if old.is_none() {
                standby.notify(Notice::Info(format!("following new topic {}", pair.from)));
                standby.start(&pair);
            }
            self.pairs.insert(pair.from.clone(), pair);
        }
        Ok(true)
    }
}
