//! Signs OAuth tokens, and starts a broker that accepts them.

use std::fs;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use tempfile::NamedTempFile;

use super::node::Node;

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

/// A JWKS with these key ids and seeds.
pub fn jwks(keys: &[(&str, u8)]) -> String {
    let jwk = |(kid, seed): &(&str, u8)| json!({ "kty": "OKP", "crv": "Ed25519", "kid": kid, "x": BASE64.encode(key(*seed).public_key()) });
    json!({ "keys": keys.iter().map(jwk).collect::<Value>() }).to_string()
}

pub fn now() -> i64 {
    jiff::Timestamp::now().as_second()
}

pub fn sign(header: &Value, claims: &Value, seed: u8) -> String {
    let signed =
        format!("{}.{}", BASE64.encode(header.to_string()), BASE64.encode(claims.to_string()));
    format!("{signed}.{}", BASE64.encode(key(seed).sign(signed.as_bytes())))
}

pub fn token_with(claims: &Value) -> String {
    sign(&json!({ "alg": "EdDSA" }), claims, 1)
}

pub fn broker(url: &str, configs: &[&str]) -> Node {
    let url = format!("sasl.oauthbearer.jwks.endpoint.url={url}");
    let configs = [&["sasl.enabled.mechanisms=OAUTHBEARER", &url], configs].concat();
    Node::start_with(&configs.into_iter().flat_map(|config| ["--set", config]).collect::<Vec<_>>())
}

pub fn broker_with_file(configs: &[&str]) -> (Node, NamedTempFile) {
    let file = NamedTempFile::new().unwrap();
    fs::write(&file, jwks(&[("a", 1)])).unwrap();
    (broker(&format!("file://{}", file.path().display()), configs), file)
}
