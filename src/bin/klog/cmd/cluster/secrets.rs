//! Resolves secret references such as `${env:NAME}` in the passwords of `cluster.yaml`.

use klog::cluster::Environment;
use klog::toolkit::properties::providers::Providers;

use crate::error::Failure;
use crate::output::Output;

/// Replaces the references, and warns about text that only looks like one. Messages never show a
/// password.
pub fn resolve(environment: &mut Environment, out: Output) -> Result<(), Failure> {
    let providers = Providers::predeclared(environment.directory());
    let resolved = environment.resolve_passwords(&|user, password| {
        if providers.has_literal_variable(password) {
            out.warn(format!(
                "the password of user '{user}' looks like a variable but is used literally; \
                 to read it from the environment, write \"${{env:NAME}}\""
            ));
        }
        providers.substitute(password)
    });
    Ok(resolved?)
}
