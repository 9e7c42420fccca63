//! Delivers records and commits the progress.
