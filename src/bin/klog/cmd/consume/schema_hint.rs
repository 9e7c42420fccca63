//! Says how to decode values that are printed with their schema ids.

use std::sync::atomic::{AtomicBool, Ordering};

use klog::internal::registry::serdes::{RecordPart, has_glue_header};
use klog::internal::tools::read::pipeline::Pipeline;

use super::args::ConsumeArgs;
use crate::output::Output;

/// Only the first records are looked at, so that the others cost nothing.
pub const SAMPLE_RECORDS: u64 = 16;

/// A message for stderr, which is printed at most once.
#[derive(Debug)]
pub struct SchemaHint {
    is_due: AtomicBool,
    out: Output,
}

impl SchemaHint {
    /// The hint applies to lines of values for which the user has chosen no form.
    pub fn new(args: &ConsumeArgs, prints_lines: bool, pipeline: &Pipeline, out: Output) -> Self {
        let is_unspecified = prints_lines
            && pipeline.decodings.value.is_none()
            && args.jq.is_none()
            && args.map.is_none()
            && args.exec.is_none();
        SchemaHint { is_due: AtomicBool::new(is_unspecified), out }
    }

    /// Takes a value that is printed as it is stored, and the names of the record's headers.
    #[cold]
    pub fn check(&self, value: &[u8], mut header_names: impl Iterator<Item: AsRef<[u8]>>) {
        let header = RecordPart::Value.header().as_bytes();
        // A 64-bit number can start like an id too, but no registry has millions of ids.
        let has_id =
            matches!(value, [0, 0, a, b, c, _, ..] if (a | b | c) != 0 && value.len() != 8);
        let hint = if has_glue_header(value) {
            "the schemas of the values are in AWS Glue; -s auto decodes them if the registry is \
             glue://REGION/REGISTRY"
        } else if has_id || header_names.any(|name| name.as_ref() == header) {
            "the values have a schema id; -s auto decodes them"
        } else {
            return;
        };
        if self.is_due.swap(false, Ordering::Relaxed) {
            self.out.info(hint);
        }
    }
}
