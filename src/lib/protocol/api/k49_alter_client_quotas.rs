//! Key 49, AlterClientQuotas: versions 0-1, flexible from 1.

use crate::protocol::codec::message;

message! {
    /// The AlterClientQuotas request, versions 0-1.
    AlterClientQuotasRequest {
        entries: Vec<RequestEntry> => 0..,
        validate_only: bool => 0..,
    }
    /// Part of the AlterClientQuotas request.
    RequestEntry {
        entity: Vec<RequestEntity> => 0..,
        ops: Vec<RequestOp> => 0..,
    }
    /// Part of the AlterClientQuotas request.
    RequestEntity {
        entity_type: String => 0..,
        entity_name: Option<String> => 0..; null 0..,
    }
    /// Part of the AlterClientQuotas request.
    RequestOp {
        key: String => 0..,
        value: f64 => 0..,
        remove: bool => 0..,
    }
    /// The AlterClientQuotas response, versions 0-1.
    AlterClientQuotasResponse {
        throttle_time_ms: i32 => 0..,
        entries: Vec<ResponseEntry> => 0..,
    }
    /// Part of the AlterClientQuotas response.
    ResponseEntry {
        error_code: i16 => 0..,
        error_message: Option<String> => 0..; null 0..,
        entity: Vec<ResponseEntity> => 0..,
    }
    /// Part of the AlterClientQuotas response.
    ResponseEntity {
        entity_type: String => 0..,
        entity_name: Option<String> => 0..; null 0..,
    }
}
