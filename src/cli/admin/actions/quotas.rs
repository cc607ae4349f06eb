//! Changes the quotas of a user, a client ID or both.

use std::collections::BTreeMap;

use super::{change_commands, check_unchanged, merge_changes, outcome, preview, split_changes, wait_until_visible};
use crate::error::CliError;
use crate::interactive::Report;
use crate::quotas::{change::parse_limit, entity_text};
use crate::table::Table;
use logbus_admin::actions::{Action, ActionContext, Preview, Scalar};
use logbus_client::Cluster;
use logbus_model::SuggestedCommand;
use logbus_ops::quotas::{self, EntityType, Filter, Part};

/// The name of the default entity, as Kafka's tools print it.
const DEFAULT_ENTITY: &str = "<default>";

/// Quotas by name. `None` means that the quota is not set.
type Values = Vec<(String, Option<f64>)>;

pub(super) async fn alter(
    context: &ActionContext,
    user: Option<String>,
    client_id: Option<String>,
    set: BTreeMap<String, Scalar>,
    delete: Vec<String>,
) -> Result<Preview, CliError> {
    let part = |kind, name: &Option<String>| {
        name.as_ref().map(|name| Part { kind, name: (name != DEFAULT_ENTITY).then(|| name.clone()) })
    };
    let entity: Vec<Part> =
        part(EntityType::User, &user).into_iter().chain(part(EntityType::ClientId, &client_id)).collect();
    if entity.is_empty() {
        return Err(CliError::usage("a quota needs a user, a client ID or both"));
    }
    let changes = merge_changes(set, delete)?;
    let new = parse(&changes)?;
    let old = read(&context.cluster, &entity, &new).await?;
    quotas::alter(&context.cluster, &entity, &new, true).await?;

    let names: Vec<&str> = changes.keys().map(String::as_str).collect();
    let subject = format!("{} of {}", names.join(", "), entity_text(&entity));
    let summary =
        if old == new { "the quotas already have these values".to_owned() } else { format!("would change {subject}") };
    let report = Report { table: Some(table(&old, &new)), can_run: old != new, ..Report::new(summary) };
    let commands = change_commands(command("quotas set", &entity), command("quotas unset", &entity), &changes);
    Ok(preview(context, report, &commands, async move |ActionContext { cluster, .. }| {
        let change = format!("the quotas of {} changed", entity_text(&entity));
        check_unchanged(read(&cluster, &entity, &new).await? == old, &change)?;
        quotas::alter(&cluster, &entity, &new, false).await?;
        wait_until_visible(|| async { read(&cluster, &entity, &new).await.is_ok_and(|current| current == new) }).await;
        let (set, delete) =
            split_changes(old.into_iter().map(|(name, old)| (name, old.map(|n| n.to_string()))).collect());
        let undo = Action::AlterQuota { user, client_id, set, delete };
        Ok(outcome(Report::new(format!("changed {subject}")), Some(undo)))
    }))
}

fn parse(changes: &BTreeMap<String, Option<String>>) -> Result<Values, CliError> {
    let parse_one = |(name, value): (&String, &Option<String>)| {
        let limit = value.as_ref().map(|value| parse_limit(&format!("{name}={value}"))).transpose();
        let limit = limit.map_err(|reason| CliError::usage(format!("invalid {name}: {reason}")))?;
        Ok((name.clone(), limit.map(|(_, limit)| limit)))
    };
    changes.iter().map(parse_one).collect()
}

/// Reads the current values of the quotas that `wanted` names.
async fn read(cluster: &Cluster, entity: &[Part], wanted: &Values) -> Result<Values, CliError> {
    let filters: Vec<_> =
        entity.iter().map(|p| (p.kind, p.name.clone().map_or(Filter::Default, Filter::Named))).collect();
    let found = quotas::describe(cluster, &filters, true).await?;
    let value = |name: &String| found.iter().flat_map(|q| &q.values).find(|q| q.name == *name).map(|q| q.value);
    Ok(wanted.iter().map(|(name, _)| (name.clone(), value(name))).collect())
}

fn table(old: &Values, new: &Values) -> Table {
    let text = |value: &Option<f64>| value.map_or_else(|| "(not set)".to_owned(), |value| value.to_string());
    let mut table = Table::new(&["QUOTA", ">OLD", ">NEW"]);
    for ((name, old), (_, new)) in old.iter().zip(new) {
        table.row([name.clone(), text(old), text(new)]);
    }
    table
}

fn command(subcommand: &'static str, entity: &[Part]) -> SuggestedCommand {
    entity.iter().fold(SuggestedCommand::new(subcommand), |command, part| {
        match (part.kind == EntityType::User, &part.name) {
            (true, Some(name)) => command.option("--user", name),
            (true, None) => command.flag("--default-user"),
            (false, Some(name)) => command.option("--client-id", name),
            (false, None) => command.flag("--default-client"),
        }
    })
}
