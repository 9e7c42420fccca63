//! Decoding truncated and mutated golden frames never panics, and allocates in proportion to the
//! frame's size.

use bytes::Bytes;
use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::codec::Reader;
use klog::internal::protocol::header::RequestHeader;
use klog::internal::protocol::records::{
    BatchView, Compression, RecordError, compress, decompress, split_batches,
};
use klog::internal::types::limits;

use crate::support::allocator::peak_of;
use crate::support::golden::{frame_lines, unhex};
use crate::support::random::{Xorshift, mutate};

/// Decodes and re-encodes a request, or its response if one is given. Errors are expected and
/// ignored.
fn decode(request: &Bytes, response: Option<&Bytes>) {
    let mut input = Reader::new(request.clone());
    let Ok(header) = RequestHeader::read(&mut input) else { return };
    let Ok(api) = ApiKey::try_from(header.key) else { return };
    let Some(response) = response else {
        api.reencode_request(header.version, request.slice(request.len() - input.left()..)).ok();
        return;
    };
    let mut input = Reader::new(response.clone());
    if api.read_response_header(header.version, &mut input).is_ok() {
        api.reencode_response(header.version, response.slice(response.len() - input.left()..)).ok();
    }
}

/// The decoder's budget, plus room for the re-encoded output, whose buffer grows by doubling.
fn allowed(frame_len: usize) -> usize {
    limits::DECODE_BYTES_MIN + (limits::DECODE_BYTES_PER_FRAME_BYTE + 8) * frame_len
}

fn check(name: &str, request: &Bytes, response: Option<&Bytes>) {
    let len = request.len() + response.map_or(0, Bytes::len);
    let peak = peak_of(|| decode(request, response));
    assert!(peak <= allowed(len), "{name}: {peak} bytes of memory for {len} bytes");
}

#[test]
fn mutated_golden_frames_allocate_within_the_decode_budget() {
    let mut rng = Xorshift(0x9e37_79b9_7f4a_7c15);
    for (name, line) in frame_lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        let request = unhex(words[2]);
        let response = if words[3] == "-" { Vec::new() } else { unhex(words[3]) };
        let whole = Bytes::from(request.clone());
        for len in 0..request.len() {
            check(&name, &whole.slice(..len), None);
        }
        let answer = Bytes::from(response.clone());
        // Requests are truncated at every length. Responses come from trusted brokers, so a sample
        // suffices.
        for len in (0..response.len()).step_by(1 + response.len() / 64) {
            check(&name, &whole, Some(&answer.slice(..len)));
        }
        for _ in 0..20 {
            let mut request = request.clone();
            let mut response = response.clone();
            mutate(&mut request, &mut rng);
            check(&name, &request.into(), None);
            mutate(&mut response, &mut rng);
            check(&name, &whole, Some(&response.into()));
        }
    }
}

#[test]
fn array_length_without_elements_allocates_nothing() {
    // Each body declares a huge array, such as 2^31-1 topics or 2^32-2 keys, and contains no
    // elements.
    for (api, version, body) in [
        (ApiKey::Metadata, 1, vec![0x7f, 0xff, 0xff, 0xff]),
        (ApiKey::FindCoordinator, 4, vec![0, 0xff, 0xff, 0xff, 0xff, 0x0f]),
        (ApiKey::Metadata, 12, vec![0xff, 0xff, 0xff, 0xff, 0x0f, 0, 0, 0]),
        (ApiKey::CreateTopics, 5, vec![0x80, 0x80, 0x01]),
    ] {
        let peak = peak_of(|| assert!(api.reencode_request(version, body.clone().into()).is_err()));
        assert!(peak < 1000, "{} v{version}: {peak}", api.name());
    }
    // A 1 MB frame with the largest count that its size allows, for elements that are large in
    // memory.
    let mut body = 1_000_000i32.to_be_bytes().to_vec();
    body.resize(1_000_000, 0);
    let peak = peak_of(|| drop(ApiKey::Metadata.reencode_request(1, body.clone().into())));
    assert!(peak <= allowed(body.len()), "{peak}");
}

#[test]
fn decompression_stops_at_the_size_limit() {
    const MAX: usize = 256 << 10;
    for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
        let mut bomb = Vec::new();
        compress(codec, None, &vec![0; 8 << 20], &mut bomb);
        let mut result = Ok(Vec::new());
        let peak = peak_of(|| result = decompress(codec, &bomb, MAX));
        assert_eq!(result, Err(RecordError::TooLarge { bytes_max: MAX }), "{codec}");
        // Allow for the output buffer, which grows by doubling, and the codec's window.
        assert!(peak < 8 * MAX, "{codec}: {peak}");
    }
}

#[test]
fn corrupt_batches_are_errors() {
    let mut rng = Xorshift(77);
    let mut blob = Vec::new();
    for path in crate::support::golden::segments() {
        blob.extend(std::fs::read(path).unwrap());
    }
    let batches: Vec<Vec<u8>> =
        split_batches(&blob).map(|batch| batch.unwrap().bytes().to_vec()).collect();
    for batch in &batches {
        for _ in 0..100 {
            let mut changed = batch.clone();
            mutate(&mut changed, &mut rng);
            let peak = peak_of(|| {
                let Ok(view) = BatchView::first(&changed) else { return };
                let Ok(decompressed) = view.decompress(MAX_DECOMPRESSED) else { return };
                for record in decompressed.records().flatten() {
                    record.headers.for_each(drop);
                }
            });
            assert!(peak < 16 * MAX_DECOMPRESSED, "{peak}");
        }
    }
}

const MAX_DECOMPRESSED: usize = 1 << 20;
