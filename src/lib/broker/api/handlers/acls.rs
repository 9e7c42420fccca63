//! Parses ACL bindings and filters for the ACL handlers.

use crate::protocol::api::k30_create_acls::RequestCreation;
use crate::protocol::api::k31_delete_acls::RequestFilter;
use crate::security::{
    Acl, AclEntry, AclFilter, AclOperation, PatternFilter, PatternType, Permission, ResourceKind,
};
use crate::types::Subnet;

/// The error message of the ACL APIs if there is no authorizer.
pub const NO_AUTHORIZER: &str = "No Authorizer is configured on the broker";

/// Kafka's code for `ANY` in a filter.
const ANY_NUMBER: i8 = 1;

fn parse_code<T>(number: i8, what: &str, of_number: impl Fn(i8) -> Option<T>) -> Result<T, String> {
    of_number(number).ok_or_else(|| format!("Invalid {what} {number}"))
}

/// Parses and validates an ACL binding.
pub fn acl(requested: RequestCreation) -> Result<Acl, String> {
    if requested.host.contains('/') && Subnet::parse(&requested.host).is_none() {
        return Err(format!("Invalid CIDR notation '{}'", requested.host));
    }
    let rule = AclEntry {
        principal: requested.principal,
        host: requested.host,
        operation: parse_code(requested.operation, "operation", AclOperation::of_number)?,
        permission: parse_code(requested.permission_type, "permissionType", Permission::of_number)?,
    };
    let acl = Acl {
        kind: parse_code(requested.resource_type, "resourceType", ResourceKind::of_number)?,
        name: requested.resource_name,
        pattern: parse_code(
            requested.resource_pattern_type,
            "patternType",
            PatternType::of_number,
        )?,
        rule,
    };
    acl.checked().map_err(|error| error.to_string())
}

/// Parses an ACL filter.
pub fn filter(requested: RequestFilter) -> Result<AclFilter, String> {
    fn any_or<T>(
        number: i8,
        what: &str,
        of_number: impl Fn(i8) -> Option<T>,
    ) -> Result<Option<T>, String> {
        if number == ANY_NUMBER { Ok(None) } else { parse_code(number, what, of_number).map(Some) }
    }
    Ok(AclFilter {
        kind: any_or(requested.resource_type_filter, "resourceType", ResourceKind::of_number)?,
        name: requested.resource_name_filter,
        pattern: parse_code(
            requested.pattern_type_filter,
            "patternType",
            PatternFilter::of_number,
        )?,
        principal: requested.principal_filter,
        host: requested.host_filter,
        operation: any_or(requested.operation, "operation", AclOperation::of_number)?,
        permission: any_or(requested.permission_type, "permissionType", Permission::of_number)?,
    })
}
