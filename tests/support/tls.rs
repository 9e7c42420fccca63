//! The certificates and keys in `tests/tls`.

use std::path::Path;

pub fn file(name: &str) -> String {
    format!("{}/tests/tls/{name}", env!("CARGO_MANIFEST_DIR"))
}

pub fn pem(name: &str) -> String {
    file(&format!("{name}.pem"))
}

/// Writes a PEM key store as Kafka expects it, with the key and the certificate in one file.
pub fn key_store(dir: &Path, name: &str) -> String {
    let file = dir.join("keystore.pem");
    let parts = [format!("{name}-key"), name.to_owned()]
        .map(|part| std::fs::read_to_string(pem(&part)).unwrap());
    std::fs::write(&file, parts.concat()).unwrap();
    file.to_str().unwrap().to_owned()
}
