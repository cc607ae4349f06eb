//! Broker and controller registration, broker heartbeats, fencing and controlled shutdown.

use super::broker_epoch::check_epoch;
use super::decision::{Context, Decision, Refusal, offsets_taken};
use super::directories::{has_no_directory_left, heartbeat_directories};
use super::handover::{Departure, elect_leaderless, handover};
use super::sessions::BrokerSessions;
use crate::metadata::{BrokerRegistration, DirectoryId, METADATA_VERSION_FEATURE, MetadataChanges, MetadataImage};
use logbus_model::{BrokerId, ErrorCode, Offset, SortRows as _, TimestampMs, Uuid};
use logbus_wire::messages::broker_heartbeat::BrokerHeartbeatRequest;
use logbus_wire::messages::broker_registration::BrokerRegistrationRequest;
use logbus_wire::records::metadata::{
    BrokerEndpoint, BrokerFeature, BrokerRegistrationChangeRecord, MetadataRecord, RegisterBrokerRecord,
    RegisterControllerRecord, UnregisterBrokerRecord, UnregisterControllerRecord,
};

/// `IBP_4_4_IV2`, the first `metadata.version` that supports unregistering a controller (KIP-1312).
const UNREGISTER_CONTROLLER_VERSION: i16 = 33;

/// Result of a broker heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// Whether the broker has replayed its own registration record.
    pub caught_up: bool,
    /// Whether the broker is fenced.
    pub fenced: bool,
    /// Whether the broker may shut down now.
    pub should_shut_down: bool,
}

/// Registers a broker and returns its broker epoch, which is the offset of the registration record. `next_offset` is
/// the offset of this operation's first record.
///
/// # Errors
/// DUPLICATE_BROKER_REGISTRATION if a live broker has the same ID, INCONSISTENT_CLUSTER_ID for a broker of another
/// cluster, INVALID_REGISTRATION for invalid log directories, and UNSUPPORTED_VERSION if the broker does not support a
/// finalized feature.
pub fn register_broker(
    ctx: &Context<'_>,
    sessions: &BrokerSessions,
    cluster_id: &str,
    request: &BrokerRegistrationRequest,
    next_offset: Offset,
    now: TimestampMs,
) -> Result<Decision<i64>, Refusal> {
    if request.cluster_id != cluster_id {
        let text = format!("Expected cluster ID {cluster_id}, but got cluster ID {}", request.cluster_id);
        return Err(Refusal::new(ErrorCode::InconsistentClusterId, text));
    }
    let id = BrokerId(request.broker_id);
    let existing = ctx.image.broker(id);
    let same_incarnation = existing.is_some_and(|broker| broker.incarnation == request.incarnation_id);
    if existing.is_some() && !same_incarnation && sessions.is_live(id, now) {
        let text = "Another broker is registered with that broker id.";
        return Err(Refusal::new(ErrorCode::DuplicateBrokerRegistration, text));
    }
    if request.is_migrating_zk_broker {
        let text = "Controller does not support registering ZK brokers.";
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, text));
    }
    check_directories(ctx.image, id, &request.log_dirs)?;
    let features = check_features(ctx.image, request)?;

    let mut records = Vec::new();
    if !same_incarnation {
        // An unregistered broker can still be in an ELR, and no stored epoch proves that its shutdown was clean.
        let clean = existing.is_some_and(|old| request.previous_broker_epoch == old.epoch);
        records = handover(ctx, id, Departure::Replaced { clean, sessions });
    }
    // A single record is written as is. Multiple records are wrapped in a transaction, whose begin marker takes one
    // offset.
    let record_offset = next_offset + records.len() as i64 + i64::from(!records.is_empty());
    let kept = existing.filter(|_| same_incarnation);
    let epoch = kept.map_or(record_offset.get(), |broker| broker.epoch);
    records.push(MetadataRecord::RegisterBrokerRecord(RegisterBrokerRecord {
        broker_id: request.broker_id,
        is_migrating_zk_broker: false,
        incarnation_id: request.incarnation_id,
        broker_epoch: epoch,
        end_points: request
            .listeners
            .iter()
            .map(|listener| BrokerEndpoint {
                name: listener.name.clone(),
                host: listener.host.clone(),
                port: listener.port,
                security_protocol: listener.security_protocol,
            })
            .collect(),
        features,
        rack: request.rack.clone(),
        fenced: kept.is_none_or(|broker| broker.fenced),
        in_controlled_shutdown: kept.is_some_and(|broker| broker.in_controlled_shutdown),
        // The controller's own image must not have what the record's version cannot store.
        log_dirs: if ctx.image.features().assigns_directories() { request.log_dirs.clone() } else { Vec::new() },
        cordoned_log_dirs: kept.and_then(|broker| broker.cordoned_log_dirs.clone()),
        demotion: None,
    }));
    Ok(Decision { records, answer: epoch })
}

fn check_directories(image: &MetadataImage, id: BrokerId, dirs: &[Uuid]) -> Result<(), Refusal> {
    let invalid = |text: String| Err(Refusal::new(ErrorCode::InvalidRegistration, text));
    if dirs.is_empty() {
        return invalid("No directories specified in request".to_owned());
    }
    if dirs.iter().any(|dir| DirectoryId::is_reserved(*dir)) {
        return invalid("Reserved directory ID in request".to_owned());
    }
    let mut sorted = dirs.to_vec();
    sorted.sort_rows();
    if sorted.windows(2).any(|pair| pair[0] == pair[1]) {
        return invalid("Duplicate directory ID in request".to_owned());
    }
    for broker in image.brokers().filter(|broker| broker.id != id) {
        if let Some(dir) = broker.log_dirs.iter().find(|dir| dirs.contains(dir)) {
            return invalid(format!("Broker {} is already registered with directory {dir}", broker.id));
        }
    }
    Ok(())
}

fn check_features(image: &MetadataImage, request: &BrokerRegistrationRequest) -> Result<Vec<BrokerFeature>, Refusal> {
    let refuse = |name: &str, level: i16, min: i16, max: i16| {
        let text = format!(
            "Unable to register because the broker does not support finalized version {level} of {name}. The broker wants a version between {min} and {max}, inclusive."
        );
        Err(Refusal::new(ErrorCode::UnsupportedVersion, text))
    };
    for (name, level) in image.features().iter() {
        match request.features.iter().find(|feature| feature.name == name) {
            Some(f) if (f.min_supported_version..=f.max_supported_version).contains(&level) => {}
            Some(f) => return refuse(name, level, f.min_supported_version, f.max_supported_version),
            // A broker that omits metadata.version predates its levels.
            None if name == METADATA_VERSION_FEATURE => return refuse(name, level, 1, 1),
            None => return refuse(name, level, 0, 0),
        }
    }
    let features = request.features.iter().map(|feature| BrokerFeature {
        name: feature.name.clone(),
        min_supported_version: feature.min_supported_version,
        max_supported_version: feature.max_supported_version,
    });
    Ok(features.collect())
}

/// Registers a controller (KIP-919).
pub fn register_controller(record: RegisterControllerRecord) -> Decision<()> {
    Decision { records: vec![MetadataRecord::RegisterControllerRecord(record)], answer: () }
}

/// Handles a broker heartbeat. `log_end` is the log end offset, including uncommitted records.
///
/// # Errors
/// STALE_BROKER_EPOCH if the broker is not registered or has an old epoch.
pub fn broker_heartbeat(
    ctx: &Context<'_>,
    sessions: &mut BrokerSessions,
    request: &BrokerHeartbeatRequest,
    log_end: Offset,
    now: TimestampMs,
) -> Result<Decision<HeartbeatReply>, Refusal> {
    let broker = check_epoch(ctx.image, BrokerId(request.broker_id), request.broker_epoch)?;
    let cordoned = request.cordoned_log_dirs.as_deref();
    let mut records = heartbeat_directories(ctx, broker, &request.offline_log_dirs, cordoned);
    if records.is_empty() {
        return next_state(ctx, sessions, request, log_end, 0, now);
    }
    // Apply the directory failures first, because unfencing and shutdown depend on the resulting state.
    let mut image = ctx.image.clone();
    for record in &records {
        let applied = image.apply(record, &mut MetadataChanges::default());
        applied.map_err(|error| Refusal::new(ErrorCode::UnknownServerError, error.to_string()))?;
    }
    let ctx = Context { image: &image, ..*ctx };
    let decision = next_state(&ctx, sessions, request, log_end, records.len(), now)?;
    records.extend(decision.records);
    Ok(Decision { records, answer: decision.answer })
}

/// Computes the broker's next state. `preceding` is the number of records that this operation has already produced.
fn next_state(
    ctx: &Context<'_>,
    sessions: &mut BrokerSessions,
    request: &BrokerHeartbeatRequest,
    log_end: Offset,
    preceding: usize,
    now: TimestampMs,
) -> Result<Decision<HeartbeatReply>, Refusal> {
    let id = BrokerId(request.broker_id);
    let broker = check_epoch(ctx.image, id, request.broker_epoch)?;
    let metadata_offset = Offset(request.current_metadata_offset);
    // The broker's epoch is the offset of its registration.
    let caught_up = metadata_offset.get() >= broker.epoch;
    let leads = || ctx.image.partitions_on(id).any(|(_, mut partitions)| partitions.any(|(_, p)| p.leader == id));
    let in_shutdown = broker.in_controlled_shutdown;
    let mut response = HeartbeatReply { caught_up, fenced: broker.fenced, should_shut_down: false };
    let mut records = Vec::new();
    let fence = |response: &mut HeartbeatReply, records: &mut Vec<MetadataRecord>, stop: bool| {
        *records = handover(ctx, id, Departure::Fenced);
        records.push(registration_change(broker, Some(true), false));
        (response.fenced, response.should_shut_down) = (true, stop);
    };
    let want_fence = request.want_fence || has_no_directory_left(broker, &request.offline_log_dirs);
    match (broker.fenced, want_fence, request.want_shut_down) {
        (true, _, true) => response.should_shut_down = true,
        // Only a new registration ends a controlled shutdown. A late heartbeat from before it must not make a stopped
        // broker the leader.
        (true, false, false) if caught_up && !in_shutdown => {
            records.push(registration_change(broker, Some(false), false));
            records.extend(elect_leaderless(ctx, sessions, id));
            response.fenced = false;
        }
        (true, ..) => {}
        (false, true, stop) => fence(&mut response, &mut records, stop),
        (false, false, true) if !in_shutdown && leads() => {
            records.push(registration_change(broker, None, true));
            records.extend(handover(ctx, id, Departure::ControlledShutdown));
            sessions.begin_shutdown(id, log_end + (offsets_taken(preceding + records.len()) - 1));
        }
        (false, false, true) => {
            // A partition whose only replica is on this broker keeps its leader until the end. No other broker can take
            // over, so there is nothing to wait for.
            if sessions.may_shut_down(id) && (!in_shutdown || !leads()) {
                fence(&mut response, &mut records, true);
            }
        }
        (false, false, false) if !sessions.is_live(id, now) && !in_shutdown => {
            records = elect_leaderless(ctx, sessions, id);
        }
        (false, false, false) => {}
    }
    if response.should_shut_down {
        // The next incarnation may register at once.
        sessions.remove(id);
    } else {
        sessions.touch(id, response.fenced, metadata_offset, now);
    }
    Ok(Decision { records, answer: response })
}

/// Fences a broker whose session has expired.
pub fn fence_broker(ctx: &Context<'_>, id: BrokerId) -> Decision<()> {
    fence_silent_broker(ctx, id, &[])
}

/// Like [`fence_broker`], but makes none of the other `silent` brokers a leader ([`BrokerSessions::silent`]).
pub fn fence_silent_broker(ctx: &Context<'_>, id: BrokerId, silent: &[BrokerId]) -> Decision<()> {
    let Some(broker) = ctx.image.broker(id).filter(|broker| !broker.fenced) else {
        return Decision::only(());
    };
    let mut records = handover(ctx, id, Departure::Silent(silent));
    records.push(registration_change(broker, Some(true), false));
    Decision { records, answer: () }
}

/// Unregisters a broker.
///
/// # Errors
/// BROKER_ID_NOT_REGISTERED if the broker is not registered.
pub fn unregister_broker(ctx: &Context<'_>, id: BrokerId) -> Result<Decision<()>, Refusal> {
    let broker = ctx.image.broker(id).ok_or_else(|| {
        Refusal::new(ErrorCode::BrokerIdNotRegistered, format!("Broker ID {id} is not currently registered"))
    })?;
    let mut records = handover(ctx, id, Departure::Fenced);
    records.push(MetadataRecord::UnregisterBrokerRecord(UnregisterBrokerRecord {
        broker_id: id.get(),
        broker_epoch: broker.epoch,
    }));
    Ok(Decision { records, answer: () })
}

/// Unregisters a controller (KIP-1312). `node` is the active controller.
///
/// # Errors
/// INVALID_REQUEST if `id` is the active controller, UNSUPPORTED_VERSION below 4.4-IV2, and
/// CONTROLLER_ID_NOT_REGISTERED if `id` is not registered.
pub fn unregister_controller(ctx: &Context<'_>, node: BrokerId, id: BrokerId) -> Result<Decision<()>, Refusal> {
    if id == node {
        let text = "Controller cannot unregister itself while it is active.";
        return Err(Refusal::new(ErrorCode::InvalidRequest, text));
    }
    if ctx.image.features().metadata_version() < UNREGISTER_CONTROLLER_VERSION {
        let text = "The current MetadataVersion is too old to support controller unregistration.";
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, text));
    }
    if ctx.image.controller(id).is_none() {
        let text = format!("Controller ID {id} is not currently registered.");
        return Err(Refusal::new(ErrorCode::ControllerIdNotRegistered, text));
    }
    let record = UnregisterControllerRecord { controller_id: id.get() };
    Ok(Decision { records: vec![record.into()], answer: () })
}

fn registration_change(broker: &BrokerRegistration, fenced: Option<bool>, shutting_down: bool) -> MetadataRecord {
    MetadataRecord::BrokerRegistrationChangeRecord(BrokerRegistrationChangeRecord {
        broker_id: broker.id.get(),
        broker_epoch: broker.epoch,
        fenced: match fenced {
            Some(true) => 1,
            Some(false) => -1,
            None => 0,
        },
        in_controlled_shutdown: i8::from(shutting_down),
        ..BrokerRegistrationChangeRecord::default()
    })
}

#[cfg(test)]
mod tests;
