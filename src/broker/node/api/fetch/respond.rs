//! Builds the Fetch response, limited by the client's quota and omitting what its session has already received.

use super::{Counting, Fetch, PartitionRead, Target};
use crate::api::call::Reply;
use crate::api::fetch_encoder::FetchEncoder;
use crate::api::response::{Chunk, Response};
use crate::runtime::partitions::fetch_sessions;
use crate::runtime::security::quotas::Share;
use logbus_model::{ErrorCode, TimestampMs};
use logbus_state::fetch_session::{FetchMode, PartitionFetchStatus};
use logbus_wire::messages::fetch::NodeEndpoint;

impl Fetch {
    /// Builds the response. A client that has exceeded its quota gets no records.
    pub(super) fn respond(&self, reads: Vec<PartitionRead>) -> Reply {
        if self.follower.is_some() {
            return Reply::Exempt(self.encode(reads));
        }

        match self.broker.quotas.fetched(&self.call.origin, || reads.iter().map(PartitionRead::bytes).sum()) {
            Share::Whole(0) => Reply::Send(self.encode(reads)),
            Share::Whole(throttle_ms) => Reply::Held(Some(self.encode(reads)), throttle_ms),
            Share::Nothing(throttle_ms) => Reply::Held(Some(self.empty_response()), throttle_ms),
        }
    }

    /// Builds a response without partitions; the data is sent with the next fetch. A session that this request would
    /// have opened is closed, because clients assume that after an empty full response.
    fn empty_response(&self) -> Response {
        let session_id = match self.mode {
            FetchMode::Full(id) => {
                fetch_sessions::close(&self.broker.fetch_sessions, id);
                0
            }
            mode => mode.session_id(),
        };

        let mut encoder = FetchEncoder::new(self.call.version, self.call.correlation_id, session_id);
        encoder.topic_count(0);
        encoder.finish(Vec::new())
    }

    /// Records the reads in the session and the replication throttle, and returns those that the response includes. An
    /// incremental session omits the partitions that are unchanged.
    fn select_for_response(&self, reads: Vec<PartitionRead>) -> Vec<(&Target, PartitionRead)> {
        let mut selected = Vec::with_capacity(reads.len());

        let mut locked = self.session.as_ref().map(|session| session.lock_session());
        let mut session = locked.as_mut().and_then(|open| Some(&mut open.as_mut()?.session));
        if let Some(session) = &mut session {
            let targets = self.targets.iter().zip(&reads);
            session.settle(targets.map(|(target, read)| (target.slot, read.outcome(target))));
        }

        for (target, read) in self.targets.iter().zip(reads) {
            if target.throttled
                && let Some(slice) = &read.records
            {
                let throttle = &self.broker.replication.throttles().leader;
                throttle.lock().record(slice.len as u64, TimestampMs::steady());
            }

            let must_send = read.has_records() || read.has_urgent_fields();
            let status = PartitionFetchStatus {
                error: ErrorCode::from_code(read.data.error_code),
                high_watermark: read.data.high_watermark,
                log_start: read.data.log_start_offset,
            };
            let planned = (target.slot, &target.key);
            if session.as_mut().is_none_or(|session| session.must_respond(self.mode, planned, must_send, status)) {
                selected.push((target, read));
            }
        }
        selected
    }

    /// Encodes the response, and counts its records as traffic.
    fn encode(&self, reads: Vec<PartitionRead>) -> Response {
        let selected = self.select_for_response(reads);
        let mut encoder = FetchEncoder::new(self.call.version, self.call.correlation_id, self.mode.session_id());
        let nodes = self.endpoints(&selected);
        // A follower begins each connection with a full fetch.
        if self.follower.is_some() && !matches!(self.mode, FetchMode::Incremental(_)) {
            encoder.accept_synced_offsets();
        }

        let is_same_topic = |(a, _): &(&Target, PartitionRead), (b, _): &(&Target, PartitionRead)| {
            a.key.topic_id == b.key.topic_id && a.key.topic == b.key.topic
        };
        encoder.topic_count(selected.chunk_by(is_same_topic).count());
        let mut has_failed = false;
        for topic in selected.chunk_by(is_same_topic) {
            let (first, _) = &topic[0];
            encoder.begin_topic(&first.key.topic, first.key.topic_id, topic.len());
            let mut bytes = 0;
            let mut hosted = None;
            for (target, read) in topic {
                let partition = target.partition.as_ref().ok();
                if let (Some(partition), Some(slice)) = (partition, &read.records)
                    && let Some(records) = partition.bytes_in_memory(slice)
                {
                    encoder.partition_with(&read.data, Some(Chunk::Bytes(records)));
                } else {
                    encoder.partition(&read.data, read.records.as_ref());
                }

                if self.counting == Counting::OnResponse
                    && read.has_records()
                    && let Some(partition) = partition
                {
                    partition.count_read(read.bytes());
                }
                bytes += read.bytes();
                has_failed |= read.data.error_code != 0;
                hosted = hosted.or(partition);
            }
            encoder.end_topic();

            // The name comes from a partition, because the request may have only the topic's id.
            if self.follower.is_none()
                && let Some(partition) = hosted
            {
                self.meter.count_topic(&partition.name().topic, 0, bytes);
            }
        }

        if self.follower.is_some() {
            self.broker.metrics.replicated(encoder.record_bytes());
        } else if self.counting != Counting::Never {
            self.broker.metrics.fetched(encoder.record_bytes());
        }

        let mut response = encoder.finish(nodes);
        if has_failed {
            response.mark_failed();
        }
        response
    }

    /// Returns the addresses of the leaders that the response names (KIP-951).
    fn endpoints(&self, selected: &[(&Target, PartitionRead)]) -> Vec<NodeEndpoint> {
        let mut nodes: Vec<NodeEndpoint> = Vec::new();
        for (_, read) in selected {
            let node_id = read.data.current_leader.leader_id;
            if node_id >= 0
                && nodes.iter().all(|node| node.node_id != node_id)
                && let Some((host, port, rack)) = self.broker.endpoint_of(node_id, &self.call.origin.listener)
            {
                nodes.push(NodeEndpoint { node_id, host, port, rack });
            }
        }
        nodes
    }
}
