//! Opens a data directory that Apache Kafka 4.3.1 wrote, and compares it with the output of Kafka's
//! dump tool.

use std::path::PathBuf;

use super::*;
use crate::broker::log::segment::FileKind;

fn golden() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

fn copy(dir: &Path) {
    let from = golden().join("kafka-data");
    for entry in std::fs::read_dir(&from).expect("the golden folder") {
        let path = entry.expect("an entry").path();
        let to = dir.join(path.file_name().expect("a name"));
        if path.is_dir() {
            std::fs::create_dir(&to).expect("creates");
            for file in std::fs::read_dir(&path).expect("lists") {
                let file = file.expect("an entry").path();
                std::fs::write(
                    to.join(file.file_name().expect("a name")),
                    std::fs::read(&file).expect("reads"),
                )
                .expect("writes");
            }
        } else {
            std::fs::write(&to, std::fs::read(&path).expect("reads")).expect("writes");
        }
    }
}

/// Formats a batch header like the dump tool.
fn line(header: &crate::protocol::records::BatchHeader, position: u64) -> String {
    let attributes = header.attributes;
    let codec = attributes.compression().expect("a codec").name();
    format!(
        "baseOffset: {} lastOffset: {} count: {} baseSequence: {} lastSequence: {} producerId: {} \
         producerEpoch: {} partitionLeaderEpoch: {} isTransactional: {} isControl: {} \
         deleteHorizonMs: OptionalLong.empty position: {position} CreateTime: {} size: {} magic: \
         2 compresscodec: {codec} crc: {} isvalid: true",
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
        header.crc,
    )
}

#[test]
fn kafka_log_matches_the_output_of_its_dump_tool() {
    let dump = std::fs::read_to_string(golden().join("kafka-data.dump.txt")).expect("the dump");
    for shutdown in [Shutdown::Clean, Shutdown::ProcessDied, Shutdown::PowerLost] {
        let temp = tempfile::tempdir().expect("a directory");
        copy(temp.path());
        let dir = DataDir::open(temp.path()).expect("opens");
        assert_eq!(dir.shutdown(), Shutdown::Clean);
        let meta = dir.read_meta().expect("reads").expect("exists");
        assert_eq!((meta.node.get(), meta.cluster_id.as_str()), (1, "jmB9AQKFQEWJ5i9ZcQDMzQ"));
        let recovery = dir.read_checkpoint(Checkpoint::RecoveryPoint).expect("reads");
        let ends: Vec<(String, i64)> =
            recovery.iter().map(|(tp, offset)| (tp.to_string(), offset.get())).collect();
        assert_eq!(
            ends,
            [
                ("__consumer_offsets-0".into(), 4),
                ("__transaction_state-0".into(), 12),
                ("mixed-0".into(), 66)
            ]
        );
        assert!(dir.read_checkpoint(Checkpoint::LogStart).expect("reads").is_empty());
        let mut lines = Vec::new();
        let mut records = 0;
        for found in dir.partitions().expect("lists") {
            let id = found.topic_id.expect("an id");
            let recovery_point =
                if shutdown == Shutdown::PowerLost { Offset::ZERO } else { recovery[&found.tp] };
            let opened = RecoveryParams { recovery_point, ..RecoveryParams::after(shutdown) };
            // Kafka wrote this log in 2026, but with record timestamps from 2023, by which Kafka
            // would expire its producers. `NOW` is in 2023 too.
            let log = Log::open(found.dir, found.tp.clone(), id, config(&[]), opened, NOW)
                .expect("opens");
            assert_eq!(log.end(), recovery[&found.tp]);
            assert_eq!(log.latest_epoch(), Some(LeaderEpoch::ZERO));
            for segment in &log.segments {
                let name = format!("{}/{:020}.log", found.tp, segment.base.get());
                lines.push(format!("Dumping {name}"));
                for entry in segment.headers(0, log.dir()).expect("reads") {
                    let entry = entry.expect("a batch");
                    lines.push(line(&entry.header, entry.position));
                    let bytes = segment
                        .slice(entry.position, entry.end(), log.dir())
                        .expect("a slice")
                        .to_vec()
                        .expect("reads");
                    let view = BatchView::first(&bytes).expect("a batch");
                    view.check_crc().expect("its checksum");
                    records += view
                        .decompress(1 << 20)
                        .expect("decompresses")
                        .records()
                        .filter(Result::is_ok)
                        .count();
                }
            }
            if found.tp.topic.as_str() == "mixed" {
                check_mixed(&log);
            }
        }
        let want = |line: &&str| line.starts_with("baseOffset: ");
        let dumped: Vec<&str> = dump.lines().filter(want).collect();
        let ours: Vec<&str> = lines.iter().map(String::as_str).filter(want).collect();
        let mut dumped_sorted = dumped.clone();
        let mut ours_sorted = ours.clone();
        dumped_sorted.sort_unstable();
        ours_sorted.sort_unstable();
        assert_eq!(ours_sorted, dumped_sorted);
        assert_eq!(records, dump.lines().filter(|line| line.starts_with("| offset: ")).count());
    }
}

fn check_mixed(log: &Log) {
    assert_eq!(log.segments_count(), 2);
    let producers: Vec<(i64, i16, i32, i32)> =
        log.producers().map(|p| (p.id, p.epoch, p.last_sequence, p.coordinator_epoch)).collect();
    // In Kafka's snapshot: id, epoch, last sequence, coordinator epoch, ordered by id here.
    assert_eq!(producers, [(0, 0, 2, -1), (1, 1, 1, 0), (2, 0, 2, 0)]);
    let aborted = log.aborted(Offset::ZERO, log.end()).expect("reads");
    let entry = std::fs::read(FileKind::TxnIndex.path(log.dir(), offset(55)))
        .expect("the transaction index");
    assert_eq!(
        aborted.iter().map(|aborted| aborted.to_bytes().to_vec()).collect::<Vec<_>>(),
        [entry]
    );
    assert_eq!(log.first_unstable(log.end()), None);
}
