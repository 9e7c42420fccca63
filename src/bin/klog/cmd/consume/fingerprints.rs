//! Adds the fingerprints of their schemas to the lines of `-J`.

use std::sync::OnceLock;

use klog::internal::records::record::RecordView;
use klog::internal::tools::write::target::SchemaFingerprints;

use crate::context::Context;
use crate::session::{self, registry};

/// Looks for the registry only when a record has a schema id.
#[derive(Debug)]
pub struct LazyFingerprints {
    ctx: Context,
    registry_url: Option<String>,
    found: OnceLock<Option<SchemaFingerprints>>,
}

impl LazyFingerprints {
    /// `registry_url` is the value of `--registry`.
    pub fn new(ctx: &Context, registry_url: Option<String>) -> LazyFingerprints {
        LazyFingerprints { ctx: ctx.quiet(), registry_url, found: OnceLock::new() }
    }

    /// See [`SchemaFingerprints::append`].
    #[inline]
    pub fn append(&self, line: &mut Vec<u8>, view: &RecordView<'_>) {
        if SchemaFingerprints::apply_to(view)
            && let Some(fingerprints) = self.found.get_or_init(|| self.find())
        {
            fingerprints.append(line, view);
        }
    }

    /// A dump is complete without fingerprints, so a failure only leaves them out.
    fn find(&self) -> Option<SchemaFingerprints> {
        let registry = registry::find(&self.ctx, self.registry_url.as_deref()).unwrap_or_default();
        Some(SchemaFingerprints::new(registry, session::config(&self.ctx).ok()?.client))
    }
}
