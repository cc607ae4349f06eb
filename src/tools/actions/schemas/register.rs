//! Registers a schema as the next version of a subject.

use super::client;
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Purpose, Report, Result, Role, with_connection_options};
use logbus_grants::Resource;
use logbus_model::SuggestedCommand;
use logbus_registry::check::rejections;
use logbus_registry::{Definition, RegisterOptions, Registered, RegistryError, Setting};

/// Registers a schema, unless the subject already has it.
pub struct RegisterSchema {
    /// The subject that changes.
    pub subject: String,
    /// The schema. Its references name the subjects that the action also reads.
    pub definition: Definition,
    /// The schema's file in messages and commands.
    pub file: String,
    /// Whether the registry normalizes the schema first.
    pub normalize: bool,
}

/// The schema with the versions of its references, and the state of its subject.
pub struct Plan {
    definition: Definition,
    /// The version that already has the schema.
    existing: Option<Registered>,
    /// The subject's latest version and its ID, for a preview.
    latest: Option<(i32, i32)>,
}

/// Returns the error for a schema that a subject rejects.
pub async fn incompatible(context: &Context, subject: &str, file: &str, reasons: Vec<String>) -> ActionError {
    let level =
        async { Ok::<_, ActionError>(client(context)?.effective_setting(Setting::Compatibility, subject).await?) };
    let level = level.await.map(|level| format!(" ({level})")).unwrap_or_default();
    let diff = SuggestedCommand::new("schemas diff").arg(subject).option("-f", file);
    let hint = format!("`{}` shows the changes", with_connection_options(&diff, &context.command_options));
    let error = ActionError::blocked(format!("{file} is incompatible with subject {subject}{level}"), hint);
    ActionError { details: reasons, hint_is_for_commands: true, ..error }
}

impl Action for RegisterSchema {
    type Plan = Plan;
    /// The version that has the schema. In a preview, only if it was registered before.
    type Output = Option<Registered>;

    fn title(&self) -> String {
        format!("register a schema under subject {}", self.subject)
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Subject(&self.subject)]
    }

    fn commands(&self, plan: Option<&Plan>) -> Vec<SuggestedCommand> {
        let definition = plan.map_or(&self.definition, |plan| &plan.definition);
        let references = definition.references.iter().map(|each| match each.version {
            version @ 1.. => format!("{}={}@{version}", each.name, each.subject),
            _ => format!("{}={}", each.name, each.subject),
        });
        let command = SuggestedCommand::new("schemas register").arg(&self.subject).option("-f", &self.file);
        let command = command.option("--type", definition.schema_type.to_string().to_lowercase());
        vec![command.options("--reference", references).flag_if(self.normalize, "--normalize")]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Plan> {
        let client = client(context)?;
        let subject = &self.subject;
        let mut definition = self.definition.clone();
        definition.pin_references(client).await?;
        let latest = if purpose.is_detailed() { client.latest(subject).await? } else { None };
        let existing = client.lookup(subject, &definition, self.normalize).await?;
        if existing.is_none() {
            let reasons = rejections(client, subject, &definition, None).await?.unwrap_or_default();
            if !reasons.is_empty() {
                return Err(incompatible(context, subject, &self.file, reasons).await);
            }
        }
        Ok(Plan { definition, existing, latest: latest.map(|latest| (latest.version, latest.id)) })
    }

    async fn preview(&self, _: &Context, plan: &Plan) -> Result<(Report, Option<Registered>)> {
        let report = match (&plan.existing, plan.latest) {
            (Some(found), _) => Report::unchanged(sentence("already registered", found)),
            (None, latest) => {
                let place =
                    latest.map_or("as its first version".to_owned(), |(last, _)| format!("after version {last}"));
                Report::new(format!("would register {} under {}, {place}", self.file, self.subject))
            }
        };
        Ok((report, plan.existing.clone()))
    }

    fn difference(&self, previewed: &Plan, current: &Plan) -> Option<String> {
        if previewed.definition != current.definition {
            return Some("a subject that the schema refers to got a new version".to_owned());
        }
        (previewed.latest != current.latest).then(|| format!("the latest version of subject {} changed", self.subject))
    }

    async fn run(&self, context: &Context, plan: &Plan) -> Result<(Report, Option<Registered>)> {
        if plan.existing.is_some() {
            return self.preview(context, plan).await;
        }
        let client = client(context)?;
        let subject = &self.subject;
        let options = RegisterOptions { normalize: self.normalize, import_as: None };
        let id = client.register(subject, &plan.definition, options).await?;
        let gone = || RegistryError::Invalid(format!("schema {id} was registered, but {subject} no longer has it"));
        let found = client.lookup(subject, &plan.definition, self.normalize).await?.ok_or_else(gone)?;
        Ok((Report::new(sentence("registered", &found)), Some(found)))
    }

    async fn verify(&self, _: &Context, _: &Plan, found: &Option<Registered>) -> Result<bool> {
        // The run has read the new version back.
        Ok(found.is_some())
    }
}

fn sentence(verb: &str, Registered { subject, version, id, definition }: &Registered) -> String {
    format!("{verb} as version {version} of {subject} ({} schema {id})", definition.schema_type)
}
