//! Parsing of consumer subscriptions.

use std::collections::BTreeSet;

use bytes::Bytes;

use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_protocol::ConsumerProtocolSubscription;
use logbus_wire::schema::Message;

/// Protocol type whose member metadata is a consumer subscription.
pub(super) const CONSUMER: &str = "consumer";

/// Returns the topics in a member's metadata. Every subscription version starts like version 0, so only that is parsed.
/// Returns `None` for malformed metadata, because members can send arbitrary bytes.
pub(super) fn topics(metadata: &Bytes) -> Option<BTreeSet<String>> {
    let mut input = Reader::new(metadata.clone());
    let version = input.i16().ok()?;
    if version < 0 {
        return None;
    }
    let subscription = ConsumerProtocolSubscription::read(&mut input, 0).ok()?;
    Some(subscription.topics.into_iter().collect())
}
