//! DescribeTransactions, API key 65.

use crate::schema::{api, message};

message! {
    DescribeTransactionsRequest versions 0-0 flexible 0;
    DescribeTransactionsRequest {
        transactional_ids: Vec<String>,
    }
}

message! {
    DescribeTransactionsResponse versions 0-0 flexible 0;
    DescribeTransactionsResponse {
        throttle_time_ms: i32,
        transaction_states: Vec<TransactionState>,
    }
    TransactionState {
        error_code: i16,
        transactional_id: String,
        transaction_state: String,
        transaction_timeout_ms: i32,
        transaction_start_time_ms: i64,
        producer_id: i64,
        producer_epoch: i16,
        topics: Vec<TopicData>,
    }
    TopicData {
        topic: String,
        partitions: Vec<i32>,
    }
}

api! { DescribeTransactions; DescribeTransactionsRequest -> DescribeTransactionsResponse }
