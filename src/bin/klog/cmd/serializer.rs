//! Resolves the value of `--key-schema` or `--value-schema`.

use std::path::PathBuf;

use klog::internal::registry::serdes::{
    FileSelector, Primitive, RecordPart, SerdeError, Serializer,
};

use crate::context::Context;
use crate::error::Failure;
use crate::session::registry;

/// The selector that writes a part as it is, even if the topic has a subject.
pub const RAW: &str = "raw";

/// The other flags that the schema depends on.
#[derive(Clone, Copy)]
pub struct SchemaOptions<'a> {
    /// The topic that the records are written to.
    pub topic: Option<&'a str>,
    pub registry: Option<&'a str>,
    pub proto_path: &'a [PathBuf],
}

/// Fetches or registers the schema that `selector` names. A dry run registers nothing.
pub fn serializer(
    selector: &str,
    part: RecordPart,
    options: SchemaOptions<'_>,
    ctx: &Context,
) -> anyhow::Result<Serializer> {
    let out = ctx.out;
    let url = options.registry;
    if selector == RAW {
        return Ok(Serializer::raw());
    }
    // A subject such as `hi` is also a pack string, so here those must start with a byte order.
    let is_ambiguous = selector.chars().all(|letter| "bBhHiIqQcs".contains(letter));
    if !is_ambiguous && let Some(primitive) = Primitive::parse(selector) {
        return Ok(Serializer::primitive(primitive));
    }

    let subject = options.topic.map(|topic| part.subject(topic));
    let Some(file) = FileSelector::parse(selector, options.proto_path) else {
        let registry = registry::require(ctx, url)?;
        let serializer = Serializer::registered(&registry, selector, subject.as_deref());
        return Ok(serializer.map_err(Failure::from)?);
    };

    let registry = if file.is_bare { None } else { registry::find(ctx, url)? };
    let serializer = match (registry, subject) {
        (None, _) => {
            let serializer = Serializer::bare(&file);
            if serializer.is_ok() && !file.is_bare {
                out.info(format!(
                    "no schema registry is configured, so {part}s are written without a schema id"
                ));
            }
            serializer
        }
        // Subjects of imports are named like files.
        (Some(registry), _) if !file.path.exists() => {
            Serializer::registered(&registry, selector, None).map_err(|error| match error {
                SerdeError::Registry(error) => SerdeError::Schema(format!(
                    "{}: no such file, and as a subject: {error}",
                    file.path.display()
                )),
                error => error,
            })
        }
        (Some(registry), _) if registry.is_glue() => {
            let path = file.path.display();
            let failure =
                Failure::usage(format!("cannot register {path}: Glue is read-only in klog"));
            return Err(failure.hint("name a schema from 'klog schema list'").into());
        }
        (Some(_), Some(_)) if out.dry_run => Serializer::bare(&file),
        (Some(registry), Some(subject)) => {
            let (serializer, added) =
                Serializer::register(&registry, &subject, &file).map_err(Failure::from)?;
            if let Some(id) = added {
                let path = file.path.display();
                out.info(format!("registered {path} under subject '{subject}' with id {id}"));
            }
            Ok(serializer)
        }
        (Some(_), None) => {
            let failure = Failure::usage(format!(
                "a schema file is registered under TOPIC-{part}, but no topic was given"
            ));
            return Err(failure
                .hint("name the topic, or use a subject from 'klog schema register'")
                .into());
        }
    };
    Ok(serializer.map_err(Failure::from)?)
}
