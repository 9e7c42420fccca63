//! Commands say which cluster they use, and the launcher uses only its own.

use std::fs;

use crate::support::Node;
use crate::support::sandbox::{CommandOutput, Sandbox, up_from};

#[test]
fn a_current_profile_is_named_if_it_hides_a_local_cluster() {
    let prod = Node::start();
    let sandbox = Sandbox::new();
    sandbox.run(&format!("profile set prod -b {}", prod.address())).assert_success();
    sandbox.run("profile use prod").assert_success();
    let up = sandbox.cluster("up -d -n 1 --port auto -q").assert_success();
    assert!(
        up.stderr.contains(&format!(
            "client commands go to {} (the profile 'prod'), not to cluster 'dev'",
            prod.address()
        )),
        "{up:?}"
    );
    for words in ["topic create demo", "topic delete demo -y"] {
        let stderr = sandbox.run(words).assert_success().stderr;
        assert_eq!(stderr.matches("current profile 'prod'").count(), 1, "{words}: {stderr}");
    }
    for words in ["topic list -q", "topic list --profile prod"] {
        assert!(!sandbox.run(words).assert_success().stderr.contains("profile"), "{words}");
    }
    sandbox.run("profile use").assert_success();
    assert_eq!(sandbox.cluster("up -d -q").assert_success().stderr, "");
}

#[test]
fn the_cluster_variable_never_leads_to_other_brokers() {
    let prod = Node::start();
    let sandbox = Sandbox::new();
    let dev = sandbox.cluster("up -d -n 1 --port auto").assert_success().stdout;
    let dev = dev.trim();
    sandbox.run(&format!("profile set prod -b {}", prod.address())).assert_success();
    sandbox.run("profile use prod").assert_success();
    let with = |cluster: &str, brokers: &str, words: &str| {
        let mut command = sandbox.command(&Vec::from_iter(words.split(' ')));
        command.env("KLOG_CLUSTER", cluster).env("KLOG_BROKERS", brokers);
        CommandOutput::from_output(&command.output().unwrap())
    };
    let topics = |brokers: &str| {
        sandbox
            .run(&format!("topic list --names --no-headers -b {brokers}"))
            .assert_success()
            .stdout
    };
    for brokers in [dev, prod.address()] {
        sandbox.run(&format!("topic create t -b {brokers}")).assert_success();
    }

    with("dev", prod.address(), "topic delete t -y")
        .assert_failure(2, &["KLOG_CLUSTER=dev conflicts with KLOG_BROKERS"]);
    with("typo", "", "topic delete t -y").assert_failure(1, &["typo"]);
    with("dev", dev, "topic describe t").assert_success();
    with("dev", "", "topic delete t -y").assert_success();
    assert_eq!([topics(dev), topics(prod.address())], ["", "t\n"]);
    with("dev", "", "topic delete t -y --profile prod").assert_success();
    assert_eq!(topics(prod.address()), "");

    // A current profile for the same cluster still supplies its properties.
    sandbox.run(&format!("profile set prod -b {dev}")).assert_success();
    let listed = with("dev", "", "topic list").assert_success();
    assert!(listed.stderr.contains("current profile 'prod'"), "{listed:?}");
}

#[test]
fn the_launcher_ignores_an_advertised_address_of_another_broker() {
    let other = Node::start();
    let sandbox = Sandbox::new();
    fs::write(sandbox.path("seed.txt"), "private\n").unwrap();
    fs::write(sandbox.path("a.avsc"), "\"int\"").unwrap();
    let yaml = format!(
        "settings: {{advertised.listeners: 'PLAINTEXT://{}'}}\n\
         seeds: [{{topic: t, file: seed.txt}}]\n\
         schemas: [{{subject: a, file: a.avsc}}]",
        other.address()
    );
    let own = up_from(&sandbox, &yaml).assert_success().stdout;
    assert_eq!(
        sandbox
            .run(&format!("topic list --names --no-headers -b {}", other.address()))
            .assert_success()
            .stdout,
        ""
    );
    let consumed = sandbox
        .run(&format!("consume t -e --address-map {}={}", other.address(), own.trim()))
        .assert_success();
    assert_eq!(consumed.stdout, "private\n");
}

#[test]
fn up_prints_every_address_that_it_binds() {
    let sandbox = Sandbox::new();
    let up = sandbox
        .cluster("up -d -n 1 --port auto --expose 127.0.0.1 --with registry --json")
        .assert_success();
    let started = up.json();
    let text = |value: &serde_json::Value| value.as_str().unwrap().replace("http://", "");
    for expected in [
        format!("node 1: {}, 127.0.0.1:", text(&started["brokers"])),
        format!("(between nodes), {} (EXPOSED)", text(&started["exposed_brokers"])),
        format!("registry: {}", text(&started["services"][0]["url"])),
    ] {
        assert!(up.stderr.contains(&expected), "{expected}: {}", up.stderr);
    }
    let listeners = "--set listeners=PLAINTEXT://:1,MORE://127.0.0.1:0 --set \
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,MORE:PLAINTEXT";
    let stderr = sandbox
        .cluster(&format!("up more -d -n 1 --port auto {listeners}"))
        .assert_success()
        .stderr;
    assert!(
        stderr.contains("127.0.0.1:0 (MORE)")
            && stderr.contains("client commands go to cluster 'dev'"),
        "{stderr}"
    );
}

#[test]
fn commands_name_the_local_cluster_only_if_there_is_another() {
    let sandbox = Sandbox::new();
    for (count, up) in ["--with registry", "other"].into_iter().enumerate() {
        sandbox.cluster(&format!("up {up} -d -n 1 --port auto")).assert_success();
        for words in ["schema list", "topic list"] {
            let stderr = sandbox.run(words).assert_success().stderr;
            assert_eq!(stderr.matches("local cluster 'dev'").count(), count, "{words}");
        }
    }
}
