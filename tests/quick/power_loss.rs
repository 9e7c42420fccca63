//! Power cuts under a real file system. With the default configs, everything that was confirmed
//! survives.
//!
//! Each node has an ext4 file system on a loop device. A test runs itself again in a mount namespace
//! of its own, so no mount outlives it.
#![allow(unsafe_code)] // For the one `ioctl` that stops a file system.

use std::fs::{self, File};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, io, thread};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::libc;
use nix::sys::signal::Signal;
use nix::sys::stat::major;

use crate::support::cli::lines;
use crate::support::serve_cluster::ServeCluster;
use crate::support::shipper::Shipper;
use crate::support::system::{needs_user_namespace, output_within, unshare};
use crate::support::{Node, TEST_TIMEOUT, skip, until};

/// Set in the process that has the mount namespace.
const IN_NAMESPACE: &str = "POWER_LOSS_TEST_IN_NAMESPACE";
/// The file is sparse.
const DISK_BYTES: u64 = 512 << 20;
const LOOP_MAJOR: u64 = 7;
/// `EXT4_IOC_SHUTDOWN`, and its flag that writes neither the page cache nor the journal. xfstests
/// simulates a power loss in this way.
const SHUTDOWN: u32 = 0x8004_587D;
const NO_LOG_FLUSH: u32 = 2;

#[tokio::test]
async fn one_node_keeps_what_it_confirmed() {
    check(&[1]);
}

#[tokio::test]
async fn three_nodes_keep_what_they_confirmed() {
    check(&[1, 2, 3]);
}

/// Cuts the power right after each kind of write, because a later write could sync an earlier one.
fn check(nodes: &[i32]) {
    if env::var_os(IN_NAMESPACE).is_none() {
        return run_again_in_namespace();
    }
    let mut machines = Machines::start(nodes);
    machines.cluster.klog(&format!("topic create t -p 1 -r {}", nodes.len())).assert_success();

    machines.cluster.produce("t", &lines(1..=1_000));
    machines.cut_power();
    assert_eq!(machines.cluster.consume("t"), lines(1..=1_000), "acknowledged records");

    machines.cluster.produce("t --txn job", &lines(1_001..=1_100));
    machines.cut_power();
    // The id still works. Its next use also waits for the markers of the last transaction.
    machines.cluster.produce("t --txn job", &lines(1_101..=1_101));
    let read = || Some(machines.cluster.consume("t")).filter(|read| read.ends_with("\n1101\n"));
    let committed = until("the transaction is visible", TEST_TIMEOUT, read);
    assert_eq!(committed, lines(1..=1_101), "a committed transaction");

    assert_eq!(machines.cluster.consume("t -g readers"), lines(1..=1_101));
    machines.cut_power();
    assert_eq!(machines.cluster.consume("t -g readers"), "", "committed offsets");

    machines.cluster.klog("topic trim t -o 500 -y").assert_success();
    machines.cut_power();
    assert_eq!(machines.cluster.consume("t"), lines(501..=1_101), "a trim");
}

#[tokio::test]
#[cfg_attr(feature = "portable", ignore = "needs Linux's own calls")]
async fn nodes_recover_on_disks_that_were_filled_after_the_power_cut() {
    if env::var_os(IN_NAMESPACE).is_none() {
        return run_again_in_namespace();
    }
    let mut machines = Machines::start(&[1, 2, 3]);
    machines.cluster.klog("topic create t -p 1 -r 3").assert_success();
    machines.cluster.produce("t", &lines(1..=1_000));
    machines.power_off();
    for disk in &machines.disks {
        disk.fill();
    }
    machines.cluster.start(&[1, 2, 3]);
    until("the acknowledged records are visible", TEST_TIMEOUT, || {
        (machines.cluster.consume("t") == lines(1..=1_000)).then_some(())
    });
    machines.cluster.klog("topic delete t -y").assert_success();
}

/// Only the machine of the log loses power.
#[test]
fn shipper_repeats_no_line_after_its_host_has_lost_power() {
    if env::var_os(IN_NAMESPACE).is_none() {
        return run_again_in_namespace();
    }
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow disk/app.log");
    let disk = Disk::create(shipper.path("disk"));
    shipper.append("disk/app.log", lines(1..=10_000));
    shipper.writer("disk/app.log").sync_all().unwrap();
    shipper.append("disk/app.log", lines(10_001..=10_100));
    assert_eq!(shipper.run_once(""), Some(0));
    disk.cut_power();
    run(Command::new("umount").arg(&disk.path));
    disk.mount();
    shipper.append("disk/app.log", lines(10_101..=10_101));
    assert_eq!(shipper.run_once(""), Some(0));
    assert!(shipper.records("%s\\n") == lines(1..=10_101));
}

fn run_again_in_namespace() {
    if !can_mount_loop_devices() {
        return skip("root, loop devices and mkfs.ext4");
    }
    let test = thread::current().name().unwrap().to_owned();
    let mut command = unshare(&["--mount"]);
    command.arg(env::current_exe().unwrap()).args(["--exact", &test]).env(IN_NAMESPACE, "1");
    let output = output_within(&mut command, 5 * TEST_TIMEOUT);
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stdout.contains(" 1 passed"), "{stdout}{stderr}");
}

fn can_mount_loop_devices() -> bool {
    if needs_user_namespace() {
        return false;
    }
    let dir = tempfile::tempdir().unwrap();
    let script =
        "truncate -s 8M image && mkfs.ext4 -q image && mkdir disk && mount -o loop image disk";
    let mounted = unshare(&["--mount"]).args(["sh", "-c", script]).current_dir(dir.path()).output();
    mounted.is_ok_and(|output| output.status.success())
}

/// Nodes that each have their own disk.
struct Machines {
    /// Before the cluster, which removes the mount points when it is dropped.
    disks: Vec<Disk>,
    cluster: ServeCluster,
}

impl Machines {
    fn start(nodes: &[i32]) -> Machines {
        let cluster = ServeCluster::new(nodes, &["group.initial.rebalance.delay.ms=0"]);
        let disks = nodes.iter().map(|node| Disk::create(cluster.data(*node))).collect();
        let mut machines = Machines { disks, cluster };
        machines.cluster.start(nodes);
        machines
    }

    /// Cuts the power of all nodes at once, and starts them again.
    fn cut_power(&mut self) {
        self.power_off();
        let nodes = self.cluster.peers.clone();
        self.cluster.start(&nodes);
        self.cluster.await_in_sync("t", nodes.len());
    }

    fn power_off(&mut self) {
        let nodes = self.cluster.peers.clone();
        // The death of a process writes nothing, so it can come first.
        self.cluster.end(&nodes, Signal::SIGKILL);
        for disk in &self.disks {
            disk.cut_power();
        }
        for disk in &self.disks {
            run(Command::new("umount").arg(&disk.path));
            disk.mount();
        }
    }
}

/// An ext4 file system in a file.
struct Disk {
    path: PathBuf,
    image: PathBuf,
}

impl Disk {
    fn create(path: PathBuf) -> Disk {
        let disk = Disk { image: path.with_extension("img"), path };
        fs::create_dir(&disk.path).unwrap();
        File::create(&disk.image).unwrap().set_len(DISK_BYTES).unwrap();
        let lazy = "lazy_itable_init=1,lazy_journal_init=1";
        run(Command::new("mkfs.ext4").args(["-q", "-b", "4096", "-E", lazy]).arg(&disk.image));
        disk.mount();
        disk
    }

    /// The long commit interval keeps the kernel from storing what the node has not synced.
    fn mount(&self) {
        let options = "loop,noinit_itable,commit=300";
        run(Command::new("mount").args(["-o", options]).arg(&self.image).arg(&self.path));
    }

    /// Takes all free space without writing it.
    fn fill(&self) {
        let filler = File::create(self.path.join("filler")).unwrap();
        let error = fallocate(&filler, FallocateFlags::empty(), 0, DISK_BYTES.cast_signed());
        assert_eq!(error, Err(Errno::ENOSPC));
    }

    fn cut_power(&self) {
        let root = File::open(&self.path).unwrap();
        let device = root.metadata().unwrap().dev();
        // On a plain directory, the call would stop the file system of the machine.
        assert_eq!(major(device), LOOP_MAJOR);
        assert_ne!(device, device_of(&self.image));
        let flags = NO_LOG_FLUSH;
        // SAFETY: the descriptor is open, and the call reads only the 32 bits of `flags`.
        let result = unsafe { libc::ioctl(root.as_raw_fd(), SHUTDOWN as _, &raw const flags) };
        assert_eq!(result, 0, "{}", io::Error::last_os_error());
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.path).output();
    }
}

fn device_of(path: &Path) -> u64 {
    fs::metadata(path).unwrap().dev()
}

#[track_caller]
fn run(command: &mut Command) {
    let output = output_within(command, TEST_TIMEOUT);
    assert!(output.status.success(), "{command:?}: {output:?}");
}
