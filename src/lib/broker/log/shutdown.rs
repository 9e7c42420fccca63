//! How the previous run of a broker ended.

/// How the last run ended. This decides how much of each log recovery must scan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shutdown {
    /// The broker closed all logs.
    Clean,
    /// The process died, but the page cache survived, so no written data is lost.
    ProcessDied,
    /// Any unsynced data may be lost. This also applies to a copy of a directory that was in use.
    PowerLost,
}
