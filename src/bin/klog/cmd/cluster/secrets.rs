//! Resolves secret references such as `${env:NAME}` in the passwords of `cluster.yaml`.

use std::path::Path;

use klog::cluster::Environment;
use klog::internal::config::properties::providers::Providers;

use crate::error::Failure;

/// Replaces the references in all passwords.
pub fn resolve(environment: &mut Environment) -> Result<(), Failure> {
    let directory = environment.directory().to_owned();
    Ok(environment.resolve_passwords(&|password| substitute(password, &directory))?)
}

/// Replaces the references in a password of a file in `directory`. Text that only looks like one
/// would be a password that anyone can guess, so it is an error. Messages never show a password.
pub fn substitute(password: &str, directory: &Path) -> Result<String, String> {
    let providers = Providers::predeclared(directory);
    if providers.has_literal_variable(password) {
        let reason = "it looks like a variable, but is not a reference; to read it from the \
             environment, write \"${env:NAME}\"";
        return Err(reason.to_owned());
    }
    providers.substitute(password)
}

/// Returns whether a password references a secret that cannot be read. CI systems give a job that
/// may not read a secret an empty one.
pub fn is_missing(password: &str, directory: &Path) -> bool {
    Providers::predeclared(directory).substitute(password).unwrap_or_default().is_empty()
}
