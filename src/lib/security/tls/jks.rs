//! Reads Java's JKS keystore format (OpenJDK's `JavaKeyStore` and `KeyProtector`).
//!
//! Integers are big-endian. A string has a 2-byte length prefix, and a blob a 4-byte one. Passwords
//! are hashed as UTF-16.
//!
//! | Bytes | Field |
//! |---|---|
//! | 4 | [`MAGIC`] |
//! | 4 | Version: 1, or 2 if a string before each certificate names its type |
//! | 4 | Number of entries. Each has a tag (4), an alias (string), a timestamp (8), and then: |
//! | | Tag 1: an encrypted key (blob), a count (4), and that many certificates (blobs), leaf first |
//! | | Tag 2: a trusted certificate (blob) |
//! | 20 | SHA-1 of the password, [`CHECKSUM_SALT`] and all preceding bytes |

use der::Decode as _;
use der::asn1::AnyRef;
use sha1::{Digest as _, Sha1};

/// The first bytes of a JKS file.
pub const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const CHECKSUM_SALT: &[u8] = b"Mighty Aphrodite";
const DIGEST_BYTES: usize = 20;

/// A private key with its chain, or a trusted certificate.
pub struct Entry<'a> {
    /// The alias.
    pub name: String,
    /// The input of [`decrypt_key`]. `None` for a trusted certificate.
    pub encrypted_key: Option<&'a [u8]>,
    /// DER-encoded.
    pub certificates: Vec<&'a [u8]>,
}

/// Returns the entries of a file, which needs no password. Returns `None` if the file is truncated
/// or not JKS.
pub fn entries(file: &[u8]) -> Option<Vec<Entry<'_>>> {
    let mut input = Input(file.strip_prefix(&MAGIC)?);
    let has_type_names = input.number(4).filter(|version| (1..=2).contains(version))? == 2;
    let mut entries = Vec::new();
    for _ in 0..input.number(4)? {
        let tag = input.number(4)?;
        let name = input.length_prefixed(2)?;
        let _time = input.take(8)?;
        let (encrypted_key, count) = match tag {
            1 => (Some(input.length_prefixed(4)?), input.number(4)?),
            2 => (None, 1),
            _ => return None,
        };
        let mut certificates = Vec::new();
        for _ in 0..count {
            if has_type_names {
                input.length_prefixed(2)?;
            }
            certificates.push(input.length_prefixed(4)?);
        }
        entries.push(Entry {
            name: String::from_utf8_lossy(name).into_owned(),
            encrypted_key,
            certificates,
        });
    }
    input.take(DIGEST_BYTES)?;
    Some(entries)
}

/// Returns whether the file is intact and was written with `password`.
pub fn verify_checksum(file: &[u8], password: &str) -> bool {
    file.split_last_chunk()
        .is_some_and(|(body, checksum)| digest(password, &[CHECKSUM_SALT, body]) == *checksum)
}

/// Returns the key in PKCS #8, or `None` if the password is wrong.
///
/// `encrypted` is an `EncryptedPrivateKeyInfo`. Its data is a salt, the key XORed with a chain of
/// digests that starts at the salt, and the digest of the key.
pub fn decrypt_key(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let data = Vec::<AnyRef<'_>>::from_der(encrypted).ok()?.get(1)?.value();
    let (salt, rest) = data.split_first_chunk::<DIGEST_BYTES>()?;
    let (ciphertext, check) = rest.split_last_chunk()?;
    let keystream = std::iter::successors(Some(*salt), |before| Some(digest(password, &[before])))
        .skip(1)
        .flatten();
    let key: Vec<u8> =
        ciphertext.iter().zip(keystream).map(|(byte, keystream)| byte ^ keystream).collect();
    (digest(password, &[&key]) == *check).then_some(key)
}

fn digest(password: &str, parts: &[&[u8]]) -> [u8; DIGEST_BYTES] {
    let mut digest = Sha1::new();
    for unit in password.encode_utf16() {
        digest.update(unit.to_be_bytes());
    }
    for part in parts {
        digest.update(part);
    }
    digest.finalize().into()
}

/// The unread part of a file.
struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, bytes_len: usize) -> Option<&'a [u8]> {
        self.0.split_off(..bytes_len)
    }

    fn number(&mut self, bytes_len: usize) -> Option<usize> {
        Some(self.take(bytes_len)?.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Reads bytes that are preceded by their length, an integer of `count_bytes_len` bytes.
    fn length_prefixed(&mut self, count_bytes_len: usize) -> Option<&'a [u8]> {
        let count = self.number(count_bytes_len)?;
        self.take(count)
    }
}
