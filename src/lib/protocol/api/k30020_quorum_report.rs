//! Key 30020, QuorumReport: asks a node for the members and the term history of its metadata log.
//! Inter-broker only.

use bytes::Bytes;

use crate::protocol::codec::message;

message! {
    /// The QuorumReport request.
    QuorumReportRequest {}
    /// The QuorumReport response. `broker::quorum` encodes the report.
    QuorumReportResponse {
        report: Bytes => 0..,
    }
}
