//! Decodes the lz4 frames that most producers write directly into the output. The general decoder
//! allocates, clears and copies two more buffers for each batch.

/// The frame header of the Java client, librdkafka and klog: independent blocks of up to 64 KiB,
/// without checksums or a content size.
const HEADER: [u8; 7] = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82];
const BLOCK_BYTES_MAX: usize = 64 << 10;
/// Set in the length of a block that is not compressed.
const STORED: u32 = 1 << 31;

/// Decompresses a single frame with the usual header. Returns `None` for anything else, including
/// errors.
pub(super) fn decompress_usual(bytes: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    let mut rest = bytes.strip_prefix(&HEADER)?;
    let mut out = Vec::new();
    out.try_reserve_exact(
        bytes.len().saturating_mul(4).min(bytes_max).next_multiple_of(BLOCK_BYTES_MAX),
    )
    .ok()?;
    loop {
        let (length, after) = rest.split_first_chunk()?;
        let length = u32::from_le_bytes(*length);
        if length == 0 {
            return after.is_empty().then_some(out);
        }
        let (block, after) = after
            .split_at_checked((length & !STORED) as usize)
            .filter(|(block, _)| block.len() <= BLOCK_BYTES_MAX)?;

        let start = out.len();
        out.try_reserve(BLOCK_BYTES_MAX).ok()?;
        if length & STORED != 0 {
            out.extend_from_slice(block);
        } else {
            // lz4 cannot expand a byte to more than 255, so a short block needs little space.
            out.resize(start + BLOCK_BYTES_MAX.min(block.len() * 255), 0);
            let written = lz4_flex::block::decompress_into(block, out.get_mut(start..)?).ok()?;
            out.truncate(start + written);
        }
        // The general decoder ends at an empty block.
        if out.len() > bytes_max || out.len() == start {
            return None;
        }
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::super::{Compression, compress};
    use super::*;

    #[test]
    fn agrees_with_the_general_decoder() {
        let mut random = fastrand::Rng::with_seed(1);
        for (len, letters) in [(1, 1), (300, 2), (70_000, 1), (70_000, 3), (140_000, 255)] {
            let text = (0..len).map(|_| random.u8(..letters)).collect::<Vec<_>>();
            let mut frame = Vec::new();
            compress(Compression::Lz4, None, &text, &mut frame);
            assert!(decompress_usual(&frame, len) == Some(text), "{len} bytes");
            assert_eq!(decompress_usual(&frame, len - 1), None);
            for _ in 0..100 {
                let mut damaged = frame.clone();
                let mut expected = Vec::new();
                damaged[random.usize(..frame.len().min(400))] ^= 1 << random.u8(..8);
                let Some(out) = decompress_usual(&damaged, 1 << 20) else { continue };
                lz4_flex::frame::FrameDecoder::new(&damaged[..])
                    .read_to_end(&mut expected)
                    .expect("is valid");
                assert!(out == expected);
            }
        }
    }
}
