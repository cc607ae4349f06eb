//! Result of a command or a tick.

use smallvec::SmallVec;

use logbus_model::ErrorCode;

/// Identifies a request that waits for its [`Reply`]. The runtime assigns a unique token to each request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// The response to one waiting request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply<A> {
    /// Request to respond to.
    pub to: Token,
    /// The response.
    pub answer: A,
}

/// A list of replies, nearly always with one element.
pub type Replies<A> = SmallVec<Reply<A>, 1>;

/// Records to append, and replies to send once they are committed, or immediately if there are no records.
#[derive(Debug)]
#[must_use]
pub struct Outcome<R, A> {
    /// Records to append together, in this order.
    pub records: Vec<R>,
    /// Replies to waiting requests.
    pub replies: Replies<A>,
}

impl<R, A> Default for Outcome<R, A> {
    fn default() -> Outcome<R, A> {
        Outcome { records: Vec::new(), replies: SmallVec::new() }
    }
}

impl<R, A> Outcome<R, A> {
    /// Adds a reply.
    pub(crate) fn reply(&mut self, to: Token, response: A) {
        self.replies.push(Reply { to, answer: response });
    }

    /// Returns whether there are no records and no replies.
    pub(crate) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.replies.is_empty()
    }
}

/// Maps an append error to a coordinator error that clients can handle (Kafka's
/// `appendGroupMetadataErrorToResponseError`).
pub fn write_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError | ErrorCode::FencedLeaderEpoch => {
            ErrorCode::NotCoordinator
        }
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge | ErrorCode::InvalidFetchSize => {
            ErrorCode::UnknownServerError
        }
        other => other,
    }
}
