//! `logbus features upgrade` and `logbus features downgrade`.

use std::collections::BTreeMap;

use crate::actions::Actions;
use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::Output;
use logbus_client::Cluster;
use logbus_ops::Outcome;
use logbus_ops::cluster::Side;
use logbus_ops::features::{self, KRAFT_VERSION, METADATA_VERSION, UpgradeType, level_text};
use logbus_state::controller::changes_metadata_format;

/// Arguments shared by `upgrade` and `downgrade`.
#[derive(Debug, clap::Args)]
struct UpdateArgs {
    /// Features and their new levels; level 0 disables a feature
    #[arg(value_name = "FEATURE=LEVEL", required_unless_present = "release", conflicts_with = "release")]
    features: Vec<String>,
    /// Set all features to the levels of this Apache Kafka release, such as 4.0 or 4.0-IV1
    #[arg(long, value_name = "RELEASE")]
    release: Option<String>,
    /// Apply the change; without this flag, only validate and show it
    #[arg(short = 'y', long, visible_alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    controllers: Controllers,
    #[command(flatten)]
    output: Output,
}

/// Upgrade features, individually or to a Kafka release
#[derive(Debug, clap::Args)]
pub struct UpgradeArgs {
    #[command(flatten)]
    change: UpdateArgs,
}

/// Downgrade features, individually or to a Kafka release
#[derive(Debug, clap::Args)]
pub struct DowngradeArgs {
    /// Allow a downgrade that loses metadata
    #[arg(long = "unsafe")]
    unsafe_: bool,
    #[command(flatten)]
    change: UpdateArgs,
}

impl UpgradeArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.change.run(UpgradeType::Upgrade)
    }
}

impl DowngradeArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.change.run(if self.unsafe_ { UpgradeType::UnsafeDowngrade } else { UpgradeType::SafeDowngrade })
    }
}

impl UpdateArgs {
    fn levels(&self, cluster: &Cluster, side: Side) -> Result<BTreeMap<String, i16>, CliError> {
        if let Some(release) = &self.release {
            let level = features::metadata_version_level(release).ok_or_else(|| {
                CliError::usage(format!(
                    "unknown release `{release}`: expected 3.3 to 4.4, or a metadata version such as 4.0-IV1"
                ))
            })?;
            return Ok(block_on(features::levels_of_release(cluster, side, level))??);
        }
        let mut levels = BTreeMap::new();
        for pair in &self.features {
            let parsed = pair.split_once('=').and_then(|(name, level)| {
                let named = || features::metadata_version_level(level).filter(|_| name == METADATA_VERSION);
                Some((name, level.parse().ok().or_else(named)?))
            });
            let (name, level) = parsed.ok_or_else(|| {
                CliError::usage(format!("expected FEATURE=LEVEL, such as group.version=1, got `{pair}`"))
            })?;
            if levels.insert(name.to_owned(), level).is_some() {
                return Err(CliError::usage(format!("feature {name} is specified twice")));
            }
        }
        Ok(levels)
    }

    fn run(self, kind: UpgradeType) -> Result<Exit, CliError> {
        let (cluster, side) = self.connect.cluster_or_controllers(&self.controllers)?;
        let levels = self.levels(&cluster, side)?;
        let verb = if kind == UpgradeType::Upgrade { "upgrade" } else { "downgrade" };
        let mut actions = Actions::new(&self.output, verb, "feature", !self.execute)?;
        let before = block_on(features::describe(&cluster, side))??.features;
        let mut warnings = Vec::new();
        let outcomes = block_on(features::update(&cluster, side, &levels, kind, !self.execute))??;
        for Outcome { name, result } in &outcomes {
            let old = before.iter().find(|feature| feature.name == *name).map_or(0, |feature| feature.finalized);
            let new = levels.get(name).copied().unwrap_or_default();
            let level = level_text(name, new);
            match result {
                Ok(()) if old == new => actions.succeeded(name, &format!("{name} is already {level}"))?,
                Ok(()) if self.execute => actions.succeeded(name, &format!("set {name} to {level}"))?,
                Ok(()) => {
                    actions.succeeded(name, &format!("would set {name}: {} -> {level}", level_text(name, old)))?
                }
                Err(refusal) => {
                    let error = CliError::failed(format!("cannot set {name} to {level}: {}", refusal.text()))
                        .with_hint("`logbus features describe` shows the supported and finalized versions");
                    actions.failed(name, &error);
                }
            }
            let warning = irreversible_effect(name, old, new);
            actions.detail("old_level", old.into());
            actions.detail("new_level", new.into());
            actions.detail("is_irreversible", warning.is_some().into());
            warnings.extend(warning.filter(|_| result.is_ok()));
        }
        note::warn(&warnings);
        actions.finish("add --execute to apply the change")
    }
}

/// Returns a warning if the controller would refuse to revert a change.
fn irreversible_effect(name: &str, old: i16, new: i16) -> Option<String> {
    let effect = match name {
        KRAFT_VERSION if old == 0 && new > 0 => {
            "it converts the static quorum to a dynamic one, whose voters no longer come from controller.quorum.voters"
        }
        METADATA_VERSION if changes_metadata_format(old, new) => {
            "it changes the metadata format, so releases without this version can no longer run the cluster"
        }
        _ => return None,
    };
    Some(format!("the upgrade of {name} to {} cannot be undone: {effect}", level_text(name, new)))
}
