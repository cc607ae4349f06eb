//! Qualifies the checks for a principal whose ACLs hide a part of the cluster. A problem that it sees is real, but
//! seeing none proves nothing.

use super::checks::{FENCED, PARTITION_CHECKS, unknown};
use super::{Check, CheckId, Facts, Level, Unit};
use logbus_client::Visibility;

/// The name of the check that says what is hidden. It appears only if something is.
const CHECK: &str = CheckId::Hidden.title();

/// Marks the passing checks that depend on hidden resources as unknown, and adds a check that says why.
pub(super) fn qualify(checks: &mut Vec<Check>, facts: &Facts, visibility: Visibility, lists_fenced_brokers: bool) {
    for check in checks.iter_mut().filter(|check| check.level == Level::Ok) {
        // Older clusters reveal a broker that is down only through the replica lists.
        let needs_topics = PARTITION_CHECKS.contains(&check.check) || check.check == FENCED && !lists_fenced_brokers;
        if needs_topics && !visibility.all_topics {
            (check.level, check.value, check.detail) = (Level::Unknown, None, "ok for the visible topics".to_owned());
        }
    }
    let lacks_configs = facts.under_min_isr.is_none() && facts.evidence.is_complete();
    let configs = lacks_configs.then(|| "the view is partial: the configs of some topics cannot be read".to_owned());
    checks.extend(visibility.gap().or(configs).map(|gap| unknown(CHECK, 0.0, Unit::Count, gap)));
}

/// Returns what ACLs hid from the checks, if anything. The cluster must not be called healthy then.
pub fn hidden(checks: &[Check]) -> Option<&str> {
    checks.iter().find(|check| check.check == CHECK).map(|check| check.detail.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::{Limits, evaluate};

    #[test]
    fn a_partial_view_keeps_failures_and_withholds_passes() {
        let facts = Facts { offline: vec![("mine".into(), 0)], under_min_isr: Some(Vec::new()), ..Facts::default() };
        let qualified = |visibility| {
            let mut checks = evaluate(&facts, &Limits::default());
            qualify(&mut checks, &facts, visibility, true);
            checks
        };
        assert_eq!(qualified(Visibility::COMPLETE), evaluate(&facts, &Limits::default()));
        let mut visibility = Visibility::COMPLETE;
        visibility.all_topics = false;
        let checks = qualified(visibility);
        let level = |name| checks.iter().find(|check| check.check == name).unwrap().level;
        assert_eq!((level("offline partitions"), level("under-replicated partitions")), (Level::Fail, Level::Unknown));
        assert_eq!(hidden(&checks), Some("the view is partial: this principal may not describe all topics"));
    }
}
