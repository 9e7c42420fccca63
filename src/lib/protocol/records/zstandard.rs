//! zstd with per-thread contexts. Creating a context costs more than processing a small batch.

use std::cell::Cell;
use std::io::Cursor;

use zstd::zstd_safe::{self, CCtx, DCtx, InBuffer, OutBuffer, ResetDirective};

use super::{Compression, RecordError};

/// Larger contexts are freed after use. Those of the default level fit.
const CONTEXT_BYTES_MAX: usize = 3 << 20;
/// The size that a frame header declares is preallocated only up to this multiple of the input.
const TRUSTED_RATIO_MAX: usize = 16;
/// The assumed compression ratio of a frame that declares no size.
const TYPICAL_RATIO: usize = 8;
/// Consumers reject a frame whose window is larger than 2 to this power.
const WINDOW_LOG_MAX: u8 = 27;

const MALFORMED: RecordError = RecordError::BadCompression { codec: Compression::Zstd };

thread_local! {
    static ENCODER: Cell<Option<CCtx<'static>>> = const { Cell::new(None) };
    static DECODER: Cell<Option<DCtx<'static>>> = const { Cell::new(None) };
}

/// Appends one frame to `out`.
pub(super) fn compress(level: Option<i32>, bytes: &[u8], out: &mut Vec<u8>) {
    let level = level.unwrap_or(zstd::DEFAULT_COMPRESSION_LEVEL).clamp(-(1 << 17), 22);
    let mut context = ENCODER.take().unwrap_or_default();
    out.reserve(zstd_safe::compress_bound(bytes.len()));
    let mut end = Cursor::new(out);
    end.set_position(end.get_ref().len() as u64);
    context.compress(&mut end, bytes, level).expect("the buffer is as large as zstd can need");
    ENCODER.set((context.sizeof() <= CONTEXT_BYTES_MAX).then_some(context));
}

/// Decompresses one or more frames. See [`super::decompress`].
pub(super) fn decompress(bytes: &[u8], bytes_max: usize) -> Result<Vec<u8>, RecordError> {
    let out_of_memory = |out: &[u8]| RecordError::TooLarge { bytes_max: out.len() };
    let mut context = DECODER.take().or_else(DCtx::try_create).ok_or(out_of_memory(&[]))?;
    // If the declared size fits in the output, zstd decodes directly into it instead of copying
    // from its window.
    let expected_len = match zstd_safe::get_frame_content_size(bytes) {
        Ok(Some(len)) => usize::try_from(len)
            .unwrap_or(usize::MAX)
            .min(bytes.len().saturating_mul(TRUSTED_RATIO_MAX)),
        Ok(None) | Err(_) => bytes.len().saturating_mul(TYPICAL_RATIO),
    };
    let mut out = Vec::new();
    // If this estimate does not fit, the actual size still may.
    let _ = out.try_reserve_exact(expected_len.min(bytes_max));

    // Without a declared size, only this call avoids the copy. It ignores the window, so the result
    // counts only if it fits in there.
    if let Some(window_len) = window_of_single_frame(bytes) {
        let result = context.decompress(&mut out, bytes);
        if result.is_ok_and(|len| len <= window_len.min(bytes_max)) {
            DECODER.set(Some(context));
            return Ok(out);
        }
        out.clear();
        context.reset(ResetDirective::SessionOnly).map_err(|_| MALFORMED)?;
    }

    let mut input = InBuffer::around(bytes);
    loop {
        let read = input.pos();
        let written = out.len();
        if written == out.capacity() {
            out.try_reserve_exact(written.min(bytes_max - written) + 1)
                .map_err(|_| out_of_memory(&out))?;
        }

        let result =
            context.decompress_stream(&mut OutBuffer::around_pos(&mut out, written), &mut input);
        match result {
            _ if out.len() > bytes_max => return Err(RecordError::TooLarge { bytes_max }),
            Ok(0) if input.pos() == bytes.len() => break,
            // No progress means that the frame is truncated.
            Ok(_) if (input.pos(), out.len()) == (read, written) => return Err(MALFORMED),
            Ok(_) => {}
            Err(code) if zstd_safe::get_error_name(code).contains("not enough memory") => {
                return Err(out_of_memory(&out));
            }
            Err(_) => return Err(MALFORMED),
        }
    }
    // Only a context that completed its frame is reused.
    DECODER.set((context.sizeof() <= CONTEXT_BYTES_MAX).then_some(context));
    Ok(out)
}

/// Returns the uncompressed size, if `bytes` is one frame that declares it. The Java client's frames
/// do not.
#[cfg(feature = "console")]
pub(crate) fn declared_zstd_len(bytes: &[u8]) -> Option<usize> {
    if zstd_safe::find_frame_compressed_size(bytes) != Ok(bytes.len()) {
        return None;
    }
    usize::try_from(zstd_safe::get_frame_content_size(bytes).ok()??).ok()
}

/// Returns a lower bound of the window size, if `bytes` is one frame that declares an acceptable
/// window but no size (RFC 8878, 3.1.1.1).
fn window_of_single_frame(bytes: &[u8]) -> Option<usize> {
    let [0x28, 0xb5, 0x2f, 0xfd, 0..0x20, window, ..] = bytes else { return None };
    let window_log = 10 + (window >> 3);
    (window_log < WINDOW_LOG_MAX && zstd_safe::find_frame_compressed_size(bytes) == Ok(bytes.len()))
        .then(|| 1 << window_log)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(len: usize) -> Vec<u8> {
        let mut random = fastrand::Rng::with_seed(1);
        (0..len).map(|_| random.u8(b'a'..=b'c')).collect()
    }

    #[test]
    fn a_reused_encoder_writes_the_same_frames_as_a_new_one() {
        for (level, len) in [(3, 200_000), (1, 5000), (9, 5000), (3, 0), (3, 5000)] {
            let mut out = b"head".to_vec();
            compress(Some(level), &text(len), &mut out);
            assert!(
                out == [
                    b"head".to_vec(),
                    zstd::bulk::compress(&text(len), level).expect("compresses")
                ]
                .concat(),
                "{level}, {len}"
            );
        }
    }

    #[test]
    fn a_reused_decoder_agrees_with_a_new_one_on_every_prefix() {
        let mut frames = Vec::new();
        for content in [text(200), Vec::new(), vec![7; 150_000]] {
            compress(None, &content, &mut frames);
            // For the long content, the streaming encoder declares no size.
            frames.extend(zstd::encode_all(&content[..], 3).expect("compresses"));
        }
        frames.extend(b"garbage");
        for len in 0..=frames.len() {
            let expected = zstd::decode_all(&frames[..len]).map_err(|_| MALFORMED);
            assert!(decompress(&frames[..len], 300_400) == expected, "{len} bytes");
        }
    }

    #[test]
    fn a_frame_without_a_size_is_checked_like_a_stream() {
        let mut random = fastrand::Rng::with_seed(1);
        // The second half of this refers back further than the smaller windows allow.
        let repeated = (0..600_000).map(|_| random.u8(..)).collect::<Vec<_>>().repeat(2);
        for content in [text(140_000), vec![7; 150_000], repeated] {
            let mut frame = zstd::encode_all(&content[..], 3).expect("compresses");
            assert!(window_of_single_frame(&frame).is_some());
            assert_eq!(
                decompress(&frame, content.len() - 1),
                Err(RecordError::TooLarge { bytes_max: content.len() - 1 })
            );
            for window_log in [10, 17, 21, 28, 31] {
                frame[5] = (window_log - 10) << 3;
                // A reused decoder may have a larger window than the frame declares.
                DECODER.take();
                assert!(
                    decompress(&frame, content.len()).ok() == zstd::decode_all(&frame[..]).ok(),
                    "2^{window_log}"
                );
            }
        }
    }

    #[test]
    #[cfg(feature = "console")]
    fn only_a_single_frame_declares_the_size() {
        let mut frame = Vec::new();
        compress(None, &text(5000), &mut frame);
        assert_eq!(declared_zstd_len(&frame), Some(5000));
        assert_eq!(declared_zstd_len(&frame.repeat(2)), None);
        assert_eq!(declared_zstd_len(&frame[..frame.len() - 1]), None);
        let streamed = zstd::encode_all(&text(150_000)[..], 3).expect("compresses");
        assert_eq!(declared_zstd_len(&streamed), None);
    }

    #[test]
    fn large_contexts_are_freed() {
        let zeros = vec![0; 4 << 20];
        for (level, is_kept) in [(3, true), (9, false)] {
            compress(Some(level), &zeros, &mut Vec::new());
            decompress(&zstd::encode_all(&zeros[..], level).expect("compresses"), zeros.len())
                .expect("is valid");
            assert_eq!((ENCODER.take().is_some(), DECODER.take().is_some()), (is_kept, is_kept));
        }
    }
}
