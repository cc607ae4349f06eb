//! Changes client quotas.

use crate::command::set_and_unset;
use crate::error::or_hint;
use crate::journal::Step;
use crate::{Action, Context, Purpose, Report, Result, Undo, list};
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, Warning};
use logbus_ops::quotas::{self, EntityType, Filter, Part};
use logbus_text::table::Table;

/// Quotas by name. `None` means that the quota is not set.
pub type Values = Vec<(String, Option<f64>)>;

/// Sets and deletes the quotas of one entity.
pub struct AlterQuotas {
    /// A user, a client ID, both, or an IP address.
    pub entity: Vec<Part>,
    /// The new values. `None` deletes a quota.
    pub changes: Values,
}

impl Action for AlterQuotas {
    /// The old values, for a preview.
    type Plan = Option<Values>;
    type Output = ();

    fn title(&self) -> String {
        format!("change the quotas of {}", entity_text(&self.entity))
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let select = |command: SuggestedCommand, part: &Part| {
            let (named, default) = match part.kind {
                EntityType::User => ("--user", "--default-user"),
                EntityType::ClientId => ("--client-id", "--default-client"),
                EntityType::Ip => ("--ip", "--default-ip"),
            };
            if let Some(name) = &part.name { command.option(named, name) } else { command.flag(default) }
        };
        let commands =
            ["quotas set", "quotas unset"].map(|name| self.entity.iter().fold(SuggestedCommand::new(name), select));
        set_and_unset(commands, &as_text(&self.changes))
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        Ok(if purpose.is_detailed() { Some(self.read(&context.cluster).await?) } else { None })
    }

    fn audit_details(&self, _: &Self::Plan) -> Option<String> {
        Some(list(self.changes.iter().map(|(name, value)| match value {
            Some(value) => format!("set {name} to {value}"),
            None => format!("delete {name}"),
        })))
    }

    async fn preview(&self, context: &Context, old: &Self::Plan) -> Result<(Report, ())> {
        let mut report = self.send(&context.cluster, old.as_ref(), true).await?;
        let text = |value: &Option<f64>| value.map_or_else(|| "(not set)".to_owned(), |value| value.to_string());
        let table = report.table.insert(Table::new(&["QUOTA", ">OLD", ">NEW"]));
        for ((name, old), (_, new)) in old.iter().flatten().zip(&self.changes) {
            table.row([name.clone(), text(old), text(new)]);
        }
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("the quotas of {} changed", entity_text(&self.entity)))
    }

    async fn run(&self, context: &Context, old: &Self::Plan) -> Result<(Report, ())> {
        let report = self.send(&context.cluster, old.as_ref(), false).await?;
        let pairs = old.iter().flatten().zip(&self.changes).filter(|(old, new)| old != new);
        let steps = pairs.map(|((name, old), (_, new))| Step::quota(&self.entity, name, *old, *new)).collect();
        Ok((Report { undo: old.as_ref().map(as_text).map(Undo::Values), steps, ..report }, ()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, (): &()) -> Result<bool> {
        Ok(self.read(&context.cluster).await? == self.changes)
    }
}

impl AlterQuotas {
    async fn send(&self, cluster: &Cluster, old: Option<&Values>, validate_only: bool) -> Result<Report> {
        let result = quotas::alter(cluster, &self.entity, &self.changes, validate_only).await;
        result.map_err(or_hint("`logbus quotas set --help` lists the quota names"))?;
        let mut report = Report::default();
        let entity = entity_text(&self.entity);
        let verb = if validate_only { "would change" } else { "changed" };
        let is_changed = |change: &&(String, Option<f64>)| old.is_none_or(|old| !old.contains(change));
        let (changed, same): (Vec<_>, Vec<_>) = self.changes.iter().partition(is_changed);
        let unset = same.iter().filter(|(_, value)| value.is_none());
        report.warnings.extend(
            unset
                .map(|(name, _)| {
                    format!(
                        "{name} is not set for exactly {entity}; `logbus quotas list` shows the quotas of all entities"
                    )
                })
                .map(Warning::observation),
        );
        let names = list(changed.iter().map(|(name, _)| name.clone()));
        let unchanged = "the quotas already have these values".to_owned();
        report.add(&entity, Ok(if changed.is_empty() { unchanged } else { format!("{verb} {names} of {entity}") }));
        Ok(Report { has_changes: !changed.is_empty(), ..report })
    }

    pub(crate) async fn read(&self, cluster: &Cluster) -> Result<Values> {
        let filter = |part: &Part| (part.kind, part.name.clone().map_or(Filter::Default, Filter::Named));
        let found = quotas::describe(cluster, &self.entity.iter().map(filter).collect::<Vec<_>>(), true).await?;
        let value = |name: &String| found.iter().flat_map(|q| &q.values).find(|q| q.name == *name).map(|q| q.value);
        Ok(self.changes.iter().map(|(name, _)| (name.clone(), value(name))).collect())
    }
}

fn as_text(values: &Values) -> Vec<(String, Option<String>)> {
    values.iter().map(|(name, value)| (name.clone(), value.map(|value| value.to_string()))).collect()
}

/// Formats an entity as `user alice, client (default)`.
pub fn entity_text(parts: &[Part]) -> String {
    let part = |part: &Part| format!("{} {}", entity_type_name(part.kind), part.name.as_deref().unwrap_or("(default)"));
    parts.iter().map(part).collect::<Vec<_>>().join(", ")
}

const fn entity_type_name(kind: EntityType) -> &'static str {
    match kind {
        EntityType::User => "user",
        EntityType::ClientId => "client",
        EntityType::Ip => "ip",
    }
}
