//! Finds a broker whose logs grow almost as fast as its network allows.

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Next, Severity, unseen};
use logbus_ops::health::{Fact, Unit};

pub(super) fn evaluate(input: &Input<'_>, collected: &Collected) -> Outcome {
    let facts = &collected.inspection.facts;
    let limit = input.limits().network_percent;
    let absent = |why: &str| Reading::absent(limit, Unit::Percent, why);

    let Some(capacity) = facts.network.filter(|capacity| *capacity > 0) else {
        return Outcome::default().with_reading(absent("specify the brokers' network capacity with --network"));
    };
    let Some((id, rate)) = facts.growth.iter().max_by(|a, b| a.1.total_cmp(b.1)) else {
        let reading = absent("requires --sample, and brokers that report their log sizes");
        if facts.watched.is_zero() {
            return Outcome::default().with_reading(reading);
        }
        return unseen::absent(&collected.inspection, Fact::LogDirs, CheckId::Network, reading);
    };

    let detail = format!("broker {id}, estimated from log growth");
    let reading = Reading::new(rate / capacity as f64 * 100.0, limit, Unit::Percent, detail);
    let next = Next::from("add brokers or limit the producers with quotas; if other brokers have spare capacity, ")
        .then(Fix::Rebalance)
        .then(" previews moves to them");
    Outcome::above_limit(reading, CheckId::Network, Kind::NetworkSaturated, Severity::Fail, next)
}
