//! Deletes a subject or one of its versions.

use super::client;
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Risk, with_connection_options};
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_registry::check_may_delete;
use logbus_text::table::Table;

/// Deletes a subject or one of its versions.
pub struct DeleteSchemas {
    /// The subject.
    pub subject: String,
    /// The only version to delete. `Some(None)` selects the latest.
    pub version: Option<Option<i32>>,
    /// Whether to remove the schemas too, so that records with their IDs can no longer be read.
    pub permanent: bool,
}

/// A version to delete.
#[derive(PartialEq, Eq)]
pub struct Target {
    version: i32,
    /// The schema ID. It is not read for a whole subject that is deleted without a preview.
    id: Option<i32>,
    is_soft_deleted: bool,
}

impl DeleteSchemas {
    /// Returns the number of the only version to delete.
    fn number(&self, plan: &[Target]) -> Option<i32> {
        self.version.and(plan.first()).map(|target| target.version)
    }

    fn describe(&self, plan: &[Target]) -> String {
        match (self.version, plan) {
            (Some(_), [Target { version, id: Some(id), .. }]) => {
                format!("version {version} of {} (schema {id})", self.subject)
            }
            _ => format!("subject {} with {}", self.subject, plural(plan.len(), "version")),
        }
    }
}

impl Action for DeleteSchemas {
    type Plan = Vec<Target>;
    type Output = ();

    fn title(&self) -> String {
        let verb = if self.permanent { "permanently delete" } else { "delete" };
        match self.version {
            Some(Some(number)) => format!("{verb} version {number} of subject {}", self.subject),
            Some(None) => format!("{verb} the latest version of subject {}", self.subject),
            None => format!("{verb} subject {}", self.subject),
        }
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Subject(&self.subject)]
    }

    fn commands(&self, plan: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        let number = plan.and_then(|plan| self.number(plan));
        let version = self.version.map(|given| given.or(number).map_or("latest".to_owned(), |n| n.to_string()));
        let command = SuggestedCommand::new("schemas delete").arg(&self.subject).options("--version", version);
        vec![command.flag_if(self.permanent, "--permanent").flag("--execute")]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        let client = client(context)?;
        let subject = &self.subject;
        check_may_delete(&context.cluster.config().guard, subject)?;
        let live = client.version_numbers(subject, false).await?;
        let all = client.version_numbers(subject, true).await?;
        if all.is_empty() && live.is_empty() {
            let list = with_connection_options(&SuggestedCommand::new("schemas list"), &context.command_options);
            let error = ActionError::failed(format!("subject {subject} does not exist"));
            return Err(error.with_code(ErrorCode::ResourceNotFound).with_hint(format!("`{list}` shows the subjects")));
        }
        let already_deleted = |what: String| ActionError {
            hint_is_for_commands: true,
            ..ActionError::blocked(format!("{what} is already soft-deleted"), "--permanent removes it")
        };
        if live.is_empty() && !self.permanent {
            return Err(already_deleted(format!("subject {subject}")));
        }
        let target = |version, id| Target { version, id, is_soft_deleted: !live.contains(&version) };
        let targets: Vec<Target> = match self.version {
            Some(number) => {
                let found = client.version(subject, number).await?;
                vec![target(found.version, Some(found.id))]
            }
            None if purpose.is_detailed() => {
                let versions = client.versions(subject, self.permanent).await?;
                versions.iter().map(|found| target(found.version, Some(found.id))).collect()
            }
            None => (if self.permanent { &all } else { &live }).iter().map(|number| target(*number, None)).collect(),
        };
        for Target { version, is_soft_deleted, .. } in &targets {
            if *is_soft_deleted && !self.permanent {
                return Err(already_deleted(format!("version {version} of {subject}")));
            }
            if !is_soft_deleted && let Some(id) = client.referenced_by(subject, *version).await?.first() {
                return Err(ActionError::blocked(
                    format!("version {version} of {subject} is referenced by schema {id}"),
                    "delete that one first; `logbus schemas list -o wide` shows the references",
                ));
            }
        }
        Ok(targets)
    }

    fn worst_risk(&self) -> Risk {
        if self.permanent { Risk::Irreversible } else { Risk::Destructive }
    }

    async fn preview(&self, _: &Context, plan: &Self::Plan) -> Result<(Report, ())> {
        let what = self.describe(plan);
        let summary = match self.permanent {
            true => format!("would permanently delete {what}; records with these IDs can then no longer be read"),
            false => format!("would soft-delete {what}; existing records stay readable"),
        };
        let mut table = Table::new(&[">VERSION", ">SCHEMA", "STATE"]);
        for Target { version, id, is_soft_deleted } in plan {
            let state = if *is_soft_deleted { "soft-deleted" } else { "active" };
            table.row([version.to_string(), id.map(|id| id.to_string()).unwrap_or_default(), state.to_owned()]);
        }
        let confirm_with = self.permanent.then(|| self.subject.clone());
        Ok((Report { table: Some(table), risk: Risk::Destructive, confirm_with, ..Report::new(summary) }, ()))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        (previewed != current).then(|| format!("the versions of subject {} changed", self.subject))
    }

    async fn run(&self, context: &Context, plan: &Self::Plan) -> Result<(Report, ())> {
        let client = client(context)?;
        let number = self.number(plan);
        let what = self.describe(plan);
        // A registry permanently deletes only what is soft-deleted.
        let has_live = plan.iter().any(|target| !target.is_soft_deleted);
        if has_live {
            client.delete(&self.subject, number, false).await?;
        }
        if !self.permanent {
            return Ok((Report::new(format!("soft-deleted {what}; existing records stay readable")), ()));
        }
        client.delete(&self.subject, number, true).await.map_err(|error| ActionError {
            details: Vec::from_iter(has_live.then(|| format!("{what} is now soft-deleted"))),
            ..error.into()
        })?;
        Ok((Report::new(format!("permanently deleted {what}")), ()))
    }

    async fn verify(&self, context: &Context, plan: &Self::Plan, (): &()) -> Result<bool> {
        let left = client(context)?.version_numbers(&self.subject, self.permanent).await?;
        Ok(plan.iter().all(|target| !left.contains(&target.version)))
    }
}
