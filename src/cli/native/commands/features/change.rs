//! `logbus features upgrade` and `logbus features downgrade`.

use std::collections::BTreeMap;

use crate::actions::Actions;
use crate::confirm;
use crate::connection::{ConnectionArgs, Controllers, block_on};
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::features::{LevelChange, UpdateFeatures};
use logbus_client::Cluster;
use logbus_ops::cluster::Side;
use logbus_ops::features::{self, METADATA_VERSION, UpgradeType};
use logbus_state::controller::changes_metadata_format;

/// Arguments shared by `upgrade` and `downgrade`.
#[derive(Debug, clap::Args)]
struct UpdateArgs {
    /// Features and their new levels; level 0 disables a feature
    #[arg(value_name = "FEATURE=LEVEL", required_unless_present = "release", conflicts_with = "release")]
    features: Vec<String>,
    /// Set all features to the levels of this Apache Kafka release, such as 4.0 or 4.0-IV1; `latest` is the newest that
    /// the cluster supports
    #[arg(long, value_name = "RELEASE")]
    release: Option<String>,
    /// Apply the change; without this flag, only validate and show it
    #[arg(short = 'y', long, alias = "yes")]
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
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    change: UpdateArgs,
}

/// Downgrade features, individually or to a Kafka release
#[derive(Debug, clap::Args)]
pub(crate) struct DowngradeArgs {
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
        if self.release.as_deref() == Some("latest") {
            let latest = block_on(features::describe(cluster, side))??.latest_release();
            let latest = latest.ok_or_else(|| CliError::failed(format!("the cluster has no {METADATA_VERSION}")))?;
            for (name, level) in latest.undecided {
                note!("note: {name}={level} is supported too; set it if Kafka's upgrade notes recommend it");
            }
            return Ok(latest.levels);
        }
        if let Some(release) = &self.release {
            let level = features::metadata_version_level(release).ok_or_else(|| {
                CliError::usage(format!(
                    "unknown release `{release}`: expected 3.3 to 4.4, or a metadata version such as 4.0-IV1"
                ))
                .with_hint("for a later release, use --release latest, or numbers such as metadata.version=34")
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
        let (context, side) = self.connect.context_on(&self.controllers)?;
        let levels = self.levels(&context.cluster, side)?;
        let verb = if kind == UpgradeType::Upgrade { "upgrade" } else { "downgrade" };
        let mut actions = Actions::new(&self.output, verb, "feature", !self.execute)?;
        let action = UpdateFeatures { levels, kind, side, changes_metadata_format };
        let (report, changes) = confirm::act(&context, action, Mode::preview_unless(self.execute))?;
        actions.report(&report)?;
        for (index, LevelChange { old, new, is_irreversible, .. }) in changes.into_iter().enumerate() {
            actions.detail_at(index, "old_level", old.into());
            actions.detail_at(index, "new_level", new.into());
            actions.detail_at(index, "is_irreversible", is_irreversible.into());
        }
        actions.finish("add --execute to apply the change")
    }
}
