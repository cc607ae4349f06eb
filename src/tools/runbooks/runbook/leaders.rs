//! The preferred leader election with which several runbooks end.

use super::{Result, Run};
use logbus_actions::partitions::elect::elected;
use logbus_actions::partitions::{ElectLeaders, Partitions};
use logbus_client::At;
use logbus_model::plural;
use logbus_ops::elections::ElectionType;

/// Returns the partitions whose preferred replica is in sync, but is not the leader.
pub(super) async fn displaced(run: &Run<'_>) -> Result<Vec<At>> {
    Ok(elected(&run.preview(ElectLeaders(ElectionType::Preferred, Partitions::default())).await?.output))
}

/// Elects the preferred leaders where that is needed.
pub(super) async fn restore(run: &mut Run<'_>) -> Result<()> {
    if !run.execute {
        // The partitions depend on the steps that the preview left out.
        return run.begin("elect the preferred leaders".to_owned()).map(drop);
    }
    let partitions = displaced(run).await?;
    if !partitions.is_empty() {
        let step = format!("elect the preferred leaders of {}", plural(partitions.len(), "partition"));
        let election = run.preview(ElectLeaders(ElectionType::Preferred, Partitions::of(partitions))).await?;
        run.apply(step, election).await?;
    }
    Ok(())
}
