//! Other users of the machine cannot read klog's files or plant their own. Tests that impersonate a
//! user need root and are skipped otherwise.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use klog::internal::broker::log::DataDir;
use rustix::process::geteuid;

use crate::support::sandbox::Sandbox;

const NOBODY: u32 = 65534;

/// Makes another user the owner of `path`, and returns whether that worked. The tests may
/// themselves run as [`NOBODY`].
fn give_away(path: &Path) -> bool {
    geteuid().is_root() && chown(path, Some(NOBODY), None).is_ok()
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().mode() & 0o777
}

#[test]
fn data_dir_is_created_with_mode_0700() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("new/data");
    drop(DataDir::open(&data).unwrap());
    assert_eq!(mode(&data), 0o700);
    fs::set_permissions(&data, Permissions::from_mode(0o750)).unwrap();
    drop(DataDir::open(&data).unwrap());
    assert_eq!(mode(&data), 0o750);
}

/// Apache Kafka's default config puts the log directory in `/tmp`.
#[test]
fn data_dir_that_another_user_could_have_planted_is_rejected() {
    let shared = tempfile::tempdir().unwrap();
    let planted = shared.path().join("logs");
    fs::create_dir(&planted).unwrap();
    if !give_away(&planted) {
        return crate::support::skip("root");
    }
    drop(
        DataDir::open(&planted).expect("the owner is trusted if the parent is not world-writable"),
    );
    fs::set_permissions(shared.path(), Permissions::from_mode(0o1777)).unwrap();
    for data in [planted.join("below"), planted.clone()] {
        let message = crate::support::node::startup_error(&[
            "--listen",
            "127.0.0.1:0",
            "--data",
            data.to_str().unwrap(),
        ]);
        assert!(
            message.contains(&format!("{} belongs to another user", planted.display())),
            "{message}"
        );
    }
    assert!(!planted.join("below").exists());
}

#[test]
fn password_is_never_written_to_a_preexisting_file() {
    let sandbox = Sandbox::new();
    sandbox.run("profile set a -b a:1").assert_success();
    let dir = sandbox.clusters().with_file_name("");
    assert_eq!(mode(&dir), 0o700);
    fs::write(dir.join("read"), "").unwrap();
    symlink("read", dir.join(".config.yaml.new")).unwrap();
    sandbox.run("profile set a -X sasl.password=s3cret").assert_success();
    assert_eq!(
        (fs::read(dir.join("read")).unwrap(), mode(&dir.join("config.yaml"))),
        (Vec::new(), 0o600)
    );
}

#[test]
fn process_of_another_user_is_not_mistaken_for_a_node() {
    if !geteuid().is_root() {
        return crate::support::skip("root");
    }
    let sandbox = Sandbox::new();
    let home = sandbox.clusters().join("dev");
    let secret = "0123456789abcdef".repeat(4);
    // Fake a node with a shell that runs a script named `serve`.
    let dir = tempfile::tempdir().unwrap();
    fs::set_permissions(dir.path(), Permissions::from_mode(0o755)).unwrap();
    fs::write(dir.path().join("serve"), "read line").unwrap();
    let mut command = Command::new("sh");
    command.arg0("klog").arg("serve").current_dir(dir.path()).stdin(Stdio::piped()).uid(NOBODY);
    let Ok(mut other) =
        command.env("KLOG_CLUSTER_NODE_OF", &home).env("KLOG_CLUSTER_SECRET", &secret).spawn()
    else {
        return crate::support::skip("root");
    };
    let up = sandbox.cluster("up -n 1 -d --port auto");
    drop(other.stdin.take());
    other.wait().unwrap();
    up.assert_success();
    assert_ne!(fs::read_to_string(home.join("secret")).unwrap().trim(), secret);
}

#[test]
fn cluster_dir_that_another_user_could_have_planted_is_rejected() {
    let sandbox = Sandbox::new();
    fs::create_dir_all(sandbox.clusters().join("dev")).unwrap();
    if !give_away(&sandbox.path("klog")) {
        return crate::support::skip("root");
    }
    fs::set_permissions(sandbox.path(""), Permissions::from_mode(0o1777)).unwrap();
    sandbox.cluster("up -n 1 -d --port auto").assert_failure(1, &["belongs to another user"]);
    assert!(crate::support::files::is_empty(&sandbox.clusters().join("dev")));
    fs::create_dir_all(sandbox.path("ours/node-1")).unwrap();
    fs::write(
        sandbox.clusters().join("dev/data"),
        sandbox.path("ours").as_os_str().as_encoded_bytes(),
    )
    .unwrap();
    sandbox.cluster("rm -y").assert_failure(1, &["belongs to another user"]);
    assert!(sandbox.path("ours/node-1").exists() && !sandbox.clusters().join("dev/lock").exists());
}

/// After `sudo`, the user's node and later commands must still be able to open the files.
#[test]
fn root_leaves_no_root_owned_files_in_a_user_directory() {
    let sandbox = Sandbox::new();
    let partition = sandbox.path("data/t-0");
    let config = sandbox.path("config/klog");
    for dir in [&partition, &config] {
        fs::create_dir_all(dir).unwrap();
        if !give_away(dir) {
            return crate::support::skip("root");
        }
    }
    fs::write(partition.join("00000000000000000000.log"), "torn").unwrap();
    sandbox
        .run(&format!("log repair -y {}", partition.display()))
        .assert_failure(1, &["sudo -u '#65534'"]);
    sandbox.run(&format!("log repair --dry-run {}", partition.display())).assert_success();
    assert!(!sandbox.path("data/.lock").exists());
    let set = sandbox
        .command(&["profile", "set", "p", "-b", "h:1"])
        .env("XDG_CONFIG_HOME", sandbox.path("config"))
        .output()
        .unwrap();
    assert!(set.status.success(), "{set:?}");
    assert_eq!(fs::metadata(config.join("config.yaml")).unwrap().uid(), NOBODY);
}
