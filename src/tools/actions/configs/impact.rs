//! Describes the effects of config changes.

use logbus_model::{SortRows as _, Warning, plural};
use logbus_ops::configs::impact::{Cause, Effective, Impact, MinIsrExcess, RecordsAtRisk, ValueChange};
use logbus_ops::configs::{ResourceType, Source};
use logbus_text::{display, units};

/// Maximum number of topics listed in one warning. A broker default may affect thousands.
const MAX_LISTED: usize = 20;

/// The text that is shown instead of a sensitive value.
pub const SECRET: &str = "(secret)";

/// Formats a change as `retention.ms: 604800000 (7d, default) -> 1000 (1s)`.
pub fn value_line(change: &ValueChange) -> String {
    let [old, new] = old_and_new(change);
    format!("{}: {old} -> {new}", change.name)
}

/// Formats the values before and after a change, with secrets masked.
pub(crate) fn old_and_new(change: &ValueChange) -> [String; 2] {
    [&change.old, &change.new].map(|value| match value {
        _ if change.sensitive => SECRET.to_owned(),
        Some(value) => value_text(change, value),
        None => "(not set or unknown)".to_owned(),
    })
}

fn value_text(change: &ValueChange, value: &Effective) -> String {
    let readable = units::readable(&change.name, &value.value);
    let notes: Vec<String> = readable.into_iter().chain(inherited_from(change, value).map(str::to_owned)).collect();
    let text = if value.value.is_empty() { "\"\"" } else { &value.value };
    if notes.is_empty() { text.to_owned() } else { format!("{text} ({})", notes.join(", ")) }
}

/// Returns the level that a value is inherited from, or `None` if it is set on the resource itself.
pub fn inherited_from(change: &ValueChange, value: &Effective) -> Option<&'static str> {
    let is_broker = change.resource.kind == ResourceType::Broker;
    match value.source {
        Source::Default => Some("default"),
        Source::StaticBroker => Some("broker file"),
        Source::DynamicBrokerDefault if !(is_broker && change.resource.name.is_empty()) => Some("all brokers"),
        Source::DynamicBroker if !is_broker => Some("broker"),
        _ => None,
    }
}

fn risk_lines(risk: &RecordsAtRisk) -> Vec<String> {
    let records = display::grouped(risk.records);
    let total = display::grouped(risk.total_records);
    let reason = match risk.cause {
        Cause::RetentionMs(ms) => format!("older than {}", display::millis(ms)),
        Cause::RetentionBytes(bytes) => format!("beyond {} per partition", display::size(bytes)),
        Cause::Compaction => "all but the latest of each key".to_owned(),
        Cause::MinCompactionLagMs(ms) => format!("superseded and older than {}", display::millis(ms)),
        Cause::DeleteRetentionMs(ms) => format!("tombstones older than {}", display::millis(ms)),
        Cause::RemoteStorageDisabled => "only in remote storage".to_owned(),
    };
    let reason = if risk.remote_size_estimated {
        format!("{reason}; the size in remote storage is an estimate")
    } else {
        reason
    };
    let bound = match risk.cause {
        Cause::RetentionBytes(_) => "about ",
        Cause::RemoteStorageDisabled => "",
        _ => "up to ",
    };
    let counted = format!("{}: {bound}{records} of {total} records ({reason})", risk.topic);
    let partitions = plural(risk.uncounted_partitions, "partition");
    let uncounted = format!("{}: unknown number of records in {partitions} ({reason})", risk.topic);
    let lines = [(risk.records > 0, counted), (risk.uncounted_partitions > 0, uncounted)];
    lines.into_iter().filter_map(|(applies, line)| applies.then_some(line)).collect()
}

fn indented_list(mut lines: Vec<String>) -> String {
    let more = lines.len().saturating_sub(MAX_LISTED);
    lines.truncate(MAX_LISTED);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines.iter().map(|line| format!("\n  {line}")).collect()
}

/// Returns all warnings about the changes.
pub fn warnings(impact: &Impact) -> Vec<Warning> {
    let effects = [removal_warning(impact), min_isr_warning(&impact.min_isr)].into_iter().flatten();
    let unused = impact.no_effect.iter().map(Warning::unused);
    effects.chain(unused).chain(impact.notes.iter().map(Warning::effect)).collect()
}

/// Describes the records that the changes remove, the largest loss first.
pub fn removal_warning(impact: &Impact) -> Option<Warning> {
    let mut risks: Vec<&RecordsAtRisk> = impact.at_risk.iter().collect();
    risks.sort_rows_by_key(|risk| std::cmp::Reverse(risk.records));
    let verb = if risks.iter().any(|risk| risk.records > 0) { "deletes" } else { "may delete" };
    let lines = risks.into_iter().flat_map(risk_lines).chain(impact.uncounted.iter().cloned());
    impact
        .may_remove_records()
        .then(|| Warning::effect(format!("this change {verb} records permanently:{}", indented_list(lines.collect()))))
}

/// Describes the topics whose `min.insync.replicas` exceeds their replication factor.
pub fn min_isr_warning(excesses: &[MinIsrExcess]) -> Option<Warning> {
    if excesses.is_empty() {
        return None;
    }
    let line = |excess: &MinIsrExcess| {
        let MinIsrExcess { topic, min_insync_replicas, replication_factor, .. } = excess;
        format!("{topic}: min.insync.replicas={min_insync_replicas}, replication factor {replication_factor}")
    };
    Some(Warning::effect(format!(
        "min.insync.replicas exceeds the replication factor:{}\n  \
         Writes with acks=all fail while any replica is out of the ISR.\n  \
         Older Kafka versions always reject them.",
        indented_list(excesses.iter().map(line).collect())
    )))
}
