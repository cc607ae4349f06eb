//! `logbus explain throttle`.

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_model::SuggestedCommand;
use logbus_ops::quotas::{EntityType, Part};
use logbus_ops::throttle::{self, ANONYMOUS_USER, Decided, Kind, Limit, Shared};

/// Show which quotas apply to a client and whether it is throttled
///
/// Each broker enforces quotas separately, and delays a client that exceeds them. A quota for both the user and the
/// client ID takes precedence, then one for the user, then one for the client ID. At each level, a named entity takes
/// precedence over the default.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The client's client.id
    #[arg(value_name = "CLIENT")]
    client: String,
    /// User that the client authenticates as
    #[arg(long, value_name = "NAME", default_value = ANONYMOUS_USER)]
    user: String,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// JSON output of the command.
#[derive(Debug, Serialize)]
struct Explanation<'a> {
    client_id: &'a str,
    user: &'a str,
    quotas: &'a [Decided],
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        // Accept `User:alice`, the form that ACLs use.
        let user = self.user.strip_prefix("User:").unwrap_or(&self.user).to_owned();
        let client = self.client.clone();
        let found = self.connect.run({
            let user = user.clone();
            let client = client.clone();
            move |cluster| async move { throttle::explain(&cluster, &user, &client).await }
        })?;
        let explanation = Explanation { client_id: &client, user: &user, quotas: &found };
        let limited: Vec<&Decided> = found.iter().filter(|decided| !decided.limits.is_empty()).collect();
        let names = || limited.iter().map(|decided| decided.quota.name().to_owned()).collect();
        reporter.show("throttle", &explanation, names, |_, style| table(&found, style))?;
        if self.output.is_table() {
            if limited.is_empty() {
                note!("no quota applies to client {client} of user {user}");
            }
            for decided in limited {
                note!("next: {}", set_command(decided));
            }
            note!(
                "other possible causes: IP quotas (`logbus quotas list`), the brokers' max.connection.creation.rate, \
                 and replication throttles (`logbus brokers throttle`)"
            );
        }
        Ok(())
    }
}

fn table(found: &[Decided], style: Style) -> Table {
    let mut table = Table::new(&["QUOTA", ">LIMIT", "SET FOR", "SHARED BY", "NOW", "BEHIND IT"]);
    for decided in found {
        let first = decided.limits.first();
        let fallback = decided
            .limits
            .get(1)
            .map(|next| format!("{} {}", entity_text(&next.entity), amount(decided.quota, next, style)));
        table.row([
            decided.quota.name().to_owned(),
            display::or_empty(first, |limit| amount(decided.quota, limit, style)),
            display::or_empty(first, |limit| entity_text(&limit.entity)),
            display::or_empty(first, |limit| sharing_text(limit.shared_by).to_owned()),
            first.map_or_else(String::new, |_| throttle_state(decided, style)),
            fallback.unwrap_or_default(),
        ]);
    }
    table
}

fn amount(kind: Kind, limit: &Limit, style: Style) -> String {
    if style.is_exact() {
        return limit.value.to_string();
    }
    match kind {
        Kind::ProducerByteRate | Kind::ConsumerByteRate => format!("{}/s", style.size(limit.value as i64)),
        Kind::RequestPercentage => format!("{} %", limit.value),
        Kind::ControllerMutationRate => format!("{}/s", limit.value),
    }
}

const fn sharing_text(by: Shared) -> &'static str {
    match by {
        Shared::UserAndClient => "this user and client ID",
        Shared::User => "all clients of the user",
        Shared::Client => "all with this client ID",
    }
}

/// Returns the NOW cell: the longest throttle time that any broker currently reports.
fn throttle_state(decided: &Decided, style: Style) -> String {
    let Some(waits) = &decided.throttled_ms else { return "unknown".to_owned() };
    match waits.iter().max_by_key(|(_, ms)| **ms) {
        None => "unknown".to_owned(),
        Some((_, ..=0)) => "not throttled".to_owned(),
        Some((broker, ms)) => format!("throttled {} by broker {broker}", style.millis(i64::from(*ms))),
    }
}

/// Formats an entity as `user alice, client (default)`.
fn entity_text(entity: &[Part]) -> String {
    let part = |part: &Part| {
        let kind = match part.kind {
            EntityType::User => "user",
            EntityType::ClientId => "client",
            EntityType::Ip => "ip",
        };
        format!("{kind} {}", part.name.as_deref().unwrap_or("(default)"))
    };
    entity.iter().map(part).collect::<Vec<_>>().join(", ")
}

/// Returns the command that changes the quota in effect.
fn set_command(decided: &Decided) -> String {
    let with_entity = |command: SuggestedCommand, part: &Part| match (part.kind, &part.name) {
        (EntityType::User, Some(name)) => command.option("--user", name),
        (EntityType::User, None) => command.flag("--default-user"),
        (EntityType::ClientId, Some(id)) => command.option("--client-id", id),
        (EntityType::ClientId, None) => command.flag("--default-client"),
        (EntityType::Ip, Some(address)) => command.option("--ip", address),
        (EntityType::Ip, None) => command.flag("--default-ip"),
    };
    let entity = decided.limits.first().map_or(&[][..], |limit| &limit.entity);
    let command = entity.iter().fold(SuggestedCommand::new("quotas set"), with_entity);
    command.arg(format!("{}=LIMIT", decided.quota.name())).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_command_names_the_effective_entity() {
        let entity = vec![
            Part { kind: EntityType::User, name: Some("al ice".into()) },
            Part { kind: EntityType::ClientId, name: None },
        ];
        let limit = Limit { entity, value: 1048576.0, shared_by: Shared::UserAndClient };
        let mut decided = Decided { quota: Kind::ProducerByteRate, limits: vec![limit], throttled_ms: None };
        assert_eq!(
            set_command(&decided),
            "logbus quotas set --user 'al ice' --default-client producer_byte_rate=LIMIT"
        );
        assert_eq!(throttle_state(&decided, Style::Human), "unknown");
        decided.throttled_ms = Some([(1, 0), (2, 350)].into());
        assert_eq!(throttle_state(&decided, Style::Human), "throttled 350ms by broker 2");
        assert_eq!(amount(decided.quota, &decided.limits[0], Style::Human), "1.0 MiB/s");
    }
}
