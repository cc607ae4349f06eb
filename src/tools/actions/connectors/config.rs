//! Creates a connector, and changes its config.
//!
//! Both need the admin role, because a connector can read the workers' files and any topic that they can read. So does
//! their preview: a plugin may validate a config by sending its secrets to the address in it.

use super::{client, suggest};
use crate::command::Optional as _;
use crate::runner::check_grants;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result};
use logbus_connect::{
    Change, Config, ConnectClient, ConnectError, Creation, Definition, NAME_KEY, Update, as_placeholder, connector_id,
};
use logbus_findings::connectors::health;
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_text::table::Table;

/// Words in a key whose value decides where a connector sends its secrets.
const ADDRESS_WORDS: [&str; 8] = ["url", "urls", "uri", "host", "hosts", "hostname", "endpoint", "servers"];

/// Creates a connector.
pub struct CreateConnector {
    /// The connector. It replaces the name in the definition.
    pub name: String,
    /// Its Connect cluster, if there are several.
    pub connect_cluster: Option<String>,
    /// Its config, with the secrets.
    pub definition: Definition,
}

impl CreateConnector {
    fn id(&self) -> String {
        connector_id(self.connect_cluster.as_deref(), &self.name)
    }

    fn command(&self, subcommand: &'static str) -> SuggestedCommand {
        health::command(subcommand, self.connect_cluster.as_deref()).arg(&self.name)
    }

    /// Lets the plugin validate the config.
    pub async fn validate(&self, client: &ConnectClient) -> Result<Creation, ConnectError> {
        let mut definition = self.definition.clone();
        definition.config.insert(NAME_KEY.to_owned(), Some(self.name.clone()));
        client.plan_creation(&definition).await
    }

    async fn exists(&self, client: &ConnectClient) -> Result<bool> {
        match client.connector(&self.name).await {
            Err(ConnectError::UnknownConnector(_)) => Ok(false),
            found => Ok(found.map(|_| true)?),
        }
    }
}

impl Action for CreateConnector {
    type Plan = Creation;
    type Output = ();

    fn title(&self) -> String {
        format!("create connector {}", self.id())
    }

    fn commands(&self, plan: Option<&Creation>) -> Vec<SuggestedCommand> {
        let mut config = plan.map(Creation::masked_config).unwrap_or_default();
        config.remove(NAME_KEY);
        let settings = config.iter().map(|(key, value)| setting(key, value.as_deref()?));
        // Without a plan, it is not known which values are secret.
        let settings = settings.collect::<Option<Vec<_>>>().filter(|_| plan.is_some());
        let command = self.command("connect create").flag_if(settings.is_none(), "-f FILE");
        vec![command.options("--set", settings.into_iter().flatten())]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Creation> {
        check_grants(context, self.privilege(), &self.targets(None))?;
        let client = client(context, self.connect_cluster.as_deref())?;
        if self.exists(client).await? {
            let update = suggest(context, self.command("connect update").flag("-f FILE"));
            let message = format!("connector {} already exists", self.id());
            return Err(ActionError::blocked(message, format!("`{update}` changes its config")));
        }
        Ok(self.validate(client).await?)
    }

    async fn preview(&self, _: &Context, plan: &Creation) -> Result<(Report, ())> {
        let mut table = Table::new(&["KEY", "VALUE"]);
        plan.masked_config().into_iter().for_each(|(key, value)| table.row([key, value.unwrap_or("null".to_owned())]));
        let report = Report::new(format!("would create connector {}; its config is valid", self.id()));
        Ok((Report { table: Some(table), ..report }, ()))
    }

    async fn run(&self, context: &Context, plan: &Creation) -> Result<(Report, ())> {
        client(context, self.connect_cluster.as_deref())?.create_planned(plan).await?;
        Ok((Report::new(format!("created connector {}", self.id())), ()))
    }

    async fn verify(&self, context: &Context, _: &Creation, (): &()) -> Result<bool> {
        self.exists(client(context, self.connect_cluster.as_deref())?).await
    }
}

/// Changes the config of a connector. A secret is kept if its key is left alone, or is set to its masked value.
pub struct UpdateConnector {
    /// The connector.
    pub name: String,
    /// Its Connect cluster, if there are several.
    pub connect_cluster: Option<String>,
    /// The keys to set.
    pub set: Config,
    /// The keys to remove afterwards.
    pub unset: Vec<String>,
    /// Whether to remove all keys that are not in `set`.
    pub replaces_all: bool,
}

/// The predicted or actual result of an update.
pub struct UpdateResult {
    /// The differences, with secrets masked.
    pub changes: Vec<Change>,
    /// The keys in `unset` that are not set.
    pub unknown_keys: Vec<String>,
}

impl UpdateConnector {
    fn id(&self) -> String {
        connector_id(self.connect_cluster.as_deref(), &self.name)
    }

    /// Applies the change to the current config, and lets the plugin validate the result.
    pub async fn validate(&self, client: &ConnectClient) -> Result<Update, ConnectError> {
        if let Some(Some(other)) = self.set.get(NAME_KEY)
            && other.trim() != self.name
        {
            return Err(ConnectError::Invalid(format!("connector {} cannot be renamed to {other}", self.id())));
        }
        let edit = |config: &mut Config| {
            if self.replaces_all {
                config.clear();
            }
            config.extend(self.set.clone());
            config.retain(|key, _| !self.unset.contains(key));
        };
        client.plan_update(&self.name, edit).await
    }

    fn report(&self, plan: &Update, verb: &str) -> (Report, UpdateResult) {
        let report = match plan.changes.len() {
            0 => Report::unchanged(format!("connector {} already has this config", self.id())),
            count => Report::new(format!("{verb} {} of connector {}", plural(count, "key"), self.id())),
        };
        let is_unknown = |key: &&String| !self.set.contains_key(*key) && (self.replaces_all || !plan.had_key(key));
        let unknown_keys = self.unset.iter().filter(is_unknown).cloned().collect();
        (report, UpdateResult { changes: plan.changes.clone(), unknown_keys })
    }
}

impl Action for UpdateConnector {
    type Plan = Update;
    type Output = UpdateResult;

    fn title(&self) -> String {
        format!("change the config of connector {}", self.id())
    }

    fn commands(&self, plan: Option<&Update>) -> Vec<SuggestedCommand> {
        let command = health::command("connect update", self.connect_cluster.as_deref()).arg(&self.name);
        let with_options = |plan: &Update| {
            plan.changes.iter().try_fold(command.clone(), |command, Change { key, after, .. }| match after {
                Some(_) if plan.is_null(key) => None,
                Some(value) => Some(command.option("--set", setting(key, value)?)),
                None => Some(command.option("--unset", key)),
            })
        };
        vec![plan.and_then(with_options).unwrap_or_else(|| command.clone().flag("-f FILE")).flag("--execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Update> {
        check_grants(context, self.privilege(), &self.targets(None))?;
        Ok(self.validate(client(context, self.connect_cluster.as_deref())?).await?)
    }

    fn resources(&self, plan: &Update) -> Resources {
        let at_risk = (!plan.changes.is_empty()).then(|| ("connector", self.name.clone()));
        Resources { at_risk: Vec::from_iter(at_risk), ..Resources::default() }
    }

    async fn preview(&self, _: &Context, plan: &Update) -> Result<(Report, UpdateResult)> {
        let (mut report, result) = self.report(plan, "would change");
        let table = report.table.insert(Table::new(&["KEY", "OLD", "NEW"]));
        for Change { key, before, after } in &plan.changes {
            let text = |value: &Option<String>| value.clone().unwrap_or_else(|| "(not set)".to_owned());
            table.row([
                key.clone(),
                text(before),
                if before == after { "(a new secret)".to_owned() } else { text(after) },
            ]);
        }
        let is_address = |key: &str| key.split(['.', '_', '-']).any(|word| ADDRESS_WORDS.contains(&word));
        let address = plan.changes.iter().find(|change| change.after.is_some() && is_address(&change.key));
        if let Some(Change { key, .. }) = address.filter(|_| !plan.kept_secrets.is_empty()) {
            let kept = crate::list(plan.kept_secrets.iter().cloned());
            report.warnings.push(Warning::effect(format!(
                "the connector keeps the secret in {kept}, and may send it to the new {key}"
            )));
        }
        Ok((report, result))
    }

    fn difference(&self, previewed: &Update, current: &Update) -> Option<String> {
        (!previewed.has_same_base(current)).then(|| format!("the config of connector {} changed", self.id()))
    }

    async fn run(&self, context: &Context, plan: &Update) -> Result<(Report, UpdateResult)> {
        if !plan.changes.is_empty() {
            client(context, self.connect_cluster.as_deref())?.update(plan).await?;
        }
        Ok(self.report(plan, "changed"))
    }

    async fn verify(&self, context: &Context, plan: &Update, _: &UpdateResult) -> Result<bool> {
        Ok(client(context, self.connect_cluster.as_deref())?.is_applied(plan).await?)
    }
}

/// Returns the argument of `--set` for a masked value, unless the command would read the key differently.
fn setting(key: &str, masked: &str) -> Option<String> {
    (!key.contains('=') && key.trim() == key).then(|| format!("{key}={}", as_placeholder(masked)))
}
