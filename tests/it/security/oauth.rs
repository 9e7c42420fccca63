//! OAUTHBEARER on the broker: token validation, session expiry and key rotation.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Instant;
use std::{fs, thread};

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD as BASE64};
use klog::internal::protocol::api::k03_metadata::MetadataRequest;
use klog::internal::protocol::api::k17_sasl_handshake::SaslHandshakeRequest;
use klog::internal::protocol::api::k36_sasl_authenticate::SaslAuthenticateRequest;
use klog::internal::protocol::error::ErrorCode;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};

use crate::support::mock_http::MockServer;
use crate::support::oauth::{broker, broker_with_file, jwks, now, sign, token_with};
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::{Node, TEST_TIMEOUT, until};

fn token(kid: &str, seed: u8) -> String {
    sign(
        &json!({ "alg": "EdDSA", "kid": kid }),
        &json!({ "sub": "alice", "exp": now() + 3600 }),
        seed,
    )
}

/// Returns the session lifetime in milliseconds, or `None` once the broker has closed the
/// connection.
fn exchange(raw: &mut RawConnection, message: &str) -> Option<i64> {
    assert_eq!(
        raw.call(1, &SaslHandshakeRequest { mechanism: "OAUTHBEARER".into() }).error_code,
        0
    );
    let mut send = |message: &str| {
        raw.call(1, &SaslAuthenticateRequest { auth_bytes: message.to_owned().into() })
    };
    let mut response = send(message);
    if !response.auth_bytes.is_empty() {
        assert_eq!(response.auth_bytes, r#"{"status":"invalid_token"}"#);
        response = send("\x01");
    } else if response.error_code == 0 {
        return Some(response.session_lifetime_ms);
    }
    assert_eq!(ErrorCode::from(response.error_code), ErrorCode::SaslAuthenticationFailed);
    assert!(raw.read_frame().unwrap().is_none());
    None
}

fn authenticate(raw: &mut RawConnection, token: &str) -> Option<i64> {
    exchange(raw, &format!("n,,\x01auth=Bearer {token}\x01\x01"))
}

fn accepts(node: &Node, token: &str) -> bool {
    authenticate(&mut RawConnection::connect(node.address()).unwrap(), token).is_some()
}

#[test]
fn every_algorithm_is_verified() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/tls/jwks.json");
    let node = broker(&format!("file:{}", path.display()), &[]);
    let vectors: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    let forged = BASE64.encode(json!({ "sub": "admin", "exp": now() + 3600 }).to_string());
    for algorithm in
        ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA"]
    {
        let token = vectors["tokens"][algorithm].as_str().unwrap();
        assert!(accepts(&node, token), "{algorithm}");
        assert!(
            !accepts(&node, &token.replace(token.split('.').nth(1).unwrap(), &forged)),
            "{algorithm}"
        );
    }
    node.wait_for_log("signature is invalid");
    assert!(!node.stderr().contains(&forged));
}

#[test]
fn keys_may_be_encoded_as_loosely_as_kafka_allows() {
    let vectors: Value = serde_json::from_str(include_str!("../../tls/jwks.json")).unwrap();
    let (node, file) = broker_with_file(&[]);
    let canonical: fn(&[u8]) -> String = |bytes| BASE64.encode(bytes);
    for (case, encode, members, expected) in [
        ("canonical", canonical, json!({}), true),
        ("standard alphabet", |bytes| STANDARD.encode(bytes), json!({}), true),
        (
            "line breaks",
            |bytes| STANDARD.encode(bytes).chars().map(|c| format!("{c}\r\n")).collect(),
            json!({}),
            true,
        ),
        ("sign byte", |bytes| BASE64.encode([&[0], bytes].concat()), json!({}), true),
        (
            "trailing bits",
            |bytes| {
                BASE64.encode([bytes, &[0xff]].concat())[..(bytes.len() * 4).div_ceil(3)].to_owned()
            },
            json!({}),
            true,
        ),
        ("null members", canonical, json!({ "use": null, "alg": null, "key_ops": null }), true),
        ("unregistered algorithm name", canonical, json!({ "alg": "SHA256withRSA" }), true),
        ("another algorithm", canonical, json!({ "alg": "RSA-OAEP" }), false),
        ("another key", |bytes| BASE64.encode([&[1], bytes].concat()), json!({}), false),
    ] {
        let mut keys = vectors["keys"].clone();
        for key in keys.as_array_mut().unwrap().iter_mut().filter_map(Value::as_object_mut) {
            for (_, value) in
                key.iter_mut().filter(|(name, _)| ["n", "e", "x", "y"].contains(&name.as_str()))
            {
                *value = encode(&BASE64.decode(value.as_str().unwrap()).unwrap()).into();
            }
            key.extend(members.as_object().unwrap().clone());
        }
        fs::write(&file, json!({ "keys": keys }).to_string()).unwrap();
        for algorithm in ["RS256", "ES256", "ES384"] {
            assert_eq!(
                accepts(&node, vectors["tokens"][algorithm].as_str().unwrap()),
                expected,
                "{case}: {algorithm}"
            );
        }
    }
}

#[test]
fn a_coordinate_may_lack_its_leading_zero() {
    let scheme = &ECDSA_P256_SHA256_FIXED_SIGNING;
    let random = SystemRandom::new();
    let generate = || {
        EcdsaKeyPair::from_pkcs8(
            scheme,
            EcdsaKeyPair::generate_pkcs8(scheme, &random).unwrap().as_ref(),
            &random,
        )
        .unwrap()
    };
    // One key in 256 has such a coordinate.
    let key =
        std::iter::repeat_with(generate).find(|key| key.public_key().as_ref()[1] == 0).unwrap();
    let (x, y) = key.public_key().as_ref()[2..].split_at(31);
    let (node, file) = broker_with_file(&[]);
    fs::write(&file, json!({ "keys": [{ "kty": "EC", "crv": "P-256", "x": BASE64.encode(x), "y": BASE64.encode(y) }] }).to_string())
        .unwrap();
    let signed = [json!({ "alg": "ES256" }), json!({ "sub": "alice", "exp": now() + 3600 })]
        .map(|part| BASE64.encode(part.to_string()))
        .join(".");
    assert!(accepts(
        &node,
        &format!("{signed}.{}", BASE64.encode(key.sign(&random, signed.as_bytes()).unwrap()))
    ));
}

#[test]
fn claims_are_checked() {
    let (node, _file) = broker_with_file(&[
        "sasl.oauthbearer.expected.issuer=idp",
        "sasl.oauthbearer.expected.audience=overridden",
        "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer.expected.audience=kafka,events",
        "listener.name.sasl_plaintext.sasl.oauthbearer.sub.claim.name=user",
        "sasl.oauthbearer.clock.skew.seconds=1000",
    ]);
    for (claim, accepted, rejected) in [
        ("iss", json!(["idp"]), json!(["other", null])),
        ("aud", json!(["events", ["web", "kafka"]]), json!(["overridden", ["web"], [], null])),
        ("exp", json!([now() - 10, 1e300]), json!([now() - 2000, "never", null])),
        ("nbf", json!([now() + 500]), json!([now() + 2000, "now"])),
        ("user", json!(["bob"]), json!(["", 7, null])),
    ] {
        for (values, expected) in [(accepted, true), (rejected, false)] {
            for value in values.as_array().unwrap() {
                let mut claims = json!({ "iss": "idp", "aud": "kafka", "exp": now() + 3600, "user": "alice", "sub": "1" });
                claims[claim] = value.clone();
                assert_eq!(accepts(&node, &token_with(&claims)), expected, "{claims}");
            }
        }
    }
}

#[test]
fn unsigned_and_malformed_input_is_rejected() {
    let (node, _file) = broker_with_file(&[]);
    let claims = json!({ "sub": "alice", "exp": now() + 3600 });
    for header in [
        json!({ "alg": "none" }),
        json!({ "alg": "HS256" }),
        json!({ "alg": "EdDSA", "crit": ["b64"] }),
        json!([]),
    ] {
        let token = sign(&header, &claims, 1);
        assert!(
            !accepts(&node, &token) && !accepts(&node, &token[..=token.rfind('.').unwrap()]),
            "{header}"
        );
    }
    assert!(!accepts(
        &node,
        &token_with(&json!({ "sub": "alice", "exp": now() + 3600, "aud": "another service" }))
    ));
    for (message, expected) in [
        ("n,a=alice,|pool=p|auth=bearer TOKEN||", true),
        ("n,a=admin,|auth=Bearer TOKEN||", false),
        ("n,,|auth=Basic TOKEN||", false),
        ("n,,|auth=Bearer ..||", false),
        ("", false),
    ] {
        let sent = message.replace('|', "\x01").replace("TOKEN", &token_with(&claims));
        assert_eq!(
            exchange(&mut RawConnection::connect(node.address()).unwrap(), &sent).is_some(),
            expected,
            "{message}"
        );
    }
}

#[test]
fn a_session_ends_with_its_token_and_cannot_change_user() {
    let (node, _file) = broker_with_file(&[
        "sasl.oauthbearer.clock.skew.seconds=0",
        "connections.max.reauth.ms=600000",
    ]);
    let connect = || {
        let mut raw = RawConnection::connect(node.address()).unwrap();
        assert_eq!(authenticate(&mut raw, &token("a", 1)), Some(600_000));
        raw
    };
    assert_eq!(
        authenticate(&mut connect(), &token_with(&json!({ "sub": "bob", "exp": now() + 3600 }))),
        None
    );
    let (mut raw, lifetime) = until("a short-lived token arrives in time", TEST_TIMEOUT, || {
        let mut raw = connect();
        authenticate(&mut raw, &token_with(&json!({ "sub": "alice", "exp": now() + 1 })))
            .map(|lifetime| (raw, lifetime))
    });
    assert!((1..=1000).contains(&lifetime), "{lifetime}");
    until("the session expires", TEST_TIMEOUT, || {
        raw.send(4, &MetadataRequest::default()).unwrap();
        raw.read_frame().unwrap().is_none().then_some(())
    });
}

#[test]
fn keys_rotate_in_a_file() {
    let (node, file) = broker_with_file(&[]);
    for (text, expected) in [
        (jwks(&[("a", 1)]), [true, false]),
        (jwks(&[("a", 1), ("b", 2)]), [true, true]),
        (jwks(&[("b", 2)]), [false, true]),
        ("{\"keys\": [".to_owned(), [false, true]),
        (jwks(&[("b", 2)]).replace("\"kid\"", "\"use\":\"enc\",\"kid\""), [false, false]),
    ] {
        fs::write(&file, &text).unwrap();
        assert_eq!(
            [token("a", 1), token("b", 2)].map(|token| accepts(&node, &token)),
            expected,
            "{text}"
        );
    }
    node.wait_for_log("cannot load the JWKS");
}

/// Serves a JWKS, or status 503 while it has none.
#[derive(Default)]
struct Provider {
    body: Mutex<Option<String>>,
    requests: AtomicU64,
}

impl Provider {
    fn start() -> (Arc<Provider>, String) {
        let provider = Arc::<Provider>::default();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let started =
            (Arc::clone(&provider), format!("http://{}/jwks", listener.local_addr().unwrap()));
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
                provider.requests.fetch_add(1, Ordering::SeqCst);
                let (status, body) = provider
                    .body
                    .lock()
                    .unwrap()
                    .clone()
                    .map_or((503, jwks(&[])), |body| (200, body));
                let _ = write!(
                    stream,
                    "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                    body.len()
                );
            }
        });
        started
    }

    fn publish(&self, keys: Option<&[(&str, u8)]>) {
        *self.body.lock().unwrap() = keys.map(jwks);
    }
}

#[test]
fn new_keys_are_fetched_on_demand_at_a_limited_rate() {
    let (provider, url) = Provider::start();
    let node = broker(&url, &[]);
    node.wait_for_log("cannot load the JWKS");
    for (kid, seed) in [("a", 1), ("b", 2), ("b", 3)] {
        provider.publish(Some(&[(kid, seed)]));
        assert!(accepts(&node, &token(kid, seed)) && accepts(&node, &token(kid, seed)));
    }
    assert_eq!(
        provider.requests.swap(0, Ordering::SeqCst),
        5,
        "the first fetch is retried once, and known keys are cached"
    );
    provider.publish(None);
    let started = Instant::now();
    thread::scope(|scope| {
        (0..10).for_each(|_| drop(scope.spawn(|| assert!(!accepts(&node, &token("a", 1))))))
    });
    assert!(provider.requests.load(Ordering::SeqCst) <= started.elapsed().as_secs() + 1);
    assert!(accepts(&node, &token("b", 3)), "cached keys outlast an outage");
}

#[test]
fn a_failed_fetch_is_retried_unless_the_issuer_asks_for_a_long_wait() {
    for (failure, expected) in
        [("503 Unavailable", (true, 2)), ("429 Too Many Requests\r\nRetry-After: 300", (false, 1))]
    {
        let issuer = MockServer::start(None, move |count, _| {
            (if count == 0 { failure } else { "200 OK" }, jwks(&[("a", 1)]))
        });
        let node = broker(&issuer.url, &[]);
        assert_eq!(
            (accepts(&node, &token("a", 1)), issuer.requests().len()),
            expected,
            "{failure}"
        );
        assert_eq!(node.stderr().contains("cannot load the JWKS"), !expected.0, "{failure}");
    }
}

#[test]
fn a_withdrawn_key_expires_from_the_cache() {
    let (provider, url) = Provider::start();
    provider.publish(Some(&[("a", 1)]));
    let node = broker(&url, &["sasl.oauthbearer.jwks.endpoint.refresh.ms=500"]);
    assert!(accepts(&node, &token("a", 1)));
    // The provider hangs while the lock is held.
    let hang = provider.body.lock().unwrap();
    let requests = provider.requests.load(Ordering::SeqCst);
    until("a refresh begins", TEST_TIMEOUT, || {
        assert!(accepts(&node, &token("a", 1)));
        (provider.requests.load(Ordering::SeqCst) > requests).then_some(())
    });
    assert!(
        !node.stderr().contains("cannot load"),
        "the client did not wait for the fetch to time out"
    );
    drop(hang);
    provider.publish(Some(&[("b", 2)]));
    until("the key is dropped", TEST_TIMEOUT, || (!accepts(&node, &token("a", 1))).then_some(()));
}

#[test]
fn a_broker_without_usable_keys_does_not_start() {
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("symmetric"), r#"{"keys":[{"kty":"oct","k":"AA"}]}"#).unwrap();
    let file = |name| format!("file:{}", sandbox.path(name).display());
    for (url, error) in [
        (String::new(), "unsigned tokens"),
        (file("missing"), "No such file"),
        (file("symmetric"), "no public signature key"),
    ] {
        let configs = format!(
            "--set sasl.enabled.mechanisms=OAUTHBEARER --set \
             sasl.oauthbearer.jwks.endpoint.url={url}"
        );
        sandbox
            .run(&format!(
                "serve --listen 127.0.0.1:0 --data {} {configs}",
                sandbox.path("data").display()
            ))
            .assert_failure(1, &[error]);
    }
}
