//! Measures a record, for callers that check it against size limits before they send it.

use super::NewRecord;
use super::accumulator::{batch_options, record_len};
use crate::client::ProducerConfig;
use crate::protocol::records::{BatchBuilder, BatchOptions, Compression};

impl NewRecord<'_> {
    /// Returns the size that the producer compares with `max.request.size`.
    pub(crate) fn buffered_len(&self) -> usize {
        record_len(self)
    }

    /// Returns the size of the batch in which the producer sends this record alone. `otherwise` is
    /// the codec if the config sets none.
    pub(crate) fn sent_len(&self, config: &ProducerConfig, otherwise: Compression) -> usize {
        self.batch_len(batch_options(config, otherwise))
    }

    /// Returns the size of that batch after a broker has converted it to another codec.
    pub(crate) fn stored_len(&self, compression: Compression) -> usize {
        self.batch_len(BatchOptions { compression, ..BatchOptions::default() })
    }

    fn batch_len(&self, options: BatchOptions) -> usize {
        let mut builder = BatchBuilder::new(options);
        match builder.append(0, self.key, self.value, self.headers) {
            Ok(_) => builder.finish().len(),
            Err(_) => usize::MAX,
        }
    }
}
