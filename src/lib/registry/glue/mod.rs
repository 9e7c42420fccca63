//! Reads AWS Glue Schema Registry. A schema of Glue is a subject, and the UUID of a version is its
//! GUID.

mod address;
mod transport;

use std::time::Duration;

use serde_json::{Value, json};

pub(super) use self::address::{GlueAddress, SCHEME};
use self::transport::Transport;
use super::model::{integer, string};
use super::{GlueErrorKind, Guid, RegistryError, SchemaText, SubjectVersion, Version};
use crate::client::ClientConfig;
use crate::schema::{Origin, ResolvedReference, Schema, SchemaType};
use crate::types::visible;

/// The status of a version that has passed the compatibility check, and is not being deleted.
const AVAILABLE: &str = "AVAILABLE";
/// The most that Glue allows.
const PAGE_ITEMS: usize = 100;
/// Enough for Glue's highest version number.
const PAGES_MAX: usize = 1000;
/// Glue has no references. AWS's serializers know these imports, which its converter for Kafka
/// Connect uses.
const IMPORTS: [(&str, &str); 2] = [
    (
        "metadata/metadata.proto",
        "syntax = 'proto3'; package metadata; import 'google/protobuf/descriptor.proto';
         extend google.protobuf.FieldOptions { string metadata_key = 50001; string metadata_value = 50002; }",
    ),
    (
        "additionalTypes/decimal.proto",
        "syntax = 'proto3'; package additionalTypes;
         message Decimal { int64 units = 1; int32 fraction = 2; uint32 precision = 3; int32 scale = 4; }",
    ),
];

type Result<T, E = RegistryError> = std::result::Result<T, E>;

/// A client of one Glue registry. Each `timeout` limits one request with its retries.
#[derive(Debug)]
pub(super) struct GlueClient {
    address: GlueAddress,
    transport: Transport,
}

impl GlueClient {
    /// Uses the TLS and AWS properties and the proxy of `config`.
    pub fn new(address: GlueAddress, config: &ClientConfig) -> Result<GlueClient> {
        Ok(GlueClient { transport: Transport::new(&address, config)?, address })
    }

    /// Returns the version with this UUID, from any registry of the account in the region.
    pub fn schema(&self, id: Guid, timeout: Option<Duration>) -> Result<SchemaText> {
        let input = json!({ "SchemaVersionId": id.to_string() });
        let output =
            self.transport.call("GetSchemaVersion", &input, GlueErrorKind::UnknownId, timeout)?;
        schema_text(&output).map_err(|reason| self.transport.malformed(&reason))
    }

    /// Returns a version that producers may use.
    pub fn version(
        &self,
        name: &str,
        version: Version,
        timeout: Option<Duration>,
    ) -> Result<SubjectVersion> {
        let (number, missing) = match version {
            Version::Latest => (json!({ "LatestVersion": true }), GlueErrorKind::UnknownSchema),
            Version::Number(number) => {
                (json!({ "VersionNumber": number }), GlueErrorKind::UnknownVersion)
            }
        };
        let input = json!({ "SchemaId": self.schema_id(name)?, "SchemaVersionNumber": number });
        let output = self.transport.call("GetSchemaVersion", &input, missing, timeout)?;
        let malformed = |reason: String| self.transport.malformed(&reason);
        let status = string(&output, "Status").map_err(malformed)?;
        if status == AVAILABLE {
            return subject_version(name, &output).map_err(malformed);
        }

        // A version that fails the compatibility check still takes a number.
        if version == Version::Latest
            && let Some(number) = self.versions(name, timeout)?.pop()
        {
            return self.version(name, Version::Number(number), timeout);
        }
        let message = format!(
            "version {version} of schema '{name}' at {} has the status {}",
            self.address.url(),
            visible(&status)
        );
        Err(RegistryError::Glue { kind: GlueErrorKind::UnknownVersion, message })
    }

    /// Returns the sorted names of the schemas.
    pub fn names(&self, timeout: Option<Duration>) -> Result<Vec<String>> {
        let input = json!({ "RegistryId": { "RegistryName": self.address.registry } });
        let items = self.list("ListSchemas", input, GlueErrorKind::Other, timeout)?;
        let names: Result<Vec<_>, _> = items.iter().map(|it| string(it, "SchemaName")).collect();
        let mut names = names.map_err(|reason| self.transport.malformed(&reason))?;
        names.sort_unstable();
        Ok(names)
    }

    /// Returns the sorted numbers of the versions that producers may use.
    pub fn versions(&self, name: &str, timeout: Option<Duration>) -> Result<Vec<i32>> {
        let input = json!({ "SchemaId": self.schema_id(name)? });
        let items =
            self.list("ListSchemaVersions", input, GlueErrorKind::UnknownSchema, timeout)?;
        let available = items.iter().filter(|item| item["Status"] == AVAILABLE);
        let numbers: Result<Vec<_>, _> = available.map(|it| integer(it, "VersionNumber")).collect();
        let mut numbers = numbers.map_err(|reason| self.transport.malformed(&reason))?;
        numbers.sort_unstable();
        Ok(numbers)
    }

    /// Returns the items of all pages. Even an empty page may have a next one.
    fn list(
        &self,
        operation: &str,
        mut input: Value,
        missing: GlueErrorKind,
        timeout: Option<Duration>,
    ) -> Result<Vec<Value>> {
        let mut items = Vec::new();
        input["MaxResults"] = json!(PAGE_ITEMS);
        for _ in 0..PAGES_MAX {
            let page = self.transport.call(operation, &input, missing, timeout)?;
            items.extend(page["Schemas"].as_array().into_iter().flatten().cloned());
            let Some(token) = page["NextToken"].as_str().filter(|token| !token.is_empty()) else {
                return Ok(items);
            };
            input["NextToken"] = json!(token);
        }
        Err(self.transport.malformed(&format!("{operation} has more than {PAGES_MAX} pages")))
    }

    fn schema_id(&self, name: &str) -> Result<Value> {
        if !address::is_name(name) {
            let message = format!("'{}' cannot be the name of a schema in Glue", visible(name));
            return Err(RegistryError::Glue { kind: GlueErrorKind::UnknownSchema, message });
        }
        Ok(json!({ "RegistryName": self.address.registry, "SchemaName": name }))
    }
}

/// Parses a schema that Glue has returned.
pub(super) fn parse(text: &SchemaText) -> Result<Schema> {
    let is_imported =
        |name: &str| text.schema_type == SchemaType::Protobuf && text.schema.contains(name);
    let imports = IMPORTS.into_iter().filter(|(name, _)| is_imported(name));
    let imports = imports
        .map(|(name, text)| ResolvedReference { name: name.to_owned(), text: text.to_owned() });
    Schema::parse_as(Origin::Registered, text.schema_type, &text.schema, &Vec::from_iter(imports))
        .map_err(|error| RegistryError::Schema(error.to_string()))
}

fn schema_text(output: &Value) -> Result<SchemaText, String> {
    let format = string(output, "DataFormat")?;
    let schema_type =
        SchemaType::from_name(&format).ok_or_else(|| format!("unknown DataFormat {format}"))?;
    let schema = string(output, "SchemaDefinition")?;
    Ok(SchemaText { schema_type, schema, references: Vec::new() })
}

fn subject_version(name: &str, output: &Value) -> Result<SubjectVersion, String> {
    Ok(SubjectVersion {
        subject: name.to_owned(),
        version: integer(output, "VersionNumber")?,
        id: 0,
        guid: Some(string(output, "SchemaVersionId")?.parse()?),
        deleted: false,
        text: schema_text(output)?,
        encrypts: false,
    })
}
