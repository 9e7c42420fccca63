//! Which data directories a local cluster owns, and how it recovers from an incomplete state file.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, symlink};

use klog::client::{Client, ClientConfig};
use klog::types::BrokerId;
use serde_json::Value;

use crate::support::files::is_empty;
use crate::support::sandbox::{CommandOutput, Sandbox, roles};
use crate::support::{TEST_TIMEOUT, in_mount_namespace, until};

/// Two clusters on the same directories would share records, and removing one would destroy the
/// other.
#[test]
fn data_dir_belongs_to_one_cluster() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("elsewhere");
    let up = format!("up -d -n 1 --port auto --data {}", data.display());
    sandbox.cluster(&up).assert_success();
    sandbox.cluster("down").assert_success();
    sandbox
        .cluster(&format!("{up}/. --name other"))
        .assert_failure(1, &["belongs to cluster 'dev'", "klog cluster up --name dev"]);
    assert!(!sandbox.clusters().join("other").exists());

    // Older versions allowed this.
    let state = fs::read_to_string(sandbox.clusters().join("dev/cluster.json")).unwrap();
    fs::create_dir(sandbox.clusters().join("other")).unwrap();
    fs::write(
        sandbox.clusters().join("other/cluster.json"),
        state.replace("clusters/dev", "clusters/other"),
    )
    .unwrap();
    let removed = sandbox.cluster("rm -y other").assert_success();
    assert!(
        removed.stderr.contains("elsewhere/node-1: another cluster also uses it"),
        "{removed:?}"
    );
    assert!(data.join("node-1/meta.properties").exists());
    sandbox.cluster("rm -y dev").assert_success();
    assert!(!data.exists());
}

/// A copied partition or a user's notes may be the only evidence of a failure.
#[test]
fn unrelated_files_in_a_data_dir_are_not_removed() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    let dirs = [1, 2].map(|id| sandbox.clusters().join(format!("dev/node-{id}")));
    let own = [
        "t-0/partition.metadata",
        "t-1/klog-spare",
        "t.0123456789abcdef0123456789abcdef-delete/a",
        "klog-boot.tmp",
    ];
    let others = [
        "notes.txt",
        "photos-3/20260101120000000000.jpg",
        "t-0.copy/00000000000000000000.log",
        "t (copy)-0/partition.metadata",
        "t-00/partition.metadata",
    ];
    let put = |id: usize, names: &[&str]| {
        for file in names.iter().map(|name| dirs[id - 1].join(name)) {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, "").unwrap();
        }
    };
    let check = |id: usize, stderr: &str| {
        assert!(others.iter().all(|name| dirs[id - 1].join(name).exists()));
        assert_eq!(fs::read_dir(&dirs[id - 1]).unwrap().count(), others.len());
        assert!(stderr.contains(&format!("node-{id}: it contains other files")), "{stderr}");
    };
    put(2, &others);
    check(2, &sandbox.cluster_with_timeout("decommission 2 -y").assert_success().stderr);
    sandbox.cluster("down").assert_success();
    put(1, &own);
    put(1, &others);
    check(1, &sandbox.cluster("rm -y").assert_success().stderr);
    // The cluster name can be reused.
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
}

#[test]
fn data_left_by_an_interrupted_decommission_is_removed_with_the_cluster() {
    let sandbox = Sandbox::new();
    let data = sandbox.path("elsewhere");
    sandbox.cluster(&format!("up -d -n 2 --port auto --data {}", data.display())).assert_success();
    let meta = fs::read(data.join("node-2/meta.properties")).unwrap();
    sandbox.cluster_with_timeout("decommission 2 -y").assert_success();
    for (name, meta) in [("node-2", &meta[..]), ("node-0", b"node.id=0\ncluster.id=another\n")] {
        fs::create_dir(data.join(name)).unwrap();
        fs::write(data.join(name).join("meta.properties"), meta).unwrap();
    }
    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert_eq!(
        ["node-0", "node-1", "node-2"].map(|name| data.join(name).exists()),
        [true, false, false]
    );
}

#[test]
fn up_reports_ignored_configs_and_unregistered_nodes() {
    let sandbox = Sandbox::new();
    let up = sandbox
        .cluster("up -d -n 2 --port auto --set log.dirs=/nowhere --set listeners=PLAINTEXT://:1")
        .assert_success();
    assert!(
        ["log.dirs", "listeners"]
            .iter()
            .all(|key| up.stderr.contains(&format!("{key} is ignored in a local cluster"))),
        "{up:?}"
    );
    // Simulate a decommission that was killed before it updated the state file.
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let first =
            Client::connect(ClientConfig::new(up.stdout.split(',').next().unwrap())).await.unwrap();
        first.admin().unregister_broker(BrokerId::new(2).unwrap()).await.unwrap();
    });
    until("the message appears", TEST_TIMEOUT, || {
        sandbox
            .cluster("up -d")
            .assert_success()
            .stderr
            .contains("node 2 is running but not responding")
            .then_some(())
    });
}

/// Such a path is more likely a mistake than meant for a node.
#[test]
fn directory_with_unrelated_files_is_rejected_as_data_dir() {
    let sandbox = Sandbox::new();
    let dir = sandbox.path("project/node-1");
    fs::create_dir_all(&dir).unwrap();
    fs::write(dir.join("klog-work"), "of a year").unwrap();
    let up = format!("up -d -n 1 --port auto --data {}", sandbox.path("project").display());
    sandbox.cluster(&up).assert_failure(1, &["project/node-1", "unrelated files", "--data DIR"]);
    assert!(dir.join("klog-work").exists() && is_empty(&sandbox.clusters()));
    // A dedicated file system starts with this directory.
    fs::rename(dir.join("klog-work"), dir.join("lost+found")).unwrap();
    sandbox.cluster(&up).assert_success();
}

/// Process ids are saved only after all nodes have started, and the launcher may be killed before
/// that.
#[test]
fn running_nodes_missing_from_the_state_file_are_found() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 2 --port auto").assert_success();
    let file = sandbox.clusters().join("dev/cluster.json");
    let nodes = sandbox.nodes();
    let forget = || {
        let mut state: Value = serde_json::from_str(&fs::read_to_string(&file).unwrap()).unwrap();
        for node in state["nodes"].as_array_mut().unwrap() {
            (node["process"], node["wanted"]) = (Value::Null, "stopped".into());
        }
        fs::write(&file, state.to_string()).unwrap();
    };
    forget();
    assert_eq!(sandbox.state_of(1), "running");
    assert!(sandbox.cluster("up -d").assert_success().stderr.contains("already running"));
    assert_eq!(sandbox.nodes(), nodes);
    forget();
    sandbox.cluster("down").assert_success();
    assert_eq!(sandbox.nodes(), []);
}

/// Each node needs the others' addresses before they start.
#[test]
fn nodes_started_one_by_one_form_a_quorum_without_the_state_file() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 3 --port auto").assert_success();
    sandbox.cluster("down").assert_success();
    fs::remove_file(sandbox.clusters().join("dev/cluster.json")).unwrap();
    for words in ["start 1", "start 2", "start 3"] {
        sandbox.cluster_with_timeout(words).assert_success();
    }
    assert_eq!(roles(&sandbox), ["controller", "voter", "voter"]);
}

#[test]
fn secrets_are_not_readable_by_other_users() {
    let sandbox = Sandbox::new();
    let up = format!(
        "up -d -n 1 --port auto --set ssl.key.password=sesame --data {}",
        sandbox.path("data").display()
    );
    sandbox.cluster(&up).assert_success();
    assert!(
        !klog::internal::os::sys::command_line(sandbox.nodes()[0].as_raw())
            .concat()
            .contains("sesame")
    );
    assert_eq!(fs::metadata(sandbox.path("data/node-1/klog-quorum")).unwrap().mode() & 0o077, 0);
    assert!(
        !sandbox.cluster(&up).assert_success().stderr.contains("restart"),
        "the node already has this config"
    );
}

/// A container may share the home directory without seeing the host's processes.
#[test]
fn cluster_in_another_pid_namespace_is_not_reported_down() {
    let sandbox = Sandbox::new();
    let in_pid_namespace = |words: &[&str]| {
        let mut command = in_mount_namespace()?;
        let klog = sandbox.command(words);
        command
            .args(["--pid", "--fork", "--mount-proc"])
            .arg(klog.get_program())
            .args(words)
            .env_remove("KLOG_CLUSTER");
        Some(CommandOutput::from_output(
            &command
                .envs(klog.get_envs().filter_map(|(name, value)| Some((name, value?))))
                .output()
                .unwrap(),
        ))
    };
    if in_pid_namespace(&["--version"]).is_none_or(|output| output.code != 0) {
        return crate::support::skip("PID namespaces");
    }
    sandbox.cluster("up -d -n 1 --port auto").assert_success();
    for words in [&["cluster", "down"][..], &["cluster", "stop", "1"]] {
        in_pid_namespace(words)
            .unwrap()
            .assert_failure(1, &["is in use", "is not visible from here"]);
    }
    sandbox.cluster("status").assert_success();
    sandbox.cluster("down").assert_success();
    in_pid_namespace(&["cluster", "down"]).unwrap().assert_success();
}

/// A link's target may belong to another cluster, so it is kept.
#[test]
fn rm_removes_symlinks_but_not_linked_partitions() {
    let sandbox = Sandbox::with_nodes(1);
    sandbox.produce("t", "a");
    sandbox.cluster("down").assert_success();
    for (link, to) in [("dev/node-1/t-0", "partition"), ("dev", "cluster")] {
        fs::rename(sandbox.clusters().join(link), sandbox.path(to)).unwrap();
        symlink(sandbox.path(to), sandbox.clusters().join(link)).unwrap();
    }
    sandbox.cluster("rm -y").assert_success();
    assert!(is_empty(&sandbox.clusters()) && is_empty(&sandbox.path("cluster")));
    assert!(sandbox.path("partition/partition.metadata").exists());
}

#[test]
fn environment_variables_do_not_select_the_wrong_cluster() {
    let sandbox = Sandbox::with_nodes(1);
    let brokers = sandbox.cluster("up test -d -n 1 --port auto").assert_success().stdout;
    let with = |name, value: &str, words: &str| {
        CommandOutput::from_output(
            &sandbox
                .command(&words.split(' ').collect::<Vec<_>>())
                .env(name, value)
                .output()
                .unwrap(),
        )
    };
    with("KLOG_BROKERS", brokers.trim(), "cluster down")
        .assert_failure(2, &["KLOG_BROKERS points to cluster 'test'"]);
    with("KLOG_BROKERS", "127.0.0.1:1", "cluster status").assert_success();
    for words in
        [&["profile", "set", "other", "-b", brokers.trim()][..], &["profile", "use", "other"]]
    {
        CommandOutput::from_output(&sandbox.command(words).output().unwrap()).assert_success();
    }
    let message = with("KLOG_CLUSTER", "dev", "topic list -v").assert_success().stderr;
    assert!(message.contains("local cluster 'dev'"), "{message}");
    CommandOutput::from_output(
        &sandbox.command(&["profile", "delete", "other", "-y"]).output().unwrap(),
    )
    .assert_success();
    with("KLOG_BROKERS", brokers.trim(), "cluster down test").assert_success();
    with("KLOG_BROKERS", brokers.trim(), "cluster down").assert_success();
    with("KLOG_BROKERS", brokers.trim(), "cluster rm -y")
        .assert_failure(2, &["KLOG_BROKERS points to cluster 'test'"]);
    with("KLOG_CLUSTER", "test", "topic list")
        .assert_failure(1, &["cluster 'test' has no running nodes"]);
}

#[test]
fn up_asks_before_it_shortens_the_retention_of_existing_records() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("a.yaml");
    fs::write(&file, "nodes: [{id: 1, settings: {log.retention.bytes: 1000000}}]\n").unwrap();
    sandbox.cluster("up -d -n 1 --port auto --set log.retention.hours=2").assert_success();
    sandbox.run("topic create t").assert_success();
    sandbox.cluster("up -d --set log.retention.hours=1").assert_success();
    sandbox.produce("t", "kept");
    for (words, lowered) in [
        ("--set log.retention.ms=-1", None),
        ("--set log.retention.minutes=1", None),
        ("--unset log.retention.ms", Some("retention.ms=60000 (was -1)")),
        (&format!("-f {}", file.display()), Some("retention.bytes=1000000 (was -1)")),
        ("--set log.cleanup.policy=compact", Some("cleanup.policy=compact (was delete)")),
    ] {
        let Some(lowered) = lowered else {
            sandbox.cluster(&format!("up -d {words}")).assert_success();
            continue;
        };
        // The second attempt shows that the first saved nothing.
        for _ in 0..2 {
            sandbox.cluster(&format!("up -d {words}")).assert_failure(1, &[lowered, "-y"]);
        }
        sandbox.cluster(&format!("up -d {words} -y")).assert_success();
    }
}

#[test]
fn up_asks_before_it_replaces_lost_configs_with_the_defaults() {
    let sandbox = Sandbox::new();
    sandbox.cluster("up -d -n 1 --port auto --set log.retention.ms=-1").assert_success();
    sandbox.produce("t", "kept");
    for flags in ["--set log.retention.ms=-1", "-y"] {
        sandbox.cluster("down").assert_success();
        fs::remove_file(sandbox.clusters().join("dev/cluster.json")).unwrap();
        sandbox.cluster("up -d --port auto").assert_failure(1, &["lost its state file", "--set"]);
        assert!(sandbox.nodes().is_empty());
        sandbox.cluster(&format!("up -d --port auto {flags}")).assert_success();
    }
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "kept\n");
}

/// `klog topic apply` reports removed configs in the same way.
#[test]
fn configs_removed_by_the_cluster_file_are_listed() {
    let sandbox = Sandbox::new();
    let file = sandbox.path("a.yaml");
    fs::write(&file, "nodes: [{id: 1, settings: {num.partitions: 2}}]\n").unwrap();
    sandbox
        .cluster(&format!("up -d -f {} --port auto --set log.retention.ms=-1", file.display()))
        .assert_success();
    sandbox.cluster("down").assert_success();
    fs::write(&file, "name: dev\n").unwrap();
    let up = sandbox.cluster(&format!("up -d -f {}", file.display())).assert_success();
    assert!(
        up.stderr.contains("not in the file: log.retention.ms, num.partitions of node 1"),
        "{up:?}"
    );
    sandbox.cluster(&format!("status -b {}", up.stdout.trim())).assert_success();
    sandbox
        .cluster(&format!("status -b {}", up.stdout.trim().replace("127.0.0.1", "localhost")))
        .assert_success();
    // Other subcommands follow their flags, regardless of the environment.
    for name in ["", "dev", sandbox.clusters().join("dev").to_str().unwrap()] {
        let down = sandbox
            .command(&["cluster", "down", "-b", "127.0.0.1:1"])
            .env("KLOG_CLUSTER", name)
            .output()
            .unwrap();
        CommandOutput::from_output(&down).assert_failure(2, &["which -b cannot select"]);
        let down = sandbox
            .command(&["cluster", "down", "--profile", "prod"])
            .env("KLOG_CLUSTER", name)
            .output()
            .unwrap();
        CommandOutput::from_output(&down).assert_failure(2, &["which --profile cannot select"]);
    }
    let with_file = |text: &str| {
        fs::write(sandbox.path("client.properties"), text).unwrap();
        sandbox.cluster(&format!("status -F {}", sandbox.path("client.properties").display()))
    };
    with_file("client.id=x").assert_success();
    with_file(&format!("bootstrap.servers={}", up.stdout)).assert_success();
    for others in [
        "metadata.broker.list=127.0.0.1:1",
        "spring.kafka.bootstrap-servers=prod:9092\nclient.id=x",
    ] {
        with_file(others).assert_failure(2, &["which -F cannot select"]);
    }
    sandbox.cluster("status -F none").assert_failure(2, &["which -F cannot select"]);
    sandbox.klog(&["cluster", "down", "-b", ""]).assert_failure(2, &["which -b cannot select"]);
}

#[test]
fn node_port_auto_overrides_the_cluster_port() {
    let sandbox = Sandbox::new();
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    fs::write(
        sandbox.path("a.yaml"),
        format!("port: {}\nnodes: [{{id: 1, port: auto}}]\n", taken.local_addr().unwrap().port()),
    )
    .unwrap();
    sandbox.cluster(&format!("up -d -f {}", sandbox.path("a.yaml").display())).assert_success();
}

#[test]
fn address_reused_by_another_process_selects_no_cluster() {
    let sandbox = Sandbox::new();
    let port = crate::support::port::Port::free();
    let at = port.address();
    sandbox.cluster(&format!("up -d -n 1 --port {}", at.port())).assert_success();
    sandbox.cluster("down").assert_success();
    let other = std::net::TcpListener::bind(at).unwrap();
    sandbox.cluster(&format!("rm -y -b {at}")).assert_failure(2, &["which -b cannot select"]);
    drop(other);
    until("nobody listens", TEST_TIMEOUT, || std::net::TcpStream::connect(at).err());
    sandbox.cluster(&format!("rm -y -b {at}")).assert_success();
}
