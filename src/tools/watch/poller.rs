//! The source that the state of a cluster is polled from.

use std::future::Future;
use std::sync::Arc;
use std::time::SystemTime;

use super::details::{DetailsRequest, DetailsResponse};
use super::group_details::GroupDetails;
use super::inventory::Inventory;
use super::inventory::survey::SurveyPoller;
use super::parts::{Part, PartData};
use super::search::{Progress, SearchRequest};
use logbus_client::shortfall::Partial;
use logbus_connect::ConnectClient;
use logbus_findings::notices::Notices;
use logbus_ops::load::LoadSource;
use logbus_reassignment::PlanStatus;

/// A source of cluster state.
pub trait Source: Send + Sync + 'static {
    /// Fetches one part, or returns a one-line error. Called concurrently for different parts.
    fn poll(&self, part: Part) -> impl Future<Output = Result<Partial<PartData>, String>> + Send;

    /// Fetches the data of a detail view. A source that only polls need not implement this.
    fn inquire(&self, _question: DetailsRequest) -> impl Future<Output = Result<DetailsResponse, String>> + Send {
        async { Err("this source does not provide details".to_owned()) }
    }

    /// Searches records, and sends the progress until the search ends or the receiver is dropped.
    fn search(
        &self,
        _request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        async move { drop(updates.send(Progress::failed("this source cannot search records".to_owned())).await) }
    }

    /// Sends the latest of the new records that match a search, until the receiver is dropped.
    fn follow(
        &self,
        _request: SearchRequest,
        updates: tokio::sync::mpsc::Sender<Progress>,
    ) -> impl Future<Output = ()> + Send {
        async move { drop(updates.send(Progress::failed("this source cannot follow a topic".to_owned())).await) }
    }

    /// Returns the roles and limits of the groups, as of the last poll of [`Part::Groups`].
    fn lag_policy(&self) -> logbus_lag::Policy {
        logbus_lag::Policy::default()
    }

    /// Returns what explains the lag of the groups, as of the last polls of [`Part::Groups`] and [`Part::Waiting`].
    fn group_details(&self) -> GroupDetails {
        GroupDetails::default()
    }

    /// Polls configs and ACLs. Returns `None` if the source never has them.
    fn inventory(&self) -> impl Future<Output = Option<Inventory>> + Send {
        async { None }
    }

    /// Polls only the storage notices, which an inventory includes. Returns `None` if the brokers are unknown.
    fn notices(&self) -> impl Future<Output = Option<Arc<Notices>>> + Send {
        async { None }
    }

    /// Returns a poller of the costly facts, if the source has them.
    fn survey_poller(&self) -> Option<SurveyPoller> {
        None
    }

    /// Returns the reassignment plans as of the last poll of [`Part::Moves`].
    fn plans(&self) -> PlanStatus {
        PlanStatus::default()
    }

    /// Returns the source of the clients and of the brokers' load, if there is one.
    fn load_source(&self) -> Option<LoadSource> {
        None
    }

    /// Returns a client for each of the cluster's Connect clusters.
    fn connect_clients(&self) -> Vec<ConnectClient> {
        Vec::new()
    }
}

/// Returns the current time in milliseconds since the epoch.
pub fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as i64)
}
