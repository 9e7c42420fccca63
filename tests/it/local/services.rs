//! The registry and console as services of a local cluster.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use klog::cluster::Process;
use rustix::process::Signal;
use serde_json::Value;

use crate::support::TEST_TIMEOUT;
use crate::support::sandbox::{Sandbox, up_from};

/// The processes of the services that run.
fn processes(status: &Value) -> Vec<Process> {
    status["services"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|service| Process::of(service["pid"].as_i64()? as i32))
        .collect()
}

#[test]
fn services_follow_the_cluster() {
    let sandbox = Sandbox::new();
    let first = processes(
        &sandbox
            .cluster("up -d -n 1 --port auto --with registry,console --json")
            .assert_success()
            .json(),
    );
    assert_eq!(processes(&sandbox.cluster("up -d --json").assert_success().json()), first);
    assert!(
        Command::new("cp")
            .current_dir(sandbox.clusters())
            .args(["-r", "dev", "copy"])
            .status()
            .is_ok()
    );
    sandbox.cluster("down copy").assert_success();
    assert!(first.len() == 2 && first.iter().all(Process::is_alive), "a copy does not own them");
    first[0].signal(Signal::KILL).unwrap();
    assert!(first[0].wait_gone(TEST_TIMEOUT));
    assert!(
        sandbox.cluster("status").assert_failure(1, &[]).stdout.contains("registry\t-\t-\tdied")
    );
    for (command, states, survivors) in [
        ("start registry", "running running", 1),
        ("stop console", "running stopped", 1),
        ("kill registry", "killed stopped", 0),
        ("up -d", "running running", 0),
        ("restart console", "running running", 1),
        ("restart 1", "running running", 2),
        ("restart", "running running", 0),
        ("down", "stopped stopped", 0),
        ("up -d", "running running", 0),
        ("up -d --without console", "running", 1),
    ] {
        let before = processes(&sandbox.status());
        sandbox.cluster(command).assert_success();
        let status = sandbox.status();
        let found: Vec<&str> = status["services"]
            .as_array()
            .unwrap()
            .iter()
            .map(|service| service["state"].as_str().unwrap())
            .collect();
        assert_eq!(
            (found.join(" ").as_str(), before.iter().filter(|process| process.is_alive()).count()),
            (states, survivors),
            "{command}"
        );
    }
    sandbox.run("schema list").assert_success();
    sandbox.cluster("start console").assert_failure(1, &["--with console"]);
    fs::write(sandbox.clusters().join("dev/registry.log"), "a line\n").unwrap();
    assert!(sandbox.cluster("logs").assert_success().stdout.contains("registry: a line\n"));
    assert!(sandbox.cluster("logs registry").assert_success().stdout.starts_with("a line\n"));
    let last = processes(&sandbox.status());
    fs::remove_file(sandbox.clusters().join("dev/registry.json")).unwrap();
    sandbox.cluster("kill 1").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert!(!last[0].is_alive() && !sandbox.clusters().join("dev").exists());
}

#[test]
fn a_service_that_cannot_start_rolls_the_cluster_back() {
    let sandbox = Sandbox::new();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    up_from(&sandbox, &format!("with: registry,console:{}", taken.local_addr().unwrap().port()))
        .assert_failure(1, &["cannot start the console", "in use"]);
    assert!(sandbox.nodes().is_empty() && !sandbox.clusters().join("dev").exists());
    up_from(&sandbox, "with: registry").assert_success();
    up_from(&sandbox, &format!("with: registry:{}", taken.local_addr().unwrap().port()))
        .assert_failure(2, &["in use"]);
    sandbox.run("schema list").assert_success();
}

#[test]
fn seeds_use_the_schemas_of_a_secured_temporary_cluster() {
    let sandbox = Sandbox::new();
    let yaml = "tls: true\nsasl: PLAIN\nschemas:\n- {subject: id, file: a.avsc}\n\
                - {subject: t-value, file: b.avsc, reference: Id=id, compatibility: FULL}\n\
                seeds: [{topic: t, file: t.json, value-schema: t-value}]";
    for (name, text) in [
        ("cluster.yaml", yaml),
        ("a.avsc", r#"{"type":"record","name":"Id","fields":[{"name":"n","type":"long"}]}"#),
        ("b.avsc", r#"{"type":"record","name":"Order","fields":[{"name":"id","type":"Id"}]}"#),
        ("t.json", r#"{"id": {"n": 7}}"#),
    ] {
        fs::write(sandbox.path(name), text).unwrap();
    }
    let script = r#"grep -qx "schema.registry.url=$SCHEMA_REGISTRY_URL" "$KLOG_JAVA_PROPERTIES"
                    klog consume t -e -s value=avro; klog schema compatibility t-value"#;
    let mut run = sandbox.command(&[
        "cluster",
        "run",
        "-n",
        "1",
        "-f",
        "cluster.yaml",
        "--",
        "sh",
        "-ec",
        script,
    ]);
    let output = run
        .current_dir(&sandbox.dir)
        .env("KLOG_SCHEMA_REGISTRY_URL", "must not be used")
        .output()
        .unwrap();
    let stdout =
        crate::support::sandbox::CommandOutput::from_output(&output).assert_success().stdout;
    assert!(stdout.starts_with("{\"id\":{\"n\":7}}\n") && stdout.contains("FULL"), "{stdout}");
}

#[test]
fn services_end_with_a_temporary_cluster() {
    let sandbox = Sandbox::new();
    for (victim, code) in [("nobody", Some(0)), ("registry", Some(1)), ("launcher", None)] {
        let mut run = sandbox.command(&[
            "cluster",
            "run",
            "-n",
            "1",
            "--with",
            "registry,console",
            "--",
            "sh",
            "-c",
            "klog cluster status --json; cat",
        ]);
        let mut run = run.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let status = BufReader::new(run.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        let services = processes(&serde_json::from_str(&status).unwrap());
        match victim {
            "registry" => assert!(
                services[0].signal(Signal::KILL).unwrap() && services[0].wait_gone(TEST_TIMEOUT)
            ),
            "launcher" => run.kill().unwrap(),
            _ => (),
        }
        assert_eq!(run.wait().unwrap().code(), code, "{victim}");
        assert!(
            services.len() == 2 && services.iter().all(|service| service.wait_gone(TEST_TIMEOUT)),
            "{victim}"
        );
    }
}

#[test]
fn the_registry_applies_the_acls_unless_its_option_is_off() {
    let sandbox = Sandbox::new();
    sandbox
        .cluster("up -d -n 1 --port auto --registry-authorize")
        .assert_failure(2, &["registry-authorize needs SASL"]);
    fs::write(sandbox.path("a.avsc"), "\"int\"").unwrap();
    let yaml = "sasl: PLAIN\nusers: [{name: guest, password: pw}]\n\
         acls: [{user: guest, allow: read, topic: open}]\n\
         schemas: [{subject: hr-value, file: a.avsc}]\n";
    let as_guest = || sandbox.run("schema get hr-value -X sasl.username=guest -X sasl.password=pw");
    up_from(&sandbox, yaml).assert_success();
    as_guest().assert_failure(1, &["not authorized"]);
    sandbox.cluster("up -d --without registry-authorize").assert_success();
    as_guest().assert_success();
    up_from(&sandbox, &format!("{yaml}registry-authorize: true")).assert_success();
    as_guest().assert_failure(1, &["not authorized"]);
}
