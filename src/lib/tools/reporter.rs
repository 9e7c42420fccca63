//! The callback through which long-running operations send diagnostics.

/// Receives diagnostic messages. The caller decides whether and where to show them.
pub trait Reporter: Sync {
    /// Reports a problem that does not stop the operation.
    fn warn(&self, message: &str);
    /// Reports a normal event.
    fn info(&self, message: &str);
    /// Reports a detail that helps with troubleshooting.
    fn debug(&self, message: &str);
}
