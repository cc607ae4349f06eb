//! `logbus copy --mirror-maker`: prints or submits the connectors that run the copy on Kafka Connect.

use serde::Serialize;
use serde_json::json;

use super::CopyArgs;
use crate::actions::Actions;
use crate::commands::connectors::{one_client, require_url};
use crate::connection::block_on;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::table::Table;
use crate::{note, progress};
use logbus_actions::connectors::{CreateConnector, UpdateConnector};
use logbus_actions::{Consent, Context, Preview, Report, preview};
use logbus_client::{Cluster, Properties};
use logbus_connect::{CLASS_KEY, Config, ConnectClient, ConnectClusters, ConnectError, Definition, MASK, NAME_KEY};
use logbus_findings::connectors::health;
use logbus_mirror::{ConnectorConfig, Connectors, Endpoint, MirrorMaker, Plan};
use logbus_model::{CollectRows as _, Warning};

const HEADING: &str = "MirrorMaker 2";
const SCHEMAS_HINT: &str =
    "move the schemas with `logbus schemas export` and `logbus schemas import`, and add --no-schemas";

#[derive(Debug, clap::Args)]
pub(super) struct MirrorMakerArgs {
    /// Copy nothing, but print the MirrorMaker 2 connectors for this copy, or only one of them
    #[arg(long, value_name = "CONNECTOR", value_enum, num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "all", help_heading = HEADING)]
    pub(super) mirror_maker: Option<Selection>,
    /// With --mirror-maker, create or update the connectors on Kafka Connect instead of printing them
    #[arg(short = 'y', long, alias = "yes", conflicts_with = "dry_run", help_heading = HEADING)]
    execute: bool,
    /// URLs of Kafka Connect workers, separated by commas [env: LOGBUS_CONNECT_URL] [default: from the profiles]
    #[arg(long, value_name = "URL,…", requires = "mirror_maker", help_heading = HEADING)]
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    connect_url: Option<String>,
    /// Connect cluster to use, if the profile has several
    #[arg(long, value_name = "NAME", requires = "mirror_maker", help_heading = HEADING)]
    connect_cluster: Option<String>,
    /// Maximum number of Connect tasks that copy records
    #[arg(long, value_name = "N", default_value = "4", requires = "mirror_maker", help_heading = HEADING)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=100_000))]
    tasks: u32,
}

/// The connectors to print or submit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Selection {
    All,
    Source,
    Checkpoint,
}

/// A connector in the form that Connect's API and `logbus connect create` accept.
#[derive(Serialize)]
struct Connector {
    name: String,
    config: Config,
}

impl Connector {
    fn new(config: ConnectorConfig) -> Connector {
        let name = config[NAME_KEY].clone();
        Connector { name, config: config.into_iter().map(|(key, value)| (key, Some(value))).to_map() }
    }

    fn masked(&self) -> Connector {
        let mut config = logbus_connect::mask_config(&self.config);
        // Any option of a login module may be a secret, so they are shown only if they come with a placeholder.
        for (_, value) in config.iter_mut().filter(|(key, _)| key.ends_with(".sasl.jaas.config")) {
            if value.as_ref().is_some_and(|jaas| jaas.contains('=') && !jaas.contains("${")) {
                *value = Some(MASK.to_owned());
            }
        }
        Connector { name: self.name.clone(), config }
    }
}

pub(super) fn run(args: &CopyArgs, selection: Selection) -> Result<Exit, CliError> {
    refuse_unsupported(args, selection)?;
    let plan = args.plan()?;
    if plan.options.schemas.is_some() {
        let error = CliError::usage("MirrorMaker 2 does not copy schemas between the registries of the two clusters");
        return Err(error.with_hint(SCHEMAS_HINT));
    }
    let [source, destination] = args.common.client_properties()?;
    let client = args.mirror_maker.execute.then(|| connect_client(args, &plan, &destination)).transpose()?;
    let [source_id, destination_id] = block_on(plan.cluster_ids())??;
    let mirror = MirrorMaker {
        from: plan.from.clone(),
        to: plan.to.clone(),
        exclude: plan.exclude.clone(),
        source: endpoint(source_id, &plan.template.source, &source)?,
        destination: endpoint(destination_id, &plan.template.destination, &destination)?,
        syncs_configs: plan.create_topics,
        groups: plan.groups.clone(),
        interval: args.sync_interval(),
        tasks: args.mirror_maker.tasks,
    };
    let Connectors { source, checkpoint } = mirror.connectors()?;
    let (warnings, shortfalls) = block_on(mirror.check(&plan))?.map_err(super::refusal)?.into_parts();
    crate::follow_up::warn_for_destination(&warnings);

    let selected =
        [(selection != Selection::Checkpoint).then_some(source), checkpoint.filter(|_| selection != Selection::Source)];
    let connectors: Vec<Connector> = selected.into_iter().flatten().map(Connector::new).collect();
    let unused = plan.groups.is_none().then(|| mirror.connector_name("checkpoint"));
    let exit = match client {
        Some(client) => {
            block_on(submit(&client, &plan.template.destination, &connectors, unused, &args.common.output))??
        }
        None => print(&connectors, &args.common.output)?,
    };

    let mut reporter = Reporter::new(&args.common.output);
    reporter.add_all("the copy will be incomplete", &shortfalls);
    Ok(exit.or(reporter.finish()?))
}

fn refuse_unsupported(args: &CopyArgs, selection: Selection) -> Result<(), CliError> {
    let own = [
        ("--by-key", args.by_key),
        ("--metrics-listener", args.metrics_listener.is_some()),
        ("--accept-gaps", args.accept_gaps),
        ("--verify", args.verify),
    ];
    let options = args.common.local_options().into_iter().chain(own);
    let given: Vec<&str> = options.filter_map(|(name, is_given)| is_given.then_some(name)).collect();
    let (message, hint) = if !given.is_empty() {
        let hint = match given[..] {
            _ if given.iter().any(|name| name.contains("schema")) => SCHEMAS_HINT,
            ["--state" | "--group"] => "remove it: Connect stores the progress, and starts at the earliest offsets",
            ["--dry-run"] => "remove it: without --execute, the connectors are only printed",
            _ => "remove --mirror-maker to copy with logbus",
        };
        (format!("MirrorMaker 2 has no equivalent of {}", given.join(", ")), hint)
    } else if !args.follow {
        ("MirrorMaker 2 does not stop at the end of a topic".to_owned(), "add --follow")
    } else if selection == Selection::Checkpoint && args.translate_offsets.is_none() {
        ("this copy has no checkpoint connector".to_owned(), "add --translate-offsets")
    } else {
        return Ok(());
    };
    Err(CliError::usage(message).with_hint(hint))
}

fn endpoint(id: Option<String>, cluster: &Cluster, properties: &Properties) -> Result<Endpoint, CliError> {
    let route = cluster.config().route();
    let servers = &cluster.config().bootstrap;
    if route.is_tunneled() || servers.iter().any(|server| route.is_mapped(server)) {
        note::warning(&Warning::observation(format!(
            "Connect uses no tunnel or mapping: check where {} leads from its workers",
            servers.join(",")
        )));
    }
    let bootstrap = cluster.config().bootstrap.clone();
    // The text has the placeholders, not the secrets that they resolve to.
    let properties = Properties::parse(properties.to_text().as_bytes())?;
    Ok(Endpoint { id: id.unwrap_or_else(|| bootstrap.join(",")), bootstrap, properties })
}

/// Returns a client for the workers of the destination, or else for those of the source. Fails if the destination's
/// profile forbids what the connectors would do.
fn connect_client(args: &CopyArgs, plan: &Plan, destination: &Properties) -> Result<ConnectClient, CliError> {
    let guard = &plan.template.destination.config().guard;
    guard.check_change("running MirrorMaker 2")?;
    if guard.protects_names() && (plan.create_topics || plan.groups.is_some()) {
        let message =
            "the destination's profile protects names, and MirrorMaker 2 could change their configs or offsets";
        return Err(CliError::failed(message).with_hint("remove --execute to print and review the connectors"));
    }
    let name = args.mirror_maker.connect_cluster.as_deref();
    let url = args.mirror_maker.connect_url.as_deref();
    let clusters = match logbus_connect::is_configured(destination) {
        true => ConnectClusters::select(name, url, destination)?,
        false => args.common.connect.connect_clusters(name, url)?,
    };
    Ok(one_client(&require_url(clusters)?)?.with_timeout(args.common.connect.timeout()))
}

fn has_secrets(connectors: &[Connector]) -> bool {
    connectors.iter().any(|connector| connector.masked().config != connector.config)
}

fn print(connectors: &[Connector], output: &Output) -> Result<Exit, CliError> {
    if has_secrets(connectors) {
        let text = format!("secrets are printed as {MASK}; replace them, use config providers, or add --execute");
        note::warning(&Warning::effect(text));
    }
    let masked: Vec<Connector> = connectors.iter().map(Connector::masked).collect();
    let names = || masked.iter().map(|connector| connector.name.clone()).collect();
    let page = |_| masked.iter().map(|connector| format!("{:#}\n", json!(connector))).collect();
    let table = |_, _| {
        let mut table = Table::new(&["CONNECTOR", "CLASS"]);
        for Connector { name, config } in &masked {
            table.row([name.clone(), config[CLASS_KEY].clone().unwrap_or_default()]);
        }
        table
    };
    output.show_pages("mirror-maker-connectors", &masked, names, page, table)?;
    Ok(Exit::Done)
}

/// A validated change that has not been made yet.
enum Submission {
    Create(Preview<CreateConnector>),
    Update(Preview<UpdateConnector>),
}

impl Submission {
    async fn new(context: &Context, client: &ConnectClient, connector: &Connector) -> Result<Submission, CliError> {
        let name = connector.name.clone();
        let config = connector.config.clone();
        let connect_cluster = client.cluster().map(str::to_owned);
        Ok(match client.connector(&name).await {
            Err(ConnectError::UnknownConnector(_)) => {
                let definition = Definition { config, initial_state: None };
                Submission::Create(preview(context, CreateConnector { name, connect_cluster, definition }).await?)
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {
                let action = UpdateConnector { name, connect_cluster, set: config, unset: vec![], replaces_all: true };
                Submission::Update(preview(context, action).await?)
            }
        })
    }

    async fn run(self, context: &Context) -> Result<Report, CliError> {
        match self {
            Submission::Create(preview) => Ok(preview.run(context, Consent::Given).await?.0),
            Submission::Update(preview) if !preview.report.has_changes => Ok(preview.report),
            Submission::Update(preview) => {
                let (mut report, result) = preview.run(context, Consent::Given).await?;
                let keys: Vec<&str> = result.changes.iter().map(|change| change.key.as_str()).collect();
                report.lines[0] += &format!(": {}", keys.join(", "));
                Ok(report)
            }
        }
    }
}

/// Validates all connectors, then creates or updates them. `unused` is a connector that an earlier run may have left.
async fn submit(
    client: &ConnectClient,
    destination: &Cluster,
    connectors: &[Connector],
    unused: Option<String>,
    output: &Output,
) -> Result<Exit, CliError> {
    let mut actions = Actions::new(output, "submit", "connector", false)?;
    let context = Context { connect: Some(client.clone()), ..Context::new(destination.clone()) };
    let mut submissions = Vec::new();
    for connector in connectors {
        let submission = Box::pin(Submission::new(&context, client, connector));
        submissions.push(progress::with_spinner("waiting for Kafka Connect", submission).await?);
    }
    if has_secrets(connectors) {
        note::warning(&Warning::effect(
            "Connect stores the secrets, and its API returns them; config providers avoid that",
        ));
    }
    let mut has_started = false;
    for (Connector { name, .. }, submission) in connectors.iter().zip(submissions) {
        match Box::pin(submission.run(&context)).await {
            Ok(report) => actions.report(&report).map(|()| actions.all_succeeded("connector", [name.clone()]))?,
            Err(error) if has_started => actions.failed(name, &error),
            Err(error) => return Err(error),
        }
        has_started = true;
    }
    if let Some(name) = unused
        && client.connector(&name).await.is_ok()
    {
        let delete = health::command("connect delete", client.cluster()).arg(&name);
        note::warning(&Warning::observation(format!(
            "connector {name} still translates offsets; `{delete}` removes it"
        )));
    }
    actions.finish("")
}
