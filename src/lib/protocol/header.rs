//! Request and response headers, and the encoding of complete frames.

use bytes::Bytes;

use super::api::{ApiKey, Request};
use super::codec::{DecodeError, Nullable, Reader, Version, Wire, Writer};

/// The header of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API key, which may be unknown to klog.
    pub key: i16,
    /// The version of the request and its response.
    pub version: i16,
    /// An id that the response repeats.
    pub correlation_id: i32,
    /// The client's `client.id`.
    pub client_id: Option<String>,
}

const NON_FLEXIBLE: Version = Version { number: 1, flexible: false };

impl RequestHeader {
    /// Reads a header. Its tagged fields are skipped if the API is known and the version is
    /// flexible.
    pub fn read(input: &mut Reader) -> Result<RequestHeader, DecodeError> {
        let key = i16::get(NON_FLEXIBLE, input)?;
        let version = i16::get(NON_FLEXIBLE, input)?;
        let correlation_id = i32::get(NON_FLEXIBLE, input)?;
        let client_id = String::get_nullable(NON_FLEXIBLE, input)?;
        if ApiKey::try_from(key).is_ok_and(|api| api.version(version).flexible) {
            input.tagged(&mut |_, _| Ok(()))?;
        }
        Ok(RequestHeader { key, version, correlation_id, client_id })
    }

    /// Writes the header.
    pub fn write(&self, out: &mut Writer) {
        self.key.put(NON_FLEXIBLE, out);
        self.version.put(NON_FLEXIBLE, out);
        self.correlation_id.put(NON_FLEXIBLE, out);
        String::put_nullable(self.client_id.as_ref(), NON_FLEXIBLE, out);
        if ApiKey::try_from(self.key).is_ok_and(|api| api.version(self.version).flexible) {
            out.put_uvarint(0);
        }
    }
}

impl ApiKey {
    /// Writes a response header. That of ApiVersions never has a tagged section (KIP-511).
    pub fn write_response_header(self, version: i16, correlation_id: i32, out: &mut Writer) {
        correlation_id.put(NON_FLEXIBLE, out);
        if self.has_flexible_response_header(version) {
            out.put_uvarint(0);
        }
    }

    /// Reads a response header and returns its correlation id.
    pub fn read_response_header(
        self,
        version: i16,
        input: &mut Reader,
    ) -> Result<i32, DecodeError> {
        let correlation_id = i32::get(NON_FLEXIBLE, input)?;
        if self.has_flexible_response_header(version) {
            input.tagged(&mut |_, _| Ok(()))?;
        }
        Ok(correlation_id)
    }

    fn has_flexible_response_header(self, version: i16) -> bool {
        self != ApiKey::ApiVersions && self.version(version).flexible
    }
}

/// Encodes a request frame without its length prefix.
pub fn encode_request<R: Request>(header: &RequestHeader, request: &R) -> Writer {
    let mut out = Writer::default();
    header.write(&mut out);
    request.put(R::KEY.version(header.version), &mut out);
    out
}

/// Decodes a response frame without its length prefix. Returns the correlation id, which the caller
/// must check, and the response.
pub fn decode_response<R: Request>(
    version: i16,
    frame: Bytes,
) -> Result<(i32, R::Response), DecodeError> {
    let mut input = Reader::new(frame);
    let correlation_id = R::KEY.read_response_header(version, &mut input)?;
    let response = R::Response::get(R::KEY.version(version), &mut input)?;
    Ok((correlation_id, response))
}
