//! Loads certificates and keys from PEM, PKCS #12, JKS or a single DER certificate. As in Java, the
//! format is detected from the content.

use std::io;
use std::path::Path;
use std::sync::Arc;

use der::asn1::{AnyRef, ObjectIdentifier};
use der::{Decode as _, Encode as _, Tag, TagNumber, Tagged as _};
use p12_keystore::error::Error as Pkcs12Error;
use p12_keystore::{
    CertificateBag, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy, Pkcs12Limits,
};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use tokio_rustls::rustls::sign::CertifiedKey;

use super::algorithms::key_type;
use super::decrypted::DecryptedCache;
use super::jks;
use super::trust::{self, TrustedCertificates};
use crate::config::text;
use crate::security::Password;

const TRUST_PASSWORD: &str = "ssl.truststore.password";
const STORE_PASSWORD: &str = "ssl.keystore.password";
const KEY_PASSWORD: &str = "ssl.key.password";
/// The PEM label of an encrypted key (RFC 7468, section 11).
const ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY-----";
const UNKNOWN_FORMAT: &str = "not a PEM, PKCS #12 or JKS file; convert other Java keystores with \
     'keytool -importkeystore -deststoretype PKCS12'";
const SUPPORTED_KEYS: &str =
    "create a certificate with an RSA (2048 to 4096 bits), P-256, P-384 or Ed25519 key";
const UNSUPPORTED_CIPHER: &str =
    "unsupported private key encryption; convert the key with 'openssl pkcs8 -topk8 -in FILE'";

type Certificates = Vec<CertificateDer<'static>>;

/// The location of certificates or a private key.
#[derive(Clone, Debug, PartialEq)]
pub enum StoreSource {
    /// A file path. For a truststore, it may also be a directory.
    File(String),
    /// PEM text from a property value. Line breaks are optional (KIP-651).
    Text(Password),
}

/// The certificates used to verify the peer.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct TrustStore {
    /// `ssl.truststore.location` or an equivalent property. `None` uses the system truststore.
    pub source: Option<StoreSource>,
    /// `ssl.truststore.password`. Optional for JKS.
    pub password: Option<Password>,
}

/// A certificate chain and its private key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct KeyStore {
    /// `ssl.keystore.location` or an equivalent property.
    pub source: Option<StoreSource>,
    /// `ssl.key.location` or an equivalent property: the PEM key, if it is stored separately from
    /// the certificate.
    pub key: Option<StoreSource>,
    /// `ssl.keystore.password`.
    pub password: Option<Password>,
    /// `ssl.key.password`, if it differs from the keystore password.
    pub key_password: Option<Password>,
}

/// The content of a store, by format.
enum Content {
    Pem(String),
    Certificate(Vec<u8>),
    Pkcs12(Vec<u8>),
    Jks(Vec<u8>),
}

impl TrustStore {
    /// Fails, naming the file, if there is no usable certificate.
    pub(crate) fn read(&self) -> io::Result<TrustedCertificates> {
        let (certificates, location) = match &self.source {
            None => (
                rustls_native_certs::load_native_certs().certs,
                "the system truststore (override it with ssl.ca.location)",
            ),
            Some(StoreSource::File(dir)) if Path::new(dir).is_dir() => (
                rustls_native_certs::load_certs_from_paths(None, Some(Path::new(dir))).certs,
                dir.as_str(),
            ),
            Some(source) => (
                self.certificates(source).map_err(|reason| invalid_input(reason, source.name()))?,
                source.name(),
            ),
        };
        TrustedCertificates::new(certificates)
            .ok_or_else(|| invalid_input("no usable certificate found", location))
    }

    /// As in Java, the CAs in a private key's chain are not trusted. One file can therefore be both
    /// keystore and truststore.
    fn certificates(&self, source: &StoreSource) -> Result<Certificates, String> {
        let password = self.password.as_ref();
        Ok(match source.read()? {
            Content::Pem(pem) => pem_certificates(&pem)?,
            Content::Certificate(der) => vec![der.into()],
            Content::Jks(file) => {
                let entries = jks_entries(&file, password, TRUST_PASSWORD)?;
                entries
                    .iter()
                    .filter_map(|entry| Some(entry.certificates.first()?.to_vec().into()))
                    .collect()
            }
            Content::Pkcs12(file) => {
                let archive = open_archive(&file, password);
                let archive =
                    archive.map_err(|error| pkcs12_failure(&error, password, TRUST_PASSWORD))?;
                // OpenSSL does not mark certificates as trusted.
                let is_trusted = |bag: &&CertificateBag| {
                    bag.trusted || bag.local_key_id.is_some() || archive.keys.is_empty()
                };
                archive
                    .certs
                    .iter()
                    .filter(is_trusted)
                    .map(|bag| bag.cert.as_der().to_vec().into())
                    .collect()
            }
        })
    }
}

impl KeyStore {
    /// Reads the keystore of a server that asks for no client certificates.
    pub(crate) fn acceptor(&self) -> io::Result<tokio_rustls::TlsAcceptor> {
        use tokio_rustls::rustls::{ServerConfig, sign::SingleCertAndKey};

        let key = self.read()?.ok_or_else(|| io::Error::other("no certificate is configured"))?;
        let config = ServerConfig::builder_with_provider(super::trust::provider())
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .with_no_client_auth()
            .with_cert_resolver(std::sync::Arc::new(SingleCertAndKey::from(key)));
        Ok(std::sync::Arc::new(config).into())
    }

    /// Returns `None` if no keystore is configured. An error names the file that cannot be used.
    pub(crate) fn read(&self) -> io::Result<Option<CertifiedKey>> {
        let Some(source) = &self.source else { return Ok(None) };
        let failed = |reason: String| invalid_input(reason, source.name());
        let key_source = self.key.as_ref().unwrap_or(source);
        let pem_key =
            || self.pem_key(key_source).map_err(|reason| invalid_input(reason, key_source.name()));
        let (certificates, key) = match source.read().map_err(failed)? {
            Content::Jks(file) => self.read_jks(&file).map_err(failed)?,
            Content::Pkcs12(file) => self.read_pkcs12(&file).map_err(failed)?,
            Content::Pem(pem) => (pem_certificates(&pem).map_err(failed)?, pem_key()?),
            Content::Certificate(der) => (vec![der.into()], pem_key()?),
        };

        let own = certificates
            .first()
            .and_then(|der| trust::parsed(der))
            .ok_or_else(|| failed("no certificate found".to_owned()))?;
        let key = trust::provider().key_provider.load_private_key(key).map_err(|_| {
            let kind = key_type(&own);
            failed(format!("unsupported private key ({kind}); {SUPPORTED_KEYS}"))
        })?;

        // rustls does not make this check for an X.509 v1 certificate.
        if key.public_key().is_some_and(|public| public.as_ref() != own.public_key().raw) {
            return Err(failed(format!(
                "the first certificate does not match the private key in {}",
                key_source.name()
            )));
        }
        Ok(Some(CertifiedKey::new(certificates, key)))
    }

    fn key_password(&self) -> Option<&Password> {
        self.key_password.as_ref().or(self.password.as_ref())
    }

    fn read_jks(&self, file: &[u8]) -> Result<(Certificates, PrivateKeyDer<'static>), String> {
        let entries = jks_entries(file, self.password.as_ref(), STORE_PASSWORD)?;
        let keys = entries.iter().filter_map(|entry| {
            Some((entry.name.as_str(), (entry.encrypted_key?, &entry.certificates)))
        });
        let (encrypted, certificates) = only_key(keys.collect())?;
        let key = jks::decrypt_key(encrypted, self.key_password().map_or("", Password::reveal))
            .ok_or_else(|| self.key_password_error())?;
        Ok((
            certificates.iter().map(|der| der.to_vec().into()).collect(),
            PrivatePkcs8KeyDer::from(key).into(),
        ))
    }

    fn read_pkcs12(&self, file: &[u8]) -> Result<(Certificates, PrivateKeyDer<'static>), String> {
        // PKCS #12 uses one password for the store and the key.
        let password = self.password.as_ref().or(self.key_password.as_ref());
        let store = open_key_store(file, password)
            .map_err(|error| pkcs12_failure(&error, password, STORE_PASSWORD))?;
        let keys = store.entries().filter_map(|(name, entry)| match entry {
            KeyStoreEntry::PrivateKeyChain(chain) => Some((name.as_str(), chain)),
            KeyStoreEntry::Certificate(_) | KeyStoreEntry::Secret(_) => None,
        });
        let chain = only_key(keys.collect())?;
        let key = PrivatePkcs8KeyDer::from(chain.key().as_der().to_vec());
        Ok((
            chain.certs().iter().map(|certificate| certificate.as_der().to_vec().into()).collect(),
            key.into(),
        ))
    }

    fn pem_key(&self, key_source: &StoreSource) -> Result<PrivateKeyDer<'static>, String> {
        let no_key = || "no PEM private key found".to_owned();
        let Content::Pem(pem) = key_source.read()? else { return Err(no_key()) };
        if let Ok(key) = PrivateKeyDer::from_pem_slice(pem.as_bytes()) {
            return Ok(key);
        }

        // The PEM parser skips labels that it does not know.
        let encrypted = PrivatePkcs8KeyDer::from_pem_slice(
            pem.replace(ENCRYPTED, "PRIVATE KEY-----").as_bytes(),
        )
        .map_err(|_| no_key())?;
        let store = wrap_in_pkcs12(encrypted.secret_pkcs8_der()).map_err(|_| no_key())?;
        let opened = open_archive(&store, self.key_password());
        // With a wrong password, the padding looks valid one time in 256 and parsing fails instead.
        // So most errors mean a wrong password.
        let is_unknown = |error: &Pkcs12Error| {
            matches!(
                error,
                Pkcs12Error::UnsupportedEncryptionScheme | Pkcs12Error::InvalidParameters
            )
        };
        let opened = opened.map_err(|error| {
            if is_unknown(&error) {
                UNSUPPORTED_CIPHER.to_owned()
            } else {
                self.key_password_error()
            }
        })?;
        Ok(PrivatePkcs8KeyDer::from(opened.keys.last().ok_or_else(no_key)?.key.as_der().to_vec())
            .into())
    }

    fn key_password_error(&self) -> String {
        match self.key_password {
            Some(_) => format!("cannot decrypt the private key: wrong {KEY_PASSWORD}"),
            None => format!("the private key is encrypted; set {KEY_PASSWORD}"),
        }
    }
}

impl StoreSource {
    /// Returns whether `name` is a supported value of `ssl.keystore.type`.
    pub(crate) fn is_supported_type(name: &str) -> bool {
        ["PEM", "PKCS12", "JKS"].iter().any(|kind| kind.eq_ignore_ascii_case(name))
    }

    fn name(&self) -> &str {
        match self {
            StoreSource::File(path) => path,
            StoreSource::Text(_) => "inline PEM property",
        }
    }

    fn read(&self) -> Result<Content, String> {
        let bytes = match self {
            StoreSource::File(path) => std::fs::read(path).map_err(|error| error.to_string())?,
            StoreSource::Text(text) => {
                let boundaries =
                    regex::Regex::new("-----(BEGIN|END) [A-Z0-9 ]+-----").expect("is a pattern");
                // A shell does not expand a backslash followed by `n`.
                return Ok(Content::Pem(
                    boundaries
                        .replace_all(&text.reveal().replace("\\n", "\n"), "\n$0\n")
                        .into_owned(),
                ));
            }
        };

        if bytes.starts_with(&jks::MAGIC) {
            return Ok(Content::Jks(bytes));
        }
        // PKCS #12 and DER certificates are both ASN.1 sequences. PKCS #12 starts with an integer
        // version (RFC 7292, section 4).
        match Vec::<AnyRef<'_>>::from_der(&bytes).ok().and_then(|parts| Some(parts.first()?.tag()))
        {
            Some(Tag::Integer) => return Ok(Content::Pkcs12(bytes)),
            Some(Tag::Sequence) => return Ok(Content::Certificate(bytes)),
            _ => (),
        }

        // Text outside the PEM blocks may have any encoding (RFC 7468, section 2).
        let text = text::decode_lossy(&bytes);
        let is_binary = text.contains(['\0', char::REPLACEMENT_CHARACTER]);
        if is_binary && !text.contains("-BEGIN ") {
            return Err(UNKNOWN_FORMAT.to_owned());
        }
        if text.contains("Proc-Type: 4,ENCRYPTED") {
            Err(UNSUPPORTED_CIPHER.to_owned())
        } else {
            Ok(Content::Pem(text))
        }
    }
}

fn open_archive(
    file: &[u8],
    password: Option<&Password>,
) -> Result<Arc<Pkcs12Archive>, Pkcs12Error> {
    static CACHE: DecryptedCache<Pkcs12Archive> = DecryptedCache::new();
    CACHE.get(file, password.map_or("", Password::reveal), |file, password| {
        Pkcs12Archive::from_pkcs12_with_limits(file, password, &limits())
    })
}

fn open_key_store(
    file: &[u8],
    password: Option<&Password>,
) -> Result<Arc<p12_keystore::KeyStore>, Pkcs12Error> {
    static CACHE: DecryptedCache<p12_keystore::KeyStore> = DecryptedCache::new();
    CACHE.get(file, password.map_or("", Password::reveal), |file, password| {
        p12_keystore::KeyStore::from_pkcs12_with_limits(
            file,
            password,
            Pkcs12ImportPolicy::Strict,
            &limits(),
        )
    })
}

/// scrypt is not allowed, because it may need a GiB of memory.
fn limits() -> Pkcs12Limits {
    Pkcs12Limits::default().allow_scrypt(false)
}

fn pem_certificates(pem: &str) -> Result<Certificates, String> {
    CertificateDer::pem_slice_iter(pem.as_bytes())
        .collect::<Result<_, _>>()
        .map_err(|_| "a PEM certificate is truncated or not valid Base64".to_owned())
}

/// Wraps an encrypted key in a PKCS #12 store (RFC 7292, section 4). The PKCS #12 parser supports
/// PBE-SHA1-3DES, which Kafka's documentation recommends, and the PKCS #8 parser does not.
fn wrap_in_pkcs12(encrypted_key: &[u8]) -> der::Result<Vec<u8>> {
    const DATA: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.7.1");
    const KEY_BAG: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.12.10.1.2");
    let tagged = |tag, inside: &[u8]| AnyRef::new(tag, inside)?.to_der();
    let of_kind = |kind: ObjectIdentifier, inside: &[u8]| {
        let inside =
            tagged(Tag::ContextSpecific { constructed: true, number: TagNumber(0) }, inside)?;
        tagged(Tag::Sequence, &[kind.to_der()?, inside].concat())
    };
    let list_of =
        |one: Vec<u8>| of_kind(DATA, &tagged(Tag::OctetString, &tagged(Tag::Sequence, &one)?)?);
    let version = 3_u8.to_der()?;
    let safes = list_of(list_of(of_kind(KEY_BAG, encrypted_key)?)?)?;
    tagged(Tag::Sequence, &[version, safes].concat())
}

/// Returns the entries of a JKS file. `setting` names the password's property in errors.
fn jks_entries<'a>(
    file: &'a [u8],
    password: Option<&Password>,
    setting: &str,
) -> Result<Vec<jks::Entry<'a>>, String> {
    let entries = jks::entries(file).ok_or("the JKS file is truncated or corrupt")?;
    match password {
        Some(password) if !jks::verify_checksum(file, password.reveal()) => {
            Err(format!("wrong {setting}"))
        }
        Some(_) | None => Ok(entries),
    }
}

/// Describes a PKCS #12 error. `setting` names the password's property.
fn pkcs12_failure(error: &Pkcs12Error, password: Option<&Password>, setting: &str) -> String {
    use Pkcs12Error::{MacError, Pkcs5Error, UnpadError};
    match (error, password) {
        (MacError(_) | Pkcs5Error(_) | UnpadError, Some(_)) => format!("wrong {setting}"),
        (MacError(_) | Pkcs5Error(_) | UnpadError, None) => {
            format!("the file is password-protected; set {setting}")
        }
        (error, _) => format!(
            "cannot read the file as PKCS #12 ({error}); convert it to PEM with 'openssl pkcs12 \
             -nodes -in FILE'"
        ),
    }
}

/// Fails if there are several keys, because the wrong one would authenticate as another principal.
fn only_key<T>(mut keys: Vec<(&str, T)>) -> Result<T, String> {
    if keys.len() > 1 {
        let names: Vec<&str> = keys.iter().map(|(name, _)| *name).collect();
        return Err(format!(
            "found several private keys ({}); extract one with 'keytool -importkeystore -srcalias \
             NAME'",
            names.join(", ")
        ));
    }
    keys.pop()
        .map(|(_, key)| key)
        .ok_or_else(|| "no private key found; is this a truststore?".to_owned())
}

pub(crate) fn invalid_input(error: impl std::fmt::Display, location: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, format!("{location}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(name: &str) -> String {
        format!("{}/tests/tls/{name}", env!("CARGO_MANIFEST_DIR"))
    }

    fn file(name: &str) -> Option<StoreSource> {
        (!name.is_empty()).then(|| StoreSource::File(path(name)))
    }

    fn password(text: &str) -> Option<Password> {
        (!text.is_empty()).then(|| Password::new(text))
    }

    fn certificate(name: &str) -> CertificateDer<'static> {
        CertificateDer::from_pem_file(path(&format!("{name}.pem"))).expect("is there")
    }

    /// Checks for the expected certificates, or for an error that contains the expected text.
    #[track_caller]
    fn check(read: io::Result<Certificates>, expected: Result<&[&str], &str>, case: &str) {
        match (read, expected) {
            (Ok(read), Ok(names)) => {
                assert!(read.into_iter().eq(names.iter().map(|name| certificate(name))), "{case}")
            }
            (Err(error), Err(text)) => assert!(error.to_string().contains(text), "{case}: {error}"),
            (read, _) => panic!("{case}: {:?}", read.map(|read| read.len())),
        }
    }

    fn own(store: &KeyStore) -> io::Result<Certificates> {
        Ok(store.read()?.expect("is set").cert)
    }

    #[test]
    fn truststores_load_in_every_format() {
        const CA: Result<&[&str], &str> = Ok(&["ca"]);
        for (name, given, expected) in [
            ("ca.pem", "unused", CA),
            ("ca.der", "", CA),
            ("trust.jks", "store-pw", CA),
            ("trust.jks", "", CA),
            ("trust.jks", "other", Err("trust.jks: wrong ssl.truststore.password")),
            ("trust.p12", "store-pw", CA),
            ("trust.p12", "", Err("the file is password-protected; set ssl.truststore.password")),
            ("trust.p12", "other", Err("wrong ssl.truststore.password")),
            ("trust-openssl.p12", "", CA),
            // These files also contain the CA, which must not become trusted.
            ("client.jks", "store-pw", Ok(&["client"])),
            ("client.p12", "store-pw", Ok(&["client"])),
            ("client-key.pem", "", Err("no usable certificate found")),
        ] {
            let store = TrustStore { source: file(name), password: password(given) };
            check(store.read().map(|trusted| trusted.certificates), expected, name);
        }
    }

    #[test]
    fn a_truststore_can_be_a_directory() {
        let dir = tempfile::tempdir().expect("a directory");
        let store = TrustStore {
            source: Some(StoreSource::File(dir.path().display().to_string())),
            password: None,
        };
        check(
            store.read().map(|trusted| trusted.certificates),
            Err("no usable certificate found"),
            "empty",
        );
        std::os::unix::fs::symlink(path("ca.pem"), dir.path().join("ca.crt")).expect("links");
        check(store.read().map(|trusted| trusted.certificates), Ok(&["ca"]), "with one");
    }

    #[test]
    fn keystores_load_in_every_format() {
        const CHAIN: Result<&[&str], &str> = Ok(&["client", "ca"]);
        for (name, key, store_password, key_password, expected) in [
            ("client.p12", "", "store-pw", "", CHAIN),
            ("client.p12", "", "", "store-pw", CHAIN),
            ("client.p12", "", "other", "", Err("wrong ssl.keystore.password")),
            ("client-openssl.p12", "", "störe-pw", "", CHAIN),
            ("client-legacy.p12", "", "störe-pw", "", CHAIN),
            ("client.jks", "", "store-pw", "key-pw", CHAIN),
            (
                "client.jks",
                "",
                "store-pw",
                "",
                Err("the private key is encrypted; set ssl.key.password"),
            ),
            ("client.jks", "", "store-pw", "other", Err("wrong ssl.key.password")),
            ("client.jks", "", "other", "key-pw", Err("wrong ssl.keystore.password")),
            ("two.jks", "", "store-pw", "", Err("found several private keys")),
            ("trust.jks", "", "store-pw", "", Err("is this a truststore?")),
            ("client.pem", "client-locked.pem", "", "key-pw", Ok(&["client"])),
            ("client.pem", "client-locked-des.pem", "", "key-pw", Ok(&["client"])),
            ("client.pem", "client-locked-java.pem", "", "key-pw", Ok(&["client"])),
            ("client.pem", "client-locked-java.pem", "", "other", Err("wrong ssl.key.password")),
            (
                "client.pem",
                "client-locked.pem",
                "",
                "",
                Err("client-locked.pem: the private key is encrypted"),
            ),
            ("client.pem", "client-locked-old.pem", "", "key-pw", Err("openssl pkcs8 -topk8")),
            ("old.pem", "localhost-key.pem", "", "", Ok(&["old"])),
            (
                "old.pem",
                "client-key.pem",
                "",
                "",
                Err("the first certificate does not match the private key"),
            ),
            ("client.pem", "", "", "", Err("client.pem: no PEM private key found")),
            ("client-key.pem", "", "", "", Err("no certificate found")),
        ] {
            let store = KeyStore {
                source: file(name),
                key: file(key),
                password: password(store_password),
                key_password: password(key_password),
            };
            check(own(&store), expected, &format!("{name} {key} {store_password} {key_password}"));
        }
    }

    #[test]
    fn a_pkcs12_store_is_decrypted_once_for_each_content_and_password() {
        let [keys, trusted] =
            ["client.p12", "trust.p12"].map(|name| std::fs::read(path(name)).expect("is there"));
        let right = password("store-pw");
        let key_store = || open_key_store(&keys, right.as_ref()).expect("opens");
        let archive = |file: &[u8]| open_archive(file, right.as_ref()).expect("opens");
        assert!(Arc::ptr_eq(&key_store(), &key_store()));
        assert!(Arc::ptr_eq(&archive(&trusted), &archive(&trusted)));
        assert_eq!([&keys, &trusted].map(|file| archive(file).keys.len()), [1, 0]);
        assert!(open_key_store(&keys, password("other").as_ref()).is_err());
    }

    #[test]
    fn inline_pem_needs_no_line_breaks() {
        for separator in ["\n", " ", "", "\\n"] {
            let text = |names: &[&str]| {
                let all: String = names
                    .iter()
                    .map(|name| std::fs::read_to_string(path(name)).expect("is there"))
                    .collect();
                Some(StoreSource::Text(Password::new(all.replace('\n', separator))))
            };
            let source = text(&["client.pem", "ca.pem"]);
            let key = text(&["client-locked.pem"]);
            check(
                own(&KeyStore { source, key, password: None, key_password: password("key-pw") }),
                Ok(&["client", "ca"]),
                separator,
            );
        }
    }

    #[test]
    fn any_damage_to_a_jks_file_is_detected() {
        let intact = std::fs::read(path("client.jks")).expect("is there");
        let store = KeyStore {
            password: password("store-pw"),
            key_password: password("key-pw"),
            ..KeyStore::default()
        };
        for at in 0..intact.len() {
            assert!(jks::entries(&intact[..at]).is_none(), "truncated at {at}");
            let mut changed = intact.clone();
            changed[at] ^= 0x80;
            assert!(store.read_jks(&changed).is_err(), "changed at {at}");
        }
    }
}
