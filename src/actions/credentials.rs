//! Sets and deletes SCRAM credentials.

use crate::error::or_hint;
use crate::{Action, ActionError, Context, Report, Result, Risk};
use logbus_client::Cluster;
use logbus_model::{ErrorCode, SuggestedCommand};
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

    async fn plan(&self, context: &Context, for_preview: bool) -> Result<Self::Plan> {
        if for_preview { self.read(&context.cluster).await } else { Ok(Vec::new()) }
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
        let now = self.read(&context.cluster).await?.into_iter().find(|known| known.mechanism == self.mechanism());
        let expected = if let Change::Set { iterations, .. } = self.1 { Some(iterations) } else { None };
        Ok(now.map(|credential| credential.iterations) == expected)
    }
}

impl AlterCredential {
    fn mechanism(&self) -> &'static str {
        let (Change::Set { mechanism, .. } | Change::Delete(mechanism)) = self.1;
        mechanism.name()
    }

    fn sentence(&self, [set, delete]: [&str; 2]) -> String {
        let verb = if matches!(self.1, Change::Delete(_)) { delete } else { set };
        format!("{verb} the {} credential of user {}", self.mechanism(), self.0)
    }

    async fn read(&self, cluster: &Cluster) -> Result<Vec<Credential>> {
        let user = scram::describe(cluster, std::slice::from_ref(&self.0)).await?.pop();
        Ok(user.map_or(Ok(Vec::new()), |user| user.credentials).map_err(|refusal| refusal.about(&self.0))?)
    }
}
