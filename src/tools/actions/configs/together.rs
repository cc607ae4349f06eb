//! Changes the configs of several resources as one change. Topics inherit from brokers, so one after another would
//! expose them to values that they have neither before nor after.

use super::AlterConfigs;
use super::impact::{old_and_new, warnings};
use crate::{Action, Context, Purpose, Report, Resources, Result, Risk, list};
use logbus_model::{SortRows as _, SuggestedCommand};
use logbus_ops::configs::impact::{Impact, Proposal, preview};
use logbus_ops::configs::{self, Change, ResourceType};
use logbus_ops::tiering::protection;
use logbus_text::table::Table;

pub(crate) struct AlterConfigsTogether(pub Vec<AlterConfigs>);

impl Action for AlterConfigsTogether {
    type Plan = Impact;
    type Output = ();

    fn title(&self) -> String {
        format!("change the configs of {}", self.names())
    }

    fn commands(&self, _: Option<&Impact>) -> Vec<SuggestedCommand> {
        self.0.iter().flat_map(|each| each.commands(None)).collect()
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Impact> {
        let proposed = Vec::from_iter(self.0.iter().map(|each| (each.resource.clone(), each.changes.clone())));
        protection::check_configs(cluster, &proposed).await?;
        Ok(preview(cluster, &proposed).await?)
    }

    fn resources(&self, _: &Impact) -> Resources {
        let topics = self.0.iter().filter(|each| each.resource.kind == ResourceType::Topic);
        Resources::topics(topics.map(|each| &each.resource.name))
    }

    fn worst_risk(&self) -> Risk {
        self.0.iter().map(Action::worst_risk).max().unwrap_or_default()
    }

    async fn preview(&self, context: &Context, impact: &Impact) -> Result<(Report, ())> {
        for each in &self.0 {
            each.send(&context.cluster, true).await?;
        }
        let mut report = self.report("would change", impact);
        let table = report.table.insert(Table::new(&["RESOURCE", "CONFIG", "OLD", "NEW"]));
        for value in &impact.values {
            table.row([value.resource.to_string(), value.name.clone()].into_iter().chain(old_and_new(value)));
        }
        if impact.may_remove_records() {
            report.risk = Risk::DeletesRecords;
        }
        Ok((report, ()))
    }

    fn difference(&self, shown: &Impact, now: &Impact) -> Option<String> {
        match shown.values == now.values {
            true => super::new_risk(shown, now),
            false => Some(format!("the configs of {} changed", self.names())),
        }
    }

    async fn run(&self, context: &Context, impact: &Impact) -> Result<(Report, ())> {
        let mut report = self.report("changed", impact);
        for each in &self.0 {
            let before = each.overrides(&context.cluster).await?;
            let values = impact.values.iter().filter(|value| value.resource == each.resource);
            report.steps.extend(each.steps(&before, &Vec::from_iter(values.cloned())));
        }
        for (resource, changes) in self.requests(impact) {
            configs::alter(&context.cluster, &resource, &changes, false).await?;
        }
        Ok((report, ()))
    }

    async fn verify(&self, context: &Context, _: &Impact, (): &()) -> Result<bool> {
        for each in &self.0 {
            if !each.verify(context, &super::Plan::default(), &Impact::default()).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl AlterConfigsTogether {
    fn names(&self) -> String {
        list(self.0.iter().map(|each| each.resource.to_string()))
    }

    fn report(&self, verb: &str, impact: &Impact) -> Report {
        Report { warnings: warnings(impact), ..Report::new(format!("{verb} the configs of {}", self.names())) }
    }

    /// Returns the requests in a safe order. Each topic first gets its final values as overrides, and loses those that it
    /// should inherit only after the brokers have changed.
    fn requests(&self, impact: &Impact) -> Vec<Proposal> {
        let (topics, mut others): (Vec<_>, Vec<_>) =
            self.0.iter().partition(|each| each.resource.kind == ResourceType::Topic);
        let has_brokers = others.iter().any(|each| each.resource.kind == ResourceType::Broker);
        let pinned = |each: &&AlterConfigs| {
            let pin = |(name, change): &(String, Change)| {
                let value = impact.values.iter().find(|value| value.resource == each.resource && value.name == *name);
                let inherited = || Some(Change::Set(value?.new.as_ref()?.value.clone()));
                Some((name.clone(), if *change == Change::Unset { inherited()? } else { change.clone() }))
            };
            (each.resource.clone(), Vec::from_iter(each.changes.iter().filter_map(pin)))
        };
        // The same holds for a broker's own configs and the default of all brokers.
        others.sort_rows_by_key(|each| match each.changes.iter().any(|(_, change)| *change == Change::Unset) {
            _ if each.resource.name.is_empty() => 1,
            true => 2,
            false => 0,
        });
        let first = topics.iter().filter(|_| has_brokers).map(pinned).filter(|(_, changes)| !changes.is_empty());
        first.chain(others.iter().chain(&topics).map(|each| (each.resource.clone(), each.changes.clone()))).collect()
    }
}
