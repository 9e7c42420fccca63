//! Key 66, ListTransactions: versions 0-2, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The ListTransactions request, versions 0-2.
    ListTransactionsRequest {
        state_filters: Vec<String> => 0..,
        producer_id_filters: Vec<i64> => 0..,
        duration_filter: i64 => 1..; default -1,
        transactional_id_pattern: Option<String> => 2..; null 2..,
    }
    /// The ListTransactions response, versions 0-2.
    ListTransactionsResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        unknown_state_filters: Vec<String> => 0..,
        transaction_states: Vec<ResponseTransactionState> => 0..,
    }
    /// Part of the ListTransactions response.
    ResponseTransactionState {
        transactional_id: String => 0..,
        producer_id: i64 => 0..,
        transaction_state: String => 0..,
    }
}

pub(super) fn beyond(request: &ListTransactionsRequest, version: i16) -> Option<&'static str> {
    let by_time =
        (version < 1 && request.duration_filter >= 0).then_some("listing transactions by duration");
    by_time.or((version < 2 && request.transactional_id_pattern.is_some())
        .then_some("listing transactions by a pattern"))
}
