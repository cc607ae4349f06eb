//! `logbus tokens create`, `renew` and `expire`.

use std::time::Duration;

use super::{parse_principal, table};
use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::base64_decode;
use logbus_ops::tokens::{self, Principal, Token};

/// Make a token
#[derive(Debug, clap::Args)]
pub struct CreateArgs {
    /// For whom, User:name; without it for the user who asks
    #[arg(long, value_name = "PRINCIPAL", value_parser = parse_principal)]
    owner: Option<Principal>,
    /// Who may renew it beside the owner, User:name; may be repeated
    #[arg(long = "renewer", value_name = "PRINCIPAL", value_parser = parse_principal)]
    renewers: Vec<Principal>,
    /// How long it lives at most; without it as long as the brokers let it
    #[arg(long, value_name = "TIME", value_parser = display::parse_duration)]
    max_life: Option<Duration>,
    /// Show for whom it would be, change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Let a token live longer
#[derive(Debug, clap::Args)]
pub struct RenewArgs {
    /// The HMAC of the token, in base64
    #[arg(value_parser = parse_hmac)]
    hmac: Hmac,
    /// For how long; without it as long as the brokers let it
    #[arg(long = "for", value_name = "TIME", value_parser = display::parse_duration)]
    period: Option<Duration>,
    /// Show which token it is, change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Let a token expire; at once if no time is given
#[derive(Debug, clap::Args)]
pub struct ExpireArgs {
    /// The HMAC of the token, in base64
    #[arg(value_parser = parse_hmac)]
    hmac: Hmac,
    /// After how long
    #[arg(long = "after", value_name = "TIME", value_parser = display::parse_duration)]
    period: Option<Duration>,
    /// Show which token it is, change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// What a token is named by when it is changed.
#[derive(Clone, Debug)]
struct Hmac {
    text: String,
    bytes: Vec<u8>,
}

fn parse_hmac(text: &str) -> Result<Hmac, String> {
    let bytes = base64_decode(text).ok_or_else(|| "it is no base64".to_owned())?;
    Ok(Hmac { text: text.to_owned(), bytes })
}

/// -1 stands for what the brokers are set to, or for at once.
fn millis(time: Option<Duration>) -> i64 {
    time.map_or(-1, |time| i64::try_from(time.as_millis()).unwrap_or(i64::MAX))
}

impl CreateArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if self.dry_run {
            // Who may not have tokens may not ask for them either.
            self.connect.run(|cluster| async move { tokens::describe(&cluster, &[]).await })?;
            let owner = self.owner.map_or("the user who asks".to_owned(), |(kind, name)| format!("{kind}:{name}"));
            let mut actions = Actions::new(&self.output, "create", "token", true)?;
            actions.did(&owner, &format!("would make a token for {owner}"))?;
            return actions.finish("leave out --dry-run to make it");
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
            let would = preview(&self.connect, &self.hmac, "live longer")?;
            actions.did(&self.hmac.text, &would)?;
            return actions.finish("leave out --dry-run to do it");
        }
        let (Hmac { text, bytes }, period) = (self.hmac, millis(self.period));
        let expires = self.connect.run(|cluster| async move { tokens::renew(&cluster, &bytes, period).await })?;
        actions.did_until(&text, expires, &format!("the token expires {}", display::time(expires)))?;
        actions.finish("")
    }
}

impl ExpireArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let mut actions = Actions::new(&self.output, "expire", "token", self.dry_run)?;
        if self.dry_run {
            let would = preview(&self.connect, &self.hmac, "expire")?;
            actions.did(&self.hmac.text, &would)?;
            return actions.finish("leave out --dry-run to do it");
        }
        let (Hmac { text, bytes }, period) = (self.hmac, millis(self.period));
        let expires = self.connect.run(|cluster| async move { tokens::expire(&cluster, &bytes, period).await })?;
        actions.did_until(&text, expires, &format!("the token expires {}", display::time(expires)))?;
        actions.finish("")
    }
}

/// Says which token would be changed.
fn preview(connect: &Connect, hmac: &Hmac, how: &str) -> Result<String, CliError> {
    let tokens = connect.run(|cluster| async move { tokens::describe(&cluster, &[]).await })?;
    let token = tokens.into_iter().find(|token| base64_decode(&token.hmac).is_some_and(|known| known == hmac.bytes));
    let Token { token_id, owner, .. } = token.ok_or_else(|| {
        CliError::failed("there is no token with this HMAC, or you may not see it")
            .with_hint("`logbus tokens list` shows the tokens there are")
    })?;
    Ok(format!("would let token {token_id} of {owner} {how}"))
}
