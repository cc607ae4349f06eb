//! Attributes a connection's requests and responses to its client, for the client table.

use std::sync::Arc;

use super::Session;
use crate::api::call::Reply;
use crate::runtime::monitoring::clients::{ClientKey, Meter, Software};
use crate::runtime::monitoring::metrics::FetchSource;
use crate::runtime::security::origin::ListenerRole;

/// The length prefix of a frame.
const PREFIX_BYTES: usize = 4;

/// The meter of a connection, and what is known about its client.
#[derive(Debug)]
pub(super) struct Metering {
    pub(super) meter: Arc<Meter>,
    software: Software,
    /// Whether the meter belongs to a client. Until the connection has authenticated, it does not.
    is_identified: bool,
}

impl Metering {
    pub(super) fn new() -> Metering {
        Metering { meter: Arc::new(Meter::of_new_connection()), software: Software::default(), is_identified: false }
    }

    /// Gives the following requests a new meter, because the client's identity has changed.
    pub(super) fn restart(&mut self) {
        if std::mem::take(&mut self.is_identified) {
            self.meter = Arc::default();
        }
    }

    pub(super) fn set_software(&mut self, software: Software) {
        if software != self.software {
            self.software = software;
            self.restart();
        }
    }
}

impl Session {
    /// Counts a request whose header has been read.
    #[inline]
    pub(super) fn count_request(&mut self, frame_bytes: usize) {
        self.count_frame(frame_bytes);
        if !self.metering.is_identified && self.max_frame_bytes().is_none() {
            self.identify();
        }
    }

    /// Counts a frame that does not reveal the client ID: a step of authentication, or a malformed one.
    #[inline]
    pub(super) fn count_frame(&self, frame_bytes: usize) {
        self.metering.meter.count_request(PREFIX_BYTES + frame_bytes);
    }

    /// Counts the outcome of a request.
    #[inline]
    pub(crate) fn count_reply(&self, reply: &Reply) {
        let (response, has_failed) = match reply {
            Reply::Send(response) | Reply::Exempt(response) | Reply::Held(Some(response), _) => {
                (Some(response), response.errors.is_some())
            }
            Reply::Nothing | Reply::Held(None, _) => (None, false),
            Reply::Close(_) => (None, true),
            Reply::Last(response) => (response.as_ref(), true),
        };
        if let Some(response) = response {
            self.metering.meter.count_response(response.len());
        }
        if has_failed {
            self.metering.meter.count_error();
        }
    }

    /// Returns the source of the Fetch request that was just dispatched. Monitoring is neither a consumer nor a follower.
    #[inline]
    pub(crate) fn fetch_source(&self) -> Option<FetchSource> {
        if self.origin.face == ListenerRole::Controller || self.metering.meter.is_replication() {
            Some(FetchSource::Follower)
        } else if self.origin.is_monitoring() {
            None
        } else {
            Some(FetchSource::Consumer)
        }
    }

    /// Enters the connection in the client table. Controller listeners carry no client traffic, and are left out.
    #[cold]
    fn identify(&mut self) {
        self.metering.is_identified = true;
        if self.origin.face == ListenerRole::Broker {
            let key = ClientKey::new(&self.origin, &self.metering.software);
            self.service.broker.metrics.clients.register(&self.metering.meter, key);
        }
    }
}

impl Drop for Session {
    /// Lists a connection that never authenticated as anonymous, because repeated failures are load too.
    fn drop(&mut self) {
        if !self.metering.is_identified && self.metering.meter.has_requests() {
            self.identify();
        }
    }
}
