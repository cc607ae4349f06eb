//! `logbus top`: a live view of the cluster in the terminal.

pub use logbus_tui::*;

renamed!(use BrokerSample = logbus_watch::samples::BrokerSample);
renamed!(use ClusterSource = logbus_watch::ClusterSource);
renamed!(use GroupOffset = logbus_watch::samples::GroupOffset);
renamed!(use GroupSample = logbus_watch::samples::GroupSample);
renamed!(use PartitionSample = logbus_watch::samples::PartitionSample);
renamed!(use Snapshot = logbus_watch::samples::Snapshot);
renamed!(use TopicSample = logbus_watch::samples::TopicSample);
renamed!(mod acts = operations);

renamed!(
    async fn look(source: impl logbus_watch::poller::Source, options: Options)
        -> Result<(logbus_watch::ClusterSnapshot, Vec<logbus_watch::findings::MissingData>), TopError> = poll_once
);

pub mod operations {
    pub use logbus_tui::operations::*;

    renamed!(use Act = Operation);
    renamed!(type Foreseen = Preview);
    renamed!(use Told = OperationResult);
}
