//! `logbus groups declare`.

mod list;

use clap::ArgGroup;

use crate::actions::Actions;
use crate::confirm;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::groups::DeclareGroups;
use logbus_actions::{Context, Mode};
use logbus_lag::{Declaration, DeclaredRole};

/// Declare a group a service or a job, or ignore it; without a name, list the roles
#[derive(Debug, clap::Args)]
#[command(group = ArgGroup::new("role").args(["service", "job", "ignore", "remove"]).requires("group"))]
#[expect(clippy::struct_excessive_bools, reason = "they are the command's flags")]
pub(crate) struct Args {
    /// Group, or a pattern with * and ?; the most specific declaration applies
    #[arg(value_name = "GROUP", requires = "role")]
    group: Option<String>,
    /// It should always run: fail if records wait for longer than the limit
    #[arg(long)]
    service: bool,
    /// It runs from time to time: records may wait between its runs
    #[arg(long)]
    job: bool,
    /// Report nothing about it
    #[arg(long)]
    ignore: bool,
    /// Remove the declaration of exactly this name or pattern
    #[arg(long)]
    remove: bool,
    /// How long a record may wait, such as 2h; for a job, also between its runs
    #[arg(long, value_name = "TIME", requires = "role", conflicts_with_all = ["ignore", "remove"])]
    limit: Option<String>,
    /// Declare a group that does not exist yet, although its name is close to that of another
    #[arg(long, requires = "role")]
    force: bool,
    /// Only show the change
    #[arg(long, requires = "group")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let Some(action) = self.action()? else { return list::run(&self.connect, &self.output) };

        let verb = if self.remove { "remove declaration" } else { "declare" };
        let mut actions = Actions::new(&self.output, verb, "group", self.dry_run)?;
        let declaration = serde_json::json!(action.declaration);

        let context = Context { lag_policy: self.connect.lag_policy()?, ..self.connect.context()? };
        let (report, previous) = confirm::act(&context, action, Mode::run_unless(self.dry_run))?;

        actions.report(&report)?;
        actions.detail("declaration", declaration);
        actions.detail("previous", serde_json::json!(previous));
        actions.finish("run it without --dry-run to apply it")
    }

    /// Returns the action, or `None` if the command only lists the declarations.
    pub(crate) fn action(&self) -> Result<Option<DeclareGroups>, CliError> {
        let Some(pattern) = self.group.clone() else { return Ok(None) };
        Ok(Some(DeclareGroups { pattern, declaration: self.declaration()?, is_forced: self.force }))
    }

    fn declaration(&self) -> Result<Option<Declaration>, CliError> {
        let role = match (self.service, self.job, self.ignore) {
            (true, ..) => DeclaredRole::Service,
            (_, true, _) => DeclaredRole::Job,
            (.., true) => DeclaredRole::Ignored,
            _ => return Ok(None),
        };

        let declaration = Declaration::parse(role, self.limit.as_deref());
        declaration.map(Some).map_err(|reason| CliError::usage(format!("invalid --limit: {reason}")))
    }
}
