//! Names a line of a project in messages.

use std::path::Path;

use crate::cluster::containers::ContainerError;

pub fn location(path: &Path, line: usize) -> String {
    format!("{}, line {line}", path.display())
}

pub fn error_at(location: &str, reason: &str) -> ContainerError {
    ContainerError::new(format!("{location}: {reason}"))
}
