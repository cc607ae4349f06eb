//! Deletes a topic's oldest records.

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Report, Resources, Result, Risk};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::records::{self, Trim, TrimTo};
use logbus_text::{display, style::Style, table::Table};

/// Deletes a topic's oldest records.
pub struct TrimTopic {
    /// The topic.
    pub topic: String,
    /// The partitions, or `None` for all.
    pub partitions: Option<Vec<i32>>,
    /// The first record to keep.
    pub to: TrimTo,
}

impl Action for TrimTopic {
    type Plan = Vec<Trim>;
    type Output = Vec<Trim>;

    fn title(&self) -> String {
        format!("delete old records of topic {}", self.topic)
    }

    fn commands(&self, _: Option<&Vec<Trim>>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("topics trim").arg(&self.topic);
        let command = match self.to {
            TrimTo::Offset(offset) => command.option("--offset", offset),
            TrimTo::Time(time) => command.option("--time", display::rfc3339(time.0)),
            TrimTo::End => command.flag("--all"),
        };
        vec![command.options("--partitions", self.partitions.as_deref().map(display::ids)).flag("--yes")]
    }

    async fn plan(&self, context: &Context, _: bool) -> Result<Vec<Trim>> {
        Ok(records::plan(&context.cluster, &self.topic, self.partitions.as_deref(), self.to).await?)
    }

    fn resources(&self, _: &Vec<Trim>) -> Resources {
        Resources::topics([&self.topic]).at_risk()
    }

    async fn preview(&self, _: &Context, plan: &Vec<Trim>) -> Result<(Report, Vec<Trim>)> {
        let (table, confirm_with) = (Some(table(plan, Style::Human)), Some(self.topic.clone()));
        Ok((Report { table, confirm_with, risk: Risk::DeletesRecords, ..report("would delete", plan) }, plan.clone()))
    }

    async fn run(&self, context: &Context, plan: &Vec<Trim>) -> Result<(Report, Vec<Trim>)> {
        let trims = records::trim(&context.cluster, plan.clone()).await?;
        Ok((report("deleted", &trims), trims))
    }

    async fn verify(&self, _: &Context, plan: &Vec<Trim>, trims: &Vec<Trim>) -> Result<bool> {
        // The leaders responded with their new log start offsets.
        Ok(plan.iter().zip(trims).all(|(planned, trim)| trim.error.is_some() || trim.to >= planned.to))
    }
}

fn report(verb: &str, trims: &[Trim]) -> Report {
    let item = |trim: &Trim| {
        let name = format!("{}-{}", trim.topic, trim.partition);
        let error =
            trim.error.map(|e| ActionError::failed(format!("cannot trim {name}: {}", e.message())).with_code(e));
        Item { name, error }
    };
    let records = plural(display::grouped(trims.iter().map(Trim::records).sum()), "record");
    let partitions = trims.iter().filter(|trim| trim.records() > 0).count();
    let summary = format!("{verb} {records} in {}", plural(partitions, "partition"));
    Report { has_changes: partitions > 0, items: trims.iter().map(item).collect(), ..Report::new(summary) }
}

/// Returns a table with one row per partition.
pub fn table(trims: &[Trim], style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">START", ">END", ">NEW START", ">RECORDS"]);
    for t in trims {
        table.row([
            t.topic.clone(),
            t.partition.to_string(),
            style.grouped(t.start),
            style.grouped(t.end),
            style.grouped(t.to),
            style.grouped(t.records()),
        ]);
    }
    table
}
