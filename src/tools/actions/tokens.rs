//! Creates, renews and expires delegation tokens. The controller's response is the evidence of each change, because a
//! renewer may not describe the token.

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk};
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, base64_decode};
use logbus_ops::tokens::{self, Principal, Token};
use logbus_text::display;

/// Creates a delegation token.
pub struct CreateToken {
    /// Its owner, unless that is the caller.
    pub owner: Option<Principal>,
    /// The other principals that may renew it.
    pub renewers: Vec<Principal>,
    /// Its maximum lifetime, or -1 for the broker's.
    pub max_life_ms: i64,
}

impl Action for CreateToken {
    type Plan = ();
    /// The token, after a run.
    type Output = Option<Token>;

    fn title(&self) -> String {
        format!("create a token for {}", self.owner_name())
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("tokens create").options("--owner", self.owner.iter().map(name));
        vec![command.options("--renewer", self.renewers.iter().map(name)).options("--max-life", time(self.max_life_ms))]
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, Self::Output)> {
        // A session that is not allowed to create tokens cannot describe them either.
        tokens::describe(&context.cluster, &[]).await?;
        let mut report = Report::default();
        report.add(&self.owner_name(), Ok(format!("would {}", self.title())));
        Ok((report, None))
    }

    async fn run(&self, context: &Context, (): &()) -> Result<(Report, Self::Output)> {
        let token = tokens::create(&context.cluster, self.owner.as_ref(), &self.renewers, self.max_life_ms).await?;
        Ok((Report::new(format!("created token {}", token.token_id)), Some(token)))
    }

    async fn verify(&self, _: &Context, (): &(), _: &Self::Output) -> Result<bool> {
        Ok(true)
    }
}

impl CreateToken {
    fn owner_name(&self) -> String {
        self.owner.as_ref().map_or_else(|| "the authenticated user".to_owned(), name)
    }
}

/// Changes the time at which a delegation token expires.
pub struct ChangeExpiry {
    /// The token's HMAC.
    pub hmac: Vec<u8>,
    /// The request.
    pub change: ExpiryChange,
    /// The time from now. With -1, a renewal takes the broker's default, and an expiry is immediate.
    pub period_ms: i64,
}

/// The result of [`ChangeExpiry`].
#[derive(Debug, Default)]
pub struct Expiry {
    /// The token's ID, if the caller may describe the token.
    pub token_id: Option<String>,
    /// The new expiry time, after a run.
    pub expires_ms: Option<i64>,
}

/// A request that changes an expiry time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExpiryChange {
    /// `RenewDelegationToken`.
    Renew,
    /// `ExpireDelegationToken`.
    Expire,
}

impl ExpiryChange {
    /// Returns the verb.
    pub const fn verb(self) -> &'static str {
        match self {
            ExpiryChange::Renew => "renew",
            ExpiryChange::Expire => "expire",
        }
    }
}

impl ChangeExpiry {
    /// A token that expires later can still be renewed.
    fn ends_token(&self) -> bool {
        self.change == ExpiryChange::Expire && self.period_ms <= 0
    }

    async fn token(&self, cluster: &Cluster) -> Result<Option<Token>> {
        let all = tokens::describe(cluster, &[]).await?;
        Ok(all.into_iter().find(|token| base64_decode(&token.hmac).is_some_and(|known| known == self.hmac)))
    }
}

impl Action for ChangeExpiry {
    type Plan = ();
    type Output = Expiry;

    fn title(&self) -> String {
        format!("{} a token", self.change.verb())
    }

    fn commands(&self, _: Option<&()>) -> Vec<SuggestedCommand> {
        let (subcommand, option) = match self.change {
            ExpiryChange::Renew => ("tokens renew", "--for"),
            ExpiryChange::Expire => ("tokens expire", "--after"),
        };
        vec![SuggestedCommand::new(subcommand).arg("HMAC").options(option, time(self.period_ms))]
    }

    async fn plan(&self, _: &Context, _: Purpose) -> Result<()> {
        Ok(())
    }

    fn needs_assessment(&self) -> bool {
        self.ends_token()
    }

    fn worst_risk(&self) -> Risk {
        if self.ends_token() { Risk::Irreversible } else { Risk::None }
    }

    async fn preview(&self, context: &Context, (): &()) -> Result<(Report, Self::Output)> {
        let Token { token_id, owner, .. } = self.token(&context.cluster).await?.ok_or_else(|| {
            ActionError::failed("no token has this HMAC, or you are not authorized to see it")
                .with_hint("run `logbus tokens list --show-secrets` to see the available tokens")
        })?;
        let report = Report::new(format!("would {} token {token_id} of {owner}", self.change.verb()));
        Ok((Report { risk: self.worst_risk(), ..report }, Expiry { token_id: Some(token_id), expires_ms: None }))
    }

    async fn run(&self, Context { cluster, .. }: &Context, (): &()) -> Result<(Report, Self::Output)> {
        // A renewer may not be allowed to describe the token.
        let before = self.token(cluster).await.ok().flatten();
        let expires_ms = match self.change {
            ExpiryChange::Renew => tokens::renew(cluster, &self.hmac, self.period_ms).await?,
            ExpiryChange::Expire => tokens::expire(cluster, &self.hmac, self.period_ms).await?,
        };
        let has_changes = before.as_ref().is_none_or(|token| token.expires_ms != expires_ms);
        let report = Report::new(format!("the token expires {}", display::time(expires_ms)));
        let expiry = Expiry { token_id: before.map(|token| token.token_id), expires_ms: Some(expires_ms) };
        Ok((Report { has_changes, ..report }, expiry))
    }

    async fn verify(&self, _: &Context, (): &(), _: &Self::Output) -> Result<bool> {
        Ok(true)
    }
}

fn name((kind, name): &Principal) -> String {
    format!("{kind}:{name}")
}

fn time(ms: i64) -> Option<String> {
    (ms >= 0).then(|| format!("{ms}ms"))
}
