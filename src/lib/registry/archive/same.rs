//! Compares the versions of two archives. A registry may store a schema in another spelling than it
//! was given.

use super::{Archive, ArchivedVersion};
use crate::registry::model::DEFAULT_CONTEXT;
use crate::registry::{RegistryError, references};
use crate::schema::SchemaType;

/// A version, with the archive and the subject to which its references are relative.
#[derive(Clone, Copy)]
pub(super) struct Located<'a> {
    archive: &'a Archive,
    subject: &'a str,
    version: &'a ArchivedVersion,
}

impl Archive {
    pub(super) fn locate<'a>(
        &'a self,
        subject: &'a str,
        version: &'a ArchivedVersion,
    ) -> Located<'a> {
        Located { archive: self, subject, version }
    }
}

impl Located<'_> {
    /// Returns whether the schemas differ only in spelling. One that cannot be parsed equals only
    /// its own text.
    pub fn has_same_schema(self, other: Located<'_>) -> bool {
        self.version.content.get("schema") == other.version.content.get("schema")
            || self.identity().is_some_and(|identity| Some(identity) == other.identity())
    }

    /// Returns whether the references, the metadata and the rules are equal too.
    pub fn has_same_content(self, other: Located<'_>) -> bool {
        let ours = &self.version.content;
        let theirs = &other.version.content;
        let mut fields = ours.keys().chain(theirs.keys());
        fields.all(|field| field == "schema" || ours.get(field) == theirs.get(field))
            && self.has_same_schema(other)
    }

    fn identity(self) -> Option<(SchemaType, String)> {
        let text = self.version.text().ok()?.relative_to(self.subject);
        let fetch = |subject: &str, number: i32| match self.archive.get(subject, number) {
            Some(version) => version.text(),
            None => Err(RegistryError::Schema(format!("'{subject}' has no version {number}"))),
        };
        let schema = references::parse(&text, DEFAULT_CONTEXT, &fetch).ok()?;
        Some((schema.schema_type(), schema.identity()))
    }
}
