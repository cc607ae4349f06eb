//! `logbus explain throttle`.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_ops::throttle::{self, Decided, Kind, Limit, Shared};

/// Show which quotas apply to a client and whether it is throttled
///
/// Each broker enforces quotas separately, and delays a client that exceeds them. A quota for both the user and the
/// client ID takes precedence, then one for the user, then one for the client ID. At each level, a named entity takes
/// precedence over the default.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// The client's client.id
    #[arg(value_name = "CLIENT")]
    client: String,
    /// User that the client authenticates as [default: show the quotas of every user]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// JSON output of the command.
#[derive(Debug, Serialize)]
struct Explanation<'a> {
    client_id: &'a str,
    user: Option<&'a str>,
    quotas: &'a [Decided],
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        // Accept `User:alice`, the form that ACLs use.
        let user = self.user.as_deref().map(|user| user.strip_prefix("User:").unwrap_or(user));
        let client = self.client.as_str();
        let found = self.connect.run({
            let user = user.map(str::to_owned);
            let client = client.to_owned();
            move |cluster| async move {
                match user {
                    Some(user) => throttle::explain(&cluster, &user, &client).await,
                    None => throttle::explain_for_any_user(&cluster, &client).await,
                }
            }
        })?;

        let explanation = Explanation { client_id: client, user, quotas: &found };
        let limited: Vec<&Decided> = found.iter().filter(|decided| !decided.limits.is_empty()).collect();
        let names = || limited.iter().map(|decided| decided.quota.name().to_owned()).collect();
        reporter.show("throttle", &explanation, names, |_, style| table(&found, user, style))?;
        if self.output.is_table() {
            print_notes(&limited, client, user);
        }
        Ok(())
    }
}

fn print_notes(limited: &[&Decided], client: &str, user: Option<&str>) {
    if limited.is_empty() {
        let whose = user.map_or_else(|| "any user".to_owned(), |user| format!("user {user}"));
        note!("no quota applies to client {client} of {whose}");
    }

    for decided in limited {
        match effective_limits(decided, user)[..] {
            [limit] => note!("next: {}", set_command(decided.quota, limit)),
            _ => note!("note: the client's {} depends on its user; add --user NAME", decided.quota.name()),
        }
    }

    note!(
        "other possible causes: IP quotas (`logbus quotas list`), the brokers' max.connection.creation.rate, \
         and replication throttles (`logbus brokers throttle`)"
    );
}

/// Returns the limit that is in effect for `user`, or without one, each that is in effect for some user.
fn effective_limits<'a>(decided: &'a Decided, user: Option<&str>) -> Vec<&'a Limit> {
    let mut seen_users = BTreeSet::new();
    let first_of_each_user = decided.limits.iter().filter(|limit| seen_users.insert(limit.user()));
    first_of_each_user.take(if user.is_some() { 1 } else { usize::MAX }).collect()
}

fn table(found: &[Decided], user: Option<&str>, style: Style) -> Table {
    let mut table = Table::new(&["QUOTA", ">LIMIT", "SET FOR", "SHARED BY", "NOW", "BEHIND IT"]);
    for decided in found {
        let effective = effective_limits(decided, user);
        if effective.is_empty() {
            table.row([decided.quota.name(), "", "", "", "", ""].map(str::to_owned));
        }

        for (index, limit) in effective.into_iter().enumerate() {
            // The throttle times and the overridden limits are known only for the first.
            let is_first = index == 0;
            let is_overridden = |next: &&Limit| user.is_some() || next.user().is_none() || next.user() == limit.user();
            let fallback = decided.limits.get(1).filter(|next| is_first && is_overridden(next));
            let fallback_text = |next: &Limit| format!("{} {}", next.entity_text(), amount(decided.quota, next, style));

            table.row([
                decided.quota.name().to_owned(),
                amount(decided.quota, limit, style),
                limit.entity_text(),
                sharing_text(limit.shared_by).to_owned(),
                if is_first { throttle_state(decided, style) } else { "unknown".to_owned() },
                fallback.map(fallback_text).unwrap_or_default(),
            ]);
        }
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

/// Returns the command that changes a quota.
fn set_command(kind: Kind, limit: &Limit) -> String {
    throttle::quota_command("quotas set", &limit.entity).arg(format!("{}=LIMIT", kind.name())).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_ops::quotas::{EntityType, Part};

    #[test]
    fn suggested_command_names_the_effective_entity() {
        let entity = vec![
            Part { kind: EntityType::User, name: Some("al ice".into()) },
            Part { kind: EntityType::ClientId, name: None },
        ];
        let limit = Limit { entity, value: 1048576.0, shared_by: Shared::UserAndClient };
        let mut decided = Decided { quota: Kind::ProducerByteRate, limits: vec![limit], throttled_ms: None };
        assert_eq!(
            set_command(decided.quota, &decided.limits[0]),
            "logbus quotas set --user 'al ice' --default-client producer_byte_rate=LIMIT"
        );
        assert_eq!(throttle_state(&decided, Style::Human), "unknown");
        decided.throttled_ms = Some([(1, 0), (2, 350)].into());
        assert_eq!(throttle_state(&decided, Style::Human), "throttled 350ms by broker 2");
        assert_eq!(amount(decided.quota, &decided.limits[0], Style::Human), "1.0 MiB/s");
    }
}
