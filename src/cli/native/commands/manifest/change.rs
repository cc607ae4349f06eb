//! `logbus plan` and `logbus apply`.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use super::report::{failure_lines, show};
use super::subjects::SubjectPlan;
use crate::commands::configs::impact;
use crate::confirm;
use crate::connection::{ConnectionArgs, block_on};
use crate::decoding::RegistryUrl;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use logbus_actions::{Report, manifest as actions, undo};
use logbus_client::text_file::decoded;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::configs::impact::Impact;
use logbus_ops::manifest::{
    self, Action, Change, ChangeResult, Declared, Kinds, MAX_BYTES, Manifest, Rejection, Unknown,
};
use logbus_ops::{OpsError, Result as OpsResult};

/// Maximum number of rejections listed in one error.
const MAX_LISTED: usize = 20;

/// Compare a manifest with the cluster (exit code 5 if they differ)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Manifest format:
  cluster: 5L6g3nShT-eMCtK--X86sw       only apply to this cluster
  owns: [team-a.]                       prefixes of the topics that --prune may delete
  topics:
    clicks:
      partitions: 6
      replication_factor: 3
      configs: {retention.ms: 604800000, cleanup.policy: delete}
  configs:
    all_brokers: {log.retention.ms: 86400000}
    groups: {billing: {consumer.session.timeout.ms: 50000}}
  quotas:
    - entity: {user: alice}             use null as the name for the default entity
      limits: {producer_byte_rate: 1048576}
  users:
    alice: {SCRAM-SHA-512: {iterations: 4096, password_env: ALICE_PASSWORD}}
  acls:
    User:alice:
      - {allow: consume, topic: clicks, group: billing}     produce, consume: all required ACLs
      - {allow: read write, topic: team-a.*}                a trailing * matches a prefix
      - {deny: alter-configs, cluster: true, host: 10.0.0.7}
  schemas:                              subjects of the Schema Registry; never pruned
    orders-value: {file: order.avsc, compatibility: FULL}
    ids-key: {schema: '\"string\"', type: AVRO}    also references: [{name, subject, version}]

Anything that the manifest omits is left unchanged. Passwords cannot be compared, so only their
presence is checked.

The cluster validates the changes; the exit code is 1 if it rejects any.
Limits: 64 MiB, and 3,000,000 keys and values with aliases expanded
(about 100,000 topics with ten configs each).

Examples:
  logbus plan -f cluster.yaml
  logbus plan -f cluster.yaml -o json; test $? -eq 5 && echo drift")]
pub struct PlanArgs {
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
A risky change needs confirmation on a terminal. `logbus undo` reverts the changes that can be.

Examples:
  logbus apply -f cluster.yaml
  logbus apply -f cluster.yaml --prune          preview the deletions without changing anything
  logbus apply -f cluster.yaml --prune --yes")]
pub struct ApplyArgs {
    #[command(flatten)]
    file: ManifestArgs,
    /// Validate and show the changes, without applying them
    #[arg(long)]
    dry_run: bool,
    /// Confirm the deletions of --prune, and do not ask before a risky change
    #[arg(short, long, alias = "execute")]
    yes: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
struct ManifestArgs {
    /// Manifest in YAML or JSON, or `-` for stdin
    #[arg(short = 'f', long = "file", value_name = "FILE")]
    file: PathBuf,
    /// Delete what the manifest omits: topics that match a prefix in `owns`, and configs, quotas, users and ACLs in the
    /// sections that it has
    #[arg(long)]
    prune: bool,
    /// Accept config and quota names unknown to logbus and the cluster, such as those of a plugin
    #[arg(long)]
    allow_unknown: bool,
    #[command(flatten)]
    registry: RegistryUrl,
}

impl ManifestArgs {
    fn read(&self) -> Result<Manifest, CliError> {
        let text = self.text().map_err(|e| CliError::file("read", &self.file, &e))?;
        let Some(text) = text else {
            let message = format!("{}: the manifest exceeds the limit of {} MiB", self.file.display(), MAX_BYTES >> 20);
            return Err(CliError::failed(message).with_hint("split it into several files"));
        };
        let manifest = Manifest::parse(&text).map_err(|e| {
            CliError::failed(format!("{}: {e}", self.file.display()))
                .with_hint("`logbus plan --help` shows the manifest format")
        })?;
        if manifest.cluster.is_empty() && manifest.schemas.is_none() {
            let message = "the manifest is empty: it has no topics, configs, quotas, users, acls or schemas";
            return Err(CliError::failed(format!("{}: {message}", self.file.display()))
                .with_hint("`logbus export` generates a manifest; `topics: {}` declares that there are no topics"));
        }
        Ok(manifest)
    }

    fn compare_subjects(&self, manifest: &Manifest, connect: &ConnectionArgs) -> Result<SubjectPlan, CliError> {
        let compare = |declared| SubjectPlan::new(declared, &self.file, &self.registry, connect);
        Ok(manifest.schemas.as_ref().map(compare).transpose()?.unwrap_or_default())
    }

    /// Reads the file, or returns `None` as soon as it exceeds the limit.
    fn text(&self) -> std::io::Result<Option<String>> {
        let input: Box<dyn std::io::Read> = if self.file == Path::new("-") {
            Box::new(std::io::stdin())
        } else {
            Box::new(std::fs::File::open(&self.file)?)
        };
        let mut bytes = Vec::new();
        input.take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes)?;
        (bytes.len() <= MAX_BYTES).then(|| decoded(bytes)).transpose()
    }

    fn command(&self, subcommand: &'static str) -> SuggestedCommand {
        let command = SuggestedCommand::new(subcommand).option("-f", self.file.display());
        let url = self.registry.schema_registry.iter().filter(|url| !url.contains('@'));
        let command = url.fold(command, |command, url| command.option("--schema-registry", url));
        let flags = [(self.prune, "--prune"), (self.allow_unknown, "--allow-unknown")];
        flags.into_iter().filter(|(is_set, _)| *is_set).fold(command, |command, (_, flag)| command.flag(flag))
    }

    fn rejection(&self, rejected: &[Rejection<'_>], subjects: &SubjectPlan) -> CliError {
        let message = format!("{} failed validation; nothing was changed", self.file.display());
        let hint = format!("fix the manifest, then check it again with `{}`", self.command("apply").flag("--dry-run"));
        CliError::failed(message)
            .with_details([rejection_lines(rejected), subjects.rejections()].concat())
            .with_hint(hint)
    }

    /// Rejects the whole manifest if it contains an unknown config or quota name.
    fn reject_unknown<'a>(&self, unknown: impl Iterator<Item = &'a Unknown>) -> Result<(), CliError> {
        let all: Vec<String> = unknown.map(Unknown::to_string).collect();
        let [first, more @ ..] = &all[..] else { return Ok(()) };
        let error = CliError::failed(format!("{}: {first}", self.file.display())).with_details(more.to_vec());
        Err(error.with_hint("if a plugin on the cluster defines this name, add --allow-unknown"))
    }

    fn compare(&self, declared: &Declared, connect: &ConnectionArgs) -> Result<Vec<Change>, CliError> {
        if declared.is_empty() && declared.cluster.is_none() {
            return Ok(Vec::new());
        }
        // A cluster of another release may know a name that logbus does not.
        let mut unknown = if self.allow_unknown { Vec::new() } else { declared.unknown_names() };
        let (prune, wanted) = (self.prune, declared);
        let compared = connect.run(|cluster| async move {
            let cluster_id = cluster.metadata(logbus_client::Topics::None).await?.cluster_id;
            check_cluster_id(wanted, cluster_id.as_deref())?;
            let read = manifest::read(&cluster, Kinds::of(wanted)).await?;
            Ok::<_, OpsError>((manifest::diff(wanted, &read, prune), read.names))
        });
        if let Ok((_, names)) = &compared {
            unknown.retain(|unknown| !names.contains(&(unknown.kind, unknown.name.clone())));
        }
        // A name close to a known one is a typo, which is worth reporting even without a cluster.
        self.reject_unknown(unknown.iter().filter(|unknown| unknown.nearest.is_some()))?;
        let (changes, _) = compared?;
        self.reject_unknown(unknown.iter())?;
        if self.prune && declared.topics.is_some() && declared.owns.is_empty() {
            note!("note: no topics are pruned, because the manifest lists no topic prefixes in `owns`");
        }
        if self.prune && declared.topics.is_some() && declared.owns.iter().any(String::is_empty) {
            note!("warning: `owns` has an empty prefix, so every topic that the manifest omits is pruned");
        }
        if declared.cluster.is_none() {
            note!("note: the manifest applies to any cluster; add `cluster: ID` to restrict it to one");
        }
        Ok(changes)
    }
}

/// Fails if the manifest is for a different cluster.
fn check_cluster_id(declared: &Declared, cluster_id: Option<&str>) -> OpsResult<()> {
    match (&declared.cluster, cluster_id) {
        (Some(wanted), cluster_id) if Some(wanted.as_str()) != cluster_id => Err(OpsError::Blocked {
            message: format!(
                "the manifest is for cluster {wanted}, but the cluster ID is {}",
                cluster_id.unwrap_or("unknown")
            ),
            details: Vec::new(),
            hint: "use -b to connect to the right cluster, or correct `cluster:` in the manifest".into(),
        }),
        _ => Ok(()),
    }
}

fn rejection_lines(rejected: &[Rejection<'_>]) -> Vec<String> {
    let mut lines = failure_lines(rejected.iter().map(|rejection| (rejection.change, rejection.reason.as_str())));
    let more = lines.len().saturating_sub(MAX_LISTED);
    lines.truncate(MAX_LISTED);
    lines.extend((more > 0).then(|| format!("and {more} more")));
    lines
}

/// Validates the changes and previews their effects.
fn check<'a>(changes: &'a [Change], connect: &ConnectionArgs) -> Result<(Vec<Rejection<'a>>, Impact), CliError> {
    if changes.is_empty() {
        return Ok((Vec::new(), Impact::default()));
    }
    connect.run_with_spinner("validating the changes", |cluster| async move {
        let validation = manifest::validate(&cluster, changes).await?;
        let mut impact = manifest::preview(&cluster, changes).await?;
        impact.min_isr.extend(validation.min_isr);
        Ok::<_, OpsError>((validation.rejected, impact))
    })
}

/// Prints the warnings about the changes. Returns whether any of them is risky.
fn warn(
    changes: &[Change],
    effects: &Impact,
    connect: &ConnectionArgs,
    output: &Output,
    is_preview: bool,
) -> Result<bool, CliError> {
    impact::warn(effects, output, is_preview)?;
    let warnings =
        if changes.is_empty() { Vec::new() } else { block_on(actions::warnings(&connect.context()?, changes))? };
    crate::note::warn(&warnings);
    Ok(effects.may_remove_records() || !warnings.is_empty())
}

impl PlanArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let manifest = self.file.read()?;
        let declared = &manifest.cluster;
        let changes = self.file.compare(declared, &self.connect)?;
        let subjects = self.file.compare_subjects(&manifest, &self.connect)?;
        let (rejected, effects) = check(&changes, &self.connect)?;
        show(&changes, &subjects.rows(), &effects, &self.output)?;
        if changes.len() + subjects.len() == 0 {
            return Ok(Exit::Done);
        }
        warn(&changes, &effects, &self.connect, &self.output, true)?;
        // Drift is often checked with read-only credentials and without the passwords. That must not fail a valid
        // manifest.
        let allowed = if self.file.allow_unknown { declared.unknown_names() } else { Vec::new() };
        let (unverified, invalid): (Vec<_>, Vec<_>) = rejected.into_iter().partition(|rejection| {
            rejection.depends_on_caller || allowed.iter().any(|unknown| rejection.reason.contains(&unknown.name))
        });
        if !unverified.is_empty() {
            note!(
                "warning: `apply` would fail on these changes in this environment:\n  {}",
                rejection_lines(&unverified).join("\n  ")
            );
        }
        if !invalid.is_empty() || !subjects.rejections().is_empty() {
            return Err(self.file.rejection(&invalid, &subjects));
        }
        let error = CliError::failed(format!("the cluster differs from {}", self.file.file.display()));
        Err(error
            .with_exit(Exit::ConditionFails)
            .with_hint(format!("`{}` applies the changes", self.file.command("apply"))))
    }
}

impl ApplyArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let manifest = self.file.read()?;
        let changes = self.file.compare(&manifest.cluster, &self.connect)?;
        let subjects = self.file.compare_subjects(&manifest, &self.connect)?;
        let (rejected, effects) = check(&changes, &self.connect)?;
        show(&changes, &subjects.rows(), &effects, &self.output)?;
        if !rejected.is_empty() || !subjects.rejections().is_empty() {
            return Err(self.file.rejection(&rejected, &subjects));
        }
        if changes.len() + subjects.len() == 0 {
            return Ok(Exit::Done);
        }
        let deletes = changes.iter().filter(|change| change.action == Action::Delete).count();
        let awaits_yes = deletes > 0 && !self.yes;
        let is_risky = warn(&changes, &effects, &self.connect, &self.output, self.dry_run || awaits_yes)?;
        if self.dry_run {
            let impossible: Vec<_> = changes.iter().filter_map(|c| Some((c, c.impossible.as_deref()?))).collect();
            let exit = Exit::after(impossible.len(), changes.len() + subjects.len());
            print_failures(impossible, "`apply` skips this change and applies the others");
            print_or_note(&self.output, "Nothing was changed: leave out --dry-run to apply.\n")?;
            return Ok(exit);
        }
        if awaits_yes {
            print_or_note(&self.output, &format!("Nothing was changed: add --yes to delete {deletes} of these.\n"))?;
            return Ok(Exit::Done);
        }
        if is_risky && !self.yes && confirm::is_interactive() {
            confirm::ask("Apply these changes?")?;
        }
        let to_apply = &changes;
        let apply = |cluster| async move { manifest::apply(&cluster, to_apply).await };
        let done = if changes.is_empty() {
            Vec::new()
        } else {
            self.connect.run_with_spinner("applying the changes", apply)?
        };
        self.record(&done)?;
        self.report(&done, subjects.len(), subjects.apply()?)
    }

    fn record(&self, done: &[ChangeResult<'_>]) -> Result<(), CliError> {
        let steps =
            Vec::from_iter(done.iter().filter(|(_, result)| result.is_ok()).filter_map(|(c, _)| actions::step(c)));
        if !steps.is_empty() {
            let title = format!("apply {} of {}", plural(steps.len(), "change"), self.file.file.display());
            let mut report = Report { has_changes: true, steps, ..Report::default() };
            block_on(undo::record(&self.connect.context()?, title, &mut report))?;
            crate::actions::print_notes(&report);
        }
        Ok(())
    }

    fn report(
        &self,
        done: &[ChangeResult<'_>],
        subjects: usize,
        subject_failures: Vec<String>,
    ) -> Result<Exit, CliError> {
        let failed: Vec<_> =
            done.iter().filter_map(|(change, result)| Some((*change, result.as_ref().err()?.as_str()))).collect();
        let (count, total) = (failed.len() + subject_failures.len(), done.len() + subjects);
        let hint = format!("`{}` shows the remaining changes", self.file.command("plan"));
        print_failures(failed, &hint);
        subject_failures.into_iter().for_each(|line| CliError::failed(line).with_hint(&hint).print());
        print_or_note(&self.output, &format!("applied {} of {}\n", total - count, plural(total, "change")))?;
        Ok(Exit::after(count, total))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_manifest_for_another_cluster() {
        let file = |text: &str| Declared::parse(text).unwrap();
        assert!(check_cluster_id(&file("cluster: abc"), Some("abc")).is_ok());
        assert!(check_cluster_id(&file("cluster: abc"), Some("xyz")).is_err());
        assert!(check_cluster_id(&file("cluster: abc"), None).is_err());
        assert!(check_cluster_id(&file("topics: {}"), Some("xyz")).is_ok());
    }
}
