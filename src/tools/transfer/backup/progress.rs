//! How far a backup has got with each topic. A run may select only some topics, so its result says nothing about the
//! others. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::manifest::{Manifest, Run, Topic};
use super::name_topics;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{Warning, format};
use logbus_ops::topic_patterns::{REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC};

/// The result of the last run that selected a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum State {
    Finished,
    Unfinished,
    /// A run that did not record its topics is unfinished.
    Unknown,
}

/// The progress of one topic, as the manifest stores it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Progress {
    state: State,
    /// The start of the first run that selected the topic.
    pub(super) first_run_ms: i64,
    /// The start of the last run that reached the end of all its partitions, or the earlier time from which a
    /// transaction hid records from it.
    pub(super) complete_as_of_ms: Option<i64>,
    /// Whether the times are only lower bounds, because the runs did not record their topics.
    pub(super) is_estimate: bool,
    /// Whether the cleaner had time to remove tombstones before they were read. The next run starts the topic over.
    pub(super) may_lack_tombstones: bool,
}

impl Progress {
    /// Returns the progress of a topic that a run has just selected.
    pub(super) fn begin(earlier: Option<Progress>, started_ms: i64) -> Progress {
        let new = Progress {
            state: State::Unfinished,
            first_run_ms: started_ms,
            complete_as_of_ms: None,
            is_estimate: false,
            may_lack_tombstones: false,
        };
        Progress { state: State::Unfinished, ..earlier.unwrap_or(new) }
    }

    /// Records that a run has read all that it can, which is what the topic had at `as_of_ms`.
    pub(super) const fn finish(&mut self, as_of_ms: Option<i64>) {
        (self.state, self.complete_as_of_ms, self.is_estimate) = (State::Finished, as_of_ms, false);
    }

    /// Records that the cluster no longer has the topic, so that no run can finish it. Like any deleted topic, it is then
    /// complete as of the last run that did, if there was one.
    pub(super) const fn close(&mut self) {
        if self.complete_as_of_ms.is_some() {
            self.state = State::Finished;
        }
    }

    /// Returns the time after which the backup may lack records of the topic.
    pub(super) fn behind_since_ms(&self) -> i64 {
        self.complete_as_of_ms.unwrap_or(self.first_run_ms)
    }
}

/// The verdict on one topic of a backup.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct TopicStatus {
    /// Whether the last run that selected the topic is known to have reached its end.
    pub complete: bool,
    /// The backup has the records that the topic had at this time. `None` if no run is known to have reached its end.
    pub complete_as_of_ms: Option<i64>,
    /// Whether the topic is complete, but not known to be so as of the backup's last run.
    pub stale: bool,
    /// Whether a restore may bring back keys that were deleted before that time.
    pub may_lack_tombstones: bool,
}

impl Manifest {
    /// Returns the progress of a topic. Releases up to 0.4.0 did not store it, so it is derived from their runs.
    pub(super) fn progress(&self, name: &str, topic: &Topic) -> Progress {
        if let Some(progress) = topic.progress {
            return progress;
        }
        let must_have_selected = |run: &Run| {
            (run.all_topics && ![SCHEMAS_TOPIC, REMOTE_LOG_METADATA_TOPIC].contains(&name))
                || self.runs.len() == 1
                || (self.topics.len() == 1 && run.records > 0)
        };
        let is_finished = |run: &Run| run.finished_ms.is_some();
        let last = self.runs.iter().rposition(|run| is_finished(run) && must_have_selected(run));
        let later = &self.runs[last.map_or(0, |index| index + 1)..];
        let state = match later.last() {
            _ if later.iter().all(is_finished) => State::Finished,
            Some(run) if must_have_selected(run) => State::Unfinished,
            _ => State::Unknown,
        };
        let complete_as_of = last.map(|index| &self.runs[index]).or(later.first().filter(|_| state == State::Finished));
        Progress {
            state,
            first_run_ms: self.runs.first().map_or(0, |run| run.started_ms),
            complete_as_of_ms: complete_as_of.map(|run| run.started_ms),
            is_estimate: !later.is_empty(),
            may_lack_tombstones: false,
        }
    }

    /// Stores the progress of every topic. Call it before a run is added, which would change what is derived.
    pub(super) fn store_progress(&mut self) {
        let all: Vec<Progress> = self.topics.iter().map(|(name, topic)| self.progress(name, topic)).collect();
        self.topics.values_mut().zip(all).for_each(|(topic, progress)| topic.progress = Some(progress));
    }

    /// Returns the verdict on one of [`Manifest::topics`].
    pub fn status(&self, name: &str, topic: &Topic) -> TopicStatus {
        let progress = self.progress(name, topic);
        let lacks_records =
            |each: &Shortfall| each.part == Part::Records && each.topics.iter().any(|each| each == name);
        let complete = progress.state == State::Finished && !self.shortfalls.iter().any(lacks_records);
        let behind_ms = self.behind_ms(&progress);
        TopicStatus {
            complete,
            complete_as_of_ms: progress.complete_as_of_ms,
            stale: complete && (behind_ms != 0 || progress.is_estimate),
            may_lack_tombstones: progress.may_lack_tombstones,
        }
    }

    fn behind_ms(&self, progress: &Progress) -> i64 {
        self.runs.last().map_or(0, |run| run.started_ms.saturating_sub(progress.behind_since_ms()))
    }

    /// Describes the selected topics that are not known to be complete.
    pub fn unfinished(&self, is_selected: &dyn Fn(&str) -> bool) -> Vec<String> {
        let with_state = |state: State| {
            let topics =
                self.topics.iter().filter(|(name, t)| is_selected(name) && self.progress(name, t).state == state);
            let names: Vec<&str> = topics.map(|(name, _)| name.as_str()).collect();
            (!names.is_empty()).then(|| name_topics(&names))
        };
        let unfinished = with_state(State::Unfinished).map(|topics| format!("the backup of {topics} did not finish"));
        let unknown = with_state(State::Unknown).map(|topics| {
            format!(
                "the backup of {topics} may be unfinished: a run did not finish, and its version of logbus did not \
                 record which topics it selected"
            )
        });
        unfinished.into_iter().chain(unknown).collect()
    }

    /// Describes the selected topics that are stale, or that have replaced another.
    pub fn warnings(&self, is_selected: &dyn Fn(&str) -> bool) -> Vec<Warning> {
        let mut stale = BTreeMap::<(i64, bool), Vec<&str>>::new();
        for (name, topic) in self.topics.iter().filter(|(name, _)| is_selected(name)) {
            let status = self.status(name, topic);
            let progress = self.progress(name, topic);
            if status.stale && !topic.superseded {
                stale.entry((self.behind_ms(&progress), progress.is_estimate)).or_default().push(name);
            }
        }
        let describe = |((behind_ms, is_estimate), names): ((i64, bool), Vec<&str>)| {
            let topics = name_topics(&names);
            let seconds = behind_ms.unsigned_abs().div_ceil(1_000);
            let age = format::duration(Duration::from_secs(seconds));
            match is_estimate {
                true => format!("the backup of {topics} may be stale: it is up to {age} older than the last run"),
                false => format!("the backup of {topics} is stale: it is {age} older than the last run"),
            }
        };
        let replaced = self.topics.iter().filter(|(name, topic)| !is_selected(name) && !topic.superseded).filter_map(
            |(name, topic)| {
                let current = topic.replaced.as_ref().filter(|current| is_selected(current))?;
                Some(format!(
                    "topic {current} was recreated or truncated, and the backup has its earlier records in {name}"
                ))
            },
        );
        stale.into_iter().rev().map(describe).chain(replaced).map(Warning::observation).collect()
    }

    /// Returns the shortfall of the selected topics that may lack tombstones, if there are any.
    pub(super) fn lacking_tombstones(&self, is_selected: &dyn Fn(&str, &Topic) -> bool) -> Option<Shortfall> {
        let is_marked = |topic: &Topic| topic.progress.is_some_and(|progress| progress.may_lack_tombstones);
        let marked = self.topics.iter().filter(|(name, topic)| is_marked(topic) && is_selected(name, topic));
        let names = Vec::from_iter(marked.map(|(name, _)| name.clone()));

        let fact = format!(
            "the backup of {} fell behind by more than delete.retention.ms, so a restore may bring back deleted keys",
            name_topics(&names)
        );
        let hint = "run `logbus backup create` again, which starts such a topic over";
        (!names.is_empty()).then(|| Shortfall::new(Part::Records, fact, hint).in_topics(&names))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each letter is a run, 10 ms after the one before: `A` for all topics, `S` for some, in lower case if unfinished.
    fn without_progress(runs: &str, topics: &[&str]) -> Manifest {
        let run = |(letter, started_ms): (char, i64)| Run {
            started_ms,
            finished_ms: letter.is_uppercase().then_some(started_ms + 1),
            all_topics: letter.eq_ignore_ascii_case(&'a'),
            records: 1,
            bytes: 1,
        };
        Manifest {
            runs: runs.chars().zip((10..).step_by(10)).map(run).collect(),
            topics: topics.iter().map(|&name| (name.to_owned(), Topic::default())).collect(),
            ..Manifest::default()
        }
    }

    #[test]
    fn a_stored_topic_that_may_lack_tombstones_is_incomplete_until_it_is_superseded() {
        let partition =
            r#"{"next_offset":2,"records":2,"bytes":9,"max_batch_bytes":9,"missed":[],"deleted_in_source":true}"#;
        let progress = r#"{"state":"finished","first_run_ms":1,"complete_as_of_ms":10,"is_estimate":false,"may_lack_tombstones":true}"#;
        let stored = |more: &str| {
            let fields = r#""replication_factor":1,"configs":{},"groups":{}"#;
            let json = format!(r#"{{{fields},"partitions":[{partition}],"progress":{progress}{more}}}"#);
            serde_json::from_str::<Topic>(&json).unwrap()
        };
        let mut manifest = without_progress("A", &[]);
        manifest.topics.insert("t".to_owned(), stored(""));
        assert!(manifest.topics["t"].partitions[0].deleted_in_source);
        assert!(manifest.lacking()[0].fact.contains("may bring back deleted keys"));

        let earlier = manifest.supersede("t", &[]);
        assert!(manifest.is_complete() && manifest.topics[&earlier].superseded);
        assert!(stored(r#","replaced":"t","superseded":true"#).superseded);
    }

    #[test]
    fn runs_that_did_not_record_their_topics_prove_only_what_they_must_have_done() {
        for (runs, topics, expected) in [
            ("S", &["t", "u"][..], (true, Some(10), false)),
            ("asA", &["t", "u"], (true, Some(30), false)),
            ("AAS", &["t", "u"], (true, Some(20), true)),
            ("SS", &["t", "u"], (true, Some(10), true)),
            ("aS", &["t", "u"], (false, None, false)),
            ("AsS", &["t", "u"], (false, Some(10), false)),
            ("Aa", &["t", "u"], (false, Some(10), false)),
            ("sS", &["t"], (true, Some(20), false)),
            ("sA", &["_schemas", "t"], (false, None, false)),
        ] {
            let manifest = without_progress(runs, topics);
            let status = manifest.status(topics[0], &manifest.topics[topics[0]]);
            assert_eq!((status.complete, status.complete_as_of_ms, status.stale), expected, "{runs}");
            assert_eq!(manifest.is_complete(), status.complete, "{runs}");
        }
    }
}
