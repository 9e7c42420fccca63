//! The limits of the server and of writes. `docs/reference/rest.md` states them.

use std::time::Duration;

/// The largest request body, and the largest record of a v3 stream.
pub const BODY_BYTES_MAX: usize = 16 << 20;
/// The bodies of all requests in progress.
pub const BUFFERED_BYTES_MAX: usize = 128 << 20;
/// The records of one request. Each has a result, which may be much larger than the record.
pub const RECORDS_MAX: usize = 100_000;
/// The credentials that have connections at one time.
pub const LOGINS_MAX: usize = 100;
/// The topics that have a writer at one time, for all users. Each has a thread.
pub const WRITERS_MAX: usize = 512;
/// The v3 produce requests that are streaming at one time.
pub const PRODUCE_STREAMS_MAX: usize = 256;
/// How long a request may pause in the middle of its body.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(30);
