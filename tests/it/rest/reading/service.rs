//! The proxy as a service of a local cluster.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::{Cluster, rest_status};

#[test]
fn proxy_is_started_exported_and_removed() {
    let cluster = Cluster::start("rest");
    let started = rest_status(&cluster.sandbox);
    cluster.klog("cluster up -d --with console");
    assert_eq!(rest_status(&cluster.sandbox), started, "the console does not restart it");

    // It reads the registry's URL at its start.
    let (status, error) = cluster.send("POST /consumers/g", super::V2, r#"{"format":"avro"}"#);
    assert!(status >= 400 && error.contains("registry"), "{error}");
    cluster.klog("cluster up -d --with registry");
    cluster.ok("POST /consumers/g", r#"{"format":"avro"}"#);

    cluster.klog("cluster up -d --without rest");
    assert!(std::net::TcpStream::connect(&cluster.address).is_err());
    let exported = cluster.klog("cluster run -n 1 --with rest -- printenv KLOG_REST_URL");
    assert!(exported.starts_with("http://127.0.0.1:"), "{exported}");
}

#[test]
fn instance_of_a_secured_cluster_belongs_to_its_user() {
    let cluster = Cluster::start("rest --sasl SCRAM-SHA-256");
    let [alice, bob] = ["alice", "bob"].map(|user| {
        let mut create = cluster.sandbox.command(&["user", "create", user]);
        assert!(create.env("KLOG_NEW_PASSWORD", "secret").output().unwrap().status.success());
        format!("Authorization: Basic {}", STANDARD.encode(format!("{user}:secret")))
    });
    let status = |request, user| cluster.send(request, user, r#"{"name":"i"}"#).0;
    assert_eq!(status("POST /consumers/g", super::V2), 401);
    assert_eq!(status("GET /topics/t/records", super::V2), 401);
    assert_eq!(status("POST /consumers/g", &alice), 200);
    assert_eq!(status("DELETE /consumers/g/instances/i", &bob), 404);
    assert_eq!(status("POST /consumers/g", &bob), 200);
    assert_eq!(status("POST /consumers/g", &alice), 409);
    assert_eq!(status("DELETE /consumers/g/instances/i", &alice), 204);
}
