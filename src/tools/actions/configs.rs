//! Changes the configs of a topic, a broker, a group or another resource.

pub mod impact;
mod together;

use std::collections::BTreeMap;

use self::impact::{SECRET, old_and_new, value_line};
pub(crate) use self::together::AlterConfigsTogether;
use crate::command::set_and_unset;
use crate::error::or_hint;
use crate::journal::Step;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Risk, Role, Undo, list};
use logbus_client::Cluster;
use logbus_config::{Scope, table};
use logbus_grants as grants;
use logbus_model::{ErrorCode, SuggestedCommand, Warning};
use logbus_ops::cluster::Side;
use logbus_ops::configs::impact::{Impact, ValueChange, can_remove_records, preview, preview_controller_loggers};
use logbus_ops::configs::{self, Change, Resource, ResourceType, Source};
use logbus_ops::tiering::protection;
use logbus_text::table::Table;

/// Changes the configs of one resource.
pub struct AlterConfigs {
    /// The resource.
    pub resource: Resource,
    /// The change to each config.
    pub changes: Vec<(String, Change)>,
    /// Whether to read the old values, which may need every broker. A change that can delete records always does.
    pub measures_impact: bool,
    /// Whether the cluster handle connects to brokers, or to controllers for a change to their loggers.
    pub side: Side,
}

/// The configs that are set on a resource itself, without inheritance. A secret has no value.
pub(crate) type Overrides = BTreeMap<String, Option<String>>;

/// The configs before the change.
#[derive(Default)]
pub struct Plan {
    impact: Impact,
    /// The overrides, for a preview.
    before: Option<Overrides>,
}

impl Action for AlterConfigs {
    type Plan = Plan;
    type Output = Impact;

    fn title(&self) -> String {
        format!("change the configs of {}", self.resource)
    }

    fn role(&self) -> Role {
        if self.resource.kind == ResourceType::Topic { Role::Operator } else { Role::Admin }
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<grants::Resource<'a>> {
        vec![match self.resource.kind {
            ResourceType::Topic => grants::Resource::Topic(&self.resource.name),
            ResourceType::Group => grants::Resource::Group(&self.resource.name),
            _ => grants::Resource::Cluster,
        }]
    }

    fn commands(&self, plan: Option<&Plan>) -> Vec<SuggestedCommand> {
        let is_public = |name: &str| plan.iter().flat_map(|p| &p.impact.values).any(|v| v.name == name && !v.sensitive);
        let argument = |(name, change): &(String, Change)| {
            let (operator, value) = match change {
                Change::Unset => return (name.clone(), None),
                Change::Set(value) => ("", value),
                Change::Append(value) => ("+", value),
                Change::Subtract(value) => ("-", value),
            };
            (format!("{name}{operator}"), Some(if is_public(name) { value } else { SECRET }.to_owned()))
        };
        // Without --yes, so that the command also asks before it deletes records.
        let commands = ["configs set", "configs unset"].map(|subcommand| self.command(subcommand));
        set_and_unset(commands, &self.changes.iter().map(argument).collect::<Vec<_>>())
    }

    async fn plan(&self, Context { cluster, .. }: &Context, purpose: Purpose) -> Result<Plan> {
        let proposed = [(self.resource.clone(), self.changes.clone())];
        protection::check_configs(cluster, &proposed).await?;
        self.check_unset_names(cluster).await?;
        if !self.needs_assessment() {
            return Ok(Plan::default());
        }
        let impact = match self.side {
            Side::Brokers => preview(cluster, &proposed).await?,
            Side::Controllers => preview_controller_loggers(cluster, &proposed[0]).await?,
        };
        // The validation fails for the same reasons, with a better message.
        Ok(Plan { impact, before: if purpose.is_detailed() { self.overrides(cluster).await.ok() } else { None } })
    }

    fn resources(&self, _: &Plan) -> Resources {
        // Which configs put a protected topic at risk is decided when the request is sent.
        Resources::topics((self.resource.kind == ResourceType::Topic).then_some(&self.resource.name))
    }

    fn audit_details(&self, _: &Plan) -> Option<String> {
        // Values are left out, because they may be secrets.
        Some(list(self.changes.iter().map(|(name, change)| match change {
            Change::Set(_) => format!("set {name}"),
            Change::Unset => format!("delete {name}"),
            Change::Append(_) => format!("append to {name}"),
            Change::Subtract(_) => format!("subtract from {name}"),
        })))
    }

    fn journal_title(&self, _: &Plan) -> String {
        format!("change {} of {}", list(self.changes.iter().map(|(name, _)| name.clone())), self.resource)
    }

    fn needs_assessment(&self) -> bool {
        self.measures_impact || self.worst_risk() != Risk::None
    }

    fn worst_risk(&self) -> Risk {
        if can_remove_records(&self.resource, &self.changes) { Risk::DeletesRecords } else { Risk::None }
    }

    async fn preview(&self, context: &Context, Plan { impact, before }: &Plan) -> Result<(Report, Impact)> {
        // To validate its configs, a broker opens the files and loads the classes that they name.
        if context.role >= self.role() {
            self.send(&context.cluster, true).await?;
        }
        let mut report = self.report("would change", impact, before.as_ref());
        let table = report.table.insert(Table::new(&["CONFIG", "OLD", "NEW"]));
        impact.values.iter().for_each(|value| table.row([value.name.clone()].into_iter().chain(old_and_new(value))));
        if before.iter().flatten().any(|(_, value)| value.is_none()) {
            report.risk = Risk::Irreversible;
            report
                .warnings
                .push(Warning::effect("this change cannot be undone, because brokers do not return secrets"));
        }
        if impact
            .values
            .iter()
            .zip(&self.changes)
            .any(|(value, (_, change))| value.sensitive && *change != Change::Unset)
        {
            report.lines.push(format!("to use the command, replace {SECRET} with the value"));
        }
        if impact.may_remove_records() {
            (report.risk, report.confirm_with) = (Risk::DeletesRecords, Some(self.resource.name.clone()));
        }
        Ok((report, impact.clone()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        let shown = &previewed.impact;
        let now = &current.impact;
        if shown.values != now.values || previewed.before != current.before {
            return Some(format!("the configs of {} changed", self.resource));
        }
        new_risk(shown, now)
    }

    async fn run(&self, context: &Context, Plan { impact, before }: &Plan) -> Result<(Report, Impact)> {
        self.send(&context.cluster, false).await?;
        let mut report = self.report("changed", impact, before.as_ref());
        if !report.has_changes {
            return Ok((report, impact.clone()));
        }
        report.lines.extend(impact.values.iter().map(value_line));
        report.steps = before.iter().flat_map(|before| self.steps(before, &impact.values)).collect();
        report.undo = before.as_ref().filter(|before| before.values().all(Option::is_some)).map(|before| {
            Undo::Values(
                self.changes.iter().map(|(name, _)| (name.clone(), before.get(name).cloned().flatten())).collect(),
            )
        });
        Ok((report, impact.clone()))
    }

    async fn verify(&self, context: &Context, _: &Plan, _: &Impact) -> Result<bool> {
        let now = self.overrides(&context.cluster).await?;

        // A logger always has a level, and a broker reports a listener's config under another name or not at all.
        let is_logger = self.resource.kind == ResourceType::BrokerLogger;
        let mut reported = self.changes.iter().filter(|(name, _)| !is_logger && !name.starts_with("listener.name."));
        // Eligible leader replicas need a cluster-wide minimum, so its removal may store the default.
        let is_reset = |name: &str, change: &Change| {
            self.resource == Resource::broker(None) && name == "min.insync.replicas" && *change == Change::Unset
        };
        Ok(reported.all(|(name, change)| is_reset(name, change) || shows(now.get(name), change)))
    }
}

fn new_risk(shown: &Impact, now: &Impact) -> Option<String> {
    // The counts grow all the time. A loss that the user has not confirmed at all is what matters.
    let is_confirmed = now.at_risk.iter().all(|risk| shown.at_risk.iter().any(|each| each.topic == risk.topic))
        && (shown.may_remove_records() || !now.may_remove_records());
    (!is_confirmed).then(|| "the change began to put more records at risk".to_owned())
}

impl AlterConfigs {
    /// Refuses to unset a config that the resource cannot have, which brokers accept.
    async fn check_unset_names(&self, cluster: &Cluster) -> Result<()> {
        let needs_check = |name: &str| match self.resource.kind {
            ResourceType::Topic | ResourceType::Group => true,
            // A broker may be down, and it does not report every config of a listener.
            ResourceType::Broker => !name.starts_with("listener.name.") && table::find(Scope::Broker, name).is_none(),
            _ => false,
        };
        let unset =
            Vec::from_iter(self.changes.iter().filter(|(name, change)| *change == Change::Unset && needs_check(name)));
        if unset.is_empty() {
            return Ok(());
        }

        // If the resource is absent or denied, the change fails too, with a better message.
        let described = configs::describe(cluster, std::slice::from_ref(&self.resource), false).await?.pop();
        let Some(entries) = described.and_then(|described| described.result.ok()) else { return Ok(()) };

        match unset.into_iter().find(|(name, _)| !entries.iter().any(|entry| entry.name == *name)) {
            Some((name, _)) => Err(ActionError::failed(format!("{} has no config `{name}`", self.resource))
                .with_code(ErrorCode::InvalidConfig)
                .with_hint("`logbus configs describe` lists the configs with --all")),
            None => Ok(()),
        }
    }

    fn command(&self, subcommand: &'static str) -> SuggestedCommand {
        let command = SuggestedCommand::new(subcommand);
        let option = match self.resource.kind {
            ResourceType::Broker if self.resource.name.is_empty() => return command.flag("--all-brokers"),
            ResourceType::Broker => "--broker",
            ResourceType::Topic => "--topic",
            ResourceType::Group => "--group",
            ResourceType::BrokerLogger => "--broker-logger",
            ResourceType::ClientMetrics => "--client-metrics",
        };
        command.option(option, &self.resource.name)
    }

    async fn send(&self, cluster: &Cluster, validate_only: bool) -> Result<()> {
        let hint = format!("`{}` lists the configs and their values", self.command("configs describe").flag("--all"));
        configs::alter_at(cluster, self.side, &self.resource, &self.changes, validate_only).await.map_err(or_hint(hint))
    }

    pub(crate) async fn overrides(&self, cluster: &Cluster) -> Result<Overrides> {
        let source = match self.resource.kind {
            ResourceType::Broker if self.resource.name.is_empty() => Source::DynamicBrokerDefault,
            ResourceType::Broker => Source::DynamicBroker,
            ResourceType::Topic => Source::Topic,
            ResourceType::Group => Source::Group,
            ResourceType::BrokerLogger => Source::DynamicBrokerLogger,
            ResourceType::ClientMetrics => Source::ClientMetrics,
        };
        let mut found = Overrides::new();
        for described in configs::describe_at(cluster, self.side, std::slice::from_ref(&self.resource), false).await? {
            let entries =
                described.result.map_err(|e| e.about(format!("cannot describe the configs of {}", self.resource)))?;
            let set = entries.into_iter().filter(|e| e.source == source && self.changes.iter().any(|c| c.0 == e.name));
            found.extend(set.map(|entry| (entry.name, entry.value.filter(|_| !entry.sensitive))));
        }
        Ok(found)
    }

    fn steps<'a>(&'a self, before: &'a Overrides, values: &'a [ValueChange]) -> impl Iterator<Item = Step> + 'a {
        self.changes.iter().zip(values).map(|((name, change), value)| {
            let new = match change {
                Change::Set(new) => Some(new.clone()),
                Change::Unset => None,
                Change::Append(_) | Change::Subtract(_) => value.new.as_ref().map(|new| new.value.clone()),
            };
            match before.get(name) {
                old if value.sensitive || old == Some(&None) => {
                    Step::Irreversible { what: format!("the secret {name} of {} was changed", self.resource) }
                }
                old => Step::config(&self.resource, name, old.cloned().flatten(), new),
            }
        })
    }

    /// Returns the report of a change that the overrides already reflect.
    fn unchanged(&self, before: &Overrides, impact: &Impact) -> Option<Report> {
        let is_applied = |(name, change): &(String, Change)| match (before.get(name), change) {
            (None, _) => *change == Change::Unset,
            // A secret or a placeholder may have a new value.
            (Some(None), _) => false,
            (_, Change::Set(new)) if new.contains("${") => false,
            (Some(Some(old)), Change::Set(new)) => old == new,
            (old, _) => shows(old, change),
        };
        // A broker does not report a listener's config under its own name, and a logger always has a level.
        let is_reported = |(name, _): &(String, Change)| !name.starts_with("listener.name.");
        if self.resource.kind == ResourceType::BrokerLogger
            || !self.changes.iter().all(|c| is_reported(c) && is_applied(c))
        {
            return None;
        }
        let unset = self.changes.iter().zip(&impact.values).filter(|((_, change), _)| *change == Change::Unset);
        let warning = |((name, _), value): (&(String, Change), &ValueChange)| {
            let inherited = value.old.as_ref().and_then(|old| impact::inherited_from(value, old));
            let source = inherited.map(|source| format!(", and its value stays ({source})")).unwrap_or_default();
            format!("{name} is not set on {}{source}", self.resource)
        };
        Some(Report {
            warnings: unset.map(warning).map(Warning::observation).collect(),
            ..Report::unchanged("the configs already have these values")
        })
    }

    fn report(&self, verb: &str, impact: &Impact, before: Option<&Overrides>) -> Report {
        if let Some(unchanged) = before.and_then(|before| self.unchanged(before, impact)) {
            return unchanged;
        }
        let names = list(self.changes.iter().map(|(name, _)| name.clone()));
        Report { warnings: impact::warnings(impact), ..Report::new(format!("{verb} {names} of {}", self.resource)) }
    }
}

/// Returns whether an override reflects a change. Brokers normalize numbers, booleans and lists, and resolve providers.
pub(crate) fn shows(value: Option<&Option<String>>, change: &Change) -> bool {
    let items = |list: &str| -> Vec<String> {
        let normalize = |item: &str| {
            item.trim_end_matches(['d', 'D', 'f', 'F'])
                .parse::<f64>()
                .map_or_else(|_| item.to_lowercase(), |n| n.to_string())
        };
        list.split(',').map(str::trim).filter(|item| !item.is_empty()).map(normalize).collect()
    };
    let includes = |list: &str, part: &str| items(part).iter().all(|item| items(list).contains(item));
    match (value, change) {
        (value, Change::Unset) => value.is_none(),
        (None, Change::Set(new) | Change::Append(new)) => items(new).is_empty(),
        (None | Some(None), _) => true,
        (Some(Some(now)), Change::Set(new)) => {
            now == new || new.contains("${") || includes(now, new) && includes(new, now)
        }
        (Some(Some(now)), Change::Append(new)) => includes(now, new),
        (Some(Some(now)), Change::Subtract(old)) => {
            !now.split(',').any(|item| !item.is_empty() && old.split(',').any(|old| old == item))
        }
    }
}

/// Returns whether a config's value may be a secret, where the cluster has not said so.
pub(crate) fn may_be_secret(name: &str) -> bool {
    ["password", "secret", "jaas", "keystore.key"].iter().any(|part| name.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_normalized_value_confirms_its_change_and_an_old_one_does_not() {
        let shows = |now: &str, new: &str| shows(Some(&Some(now.into())), &Change::Set(new.into()));
        assert!(shows("0.5", "0.50d") && shows("true", "TRUE") && shows("compact,delete", "compact, delete"));
        assert!(!shows("1000", "100") && !shows("compact,delete", "compact"));
    }
}
