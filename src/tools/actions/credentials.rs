//! Sets and deletes SCRAM credentials.

use crate::error::or_hint;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk};
use logbus_client::{Cluster, ErrorKind};
use logbus_model::{ErrorCode, ScramMechanism, SuggestedCommand, Warning};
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
        if purpose.is_detailed() { read(&context.cluster, &self.0).await } else { Ok(Vec::new()) }
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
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
        let user = &self.0;
        let mechanism = self.mechanism();
        report.warnings.extend(
            exists
                .then(|| format!("the current {mechanism} password of {user} stops working, and there is no undo"))
                .map(Warning::effect),
        );
        let others = known.iter().map(|credential| credential.mechanism).filter(|name| *name != mechanism);
        report.warnings.extend(
            others.map(|name| format!("the user's {name} credential keeps its own password")).map(Warning::observation),
        );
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
        let min = ScramMechanism::MIN_ITERATIONS;
        let max = ScramMechanism::MAX_ITERATIONS;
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

/// Sets a user's password for SCRAM-SHA-512 and for every other mechanism that the user has, so that the old one stops
/// working.
pub struct SetPassword {
    /// The user.
    pub user: String,
    /// The number of hash iterations.
    pub iterations: i32,
    /// The password.
    pub password: Vec<u8>,
}

impl Action for SetPassword {
    /// The user's credentials, unless the run may not describe them.
    type Plan = Vec<Credential>;
    type Output = ();

    fn title(&self) -> String {
        format!("set the password of user {}", self.user)
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("users set-scram").option("--iterations", self.iterations).arg(&self.user)]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        if purpose.is_detailed() { read(&context.cluster, &self.user).await } else { Ok(Vec::new()) }
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, context: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let mut all = Report::default();
        for change in self.changes(known) {
            let own = Vec::from_iter(known.iter().filter(|known| known.mechanism == change.mechanism()).cloned());
            let (report, ()) = change.preview(context, &own).await?;
            all.lines.extend(report.lines);
            all.warnings.extend(report.warnings);
            (all.items, all.confirm_with) = (report.items, all.confirm_with.or(report.confirm_with));
        }
        let risk = if known.is_empty() { Risk::None } else { Risk::Destructive };
        Ok((Report { has_changes: true, risk, ..all }, ()))
    }

    async fn run(&self, context: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        run_each(context, self.changes(known)).await.map(|report| (report, ()))
    }

    async fn verify(&self, context: &Context, known: &Self::Plan, (): &()) -> Result<bool> {
        let now = read(&context.cluster, &self.user).await?;
        let is_set = |change: &AlterCredential| {
            now.iter().any(|c| c.mechanism == change.mechanism() && c.iterations == self.iterations)
        };
        Ok(self.changes(known).iter().all(is_set))
    }
}

impl SetPassword {
    fn changes(&self, known: &[Credential]) -> Vec<AlterCredential> {
        let has = |mechanism: &ScramMechanism| known.iter().any(|credential| credential.mechanism == mechanism.name());
        let mechanisms = [ScramMechanism::Sha256].into_iter().filter(has).chain([ScramMechanism::Sha512]);
        let set = |mechanism| Change::Set { mechanism, iterations: self.iterations, password: self.password.clone() };
        mechanisms.map(|mechanism| AlterCredential(self.user.clone(), set(mechanism))).collect()
    }
}

/// Kafka accepts only one change per user in a request.
async fn run_each(context: &Context, changes: Vec<AlterCredential>) -> Result<Report> {
    let mut all = Report::default();
    for change in changes {
        match change.run(context, &Vec::new()).await {
            Ok((report, ())) => all = Report { lines: [all.lines, report.lines].concat(), ..report },
            Err(error) => return Err(ActionError { details: all.lines, ..error }),
        }
    }
    Ok(all)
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

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        match read(&context.cluster, &self.0).await {
            // A principal may change what it may not describe. The run then needs consent to unknown risks.
            Err(error) if !purpose.is_detailed() && error.kind() == ErrorKind::Denied => {
                let mechanism = ScramMechanism::Sha512.name();
                let iterations = ScramMechanism::MIN_ITERATIONS;
                Ok(vec![Credential { mechanism, iterations }])
            }
            known => known,
        }
    }

    fn worst_risk(&self) -> Risk {
        Risk::Irreversible
    }

    async fn preview(&self, _: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let mut report = self.report("would delete", known)?;
        report.warnings.push(Warning::effect("the user can no longer authenticate with SCRAM, and there is no undo"));
        report.lines.push("open connections stay authenticated, and the user's ACLs and quotas remain".to_owned());
        Ok((Report { risk: Risk::Destructive, confirm_with: Some(self.0.clone()), ..report }, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("the credentials of user {} changed", self.0))
    }

    async fn run(&self, context: &Context, known: &Self::Plan) -> Result<(Report, ())> {
        let report = self.report("deleted", known)?;
        run_each(context, self.deletions(known)).await?;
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
        let mut report = Report::default();
        report.add(&self.0, Ok(format!("{verb} user {} ({})", self.0, mechanisms.join(", "))));
        Ok(report)
    }
}

async fn read(cluster: &Cluster, user: &str) -> Result<Vec<Credential>> {
    let described = scram::describe(cluster, &[user.to_owned()]).await?.pop();
    Ok(described.map_or(Ok(Vec::new()), |described| described.credentials).map_err(|refusal| refusal.about(user))?)
}
