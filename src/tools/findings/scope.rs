//! Narrows an evaluation to some groups, topics and brokers.

use std::collections::BTreeSet;

use crate::{Evaluation, Evidence, Finding, Subject};

/// Some groups, topics and brokers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// The group IDs.
    pub groups: BTreeSet<String>,
    /// The topics.
    pub topics: BTreeSet<String>,
    /// The broker IDs.
    pub brokers: BTreeSet<i32>,
}

impl Scope {
    /// Returns whether a finding is about one of these, or about the whole cluster.
    fn includes(&self, finding: &Finding) -> bool {
        match (&finding.id.subject, &finding.evidence) {
            (Subject::Cluster, _) => true,
            (Subject::Broker(id), _) => self.brokers.contains(id),
            (Subject::Group(id), _) => self.groups.contains(id),
            (Subject::Topic(name) | Subject::Partition(name, _), _) => self.topics.contains(name),
            (Subject::Client(_), Evidence::Producer(client)) => {
                client.resource.as_ref().is_some_and(|name| self.topics.contains(name) || self.groups.contains(name))
            }
            (Subject::Transaction(_), Evidence::Transaction { topics, .. }) => {
                topics.iter().any(|name| self.topics.contains(name))
            }
            (Subject::Connector(name), _) => self.groups.contains(&format!("connect-{name}")),
            _ => false,
        }
    }

    /// Returns whether a finding is about a group's lag on one of these topics.
    fn has_topic_of(&self, finding: &Finding) -> bool {
        match &finding.evidence {
            Evidence::Group { topic, .. } | Evidence::Late { topic, .. } | Evidence::DeletedUnread { topic, .. } => {
                self.topics.contains(topic)
            }
            Evidence::ExpiringBacklog(backlog) => self.topics.contains(&backlog.topic),
            // The polls were limited to these topics.
            Evidence::GroupLimit { .. } | Evidence::Subscriptions(_) => !self.topics.is_empty(),
            _ => false,
        }
    }
}

impl Evaluation {
    /// Keeps only what concerns `named`, or the `dependencies` that it needs in order to work.
    pub fn restrict_to(&mut self, named: &Scope, dependencies: &Scope) {
        let is_named = |finding: &Finding| named.includes(finding) || named.has_topic_of(finding);
        let is_relevant = |finding: &Finding| is_named(finding) || dependencies.includes(finding);
        let all = || self.findings.iter().chain(&self.effects);

        // A check with findings only about others has a value that says nothing about these.
        self.checks.retain_mut(|check| {
            let causes = Vec::from_iter(all().filter(|finding| finding.check == Some(check.id)));
            let relevant = Vec::from_iter(causes.iter().copied().filter(|finding| is_relevant(finding)));
            check.set_causes(&relevant);
            causes.is_empty() || !relevant.is_empty()
        });
        self.findings.retain(is_relevant);
        self.effects.retain(is_relevant);

        // The user has asked about this group, so its symptom is listed beside its cause.
        let is_symptom = |effect: &mut Finding| matches!(effect.id.subject, Subject::Group(_));
        self.findings.extend(self.effects.extract_if(.., is_symptom));
    }
}
