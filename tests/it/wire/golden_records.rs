//! Batches written by Apache Kafka and its clients decode, match `kafka-dump-log`, and re-encode to
//! the same bytes if uncompressed.

use std::fmt::Write as _;
use std::fs;

use bytes::Bytes;
use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::api::k00_produce::ProduceRequest;
use klog::internal::protocol::api::k01_fetch::FetchResponse;
use klog::internal::protocol::codec::{Reader, Wire};
use klog::internal::protocol::header::RequestHeader;
use klog::internal::protocol::records::{
    Attributes, BatchBuilder, BatchOptions, BatchView, Compression, ControlType, DecompressedBatch,
    Header, ProducerStamp, Record, split_batches,
};

use crate::support::golden::{golden, segments, unhex};

const DECOMPRESSED_MAX: usize = 1 << 24;

/// Rebuilds a batch with klog's builder, at the same offsets.
fn rebuild(batch: &BatchView<'_>) -> Vec<u8> {
    let like = batch.header();
    let decompressed = batch.decompress(DECOMPRESSED_MAX).unwrap();
    let mut builder = BatchBuilder::new(BatchOptions {
        compression: like.attributes.compression().unwrap(),
        ..BatchOptions::default()
    });
    builder.set_attributes(like.attributes);
    builder.set_producer(ProducerStamp {
        id: like.producer_id,
        epoch: like.producer_epoch,
        base_sequence: like.base_sequence,
    });
    for record in decompressed.records() {
        let record = record.unwrap();
        let headers: Vec<Header<'_>> = record.headers.collect();
        let timestamp = like.base_timestamp + record.timestamp_delta;
        builder
            .append_at(record.offset_delta, timestamp, record.key, record.value, &headers)
            .unwrap();
    }
    builder.finish_like(like)
}

/// Decodes, checks and rebuilds every batch in `blob`. Returns the number of batches, and how many
/// were uncompressed.
fn check_blob(name: &str, blob: &[u8]) -> (usize, usize) {
    let mut batches = 0;
    let mut plain = 0;
    for batch in split_batches(blob) {
        let batch = batch.unwrap_or_else(|error| panic!("{name}: {error}"));
        batch.check_crc().unwrap_or_else(|error| panic!("{name}: {error}"));
        let rebuilt = rebuild(&batch);
        if batch.header().attributes.compression().unwrap() == Compression::None {
            plain += 1;
            assert_eq!(rebuilt, batch.bytes(), "{name}");
        } else {
            // Compressors differ in their output, so compare the decompressed bytes.
            let again = BatchView::first(&rebuilt).unwrap();
            again.check_crc().unwrap();
            assert_eq!(
                again.decompress(DECOMPRESSED_MAX).unwrap().bytes(),
                batch.decompress(DECOMPRESSED_MAX).unwrap().bytes(),
                "{name}"
            );
        }
        batches += 1;
    }
    (batches, plain)
}

/// Returns every records field in one line of golden frames.
fn records_of(line: &str) -> Vec<Bytes> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let mut input = Reader::new(Bytes::from(unhex(words[2])));
    let header = RequestHeader::read(&mut input).unwrap();
    let api = ApiKey::try_from(header.key).unwrap();
    let version = api.version(header.version);
    let fields = if api == ApiKey::Produce {
        let request = ProduceRequest::get(version, &mut input).unwrap();
        request
            .topic_data
            .into_iter()
            .flat_map(|topic| topic.partition_data)
            .map(|partition| partition.records)
            .collect::<Vec<_>>()
    } else {
        if words[3] == "-" {
            return Vec::new();
        }
        let mut input = Reader::new(Bytes::from(unhex(words[3])));
        api.read_response_header(header.version, &mut input).unwrap();
        let response = FetchResponse::get(version, &mut input).unwrap();
        response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions)
            .map(|partition| partition.records)
            .collect()
    };
    fields.iter().filter_map(|records| records.bytes().cloned()).collect()
}

#[test]
fn batches_in_captured_frames_round_trip() {
    let mut batches = 0;
    let mut plain = 0;
    for key in ["k00", "k01"] {
        for (number, line) in
            fs::read_to_string(golden(&format!("frames/{key}.txt"))).unwrap().lines().enumerate()
        {
            for blob in records_of(line) {
                let (all, without_codec) = check_blob(&format!("{key} line {}", number + 1), &blob);
                batches += all;
                plain += without_codec;
            }
        }
    }
    assert!(batches > 100 && plain > 50, "{batches} batches, {plain} of them without a codec");
}

#[test]
fn batches_in_kafka_segments_round_trip() {
    let mut batches = 0;
    let mut bytes = 0;
    for entry in segments() {
        let blob = fs::read(&entry).unwrap();
        bytes += blob.len();
        let mut all = split_batches(&blob);
        batches += all.by_ref().count();
        assert_eq!(all.rest(), b"", "{}", entry.display());
        check_blob(&entry.display().to_string(), &blob);
    }
    assert!(batches == 30 && bytes == 4260, "{batches} batches in {bytes} bytes");
}

/// Formats a batch and its records like `kafka-dump-log.sh --print-data-log`. For internal topics,
/// whose keys Kafka's tool decodes, each line ends before the key.
fn dump(batch: &BatchView<'_>, position: usize, with_data: bool, out: &mut Vec<u8>) {
    let header = batch.header();
    let attributes: Attributes = header.attributes;
    let mut line = String::new();
    write!(
        line,
        "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} \
         producerEpoch: {} partitionLeaderEpoch: {} isTransactional: {} isControl: {} \
         deleteHorizonMs: OptionalLong.empty position: {position} CreateTime: {} size: {} magic: \
         2 compresscodec: {} crc: {} isvalid: {}",
        header.base_offset,
        header.last_offset(),
        header.records_count,
        header.base_sequence,
        header.last_sequence(),
        header.producer_id,
        header.producer_epoch,
        header.leader_epoch,
        attributes.is_transactional(),
        attributes.is_control(),
        header.max_timestamp,
        header.total_len(),
        attributes.compression().unwrap(),
        header.crc,
        batch.check_crc().is_ok(),
    )
    .unwrap();
    assert!(!attributes.has_delete_horizon());
    out.extend(line.as_bytes());
    out.push(b'\n');
    let decompressed = batch.decompress(DECOMPRESSED_MAX).unwrap();
    for record in decompressed.records() {
        dump_record(&decompressed, &record.unwrap(), with_data, out);
    }
}

fn dump_record(
    decompressed: &DecompressedBatch<'_>,
    record: &Record<'_>,
    with_data: bool,
    out: &mut Vec<u8>,
) {
    let header = decompressed.header();
    let len = |bytes: Option<&[u8]>| bytes.map_or(-1, |bytes| bytes.len() as i64);
    let sequence =
        if header.base_sequence < 0 { -1 } else { header.base_sequence + record.offset_delta };
    let keys: Vec<String> =
        record.headers.map(|header| String::from_utf8(header.key.to_vec()).unwrap()).collect();
    let mut line = String::new();
    write!(
        line,
        "| offset: {} CreateTime: {} keySize: {} valueSize: {} sequence: {sequence} headerKeys: \
         [{}]",
        decompressed.offset_of(record),
        decompressed.timestamp_of(record),
        len(record.key),
        len(record.value),
        keys.join(","),
    )
    .unwrap();
    out.extend(line.as_bytes());
    if header.attributes.is_control() {
        let kind = match ControlType::from_key(record.key.unwrap()) {
            Some(ControlType::Commit) => "COMMIT",
            Some(ControlType::Abort) => "ABORT",
            other => panic!("{other:?}"),
        };
        let epoch = ControlType::coordinator_epoch(record.value.unwrap()).unwrap();
        out.extend(format!(" endTxnMarker: {kind} coordinatorEpoch: {epoch}").as_bytes());
    } else if with_data {
        for (name, bytes) in [(" key: ", record.key), (" payload: ", record.value)] {
            if let Some(bytes) = bytes {
                out.extend(name.as_bytes());
                out.extend(bytes);
            }
        }
    }
    out.push(b'\n');
}

/// Extracts one segment's section from Kafka's dump.
fn kafkas_dump(segment: &str, with_data: bool) -> Vec<u8> {
    let dump = fs::read(golden("kafka-data.dump.txt")).unwrap();
    // A warning on the tool's stderr was interleaved with this line.
    let remark =
        b"Non-consecutive offsets in mixed-0/00000000000000000055.log\n  -1 is followed by 55\n";
    let at = dump.windows(remark.len()).position(|window| window == remark).unwrap();
    let dump = [&dump[..at], &dump[at + remark.len()..]].concat();
    let title = format!("Dumping {segment}");
    let mut out = Vec::new();
    let mut inside = false;
    for line in dump.split(|byte| *byte == b'\n') {
        if line.starts_with(b"Dumping ") {
            inside = line == title.as_bytes();
            continue;
        }
        if !inside || line.starts_with(b"Log starting offset") || line.is_empty() {
            continue;
        }
        let end = line.windows(6).position(|window| window == b" key: ").filter(|_| !with_data);
        out.extend(&line[..end.unwrap_or(line.len())]);
        out.push(b'\n');
    }
    out
}

fn check_dump(segment: &str, with_data: bool) {
    let blob = fs::read(golden("kafka-data").join(segment)).unwrap();
    let mut ours = Vec::new();
    let mut position = 0;
    for batch in split_batches(&blob) {
        let batch = batch.unwrap();
        dump(&batch, position, with_data, &mut ours);
        position += batch.bytes().len();
    }
    let theirs = kafkas_dump(segment, with_data);
    let ours = String::from_utf8_lossy(&ours);
    let theirs = String::from_utf8_lossy(&theirs);
    assert!(!theirs.is_empty(), "{segment}");
    for (our, their) in ours.lines().zip(theirs.lines()) {
        assert_eq!(our, their, "{segment}");
    }
    assert_eq!(ours, theirs, "{segment}");
}

#[test]
fn segments_match_kafka_dump_log() {
    check_dump("mixed-0/00000000000000000000.log", true);
    check_dump("mixed-0/00000000000000000055.log", true);
    check_dump("__consumer_offsets-0/00000000000000000000.log", false);
    check_dump("__transaction_state-0/00000000000000000000.log", false);
}
