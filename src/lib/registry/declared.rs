//! The schemas that a file declares, before they are compared with a registry.

use crate::schema::SchemaType;

/// A version that a subject must have, its compatibility level, or both.
#[derive(Debug)]
pub struct DeclaredSchema {
    /// The subject.
    pub subject: String,
    /// The number by which references name this entry. A registry may assign another.
    pub version: Option<i32>,
    /// The subject's level, from this entry on.
    pub level: Option<&'static str>,
    /// The schema.
    pub text: Option<DeclaredText>,
}

/// A [`SchemaText`](super::SchemaText) whose references may not be registered yet.
#[derive(Debug)]
#[allow(missing_docs)]
pub struct DeclaredText {
    pub schema_type: SchemaType,
    pub schema: String,
    pub references: Vec<DeclaredReference>,
}

/// A [`Reference`](super::Reference) whose version is not known yet.
#[derive(Clone, Debug)]
#[allow(missing_docs)]
pub struct DeclaredReference {
    pub name: String,
    pub subject: String,
    pub pin: Pin,
}

/// Selects the version of a reference. A declared version takes precedence over the registry's.
#[derive(Clone, Copy, Debug)]
pub enum Pin {
    /// The subject's last entry before the reference, or else its last of all.
    Latest,
    /// The entry with this [`DeclaredSchema::version`].
    Version(i32),
    /// The entry at this index.
    Entry(usize),
}
