//! Gives each item of an admin call its own result.

use crate::client::ClientError;

type ItemResult = Result<(), ClientError>;

/// Returns the results of a call with `count` items, in order. If the whole call has failed, every
/// item gets that error.
pub fn each_result<K>(
    response: Result<Vec<(K, ItemResult)>, ClientError>,
    count: usize,
) -> Vec<ItemResult> {
    match response {
        Ok(items) => items.into_iter().map(|(_, result)| result).collect(),
        Err(error) => (0..count).map(|_| Err(error.duplicate())).collect(),
    }
}
