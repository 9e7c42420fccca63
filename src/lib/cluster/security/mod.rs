//! The generated credentials and the OAuth token issuer of a secured cluster.

pub(crate) mod credentials;
pub(crate) mod issuer;
