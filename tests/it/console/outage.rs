//! The console and `klog top` while nodes of a cluster that is not local hang.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::support::console::Console;
use crate::support::local_cluster::LocalCluster;
use crate::support::sandbox::Sandbox;
use crate::support::serve_cluster::ServeCluster;
use crate::support::{TEST_TIMEOUT, until};

#[test]
fn hanging_nodes_are_unreachable_although_the_metadata_lists_them() {
    let cluster = ServeCluster::of_three(&[]);
    cluster.klog("topic create t -p 3 -r 3").assert_success();
    cluster.await_in_sync("t", 3);
    let brokers = cluster.brokers();
    let first = brokers.split(',').next().unwrap();
    let sandbox = Sandbox::new();
    let console =
        Console::spawn(sandbox.command(&["console", "-b", first, "--listen", "127.0.0.1:0"]));
    let overview_with = |text: &str| {
        until(text, TEST_TIMEOUT, || Some(console.get("/")).filter(|page| page.contains(text)))
    };
    overview_with(">healthy<");

    cluster.signal(2, Signal::SIGSTOP);
    cluster.signal(3, Signal::SIGSTOP);
    let page = overview_with("1 of 3");
    assert!(page.contains("Node 3 is unreachable: no response within"), "{page}");
    assert!(!page.contains(">healthy<"), "{page}");

    until("top has a sample", TEST_TIMEOUT, || {
        let output = sandbox.run(&format!("top --once --json -b {first}"));
        let top: serde_json::Value = serde_json::from_str(&output.stdout).ok()?;
        let states: Vec<_> = top["nodes"].as_array()?.iter().map(|node| &node["state"]).collect();
        let is_shown = json!(states) == json!(["known", "unreachable", "unreachable"]);
        (is_shown && top["under_replicated"] == 3).then_some(())
    });
}

#[test]
fn fenced_node_is_still_counted_when_the_others_fail() {
    let mut cluster = ServeCluster::of_three(&[]);
    let words = ["console", "-b", &cluster.brokers(), "--listen", "127.0.0.1:0"];
    let console = Console::spawn(cluster.sandbox.command(&words));
    let await_overview =
        |text: &str| until(text, TEST_TIMEOUT, || console.get("/").contains(text).then_some(()));
    await_overview("3 of 3");
    cluster.stop(&[3]);
    await_overview("2 of 3");
    cluster.end(&[1, 2], Signal::SIGKILL);
    await_overview("0 of 3");
}

#[test]
fn every_page_names_an_outage_until_it_ends() {
    let cluster = LocalCluster::up("--with registry");
    let console = console_of(&cluster, &[]);
    let await_notice = |text: &str| {
        until(text, TEST_TIMEOUT, || console.get("/outage").contains(text).then_some(()));
    };
    let assert_pages_show = |text: &str| {
        for path in ["/schemas/register", "/users/edit", "/acls/add", "/create-topic"] {
            let page = console.get(path);
            assert!(page.contains(text), "{path}: {page}");
        }
    };
    let no_notice = r#"role="status"></p>"#;
    await_notice(no_notice);
    cluster.sandbox.cluster("kill 2 3").assert_success();
    await_notice("No controller responds");
    assert_pages_show("No controller responds");
    cluster.sandbox.cluster("kill 1").assert_success();
    assert_pages_show("No node is running");
    cluster.sandbox.cluster("start 1 2 3").assert_success();
    await_notice(no_notice);
}

#[test]
fn read_only_profile_cannot_control_nodes() {
    let cluster = LocalCluster::up("");
    let create = format!("profile set ro -b {} --read-only", cluster.sandbox.brokers());
    cluster.sandbox.run(&create).assert_success();
    let console = console_of(&cluster, &["--profile", "ro"]);
    let page = console.get("/");
    assert!(page.contains("Local cluster") && page.contains(">read-only<"), "{page}");
    assert!(!page.contains("Kill node"), "{page}");
    for action in ["kill", "pause", "isolate"] {
        let (status, body) = console.send("POST", &format!("/nodes/1/{action}"), "");
        assert!(status == 403 && body.contains("read-only"), "{body}");
    }
}

#[test]
fn lag_of_a_replica_that_does_not_respond_says_its_age() {
    let cluster = LocalCluster::up("");
    cluster.sandbox.run("topic create t --assign 1:2:3").assert_success();
    let console = console_of(&cluster, &[]);
    let await_page = |text: &str| {
        let page = || Some(console.get("/topics/t/partitions"));
        until(text, TEST_TIMEOUT, || page().filter(|page| page.matches(text).count() == 3))
    };
    await_page("Log end <b>0</b>");
    cluster.sandbox.produce("t", &"record\n".repeat(100));
    cluster.sandbox.cluster("kill 3").assert_success();
    let page = until("the lag is shown", TEST_TIMEOUT, || {
        Some(console.get("/topics/t/partitions")).filter(|page| page.contains("100 behind"))
    });
    assert!(page.contains(" ago: <b>0</b>") && page.contains("at most 100 behind"), "{page}");
}

fn console_of(cluster: &LocalCluster, flags: &[&str]) -> Console {
    let mut command = cluster.sandbox.command(&["console", "--listen", "127.0.0.1:0"]);
    if flags.is_empty() {
        command.env("KLOG_CLUSTER", "dev");
    }
    command.args(flags);
    Console::spawn(command)
}
