//! Checks that each broker is reachable at its advertised address, and that no other node responds there.

use super::{Health, Step, reach};
use crate::evidence::displaced::other_broker;
use logbus_client::{Broker, ClientConfig, Metadata};

const STEP: &str = "advertised";
/// The start of the detail of an address at which the right broker responds.
const REACHABLE: &str = "reachable";

impl Step {
    /// Returns whether this step found the right broker at an advertised address, with or without another problem.
    pub fn is_reachable(&self) -> bool {
        self.step == STEP && self.detail.starts_with(REACHABLE)
    }
}

/// Connects to a broker at its advertised address, as clients do.
pub(super) async fn check(broker: &Broker, metadata: &Metadata, config: &ClientConfig) -> Step {
    let address = broker.address();
    let subject = format!("broker {} at {address}", broker.id);
    let mut steps = Vec::new();
    if let Ok(connection) = reach::reach(&address, config, &mut steps).await {
        if let Some(other) = other_broker(&connection, broker.id, metadata).await {
            let actual = other.id.map_or_else(|| "another node".to_owned(), |id| format!("broker {id}"));
            let hint = if config.route().is_mapped(&address) {
                format!("correct --map-address, or the port that is forwarded at {}", config.route().target(&address))
            } else {
                format!(
                    "clients are sent to the wrong broker: set advertised.listeners of broker {} to its own address",
                    broker.id
                )
            };
            return Step::new(STEP, &subject, Health::Failed, format!("{actual} responds at this address"))
                .with_hint(hint);
        }
        // The certificate may be about to expire.
        return match steps.into_iter().find(|step| step.health != Health::Ok) {
            Some(Step { health, detail, hint, .. }) => {
                Step { hint, ..Step::new(STEP, &subject, health, format!("{REACHABLE}: {detail}")) }
            }
            None => Step::new(STEP, &subject, Health::Ok, REACHABLE).with_time(connection.setup_time()),
        };
    }
    let failed = steps.into_iter().find(|step| step.health == Health::Failed);
    let (why, hint) =
        failed.map_or_else(Default::default, |step| (format!("{}: {}", step.step, step.detail), step.hint));
    let hint = if why.starts_with("tls") || why.starts_with("sasl") { hint } else { None };
    Step::new(STEP, &subject, Health::Failed, why).with_hint(hint.unwrap_or_else(|| {
        format!(
            "clients connect to the advertised address: set advertised.listeners of broker {} to an address that is \
             reachable from here, or pass --ssh, --proxy or --map-address. If the address is right, check the firewall, \
             and whether the broker has reached max.connections or max.connections.per.ip",
            broker.id
        )
    }))
}
