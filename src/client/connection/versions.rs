//! Which version of a request both sides speak.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use logbus_wire::api::ApiKey;
use logbus_wire::messages::api_versions::ApiVersionsResponse;
use logbus_wire::schema::Request;

/// The versions a broker said it speaks.
#[derive(Clone, Debug, Default)]
pub struct BrokerVersions {
    /// By API key, known to this build or not.
    pub ranges: BTreeMap<i16, RangeInclusive<i16>>,
    /// The whole answer, with the features.
    pub response: ApiVersionsResponse,
}

impl BrokerVersions {
    pub(super) fn of(response: ApiVersionsResponse) -> BrokerVersions {
        let ranges = response.api_keys.iter().map(|a| (a.api_key, a.min_version..=a.max_version)).collect();
        BrokerVersions { ranges, response }
    }

    /// The newest version of `R` that both sides speak, not above `cap`.
    pub fn pick<R: Request>(&self, cap: i16) -> Option<i16> {
        let theirs = self.ranges.get(&R::KEY.code())?;
        let version = (*theirs.end()).min(*R::VERSIONS.end()).min(cap);
        (version >= *theirs.start() && version >= *R::VERSIONS.start()).then_some(version)
    }
}

/// The newest version in which a request still names topics by name: this client does not track topic ids, which a
/// topic that is deleted and created again would change under it.
pub(super) fn newest_by_name(key: ApiKey) -> i16 {
    match key {
        ApiKey::Produce | ApiKey::Fetch => 12,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 9,
        _ => i16::MAX,
    }
}
