//! Sets and deletes SCRAM credentials.

use crate::error::or_hint;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk};
use logbus_client::Cluster;
use logbus_model::{ErrorCode, ScramMechanism, SuggestedCommand};
use logbus_ops::scram::{self, Change, Credential};

const LIST_HINT: &str = "run `logbus users list` to see users and their mechanisms";

/// Sets or deletes one SCRAM credential of a user.
pub struct AlterCredential(pub String, pub Change);

impl Action for AlterCredential {
    /// The user's credentials, for a preview.
    type Plan = Vec<Credential>;
    type Output = ();

    fn title(&self) -> String {
        self.sentence(["set", "delete"])
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let command = match &self.1 {
            Change::Set { iterations, .. } => {
                SuggestedCommand::new("users set-scram").option("--iterations", iterations)
            }
            Change::Delete(_) => SuggestedCommand::new("users delete-scram"),
        };
        vec![command.option("--mechanism", self.mechanism().trim_start_matches("SCRAM-").to_lowercase()).arg(&self.0)]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        if purpose == Purpose::Preview { read(&context.cluster, &self.0).await } else { Ok(Vec::new()) }
    }

    async fn preview(&self, _: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let exists = known.iter().any(|credential| credential.mechanism == self.mechanism());
        let effect = match (&self.1, exists) {
            (Change::Set { .. }, false) => "the user does not have one yet",
            (Change::Set { .. }, true) => "the current password would stop working",
            (Change::Delete(_), true) if known.len() == 1 => "the user could no longer authenticate with SCRAM",
            (Change::Delete(_), true) => "the user keeps the other credential",
            (Change::Delete(_), false) => {
                let error = ActionError::failed(format!("user {} has no {} credential", self.0, self.mechanism()));
                return Err(error.with_code(ErrorCode::ResourceNotFound).with_hint(LIST_HINT));
            }
        };
        let mut report = Report { risk: if exists { Risk::Destructive } else { Risk::None }, ..Report::default() };
        report.add(&self.0, Ok(format!("would {}; {effect}", self.title())));
        report.confirm_with = exists.then(|| self.0.clone());
        if matches!(self.1, Change::Set { .. }) {
            let others = known.iter().map(|credential| credential.mechanism).filter(|name| *name != self.mechanism());
            report.warnings.extend(others.map(|name| format!("the user's {name} credential keeps its own password")));
        }
        Ok((report, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("the credentials of user {} changed", self.0))
    }

    async fn run(&self, context: &Context, _: &Self::Plan) -> Result<(Report, ())> {
        scram::alter(&context.cluster, &self.0, std::slice::from_ref(&self.1)).await.map_err(or_hint(LIST_HINT))?;
        let mut report = Report::default();
        report.add(&self.0, Ok(self.sentence(["set", "deleted"])));
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, (): &()) -> Result<bool> {
        let now = read(&context.cluster, &self.0).await?.into_iter().find(|known| known.mechanism == self.mechanism());
        let expected = if let Change::Set { iterations, .. } = self.1 { Some(iterations) } else { None };
        Ok(now.map(|credential| credential.iterations) == expected)
    }
}

impl AlterCredential {
    /// Creates the action that sets a password. Without `iterations`, it uses Kafka's minimum.
    pub fn set(user: String, mechanism: ScramMechanism, iterations: Option<i32>, password: String) -> Result<Self> {
        let (min, max) = (ScramMechanism::MIN_ITERATIONS, ScramMechanism::MAX_ITERATIONS);
        let iterations = iterations.unwrap_or(min);
        if password.is_empty() {
            return Err(ActionError::usage("the password is empty"));
        }
        if !(min..=max).contains(&iterations) {
            return Err(ActionError::usage(format!("iterations must be between {min} and {max}, not {iterations}")));
        }
        Ok(AlterCredential(user, Change::Set { mechanism, iterations, password: password.into_bytes() }))
    }

    fn mechanism(&self) -> &'static str {
        let (Change::Set { mechanism, .. } | Change::Delete(mechanism)) = self.1;
        mechanism.name()
    }

    fn sentence(&self, [set, delete]: [&str; 2]) -> String {
        let verb = if matches!(self.1, Change::Delete(_)) { delete } else { set };
        format!("{verb} the {} credential of user {}", self.mechanism(), self.0)
    }
}

/// Deletes all SCRAM credentials of a user.
pub struct DeleteUser(pub String);

impl Action for DeleteUser {
    /// The user's credentials.
    type Plan = Vec<Credential>;
    type Output = ();

    fn title(&self) -> String {
        format!("delete user {}", self.0)
    }

    fn commands(&self, known: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        known.into_iter().flat_map(|known| self.deletions(known)).flat_map(|each| each.commands(None)).collect()
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        read(&context.cluster, &self.0).await
    }

    async fn preview(&self, _: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let mut report = self.report("would delete", known)?;
        report.warnings.push("the user can no longer authenticate with SCRAM, and there is no undo".to_owned());
        report.lines.push("open connections stay authenticated, and the user's ACLs and quotas remain".to_owned());
        Ok((Report { risk: Risk::Destructive, confirm_with: Some(self.0.clone()), ..report }, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("the credentials of user {} changed", self.0))
    }

    async fn run(&self, context: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let report = self.report("deleted", known)?;
        let mut deleted = Vec::new();
        // Kafka accepts only one change per user in a request.
        for deletion in self.deletions(known) {
            match deletion.run(context, known).await {
                Ok((report, ())) => deleted.extend(report.lines),
                Err(error) => return Err(ActionError { details: deleted, ..error }),
            }
        }
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, (): &()) -> Result<bool> {
        Ok(read(&context.cluster, &self.0).await?.is_empty())
    }
}

impl DeleteUser {
    fn deletions(&self, known: &[Credential]) -> Vec<AlterCredential> {
        let mechanisms = known.iter().filter_map(|credential| ScramMechanism::from_name(credential.mechanism));
        mechanisms.map(|mechanism| AlterCredential(self.0.clone(), Change::Delete(mechanism))).collect()
    }

    fn report(&self, verb: &str, known: &[Credential]) -> Result<Report> {
        if known.is_empty() {
            let error = ActionError::failed(format!("user {} has no SCRAM credentials", self.0));
            return Err(error.with_code(ErrorCode::ResourceNotFound).with_hint(LIST_HINT));
        }
        let mechanisms: Vec<&str> = known.iter().map(|credential| credential.mechanism).collect();
        Ok(Report::new(format!("{verb} user {} ({})", self.0, mechanisms.join(", "))))
    }
}

async fn read(cluster: &Cluster, user: &str) -> Result<Vec<Credential>> {
    let described = scram::describe(cluster, &[user.to_owned()]).await?.pop();
    Ok(described.map_or(Ok(Vec::new()), |described| described.credentials).map_err(|refusal| refusal.about(user))?)
}
