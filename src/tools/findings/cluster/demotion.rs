//! The words for a demoted broker, whether or not it has left an ISR.

use logbus_model::format;
use logbus_ops::load::{Demotion, DemotionCause};

/// Returns the cause of a finding.
pub(crate) fn cause(demotion: &Demotion) -> String {
    let dir = demotion.log_dir.as_deref().unwrap_or("its disk");
    let delay = format::millis(demotion.delay_ms);
    let peer_delay = format::millis(demotion.peer_delay_ms);

    let why = match demotion.cause {
        DemotionCause::Unresponsive => {
            format!("its responses took at least {delay}, and those of its peers {peer_delay}")
        }
        DemotionCause::SlowDisk => {
            format!("writes to {dir} took at least {delay}, and those of its peers {peer_delay}")
        }
        DemotionCause::HungDisk => format!("writes to {dir} stopped completing"),
    };
    format!("broker {} is demoted, because {why}", demotion.broker)
}

/// Returns the next step. The cluster already works around the broker, so nothing needs a restart.
pub(crate) fn next(demotion: &Demotion) -> String {
    let suspect = match demotion.cause {
        DemotionCause::Unresponsive => "the CPU, the memory and the network",
        DemotionCause::SlowDisk | DemotionCause::HungDisk => "the disk",
    };
    format!("check {suspect} of broker {}; it returns by itself once it has kept up for a while", demotion.broker)
}
