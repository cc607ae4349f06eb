//! `logbus tokens create`, `renew` and `expire`.

use std::time::Duration;

use super::{parse_principal, table};
use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::base64_decode;
use logbus_ops::tokens::{self, Principal, Token};

/// Create a delegation token
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// Token owner, as User:name [default: the authenticated user]
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal)]
    owner: Option<Principal>,
    /// Principal that may renew the token in addition to the owner, as User:name; may be repeated
    #[arg(long = "renewer", value_name = "PRINCIPAL", value_parser = parse_principal)]
    renewers: Vec<Principal>,
    /// Maximum lifetime of the token [default: the broker's maximum]
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    max_life: Option<Duration>,
    /// Show the token's owner without creating the token
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Renew a delegation token
#[derive(Debug, clap::Args)]
pub struct RenewArgs {
    /// HMAC of the token, in base64
    #[arg(value_parser = parse_hmac)]
    hmac: Hmac,
    /// Renewal period [default: the broker's expiry time]
    #[arg(long = "for", value_name = "TIME", value_parser = display::parse_duration)]
    period: Option<Duration>,
    /// Show the token without renewing it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Expire a delegation token, immediately or after a delay
#[derive(Debug, clap::Args)]
pub struct ExpireArgs {
    /// HMAC of the token, in base64
    #[arg(value_parser = parse_hmac)]
    hmac: Hmac,
    /// Delay until the token expires [default: immediately]
    #[arg(long = "after", value_name = "TIME", value_parser = display::parse_duration)]
    period: Option<Duration>,
    /// Show the token without expiring it
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// The HMAC that identifies a token to renew or expire.
#[derive(Clone, Debug)]
struct Hmac {
    text: String,
    bytes: Vec<u8>,
}

fn parse_hmac(text: &str) -> Result<Hmac, String> {
    let bytes = base64_decode(text).ok_or_else(|| "not valid base64".to_owned())?;
    Ok(Hmac { text: text.to_owned(), bytes })
}

/// Converts a duration to milliseconds. `None` becomes -1, which means the broker's default or, for expiry,
/// immediately.
fn millis(time: Option<Duration>) -> i64 {
    time.map_or(-1, |time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

impl CreateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if self.dry_run {
            // A session that is not allowed to create tokens cannot describe them either, so this checks for that.
            self.connect.run(|cluster| async move { tokens::describe(&cluster, &[]).await })?;
            let owner = self.owner.map_or("the authenticated user".to_owned(), |(kind, name)| format!("{kind}:{name}"));
            let mut actions = Actions::new(&self.output, "create", "token", true)?;
            actions.succeeded(&owner, &format!("would create a token for {owner}"))?;
            return actions.finish("leave out --dry-run to create it");
        }
        self.output.validate(&[(); 0], |_, style| table(&[], true, style))?;
        let (owner, renewers, life) = (self.owner, self.renewers, millis(self.max_life));
        let token = self
            .connect
            .run(|cluster| async move { tokens::create(&cluster, owner.as_ref(), &renewers, life).await })?;
        let found = [token];
        self.output.show(
            "tokens",
            &found,
            || vec![found[0].token_id.clone()],
            |_, style| table(&found, true, style),
        )?;
        Ok(Exit::Done)
    }
}

impl RenewArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "renew", "token", self.dry_run)?;
        if self.dry_run {
            let message = preview(&self.connect, &self.hmac, "renew")?;
            actions.succeeded(&self.hmac.text, &message)?;
            return actions.finish("leave out --dry-run to renew it");
        }
        let (Hmac { text, bytes }, period) = (self.hmac, millis(self.period));
        let expires = self.connect.run(|cluster| async move { tokens::renew(&cluster, &bytes, period).await })?;
        actions.succeeded_until(&text, expires, &format!("the token expires {}", display::time(expires)))?;
        actions.finish("")
    }
}

impl ExpireArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "expire", "token", self.dry_run)?;
        if self.dry_run {
            let message = preview(&self.connect, &self.hmac, "expire")?;
            actions.succeeded(&self.hmac.text, &message)?;
            return actions.finish("leave out --dry-run to expire it");
        }
        let (Hmac { text, bytes }, period) = (self.hmac, millis(self.period));
        let expires = self.connect.run(|cluster| async move { tokens::expire(&cluster, &bytes, period).await })?;
        actions.succeeded_until(&text, expires, &format!("the token expires {}", display::time(expires)))?;
        actions.finish("")
    }
}

/// Returns the dry-run message for the token with this HMAC.
fn preview(connect: &ConnectionArgs, hmac: &Hmac, action: &str) -> Result<String, CliError> {
    let tokens = connect.run(|cluster| async move { tokens::describe(&cluster, &[]).await })?;
    let token = tokens.into_iter().find(|token| base64_decode(&token.hmac).is_some_and(|known| known == hmac.bytes));
    let Token { token_id, owner, .. } = token.ok_or_else(|| {
        CliError::failed("no token has this HMAC, or you are not authorized to see it")
            .with_hint("run `logbus tokens list` to see the available tokens")
    })?;
    Ok(format!("would {action} token {token_id} of {owner}"))
}
