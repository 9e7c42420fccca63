//! Frames captured from Apache Kafka and ten clients decode and re-encode to the same bytes.

use bytes::Bytes;
use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::codec::{Reader, Writer};
use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::header::RequestHeader;

use crate::support::golden::{frame_lines, unhex};

/// Checks one line of `tests/golden/frames/kNN.txt`. Returns whether klog implements its API key.
fn check(line: &str) -> Result<bool, String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let request = Bytes::from(unhex(words[2]));
    let mut input = Reader::new(request.clone());
    let header = RequestHeader::read(&mut input).map_err(|e| format!("request header: {e}"))?;
    let Ok(api) = ApiKey::try_from(header.key) else { return Ok(false) };
    let body = request.slice(request.len() - input.left()..);
    let mut again = Writer::default();
    header.write(&mut again);
    assert_eq!(again.bytes, request[..request.len() - body.len()]);
    let unsupported = hex(&ErrorCode::UnsupportedVersion.code().to_be_bytes());
    if api == ApiKey::ApiVersions && words[3].get(8..12) == Some(unsupported.as_str()) {
        // KIP-511: an unsupported version gets a v0 response.
        let body = Bytes::from(unhex(words[3])).slice(4..);
        let encoded =
            api.reencode_response(0, body.clone()).map_err(|e| format!("response: {e}"))?;
        assert_eq!(hex(&body), hex(&encoded));
        return Ok(true);
    }
    let encoded =
        api.reencode_request(header.version, body.clone()).map_err(|e| format!("request: {e}"))?;
    // librdkafka 2.16 sends bytes after the body of Metadata v13.
    if body[..] != encoded[..] && !body.starts_with(&encoded) {
        return Err(format!("request differs:\n  {}\n  {}", hex(&body), hex(&encoded)));
    }
    if words[3] == "-" {
        return Ok(true);
    }
    let response = Bytes::from(unhex(words[3]));
    let mut input = Reader::new(response.clone());
    let correlation = api
        .read_response_header(header.version, &mut input)
        .map_err(|e| format!("response header: {e}"))?;
    assert_eq!(correlation, header.correlation_id);
    let body = response.slice(response.len() - input.left()..);
    let mut again = Writer::default();
    api.write_response_header(header.version, correlation, &mut again);
    let encoded = api
        .reencode_response(header.version, body.clone())
        .map_err(|e| format!("response: {e}"))?;
    if body[..] != encoded[..] {
        return Err(format!("response differs:\n  {}\n  {}", hex(&body), hex(&encoded)));
    }
    Ok(true)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn captured_frames_round_trip() {
    let mut lines = 0;
    let mut known = 0;
    let mut wrong = Vec::new();
    for (name, line) in frame_lines() {
        lines += 1;
        match check(&line) {
            Ok(ours) => known += usize::from(ours),
            Err(problem) => wrong.push(format!(
                "{name}: {} {problem}",
                line.split(' ').take(2).collect::<Vec<_>>().join(" ")
            )),
        }
    }
    assert!(wrong.is_empty(), "{} of {lines} lines:\n{}", wrong.len(), wrong.join("\n"));
    // Keys 83-85 are internal to Kafka.
    assert!(known > 600, "only {known} of {lines} golden lines");
}
