//! `klog produce` with Avro container files and other binary formats.

use std::io::Read;

use crate::support::Node;
use crate::support::cli::{check, klog, ok};

const SCHEMA: &str = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"long"},{"name":"note","type":["null","string"]}]}"#;
/// Two blocks, each with its record count.
const BLOCKS: [(usize, &[u8]); 2] = [(2, b"\x02\x02\x06a\nb\x04\x00"), (1, b"\x0a\x02\x02c")];
const RECORDS: &str =
    "{\"id\":1,\"note\":\"a\\nb\"}\n{\"id\":2,\"note\":null}\n{\"id\":5,\"note\":\"c\"}\n";
const SYNC_MARKER: &[u8] = b"0123456789abcde\n";

fn long(value: usize) -> Vec<u8> {
    let mut zigzag = value * 2;
    let mut bytes = Vec::new();
    while zigzag >= 0x80 {
        bytes.push(zigzag as u8 | 0x80);
        zigzag >>= 7;
    }
    bytes.push(zigzag as u8);
    bytes
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&long(bytes.len()), bytes].concat()
}

fn compress(codec: &str, data: &[u8]) -> Vec<u8> {
    match codec {
        "deflate" => {
            let mut compressed = Vec::new();
            flate2::read::DeflateEncoder::new(data, flate2::Compression::fast())
                .read_to_end(&mut compressed)
                .unwrap();
            compressed
        }
        "zstandard" => zstd::encode_all(data, 1).unwrap(),
        "snappy" => {
            let mut crc = flate2::Crc::new();
            crc.update(data);
            [snap::raw::Encoder::new().compress_vec(data).unwrap(), crc.sum().to_be_bytes().into()]
                .concat()
        }
        _ => data.to_vec(),
    }
}

fn container(schema: &str, codec: &str, blocks: &[(usize, &[u8])]) -> Vec<u8> {
    let metadata =
        ["avro.schema", schema, "avro.codec", codec].map(|text| sized(text.as_bytes())).concat();
    let mut file = [b"Obj\x01", &long(2)[..], &metadata, &long(0), SYNC_MARKER].concat();
    for (count, data) in blocks {
        file.extend([&long(*count), &sized(&compress(codec, data)), SYNC_MARKER].concat());
    }
    file
}

#[track_caller]
fn check_rejected(node: &Node, arguments: &[&str], input: &[u8], reason: &str) {
    let output = klog(node, &[&["produce"], arguments].concat(), input);
    assert!(
        output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(reason),
        "{output:?}"
    );
}

#[test]
fn each_record_of_a_container_becomes_json() {
    let node = Node::start();
    for codec in ["null", "deflate", "snappy", "zstandard"] {
        let output = klog(&node, &["produce", codec], &container(SCHEMA, codec, &BLOCKS));
        assert!(
            output.status.success()
                && String::from_utf8_lossy(&output.stderr).contains("stored as JSON"),
            "{output:?}"
        );
        check(&node, &["consume", codec, "-e"], RECORDS);
    }
    ok(&node, &["produce", "empty", "--create"], &container(SCHEMA, "null", &[]));
    check(&node, &["consume", "empty", "-e"], "");
    // A record that is an array stays one record.
    let arrays =
        container(r#"{"type":"array","items":"int"}"#, "null", &[(1, b"\x04\x02\x04\x00")]);
    ok(&node, &["produce", "arrays", "--input", "json"], &arrays);
    check(&node, &["consume", "arrays", "-e"], "[1,2]\n");
}

#[test]
fn records_of_a_container_take_keys_and_a_schema() {
    let node = Node::start();
    let dir = tempfile::tempdir().unwrap();
    let schema = dir.path().join("r.avsc");
    std::fs::write(&schema, SCHEMA).unwrap();
    let file = container(SCHEMA, "deflate", &BLOCKS);
    let bare = format!("bare:{}", schema.display());
    ok(
        &node,
        &["produce", "t", "--input", "json", "--key-field", "id", "--value-schema", &bare],
        &zstd::encode_all(&file[..], 1).unwrap(),
    );
    check(&node, &["consume", "t", "-e", "-f", "%k=%v{hex} "], "1=020206610a62 2=0400 5=0a020263 ");
    for flags in [&["-K:"][..], &["-J"], &["--input", "csv"]] {
        check_rejected(&node, &[&["t"], flags].concat(), &file, "read it with --input json");
    }
}

#[test]
fn a_damaged_container_fails_after_its_intact_records() {
    let node = Node::start();
    let file = container(SCHEMA, "null", &BLOCKS);
    let snappy = container(SCHEMA, "snappy", &BLOCKS);
    let flipped = |file: &[u8], from_end: usize| {
        let mut file = file.to_vec();
        *file.iter_mut().nth_back(from_end).unwrap() ^= 1;
        file
    };
    for (topic, input, reason, stored) in [
        ("cut", file[..file.len() - 1].to_vec(), "after record 2: the file is truncated", 2),
        ("header", file[..20].to_vec(), "the file is truncated", 0),
        ("marker", flipped(&file, 0), "does not end in the sync marker", 2),
        ("checksum", flipped(&snappy, SYNC_MARKER.len()), "the checksum does not match", 2),
        (
            "short",
            container(SCHEMA, "null", &[(3, BLOCKS[0].1)]),
            "after record 2: a record is corrupt: field id",
            2,
        ),
        ("long", container(SCHEMA, "null", &[(1, BLOCKS[0].1)]), "data after its last record", 1),
        ("codec", container(SCHEMA, "bzip2", &BLOCKS), "the codec 'bzip2' is not supported", 0),
        ("schema", container("{", "null", &BLOCKS), "the schema is invalid", 0),
    ] {
        check_rejected(&node, &[topic, "--create"], &input, reason);
        check(
            &node,
            &["consume", topic, "-e"],
            &RECORDS.split_inclusive('\n').take(stored).collect::<String>(),
        );
    }
}

#[test]
fn parquet_is_rejected_unless_the_input_is_read_byte_for_byte() {
    let node = Node::start();
    let parquet = b"PAR1\x15\x04\x15\n\x15\x0ePAR1\n".to_vec();
    check_rejected(
        &node,
        &["t"],
        &parquet,
        "it is a Parquet file; convert it to JSON lines or CSV",
    );
    ok(&node, &["produce", "t"], b"PAR1 is a gene\n");
    check(&node, &["consume", "t", "-e"], "PAR1 is a gene\n");
    for (name, input) in [("parquet", parquet), ("avro", container(SCHEMA, "null", &BLOCKS))] {
        for (flags, delimiter) in
            [(&["--whole"][..], "%v"), (&["-D", "\\n"], "%v\\n"), (&["-f", "%v\\n"], "%v\\n")]
        {
            let topic = format!("{name}{}", flags[0]);
            ok(&node, &[&["produce", &topic], flags].concat(), &input);
            assert_eq!(
                ok(&node, &["consume", &topic, "-e", "-f", delimiter], b""),
                input,
                "{topic}"
            );
        }
    }
}

#[test]
fn invalid_utf8_is_replaced_only_for_display() {
    let node = Node::start();
    let file = container(SCHEMA, "null", &[(1, b"\x02\x02\x02\xff")]);
    check_rejected(&node, &["t"], &file, "invalid UTF-8");

    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("value");
    std::fs::write(&path, file).unwrap();
    ok(&node, &["produce", "whole", "--whole", path.to_str().unwrap()], b"");
    check(&node, &["consume", "whole", "-e", "-s", "avro"], "{\"id\":1,\"note\":\"\u{fffd}\"}\n");
}
