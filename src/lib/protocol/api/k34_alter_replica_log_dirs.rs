//! Key 34, AlterReplicaLogDirs: versions 1-2, flexible from 2.

use crate::protocol::codec::message;

message! {
    /// The AlterReplicaLogDirs request, versions 1-2.
    AlterReplicaLogDirsRequest {
        dirs: Vec<RequestDir> => 0..,
    }
    /// Part of the AlterReplicaLogDirs request.
    RequestDir {
        path: String => 0..,
        topics: Vec<RequestTopic> => 0..,
    }
    /// Part of the AlterReplicaLogDirs request.
    RequestTopic {
        name: String => 0..,
        partitions: Vec<i32> => 0..,
    }
    /// The AlterReplicaLogDirs response, versions 1-2.
    AlterReplicaLogDirsResponse {
        throttle_time_ms: i32 => 0..,
        results: Vec<ResponseResult> => 0..,
    }
    /// Part of the AlterReplicaLogDirs response.
    ResponseResult {
        topic_name: String => 0..,
        partitions: Vec<ResponsePartition> => 0..,
    }
    /// Part of the AlterReplicaLogDirs response.
    ResponsePartition {
        partition_index: i32 => 0..,
        error_code: i16 => 0..,
    }
}
