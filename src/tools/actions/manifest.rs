//! Applies a manifest. Its risks are those of the actions that have the same effects.

mod boundary;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::acls::{AclChange, ChangeAcls};
use crate::command::Optional as _;
use crate::credentials::AlterCredential;
use crate::journal::Step;
use crate::topics::{AddPartitions, DeleteTopics};
use crate::{Action, ActionError, BoxedAction, Context, Purpose, Report, Resources, Result, Risk, list, risks_of};
use logbus_client::{Cluster, Topics};
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_ops::acls::Filter;
use logbus_ops::cluster::{Side, listed_brokers};
use logbus_ops::configs::impact::Impact;
use logbus_ops::manifest::{self, Change, Declared, Kind, Kinds, Step as Request};
use logbus_ops::scram;
use logbus_registry::RegistryClient;
use logbus_registry::manifest::{self as subjects, Wanted};

const MIN_ISR: &str = "min.insync.replicas";

/// Reads a cluster's state, without the `min.insync.replicas=1` that the controller of a small cluster stores by itself.
/// In a manifest for three brokers, that value would replace the default of 2.
///
/// # Errors
/// As [`manifest::read`].
pub async fn read_chosen(cluster: &Cluster, kinds: Kinds) -> logbus_ops::Result<manifest::Read> {
    let mut read = manifest::read(cluster, kinds).await?;

    if let Some(configs) = &mut read.now.configs
        && configs.all_brokers.get(MIN_ISR).is_some_and(|value| value.0 == "1")
        && listed_brokers(cluster).await?.nodes.len() < 3
    {
        configs.all_brokers.remove(MIN_ISR);
    }
    Ok(read)
}

/// Makes the cluster and its Schema Registry match a manifest.
pub struct ApplyManifest {
    /// The names of its files or directories.
    pub files: Vec<String>,
    /// What it declares of the cluster.
    pub declared: Declared,
    /// What it declares of the registry.
    pub subjects: BTreeMap<String, Wanted>,
    /// Whether to delete what it omits.
    pub prune: bool,
    /// Whether to change what is outside its `owns`, and to prune a principal in part.
    pub force: bool,
}

/// The differences from a manifest.
#[derive(Default)]
pub struct Differences {
    /// Those of the cluster.
    pub changes: Vec<Change>,
    /// Those of the registry.
    pub subjects: Vec<subjects::Change>,
    /// What pruning keeps, because the manifest does not own it.
    pub unowned: Vec<Change>,
    /// The config names that the cluster knows.
    pub known_names: BTreeSet<(Kind, String)>,
}

impl Differences {
    /// Returns their number.
    pub const fn count(&self) -> usize {
        self.changes.len() + self.subjects.len()
    }
}

/// A change that has failed, or would fail.
pub struct FailedChange {
    /// The change.
    pub change: Change,
    /// The reason.
    pub reason: String,
    /// Whether the cause is this caller's ACLs, profile or environment, so that the manifest itself may be valid.
    pub depends_on_caller: bool,
}

/// The predicted or actual result of a manifest.
#[derive(Default)]
pub struct Applied {
    /// The differences before.
    pub differences: Arc<Differences>,
    /// In a preview, the effects of the config changes.
    pub impact: Impact,
    /// The changes to the cluster that fail.
    pub failures: Vec<FailedChange>,
    /// After a run, a line for each change to a subject that has failed.
    pub subject_failures: Vec<String>,
}

impl Action for ApplyManifest {
    type Plan = Arc<Differences>;
    type Output = Applied;

    fn title(&self) -> String {
        format!("apply {}", list(self.files.clone()))
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let command = self.files.iter().fold(SuggestedCommand::new("apply"), |all, file| all.option("-f", file));
        vec![command.flag_if(self.force, "--force").flag_if(self.prune, "--prune --execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        let mut differences = Differences::default();
        if self.concerns_cluster() {
            check_cluster_id(&context.cluster, &self.declared).await?;
            let kinds = Kinds::of(&self.declared);
            let read = match &self.declared.configs {
                Some(configs) if configs.all_brokers.contains_key(MIN_ISR) => {
                    Box::pin(manifest::read(&context.cluster, kinds)).await?
                }
                _ => Box::pin(read_chosen(&context.cluster, kinds)).await?,
            };
            let compared = manifest::compare(&self.declared, &read, self.prune);
            if self.prune && !self.force {
                boundary::check_leavers(&context.cluster, &self.declared, &compared).await?;
            }
            differences.changes = compared.changes;
            differences.unowned = compared.unowned;
            differences.known_names = read.names;
        }
        if !self.subjects.is_empty() {
            differences.subjects = Box::pin(subjects::plan(crate::schemas::client(context)?, &self.subjects)).await?;
        }

        if !self.force {
            boundary::check_owned(&self.declared, &differences)?;
        }
        Ok(Arc::new(differences))
    }

    fn resources(&self, plan: &Self::Plan) -> Resources {
        let deleted = plan.changes.iter().filter(|change| *change.step() == Request::DeleteTopic);
        Resources::topics(deleted.map(|change| &change.name))
    }

    fn journal_title(&self, plan: &Self::Plan) -> String {
        format!("apply {} of {}", plural(plan.count(), "change"), list(self.files.clone()))
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, context: &Context, plan: &Self::Plan) -> Result<(Report, Applied)> {
        let mut report = Report { has_changes: plan.count() > 0, ..Report::default() };
        let mut output = Applied { differences: Arc::clone(plan), ..Applied::default() };
        if plan.changes.is_empty() {
            return Ok((report, output));
        }
        let validation = Box::pin(manifest::validate(&context.cluster, &plan.changes)).await?;
        output.impact = Box::pin(manifest::preview(&context.cluster, &plan.changes)).await?;
        output.impact.min_isr.extend(validation.min_isr);
        output.failures.extend(validation.rejected.into_iter().map(|rejection| FailedChange {
            change: rejection.change.clone(),
            reason: rejection.reason,
            depends_on_caller: rejection.depends_on_caller,
        }));
        report.warnings = Box::pin(warnings(context, &plan.changes)).await;
        report.risk = plan.changes.iter().map(risk_of).max().unwrap_or_default();
        if output.impact.may_remove_records() {
            report.risk = Risk::DeletesRecords;
        } else if !report.warnings.is_empty() {
            report.risk = report.risk.max(Risk::Destructive);
        }
        Ok((report, output))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        let only_in = |one: &Differences, other: &Differences| {
            let change = one.changes.iter().find(|change| !other.changes.contains(change))?;
            Some(format!("{} changed", change.name))
        };
        let subjects = || (previewed.subjects != current.subjects).then(|| "a subject changed".to_owned());
        match previewed.changes == current.changes {
            true => subjects(),
            false => only_in(previewed, current).or_else(|| only_in(current, previewed)),
        }
    }

    async fn run(&self, context: &Context, plan: &Self::Plan) -> Result<(Report, Applied)> {
        let mut report = Report::default();
        let mut output = Applied { differences: Arc::clone(plan), ..Applied::default() };
        if !plan.subjects.is_empty() {
            // The registry's settings may forbid what the cluster's allow.
            crate::schemas::client(context)?.check_may_change()?;
        }
        if !plan.changes.is_empty() {
            for (change, result) in Box::pin(manifest::apply(&context.cluster, &plan.changes)).await? {
                match result {
                    Ok(()) => report.steps.extend(step(change)),
                    Err(reason) => {
                        output.failures.push(FailedChange { change: change.clone(), reason, depends_on_caller: false })
                    }
                }
            }
        }
        if !plan.subjects.is_empty() {
            output.subject_failures = apply_subjects(crate::schemas::client(context)?, &plan.subjects).await;
        }
        if output.subject_failures.len() < plan.subjects.len() {
            report.steps.push(Step::Irreversible { what: "subjects were changed".to_owned() });
        }
        Ok((Report { has_changes: !report.steps.is_empty(), ..report }, output))
    }

    /// Reading a large cluster again would double the time, so only the last new topic is checked.
    async fn verify(&self, context: &Context, plan: &Self::Plan, output: &Applied) -> Result<bool> {
        let is_created = |change: &&Change| {
            matches!(change.step(), Request::CreateTopic { .. }) && output.failures.iter().all(|f| f.change != **change)
        };
        let Some(last) = plan.changes.iter().rfind(is_created) else { return Ok(true) };
        let metadata = context.cluster.metadata(Topics::Named(std::slice::from_ref(&last.name))).await?;
        crate::metadata::find_topic(&metadata, &last.name).map(|_| true)
    }
}

impl ApplyManifest {
    /// Returns whether it needs the brokers.
    pub fn concerns_cluster(&self) -> bool {
        !self.declared.is_empty() || self.declared.cluster.is_some()
    }
}

/// Fails if the manifest is for a different cluster.
async fn check_cluster_id(cluster: &Cluster, declared: &Declared) -> Result<()> {
    let actual = cluster.recent_metadata(&[]).await?.cluster_id;
    let Some(wanted) = declared.cluster.as_ref().filter(|_| declared.cluster != actual) else { return Ok(()) };
    Err(ActionError::blocked(
        format!(
            "the manifest is for cluster {wanted}, but the cluster ID is {}",
            actual.as_deref().unwrap_or("unknown")
        ),
        "use -b to connect to the right cluster, or correct `cluster:` in the manifest",
    ))
}

/// Changes the subjects, and returns one line for each change that failed.
async fn apply_subjects(registry: &RegistryClient, changes: &[subjects::Change]) -> Vec<String> {
    let mut failures: Vec<(&str, String)> = Vec::new();
    for change in changes {
        // A schema must not be registered under the wrong level, or refer to an outdated version.
        let needs = |failed: &str| match &change.step {
            subjects::Step::Register { definition, .. } => {
                change.subject == failed || definition.references.iter().any(|each| each.subject == failed)
            }
            subjects::Step::SetCompatibility { .. } => false,
        };
        let result = match failures.iter().find(|(failed, _)| needs(failed)) {
            Some((failed, _)) => Err(format!("skipped, because a change of {failed} failed")),
            None => change.apply(registry).await.map_err(|error| error.to_string()),
        };
        failures.extend(result.err().map(|why| (change.subject.as_str(), why)));
    }
    failures.into_iter().map(|(subject, why)| format!("subject {subject}: {why}")).collect()
}

/// Returns the harm that a change does by its kind. That of a config is in its impact.
fn risk_of(change: &Change) -> Risk {
    match change.step() {
        _ if change.impossible.is_some() => Risk::None,
        Request::DeleteTopic => Risk::DeletesRecords,
        Request::AddPartitions(_) => Risk::Irreversible,
        Request::User { .. } if change.action != manifest::Action::Create => Risk::Irreversible,
        _ => Risk::None,
    }
}

/// Returns the warnings about the changes. Those about configs are in their impact.
async fn warnings(context: &Context, changes: &[Change]) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut names = Vec::new();
    let mut added = Vec::new();
    let mut removed = Vec::new();
    for change in changes.iter().filter(|change| change.impossible.is_none()) {
        let name = change.name.clone();
        match change.step() {
            Request::DeleteTopic => names.push(name),
            Request::AddAcl(acl) => added.push(acl.clone()),
            Request::RemoveAcl(acl) => removed.push(Filter::exactly(&acl.pattern, &acl.entry)),
            Request::AddPartitions(_) => warnings.extend(AddPartitions::WARNINGS.map(Warning::effect)),
            Request::User { mechanism, wanted } if change.action != manifest::Action::Create => {
                let mechanism = *mechanism;
                let password = Vec::new();
                let set = wanted.as_ref().map(|user| scram::Change::Set {
                    mechanism,
                    iterations: user.iterations(),
                    password,
                });
                let action = AlterCredential(name, set.unwrap_or(scram::Change::Delete(mechanism)));
                warnings.extend(risks_of(context, BoxedAction::new(action)).await);
            }
            _ => {}
        }
    }
    if !names.is_empty() {
        warnings.extend(risks_of(context, BoxedAction::new(DeleteTopics { names, if_exists: true })).await);
    }
    if !added.is_empty() {
        warnings.extend(risks_of(context, BoxedAction::new(ChangeAcls(AclChange::Create(added), Side::Brokers))).await);
    }
    if !removed.is_empty() {
        warnings
            .extend(risks_of(context, BoxedAction::new(ChangeAcls(AclChange::Delete(removed), Side::Brokers))).await);
    }
    crate::report::without_repeats(warnings)
}

/// Returns the record of a change that was made.
fn step(change: &Change) -> Option<Step> {
    let name = &change.name;
    let now = change.now.clone();
    let irreversible = |what: String| Step::Irreversible { what };
    Some(match change.step() {
        Request::CreateTopic { .. } => Step::new_topic(name),
        Request::AddPartitions(_) => irreversible(format!("topic {name} got more partitions")),
        Request::DeleteTopic => irreversible(format!("topic {name} was deleted")),
        Request::Config { .. } if crate::configs::may_be_secret(&change.what) => {
            irreversible(format!("the secret {} of {name} was changed", change.what))
        }
        Request::Config { resource, value } => Step::config(resource, &change.what, now, value.clone()),
        Request::Quota { entity, value } => {
            let old = now.and_then(|old| old.parse().ok());
            Step::Quota { entity: entity.clone(), name: change.what.clone(), old, new: *value }
        }
        Request::User { .. } => irreversible(format!("the {} credential of user {name} was changed", change.what)),
        Request::AddAcl(acl) => Step::acl(acl, true),
        Request::RemoveAcl(acl) => Step::acl(acl, false),
        Request::None => return None,
    })
}
