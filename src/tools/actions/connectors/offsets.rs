//! Changes the offsets of a stopped connector, after it has saved them in an undo file.

use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;

use serde_json::json;

use super::client;
use crate::{Action, ActionError, Context, Purpose, Report, Result, with_connection_options};
use logbus_connect::{Connector, Offsets, State};
use logbus_findings::connectors::health;
use logbus_grants::Resource;
use logbus_model::SuggestedCommand;
use logbus_ops::undo;

/// Sets or removes the offsets of a connector.
pub struct AlterOffsets {
    /// The connector.
    pub name: String,
    /// Its Connect cluster, if there are several.
    pub connect_cluster: Option<String>,
    /// The new offsets.
    pub offsets: NewOffsets,
    /// The undo file. The default is a new file in the undo directory.
    pub undo_file: Option<PathBuf>,
}

/// The offsets that a connector gets.
pub enum NewOffsets {
    /// None, so that it starts as if it were new.
    Reset,
    /// These, in any format that it accepts.
    Any(Offsets),
    /// These, which only a sink can have.
    OfSink(Offsets),
}

/// A change of offsets. `before` and `after` have the same partitions in the same order.
#[derive(Clone)]
pub struct OffsetsChange {
    /// The connector.
    pub connector: Connector,
    /// The offsets before the change.
    pub before: Offsets,
    /// The new offsets.
    pub after: Offsets,
    /// The undo file, after a run that has changed something.
    pub undo_file: Option<PathBuf>,
}

impl Action for AlterOffsets {
    type Plan = OffsetsChange;
    type Output = OffsetsChange;

    fn title(&self) -> String {
        format!("change the offsets of connector {}", self.name)
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Connector(self.connect_cluster.as_deref(), &self.name)]
    }

    fn commands(&self, _: Option<&OffsetsChange>) -> Vec<SuggestedCommand> {
        let change = if let NewOffsets::Reset = self.offsets { "--reset" } else { "--alter FILE" };
        vec![self.command("connect offsets").flag(change).flag("--execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<OffsetsChange> {
        let client = client(context, self.connect_cluster.as_deref())?;
        let name = &self.name;
        // The state is read first: the offsets of a stopped connector are final, so the undo file is exact.
        let connector = client.connector(name).await?;
        if matches!(self.offsets, NewOffsets::OfSink(_)) && connector.kind != "sink" {
            let error = ActionError::usage(format!("--set is for sink connectors, and {name} is not one"));
            return Err(error.with_hint("use --alter FILE, because a source defines its own offset format"));
        }
        let current = client.offsets(name).await?;
        let after = match &self.offsets {
            NewOffsets::Reset => current.reset(),
            NewOffsets::Any(offsets) | NewOffsets::OfSink(offsets) => offsets.clone(),
        };
        client.check_offsets(&connector, &after)?;
        Ok(OffsetsChange { connector, before: current.undo_of(&after), after, undo_file: None })
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, _: &Context, plan: &OffsetsChange) -> Result<(Report, OffsetsChange)> {
        Ok((Report { has_changes: !plan.after.offsets.is_empty(), ..Report::default() }, plan.clone()))
    }

    fn difference(&self, previewed: &OffsetsChange, current: &OffsetsChange) -> Option<String> {
        (previewed.before != current.before).then(|| format!("the offsets of connector {} changed", self.name))
    }

    async fn run(&self, context: &Context, plan: &OffsetsChange) -> Result<(Report, OffsetsChange)> {
        let client = client(context, self.connect_cluster.as_deref())?;
        let name = &self.name;
        let state = &plan.connector.state;
        if plan.after.offsets.is_empty() {
            return Ok((Report::default(), plan.clone()));
        } else if *state != State::Stopped {
            let error =
                ActionError::failed(format!("connector {name} is {state}; offsets change only while it is stopped"));
            return Err(error.with_hint(format!("run `{}`", self.command("connect stop"))));
        }
        let file = self.write_undo_file(&plan.before)?;
        let changed = match self.offsets {
            NewOffsets::Reset => client.reset_offsets(name).await,
            _ => client.alter_offsets(name, &plan.after).await,
        };
        let undo = self.command("connect offsets").option("--alter", file.display()).flag("--execute");
        let hint = format!("to undo: {}", with_connection_options(&undo, &context.command_options));
        // A failed request may have changed some of the offsets.
        changed.map_err(|error| ActionError::from(error).with_details(vec![hint.clone()]))?;
        Ok((Report::new(hint), OffsetsChange { undo_file: Some(file), ..plan.clone() }))
    }

    /// A worker responds after it has written the offsets, and a connector may store them in another form.
    async fn verify(&self, _: &Context, _: &OffsetsChange, _: &OffsetsChange) -> Result<bool> {
        Ok(true)
    }
}

impl AlterOffsets {
    fn command(&self, subcommand: &'static str) -> SuggestedCommand {
        health::command(subcommand, self.connect_cluster.as_deref()).arg(&self.name)
    }

    fn write_undo_file(&self, offsets: &Offsets) -> Result<PathBuf> {
        // Never overwrite: an existing undo file may be the only record of earlier offsets.
        let created = match &self.undo_file {
            Some(path) => File::create_new(path).map(|file| (path.clone(), file)).map_err(|e| (path.clone(), e)),
            None => undo::create(&format!("connector-{}", self.name)),
        };
        let written = created.and_then(|(path, mut file)| {
            match file.write_all(format!("{:#}\n", json!(offsets)).as_bytes()).and_then(|()| file.sync_all()) {
                Ok(()) => Ok(path),
                Err(error) => Err((path, error)),
            }
        });
        written.map_err(|(path, error)| {
            ActionError::failed(format!("cannot write undo file {}, so nothing was changed: {error}", path.display()))
                .with_hint("set LOGBUS_UNDO_DIR to use another directory, or use --backup to name the file")
        })
    }
}
