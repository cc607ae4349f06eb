//! Sets and removes replication throttles.

use std::collections::BTreeMap;

use super::ThrottlePlan;
use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Role};
use logbus_client::shortfall::Partial;
use logbus_client::{Cluster, PLAN_TOPIC};
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_ops::reassign::requests;
use logbus_ops::reassign::throttle::{
    self, ALL_REPLICAS, FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS, Limits,
};
use logbus_reassignment::{OpenPlan, Pace, Plans, Throttle, inherited_rates};
use logbus_text::display;

/// Sets or removes replication throttles. The default removes all of them.
#[derive(Default)]
pub struct ChangeThrottles {
    /// The rate in bytes per second, or `None` to remove the throttles.
    pub rate: Option<u64>,
    /// The brokers, or none for all.
    pub brokers: Vec<i32>,
    /// The topics, or none for all.
    pub topics: Vec<String>,
}

/// What a change of throttles applies to.
pub enum Scope {
    /// A plan that has moves left, with its new rate.
    Plan(OpenPlan, u64),
    /// The configs of brokers and topics.
    Configs {
        /// For a preview, the throttles that would change, and the brokers that did not respond.
        changes: Partial<Limits>,
        /// The plans that must not revert the change.
        plans: Plans,
    },
}

impl Action for ChangeThrottles {
    type Plan = Scope;
    type Output = Limits;

    fn title(&self) -> String {
        let scope = if self.is_for_all() { "all " } else { "" };
        format!("{} {scope}replication throttles", if self.rate.is_some() { "set" } else { "remove" })
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        vec![self.command(&self.brokers)]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, purpose: Purpose) -> Result<Scope> {
        let plans = Plans::read_for_change(cluster).await?;
        if let Some(rate) = self.rate.filter(|_| self.is_for_all() && !plans.open.is_empty()) {
            let moving = requests::moving(cluster, None).await?;
            if let Some(plan) = plans.unfinished(&moving).filter(|plan| is_paced(plan)) {
                return Ok(Scope::Plan(plan.clone(), rate));
            }
        }
        let changes = if purpose.is_detailed() { self.send(cluster, true).await? } else { Default::default() };
        Ok(Scope::Configs { changes, plans })
    }

    fn resources(&self, scope: &Scope) -> Resources {
        let Scope::Configs { changes, .. } = scope else { return Resources::default() };
        let limits = changes.value();
        Resources::topics(limits.whole_topics.union(&limits.moved_topics).filter(|topic| *topic != PLAN_TOPIC))
    }

    async fn preview(&self, context: &Context, scope: &Scope) -> Result<(Report, Limits)> {
        let (changes, plans) = match scope {
            Scope::Plan(plan, rate) => return ThrottlePlan { rate: *rate }.preview(context, &Some(plan.clone())).await,
            Scope::Configs { changes, plans } => (changes, plans),
        };
        let mut report = self.report(changes, plans, ["would throttle", "would remove"]);
        self.remove_default_rate(&context.cluster, &mut report, true).await?;
        if self.rate.is_none()
            && report.has_changes
            && requests::moving(&context.cluster, None).await.is_ok_and(|all| !all.is_empty())
        {
            report.warnings.push(Warning::effect(
                "a reassignment is in progress, and copying without a throttle can slow down clients",
            ));
        }
        Ok((report, changes.value().clone()))
    }

    fn difference(&self, previewed: &Scope, current: &Scope) -> Option<String> {
        let (previewed, current) = match (previewed, current) {
            (Scope::Configs { changes: previewed, .. }, Scope::Configs { changes: current, .. }) => {
                (previewed.value(), current.value())
            }
            (Scope::Plan(previewed, _), Scope::Plan(current, _))
                if previewed.record.job.id == current.record.job.id =>
            {
                return None;
            }
            _ => return Some("a reassignment was started or ended".to_owned()),
        };
        // Rates are ignored, because a reassignment adapts its own.
        let was_shown = current.brokers.keys().all(|id| previewed.brokers.contains_key(id))
            && current.moved_topics.is_subset(&previewed.moved_topics)
            && current.whole_topics.is_subset(&previewed.whole_topics);
        (!was_shown).then(|| "more throttles were set".to_owned())
    }

    async fn run(&self, context: &Context, scope: &Scope) -> Result<(Report, Limits)> {
        let cluster = &context.cluster;
        let plans = match scope {
            Scope::Configs { plans, .. } => plans,
            Scope::Plan(plan, rate) => return ThrottlePlan { rate: *rate }.run(context, &Some(plan.clone())).await,
        };
        let change = self.send(cluster, false);
        let changed = match plans.open.first() {
            Some(plan) => {
                plan.with_changed_throttles(cluster, change, |changed, own| self.keep(changed.value(), own)).await?
            }
            None => change.await?,
        };
        let mut report = self.report(&changed, plans, ["throttled", "removed"]);
        self.remove_default_rate(cluster, &mut report, false).await?;
        Ok((report, changed.best_effort()))
    }

    async fn verify(&self, context: &Context, scope: &Scope, changed: &Limits) -> Result<bool> {
        // A plan adds live traffic to its rate, and may set that at any moment.
        if !matches!(scope, Scope::Configs { plans, .. } if plans.open.is_empty()) {
            return Ok(true);
        }
        let now = throttle::limits(&context.cluster).await?.best_effort();
        let is_throttled = |topic| now.whole_topics.contains(topic) || now.moved_topics.contains(topic);
        Ok(changed.brokers.keys().all(|id| now.brokers.get(id).copied() == self.rate)
            && changed
                .whole_topics
                .union(&changed.moved_topics)
                .all(|topic| is_throttled(topic) == self.rate.is_some()))
    }
}

impl ChangeThrottles {
    const fn is_for_all(&self) -> bool {
        self.brokers.is_empty() && self.topics.is_empty()
    }

    /// Makes a plan restore the changed throttles as they are now, or go on without a throttle.
    fn keep(&self, changed: &Limits, own: &mut Option<Throttle>) {
        own.take_if(|_| self.rate.is_none() && self.is_for_all());
        let Some(Throttle { prior, .. }) = own else { return };
        let configs = |names: [&str; 2], value: Option<String>| {
            BTreeMap::from_iter(names.into_iter().filter_map(|name| Some((name.to_owned(), value.clone()?))))
        };
        let rates = configs([LEADER_RATE, FOLLOWER_RATE], self.rate.map(|rate| rate.to_string()));
        let lists = configs([LEADER_REPLICAS, FOLLOWER_REPLICAS], self.rate.map(|_| ALL_REPLICAS.to_owned()));
        prior.brokers.extend(changed.brokers.keys().map(|id| (*id, rates.clone())));
        prior
            .topics
            .extend(changed.whole_topics.union(&changed.moved_topics).map(|topic| (topic.clone(), lists.clone())));
    }

    fn command(&self, brokers: &[i32]) -> SuggestedCommand {
        let command = SuggestedCommand::new("brokers throttle").flag_if(self.rate.is_none(), "--clear");
        command.options("--rate", self.rate).options("--topic", &self.topics).options("--broker", brokers)
    }

    /// Removing all throttles includes the rate that every broker inherits.
    async fn remove_default_rate(&self, cluster: &Cluster, report: &mut Report, dry_run: bool) -> Result<()> {
        if self.rate.is_some() || !self.is_for_all() {
            return Ok(());
        }
        let Some(rate) = inherited_rates::default_rate(cluster).await? else { return Ok(()) };
        inherited_rates::remove_default_rate(cluster, dry_run).await?;
        if !std::mem::replace(&mut report.has_changes, true) {
            report.lines.clear();
        }
        let verb = if dry_run { "would remove" } else { "removed" };
        report.lines.push(format!("{verb} the default rate of all brokers, {rate} B/s"));
        Ok(())
    }

    async fn send(&self, cluster: &Cluster, dry_run: bool) -> logbus_ops::Result<Partial<Limits>> {
        match self.rate {
            Some(rate) => throttle::set_throttle(cluster, &self.brokers, &self.topics, rate, dry_run).await,
            None => throttle::remove_throttle(cluster, &self.brokers, &self.topics, dry_run).await,
        }
    }

    fn report(&self, changes: &Partial<Limits>, plans: &Plans, [set, removed]: [&str; 2]) -> Report {
        let scope = changes.value();
        let brokers = display::ids(&scope.brokers.keys().copied().collect::<Vec<_>>());
        let topics = plural(scope.whole_topics.len() + scope.moved_topics.len(), "topic");
        let mut report = match self.rate {
            Some(rate) => Report::new(format!("{set} replication of {topics} to {rate} B/s on brokers {brokers}")),
            None if *scope == Limits::default() => Report::unchanged("No throttle is set."),
            None if brokers.is_empty() => Report::new(format!("{removed} throttles from {topics}")),
            None => Report::new(format!("{removed} throttles from {topics} and brokers {brokers}")),
        };
        report.items.extend(scope.brokers.keys().map(|id| Item { name: id.to_string(), error: None }));
        let throttled = plans.open.iter().filter(|plan| plan.record.state.throttle.is_some() && !self.is_for_all());
        report.warnings.extend(throttled.map(|plan| {
            let title = &plan.record.job.title;
            format!("the plan to {title} goes on throttling its own moves; without --broker and --topic, this changes that too")
        }).map(Warning::observation));
        report.warnings.extend(
            plans
                .missing()
                .map(|reason| format!("a plan may set its own throttle again: {reason}"))
                .map(Warning::observation),
        );

        for shortfall in changes.shortfalls() {
            let id = shortfall.broker.unwrap_or(-1);
            let hint = format!("when the broker is back, run: {}", self.command(&[id]));
            report.add(&id.to_string(), Err(ActionError::blocked(shortfall.fact.clone(), hint)));
        }
        report
    }
}

/// Returns whether a plan limits its moves in any way. For moves that were simply started, a rate has always applied to
/// all topics.
fn is_paced(plan: &OpenPlan) -> bool {
    let state = &plan.record.state;
    state.throttle.is_some() || state.pace != Pace::AllAtOnce || state.live_runner().is_some()
}

/// Parses a rate such as `50MB` or `50MB/s`. Brokers require at least 1 byte per second.
pub fn parse_rate(text: &str) -> Result<u64, String> {
    match display::parse_size(text.trim().trim_end_matches("/s"))? {
        0 => Err("the rate must be above 0, or replication would stop".to_owned()),
        rate => Ok(rate),
    }
}

/// Formats a rate without rounding, in the syntax of `--throttle`.
pub(super) fn rate_argument(bytes: u64) -> String {
    let (factor, unit) = [(1_000_000, "MB"), (1 << 20, "MiB"), (1_000, "kB")]
        .into_iter()
        .find(|(factor, _)| bytes.is_multiple_of(*factor))
        .unwrap_or((1, "B"));
    format!("{}{unit}", bytes / factor)
}

/// Describes the brokers that were down, and so still have the throttle of a finished reassignment.
pub fn down_broker_lines(cleared: &Limits) -> Vec<String> {
    let line = |id: &i32| {
        format!(
            "broker {id} is down and still has its throttle rate, which would slow down later reassignments. When it is back, run: \
             logbus brokers throttle --clear --broker {id}"
        )
    };
    cleared.down.iter().map(line).collect()
}

/// Describes the removed throttles, if there are any.
pub fn cleared_line(cleared: &Limits) -> Option<String> {
    let topics = cleared.moved_topics.iter().map(String::as_str).collect::<Vec<_>>().join(",");
    let brokers = display::ids(&Vec::from_iter(cleared.brokers.keys().copied()));
    (!topics.is_empty()).then(|| format!("removed the throttle from topics {topics} and brokers {brokers}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_rates_and_rejects_zero() {
        assert_eq!(
            [parse_rate("50MB"), parse_rate("50MB/s"), parse_rate("1MiB")],
            [Ok(50_000_000), Ok(50_000_000), Ok(1 << 20)]
        );
        assert!(parse_rate("0").is_err() && parse_rate("fast").is_err());
    }
}
