//! Maps the errors of the record pipeline to failure codes and hints.

use klog::internal::tools::read::pipeline::{PipelineError, PipelineErrorKind};

use super::hints::Hint;
use super::{Code, Failure, registry};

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
            PipelineErrorKind::NoRegistry => (Code::NoRegistry, super::NO_REGISTRY_HINT.to_owned()),
            PipelineErrorKind::UnknownSchema => (
                Code::NoRegistry,
                "pass --registry URL, or say what the bytes are with -s, as in -s key=int64 or -s \
                 raw"
                .to_owned(),
            ),
            PipelineErrorKind::OtherRegistry => (
                Code::SchemaMismatch,
                "switch to that registry with --registry, or leave such records out with \
                 --on-error skip"
                    .to_owned(),
            ),
            PipelineErrorKind::InvalidSchema => (Code::InvalidSchema, ON_ERROR.to_owned()),
            PipelineErrorKind::Undecodable => (Code::SchemaMismatch, ON_ERROR.to_owned()),
            PipelineErrorKind::Unreadable(member) => (
                Code::JqFailed,
                format!(
                    "decode it with -s, read .{member}_b64, or skip such records with --on-error \
                     skip"
                ),
            ),
            PipelineErrorKind::Expression { name, is_catchable: true } => (
                Code::JqFailed,
                format!("to skip such records, use --on-error skip or {name} 'try (EXPR)'"),
            ),
            PipelineErrorKind::Expression { .. } => {
                (Code::JqFailed, "to skip such records, use --on-error skip".to_owned())
            }
            PipelineErrorKind::Edits => (
                Code::JqEditsRecord,
                "use a condition, such as .value.id == 7; to edit records, use --map"
                    .to_owned(),
            ),
            PipelineErrorKind::KeyHasSchema => (
                Code::KeyHasSchema,
                "omit --partitioner to search all partitions, or pass -s key=TYPE if keys are \
                 numbers"
                    .to_owned(),
            ),
            PipelineErrorKind::UnknownField { hint } => (Code::UnknownField, hint),
            PipelineErrorKind::Unmasked { is_in_key: true } => (
                Code::NotMasked,
                "mask the key too, as in '.key |= hmac(env.SALT)', or .key.FIELD if it has a \
                 schema; skipping the record would still pass on the tombstone of its key"
                    .to_owned(),
            ),
            PipelineErrorKind::Unmasked { is_in_key: false } => (
                Code::NotMasked,
                "list the fields to keep, as in '.value |= {id, total}', or leave such records out \
                 with --on-error skip"
                    .to_owned(),
            ),
            PipelineErrorKind::Unmappable => (
                Code::MapFailed,
                "'klog consume' shows the record, and --on-error skip leaves such records out"
                    .to_owned(),
            ),
        };
        Failure::failed(code, message).hint(hint)
    }
}
