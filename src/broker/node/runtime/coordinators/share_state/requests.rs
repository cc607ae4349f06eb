//! The five requests of the share coordinator, which differ only in what they carry for each partition.

use logbus_model::{ErrorCode, PartitionId, Uuid};
use logbus_state::coordinator::Now;
use logbus_state::groups::GroupError;
use logbus_state::share_state::{Shard, SharePartitionKey};
use logbus_wire::messages::{
    delete_share_group_state, initialize_share_group_state, read_share_group_state, read_share_group_state_summary,
    write_share_group_state,
};
use logbus_wire::schema::Request;

/// A request to the share coordinator.
pub(crate) trait StateRequest: Request + Send + Sync {
    /// The part of the request for one partition.
    type Data: Clone + Send + Sync;
    /// The part of the response for one partition.
    type Output: Send;

    /// Builds a request for one share partition.
    fn for_partition(key: &SharePartitionKey, data: Self::Data) -> Self;

    fn group_id(&self) -> &str;

    fn topics(&self) -> Vec<(Uuid, &[Self::Data])>;

    fn partition(data: &Self::Data) -> PartitionId;

    /// Applies the request for one share partition to its shard.
    fn execute(
        shard: &mut Shard,
        key: &SharePartitionKey,
        data: &Self::Data,
        now: Now,
    ) -> Result<Self::Output, GroupError>;

    /// Builds the result of a partition that failed.
    fn failure(partition: PartitionId, error: GroupError) -> Self::Output;

    fn response(topics: Vec<(Uuid, Vec<Self::Output>)>) -> Self::Response;

    /// Returns the result in the response to [`StateRequest::for_partition`].
    fn only_result(response: Self::Response) -> Result<Self::Output, ErrorCode>;
}

macro_rules! state_requests {
    ($($module:ident: $request:ident($topic:ident) -> $response:ident($result:ident) = $execute:expr;)*) => {$(
        impl StateRequest for $module::$request {
            type Data = $module::PartitionData;
            type Output = $module::PartitionResult;

            fn for_partition(key: &SharePartitionKey, data: Self::Data) -> Self {
                let topic = $module::$topic { topic_id: key.topic_id, partitions: vec![data] };
                Self { group_id: (*key.group).to_owned(), topics: vec![topic] }
            }

            fn group_id(&self) -> &str {
                &self.group_id
            }

            fn topics(&self) -> Vec<(Uuid, &[Self::Data])> {
                self.topics.iter().map(|topic| (topic.topic_id, &topic.partitions[..])).collect()
            }

            fn partition(data: &Self::Data) -> PartitionId {
                data.partition
            }

            fn execute(
                shard: &mut Shard,
                key: &SharePartitionKey,
                data: &Self::Data,
                now: Now,
            ) -> Result<Self::Output, GroupError> {
                let execute: fn(&mut Shard, &SharePartitionKey, &Self::Data, Now) -> _ = $execute;
                execute(shard, key, data, now)
            }

            fn failure(partition: PartitionId, error: GroupError) -> Self::Output {
                let mut result = $module::PartitionResult::default();
                (result.partition, result.error_code) = (partition, error.code.code());
                result.error_message = Some(error.message.unwrap_or_else(|| error.code.message().to_owned()));
                result
            }

            fn response(topics: Vec<(Uuid, Vec<Self::Output>)>) -> Self::Response {
                let results = topics.into_iter().map(|(topic_id, partitions)| $module::$result { topic_id, partitions });
                $module::$response { results: results.collect() }
            }

            fn only_result(response: Self::Response) -> Result<Self::Output, ErrorCode> {
                let result = response.results.into_iter().flat_map(|topic| topic.partitions).next();
                let result = result.ok_or(ErrorCode::UnknownServerError)?;
                ErrorCode::from_code(result.error_code).check().map(|()| result)
            }
        }
    )*};
}

state_requests! {
    initialize_share_group_state: InitializeShareGroupStateRequest(InitializeStateData)
        -> InitializeShareGroupStateResponse(InitializeStateResult) = Shard::initialize;
    read_share_group_state: ReadShareGroupStateRequest(ReadStateData)
        -> ReadShareGroupStateResponse(ReadStateResult) = Shard::read;
    write_share_group_state: WriteShareGroupStateRequest(WriteStateData)
        -> WriteShareGroupStateResponse(WriteStateResult) = Shard::write;
    delete_share_group_state: DeleteShareGroupStateRequest(DeleteStateData)
        -> DeleteShareGroupStateResponse(DeleteStateResult) = |shard, key, _, _| shard.delete(key);
    read_share_group_state_summary: ReadShareGroupStateSummaryRequest(ReadStateSummaryData)
        -> ReadShareGroupStateSummaryResponse(ReadStateSummaryResult) = |shard, key, _, _| shard.summarize(key);
}
