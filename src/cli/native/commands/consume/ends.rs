//! The offsets at which `consume --until` and a search stop, and what they leave out on the way.

use std::collections::BTreeMap;
use std::ops::Range;

use super::Until;
use crate::error::{CliError, Exit};
use crate::note;
use crate::reporter::Reporter;
use logbus_client::{At, ClientError, Cluster, Isolation};
use logbus_model::{ErrorCode, Warning};
use logbus_transfer::bounded::{Extents, Leaders, Omission, Outage, TRANSACTION_WAIT, hides_committed_records};

/// The ends of a read.
#[derive(Default)]
pub(crate) struct Ends {
    /// The offset to stop before in each partition. Empty without `--until`.
    pub offsets: BTreeMap<At, i64>,
    /// The offsets that an open transaction keeps out of the read.
    held_back: BTreeMap<At, Range<i64>>,
    /// Whether there are committed records among those.
    hides_committed_records: bool,
}

impl Ends {
    /// Looks up the offset at which each partition ends. A time does not move it, because timestamps may be out of order.
    pub async fn find(cluster: &Cluster, all: &[At], until: Until, isolation: Isolation) -> Result<Ends, CliError> {
        if let Until::Offset(offset) = until {
            return Ok(Ends { offsets: all.iter().map(|at| (at.clone(), offset)).collect(), ..Ends::default() });
        }

        let extents = Extents::take(Leaders::All(cluster), all, isolation, TRANSACTION_WAIT).await?;
        let extents = match extents.require_all() {
            Ok(extents) => extents,
            Err(error) => return Err(read_error(cluster.check_way_to_leaders(all).await.err().unwrap_or(error))),
        };

        let mut ends = Ends {
            offsets: extents.known().map(|(at, extent)| (at.clone(), extent.end)).collect(),
            held_back: extents.held_back().map(|(at, held)| (at.clone(), held)).collect(),
            hides_committed_records: false,
        };
        for (at, held) in &ends.held_back {
            if hides_committed_records(cluster, at, held).await {
                ends.hides_committed_records = true;
                break;
            }
        }
        Ok(ends)
    }

    /// Reports the offsets that open transactions hold back. Their own records are not committed, so none is missing.
    pub fn report(&self, reporter: &mut Reporter) {
        for omission in Omission::held_back(self.held_back.iter().map(|(at, held)| (at, held.clone()))) {
            if self.hides_committed_records { reporter.add(omission.shortfall()) } else { warn(&omission) }
        }
    }
}

/// Converts the error of a fetch or an offset lookup. An offline partition is unreachable, and not a refusal.
pub(crate) fn read_error(error: ClientError) -> CliError {
    match error {
        ClientError::Refused {
            subject,
            code: code @ (ErrorCode::LeaderNotAvailable | ErrorCode::BrokerNotAvailable),
            ..
        } => CliError::failed(format!("{subject}: {}", Outage::reason(code)))
            .with_exit(Exit::Unreachable)
            .with_hint("`logbus health` shows the cause; --partitions reads the others"),
        other => other.into(),
    }
}

/// Prints an omission as a warning with a hint.
fn warn(omission: &Omission) {
    note::warning(&Warning::observation(omission.fact()));
    note!("hint: {}", omission.hint());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offline_partition_is_unreachable() {
        let error = read_error(ClientError::refused("cannot read u-1", ErrorCode::LeaderNotAvailable, None));
        assert_eq!(
            (error.to_string().as_str(), error.exit()),
            ("cannot read u-1: it has no leader", Exit::Unreachable)
        );
    }
}
