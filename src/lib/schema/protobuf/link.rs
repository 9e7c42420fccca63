//! Resolves the imports, type names and options of a file.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use prost_reflect::{DescriptorPool, FileDescriptor};
use protox::file::{FileResolver, GoogleFileResolver};

use super::builtin;
use super::source::{UnlinkedFile, located};
use crate::schema::error::excerpt;
use crate::schema::{Origin, ResolvedReference, SchemaError};

/// A registered schema has no file name. Confluent's descriptors use this one.
pub(super) const ROOT_NAME: &str = "default";
const IMPORT_DEPTH_MAX: usize = 100;
/// `prost-reflect` walks every chain of public imports, and their number can grow exponentially.
const PUBLIC_CHAINS_MAX: usize = 1000;
/// Finding the lines of errors takes quadratic time, so larger files get none.
const LOCATED_BYTES_MAX: usize = 64 << 10;

/// A file with its imports.
pub(super) struct Linked {
    pub file: FileDescriptor,
    /// False if the options could not be resolved and were dropped.
    pub has_options: bool,
    pub is_base64: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Pass {
    Strict,
    /// Confluent's registry accepts options that no import declares.
    WithoutOptions,
    /// Also skips checks that `protoc` makes and Confluent's registry does not.
    Relaxed,
    /// Keeps the declarations in source order, to report the line of an error.
    Diagnostic,
}

pub(super) fn link(
    text: &str,
    references: &[ResolvedReference],
    origin: Origin,
) -> Result<Linked, SchemaError> {
    let run = |pass| {
        let mut linker = Linker {
            pool: DescriptorPool::new(),
            references,
            pass,
            public_chains: BTreeMap::new(),
        };
        let source = linker.parse(ROOT_NAME, text)?;
        let is_base64 = source.encoded.is_some();
        linker.add(source, 0)?;
        let file = linker.pool.get_file_by_name(ROOT_NAME).expect("the file was added");
        Ok(Linked { file, has_options: pass == Pass::Strict, is_base64 })
    };
    let mut linked = run(Pass::Strict);
    if linked.is_err() {
        linked = run(Pass::WithoutOptions);
    }
    if linked.is_err() && origin == Origin::Registered {
        linked = run(Pass::Relaxed);
    }
    linked.map_err(|error| run(Pass::Diagnostic).err().unwrap_or(error))
}

/// Returns whether an import needs no reference.
pub(super) fn is_builtin(import: &str) -> bool {
    GoogleFileResolver::new().open_file(import).is_ok() || builtin::source(import).is_some()
}

struct Linker<'a> {
    pool: DescriptorPool,
    references: &'a [ResolvedReference],
    pass: Pass,
    /// The number of chains of public imports from each file, or `None` while its imports are being
    /// added.
    public_chains: BTreeMap<String, Option<usize>>,
}

impl Linker<'_> {
    fn parse(&self, name: &str, text: &str) -> Result<UnlinkedFile, SchemaError> {
        let mut source = UnlinkedFile::parse(name, text)?;
        if self.pass != Pass::Strict {
            source.strip_options();
        }
        if self.pass == Pass::Relaxed {
            source.relax();
        }
        if self.pass != Pass::Diagnostic || text.len() > LOCATED_BYTES_MAX {
            source.descriptor.source_code_info = None;
            source.reorder_implied_types();
        }
        Ok(source)
    }

    /// Adds a file after its imports, and returns the number of its chains of public imports.
    fn add(&mut self, mut source: UnlinkedFile, depth: usize) -> Result<usize, SchemaError> {
        let name = source.descriptor.name().to_owned();
        self.public_chains.insert(name.clone(), None);

        let mut chains = 1;
        for index in 0.. {
            let Some(import) = source.descriptor.dependency.get(index) else { break };
            let within =
                |error: SchemaError| error.within(format_args!("import \"{}\"", excerpt(import)));
            if source.descriptor.dependency[..index].contains(import) && self.pass != Pass::Relaxed
            {
                return Err(within(SchemaError::new("the file is imported twice")));
            }
            let imported_chains = self.import(import, depth + 1).map_err(within)?;
            if source.descriptor.public_dependency.contains(&(index as i32)) {
                chains += imported_chains;
                // `prost-reflect` shows an importer only one level of public imports.
                if depth > 0
                    && let Some(imported) = self.pool.get_file_by_name(import)
                {
                    for indirect in imported.public_dependencies() {
                        source.add_public_import(indirect.name());
                    }
                }
            }
        }

        if chains > PUBLIC_CHAINS_MAX {
            return Err(SchemaError::new(format!(
                "the public imports form more than {PUBLIC_CHAINS_MAX} chains"
            )));
        }

        // `prost-reflect` panics if a file redefines a type such as google.protobuf.FileOptions and
        // then sets that option.
        let added = catch_unwind(AssertUnwindSafe(|| match source.encoded {
            Some(bytes) => self.pool.decode_file_descriptor_proto(&bytes[..]),
            None => self.pool.add_file_descriptor_proto(source.descriptor),
        }));
        added
            .map_err(|_| SchemaError::new("the file's declarations are inconsistent"))?
            .map_err(|error| located(&name, &error))?;
        self.public_chains.insert(name, Some(chains));
        Ok(chains)
    }

    fn import(&mut self, name: &str, depth: usize) -> Result<usize, SchemaError> {
        if let Some(chains) = self.public_chains.get(name) {
            return chains.ok_or_else(|| SchemaError::new("the imports form a cycle"));
        }
        if depth > IMPORT_DEPTH_MAX {
            return Err(SchemaError::new(format!(
                "imports are nested more than {IMPORT_DEPTH_MAX} levels deep"
            )));
        }
        // A reference cannot replace a well-known type, whose JSON form depends on its fields.
        let source = if let Ok(file) = GoogleFileResolver::new().open_file(name) {
            UnlinkedFile { descriptor: file.into(), encoded: None }
        } else if let Some(reference) =
            self.references.iter().find(|reference| reference.name == name)
        {
            self.parse(name, &reference.text)?
        } else {
            self.parse(
                name,
                &builtin::source(name)
                    .ok_or_else(|| SchemaError::new("not found; add a reference with this name"))?,
            )?
        };
        self.add(source, depth)
    }
}
