//! The generated credentials and the OAuth token issuer of a secured cluster.

pub(super) mod credentials;
pub(crate) mod issuer;
