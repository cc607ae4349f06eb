//! Sets and removes replication throttles.

use crate::command::Optional as _;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Role};
use logbus_client::Cluster;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::reassign::requests;
use logbus_ops::reassign::throttle::{self, Limits, Silent};
use logbus_reassignment::inherited_rates;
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

impl Action for ChangeThrottles {
    /// For a preview, the throttles that would change, and the brokers that did not respond.
    type Plan = (Limits, Silent);
    type Output = Limits;

    fn title(&self) -> String {
        let scope = if self.brokers.is_empty() && self.topics.is_empty() { "all " } else { "" };
        format!("{} {scope}replication throttles", if self.rate.is_some() { "set" } else { "remove" })
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        vec![self.command(&self.brokers)]
    }

    async fn plan(&self, context: &Context, purpose: Purpose) -> Result<Self::Plan> {
        if purpose.is_detailed() { self.send(&context.cluster, true).await } else { Ok(Self::Plan::default()) }
    }

    fn resources(&self, (scope, _): &Self::Plan) -> Resources {
        Resources::topics(scope.whole_topics.union(&scope.moved_topics))
    }

    async fn preview(&self, context: &Context, plan: &Self::Plan) -> Result<(Report, Limits)> {
        let mut report = self.report(plan, ["would throttle", "would remove"]);
        self.remove_default_rate(&context.cluster, &mut report, true).await?;
        if self.rate.is_none()
            && report.has_changes
            && requests::moving(&context.cluster, None).await.is_ok_and(|all| !all.is_empty())
        {
            report
                .warnings
                .push("a reassignment is in progress, and copying without a throttle can slow down clients".into());
        }
        Ok((report, plan.0.clone()))
    }

    fn difference(&self, (previewed, _): &Self::Plan, (current, _): &Self::Plan) -> Option<String> {
        // Rates are ignored, because a reassignment adapts its own.
        let was_shown = current.brokers.keys().all(|id| previewed.brokers.contains_key(id))
            && current.moved_topics.is_subset(&previewed.moved_topics)
            && current.whole_topics.is_subset(&previewed.whole_topics);
        (!was_shown).then(|| "more throttles were set".to_owned())
    }

    async fn run(&self, context: &Context, _: &Self::Plan) -> Result<(Report, Limits)> {
        let changed = self.send(&context.cluster, false).await?;
        // If the change is refused, the watcher must still remove its throttle at the end.
        context.watcher.iter().for_each(|watcher| watcher.leave_throttles());
        let mut report = self.report(&changed, ["throttled", "removed"]);
        self.remove_default_rate(&context.cluster, &mut report, false).await?;
        Ok((report, changed.0))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, changed: &Limits) -> Result<bool> {
        let (now, _) = throttle::available_limits(&context.cluster).await?;
        let is_throttled = |topic| now.whole_topics.contains(topic) || now.moved_topics.contains(topic);
        Ok(changed.brokers.keys().all(|id| now.brokers.get(id).copied() == self.rate)
            && changed
                .whole_topics
                .union(&changed.moved_topics)
                .all(|topic| is_throttled(topic) == self.rate.is_some()))
    }
}

impl ChangeThrottles {
    fn command(&self, brokers: &[i32]) -> SuggestedCommand {
        let command = SuggestedCommand::new("brokers throttle").flag_if(self.rate.is_none(), "--clear");
        command.options("--rate", self.rate).options("--topic", &self.topics).options("--broker", brokers)
    }

    /// Removing all throttles includes the rate that every broker inherits.
    async fn remove_default_rate(&self, cluster: &Cluster, report: &mut Report, dry_run: bool) -> Result<()> {
        if self.rate.is_some() || !self.brokers.is_empty() || !self.topics.is_empty() {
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

    async fn send(&self, cluster: &Cluster, dry_run: bool) -> Result<(Limits, Silent)> {
        Ok(match self.rate {
            Some(rate) => throttle::set_throttle(cluster, &self.brokers, &self.topics, rate, dry_run).await?,
            None => throttle::remove_throttle(cluster, &self.brokers, &self.topics, dry_run).await?,
        })
    }

    fn report(&self, (scope, unreachable): &(Limits, Silent), [set, removed]: [&str; 2]) -> Report {
        let brokers = display::ids(&scope.brokers.keys().copied().collect::<Vec<_>>());
        let topics = plural(scope.whole_topics.len() + scope.moved_topics.len(), "topic");
        let mut report = match self.rate {
            Some(rate) => Report::new(format!("{set} replication of {topics} to {rate} B/s on brokers {brokers}")),
            None if *scope == Limits::default() => Report::unchanged("No throttle is set."),
            None if brokers.is_empty() => Report::new(format!("{removed} throttles from {topics}")),
            None => Report::new(format!("{removed} throttles from {topics} and brokers {brokers}")),
        };
        report.items.extend(scope.brokers.keys().map(|id| Item { name: id.to_string(), error: None }));
        let state = if self.rate.is_some() { "was not throttled" } else { "may still be throttled" };
        for (id, error) in unreachable {
            let hint = format!("when the broker is back, run: {}", self.command(&[*id]));
            report.add(&id.to_string(), Err(ActionError::blocked(format!("broker {id} {state}: {error}"), hint)));
        }
        report
    }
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
            "broker {id} is down and still has its throttle rate, which has no effect now. When it is back, run: \
             logbus brokers throttle --clear --broker {id}"
        )
    };
    cleared.down.iter().map(line).collect()
}

/// Describes the removed throttles, and the brokers that still have one, one per line.
pub fn cleared_lines(cleared: &Limits) -> Vec<String> {
    let mut lines = down_broker_lines(cleared);
    if !cleared.moved_topics.is_empty() {
        let topics = cleared.moved_topics.iter().map(String::as_str).collect::<Vec<_>>().join(",");
        let brokers: Vec<i32> = cleared.brokers.keys().copied().collect();
        lines.push(format!("removed the throttle from topics {topics} and brokers {}", display::ids(&brokers)));
    }
    lines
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
