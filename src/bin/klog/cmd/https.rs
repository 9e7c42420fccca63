//! Loads the certificate of the registry or the console from its flags.

use klog::client::{KeyStore, Password, StoreSource};
use klog::internal::registry::ServerTls;

use crate::error::{Code, Failure};

const PASSWORD_VARIABLE: &str = "KLOG_TLS_KEY_PASSWORD";

/// Loads the files of `--PREFIXtls-cert` and `--PREFIXtls-key`. Returns `None` if neither is set.
pub fn load(
    cert: Option<&str>,
    key: Option<&str>,
    prefix: &str,
) -> Result<Option<ServerTls>, Failure> {
    let file = |path: &str| StoreSource::File(path.to_owned());
    let store = match (cert.map(file), key.map(file)) {
        (None, None) => return Ok(None),
        (None, Some(_)) => {
            return Err(Failure::usage(format!("--{prefix}tls-key needs --{prefix}tls-cert")));
        }
        (source, key) => KeyStore {
            source,
            key,
            password: std::env::var(PASSWORD_VARIABLE).ok().map(Password::new),
            key_password: None,
        },
    };
    ServerTls::load(&store).map(Some).map_err(|error| {
        let hint = format!(
            "pass a separate key with --{prefix}tls-key, and the password of an encrypted one in \
             {PASSWORD_VARIABLE}"
        );
        Failure::failed(Code::Io, format!("--{prefix}tls-cert: {error}")).hint(hint)
    })
}
