//! Fault injection: changes one byte of a stored batch.

use std::fs::File;
use std::io;
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use super::{Partition, Piece, scan};
use crate::broker::log::recorded_start;

/// The byte that [`corrupt`] changed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Corrupted {
    /// The segment file.
    pub file: PathBuf,
    /// The byte's position in it.
    pub position: u64,
    /// The last offset of the batch.
    pub offset: i64,
}

/// Inverts the last byte of the first valid batch that reaches offset `from` and the log start.
/// Returns `None` if there is none.
pub fn corrupt(partition: &Partition, from: i64) -> io::Result<Option<Corrupted>> {
    let from = from.max(recorded_start(&partition.dir).get());
    let first =
        partition.segments.partition_point(|segment| segment.base <= from).saturating_sub(1);
    for segment in partition.segments.iter().skip(first) {
        let mut found = None;
        scan(&segment.path, |piece| match piece {
            Piece::Batch(batch) if batch.header().last_offset() >= from => {
                found = Some((
                    batch.position + batch.header().total_len() as u64 - 1,
                    batch.header().last_offset(),
                ));
                ControlFlow::Break(())
            }
            Piece::Batch(_) | Piece::Damage { .. } | Piece::Preallocated { .. } => {
                ControlFlow::Continue(())
            }
        })?;
        let Some((position, offset)) = found else { continue };
        let file = File::options().read(true).write(true).open(&segment.path)?;
        let mut byte = [0];
        file.read_exact_at(&mut byte, position)?;
        file.write_all_at(&byte.map(|byte| !byte), position)?;
        return Ok(Some(Corrupted { file: segment.path.clone(), position, offset }));
    }
    Ok(None)
}
