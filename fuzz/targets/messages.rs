//! Fuzzes request frames, and the same bytes as responses. Decoding must yield a message or an
//! error.
#![no_main]

use bytes::Bytes;
use klog::internal::protocol::api::ApiKey;
use klog::internal::protocol::codec::Reader;
use klog::internal::protocol::header::RequestHeader;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let frame = Bytes::copy_from_slice(bytes);
    let mut input = Reader::new(frame.clone());
    let Ok(header) = RequestHeader::read(&mut input) else { return };
    let Ok(api) = ApiKey::try_from(header.key) else { return };
    let body = frame.slice(frame.len() - input.left()..);
    if let Ok(encoded) = api.reencode_request(header.version, body.clone()) {
        // Re-encoding is stable.
        assert_eq!(
            api.reencode_request(header.version, encoded.clone().into()).as_ref(),
            Ok(&encoded)
        );
    }
    let mut input = Reader::new(body.clone());
    if api.read_response_header(header.version, &mut input).is_ok() {
        api.reencode_response(header.version, body.slice(body.len() - input.left()..)).ok();
    }
});
