//! Caches decrypted key stores, because deriving a key from a password is slow on purpose.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use sha2::{Digest as _, Sha256};

const ENTRIES_MAX: usize = 16;

/// Decrypted stores by the digest of their bytes and password. A replaced file has another digest,
/// so certificates can still be rotated.
pub(super) struct DecryptedCache<T>(Mutex<VecDeque<([u8; 32], Arc<T>)>>);

impl<T> DecryptedCache<T> {
    pub const fn new() -> DecryptedCache<T> {
        DecryptedCache(Mutex::new(VecDeque::new()))
    }

    /// Returns the cached result, or calls `decrypt` with the bytes and the password. Errors are
    /// not cached.
    pub fn get<E>(
        &self,
        bytes: &[u8],
        password: &str,
        decrypt: impl FnOnce(&[u8], &str) -> Result<T, E>,
    ) -> Result<Arc<T>, E> {
        let digest: [u8; 32] = Sha256::new()
            .chain_update(Sha256::digest(bytes))
            .chain_update(password)
            .finalize()
            .into();
        // Held while decrypting, so that connections that open together share the work.
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, decrypted)) = entries.iter().find(|(known, _)| *known == digest) {
            return Ok(Arc::clone(decrypted));
        }
        let decrypted = Arc::new(decrypt(bytes, password)?);
        entries.truncate(ENTRIES_MAX - 1);
        entries.push_front((digest, Arc::clone(&decrypted)));
        Ok(decrypted)
    }
}
