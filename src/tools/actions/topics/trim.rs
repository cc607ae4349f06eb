//! Deletes a topic's oldest records.

use super::readers::{self, Reader};
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Risk, list};
use logbus_client::Cluster;
use logbus_grants::Resource;
use logbus_model::{ErrorCode, SuggestedCommand, TimestampMs, Warning, plural};
use logbus_ops::groups::saved::SavedOffset;
use logbus_ops::records::{self, Trim, TrimTo};
use logbus_ops::tiering::protection::{self, Damage};
use logbus_text::{display, style::Style, table::Table, times};

const COMPACTED_HINT: &str =
    "produce tombstones for the keys to remove, or set the topic's cleanup.policy to compact,delete first";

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
        format!("delete records of topic {}", self.topic)
    }

    fn targets<'a>(&'a self, _: Option<&'a Self::Plan>) -> Vec<Resource<'a>> {
        vec![Resource::Topic(&self.topic)]
    }

    fn commands(&self, _: Option<&Vec<Trim>>) -> Vec<SuggestedCommand> {
        let command = SuggestedCommand::new("topics trim").arg(&self.topic);
        let command = match self.to {
            TrimTo::Offset(offset) => command.option("--offset", offset),
            TrimTo::Time(time) => command.option("--time", display::rfc3339(time.0)),
            TrimTo::End => command.flag("--all"),
        };
        vec![command.options("--partitions", self.partitions.as_deref().map(display::ids)).flag("--execute")]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Vec<Trim>> {
        protection::check_topic(&context.cluster, &self.topic, Damage::Trim).await?;
        Ok(records::plan(&context.cluster, &self.topic, self.partitions.as_deref(), self.to).await?)
    }

    fn resources(&self, _: &Vec<Trim>) -> Resources {
        Resources::topics([&self.topic]).at_risk()
    }

    fn worst_risk(&self) -> Risk {
        Risk::DeletesRecords
    }

    async fn preview(&self, context: &Context, plan: &Vec<Trim>) -> Result<(Report, Vec<Trim>)> {
        let table = Some(table(plan, Style::Human));
        let confirm_with = Some(self.topic.clone());
        let mut report = Report { table, confirm_with, risk: Risk::DeletesRecords, ..report("would delete", plan) };
        if report.has_changes {
            report.warnings = self.warnings(&context.cluster, plan).await?;
        }
        report.problems.extend(self.incompleteness(&context.cluster, plan).await?);
        if let TrimTo::Time(TimestampMs(ms)) = self.to {
            let now_ms = TimestampMs::now().0;
            report.lines.push(times::as_understood(ms, now_ms));
            if ms > now_ms {
                report.warnings.insert(0, Warning::effect(format!("{} is in the future", display::time(ms))));
            }
        }
        Ok((report, plan.clone()))
    }

    async fn run(&self, context: &Context, plan: &Vec<Trim>) -> Result<(Report, Vec<Trim>)> {
        let problems = Vec::from_iter(self.incompleteness(&context.cluster, plan).await?);
        let trims = records::trim(&context.cluster, plan.clone()).await?;
        Ok((Report { problems, ..report("deleted", &trims) }, trims))
    }

    async fn verify(&self, _: &Context, plan: &Vec<Trim>, trims: &Vec<Trim>) -> Result<bool> {
        // The leaders responded with their new log start offsets.
        Ok(plan.iter().zip(trims).all(|(planned, trim)| trim.error.is_some() || trim.to >= planned.to))
    }
}

impl TrimTopic {
    /// Names the partitions that may keep some of the selected records.
    async fn incompleteness(&self, cluster: &Cluster, plan: &[Trim]) -> Result<Option<ActionError>> {
        if let TrimTo::Offset(_) = self.to {
            return Ok(None);
        }
        let partitions = records::catching_up(cluster, plan).await?;
        let names = list(partitions.iter().map(|(topic, partition)| format!("{topic}-{partition}")));
        let error = ActionError::failed(format!("the records above the high watermark of {names} stay"));
        Ok((!partitions.is_empty()).then(|| error.with_hint("trim again when the followers have caught up")))
    }

    /// Returns the consequences of a plan. Fails if the topic's cleanup policy forbids it.
    async fn warnings(&self, cluster: &Cluster, plan: &[Trim]) -> Result<Vec<Warning>> {
        let topic = &self.topic;
        let mut warnings = vec![Warning::effect("the records are deleted permanently")];
        match super::config(cluster, topic, "cleanup.policy").await.map(|(policy, _)| policy) {
            Ok(policy) if !policy.contains("compact") => {}
            Ok(policy) if policy.contains("delete") => {
                warnings.push(Warning::effect(format!(
                    "topic {topic} is compacted: a key whose latest record is deleted is lost"
                )));
            }
            Ok(_) => {
                let message =
                    format!("brokers do not delete records of topic {topic}, whose cleanup.policy is compact");
                return Err(ActionError::blocked(message, COMPACTED_HINT));
            }
            Err(error) => warnings
                .push(Warning::effect(format!("it is unknown whether the topic is compacted: {}", error.message))),
        }
        let (readers, is_complete) = readers::find(cluster, std::slice::from_ref(topic)).await;
        let losses: Vec<String> = readers.iter().filter_map(|reader| loss(reader, plan)).collect();
        if !losses.is_empty() {
            warnings
                .push(Warning::effect(format!("these groups have not consumed all of the records: {}", list(losses))));
        }
        if !is_complete {
            warnings.push(Warning::effect(readers::UNKNOWN));
        }
        Ok(warnings)
    }
}

/// Names a group and the number of records that it would never consume, if there are any.
fn loss((group, offsets): &Reader, plan: &[Trim]) -> Option<String> {
    let unread = |saved: &SavedOffset| {
        let trim = plan.iter().find(|trim| trim.partition == saved.partition)?;
        Some((trim.to - saved.offset?.max(trim.start)).max(0))
    };
    let count: i64 = offsets.iter().filter_map(unread).sum();
    (count > 0).then(|| format!("{group} ({} unread)", display::grouped(count)))
}

fn report(verb: &str, trims: &[Trim]) -> Report {
    let item = |trim: &Trim| {
        let name = format!("{}-{}", trim.topic, trim.partition);
        let error = trim.error.map(|code| {
            let error = ActionError::failed(format!("cannot trim {name}: {}", code.message())).with_code(code);
            if code == ErrorCode::PolicyViolation { error.with_hint(COMPACTED_HINT) } else { error }
        });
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
