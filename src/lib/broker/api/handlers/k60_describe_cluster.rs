//! Key 60, DescribeCluster: the cluster id, the brokers and the controller.

use crate::broker::api::context::Context;
use crate::protocol::api::k60_describe_cluster::{
    DescribeClusterRequest, DescribeClusterResponse, ResponseBroker,
};
use crate::protocol::error::ErrorCode;

use super::{cluster_operations, controller_id};

const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Describes the broker endpoints. klog has no controller listener for clients.
pub async fn handle(
    cx: &Context,
    _version: i16,
    request: DescribeClusterRequest,
) -> DescribeClusterResponse {
    let failed = |code: ErrorCode, text: &str| DescribeClusterResponse {
        error_code: code.code(),
        error_message: Some(text.to_owned()),
        ..DescribeClusterResponse::default()
    };
    match request.endpoint_type {
        BROKERS => {}
        CONTROLLERS => {
            return failed(
                ErrorCode::MismatchedEndpointType,
                "The request was sent to an endpoint of type BROKER",
            );
        }
        _ => return failed(ErrorCode::UnsupportedEndpointType, "Unsupported endpoint type"),
    }

    let image = cx.node.image();
    let listed = image.brokers().filter(|broker| !broker.fenced || request.include_fenced_brokers);
    let brokers = listed.filter_map(|broker| {
        let (host, port) = cx.address_of(broker.id, &image)?;
        Some(ResponseBroker {
            broker_id: broker.id.get(),
            host,
            port: port.into(),
            rack: broker.rack.clone(),
            is_fenced: broker.fenced,
        })
    });
    DescribeClusterResponse {
        endpoint_type: BROKERS,
        cluster_id: cx.node.metadata.reported_cluster_id(&image),
        controller_id: controller_id(cx, &image),
        brokers: brokers.collect(),
        cluster_authorized_operations: cluster_operations(
            cx,
            request.include_cluster_authorized_operations,
        ),
        ..DescribeClusterResponse::default()
    }
}
