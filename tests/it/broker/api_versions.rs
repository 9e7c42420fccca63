//! ApiVersions and request framing, including the pitfalls that have broken real clients.

use bytes::Bytes;
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k18_api_versions::{
    ApiVersionsRequest, ApiVersionsResponse, ResponseApiKey, ResponseSupportedFeature,
};
use klog::internal::protocol::api::{ApiKey, Request};
use klog::internal::protocol::codec::{Reader, Wire, Writer};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::RequestHeader;

use crate::support::Node;
use crate::support::raw::RawConnection;

fn named(name: &str, version: &str) -> ApiVersionsRequest {
    ApiVersionsRequest {
        client_software_name: name.to_owned(),
        client_software_version: version.to_owned(),
        ..Default::default()
    }
}

/// Returns the version ranges that a node advertises.
fn ranges(node: &Node) -> Vec<ResponseApiKey> {
    let response = RawConnection::connect(node.address()).unwrap().call(3, &named("tests", "1.0"));
    assert_eq!(response.error_code, 0);
    response.api_keys
}

fn header(key: i16, version: i16, correlation_id: i32, flexible: bool) -> Vec<u8> {
    let mut frame = Vec::new();
    frame.extend(key.to_be_bytes());
    frame.extend(version.to_be_bytes());
    frame.extend(correlation_id.to_be_bytes());
    frame.extend([0, 1, b'x']);
    if flexible {
        frame.push(0);
    }
    frame
}

/// The client, an API that it needs, and the versions that it assumes or probes for.
const NEEDED: &[(&str, ApiKey, &[i16])] = &[
    ("librdkafka < 2.6 before it compresses", ApiKey::Produce, &[0, 7]),
    ("librdkafka, message format 2", ApiKey::Produce, &[3]),
    ("librdkafka, message format 2", ApiKey::Fetch, &[4]),
    ("librdkafka, zstd", ApiKey::Fetch, &[10]),
    ("librdkafka, seeking by time", ApiKey::ListOffsets, &[1]),
    ("librdkafka, groups", ApiKey::FindCoordinator, &[0]),
    ("librdkafka, groups", ApiKey::OffsetCommit, &[9]),
    ("librdkafka, groups", ApiKey::OffsetFetch, &[1, 9]),
    ("librdkafka, groups", ApiKey::JoinGroup, &[0]),
    ("librdkafka, groups", ApiKey::SyncGroup, &[0]),
    ("librdkafka, groups", ApiKey::Heartbeat, &[0]),
    ("librdkafka, groups", ApiKey::LeaveGroup, &[0]),
    ("librdkafka, idempotence", ApiKey::InitProducerId, &[0]),
    ("librdkafka", ApiKey::OffsetForLeaderEpoch, &[2]),
    ("librdkafka", ApiKey::DescribeConfigs, &[1]),
    ("kafka-python 2 guesses the broker's age", ApiKey::Produce, &[8]),
    ("kafka-python 2 guesses the broker's age", ApiKey::Fetch, &[7, 8, 10, 11]),
    ("kafka-python 2 guesses the broker's age", ApiKey::Metadata, &[0, 4, 5]),
    ("kafkajs looks at the last version only", ApiKey::Metadata, &[6]),
    ("kafkajs looks at the last version only", ApiKey::OffsetCommit, &[5]),
    ("kafkajs looks at the last version only", ApiKey::JoinGroup, &[5]),
    ("kafkajs looks at the last version only", ApiKey::SyncGroup, &[3]),
    ("kafkajs looks at the last version only", ApiKey::Heartbeat, &[3]),
    ("kafka-go's Reader looks at nothing", ApiKey::Metadata, &[1]),
    ("kafka-go's Reader looks at nothing", ApiKey::OffsetCommit, &[2]),
    ("kafka-go's Reader looks at nothing", ApiKey::ListGroups, &[1]),
];

#[test]
fn ranges_include_versions_that_clients_assume() {
    let ranges = ranges(&Node::start());
    for (client, key, versions) in NEEDED {
        let range = ranges.iter().find(|range| range.api_key == key.number());
        let range = range.unwrap_or_else(|| panic!("{client}: {} is not told", key.name()));
        for version in *versions {
            assert!(
                range.min_version <= *version && *version <= range.max_version,
                "{client}: {} v{version}",
                key.name()
            );
        }
    }
}

#[test]
fn ranges_match_kafka_4_4() {
    for range in ranges(&Node::start()) {
        let key = ApiKey::try_from(range.api_key).unwrap();
        let (mut first, mut last) = key.versions();
        match key {
            // Old librdkafka compresses only if Produce v0 is advertised. InitProducerId v6 is not
            // stable in Kafka 4.4.
            ApiKey::Produce => first = 0,
            ApiKey::InitProducerId => last = 5,
            _ => (),
        }
        assert_eq!((range.min_version, range.max_version), (first, last), "{}", key.name());
    }
}

#[test]
fn every_node_advertises_the_same_ranges() {
    // Clients apply one broker's ranges to all brokers.
    assert_eq!(ranges(&Node::start()), ranges(&Node::start()));
}

#[test]
fn response_header_is_v0_in_every_version() {
    // The body of v3 and v4 is flexible, the header is not.
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    for version in 0..=4 {
        let mut frame = header(18, version, 7000 + i32::from(version), version >= 3);
        if version >= 3 {
            frame.extend([2, b'n', 2, b'1', 0]);
        }
        raw.send_frame(&frame).unwrap();
        let response = raw.read_frame().unwrap().unwrap();
        assert_eq!(response[..4], (7000 + i32::from(version)).to_be_bytes());
        let mut input = Reader::new(response.slice(4..));
        let body =
            ApiVersionsResponse::get(ApiKey::ApiVersions.version(version), &mut input).unwrap();
        assert_eq!((body.error_code, input.left()), (0, 0), "v{version}");
        assert!(!body.api_keys.is_empty());
        if version >= 3 {
            // Old librdkafka crashes on a tagged field with its default value. All have their
            // defaults here, so the tag count must be 0.
            assert_eq!(response.last(), Some(&0));
        }
    }
}

#[test]
fn unsupported_version_gets_a_v0_response_with_the_supported_range() {
    let node = Node::start();
    for version in [6, 99, -1] {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        // The broker cannot know the body format of a future version.
        let mut frame = header(18, version, 5, true);
        frame.extend([9, 9, 9]);
        raw.send_frame(&frame).unwrap();
        let response = raw.read_frame().unwrap().unwrap();
        let mut expected = 5i32.to_be_bytes().to_vec();
        expected.extend(ErrorCode::UnsupportedVersion.code().to_be_bytes());
        expected.extend([0, 0, 0, 1, 0, 18, 0, 0, 0, 5]);
        assert_eq!(response, expected, "v{version}");
        // The client retries on the same connection.
        assert_eq!(raw.call(0, &ApiVersionsRequest::default()).error_code, 0);
    }
}

#[test]
fn invalid_software_name_is_rejected_without_closing_the_connection() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    for (name, version) in
        [("", "1"), ("a", ""), ("-a", "1"), ("a", "1."), ("a b", "1"), ("a", "1\n"), ("é", "1")]
    {
        let response = raw.call(3, &named(name, version));
        assert_eq!(response.error_code, ErrorCode::InvalidRequest.code(), "{name:?} {version:?}");
        assert_eq!(response.api_keys, []);
    }
    assert_eq!(raw.call(3, &named("e.d-g.e", "1-2.3")).error_code, 0);
}

#[test]
fn other_unknown_versions_and_keys_close_the_connection() {
    let node = Node::start();
    for (key, version) in
        [(3, 14), (3, -1), (0, 2), (0, 14), (4, 0), (5, 0), (999, 0), (-1, 0), (i16::MIN, 3)]
    {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        let mut frame = header(key, version, 1, false);
        frame.extend([0; 40]);
        raw.send_frame(&frame).unwrap();
        assert_eq!(raw.read_frame().unwrap(), None, "key {key} v{version}");
    }
}

#[test]
fn trailing_bytes_are_ignored_and_truncated_body_closes_the_connection() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut frame = header(18, 0, 3, false);
    frame.extend([1, 2, 3]);
    raw.send_frame(&frame).unwrap();
    assert_eq!(raw.read_frame().unwrap().unwrap()[..6], [0, 0, 0, 3, 0, 0]);
    let mut frame = header(18, 3, 4, true);
    frame.extend([5, b'n']);
    raw.send_frame(&frame).unwrap();
    assert_eq!(raw.read_frame().unwrap(), None);
}

#[test]
fn invalid_frame_length_closes_the_connection() {
    let node = Node::start();
    for length in [-1, i32::MIN, i32::MAX, 104_857_601] {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        raw.send_bytes(&length.to_be_bytes()).unwrap();
        assert_eq!(raw.read_frame().unwrap(), None, "{length}");
    }
    for short in [&[][..], &[0], &[0, 18, 0, 0, 0, 0, 0]] {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        raw.send_frame(short).unwrap();
        assert_eq!(raw.read_frame().unwrap(), None, "{short:?}");
    }
}

#[test]
fn metadata_distinguishes_null_and_empty_topic_lists_after_v0() {
    // Metadata v0 cannot encode a null topic list.
    let body = |version, bytes: &[u8]| {
        MetadataRequest::get(
            ApiKey::Metadata.version(version),
            &mut Reader::new(Bytes::copy_from_slice(bytes)),
        )
        .map(|body| body.topics)
    };
    assert_eq!(body(0, &[0, 0, 0, 0]), Ok(Some(vec![])));
    assert!(body(0, &[0xff, 0xff, 0xff, 0xff]).is_err());
    assert_eq!(body(1, &[0xff, 0xff, 0xff, 0xff]), Ok(None));
    assert_eq!(body(1, &[0, 0, 0, 0]), Ok(Some(vec![])));
    assert_eq!(body(9, &[0, 1, 0, 0, 0]), Ok(None));
    assert_eq!(body(9, &[1, 1, 0, 0, 0]), Ok(Some(vec![])));
}

#[test]
fn features_at_their_default_are_not_written() {
    // Without features, the response ends in a tag count of 0. Otherwise only the non-default
    // tagged fields are written.
    let v = ApiKey::ApiVersions.version(3);
    let encode = |response: &ApiVersionsResponse| {
        let mut out = Writer::default();
        response.put(v, &mut out);
        out.bytes
    };
    assert_eq!(encode(&ApiVersionsResponse::default()), [0, 0, 1, 0, 0, 0, 0, 0]);
    let feature = ResponseSupportedFeature { name: "f".to_owned(), min_version: 1, max_version: 2 };
    let with = ApiVersionsResponse {
        supported_features: vec![feature],
        finalized_features_epoch: 0,
        ..ApiVersionsResponse::default()
    };
    let tagged = [2, 0, 8, 2, 2, b'f', 0, 1, 0, 2, 0, 1, 8, 0, 0, 0, 0, 0, 0, 0, 0];
    assert_eq!(encode(&with)[7..], tagged);
    let mut out = Writer::default();
    ApiKey::ApiVersions.write_response_header(4, 9, &mut out);
    assert_eq!(out.bytes, [0, 0, 0, 9]);
    assert_eq!(
        RequestHeader::read(&mut Reader::new(Bytes::from(header(18, 3, 9, true))))
            .unwrap()
            .correlation_id,
        9
    );
    assert_eq!(<ApiVersionsRequest as Request>::KEY.number(), 18);
}
