//! Changes the rate of a reassignment plan.

use std::collections::BTreeMap;

use super::reassign::lower_rate_warning;
use super::throttle::rate_argument;
use crate::{Action, ActionError, Context, Item, Purpose, Report, Resources, Result, Role};
use logbus_model::SuggestedCommand;
use logbus_ops::reassign::requests;
use logbus_ops::reassign::throttle::Limits;
use logbus_reassignment::{OpenPlan, Plans, Throttle};

/// Changes the rate of the plan that has moves left. It never throttles other replication.
pub struct ThrottlePlan {
    /// The bytes per second that a broker may copy.
    pub rate: u64,
}

impl Action for ThrottlePlan {
    type Plan = Option<OpenPlan>;
    type Output = Limits;

    fn title(&self) -> String {
        "set the throttle of the reassignment plan".to_owned()
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, _: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        vec![SuggestedCommand::new("partitions reassign throttle").option("--rate", rate_argument(self.rate))]
    }

    async fn plan(&self, Context { cluster, .. }: &Context, _: Purpose) -> Result<Option<OpenPlan>> {
        let mut plans = Plans::read_for_change(cluster).await?;
        plans.check_throttles(cluster).await?;
        let moving = requests::moving(cluster, None).await?;
        if let Some(plan) = plans.unfinished(&moving) {
            return Ok(Some(plan.clone()));
        }

        if let Some(reason) = plans.missing() {
            return Err(reason.into());
        }
        let Some((topic, _)) = moving.keys().next() else { return Ok(None) };
        let command = SuggestedCommand::new("brokers throttle").option("--rate", rate_argument(self.rate));
        Err(ActionError::blocked(
            "the partitions that are moving belong to no plan that this command can change".to_owned(),
            format!("throttle their topics instead, as in `{}`", command.option("--topic", topic)),
        ))
    }

    fn resources(&self, _: &Self::Plan) -> Resources {
        Resources::default()
    }

    async fn preview(&self, _: &Context, plan: &Self::Plan) -> Result<(Report, Limits)> {
        Ok(plan.as_ref().map_or_else(nothing_to_throttle, |plan| {
            self.report(plan, plan.record.state.throttle.as_ref(), "would set")
        }))
    }

    fn difference(&self, previewed: &Self::Plan, current: &Self::Plan) -> Option<String> {
        let id = |plan: &Self::Plan| plan.as_ref().map(|plan| plan.record.job.id.clone());
        (id(previewed) != id(current)).then(|| "a reassignment was started or ended".to_owned())
    }

    async fn run(&self, context: &Context, plan: &Self::Plan) -> Result<(Report, Limits)> {
        let Some(plan) = plan else { return Ok(nothing_to_throttle()) };
        let throttle = plan.set_rate(&context.cluster, self.rate).await?;
        Ok(throttle.map_or_else(nothing_to_throttle, |throttle| self.report(plan, Some(&throttle), "set")))
    }

    /// A plan adds live traffic to its rate, so the brokers need not report this one.
    async fn verify(&self, _: &Context, _: &Self::Plan, _: &Limits) -> Result<bool> {
        Ok(true)
    }
}

impl ThrottlePlan {
    fn report(&self, plan: &OpenPlan, throttle: Option<&Throttle>, verb: &str) -> (Report, Limits) {
        let rate = self.rate;
        let title = &plan.record.job.title;
        let mut report =
            Report::new(format!("{verb} the throttle of the plan to {title} to {}/s per broker", rate_argument(rate)));
        report.lines.push("it ends with the plan, and applies to no other replication".to_owned());

        let mut limits = Limits::default();
        let mut lower = BTreeMap::new();
        if let Some(Throttle { prior, .. }) = throttle {
            let ours = prior.slowed_by(rate);
            let lowest =
                |configs: &BTreeMap<String, String>| configs.values().filter_map(|rate| rate.parse::<u64>().ok()).min();
            let kept = prior.brokers.iter().filter(|(id, _)| !ours.contains(id));
            lower.extend(kept.filter_map(|(id, configs)| Some((*id, lowest(configs).filter(|own| *own < rate)?))));
            limits.brokers.extend(ours.into_iter().map(|id| (id, rate)));
            limits.moved_topics.extend(prior.topics.keys().cloned());
        }
        report.items.extend(limits.brokers.keys().map(|id| Item { name: id.to_string(), error: None }));
        report.warnings.extend(lower_rate_warning(&lower));
        (report, limits)
    }
}

fn nothing_to_throttle() -> (Report, Limits) {
    (Report::unchanged("No reassignment is in progress, so nothing was throttled."), Limits::default())
}
