//! Encodes and decodes the Kafka protocol: messages of every version, record batches
//! and the records of internal topics. It does no I/O.

pub mod api;
pub mod codec;
pub mod consumer_group_records;
pub mod consumer_protocol;
pub mod error;
pub mod group_records;
pub mod header;
pub mod records;
#[cfg(test)]
pub(crate) mod sample;
pub(crate) mod share_records;
pub(crate) mod streams_group_records;
#[cfg(test)]
mod tests;
pub mod txn_records;
