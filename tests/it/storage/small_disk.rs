//! Starts on a full disk, and the space that partitions preallocate on a small one.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;

use klog::internal::protocol::error::ErrorCode;
use klog::internal::protocol::records::{BatchBuilder, BatchOptions};
use rustix::fs::FallocateFlags;
use tempfile::TempDir;

use crate::support::cli::{check, lines, ok};
use crate::support::produce::Produce;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::system::KillOnDrop;
use crate::support::{Node, TEST_TIMEOUT, in_mount_namespace, until};

/// A tmpfs in the mount namespace of a process that does nothing else.
struct SmallDisk {
    _holder: KillOnDrop,
    dir: TempDir,
    /// The root of the tmpfs, through `/proc`.
    root: PathBuf,
}

impl SmallDisk {
    /// Returns `None` without mount namespaces.
    fn mount(size_mib: u64) -> Option<SmallDisk> {
        let dir = tempfile::tempdir().unwrap();
        let mount_point = dir.path().join("disk");
        fs::create_dir(&mount_point).unwrap();
        let script = format!("mount -t tmpfs -o size={size_mib}m none \"$0\" && echo && exec cat");
        let mut command = in_mount_namespace()?;
        command.args(["sh", "-c", &script]).arg(&mount_point);
        let mut holder = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut mounted = String::new();
        BufReader::new(holder.stdout.as_mut().unwrap()).read_line(&mut mounted).unwrap();
        assert_eq!(mounted, "\n");
        let root = format!("/proc/{}/root{}", holder.id(), mount_point.display()).into();
        Some(SmallDisk { _holder: KillOnDrop(holder), dir, root })
    }

    /// Creates a directory on the disk, and a link to it at `link`.
    fn link(&self, link: &Path) {
        let target = self.root.join(link.file_name().unwrap());
        fs::create_dir(&target).unwrap();
        std::os::unix::fs::symlink(target, link).unwrap();
    }

    /// Returns a data directory on the disk. The node's stderr is elsewhere.
    fn data_dir(&self) -> PathBuf {
        let data = self.dir.path().join("data");
        self.link(&data);
        data
    }

    /// Takes all free space.
    fn fill(&self) {
        let filler = File::options().append(true).create(true).open(self.root.join("filler"));
        let mut filler = filler.unwrap();
        // Allocating is much faster than writing, but fails unless all of it fits.
        let space = rustix::fs::fstatvfs(&filler).unwrap();
        let free_bytes = space.f_bavail * space.f_frsize;
        let end = filler.metadata().unwrap().len();
        let _ = rustix::fs::fallocate(&filler, FallocateFlags::empty(), end, free_bytes);
        let error = io::copy(&mut io::repeat(0), &mut filler).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }
}

/// Produces one record of `bytes_len` bytes, and returns the error code.
fn produce(raw: &mut RawConnection, topic: &str, partition: i32, bytes_len: usize) -> ErrorCode {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(&vec![b'x'; bytes_len]), &[]).unwrap();
    let request = Produce::to(topic).timeout_ms(10_000).batch(partition, builder.finish()).build();
    ErrorCode::from(raw.call(9, &request).responses[0].partition_responses[0].error_code)
}

fn count(node: &Node, topic: &str) -> usize {
    ok(node, &["consume", topic, "-e", "-f", "."], b"").len()
}

const KEEP_RECORDS: [&str; 4] =
    ["--set", "log.retention.ms=-1", "--set", "log.flush.offset.checkpoint.interval.ms=3600000"];

#[test]
#[cfg_attr(feature = "portable", ignore = "needs Linux's own calls")]
fn node_starts_on_a_full_disk_after_a_power_loss_a_kill_and_a_stop() {
    const PARTITIONS_COUNT: i32 = 20;
    let Some(disk) = SmallDisk::mount(512) else { return };
    let data = disk.data_dir();
    let mut node = Node::open(&data, &KEEP_RECORDS);
    ok(&node, &["topic", "create", "large"], b"");
    ok(&node, &["topic", "create", "t", "-p", &PARTITIONS_COUNT.to_string()], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    for _ in 0..10 {
        assert_eq!(produce(&mut raw, "large", 0, 900_000), ErrorCode::None);
    }
    // More than the node's reserve, but less than the 4 MiB after which the journal is flushed.
    for i in 0..300 {
        assert_eq!(produce(&mut raw, "t", i % PARTITIONS_COUNT, 10_000), ErrorCode::None);
    }

    node.kill();
    for partition in 0..PARTITIONS_COUNT {
        for file in fs::read_dir(data.join(format!("t-{partition}"))).unwrap() {
            fs::write(file.unwrap().path(), "").unwrap();
        }
    }
    fs::remove_file(data.join("klog-boot")).unwrap();
    for is_killed in [true, false] {
        disk.fill();
        let mut node = Node::open(&data, &KEEP_RECORDS);
        assert_eq!((count(&node, "t"), count(&node, "large")), (300, 10));
        disk.fill();
        if is_killed {
            node.kill();
        } else {
            assert!(node.stop().0.success(), "{}", node.stderr());
        }
    }

    disk.fill();
    let node = Node::open(&data, &KEEP_RECORDS);
    disk.fill();
    // More than the metadata log has allocated for itself.
    for i in 0..10 {
        let replicas = vec![format!("{i}:1"); 7000].join(",");
        let config = format!("leader.replication.throttled.replicas={replicas}");
        ok(&node, &["topic", "config", "set", "large", &config], b"");
    }
    ok(&node, &["topic", "delete", "large", "-y"], b"");
    ok(&node, &["produce", "t", "-p", "0"], b"again\n");
    check(&node, &["consume", "t", "-p", "0", "-o", "15", "-e"], "again\n");
}

#[test]
#[cfg_attr(feature = "portable", ignore = "needs Linux's own calls")]
fn local_cluster_starts_on_a_full_disk() {
    let Some(disk) = SmallDisk::mount(64) else { return };
    let sandbox = Sandbox::new();
    disk.link(&sandbox.path("klog"));
    sandbox.cluster("up -d --port auto --with registry").assert_success();
    sandbox.produce("large -X compression.type=none", &format!("{:0900}\n", 0).repeat(5000));
    sandbox.produce("t", &lines(1..=100));

    // The first kill comes before a checkpoint of the high watermarks.
    for (stop, has_lost_power) in [("kill 1 2 3", false), ("kill 1 2 3", true), ("down", false)] {
        disk.fill();
        sandbox.cluster(stop).assert_success();
        for node in (1..=3).filter(|_| has_lost_power) {
            fs::remove_file(sandbox.clusters().join(format!("dev/node-{node}/klog-boot"))).unwrap();
        }
        disk.fill();
        let up = sandbox.cluster("up -d").assert_success();
        // After a crash, the nodes have freed their journals.
        assert!(stop != "down" || up.stderr.contains("the disk is full"), "{up:?}");
        disk.fill();
        until("the acknowledged records are visible", TEST_TIMEOUT, || {
            (sandbox.run("consume t -e").stdout == lines(1..=100)).then_some(())
        });
        sandbox.run("schema list").assert_success();
    }

    sandbox.run("topic delete large -y").assert_success();
    sandbox.produce("t", "101");
    assert_eq!(sandbox.run("consume t -e").stdout, lines(1..=101));
    sandbox.cluster("down").assert_success();
    sandbox.cluster("rm -y").assert_success();
    assert!(!sandbox.clusters().join("dev").exists());
}

#[test]
#[cfg_attr(feature = "portable", ignore = "needs Linux's own calls")]
fn trim_frees_the_active_segment_on_a_full_disk() {
    let Some(disk) = SmallDisk::mount(40) else { return };
    let data = disk.data_dir();
    let node = Node::open(&data, &KEEP_RECORDS);
    ok(&node, &["topic", "create", "t"], b"");
    // An idempotent producer, so that the roll has a snapshot to write.
    let records = format!("{:0900}\n", 0).repeat(10_000);
    ok(&node, &["produce", "t", "-X", "compression.type=none"], records.as_bytes());

    disk.fill();
    ok(&node, &["topic", "trim", "t", "-o", "end", "-y"], b"");
    let segment = data.join("t-0/00000000000000000000.log");
    until("the trimmed segment is deleted", TEST_TIMEOUT, || {
        // Takes the space that the node frees in other ways.
        disk.fill();
        (!segment.exists()).then_some(())
    });
}

#[test]
fn write_gets_the_space_that_other_partitions_have_preallocated() {
    const PARTITIONS_COUNT: i32 = 40;
    let Some(disk) = SmallDisk::mount(128) else { return };
    let node = Node::open(&disk.data_dir(), &KEEP_RECORDS);
    ok(&node, &["topic", "create", "t", "-p", &PARTITIONS_COUNT.to_string()], b"");
    let mut raw = RawConnection::connect(node.address()).unwrap();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1_700_000_000_000, None, Some(b"x"), &[]).unwrap();
    let to_all = Produce::to("t").acks(1).batch_for_each(0..PARTITIONS_COUNT, builder.finish());
    let to_all = to_all.build();
    let mut accepted_bytes = 0;
    while produce(&mut raw, "t", 0, 900_000) == ErrorCode::None {
        accepted_bytes += 900_000;
        // These appends give each partition a window of 256 KiB, and keep it from becoming idle.
        raw.call(9, &to_all);
    }
    // The reserve, the journal and the small files take about 8 MiB, and the windows 10.
    assert!(accepted_bytes > 118 << 20, "only {} MiB fit", accepted_bytes >> 20);
}
