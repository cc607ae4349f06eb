//! API version negotiation.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use logbus_model::CollectRows;
use logbus_wire::api::ApiKey;
use logbus_wire::messages::api_versions::ApiVersionsResponse;
use logbus_wire::schema::Request;

/// The API versions that a broker supports.
#[derive(Clone, Debug, Default)]
pub struct BrokerVersions {
    /// Version ranges by API key, including keys that this build does not know.
    pub ranges: BTreeMap<i16, RangeInclusive<i16>>,
    /// The full response, including the features.
    pub response: ApiVersionsResponse,
}

impl BrokerVersions {
    pub(super) fn from_response(response: ApiVersionsResponse) -> BrokerVersions {
        let ranges = response.api_keys.iter().map(|a| (a.api_key, a.min_version..=a.max_version)).to_map();
        BrokerVersions { ranges, response }
    }

    /// Returns the latest version of `R` that both sides support, up to `cap`.
    pub fn pick<R: Request>(&self, cap: i16) -> Option<i16> {
        self.latest_in(R::KEY, &R::VERSIONS, cap)
    }

    pub(super) fn latest_in(&self, api: ApiKey, client_range: &RangeInclusive<i16>, cap: i16) -> Option<i16> {
        let broker_range = self.ranges.get(&api.code())?;
        let version = (*broker_range.end()).min(*client_range.end()).min(cap);
        (version >= *broker_range.start() && version >= *client_range.start()).then_some(version)
    }
}

/// Returns the latest version that still identifies topics by name. This client does not track topic ids, which change
/// when a topic is deleted and recreated.
pub(super) fn max_version_with_topic_names(key: ApiKey) -> i16 {
    match key {
        ApiKey::Produce | ApiKey::Fetch => 12,
        ApiKey::OffsetCommit | ApiKey::OffsetFetch => 9,
        _ => i16::MAX,
    }
}
