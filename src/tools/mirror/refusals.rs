//! Refuses a plan that would duplicate records, lose them or leave their schemas behind, before it changes anything.

use logbus_ops::OpsError;
use logbus_transfer::copy::{self, TopicPair, Until};
use logbus_transfer::transfer::preflight::Risk;

use crate::{Plan, Result};

/// Maximum number of losses that an error lists.
const MAX_LISTED: usize = 20;

/// A topic of a plan.
pub(crate) struct Start<'a> {
    pub(crate) pair: &'a TopicPair,
    pub(crate) has_progress: bool,
}

/// Checks the topics whose destinations are neither in use after a failover, nor those of an earlier standby.
pub(crate) async fn check(plan: &Plan, starts: &[Start<'_>]) -> Result<()> {
    let mut losses = Vec::new();
    for start @ Start { pair, has_progress } in starts {
        let job = plan.job(&pair.from, &pair.to);
        if !has_progress {
            if let Some(partitions) = pair.destination_partitions {
                // The copier reports a gap that is accepted.
                copy::check_first_run(&job, &plan.options, partitions).await?;
            }
            if plan.options.strands_schemas
                && let Some(error) = copy::find_stranded_schemas(&job, pair).await
            {
                return Err(error.into());
            }
        }

        // A new topic gets the configs of its source.
        if pair.destination_partitions.is_some() && !plan.options.allows_partial {
            losses.extend(find_losses(plan, start).await?.iter().map(|risk| risk.with_command(&pair.to)));
        }
    }
    refuse_losses(losses)
}

async fn find_losses(plan: &Plan, &Start { pair, has_progress }: &Start<'_>) -> Result<Vec<Risk>> {
    let job = plan.job(&pair.from, &pair.to);
    let is_standby = job.until == Until::Never;
    // A standby must come back after a restart. It reports its losses to a failover.
    if is_standby && has_progress {
        return Ok(Vec::new());
    }

    let raises_limits = is_standby && plan.create_topics;
    let mut risks = pair.risks(&job).await?;
    // The records that earlier runs have copied are meant to reach the destination's limits in time.
    let checks_size = !raises_limits && !has_progress;
    risks.retain(|risk| risk.loses_records && !risk.is_about_age() && (checks_size || !risk.is_about_limit()));

    if !raises_limits && let Some(fact) = copy::find_expiry_loss(&job, &plan.options, pair).await? {
        risks.push(Risk { fact, remedy: ("retention.ms", "-1".to_owned()), loses_records: true });
    }
    Ok(risks)
}

/// Fails if there are losses.
pub(crate) fn refuse_losses(mut losses: Vec<String>) -> Result<()> {
    if losses.is_empty() {
        return Ok(());
    }

    losses.truncate(MAX_LISTED);
    Err(OpsError::Blocked {
        message: "nothing was copied, because the destination would delete records that the source keeps".to_owned(),
        details: losses,
        hint: "change those configs in the destination, or add --allow-partial to accept the loss".to_owned(),
    }
    .into())
}
