//! Finds the names that a schema file refers to, and the files that define them.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::schema::{Schema, SchemaError, SchemaType, without_comments};

const FILE_BYTES_MAX: usize = 16 << 20;

const AVRO_TYPES: &[&str] = &[
    "null", "boolean", "int", "long", "float", "double", "bytes", "string", "record", "error",
    "enum", "fixed", "array", "map",
];

/// Returns the names of the references that a schema needs. Invalid JSON is left for the schema
/// parser to report.
pub(super) fn names(schema_type: SchemaType, text: &str) -> Result<Vec<String>, SchemaError> {
    let json = serde_json::from_str(&without_comments(text)).unwrap_or_default();
    let mut used = BTreeSet::new();
    let mut defined = BTreeSet::new();
    match schema_type {
        SchemaType::Protobuf => return Schema::protobuf_imports(text),
        SchemaType::Avro => avro_names(&json, "", &mut used, &mut defined),
        SchemaType::Json => relative_refs(&json, &mut used),
    }
    Ok(used.difference(&defined).cloned().collect())
}

/// Returns the file for a name that `importer`, an absolute path, refers to. Protobuf imports are
/// looked up in `proto_path` first, and in `working_dir` last.
pub(super) fn locate(
    schema_type: SchemaType,
    name: &str,
    importer: &Path,
    proto_path: &[PathBuf],
    working_dir: &Path,
) -> Option<PathBuf> {
    let directory = importer.parent()?;
    match schema_type {
        SchemaType::Protobuf => proto_path
            .iter()
            .map(PathBuf::as_path)
            .chain(directory.ancestors())
            .chain([working_dir])
            .map(|root| root.join(name))
            .find(|path| path.is_file()),
        SchemaType::Json => Some(directory.join(name)).filter(|path| path.is_file()),
        SchemaType::Avro => locate_avro(name, directory),
    }
}

/// Returns the only `.avsc` file in `directory` that defines the type `name`.
fn locate_avro(name: &str, directory: &Path) -> Option<PathBuf> {
    let entries = directory.read_dir().ok()?;
    let siblings: BTreeSet<_> = entries.flatten().map(|entry| entry.path()).collect();
    let mut found = None;
    for path in siblings {
        if !path.is_file() || !path.extension().is_some_and(|it| it.eq_ignore_ascii_case("avsc")) {
            continue;
        }
        let Ok(text) = read(&path) else { continue };
        let Ok(schema) = serde_json::from_str(&without_comments(&text)) else { continue };
        if avro_definition(&schema, "").as_deref() != Some(name) {
            continue;
        }
        // With two versions of a type, either choice could be wrong.
        if found.is_some() {
            return None;
        }
        found = Some(path);
    }
    found
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn avro_definition(schema: &Value, namespace: &str) -> Option<String> {
    if !matches!(schema["type"].as_str(), Some("record" | "error" | "enum" | "fixed")) {
        return None;
    }
    let name = schema["name"].as_str()?;
    Some(full_name(name, schema["namespace"].as_str().unwrap_or(namespace)))
}

fn avro_names(
    schema: &Value,
    namespace: &str,
    used: &mut BTreeSet<String>,
    defined: &mut BTreeSet<String>,
) {
    match schema {
        Value::String(name) if !AVRO_TYPES.contains(&name.as_str()) => {
            used.insert(full_name(name, namespace));
        }
        Value::Array(items) => {
            for item in items {
                avro_names(item, namespace, used, defined);
            }
        }
        Value::Object(_) => {
            let name = avro_definition(schema, namespace);
            let namespace =
                name.as_ref().map_or(namespace, |name| name.rsplit_once('.').unwrap_or_default().0);
            for key in ["type", "fields", "items", "values"] {
                avro_names(&schema[key], namespace, used, defined);
            }
            defined.extend(name);
        }
        _ => {}
    }
}

fn relative_refs(schema: &Value, used: &mut BTreeSet<String>) {
    let target = schema["$ref"].as_str().and_then(|target| target.split('#').next());
    if let Some(path) = target
        && !path.is_empty()
        && !path.starts_with('/')
        && !path.contains(':')
    {
        used.insert(path.to_owned());
    }
    let children = schema
        .as_array()
        .into_iter()
        .flatten()
        .chain(schema.as_object().into_iter().flat_map(|members| members.values()));
    for child in children {
        relative_refs(child, used);
    }
}

pub(super) fn read(path: &Path) -> io::Result<String> {
    let reader: Box<dyn Read> = if path.as_os_str() == "-" {
        Box::new(io::stdin())
    } else {
        Box::new(std::fs::File::open(path)?)
    };
    let mut bytes = Vec::new();
    reader.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes)?;
    if bytes.len() > FILE_BYTES_MAX {
        return Err(io::Error::other(format!(
            "a schema file is limited to {} MiB",
            FILE_BYTES_MAX >> 20
        )));
    }
    crate::config::text::decode(&bytes)
}

pub(super) fn type_by_extension(path: &Path) -> Option<SchemaType> {
    match path.extension()?.to_ascii_lowercase().to_str()? {
        "avsc" | "avro" => Some(SchemaType::Avro),
        "proto" => Some(SchemaType::Protobuf),
        _ => None,
    }
}
