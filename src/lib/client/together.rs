//! Questions about many things, under way together. One after the other they would cost a round trip each: minutes for a thousand groups of
//! a cluster that is far away.

use futures_util::stream::{self, StreamExt, TryStreamExt};

/// So many are under way at a time. A broker answers those of a connection in order, so more would only wait there.
const UNDER_WAY_MAX: usize = 64;

/// The outcomes of all `questions`, in their order.
pub async fn together<T>(questions: impl IntoIterator<Item = impl Future<Output = T>>) -> Vec<T> {
    stream::iter(questions).buffered(UNDER_WAY_MAX).collect().await
}

/// The same, or the error of the first that fails: those behind it are given up.
pub async fn try_together<T, E>(questions: impl IntoIterator<Item = impl Future<Output = Result<T, E>>>) -> Result<Vec<T>, E> {
    stream::iter(questions).buffered(UNDER_WAY_MAX).try_collect().await
}
