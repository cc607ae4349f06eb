//! Decides which batches of a backup have expired. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use super::super::frame::Records;
use super::super::manifest::{FileEntry, Manifest};
use super::PruneOptions;
use crate::transfer::preflight::{has_policy, limit};
use logbus_client::At;
use logbus_model::CollectRows;

/// The time before which the records of a topic expire.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cutoff {
    /// `None` if no record expires.
    pub(super) before_ms: Option<i64>,
    /// The reason why it is earlier than requested.
    pub(super) kept_by: Option<String>,
}

impl Cutoff {
    /// Later runs never read a removed record again, so the backup keeps all that the topic's retention time kept at
    /// the last run that finished the topic. That also keeps a backup from draining away after its runs have stopped.
    pub(super) fn of(manifest: &Manifest, name: &str, options: &PruneOptions) -> Cutoff {
        let topic = &manifest.topics[name];
        let requested = Cutoff { before_ms: Some(options.before_ms), kept_by: None };
        let never = |reason: &str| Cutoff { before_ms: None, kept_by: Some(reason.to_owned()) };
        let configs = topic.source_configs().effective();
        let complete_as_of_ms = manifest.progress(name, topic).complete_as_of_ms;
        match (configs.get("cleanup.policy"), limit(&configs, "retention.ms"), complete_as_of_ms) {
            _ if options.ignore_retention => requested,
            (Some(policy), ..) if !has_policy(&configs, "delete") => never(&format!("cleanup.policy={policy}")),
            (None, ..) | (_, None, _) => never("unknown configs"),
            (_, Some(i64::MAX), _) => never("retention.ms=-1"),
            (_, _, None) => never("no finished run"),
            (_, Some(retention_ms), Some(as_of_ms)) => match as_of_ms.saturating_sub(retention_ms) {
                expired_ms if expired_ms >= options.before_ms => requested,
                expired_ms => Cutoff {
                    before_ms: Some(expired_ms).filter(|&ms| ms > 0),
                    kept_by: Some(format!("retention.ms={retention_ms}")),
                },
            },
        }
    }
}

/// Classifies the batches of a backup, in their order. As in a log, only the start of a partition expires.
pub(super) struct Expiry {
    before_ms: BTreeMap<String, i64>,
    /// The partitions that have had a batch that stays.
    kept: BTreeSet<At>,
}

impl Expiry {
    pub(super) fn new(cutoffs: &BTreeMap<String, Cutoff>) -> Expiry {
        let before_ms = cutoffs.iter().filter_map(|(topic, cutoff)| Some((topic.clone(), cutoff.before_ms?)));
        Expiry { before_ms: before_ms.to_map(), kept: BTreeSet::new() }
    }

    /// Returns whether a file may have an expired batch.
    pub(super) fn may_affect(&self, file: &FileEntry) -> bool {
        self.before_ms.values().any(|&before_ms| file.oldest_ms < Some(before_ms))
    }

    /// Returns the number of leading batches that have expired. A batch without a timestamp never does.
    pub(super) fn count_expired(&mut self, records: &Records) -> usize {
        let Some(&before_ms) = self.before_ms.get(&records.at.0).filter(|_| !self.kept.contains(&records.at)) else {
            return 0;
        };
        let expired = records.batches.iter().take_while(|batch| (0..before_ms).contains(&batch.header.max_timestamp.0));
        let count = expired.count();
        if count < records.batches.len() {
            self.kept.insert(records.at.clone());
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{Run, Topic};

    #[test]
    fn a_backup_keeps_what_the_topic_kept_at_the_last_finished_run() {
        let finished = Run { started_ms: 1_000, finished_ms: Some(1_001), all_topics: true, ..Run::default() };
        let runs = vec![finished, Run { started_ms: 9_000, ..Run::default() }];
        let cutoff = |runs: &[Run], configs: &str, ignore_retention| {
            let pairs = configs.split(' ').filter_map(|pair| pair.split_once('='));
            let topic = Topic { configs: pairs.map(|(k, v)| (k.into(), v.into())).collect(), ..Topic::default() };
            let options = PruneOptions { before_ms: 800, ignore_retention, ..PruneOptions::default() };
            let manifest =
                Manifest { runs: runs.to_vec(), topics: [("t".into(), topic)].into(), ..Manifest::default() };
            let found = Cutoff::of(&manifest, "t", &options);
            (found.before_ms, found.kept_by.unwrap_or_default())
        };
        for (configs, before_ms, kept_by) in [
            ("cleanup.policy=delete retention.ms=100", Some(800), ""),
            ("cleanup.policy=compact,delete retention.ms=300", Some(700), "retention.ms=300"),
            ("cleanup.policy=delete retention.ms=-1", None, "retention.ms=-1"),
            ("cleanup.policy=compact retention.ms=1", None, "cleanup.policy=compact"),
            ("retention.ms=1", None, "unknown configs"),
        ] {
            assert_eq!(cutoff(&runs, configs, false), (before_ms, kept_by.to_owned()), "{configs}");
            assert_eq!(cutoff(&runs, configs, true), (Some(800), String::new()), "{configs}");
        }
        assert_eq!(cutoff(&runs[1..], "cleanup.policy=delete retention.ms=1", false), (None, "no finished run".into()));
    }
}
