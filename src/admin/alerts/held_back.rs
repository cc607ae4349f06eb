//! Makes one alert of the groups that the same open transaction blocks.

use std::collections::BTreeSet;

use logbus_findings::{Finding, FindingId, Kind, Subject};
use logbus_model::SortRows as _;
use logbus_watch::ClusterSnapshot;

/// Returns the findings about blocked groups, except for one per transaction. That one is about the group which fails
/// first, so that no other takes its place later.
pub(crate) fn repeated(cluster: &ClusterSnapshot, findings: &[Finding]) -> Vec<FindingId> {
    let mut blocked =
        Vec::from_iter(findings.iter().filter(|found| found.is_current && found.id.kind == Kind::GroupHeldBack));
    blocked.sort_rows_by_key(|finding| {
        let group = finding.id.subject.to_string();
        (finding.severity, cluster.lag_policy().expectation(&group).limit_ms, group)
    });

    let mut transactions = BTreeSet::new();
    blocked.retain(|finding| blocking_transaction(cluster, finding).is_some_and(|name| !transactions.insert(name)));
    blocked.into_iter().map(|finding| finding.id.clone()).collect()
}

fn blocking_transaction<'a>(cluster: &'a ClusterSnapshot, finding: &Finding) -> Option<&'a str> {
    let Subject::Group(id) = &finding.id.subject else { return None };
    let (topic, partition) = finding.partition()?;
    let groups = &cluster.snapshot.groups;
    let group = &groups[groups.binary_search_by(|group| group.id.cmp(id)).ok()?];
    let offset = group.offsets.iter().find(|offset| offset.topic == topic && offset.partition == partition)?;
    offset.waiting.as_ref()?.held_by.as_deref()
}

#[cfg(test)]
mod tests {
    use logbus_findings::{Evidence, Severity};
    use logbus_watch::samples::{GroupOffset, GroupSample, Waiting};

    use super::*;

    #[test]
    fn each_transaction_keeps_the_finding_of_one_group_and_prefers_a_failure() {
        let blocked = [
            ("a", "transaction x", Severity::Warn),
            ("b", "transaction x", Severity::Fail),
            ("c", "transaction x", Severity::Fail),
            ("d", "transaction y", Severity::Fail),
        ];
        let mut cluster = ClusterSnapshot::default();
        let mut findings = Vec::new();
        for (id, transaction, severity) in blocked {
            let waiting = Some(Waiting { held_by: Some(transaction.to_owned()), ..Waiting::default() });
            let offsets = vec![GroupOffset { topic: "t".into(), waiting, ..GroupOffset::default() }];
            cluster.snapshot.groups.push(GroupSample { id: id.into(), offsets, ..GroupSample::default() });

            let finding = Finding::new(Kind::GroupHeldBack, Subject::Group(id.into()), severity, String::new(), "");
            let evidence = Evidence::Group {
                lag: 1,
                topic: "t".into(),
                partition: 0,
                partitions: 1,
                is_presumed: false,
                is_uncommitted: false,
                reason: None,
            };
            findings.push(Finding { evidence, ..finding });
        }

        let ids = Vec::from_iter(repeated(&cluster, &findings).iter().map(ToString::to_string));
        assert_eq!(ids, ["group-held-back:c", "group-held-back:a"]);
    }
}
