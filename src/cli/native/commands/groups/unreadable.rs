//! The errors for groups whose lag cannot be read.

use crate::error::CliError;
use crate::reporter::Reporter;
use logbus_client::ClientError;
use logbus_client::shortfall::Part;
use logbus_findings::declarations::LoadedPolicy;
use logbus_lag::Policy;
use logbus_ops::groups::PartitionLag;
use logbus_ops::offsets::LEADERLESS_HINT;

/// Maximum number of partitions to name in one error. The rest are counted.
const MAX_NAMED_PARTITIONS: usize = 3;

/// Returns the policy, and reports it if the cluster's declarations are missing from it.
pub(crate) fn policy(loaded: LoadedPolicy, reporter: &mut Reporter) -> Policy {
    if let Some(error) = loaded.error {
        let hint = "`logbus health` shows whether a broker is down";
        reporter
            .add_error(Part::Groups, CliError::from(error).about("cannot read the groups' declarations").or_hint(hint));
    }
    loaded.policy
}

/// Returns the error for the group's partitions whose offsets are unavailable, if there are any.
pub(crate) fn partitions<'a>(group: &str, rows: impl IntoIterator<Item = &'a PartitionLag>) -> Option<CliError> {
    let unavailable = Vec::from_iter(rows.into_iter().filter_map(|row| Some((row, row.error?, row.reason()?))));
    let (_, code, _) = unavailable.first()?;
    let named = unavailable
        .iter()
        .take(MAX_NAMED_PARTITIONS)
        .map(|(row, _, why)| format!("{}-{}: {why}", row.topic, row.partition));
    let mut text = named.collect::<Vec<_>>().join(", ");
    if unavailable.len() > MAX_NAMED_PARTITIONS {
        text.push_str(&format!(" and {} more", unavailable.len() - MAX_NAMED_PARTITIONS));
    }
    Some(CliError::from(ClientError::refused(format!("group {group}"), *code, Some(text))).or_hint(LEADERLESS_HINT))
}
