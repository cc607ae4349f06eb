//! Subscriptions by regular expression. A background job resolves them to the topics that the member who triggered it
//! may describe.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ::regex::bytes::Regex;

use super::super::modern::{Context, GroupError};
use super::super::shard::Shard;
use super::group::ConsumerGroup;
use super::member::topic_names;
use super::re2;
use super::records::RESOLVED_REGEX;
use crate::coordinator::Millis;
use crate::metadata::MetadataImage;
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_wire::records::consumer_group::ConsumerGroupRegularExpressionValue;

/// Minimum time between two resolutions that a change of the topics triggers, as in Kafka.
const MIN_REFRESH_INTERVAL_MS: Millis = 10_000;

/// Returns whether a client may describe a topic.
pub type TopicFilter = Box<dyn Fn(&str) -> bool + Send>;

/// Compiles an RE2 pattern that must match a whole topic name.
pub(super) fn compile(pattern: &str) -> Result<Regex, GroupError> {
    re2::compile(pattern).map_err(|cause| {
        let message = format!("SubscribedTopicRegex `{pattern}` is not a valid regular expression: {cause}.");
        GroupError::new(ErrorCode::InvalidRegularExpression, message)
    })
}

/// The regular expressions of a group.
#[derive(Debug, Default)]
pub(super) struct Regexes {
    patterns: BTreeMap<Arc<str>, Pattern>,
    /// The last resolution by this coordinator.
    refreshed: Option<Refresh>,
    is_resolving: bool,
}

#[derive(Debug)]
struct Refresh {
    at: Millis,
    topics_hash: u128,
    /// The latest metadata offset at which the topics are known to be the same.
    version: i64,
}

impl Refresh {
    /// Returns whether a topic was created or deleted since. Other changes must not count: if members may describe
    /// different topics, each resolution can cause a rebalance.
    fn has_other_topics(&mut self, image: &MetadataImage) -> bool {
        let version = image.offset().get();
        if version != self.version && topics_hash(image) == self.topics_hash {
            self.version = version;
        }
        version != self.version
    }
}

/// Hashes the set of topics. Their IDs are random, so a sum is enough.
fn topics_hash(image: &MetadataImage) -> u128 {
    image.topics().fold(0, |sum, topic| sum.wrapping_add(topic.id.0))
}

#[derive(Debug, Default)]
struct Pattern {
    members: usize,
    /// Sorted topic names, or `None` until the pattern is resolved.
    topics: Option<Arc<[Arc<str>]>>,
}

impl Regexes {
    pub(super) fn subscribe(&mut self, pattern: &Arc<str>) {
        self.patterns.entry(Arc::clone(pattern)).or_default().members += 1;
    }

    pub(super) fn unsubscribe(&mut self, pattern: &str) {
        if let Some(pattern) = self.patterns.get_mut(pattern) {
            pattern.members = pattern.members.saturating_sub(1);
        }
    }

    /// Deletes the patterns that no member subscribes to.
    pub(super) fn delete_unused(&mut self, cx: &mut Context<'_>) {
        self.patterns.retain(|text, pattern| {
            if pattern.members == 0 && pattern.topics.is_some() {
                cx.delete_member(RESOLVED_REGEX, text);
            }
            pattern.members > 0
        });
    }

    pub(super) fn write_tombstones(&self, cx: &mut Context<'_>) {
        self.patterns.keys().for_each(|text| cx.delete_member(RESOLVED_REGEX, text));
    }

    pub(super) fn replay(&mut self, text: Arc<str>, value: Option<ConsumerGroupRegularExpressionValue>) {
        match value {
            Some(value) => self.patterns.insert(text, Pattern { members: 0, topics: Some(topic_names(value.topics)) }),
            None => self.patterns.remove(&text),
        };
    }

    /// Returns the topics of one pattern.
    pub(super) fn resolved(&self, text: Option<&str>) -> Arc<[Arc<str>]> {
        text.and_then(|text| self.patterns.get(text)?.topics.clone()).unwrap_or_default()
    }

    /// Returns the topics of all patterns.
    pub(super) fn topics(&self) -> BTreeSet<&str> {
        self.patterns.values().filter_map(|pattern| pattern.topics.as_deref()).flatten().map(|name| &**name).to_set()
    }

    pub(super) fn matches(&self, text: &str, topic: &str) -> bool {
        let topics = self.patterns.get(text).and_then(|pattern| pattern.topics.as_ref());
        topics.is_some_and(|topics| topics.binary_search_by(|name| (**name).cmp(topic)).is_ok())
    }

    pub(super) fn any_matches(&self, topic: &str) -> bool {
        self.patterns.keys().any(|text| self.matches(text, topic))
    }

    pub(super) fn has_unresolved(&self) -> bool {
        self.patterns.values().any(|pattern| pattern.topics.is_none())
    }

    /// Starts a job that resolves all patterns, if one is new, the topics changed, or the refresh interval has passed.
    pub(super) fn refresh(&mut self, may_describe: TopicFilter, cx: &mut Context<'_>) {
        let now = cx.now.monotonic;
        let version = cx.image.offset().get();
        let interval_ms = Millis::try_from(cx.config.consumer.regex_refresh_interval_ms).unwrap_or(0);
        if self.patterns.is_empty() || self.is_resolving {
            return;
        }
        let is_due = self.refreshed.as_mut().is_none_or(|last| {
            now >= last.at + interval_ms
                || (now >= last.at + MIN_REFRESH_INTERVAL_MS && last.has_other_topics(cx.image))
        });
        if !is_due && !self.has_unresolved() {
            return;
        }
        (self.is_resolving, self.refreshed) =
            (true, Some(Refresh { at: now, topics_hash: topics_hash(cx.image), version }));
        let texts: Vec<Arc<str>> = self.patterns.keys().cloned().collect();
        let group_id = Arc::clone(&cx.group_id);
        let image = Arc::clone(cx.image);
        cx.journal.jobs.push(Box::new(move || {
            let resolve = |text: Arc<str>| {
                // A pattern that Kafka stored and that does not compile here keeps the topics that Kafka resolved.
                let topics = compile(&text).ok().map(|regex| {
                    let names = image.topics().map(|topic| topic.name.as_str());
                    let matching = names.filter(|name| regex.is_match(name.as_bytes()) && may_describe(name));
                    topic_names(matching.map(str::to_owned))
                });
                (text, topics)
            };
            let resolved: Vec<_> = texts.into_iter().map(resolve).collect();
            Box::new(move |shard: &mut Shard, now| {
                shard.with_modern_group(&group_id, now, |group: &mut ConsumerGroup, cx| {
                    if group.regexes.store(resolved, version, cx) {
                        group.bump_epoch(None, "the topics that match its regular expressions changed", cx);
                    }
                });
            })
        }));
    }

    /// Stores the result of a job. Returns whether any pattern has different topics now.
    fn store(&mut self, resolved: Vec<Resolution>, version: i64, cx: &mut Context<'_>) -> bool {
        self.is_resolving = false;
        let mut has_changed = false;
        for (text, topics) in resolved {
            let Some(pattern) = self.patterns.get_mut(&text) else { continue };
            let topics = topics.or_else(|| pattern.topics.clone()).unwrap_or_default();
            if pattern.topics.as_ref() == Some(&topics) {
                continue;
            }
            has_changed |= pattern.topics.is_some() || !topics.is_empty();
            let names = topics.iter().map(ToString::to_string).collect();
            let value = ConsumerGroupRegularExpressionValue { topics: names, version, timestamp: cx.now.wall.get() };
            cx.write_member(RESOLVED_REGEX, &text, &value);
            pattern.topics = Some(topics);
        }
        has_changed
    }
}

/// A pattern, and its topics if it compiles.
type Resolution = (Arc<str>, Option<Arc<[Arc<str>]>>);
