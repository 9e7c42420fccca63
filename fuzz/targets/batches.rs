//! Fuzzes record batches. Decompressing and iterating them must yield records or an error.
#![no_main]

use klog::internal::protocol::records::split_batches;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for batch in split_batches(bytes).flatten() {
        batch.check_crc().ok();
        let Ok(unpacked) = batch.decompress(1 << 22) else { continue };
        for record in unpacked.records().flatten() {
            record.headers.for_each(drop);
        }
    }
});
