//! Runs `klog produce --follow` on the files of a temporary directory.

use std::fs::{self, File};
use std::io::Write as _;

use flate2::Compression;
use flate2::write::GzEncoder;
use nix::sys::signal::Signal;

use super::sandbox::{CommandOutput, Sandbox};
use super::system::KillOnDrop;
use super::{TEST_TIMEOUT, until};

/// A directory `logs`, which is the shipper's current directory, and a topic.
pub struct Shipper {
    pub process: Option<KillOnDrop>,
    pub sandbox: Sandbox,
    addresses: String,
    topic: String,
    flags: Vec<String>,
}

impl Shipper {
    pub fn new(addresses: &str, topic: &str, flags: &str) -> Shipper {
        let sandbox = Sandbox::new();
        fs::create_dir(sandbox.path("logs")).unwrap();
        Shipper {
            process: None,
            sandbox,
            addresses: addresses.to_owned(),
            topic: topic.to_owned(),
            flags: flags.split_whitespace().map(str::to_owned).collect(),
        }
    }

    pub fn klog(&self, words: &str) -> CommandOutput {
        self.sandbox.run(&format!("{words} -b {}", self.addresses))
    }

    pub fn spawn(&self) -> KillOnDrop {
        let mut command = self.sandbox.command(&["produce", &self.topic, "-b", &self.addresses]);
        let stderr = File::options().create(true).append(true).open(self.sandbox.path("stderr"));
        command.args(&self.flags).current_dir(self.path("")).stderr(stderr.unwrap());
        KillOnDrop(command.spawn().unwrap())
    }

    /// Kills the shipper if it runs, and starts it.
    pub fn start(&mut self) {
        self.kill();
        self.process = Some(self.spawn());
    }

    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn exit_code(&mut self) -> Option<i32> {
        let mut process = self.process.take().unwrap();
        until("the shipper exits", TEST_TIMEOUT, || process.0.try_wait().unwrap()).code()
    }

    pub fn terminate(&mut self) -> Option<i32> {
        self.process.as_ref().unwrap().signal(Signal::SIGTERM);
        self.exit_code()
    }

    pub fn stderr(&self) -> String {
        fs::read_to_string(self.sandbox.path("stderr")).unwrap_or_default()
    }

    pub fn wait_for_stderr(&self, text: &str) {
        until(text, TEST_TIMEOUT, || self.stderr().contains(text).then_some(()));
    }

    /// Returns the committed records in this format.
    pub fn records(&self, format: &str) -> String {
        self.klog(&format!("consume {} -e -f {format}", self.topic)).stdout
    }

    pub fn path(&self, name: &str) -> std::path::PathBuf {
        self.sandbox.path("logs").join(name)
    }

    pub fn append(&self, name: &str, text: impl AsRef<[u8]>) {
        self.writer(name).write_all(text.as_ref()).unwrap();
    }

    /// Opens a file as a program that logs to it does.
    pub fn writer(&self, name: &str) -> File {
        File::options().create(true).append(true).open(self.path(name)).unwrap()
    }

    /// Runs the shipper with `-e` and more flags, and returns its exit code.
    pub fn run_once(&mut self, flags: &str) -> Option<i32> {
        let own = self.flags.clone();
        self.flags.extend(flags.split_whitespace().chain(["-e"]).map(str::to_owned));
        self.start();
        self.flags = own;
        self.exit_code()
    }

    pub fn rename(&self, from: &str, to: &str) {
        fs::rename(self.path(from), self.path(to)).unwrap();
    }

    pub fn truncate(&self, name: &str) {
        File::create(self.path(name)).unwrap();
    }

    pub fn copy_truncate(&self, from: &str, to: &str) {
        fs::write(self.path(to), fs::read(self.path(from)).unwrap()).unwrap();
        self.truncate(from);
    }

    /// Does what `gzip` does.
    pub fn compress(&self, name: &str) {
        let file = File::create(self.path(&format!("{name}.gz"))).unwrap();
        let mut encoder = GzEncoder::new(file, Compression::fast());
        encoder.write_all(&fs::read(self.path(name)).unwrap()).unwrap();
        let modified = self.path(name).metadata().unwrap().modified().unwrap();
        encoder.finish().unwrap().set_modified(modified).unwrap();
        fs::remove_file(self.path(name)).unwrap();
    }
}

impl Drop for Shipper {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- shipper of {}:\n{}", self.topic, self.stderr());
        }
    }
}
