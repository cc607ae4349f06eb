//! The result of one check of the storage: its findings, and what it could not see.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::reading::{Reading, abbreviated_list};
use crate::{CheckId, Finding};
use logbus_client::{Cluster, ErrorKind, error_text};
use logbus_model::ErrorCode;
use logbus_model::format::grouped;
use logbus_ops::OpsError;
use logbus_ops::health::Unit;

/// The most findings of one check. One dead log cleaner can affect thousands of topics.
const MAX_FINDINGS: usize = 10;
const TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why a check lacks evidence.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum FailedRead {
    /// The cluster does not offer it, or not to this principal.
    NotOffered(String),
    /// A request failed.
    Failed(String),
}

impl FailedRead {
    /// Returns the gap that the error of a topic or a partition leaves. A deleted one leaves none.
    pub(super) fn of_code(what: &str, code: ErrorCode) -> Option<FailedRead> {
        let kind = ErrorKind::of(code);
        (kind != ErrorKind::Absent)
            .then(|| FailedRead::new(kind, format!("cannot read {what}: {}", error_text(code, None))))
    }

    fn new(kind: ErrorKind, why: String) -> FailedRead {
        match kind {
            ErrorKind::Unsupported | ErrorKind::Denied => FailedRead::NotOffered(why),
            _ => FailedRead::Failed(why),
        }
    }
}

/// Waits for a response, but not for so long that it would hold up the other checks.
pub(super) async fn response<T, E: Into<OpsError>>(
    cluster: &Cluster,
    request: impl Future<Output = Result<T, E>>,
) -> Result<T, FailedRead> {
    match tokio::time::timeout(cluster.extend_for_latency(TIMEOUT), request).await {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => {
            let error: OpsError = error.into();
            Err(FailedRead::new(error.kind(), error.to_string()))
        }
        Err(_) => Err(FailedRead::Failed("the cluster did not respond in time".to_owned())),
    }
}

#[derive(Clone, Debug)]
pub(super) struct Verdict {
    pub(super) check: CheckId,
    /// At most one for each kind and topic, the worst first.
    findings: Vec<Finding>,
    gap: Option<FailedRead>,
    /// A description of the part that was checked, unless that was all.
    part: Option<String>,
}

impl Verdict {
    /// Keeps the first of the findings that have the same ID.
    pub(super) fn new(check: CheckId, mut findings: Vec<Finding>) -> Verdict {
        let mut seen = BTreeSet::new();
        findings.retain(|finding| seen.insert(finding.id.clone()));
        Verdict { check, findings, gap: None, part: None }
    }

    /// Records that only some of the partitions were checked.
    pub(super) fn of_part(self, checked: usize, all: usize) -> Verdict {
        let describe = || format!("checked {} of {} partitions", grouped(checked as u64), grouped(all as u64));
        Verdict { part: (checked < all).then(describe), ..self }
    }

    /// Records missing evidence. An error outranks what is not offered, because it may hide a problem.
    pub(super) fn add_gaps(&mut self, gaps: impl IntoIterator<Item = FailedRead>) {
        for gap in gaps {
            if !self.has_failed() {
                self.gap = Some(gap);
            }
        }
    }

    pub(super) const fn has_failed(&self) -> bool {
        matches!(self.gap, Some(FailedRead::Failed(_)))
    }

    /// Returns whether it has neither a problem nor an error that may end soon.
    pub(super) fn is_settled(&self) -> bool {
        // The producer IDs have their own pause, because their response is large.
        (self.findings.is_empty() || self.check == CheckId::ProducerIds) && !self.has_failed()
    }

    pub(super) fn findings(&self) -> &[Finding] {
        &self.findings[..self.findings.len().min(MAX_FINDINGS)]
    }

    pub(super) fn reading(&self) -> Reading {
        match &self.gap {
            Some(FailedRead::Failed(why)) if self.findings.is_empty() => {
                Reading::unanswered(self.check, 0.0, Unit::Count, why)
            }
            Some(FailedRead::NotOffered(why)) if self.findings.is_empty() => {
                Reading::not_applicable(self.check, 0.0, Unit::Count, why)
            }
            _ => {
                let topics = abbreviated_list(self.findings.iter().map(|finding| &finding.id.subject));
                let mut details = Vec::from_iter(self.part.clone());
                if !topics.is_empty() {
                    details.insert(0, topics);
                }
                Reading::count(self.check, self.findings.len(), 0, details.join("; "))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Completeness;

    #[test]
    fn a_denial_leaves_a_check_out_and_an_error_leaves_it_unanswered() {
        let completeness = |codes: &[ErrorCode]| {
            let mut verdict = Verdict::new(CheckId::Retention, Vec::new());
            verdict.add_gaps(codes.iter().filter_map(|code| FailedRead::of_code("offsets", *code)));
            verdict.reading().completeness
        };

        assert_eq!(completeness(&[ErrorCode::UnknownTopicOrPartition]), Completeness::Complete);
        assert_eq!(completeness(&[ErrorCode::TopicAuthorizationFailed]), Completeness::NotApplicable);
        let both = completeness(&[ErrorCode::RequestTimedOut, ErrorCode::TopicAuthorizationFailed]);
        assert!(matches!(both, Completeness::Unanswered(_)));
    }

    #[test]
    fn a_check_of_some_partitions_says_so() {
        let detail = |all| Verdict::new(CheckId::Retention, Vec::new()).of_part(500, all).reading().detail;
        assert_eq!(detail(100_000), "checked 500 of 100,000 partitions");
        assert_eq!(detail(500), "");
    }
}
