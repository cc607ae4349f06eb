//! The demo without a terminal: the incident of the README, with the real output of each command.

use std::time::{Duration, Instant};

use super::sandbox::{Echo, Sandbox, Stop};
use crate::error::CliError;
use logbus_client::{ClientConfig, Cluster, Topics};

const KILLED_BROKER: i32 = 3;
const FENCING_TIMEOUT: Duration = Duration::from_secs(120);

const BEFORE_THE_CRASH: [&str; 4] = [
    "logbus topics create clicks --partitions 3 --replication-factor 3",
    "seq 100000 | sed 's/.*/user-&:a click/' | logbus produce clicks --key-separator :",
    "logbus consume clicks --group billing --from-beginning -n 60000 >/dev/null",
    "logbus cluster kill 3",
];

const AFTER_THE_CRASH: [&str; 5] = [
    "logbus top --once",
    "logbus isr clicks",
    "logbus groups reset-offsets billing --topic clicks --to-datetime -1h --execute",
    "logbus dump-log logbus-cluster/node-3/data/clicks-0",
    "logbus cluster stop",
];

pub(super) fn play(sandbox: &mut Sandbox) -> Result<(), Stop> {
    sandbox.start_cluster(None, &[], Echo::Shown)?;
    super::sandbox::print(&format!("$ export LOGBUS_BOOTSTRAP_SERVER={}\n", sandbox.bootstrap().join(",")))?;
    for line in BEFORE_THE_CRASH {
        sandbox.run(line, Echo::Shown)?;
    }

    wait_for_fencing(sandbox)?;

    for line in AFTER_THE_CRASH {
        sandbox.run(line, Echo::Shown)?;
    }
    Ok(())
}

/// Waits until neither of the other brokers lists the killed one.
fn wait_for_fencing(sandbox: &Sandbox) -> Result<(), Stop> {
    let deadline = Instant::now() + FENCING_TIMEOUT;
    for address in &sandbox.bootstrap()[..2] {
        while lists_killed_broker(sandbox, address) {
            if Instant::now() >= deadline {
                let seconds = FENCING_TIMEOUT.as_secs();
                return Err(
                    CliError::failed(format!("broker {KILLED_BROKER} was not fenced within {seconds} s")).into()
                );
            }
            sandbox.pause()?;
        }
    }
    Ok(())
}

fn lists_killed_broker(sandbox: &Sandbox, address: &str) -> bool {
    // A new client sends its first request to its bootstrap server.
    let cluster = Cluster::new(ClientConfig::new(vec![address.to_owned()]));
    match sandbox.runtime().block_on(cluster.metadata(Topics::None)) {
        Ok(metadata) => metadata.brokers.contains_key(&KILLED_BROKER),
        Err(_) => true,
    }
}
