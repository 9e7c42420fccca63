//! Checks and describes the entities that have quotas.

use crate::client::QuotaOwner;
use crate::tools::ToolError;

/// Rejects names that look like patterns or principals. A quota for them would have no effect.
pub fn check_names(entity: &QuotaOwner) -> Result<(), ToolError> {
    let name = |kind: &str| entity.get(kind)?.as_ref();
    if let Some(user) = name("user").filter(|user| user.ends_with('*') || user.starts_with("User:"))
    {
        let error = ToolError::invalid(format!(
            "invalid --user '{user}': expected an exact user name, without 'User:' or wildcards"
        ));
        return Err(error.hint("use --user NAME, or --user-defaults for all users"));
    }
    if let Some(id) = name("client-id").filter(|id| id.ends_with('*')) {
        let error = ToolError::invalid(format!(
            "invalid --client-id '{id}': expected an exact client id, without wildcards"
        ));
        return Err(error.hint("use --client-defaults for all clients"));
    }
    Ok(())
}

/// Describes an entity for a message: `the default client-id with user 'alice'`.
pub fn describe_entity(entity: &QuotaOwner) -> String {
    let components = entity.iter().map(|(kind, name)| {
        name.as_ref()
            .map_or_else(|| format!("the default {kind}"), |name| format!("{kind} '{name}'"))
    });
    components.collect::<Vec<_>>().join(" with ")
}
