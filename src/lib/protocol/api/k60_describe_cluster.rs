//! Key 60, DescribeCluster: versions 0-2, flexible from 0.

use crate::protocol::codec::message;

message! {
    /// The DescribeCluster request, versions 0-2.
    DescribeClusterRequest {
        include_cluster_authorized_operations: bool => 0..,
        endpoint_type: i8 => 1..; default 1,
        include_fenced_brokers: bool => 2..,
    }
    /// The DescribeCluster response, versions 0-2.
    DescribeClusterResponse {
        throttle_time_ms: i32 => 0..,
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        endpoint_type: i8 => 1..; default 1,
        cluster_id: String => 0..,
        controller_id: i32 => 0..; default -1,
        brokers: Vec<ResponseBroker> => 0..,
        cluster_authorized_operations: i32 => 0..; default -2147483648,
    }
    /// Part of the DescribeCluster response.
    ResponseBroker {
        broker_id: i32 => 0..,
        host: String => 0..,
        port: i32 => 0..,
        rack: Option<String> => 0..; null 0..,
        is_fenced: bool => 2..,
    }
}
