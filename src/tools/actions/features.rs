//! Upgrades and downgrades feature versions.

use std::collections::BTreeMap;

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk};
use logbus_client::Cluster;
use logbus_model::{CollectRows as _, SuggestedCommand, Warning};
use logbus_ops::Outcome;
use logbus_ops::cluster::Side;
use logbus_ops::features::{self, KRAFT_VERSION, LATEST_METADATA_VERSION, METADATA_VERSION, UpgradeType, level_text};

/// Sets the finalized levels of features.
pub struct UpdateFeatures {
    /// The new level of each feature.
    pub levels: BTreeMap<String, i16>,
    /// The direction.
    pub kind: UpgradeType,
    /// The nodes to send the request to.
    pub side: Side,
    /// Returns whether the metadata format differs between two metadata versions. The controller has that table.
    pub changes_metadata_format: fn(i16, i16) -> bool,
}

/// The change of one feature.
pub struct LevelChange {
    name: String,
    is_accepted: bool,
    /// The finalized level before.
    pub old: i16,
    /// The requested level.
    pub new: i16,
    /// Whether the controller would refuse to revert it.
    pub is_irreversible: bool,
}

impl Action for UpdateFeatures {
    /// The finalized levels.
    type Plan = BTreeMap<String, i16>;
    /// The changes, in the order of the report's items.
    type Output = Vec<LevelChange>;

    fn title(&self) -> String {
        format!("set {}", crate::list(self.pairs()))
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let subcommand = if self.kind == UpgradeType::Upgrade { "features upgrade" } else { "features downgrade" };
        let command = self.pairs().fold(SuggestedCommand::new(subcommand), SuggestedCommand::arg);
        vec![command.flag_if(self.kind == UpgradeType::UnsafeDowngrade, "--unsafe").flag("--execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        let features = features::describe(&context.cluster, self.side).await?.features;
        Ok(features.into_iter().map(|feature| (feature.name, feature.finalized)).to_map())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context: &Context, before: &Self::Plan) -> Result<(Report, Self::Output)> {
        self.send(&context.cluster, before, true).await
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| "the feature levels changed".to_owned())
    }

    async fn run(&self, context: &Context, before: &Self::Plan) -> Result<(Report, Self::Output)> {
        self.send(&context.cluster, before, false).await
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, changes: &Self::Output) -> Result<bool> {
        let now = self.plan(context, Purpose::Run).await?;
        // The quorum stores `kraft.version` itself, and not every release reports it.
        let mut accepted = changes.iter().filter(|change| change.is_accepted && change.name != KRAFT_VERSION);
        Ok(accepted.all(|change| now.get(&change.name).copied().unwrap_or(0) == change.new))
    }
}

impl UpdateFeatures {
    fn pairs(&self) -> impl Iterator<Item = String> {
        self.levels.iter().map(|(name, level)| format!("{name}={level}"))
    }

    async fn send(
        &self,
        cluster: &Cluster,
        before: &BTreeMap<String, i16>,
        validate_only: bool,
    ) -> Result<(Report, Vec<LevelChange>)> {
        let outcomes = features::update(cluster, self.side, &self.levels, self.kind, validate_only).await?;
        let mut report = Report::default();
        let mut changes = Vec::new();
        let mut has_changes = false;
        for Outcome { name, result } in &outcomes {
            let [old, new] = [before, &self.levels].map(|levels| levels.get(name).copied().unwrap_or(0));
            let level = level_text(name, new);
            let warning = self.irreversible_effect(name, old, new);
            let line = match result {
                Ok(()) if old == new => Ok(format!("{name} is already {level}")),
                Ok(()) if validate_only => Ok(format!("would set {name}: {} -> {level}", level_text(name, old))),
                Ok(()) => Ok(format!("set {name} to {level}")),
                // The controller refuses a request as a whole, with one reason.
                Err(refusal) if outcomes.len() > 1 && outcomes.iter().all(|other| other.result == *result) => {
                    Err(format!("cannot set the features: {}", refusal.text()))
                }
                Err(refusal) => Err(format!("cannot set {name} to {level}: {}", refusal.text())),
            };
            let hint = "`logbus features describe` shows the supported and finalized versions";
            report.add(name, line.map_err(|message| ActionError::failed(message).with_hint(hint)));
            has_changes |= result.is_ok() && old != new;
            changes.push(LevelChange {
                name: name.clone(),
                is_accepted: result.is_ok(),
                old,
                new,
                is_irreversible: warning.is_some(),
            });
            report.warnings.extend(warning.filter(|_| result.is_ok()).map(Warning::effect));
        }
        let risk = if changes.iter().any(|change| change.is_irreversible) { Risk::Irreversible } else { Risk::None };
        Ok((Report { has_changes, risk, ..report }, changes))
    }

    /// Returns a warning if the controller may refuse to revert a change.
    fn irreversible_effect(&self, name: &str, old: i16, new: i16) -> Option<String> {
        let effect = match name {
            KRAFT_VERSION if old == 0 && new > 0 => {
                "it converts the static quorum to a dynamic one, whose voters no longer come from controller.quorum.voters"
            }
            METADATA_VERSION if (self.changes_metadata_format)(old, new) => {
                "it changes the metadata format, so releases without this version can no longer run the cluster"
            }
            METADATA_VERSION if new > old.max(LATEST_METADATA_VERSION) => {
                return Some(format!("logbus does not know {name} {new}, so the upgrade may not be reversible"));
            }
            _ => return None,
        };
        Some(format!("the upgrade of {name} to {} cannot be undone: {effect}", level_text(name, new)))
    }
}
