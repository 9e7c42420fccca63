//! Loads a schema file with the files that it imports, and registers those as references.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::imports::{self, read, type_by_extension};
use super::payload::PayloadCodec;
use super::{SerdeError, split_message};
use crate::registry::declared::{DeclaredReference, DeclaredSchema, DeclaredText, Pin};
use crate::registry::{
    Reference, RegistryClient, RegistryError, SchemaText, SubjectVersion, relative_to,
};
use crate::schema::{ResolvedReference, Schema, SchemaType, without_comments};

const IMPORT_DEPTH_MAX: usize = 100;

/// A command-line argument of the form `[bare:]FILE[#MESSAGE]`.
#[derive(Clone, Copy, Debug)]
pub struct FileSelector<'a> {
    /// The schema file.
    pub path: &'a Path,
    /// Whether records have no schema id.
    pub is_bare: bool,
    /// The directories in which Protobuf imports are looked up first.
    pub proto_path: &'a [PathBuf],
    message: Option<&'a str>,
}

/// A parsed schema file.
#[derive(Clone, Debug)]
pub struct LocalSchema {
    pub(super) codec: PayloadCodec,
    pub(super) is_bare: bool,
    /// Whether a Protobuf message was named. Records of another message in the file are then
    /// errors.
    pub(super) names_message: bool,
}

impl<'a> FileSelector<'a> {
    /// Returns `None` unless the argument has a schema extension or starts with `bare:`, `/`, `./`
    /// or `../`.
    pub fn parse(text: &'a str, proto_path: &'a [PathBuf]) -> Option<FileSelector<'a>> {
        let bare = text.strip_prefix("bare:");
        let name = bare.unwrap_or(text);
        let (name, message) =
            if Path::new(name).exists() { (name, None) } else { split_message(name) };
        let path = Path::new(name);
        let has_extension = match name.to_ascii_lowercase().rsplit_once('.') {
            // Subjects have such names too.
            Some((_, "avro")) => path.is_file(),
            Some((_, "json")) => true,
            Some(_) | None => type_by_extension(path).is_some(),
        };
        let is_file = has_extension
            || ["bare:", "/", "./", "../"].iter().any(|start| text.starts_with(start));
        is_file.then_some(FileSelector { path, is_bare: bare.is_some(), proto_path, message })
    }

    /// Reads and parses the file and its imports.
    pub fn load(&self) -> Result<LocalSchema, SerdeError> {
        Ok(self.load_file()?.1)
    }

    pub(super) fn load_file(&self) -> Result<(SchemaFile, LocalSchema), SerdeError> {
        let file = SchemaFile::load_with_proto_path(self.path, None, &[], self.proto_path)?;
        let schema =
            file.parse()?.with_message(self.message).map_err(|error| invalid(self.path, &error))?;
        Ok((
            file,
            LocalSchema {
                codec: PayloadCodec::new(schema),
                is_bare: self.is_bare,
                names_message: self.message.is_some(),
            },
        ))
    }
}

/// The text of a schema file and of the files that it imports.
#[derive(Debug)]
pub struct SchemaFile {
    schema_type: SchemaType,
    root: SourceFile,
    /// Each file with its reference name, after the files that it imports.
    imports: Vec<(String, SourceFile)>,
    provided: Vec<Reference>,
    proto_path: Vec<PathBuf>,
    /// What relative paths start from. It is empty for the current directory.
    working_dir: PathBuf,
    /// Imports without a file. They are not an error if another file defines them.
    missing: Vec<String>,
}

#[derive(Debug, Default)]
struct SourceFile {
    path: PathBuf,
    text: String,
    import_names: Vec<String>,
}

impl SchemaFile {
    /// Reads a file, or stdin for `-`. The type defaults to what the extension or the content
    /// indicates. Imports that `provided` names are not read from disk, and Protobuf imports are
    /// looked up in `proto_path` first.
    pub fn load_with_proto_path(
        path: &Path,
        schema_type: Option<SchemaType>,
        provided: &[Reference],
        proto_path: &[PathBuf],
    ) -> Result<SchemaFile, SerdeError> {
        SchemaFile::load_in(Path::new(""), path, schema_type, provided, proto_path)
    }

    /// Like [`SchemaFile::load_with_proto_path`], as if `working_dir` were the current directory.
    pub(crate) fn load_in(
        working_dir: &Path,
        path: &Path,
        schema_type: Option<SchemaType>,
        provided: &[Reference],
        proto_path: &[PathBuf],
    ) -> Result<SchemaFile, SerdeError> {
        if let Some(directory) = proto_path.iter().find(|directory| !directory.is_dir()) {
            return Err(invalid(directory, &"the import path is not a directory"));
        }
        let text = read(&working_dir.join(path)).map_err(|error| invalid(path, &error))?;
        let schema_type =
            schema_type.or(type_by_extension(path)).unwrap_or_else(|| type_by_content(path, &text));
        let mut file = SchemaFile {
            schema_type,
            root: SourceFile::default(),
            imports: vec![],
            provided: provided.to_vec(),
            proto_path: proto_path.to_vec(),
            working_dir: working_dir.to_owned(),
            missing: vec![],
        };
        file.root = file.load_imports(path, text, &[])?;
        // An invalid schema must not leave its imports registered. Without imports, the registry is
        // the judge.
        if provided.is_empty() && !(file.imports.is_empty() && file.missing.is_empty()) {
            file.parse()?;
        }
        Ok(file)
    }

    /// Registers each import under its name in the context of `subject`, and returns the schema
    /// with its references.
    pub fn register_imports(
        &self,
        registry: &RegistryClient,
        subject: &str,
    ) -> Result<SchemaText, SerdeError> {
        self.with_references(registry, subject, true)
    }

    /// Returns the schema with its references. Fails if an import is not registered.
    pub fn lookup_imports(
        &self,
        registry: &RegistryClient,
        subject: &str,
    ) -> Result<SchemaText, SerdeError> {
        self.with_references(registry, subject, false)
    }

    /// Appends each import to `entries`, under the subject that [`Self::register_imports`] uses.
    /// Returns the schema itself, with `references` and those to its imports.
    pub fn declare(
        &self,
        parent: &str,
        mut references: Vec<DeclaredReference>,
        entries: &mut Vec<DeclaredSchema>,
    ) -> DeclaredText {
        let mut known: BTreeMap<_, _> =
            references.iter().map(|it| (it.name.clone(), it.clone())).collect();
        let imported_by =
            |file: &SourceFile, known: &BTreeMap<String, DeclaredReference>| -> Vec<_> {
                file.import_names.iter().filter_map(|name| known.get(name).cloned()).collect()
            };
        let schema_type = self.schema_type;
        for (name, file) in &self.imports {
            let text = DeclaredText {
                schema_type,
                schema: file.text.clone(),
                references: imported_by(file, &known),
            };
            let subject = import_subject(name).to_owned();
            let pin = Pin::Entry(entries.len());
            entries.push(DeclaredSchema {
                subject: relative_to(parent, &subject),
                version: None,
                level: None,
                text: Some(text),
            });
            known.insert(name.clone(), DeclaredReference { name: name.clone(), subject, pin });
        }
        let imported = imported_by(&self.root, &known);
        references.extend(imported.into_iter().filter(|it| matches!(it.pin, Pin::Entry(_))));
        DeclaredText { schema_type, schema: self.root.text.clone(), references }
    }

    fn with_references(
        &self,
        registry: &RegistryClient,
        parent: &str,
        may_register: bool,
    ) -> Result<SchemaText, SerdeError> {
        let mut known: BTreeMap<_, _> = self
            .provided
            .iter()
            .map(|reference| (reference.name.clone(), reference.clone()))
            .collect();
        let text_of = |file: &SourceFile, known: &BTreeMap<String, Reference>| SchemaText {
            schema_type: self.schema_type,
            schema: file.text.clone(),
            references: file
                .import_names
                .iter()
                .filter_map(|name| known.get(name).cloned())
                .collect(),
        };

        for (name, file) in &self.imports {
            let text = text_of(file, &known);
            let subject = import_subject(name);
            let target = relative_to(parent, subject);
            let found = if may_register {
                let (version, _) = ensure_registered(registry, &target, &text, false)?;
                Some(version)
            } else {
                registry.lookup(&target, &text, false)?
            };
            let found = found.ok_or_else(|| {
                invalid(
                    &file.path,
                    &format!(
                        "this import is not a version of subject '{target}'; register it first"
                    ),
                )
            })?;

            known.insert(
                name.clone(),
                Reference {
                    name: name.clone(),
                    subject: subject.to_owned(),
                    version: found.version,
                },
            );
        }

        let mut text = text_of(&self.root, &known);
        text.references.retain(|reference| !self.provided.contains(reference));
        text.references.splice(..0, self.provided.iter().cloned());
        Ok(text)
    }

    fn parse(&self) -> Result<Schema, SerdeError> {
        let references: Vec<_> = self
            .imports
            .iter()
            .map(|(name, file)| ResolvedReference { name: name.clone(), text: file.text.clone() })
            .collect();
        Schema::parse(self.schema_type, &self.root.text, &references).map_err(|error| {
            let advice = match self.schema_type {
                _ if !self.missing.iter().any(|name| error.to_string().contains(name)) => "",
                SchemaType::Avro => {
                    " (a type from another file must be defined by exactly one .avsc file in the \
                     same directory)"
                }
                SchemaType::Protobuf => {
                    " (searched the import path, the file's directory, its parents and the current \
                     directory)"
                }
                SchemaType::Json => " (no such file relative to the referring one)",
            };
            invalid(&self.root.path, &format!("{error}{advice}"))
        })
    }

    fn load_imports(
        &mut self,
        path: &Path,
        text: String,
        importers: &[&Path],
    ) -> Result<SourceFile, SerdeError> {
        let joined = self.working_dir.join(path);
        let absolute = joined
            .canonicalize()
            .or_else(|_| std::path::absolute(&joined))
            .map_err(|error| invalid(path, &error))?;

        if importers.contains(&absolute.as_path()) {
            return Err(invalid(
                path,
                &"the imports form a cycle; move the types that refer to each other into one file",
            ));
        }
        if importers.len() > IMPORT_DEPTH_MAX {
            return Err(invalid(
                path,
                &format!("imports are nested more than {IMPORT_DEPTH_MAX} levels deep"),
            ));
        }

        let import_names =
            imports::names(self.schema_type, &text).map_err(|error| invalid(path, &error))?;
        for name in &import_names {
            if self.provided.iter().any(|reference| reference.name == *name) {
                continue;
            }
            let found = imports::locate(
                self.schema_type,
                name,
                &absolute,
                &self.proto_path,
                &self.working_dir,
            )
            .and_then(|path| path.canonicalize().ok());
            let found = found.filter(|found| *found != absolute);
            let loaded = self.imports.iter().find(|(known, _)| known == name);
            match (found, loaded) {
                (Some(found), Some((_, known))) if found != known.path => {
                    return Err(invalid(
                        path,
                        &format!(
                            "'{name}' names both {} and {}; rename one",
                            known.path.display(),
                            found.display()
                        ),
                    ));
                }
                (_, Some(_)) => {}
                (Some(found), None) => {
                    let text = read(&found).map_err(|error| invalid(&found, &error))?;
                    let file =
                        self.load_imports(&found, text, &[importers, &[&absolute]].concat())?;
                    self.imports.push((name.clone(), file));
                }
                (None, None) => self.missing.push(name.clone()),
            }
        }
        Ok(SourceFile { path: path.to_owned(), text, import_names })
    }
}

/// Registers a schema unless `subject` has it already. Returns its version, and whether that is
/// new.
pub fn ensure_registered(
    registry: &RegistryClient,
    subject: &str,
    text: &SchemaText,
    normalize: bool,
) -> Result<(SubjectVersion, bool), RegistryError> {
    let before = match registry.lookup(subject, text, normalize)? {
        Some(found) if found.subject == subject => return Ok((found, false)),
        // A look-up also searches other contexts, and the registry's URL can name one.
        elsewhere => elsewhere,
    };
    // Older registries respond with only the id.
    let id = registry.register(subject, text, normalize)?;
    let reason = format!("the schema got ID {id}, but the registry does not show its version");
    let after = registry
        .lookup(subject, text, normalize)?
        .ok_or(RegistryError::Malformed { url: registry.url().to_owned(), reason })?;
    let is_new = before.is_none_or(|before| before.subject != after.subject);
    Ok((after, is_new))
}

fn import_subject(name: &str) -> &str {
    name.trim_start_matches(['.', '/'])
}

fn invalid(path: &Path, reason: &dyn Display) -> SerdeError {
    SerdeError::Schema(format!("{}: {reason}", path.display()))
}

/// Avro schemas are often saved as `.json` too. A type that both languages have, such as `string`,
/// counts as JSON Schema, unless the file has comments, which only Avro allows.
fn type_by_content(path: &Path, source: &str) -> SchemaType {
    let text = without_comments(source);
    let has_comments = text != source;
    let json: Value = serde_json::from_str(&text).unwrap_or_default();
    let mut innermost = &json;
    while innermost["items"].is_object() || innermost["items"].is_string() {
        innermost = &innermost["items"];
    }

    let is_avro_type = |name| {
        matches!(
            name,
            "record" | "enum" | "fixed" | "map" | "int" | "long" | "float" | "double" | "bytes"
        ) || has_comments && matches!(name, "string" | "boolean" | "null")
    };
    if json.get("$schema").is_none()
        && (json.is_array()
            || innermost.is_string()
            || innermost["type"].as_str().is_some_and(is_avro_type))
    {
        SchemaType::Avro
    } else if text.trim_start().starts_with(['{', '['])
        || path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("json"))
    {
        SchemaType::Json
    } else {
        SchemaType::Protobuf
    }
}
