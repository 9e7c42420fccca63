//! Resolves secret references such as `${env:NAME}` in the passwords of `cluster.yaml`.

use klog::cluster::Environment;
use klog::internal::config::properties::providers::Providers;

use crate::error::Failure;

/// Replaces the references. Text that only looks like one would be a password that anyone can
/// guess, so it is an error. Messages never show a password.
pub fn resolve(environment: &mut Environment) -> Result<(), Failure> {
    let providers = Providers::predeclared(environment.directory());
    let resolved = environment.resolve_passwords(&|password| {
        if providers.has_literal_variable(password) {
            let reason = "it looks like a variable, but is not a reference; to read it from the \
                 environment, write \"${env:NAME}\"";
            return Err(reason.to_owned());
        }
        providers.substitute(password)
    });
    Ok(resolved?)
}
