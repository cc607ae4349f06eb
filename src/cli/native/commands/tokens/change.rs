//! `logbus tokens create`, `renew` and `expire`.

use std::time::Duration;

use super::{parse_principal, table};
use crate::actions::{Actions, print_notes};
use crate::confirm::Confirmation;
use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::tokens::{ChangeExpiry, CreateToken, Expiry, ExpiryChange};
use logbus_actions::{Consent, Mode};
use logbus_model::base64_decode;
use logbus_ops::tokens::Principal;

/// Create a delegation token
#[derive(Debug, clap::Args)]
pub(crate) struct CreateArgs {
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
pub(crate) struct RenewArgs {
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
pub(crate) struct ExpireArgs {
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
    confirmation: Confirmation,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// The HMAC that identifies a token to renew or expire.
#[derive(Clone, Debug)]
struct Hmac(Vec<u8>);

fn parse_hmac(text: &str) -> Result<Hmac, String> {
    base64_decode(text).map(Hmac).ok_or_else(|| "not valid base64".to_owned())
}

/// Converts a duration to milliseconds. `None` becomes -1, which means the broker's default or, for expiry,
/// immediately.
fn millis(time: Option<Duration>) -> i64 {
    time.map_or(-1, |time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

impl CreateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let action = CreateToken { owner: self.owner, renewers: self.renewers, max_life_ms: millis(self.max_life) };
        if self.dry_run {
            let actions = Actions::new(&self.output, "create", "token", true)?;
            return actions
                .finish_with(&self.connect.act(action, Mode::Preview)?.0, "leave out --dry-run to create it");
        }
        self.output.validate(&[(); 0], |_, style| table(&[], true, style))?;
        let (report, token) = self.connect.act(action, Mode::Run(Consent::Absent))?;
        let found = Vec::from_iter(token);
        let names = || found.iter().map(|token| token.token_id.clone()).collect();
        self.output.show("tokens", &found, names, |_, style| table(&found, true, style))?;
        Ok(print_notes(&report))
    }
}

impl RenewArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.hmac.change(ExpiryChange::Renew, self.period, Mode::run_unless(self.dry_run), &self.connect, &self.output)
    }
}

impl ExpireArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mode = self.confirmation.mode(self.dry_run);
        self.hmac.change(ExpiryChange::Expire, self.period, mode, &self.connect, &self.output)
    }
}

impl Hmac {
    fn change(
        self,
        change: ExpiryChange,
        period: Option<Duration>,
        mode: Mode,
        connect: &ConnectionArgs,
        output: &Output,
    ) -> Result<Exit, CliError> {
        let mut actions = Actions::new(output, change.verb(), "token", mode == Mode::Preview)?;
        let action = ChangeExpiry { hmac: self.0, change, period_ms: millis(period) };
        let (report, Expiry { token_id, expires_ms }) = connect.act(action, mode)?;
        actions.succeeded_until(token_id.as_deref().unwrap_or("(unknown)"), expires_ms, &report.lines.concat())?;
        print_notes(&report);
        actions.finish(&format!("leave out --dry-run to {} it", change.verb()))
    }
}
