//! Whether the controller can compare the replicas' logs after a power cut, as unclean recovery (KIP-966) requires.

use logbus_wire::messages::describe_recoveries::DescribeRecoveriesResponse;

/// The risk without the comparison.
pub(crate) const RISK: &str = "a replica that has lost records can become leader and truncate the others";

/// The reason why logs are not compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The active controller runs Apache Kafka.
    Controller,
    /// These brokers do not report their logs.
    Brokers(Vec<i32>),
}

impl Obstacle {
    /// Returns the obstacle that a successful response shows.
    pub(crate) fn find(response: &DescribeRecoveriesResponse) -> Option<Obstacle> {
        let Some(brokers) = &response.brokers_without_log_info else { return Some(Obstacle::Controller) };
        (!brokers.is_empty()).then(|| Obstacle::Brokers(brokers.clone()))
    }

    /// Returns the cause and the risk as one sentence.
    pub(crate) fn warning(&self) -> String {
        let cause = match self {
            Obstacle::Controller => "the active controller runs Apache Kafka".to_owned(),
            Obstacle::Brokers(ids) => match ids.as_slice() {
                [id] => format!("broker {id} runs Apache Kafka"),
                _ => format!("{} brokers run Apache Kafka", ids.len()),
            },
        };
        format!("power-cut protection is off while {cause}: {RISK}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(brokers_without_log_info: Option<Vec<i32>>) -> Option<Obstacle> {
        Obstacle::find(&DescribeRecoveriesResponse { brokers_without_log_info, ..Default::default() })
    }

    #[test]
    fn the_tagged_field_shows_what_prevents_the_comparison() {
        assert_eq!(find(None), Some(Obstacle::Controller));
        assert_eq!(find(Some(vec![3])), Some(Obstacle::Brokers(vec![3])));
        assert_eq!(find(Some(Vec::new())), None);
    }
}
