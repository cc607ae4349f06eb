//! Changes the configs of a topic, a broker or all brokers.

use std::collections::BTreeMap;

use super::topics::{self, TopicIds};
use super::{
    change_commands, check_unchanged, merge_changes, outcome, preview, split_changes, text, wait_until_visible,
};
use crate::configs::impact::{SECRET, min_isr_warning, old_and_new, removal_warning};
use crate::error::CliError;
use crate::interactive::Report;
use crate::table::Table;
use logbus_admin::access::Role;
use logbus_admin::actions::{Action, ActionContext, ConfigResource, Outcome, Preview, Scalar};
use logbus_client::Cluster;
use logbus_model::SuggestedCommand;
use logbus_ops::configs::impact::{self, Impact, Proposal};
use logbus_ops::configs::{self, Change, Resource, Source};

/// The value of a config on the resource itself, without inheritance.
#[derive(Clone, PartialEq, Eq)]
enum Override {
    Unset,
    Value(String),
    /// The config is set, but the broker withholds its value.
    Secret,
}

/// A change to the configs of one resource.
struct Alteration {
    kind: ConfigResource,
    resource: Resource,
    /// The new values. `None` deletes an override.
    changes: BTreeMap<String, Option<String>>,
}

pub(super) async fn alter(
    context: &ActionContext,
    kind: ConfigResource,
    name: Option<Scalar>,
    set: BTreeMap<String, Scalar>,
    delete: Vec<String>,
) -> Result<Preview, CliError> {
    let cluster = &context.cluster;
    let alteration = Alteration { kind, resource: resource(kind, name)?, changes: merge_changes(set, delete)? };
    let ids = match kind {
        ConfigResource::Topic => TopicIds::of(&topics::fetch(cluster, &alteration.resource.name).await?),
        _ => TopicIds::default(),
    };
    let before = alteration.overrides(cluster).await?;
    // To validate its configs, a broker opens the files and loads the classes that they name.
    if kind == ConfigResource::Topic || context.role == Role::Admin {
        alteration.apply(cluster, true).await?;
    }
    let impact = impact::preview(cluster, &[alteration.proposal()]).await?;
    let deletes_records = impact.may_remove_records();
    let (report, commands) = (alteration.report(&impact, &before), alteration.commands(&impact));
    let name = if kind == ConfigResource::Cluster { &context.cluster_name } else { &alteration.resource.name };
    let confirm_with = deletes_records.then(|| name.clone());
    let preview = preview(context, report, &commands, async move |ActionContext { cluster, .. }| {
        ids.check(&cluster).await?;
        alteration.run(&cluster, before, &impact).await
    });
    Ok(Preview { confirm_with, is_destructive: deletes_records, deletes_records, ..preview })
}

fn resource(kind: ConfigResource, name: Option<Scalar>) -> Result<Resource, CliError> {
    match (kind, name) {
        (ConfigResource::Topic, Some(name)) => Ok(Resource::topic(&name.0)),
        (ConfigResource::Broker, Some(name)) => match name.0.parse() {
            Ok(id @ 0..) => Ok(Resource::broker(Some(id))),
            _ => Err(CliError::usage(format!("`{}` is not a broker ID", name.0))),
        },
        (ConfigResource::Cluster, None) => Ok(Resource::broker(None)),
        (ConfigResource::Cluster, Some(_)) => Err(CliError::usage("the cluster-wide defaults have no name: omit it")),
        (_, None) => Err(CliError::usage("the name of the topic or the ID of the broker is missing")),
    }
}

impl Alteration {
    fn proposal(&self) -> Proposal {
        let change = |value: &Option<String>| value.clone().map_or(Change::Unset, Change::Set);
        (self.resource.clone(), self.changes.iter().map(|(name, value)| (name.clone(), change(value))).collect())
    }

    async fn apply(&self, cluster: &Cluster, validate_only: bool) -> Result<(), CliError> {
        Ok(configs::alter(cluster, &self.resource, &self.proposal().1, validate_only).await?)
    }

    /// Reads the current overrides of the configs to change.
    async fn overrides(&self, cluster: &Cluster) -> Result<BTreeMap<String, Override>, CliError> {
        let source = match self.kind {
            ConfigResource::Topic => Source::Topic,
            ConfigResource::Broker => Source::DynamicBroker,
            ConfigResource::Cluster => Source::DynamicBrokerDefault,
        };
        let mut found: BTreeMap<_, _> = self.changes.keys().map(|name| (name.clone(), Override::Unset)).collect();
        for described in configs::describe(cluster, std::slice::from_ref(&self.resource), false).await? {
            let subject = format!("cannot describe the configs of {}", self.resource);
            let entries = described.result.map_err(|refusal| refusal.about(subject))?;
            for entry in entries.into_iter().filter(|entry| entry.source == source) {
                if let Some(slot) = found.get_mut(&entry.name) {
                    *slot = entry.value.filter(|_| !entry.sensitive).map_or(Override::Secret, Override::Value);
                }
            }
        }
        Ok(found)
    }

    /// Returns whether `overrides` are the new values. A secret has its new value only if `secrets_match`.
    fn is_applied(&self, overrides: &BTreeMap<String, Override>, secrets_match: bool) -> bool {
        self.changes.iter().all(|(name, new)| match (overrides.get(name), new) {
            (Some(Override::Unset), None) => true,
            (Some(Override::Value(old)), Some(new)) => old == new,
            (Some(Override::Secret), Some(_)) => secrets_match,
            _ => false,
        })
    }

    fn summary(&self, verb: &str) -> String {
        let names: Vec<&str> = self.changes.keys().map(String::as_str).collect();
        format!("{verb} {} of {}", names.join(", "), self.resource)
    }

    fn report(&self, impact: &Impact, before: &BTreeMap<String, Override>) -> Report {
        let mut table = Table::new(&["CONFIG", "OLD", "NEW"]);
        for value in &impact.values {
            table.row(std::iter::once(value.name.clone()).chain(old_and_new(value)));
        }
        if self.is_applied(before, false) {
            return Report { table: Some(table), ..Report::new("the configs already have these values") };
        }
        let mut report = Report { table: Some(table), can_run: true, ..Report::new(self.summary("would change")) };
        let warnings = [removal_warning(impact), min_isr_warning(&impact.min_isr)];
        report.warnings.extend(warnings.iter().flatten().map(|warning| text::join_list(warning)));
        report.warnings.extend(impact.no_effect.iter().cloned());
        if before.values().any(|old| *old == Override::Secret) {
            report.warnings.push("this change cannot be undone, because brokers do not return secrets".to_owned());
        }
        if impact.values.iter().any(|value| value.sensitive && matches!(self.changes.get(&value.name), Some(Some(_)))) {
            report.lines.push(format!("to use the command, replace {SECRET} with the value"));
        }
        report
    }

    fn commands(&self, impact: &Impact) -> Vec<SuggestedCommand> {
        let start = |subcommand| {
            let command = SuggestedCommand::new(subcommand);
            match self.kind {
                ConfigResource::Topic => command.option("--topic", &self.resource.name),
                ConfigResource::Broker => command.option("--broker", &self.resource.name),
                ConfigResource::Cluster => command.flag("--all-brokers"),
            }
        };
        let mut masked = self.changes.clone();
        for secret in impact.values.iter().filter(|value| value.sensitive) {
            if let Some(Some(value)) = masked.get_mut(&secret.name) {
                SECRET.clone_into(value);
            }
        }
        // Without --yes, so that the command also asks before it deletes records.
        change_commands(start("configs set"), start("configs unset"), &masked)
    }

    async fn run(
        self,
        cluster: &Cluster,
        before: BTreeMap<String, Override>,
        previewed: &Impact,
    ) -> Result<Outcome, CliError> {
        let impact = impact::preview(cluster, &[self.proposal()]).await?;
        let is_same = impact.values == previewed.values && self.overrides(cluster).await? == before;
        check_unchanged(is_same, &format!("the configs of {} changed", self.resource))?;
        // The counts grow all the time. A loss that the user has not confirmed at all is what matters.
        let was_shown = |topic: &String| previewed.at_risk.iter().any(|risk| risk.topic == *topic);
        let is_confirmed = impact.at_risk.iter().all(|risk| was_shown(&risk.topic))
            && (previewed.may_remove_records() || !impact.may_remove_records());
        check_unchanged(is_confirmed, "the change began to put more records at risk")?;

        self.apply(cluster, false).await?;
        wait_until_visible(|| async { self.overrides(cluster).await.is_ok_and(|now| self.is_applied(&now, true)) })
            .await;
        Ok(outcome(Report::new(self.summary("changed")), self.undo(before)))
    }

    /// Returns the action that restores the old overrides, unless one of them is a secret.
    fn undo(&self, before: BTreeMap<String, Override>) -> Option<Action> {
        let old = before.into_iter().map(|(name, old)| match old {
            Override::Unset => Some((name, None)),
            Override::Value(value) => Some((name, Some(value))),
            Override::Secret => None,
        });
        let (set, delete) = split_changes(old.collect::<Option<_>>()?);
        let name = (self.kind != ConfigResource::Cluster).then(|| Scalar(self.resource.name.clone()));
        Some(Action::AlterConfigs { resource_type: self.kind, name, set, delete })
    }
}
