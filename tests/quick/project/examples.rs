//! Runs the programs and files in `examples/`.

#[path = "../../../examples/embedded.rs"]
mod embedded;
#[allow(dead_code)] // a test of ours has to name the binary
#[path = "../../../examples/fixture/klog_fixture.rs"]
mod klog_fixture;

use std::fs;
use std::path::PathBuf;
use std::process::{Command, Stdio};

const KLOG: &str = env!("CARGO_BIN_EXE_klog");

fn example(name: &str) -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/examples")).join(name)
}

fn is_empty(dir: &std::path::Path) -> bool {
    fs::read_dir(dir).unwrap().next().is_none()
}

#[test]
fn embedded_broker() {
    embedded::main().unwrap();
}

#[test]
fn brokers_for_a_rust_test() {
    let brokers = klog_fixture::Klog::start_as(KLOG, 1).unwrap();
    assert_eq!(
        brokers.env(),
        [("KLOG_BROKERS", brokers.brokers()), ("BOOTSTRAP_SERVERS", brokers.brokers())]
    );
    let created =
        Command::new(KLOG).args(["topic", "create", "t"]).envs(brokers.env()).output().unwrap();
    assert!(created.status.success(), "{created:?}");
    let address = brokers.brokers().to_owned();
    drop(brokers);
    assert!(std::net::TcpStream::connect(&address).is_err(), "a node still listens on {address}");
}

/// Runs a fixture's own demo, which starts brokers, round-trips a line and must leave nothing
/// behind.
fn check_fixture(interpreter: &str, file: &str, expected: &str) {
    let version = Command::new(interpreter)
        .arg("--version")
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status();
    if !version.is_ok_and(|status| status.success()) {
        crate::support::skip(interpreter);
        return;
    }
    let temporary = tempfile::tempdir().unwrap();
    let mut command = Command::new(interpreter);
    command
        .arg(example("fixture").join(file))
        .env("KLOG", KLOG)
        .env("TMPDIR", temporary.path())
        .env("PYTHONDONTWRITEBYTECODE", "1");
    for name in ["KLOG_BROKERS", "KLOG_CLUSTER", "BOOTSTRAP_SERVERS"] {
        command.env_remove(name);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert!(stdout.starts_with("127.0.0.1:") && stdout.ends_with(expected), "{stdout}");
    assert!(is_empty(temporary.path()));
}

#[test]
fn brokers_for_a_python_test() {
    check_fixture("python3", "klog_fixture.py", "hello from Python\n");
}

#[test]
fn brokers_for_a_node_test() {
    check_fixture("node", "klog_fixture.mjs", "hello from Node\n");
}

#[test]
fn example_cluster_file_starts() {
    let dir = tempfile::tempdir().unwrap();
    let run = |words: &[&str]| {
        let mut command = Command::new(KLOG);
        command.args(words).env("XDG_DATA_HOME", dir.path()).env("XDG_CONFIG_HOME", dir.path());
        for name in ["KLOG_BROKERS", "KLOG_CLUSTER", "BOOTSTRAP_SERVERS"] {
            command.env_remove(name);
        }
        command.output().unwrap()
    };
    let file = example("cluster.yaml");
    let up = run(&["cluster", "up", "-d", "-f", file.to_str().unwrap()]);
    let topics = run(&["topic", "list", "--no-headers"]);
    let down = run(&["cluster", "down", "example"]);
    assert!(up.status.success() && down.status.success(), "{up:?} {down:?}");
    let topics = String::from_utf8(topics.stdout).unwrap();
    assert!(topics.starts_with("audit\t1\t3\t") && topics.contains("\norders\t6\t3\t"), "{topics}");
}
