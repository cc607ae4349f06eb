//! Lets the topics of a standby follow the configs of their sources.
//!
//! It makes no change that deletes records. It keeps what an operator has set in the destination, except for a limit below
//! the source's, with which the standby would lack records.

use logbus_model::{CollectRows as _, Warning};
use logbus_ops::configs::{self, Change, Resource, Source};
use logbus_transfer::copy::{Job, TopicPair};
use logbus_transfer::transfer::preflight::{self, Configs, SourceConfigs};

use crate::{Preflight, Result};

/// Changes the destination of `pair`. `previous` has the configs that this run last saw in the source.
pub(crate) async fn follow(
    job: &Job,
    pair: &mut TopicPair,
    previous: Option<&SourceConfigs>,
    preflight: &mut Preflight,
) -> Result<()> {
    let Some(source) = &pair.configs else { return Ok(()) };
    let changed = previous.map(|previous| changed(previous, source)).unwrap_or_default();
    for (name, kept) in preflight::higher_retention(&changed, &pair.destination_configs) {
        preflight.warnings.push(Warning::observation(format!(
            "topic {} keeps {name}={kept}, although its source now has {}; a standby never deletes records",
            pair.to, changed[&name]
        )));
    }

    let mut wanted = source.for_standby(&pair.destination_configs);
    if wanted.is_empty() {
        return Ok(());
    }
    let resource = Resource::topic(&pair.to);
    let described = configs::describe(&job.destination, std::slice::from_ref(&resource), false).await?;
    let entries = described.into_iter().flat_map(|each| each.result.unwrap_or_default());
    let overridden = entries.filter(|entry| entry.source == Source::Topic).map(|entry| entry.name).to_set();
    wanted.retain(|name, _| preflight::is_limit(name) || !overridden.contains(name) || changed.contains_key(name));
    if wanted.is_empty() {
        return Ok(());
    }

    let changes = Vec::from_iter(wanted.iter().map(|(name, value)| (name.clone(), Change::Set(value.clone()))));
    match configs::alter(&job.destination, &resource, &changes, job.dry_run).await {
        Ok(()) => {
            let verb = if job.dry_run { "would get" } else { "now has" };
            let describe = |(name, value)| format!("topic {} {verb} {name}={value}", pair.to);
            preflight.reconfigured.extend(wanted.iter().map(describe));
            if !job.dry_run {
                pair.destination_configs.extend(wanted);
            }
        }
        Err(error) if error.is_retriable() => return Err(error.into()),
        // The records are worth copying all the same, and the risks say what that means for them.
        Err(error) => {
            let text = format!("{} cannot follow the configs of its source: {error}", pair.to);
            preflight.warnings.push(Warning::observation(text));
        }
    }
    Ok(())
}

/// Returns the effective configs that differ from the previous ones.
fn changed(previous: &SourceConfigs, current: &SourceConfigs) -> Configs {
    let previous = previous.effective();
    let mut changed = current.effective();
    changed.retain(|name, value| previous.get(name) != Some(value));
    changed
}
