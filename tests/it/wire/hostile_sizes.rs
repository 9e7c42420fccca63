//! Small requests must not make a node allocate much memory by repeating something large.
//!
//! Each array of each request is inflated in turn, combined with each string at nearly its maximum
//! length or with the names of large resources. The requests are generated from
//! `tests/conformance/messages.txt`, so new APIs are covered automatically.

use std::collections::BTreeSet;
use std::fs;

use klog::internal::protocol::api::k18_api_versions::ApiVersionsRequest;
use klog::internal::protocol::api::{
    ApiKey, k27_write_txn_markers as k27, k43_elect_leaders as k43,
    k45_alter_partition_reassignments as k45, k49_alter_client_quotas as k49,
    k51_alter_user_scram_credentials as k51,
};
use klog::internal::protocol::codec::{Version, Wire as _, Writer};
use klog::internal::protocol::error::ErrorCode;

use crate::support::Node;
use crate::support::cli::{check, ok};
use crate::support::raw::RawConnection;

const ITEMS_COUNT: usize = 2_000;
const LONG_TEXT_BYTES: usize = 32_000;
/// A third of what one copy of the long string per item would need.
const GROWTH_KIB_MAX: u64 = 20 << 10;

/// A field of a request version. A struct's fields follow it with `depth + 1`.
#[derive(Debug)]
struct Field {
    name: String,
    kind: String,
    is_list: bool,
    is_nullable: bool,
    default: Option<i64>,
    depth: usize,
}

/// Parses the fields in `Name:[{Inner:int32@2+}]@1-3=default …` up to the end or a closing brace,
/// skipping tagged fields.
fn fields(text: &mut &str, version: i16, depth: usize) -> Vec<Field> {
    let mut found = Vec::new();
    while let Some((name, rest)) = text.split_once(':').filter(|_| !text.starts_with('}')) {
        let is_list = rest.starts_with('[');
        *text = rest.trim_start_matches('[');
        let mut inner = Vec::new();
        if let Some(rest) = text.strip_prefix('{') {
            *text = rest;
            inner = fields(text, version, depth + 1);
            *text = &text[1..];
        }
        let (word, rest) = text.split_at(text.find([' ', '\n', '}']).unwrap_or(text.len()));
        *text = rest;
        let part = |text: &str| text.split([']', '@', '?', '#', '=']).next().unwrap().to_owned();
        let range = word
            .split_once('@')
            .map_or("0+".to_owned(), |(_, range)| part(range))
            .replace('+', "-99");
        let (first, last) = range.split_once('-').unwrap_or((&range, &range));
        if (first.parse().unwrap()..=last.parse().unwrap()).contains(&version)
            && !word.contains('#')
        {
            let default = word.split_once('=').and_then(|(_, value)| value.parse().ok());
            found.push(Field {
                name: name.trim().to_owned(),
                kind: part(word),
                is_list,
                is_nullable: word.contains('?'),
                default,
                depth,
            });
            found.append(&mut inner);
        }
    }
    found
}

/// A request in which arrays have one item and strings are `t`, except for the inflated fields at
/// indexes `list` and `text`.
#[derive(Clone, Copy)]
struct InflatedRequest<'a> {
    fields: &'a [Field],
    version: Version,
    list: usize,
    text: Option<usize>,
    /// Whether the items name consecutive partitions, instead of all naming partition 0.
    is_consecutive: bool,
}

impl InflatedRequest<'_> {
    /// Encodes the struct whose first field has index `first`.
    fn put(&self, first: usize, number: i64, out: &mut Writer) {
        let depth = self.fields[first].depth;
        let below = self
            .fields
            .iter()
            .enumerate()
            .skip(first)
            .take_while(|(_, field)| depth <= field.depth);
        for (at, field) in below.filter(|(_, field)| field.depth == depth) {
            let count = if at == self.list { ITEMS_COUNT } else { 1 };
            match (field.is_list, self.version.flexible) {
                (false, _) => (),
                (true, true) => out.put_uvarint(u32::try_from(count + 1).unwrap()),
                (true, false) => i32::try_from(count).unwrap().put(self.version, out),
            }
            for item in (0..).take(count) {
                self.put_value(at, if self.is_consecutive { number + item } else { 0 }, out);
            }
        }
        if self.version.flexible {
            out.put_uvarint(0);
        }
    }

    fn put_value(&self, at: usize, number: i64, out: &mut Writer) {
        const TOPIC: i64 = 2;
        let Field { name, kind, default, is_list, is_nullable, .. } = &self.fields[at];
        let usual = match name.as_str() {
            "ResourceType" => TOPIC,
            "Acks" | "ReplicaId" => -1,
            "Index" | "Partition" | "Partitions" | "PartitionIndex" | "PartitionIndexes" => number,
            _ => 0,
        };
        let bytes = i128::from(default.unwrap_or(usual)).to_be_bytes();
        match kind.as_str() {
            "" if *is_nullable && !is_list => (-1i8).put(self.version, out),
            "" => self.put(at + 1, number, out),
            "string" => "t"
                .repeat(if self.text == Some(at) { LONG_TEXT_BYTES } else { 1 })
                .put(self.version, out),
            "bytes" | "records" => bytes::Bytes::new().put(self.version, out),
            "bool" | "int8" => out.put(&bytes[15..]),
            "int16" | "uint16" => out.put(&bytes[14..]),
            "int32" => out.put(&bytes[12..]),
            "int64" | "float64" => out.put(&bytes[8..]),
            "uuid" => out.put(&bytes),
            other => panic!("{name} is a {other}"),
        }
    }

    /// Returns the growth of the node's peak memory while it handles this request, in KiB.
    fn cost_kib(&self, node: &Node, api: ApiKey) -> u64 {
        let mut frame = Writer::default();
        // The header has correlation id 0 and an empty client id.
        frame.put(&[api.number(), self.version.number, 0, 0, 0].map(i16::to_be_bytes).concat());
        frame.put(if self.version.flexible { &[0] } else { &[] });
        self.put(0, 0, &mut frame);
        let mut raw = RawConnection::connect(node.address()).unwrap();
        node.peak_rise_kib(|| {
            raw.send_frame(&frame.bytes).unwrap();
            assert!(
                raw.read_frame().unwrap().is_some(),
                "{api:?} {:?} has no answer",
                self.version
            );
        })
    }
}

/// Starts a node with a topic `t` of many partitions, and a group `t` with offsets for all of them.
fn node() -> Node {
    let node = Node::start_with(&[
        "--set",
        "offsets.topic.num.partitions=1",
        "--set",
        "transaction.state.log.num.partitions=1",
    ]);
    ok(&node, &["topic", "create", "t", "-p", "300"], b"");
    ok(&node, &["group", "reset", "t", "-t", "t", "--to", "start", "-y"], b"");
    node
}

/// Describes the variants of one API version that use too much memory.
fn expensive_variants(node: &Node, api: ApiKey, version: i16, mut request: &str) -> Vec<String> {
    let fields = &fields(&mut request, version, 0);
    let mut found = Vec::new();
    for list in (0..fields.len()).filter(|at| fields[*at].is_list) {
        let inner_count =
            fields[list + 1..].iter().take_while(|field| fields[list].depth < field.depth).count();
        let texts = (0..fields.len())
            .filter(|at| fields[*at].kind == "string" && !(list..=list + inner_count).contains(at));
        for (text, is_consecutive) in
            texts.map(Some).chain([None]).flat_map(|text| [(text, false), (text, true)])
        {
            let kib = InflatedRequest {
                fields,
                version: api.version(version),
                list,
                text,
                is_consecutive,
            }
            .cost_kib(node, api);
            if kib > GROWTH_KIB_MAX {
                let list = &fields[list].name;
                let text = text.map(|at| &fields[at].name);
                found.push(format!(
                    "{api:?} {version}: {kib} KiB for many {list} beside a long {text:?}"
                ));
            }
        }
    }
    found
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn no_small_request_allocates_much_memory() {
    let messages =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/conformance/messages.txt"))
            .unwrap();
    let node = node();
    let mut served = RawConnection::connect(node.address())
        .unwrap()
        .call(0, &ApiVersionsRequest::default())
        .api_keys;
    // Run the deleting APIs last, so that the topic and group exist for the others.
    served.sort_by_key(|key| {
        [ApiKey::OffsetDelete, ApiKey::DeleteGroups, ApiKey::DeleteTopics]
            .iter()
            .position(|last| last.number() == key.api_key)
    });
    let mut found = Vec::new();
    for key in served {
        let api = ApiKey::try_from(key.api_key).unwrap();
        let (_, message) = messages
            .split_once(&format!("\n{} {} ", key.api_key, api.name()))
            .expect("is written down");
        let request = message.split_once("\n>").unwrap().1.split_once("\n<").unwrap().0;
        for version in BTreeSet::from([key.min_version.max(api.versions().0), key.max_version]) {
            found.extend(expensive_variants(&node, api, version, request));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

/// Each item costs the controller hundreds of bytes, and every node keeps committed records
/// permanently.
#[test]
fn controller_limits_the_items_per_request() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut users = |count: usize, salt_len: usize| {
        let user = |number| k51::RequestUpsertion {
            name: format!("u{number}"),
            mechanism: 1,
            iterations: 4096,
            salt: vec![7; salt_len].into(),
            salted_password: vec![7; 32].into(),
        };
        let request = k51::AlterUserScramCredentialsRequest {
            upsertions: (0..count).map(user).collect(),
            deletions: Vec::new(),
        };
        ErrorCode::from(raw.call(0, &request).results[0].error_code)
    };
    let mut codes = vec![users(10_001, 16), users(1, 1025), users(1, 1024)];
    let named =
        k43::RequestTopicPartition { topic: "t".to_owned(), partitions: (0..=100_000).collect() };
    let elect =
        k43::ElectLeadersRequest { topic_partitions: Some(vec![named]), ..Default::default() };
    let elected = raw.call(2, &elect);
    codes.push(elected.error_code.into());
    let words = elected.replica_election_results[0].partition_result[0].error_message.as_deref();
    assert_eq!(
        words,
        Some("a request can create or alter at most 100000 items: split it into several requests")
    );
    let partitions = (0..=100_000)
        .map(|partition_index| k45::RequestPartition {
            partition_index,
            replicas: Some(vec![1; 4]),
        })
        .collect();
    let topics = vec![k45::RequestTopic { name: "t".to_owned(), partitions }];
    codes.push(
        raw.call(0, &k45::AlterPartitionReassignmentsRequest { topics, ..Default::default() })
            .error_code
            .into(),
    );
    let too_many = ErrorCode::PolicyViolation;
    assert_eq!(
        codes,
        [too_many, ErrorCode::UnacceptableCredential, ErrorCode::from(0), too_many, too_many]
    );
}

#[test]
fn controller_limits_the_string_bytes_per_request() {
    let node = Node::start();
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut quotas = |count: usize, name_len: usize| {
        let entry = |number| k49::RequestEntry {
            entity: vec![k49::RequestEntity {
                entity_type: "user".to_owned(),
                entity_name: Some(format!("{number:0name_len$}")),
            }],
            ops: vec![k49::RequestOp {
                key: "producer_byte_rate".to_owned(),
                value: 1e6,
                remove: false,
            }],
        };
        let request = k49::AlterClientQuotasRequest {
            entries: (0..count).map(entry).collect(),
            validate_only: false,
        };
        let first = raw.call(0, &request).entries.swap_remove(0);
        (ErrorCode::from(first.error_code), first.error_message.unwrap_or_default())
    };
    let rejection = |text: &str| (ErrorCode::PolicyViolation, text.to_owned());
    assert_eq!(
        quotas(600, LONG_TEXT_BYTES),
        rejection(
            "names and values in a request are limited to 16 MiB: split it into several requests"
        )
    );
    assert_eq!(
        quotas(10_001, 5),
        rejection(
            "a request can create or alter at most 10000 items: split it into several requests"
        )
    );
    assert_eq!(quotas(10_000, 5).0, ErrorCode::None);
}

#[test]
fn repeated_partition_gets_one_txn_marker() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let topic = k27::RequestTopic {
        name: "t".to_owned(),
        partition_indexes: vec![0; 500],
        ..Default::default()
    };
    let marker =
        k27::RequestMarker { producer_id: 7, topics: vec![topic; 2], ..Default::default() };
    let response = RawConnection::connect(node.address())
        .unwrap()
        .call(1, &k27::WriteTxnMarkersRequest { markers: vec![marker] });
    let codes: Vec<i16> = response.markers[0]
        .topics
        .iter()
        .flat_map(|topic| &topic.partitions)
        .map(|row| row.error_code)
        .collect();
    assert_eq!(codes, [0]);
    ok(&node, &["produce", "t"], b"a\n");
    check(&node, &["consume", "t", "-e", "-f", "%o"], "1");
}
