//! Maps the errors of the record pipeline to failure codes and hints.

use klog::internal::tools::read::pipeline::{PipelineError, PipelineErrorKind};

use super::hints::Hint;
use super::{Failure, registry};

const ON_ERROR: &str =
    "--on-error skip leaves such records out, and --on-error raw uses their stored bytes";
const USE_RAW: &str = "-s raw reads the stored bytes without the registry";

impl From<PipelineError> for Failure {
    fn from(PipelineError { kind, message }: PipelineError) -> Failure {
        let (code, hint) = match kind {
            PipelineErrorKind::Registry(error) => {
                let failure = registry::failure(&error, message);
                let hint = match &failure.hint {
                    Some(Hint::Text(hint)) => format!("{hint}; {USE_RAW}"),
                    Some(_) | None => USE_RAW.to_owned(),
                };
                return failure.hint(hint);
            }
            PipelineErrorKind::Interrupted => return Failure::interrupted(message),
            PipelineErrorKind::NoRegistry => ("no_registry", super::NO_REGISTRY_HINT.to_owned()),
            PipelineErrorKind::UnknownSchema => (
                "no_registry",
                "pass --registry URL, or say what the bytes are with -s, as in -s key=int64 or -s \
                 raw"
                .to_owned(),
            ),
            PipelineErrorKind::InvalidSchema => ("invalid_schema", ON_ERROR.to_owned()),
            PipelineErrorKind::Undecodable => ("schema_mismatch", ON_ERROR.to_owned()),
            PipelineErrorKind::Unreadable(member) => (
                "jq_failed",
                format!(
                    "decode it with -s, read .{member}_b64, or skip such records with --on-error \
                     skip"
                ),
            ),
            PipelineErrorKind::Expression { name, is_catchable: true } => (
                "jq_failed",
                format!("to skip such records, use --on-error skip or {name} 'try (EXPR)'"),
            ),
            PipelineErrorKind::Expression { .. } => {
                ("jq_failed", "to skip such records, use --on-error skip".to_owned())
            }
            PipelineErrorKind::Edits => (
                "jq_edits_record",
                "use a condition, such as .value.id == 7; to edit records, use 'klog topic copy \
                 --map'"
                    .to_owned(),
            ),
            PipelineErrorKind::KeyHasSchema => (
                "key_has_schema",
                "omit --partitioner to search all partitions, or pass -s key=TYPE if keys are \
                 numbers"
                    .to_owned(),
            ),
            PipelineErrorKind::UnknownField { hint } => ("unknown_field", hint),
            PipelineErrorKind::Unmappable => (
                "map_failed",
                "'klog consume' shows the record, and --on-error skip leaves such records out"
                    .to_owned(),
            ),
        };
        Failure::failed(code, message).hint(hint)
    }
}
