//! `logbus plan` and `logbus apply`.

use std::path::PathBuf;

use super::pruning::{self, Owns};
use super::report::{failure_lines, show};
use super::{files, subjects};
use crate::actions::print_notes;
use crate::commands::configs::impact;
use crate::confirm;
use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::RegistryUrl;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::{Output, print_out};
use crate::progress::with_spinner;
use crate::reporter::Reporter;
use logbus_actions::manifest::{Applied, ApplyManifest, FailedChange};
use logbus_actions::{ActionError, Consent, Context, Failure, Preview, Report, preview};
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_ops::manifest::{Action, Change, Manifest, Unknown};
use logbus_settings::Service;

/// Maximum number of rejections listed in one error.
const MAX_LISTED: usize = 20;

/// Compare a manifest with the cluster (exit code 5 if they differ)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Manifest format:
  cluster: 5L6g3nShT-eMCtK--X86sw       only apply to this cluster
  owns: [team-a., User:alice]           change only these prefixes and principals
  topics:
    team-a.clicks:
      partitions: 6
      replication_factor: 3
      configs: {retention.ms: 604800000, cleanup.policy: delete}
  configs:
    all_brokers: {log.retention.ms: 1d}           only without `owns`
    groups: {team-a.billing: {consumer.session.timeout.ms: 50000}}
  quotas:
    - entity: {user: alice}             use null as the name for the default entity
      limits: {producer_byte_rate: 1MiB}
  users:
    alice: {SCRAM-SHA-512: {iterations: 4096, password_env: ALICE_PASSWORD}}
  acls:
    User:alice:
      - {allow: consume, topic: orders, group: team-a.billing}   produce, consume: all required ACLs
      - {allow: read write, topic: team-a.*}                a trailing * matches a prefix
      - {deny: alter-configs, cluster: true, host: 10.0.0.7}
  schemas:                              subjects of the Schema Registry; never pruned
    team-a.clicks-value: {file: click.avsc, compatibility: FULL}
    team-a.ids-key: {schema: '\"string\"', type: AVRO}    also references: [{name, subject, version}]

Anything that the manifest omits is left unchanged. Passwords cannot be compared, so only their
presence is checked.

`owns` limits what the manifest changes and prunes: topics, subjects, users, configs and quotas, and the
ACLs on resources with these prefixes. A principal, such as User:alice or User:team-a-*, covers its
credentials, its quotas and all of its ACLs. Without `owns`, --prune deletes no topic, but all other ACLs,
users and quotas of the cluster, in the sections that the manifest has.

The cluster validates the changes; the exit code is 1 if it rejects any.
Limits: 64 MiB, and 3,000,000 keys and values with aliases expanded
(about 100,000 topics with ten configs each).

Examples:
  logbus plan -f cluster.yaml
  logbus plan -f cluster.yaml -o json; test $? -eq 5 && echo drift")]
pub(crate) struct PlanArgs {
    #[command(flatten)]
    file: ManifestArgs,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

/// Apply a manifest to the cluster (deletes nothing without --prune)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
`logbus plan --help` shows the manifest format.

All changes are validated first. If the cluster rejects one, nothing is changed.
A change that deletes records or cannot be undone needs --execute, or a yes on a terminal.

Examples:
  logbus apply -f cluster.yaml
  logbus apply -f cluster.yaml --prune          preview the deletions without changing anything
  logbus apply -f cluster.yaml --prune --execute")]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    file: ManifestArgs,
    /// Validate and show the changes, without applying them
    #[arg(long)]
    dry_run: bool,
    /// Confirm the deletions of --prune, and any other change that deletes records or cannot be undone
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
struct ManifestArgs {
    /// Manifest in YAML or JSON, a directory of them, or `-` for stdin; several are merged into one
    #[arg(short = 'f', long = "file", value_name = "FILE", num_args = 1.., required = true)]
    files: Vec<PathBuf>,
    /// Delete what the manifest's sections omit. With `owns`, only its prefixes and principals; without it, configs,
    /// quotas, users and ACLs of the whole cluster, but no topics
    #[arg(long)]
    prune: bool,
    /// Accept config and quota names unknown to logbus and the cluster, such as those of a plugin
    #[arg(long)]
    allow_unknown: bool,
    /// Also create and change what is outside `owns`, and prune a principal that keeps other access
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    registry: RegistryUrl,
}

impl ManifestArgs {
    fn read(&self) -> Result<Manifest, CliError> {
        let manifest = files::read(&self.files, self.prune)?;
        if self.prune {
            pruning::check_revocable(&self.name(), &manifest.cluster)?;
        }
        Ok(manifest)
    }

    fn paths(&self) -> Vec<String> {
        self.files.iter().map(|path| path.display().to_string()).collect()
    }

    /// Returns the name of the manifest in messages.
    fn name(&self) -> String {
        logbus_actions::list(self.paths())
    }

    fn command(&self, subcommand: &'static str) -> SuggestedCommand {
        let command = self.paths().iter().fold(SuggestedCommand::new(subcommand), |all, path| all.option("-f", path));
        let url = self.registry.schema_registry.iter().filter(|url| !url.contains('@'));
        let command = url.fold(command, |command, url| command.option("--schema-registry", url));
        let flags = [(self.prune, "--prune"), (self.force, "--force"), (self.allow_unknown, "--allow-unknown")];
        flags.into_iter().filter(|(is_set, _)| *is_set).fold(command, |command, (_, flag)| command.flag(flag))
    }

    fn rejection(&self, rejected: &[&FailedChange], of_subjects: Vec<String>) -> CliError {
        let message = format!("{} failed validation; nothing was changed", self.name());
        let hint = format!("fix the manifest, then check it again with `{}`", self.command("apply").flag("--dry-run"));
        CliError::failed(message).with_details([rejection_lines(rejected), of_subjects].concat()).with_hint(hint)
    }

    /// Rejects the whole manifest if it contains an unknown config or quota name.
    fn reject_unknown<'a>(&self, unknown: impl Iterator<Item = &'a Unknown>) -> Result<(), CliError> {
        let all: Vec<String> = unknown.map(Unknown::to_string).collect();
        let [first, more @ ..] = &all[..] else { return Ok(()) };
        let error = CliError::failed(format!("{}: {first}", self.name())).with_details(more.to_vec());
        Err(error.with_hint("if a plugin on the cluster defines this name, add --allow-unknown"))
    }

    /// Returns the action for a manifest, and its context.
    fn action(&self, manifest: Manifest, connect: &ConnectionArgs) -> Result<(ApplyManifest, Context), CliError> {
        let subjects = subjects::wanted(&manifest.schemas.unwrap_or_default())?;
        let ManifestArgs { prune, force, .. } = *self;
        let action = ApplyManifest { files: self.paths(), declared: manifest.cluster, subjects, prune, force };
        let of_registry = || connect.resolve_service(Service::Registry, self.registry.schema_registry.as_deref());
        let mut context = if action.concerns_cluster() {
            connect.context()?
        } else {
            connect.service_context(Service::Registry, &of_registry()?)?
        };
        if !action.subjects.is_empty() {
            // The cluster's notice does not cover a registry that the command line does not show.
            if let Some(notice) = of_registry()?.service_notice(Service::Registry).filter(|_| action.concerns_cluster())
            {
                note!("note: {notice}");
            }
            context.registry = Some(self.registry.client(connect)?.ok_or_else(|| {
                CliError::usage("the manifest has schemas, but no Schema Registry URL is configured")
                    .with_hint("pass --schema-registry URL, or set schema.registry.url in the profile")
            })?);
        }
        Ok((action, context))
    }

    /// Compares a manifest with the cluster, validates the changes, and prints them.
    fn compare(&self, action: ApplyManifest, context: &Context) -> Result<Preview<ApplyManifest>, CliError> {
        let declared = &action.declared;
        // A cluster of another release may know a name that logbus does not.
        let mut unknown = if self.allow_unknown { Vec::new() } else { declared.unknown_names() };
        let owns = self.prune.then(|| Owns::of(declared));
        let compared = block_on(with_spinner("comparing the manifest", preview(context, action)))?;
        if let Ok(Preview { output, .. }) = &compared {
            unknown.retain(|unknown| !output.differences.known_names.contains(&(unknown.kind, unknown.name.clone())));
        }
        // A name close to a known one is a typo, which is worth reporting even without a cluster.
        self.reject_unknown(unknown.iter().filter(|unknown| unknown.nearest.is_some()))?;
        let compared = compared?;
        self.reject_unknown(unknown.iter())?;
        if let Some(owns) = owns {
            owns.report(&compared.output.differences);
        }
        Ok(compared)
    }
}

fn rejection_lines(rejected: &[&FailedChange]) -> Vec<String> {
    let mut lines = failure_lines(rejected.iter().map(|rejection| (&rejection.change, rejection.reason.as_str())));
    let more = lines.len().saturating_sub(MAX_LISTED);
    lines.truncate(MAX_LISTED);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

fn report_changes(Applied { differences, impact, .. }: &Applied, output: &Output) -> Result<Reporter, CliError> {
    let mut reporter = Reporter::new(output);
    show(&differences.changes, &subjects::rows(&differences.subjects), impact, output, &mut reporter)?;
    Ok(reporter)
}

fn warn(compared: &Preview<ApplyManifest>, output: &Output, is_preview: bool) -> Result<(), CliError> {
    impact::warn(&compared.output.impact, output, is_preview)?;
    crate::note::warnings(&compared.report.warnings);
    Ok(())
}

impl PlanArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let (action, mut context) = self.file.action(self.file.read()?, &self.connect)?;
        // Only a command that can change the cluster names it.
        let mut config = context.cluster.config().clone();
        config.guard.set_notice(None);
        context.cluster = Cluster::new(config);
        let allowed = if self.file.allow_unknown { action.declared.unknown_names() } else { Vec::new() };
        let compared = self.file.compare(action, &context)?;
        report_changes(&compared.output, &self.output)?.finish()?;

        if !compared.report.has_changes {
            return Ok(Exit::Done);
        }
        warn(&compared, &self.output, true)?;
        // Drift is often checked with read-only credentials and without the passwords. That must not fail a valid
        // manifest.
        let (unverified, invalid): (Vec<_>, Vec<_>) = compared.output.failures.iter().partition(|rejection| {
            rejection.depends_on_caller || allowed.iter().any(|unknown| rejection.reason.contains(&unknown.name))
        });
        if !unverified.is_empty() {
            note::warning(&Warning::observation(format!(
                "`apply` would fail on these changes in this environment:\n  {}",
                rejection_lines(&unverified).join("\n  ")
            )));
        }
        let of_subjects = subjects::rejections(&compared.output.differences.subjects);
        if !invalid.is_empty() || !of_subjects.is_empty() {
            return Err(self.file.rejection(&invalid, of_subjects));
        }
        let error = CliError::failed(format!("the cluster differs from {}", self.file.name()));
        Err(error
            .with_exit(Exit::ConditionFails)
            .with_hint(format!("`{}` applies the changes", self.file.command("apply"))))
    }
}

impl ApplyArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let (action, context) = self.file.action(self.file.read()?, &self.connect)?;
        let compared = self.file.compare(action, &context)?;

        // A table is printed at once. A document waits, because it says whether the changes were made.
        let reporter = report_changes(&compared.output, &self.output)?;
        let exit = self.apply(compared, &context);
        reporter.finish()?;
        exit
    }

    fn apply(&self, compared: Preview<ApplyManifest>, context: &Context) -> Result<Exit, CliError> {
        let Applied { differences, failures, .. } = &compared.output;
        let of_subjects = subjects::rejections(&differences.subjects);
        if !failures.is_empty() || !of_subjects.is_empty() {
            return Err(self.file.rejection(&Vec::from_iter(failures), of_subjects));
        } else if !compared.report.has_changes {
            crate::change::note_run(self.dry_run);
            return Ok(Exit::Done);
        }
        let deletes = differences.changes.iter().filter(|change| change.action == Action::Delete).count();
        let awaits_flag = deletes > 0 && !self.execute;
        warn(&compared, &self.output, self.dry_run || awaits_flag)?;
        if self.dry_run {
            let impossible =
                Vec::from_iter(differences.changes.iter().filter_map(|c| Some((c, c.impossible.as_deref()?))));
            let exit = Exit::after(impossible.len(), differences.count());
            print_failures(impossible, "`apply` skips this change and applies the others");
            print_or_note(&self.output, "Nothing was changed: leave out --dry-run to apply.\n")?;
            return Ok(exit);
        } else if awaits_flag {
            print_or_note(
                &self.output,
                &format!("Nothing was changed: add --execute to delete {deletes} of these.\n"),
            )?;
            return Ok(Exit::Done);
        }
        compared.report.denied.clone().map_or(Ok(()), Err)?;
        let shown = compared.report.warnings.clone();
        let run = if compared.report.is_risky() && !self.execute && confirm::is_interactive() {
            compared.run(context, confirm::ask("Apply these changes?")?)
        } else {
            compared.run_at_once(context, Consent::from_flag(self.execute))
        };

        let result = block_on(with_spinner("applying the changes", run))?;
        let is_refused = result.as_ref().is_err_and(|error| error.failure == Failure::Unconfirmed);
        crate::change::note_run(is_refused);
        // The details of a refusal are the warnings, which were shown.
        let (mut report, applied) =
            result.map_err(|error| if is_refused { ActionError { details: Vec::new(), ..error } } else { error })?;
        report.warnings.retain(|warning| !shown.contains(warning));
        self.report(&report, applied)
    }

    fn report(&self, report: &Report, applied: Applied) -> Result<Exit, CliError> {
        let Applied { differences, failures, subject_failures, .. } = applied;
        let count = failures.len() + subject_failures.len();
        let total = differences.count();
        let hint = format!("`{}` shows the remaining changes", self.file.command("plan"));
        let exit = print_notes(report);
        print_failures(failures.iter().map(|failed| (&failed.change, failed.reason.as_str())).collect(), &hint);
        subject_failures.into_iter().for_each(|line| CliError::failed(line).with_hint(&hint).print());
        print_or_note(&self.output, &format!("applied {} of {}\n", total - count, plural(total, "change")))?;
        Ok(Exit::after(count, total).or(exit))
    }
}

fn print_failures(failures: Vec<(&Change, &str)>, hint: &str) {
    for line in failure_lines(failures) {
        CliError::failed(line).with_hint(hint).print();
    }
}

fn print_or_note(output: &Output, text: &str) -> Result<(), CliError> {
    if output.is_table() {
        return print_out(text);
    }
    note!("{}", text.trim_end());
    Ok(())
}
