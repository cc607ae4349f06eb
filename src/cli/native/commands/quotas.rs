//! `logbus quotas`.

pub(super) mod change;
mod show;

use clap::{Args, Subcommand};

use crate::error::{CliError, Exit};
use logbus_actions::quotas::entity_text;
use logbus_ops::quotas::{EntityType, Filter, Part};

/// Subcommands of `logbus quotas`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List client quotas
    List(show::ListArgs),
    /// Show the quotas of a user, client ID or IP address
    Describe(show::DescribeArgs),
    /// Set quotas
    Set(change::SetArgs),
    /// Remove quotas
    Unset(change::UnsetArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Describe(args) => args.run(),
            Verb::Set(args) => args.run(),
            Verb::Unset(args) => args.run(),
        }
    }
}

/// Flags that select a quota entity: a user, a client ID, both, or an IP address.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = true)]
pub(crate) struct Entity {
    /// User name
    #[arg(long, value_name = "NAME", conflicts_with_all = ["default_user", "ip", "default_ip"])]
    user: Option<String>,
    /// Default for users that have no quota of their own
    #[arg(long, conflicts_with_all = ["ip", "default_ip"])]
    default_user: bool,
    /// Client ID (client.id)
    #[arg(long, value_name = "ID", conflicts_with_all = ["default_client", "ip", "default_ip"])]
    client_id: Option<String>,
    /// Default for client IDs that have no quota of their own
    #[arg(long, conflicts_with_all = ["ip", "default_ip"])]
    default_client: bool,
    /// Client IP address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "default_ip")]
    ip: Option<String>,
    /// Default for IP addresses that have no quota of their own
    #[arg(long)]
    default_ip: bool,
}

impl Entity {
    fn parts(&self) -> Vec<Part> {
        let part = |kind, name: &Option<String>, default: bool| {
            (name.is_some() || default).then(|| Part { kind, name: name.clone() })
        };
        let parts = [
            part(EntityType::User, &self.user, self.default_user),
            part(EntityType::ClientId, &self.client_id, self.default_client),
            part(EntityType::Ip, &self.ip, self.default_ip),
        ];
        parts.into_iter().flatten().collect()
    }

    fn filters(&self) -> Vec<(EntityType, Filter)> {
        let filter = |part: Part| (part.kind, part.name.map_or(Filter::Default, Filter::Named));
        self.parts().into_iter().map(filter).collect()
    }
}
