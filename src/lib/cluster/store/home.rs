//! Locates and locks the directory of a local cluster, and reads and writes its files.
//!
//! Named clusters live in `$XDG_DATA_HOME/klog/clusters/NAME`, temporary ones in the system's
//! temporary directory.
//!
//! | File | Contents |
//! |---|---|
//! | `cluster.json` | The [`ClusterState`] |
//! | `options.json` | The [`Options`] |
//! | `data` | The parent of the data directories if they are elsewhere, for recovery when the state file is lost |
//! | `secret` | The secret with which nodes authenticate each other (mode 0600) |
//! | `lock` | The lock file that serializes commands |
//! | `reserve` | Disk space for the other files, so that the cluster starts on a full disk |
//! | `definition.json` | The cluster file and topics that a reset applies again |
//! | `schema-ids` | The schema that each id was given to, which a reset does not forget |
//! | `snapshots` | One directory for each snapshot |
//! | `fault-N`, `fault-id` | A request fault with its count, and the last id of one |
//! | `node-N.log` | The output of node N |
//! | `node-N` | The default data directory of node N |

use std::ffi::OsString;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{recovery, relocation, staging};
use crate::client::with_port;
use crate::cluster::security::credentials;
use crate::cluster::system::{process, spawn};
use crate::cluster::{ClusterError, ClusterState, NodeState, Options, Service};
use crate::os::{
    LogFile, PAGE_BYTES, Reserve, check_not_planted, even_if_full, is_disk_full, make_private,
    replace_file,
};
use crate::types::HostPort;

/// The environment variable that selects a cluster by name or by the path of its directory.
/// `klog cluster run` sets it for its command.
pub const VARIABLE: &str = "KLOG_CLUSTER";
/// The name of the cluster that `klog cluster up` starts by default.
pub const DEFAULT_NAME: &str = "dev";

const STATE: &str = "cluster.json";
const DATA: &str = "data";
const SECRET: &str = "secret";
const LOCK: &str = "lock";
const RESERVE: &str = "reserve";
const RESERVE_BYTES: u64 = 128 << 10;
const OPTIONS: &str = "options.json";
pub const GRANTS: &str = "grants";
pub const SEEDING: &str = "seeding";
pub const TRAFFIC: &str = "traffic.json";
pub const DEFINITION: &str = "definition.json";
pub const SCHEMA_IDS: &str = "schema-ids";
const NAME_LEN_MAX: usize = 64;
/// How long to wait for the lock. Slightly longer than the usual upper bound of a start.
const LOCK_TIMEOUT: Duration = Duration::from_secs(45);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// A shorter wait for the lock is not reported.
const LOCK_NOTICE_AFTER: Duration = Duration::from_secs(1);

type LockWaitListener = Box<dyn Fn(&str) + Send + Sync>;

static LOCK_WAIT_LISTENER: OnceLock<LockWaitListener> = OnceLock::new();

/// The directory that holds a cluster's state. It identifies the cluster, and need not exist yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Home {
    dir: PathBuf,
}

/// An exclusive lock on a cluster, released on drop.
#[derive(Debug)]
pub struct ClusterLock {
    /// The lock file. Every writer of the state locks it.
    file: File,
    /// The cluster's directory. Every command except `heal` locks it too, so only `heal` can use an
    /// unlocked `file`.
    _directory: Option<File>,
}

/// The changes that a [`ClusterLock`] permits.
#[derive(Clone, Copy, Debug)]
pub(in crate::cluster) enum LockScope {
    Everything,
    Faults,
}

/// Takes the lock file back when it is dropped. That blocks while a `heal` is in progress.
pub(in crate::cluster) struct FaultsUnlocked<'a>(&'a File);

impl ClusterLock {
    /// Admits commands with [`LockScope::Faults`] until the result is dropped.
    pub(in crate::cluster) fn unlock_faults(&self) -> FaultsUnlocked<'_> {
        // If this fails, they keep waiting.
        self.file.unlock().unwrap_or_default();
        FaultsUnlocked(&self.file)
    }
}

impl Drop for FaultsUnlocked<'_> {
    fn drop(&mut self) {
        while self.0.lock().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {}
    }
}

/// Sets the function that gets a message whenever this process has to wait for a cluster's lock.
/// Only the first call has an effect.
pub fn on_lock_wait(listener: impl Fn(&str) + Send + Sync + 'static) {
    LOCK_WAIT_LISTENER.get_or_init(|| Box::new(listener));
}

pub fn io_error_at(path: &Path) -> impl FnOnce(io::Error) -> ClusterError {
    let path = path.to_owned();
    move |source| ClusterError::Io { path, source }
}

/// Returns the value of [`VARIABLE`], unless it is unset or empty.
pub fn named_by_environment() -> Option<String> {
    std::env::var_os(VARIABLE)
        .filter(|value| !value.is_empty())
        .map(|value| value.to_string_lossy().into_owned())
}

/// Returns the parent directory of all named clusters, or `None` if neither `XDG_DATA_HOME` nor
/// `HOME` is an absolute path.
pub fn root() -> Option<PathBuf> {
    // The XDG Base Directory Specification says to ignore relative paths.
    let set = |name| std::env::var_os(name).map(PathBuf::from).filter(|dir| dir.is_absolute());
    let dir = set("XDG_DATA_HOME").or_else(|| set("HOME").map(|home| home.join(".local/share")));
    dir.map(|dir| dir.join("klog/clusters"))
}

impl Home {
    /// Returns the home of the cluster with this name, whether or not it exists.
    ///
    /// # Errors
    ///
    /// Fails if the name is invalid, or if there is no `root` directory.
    pub fn named(name: &str) -> Result<Home, ClusterError> {
        if !is_valid_name(name) {
            return Err(ClusterError::Name { name: name.to_owned() });
        }
        Ok(Home { dir: root().ok_or(ClusterError::NoHome)?.join(name) })
    }

    /// Returns the home in this directory, whether or not it exists.
    pub fn at(dir: &Path) -> Home {
        // Normalize the path: it must work from any working directory, and match the nodes' marker
        // variable, which has no trailing slash.
        Home {
            dir: std::path::absolute(dir).unwrap_or_else(|_| dir.to_owned()).components().collect(),
        }
    }

    /// Selects an existing cluster.
    ///
    /// The first of these applies: `named`, [`VARIABLE`], the only cluster, [`DEFAULT_NAME`]. A
    /// name that contains a slash is a path.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::Unknown`] if the cluster does not exist, and
    /// [`ClusterError::Several`] if the choice is ambiguous.
    pub fn pick(named: Option<&str>) -> Result<Home, ClusterError> {
        if let Some(name) = named.map(str::to_owned).or_else(named_by_environment) {
            let is_path = name.contains('/');
            let home = if is_path { Home::at(Path::new(&name)) } else { Home::named(&name)? };
            // A path may name an unrelated directory, for example after shell completion in the
            // working directory.
            let exists = home.exists_or_restore()?;
            if exists && (!is_path || home.has_cluster()) {
                return Ok(home);
            }
            return Err(ClusterError::Unknown { name, known: names()? });
        }

        let known = names()?;
        match known.as_slice() {
            [] => {
                let home = Home::named(DEFAULT_NAME)?;
                let exists = home.exists_or_restore()?;
                if !exists {
                    return Err(ClusterError::Unknown { name: DEFAULT_NAME.to_owned(), known });
                }
                Ok(home)
            }
            [only] => Home::named(only),
            several if several.iter().any(|name| name == DEFAULT_NAME) => Home::named(DEFAULT_NAME),
            _ => Err(ClusterError::Several { known }),
        }
    }

    /// Returns the local cluster that has a live node at one of `brokers`, provided that all of
    /// them are loopback addresses.
    pub fn serving(brokers: &[String]) -> Option<Home> {
        let port_of = |broker: &String| {
            let HostPort { host, port } = HostPort::parse(&with_port(broker))?;
            matches!(host.as_str(), "127.0.0.1" | "localhost").then_some(port)
        };
        let ports: Vec<u16> = brokers.iter().map(port_of).collect::<Option<_>>()?;
        // Another program may have the port of a stopped node. Within `cluster run`, a client may
        // be waiting for the node's return.
        let serves = |state: &ClusterState, node: &NodeState| {
            let is_here = || node.alive().is_some_and(|process| process.shares_network());
            ports.contains(&node.port) && (state.owner.is_some() || is_here())
        };

        let by_path = named_by_environment()
            .filter(|name| name.contains('/'))
            .map(|path| Home::at(Path::new(&path)));
        let named =
            names().unwrap_or_default().into_iter().filter_map(|name| Home::named(&name).ok());
        for home in by_path.into_iter().chain(named) {
            let Ok(Some(state)) = home.read() else { continue };
            if state.nodes.iter().any(|node| serves(&state, node)) {
                return Some(home);
            }
        }
        None
    }

    /// Returns the cluster's directory.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the cluster's name, which is the name of its directory.
    pub fn name(&self) -> String {
        self.dir.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default()
    }

    /// Returns whether the directory exists.
    pub fn exists(&self) -> bool {
        self.dir.is_dir()
    }

    /// Like [`Home::exists`], but recreates a deleted directory if its nodes are still running, so
    /// that they can be stopped.
    fn exists_or_restore(&self) -> Result<bool, ClusterError> {
        if !self.exists() && !spawn::running_nodes_of(&self.dir).is_empty() {
            self.create()?;
        }
        Ok(self.exists())
    }

    /// Whether a state file, node data or a running node shows that this directory belongs to a
    /// cluster.
    fn has_cluster(&self) -> bool {
        let has_data = || !recovery::node_ids_in(&recovery::data_root(self)).is_empty();
        self.dir.join(STATE).is_file()
            || has_data()
            || !spawn::running_nodes_of(&self.dir).is_empty()
    }

    /// Whether the directory contains nothing but the lock file.
    pub(in crate::cluster) fn is_unused(&self) -> Result<bool, ClusterError> {
        let mut entries = fs::read_dir(&self.dir).map_err(io_error_at(&self.dir))?;
        Ok(entries.all(|entry| entry.is_ok_and(|entry| entry.file_name() == LOCK)))
    }

    /// Creates the directory with access for the owner only. Returns `false` if it already existed.
    pub fn create(&self) -> Result<bool, ClusterError> {
        make_private(&self.dir).map_err(io_error_at(&self.dir))
    }

    /// Locks the cluster against changes by other commands.
    ///
    /// # Errors
    ///
    /// Returns [`ClusterError::Unknown`] if the directory does not exist, and
    /// [`ClusterError::Busy`] after waiting for 45 seconds.
    pub async fn lock(&self) -> Result<ClusterLock, ClusterError> {
        let lock = self.lock_scope(LockScope::Everything).await?;
        // A reset or restore may have been interrupted.
        let saved =
            self.read().ok().flatten().and_then(|state| state.data_root().map(Path::to_owned));
        let parent = saved.unwrap_or_else(|| recovery::data_root(self));
        staging::swap(&parent)?;
        staging::clean_up(&parent);
        Ok(lock)
    }

    pub(in crate::cluster) async fn lock_scope(
        &self,
        scope: LockScope,
    ) -> Result<ClusterLock, ClusterError> {
        check_not_planted(&self.dir).map_err(io_error_at(&self.dir))?;
        let path = self.dir.join(LOCK);
        let started = Instant::now();
        let mut has_reported_wait = false;
        loop {
            let unknown =
                || ClusterError::Unknown { name: self.name(), known: names().unwrap_or_default() };
            let opened =
                OpenOptions::new().read(true).write(true).create(true).truncate(false).open(&path);
            let file = match opened {
                Ok(file) => file,
                Err(_) if !self.exists() => return Err(unknown()),
                Err(error) => return Err(io_error_at(&path)(error)),
            };

            let locked = match (file.try_lock(), scope) {
                (Err(error), _) => Err(error),
                (Ok(()), LockScope::Everything) => lock_directory(&self.dir),
                (Ok(()), LockScope::Faults) => Ok(None),
            };
            match locked {
                // The previous holder may have removed the cluster, and a third command may have
                // recreated it since. We would then hold a lock on a deleted file, so check that
                // the path still names the locked file.
                Ok(directory) if is_same_file(&file, &path) => {
                    if relocation::is_new_copy(self) {
                        // A copy needs its own secret, or the original's nodes would accept its
                        // nodes as their peers.
                        self.remove_file(SECRET)?;
                    }
                    return Ok(ClusterLock { file, _directory: directory });
                }
                Ok(_) if !self.exists() => return Err(unknown()),
                Ok(_) | Err(TryLockError::WouldBlock) => (),
                Err(TryLockError::Error(error)) => return Err(io_error_at(&path)(error)),
            }

            drop(file);
            if started.elapsed() >= LOCK_TIMEOUT {
                return Err(ClusterError::Busy { name: self.name(), within: LOCK_TIMEOUT });
            }
            if !has_reported_wait && started.elapsed() >= LOCK_NOTICE_AFTER {
                has_reported_wait = true;
                self.report_lock_wait();
            }
            sleep(LOCK_RETRY_INTERVAL).await;
        }
    }

    fn report_lock_wait(&self) {
        let Some(listener) = LOCK_WAIT_LISTENER.get() else { return };
        let holder =
            process::lock_holder(&self.dir.join(LOCK)).or_else(|| process::lock_holder(&self.dir));
        listener(&format!(
            "waiting up to {} s for the lock of cluster '{}', which is held by {}",
            LOCK_TIMEOUT.as_secs(),
            self.name(),
            holder.map_or_else(|| "another command".to_owned(), process::describe)
        ));
    }

    /// Reads the state file, adjusting its paths if the directory was copied or moved.
    ///
    /// Returns `None` if there is no file. A state without nodes also counts as missing, because
    /// there may be node data that it does not list.
    pub fn read(&self) -> Result<Option<ClusterState>, ClusterError> {
        let mut state = self.read_as_written()?.map(|state| relocation::relocate(self, state));
        // Read even without a state, so that recovery cannot overlook a damaged file.
        let options = self.options()?;
        if let Some(state) = &mut state {
            state.options = options;
        }
        Ok(state)
    }

    /// Whether the cluster has ever had options.
    pub(in crate::cluster) fn has_options(&self) -> bool {
        self.dir.join(OPTIONS).exists()
    }

    pub(in crate::cluster) fn options(&self) -> Result<Options, ClusterError> {
        let Some(text) = self.read_text(OPTIONS)? else { return Ok(Options::default()) };
        let invalid = |error| {
            io::Error::other(format!(
                "{error}; delete the file, then pass --tls, --sasl, --expose and --with again"
            ))
        };
        serde_json::from_str(&text).map_err(invalid).map_err(io_error_at(&self.dir.join(OPTIONS)))
    }

    /// Returns `None` if the file does not exist.
    pub(in crate::cluster) fn read_text(&self, name: &str) -> Result<Option<String>, ClusterError> {
        let path = self.dir.join(name);
        match crate::config::text::read(&path) {
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                Ok(None)
            }
            read => read.map(Some).map_err(io_error_at(&path)),
        }
    }

    /// Atomically replaces a file with one that only the owner can read, unless it already has this
    /// content.
    pub(in crate::cluster) fn write_private(
        &self,
        name: &str,
        text: &str,
    ) -> Result<(), ClusterError> {
        let path = self.dir.join(name);
        if fs::read(&path).is_ok_and(|old| old == text.as_bytes()) {
            return Ok(());
        }
        self.put(replace_private, &path, text.as_bytes())
    }

    /// Replaces a file with `replace`, using the reserve on a full disk. If there is none, as in a
    /// cluster of an earlier release, the file is overwritten in place.
    fn put(
        &self,
        replace: fn(&Path, &[u8]) -> io::Result<()>,
        path: &Path,
        content: &[u8],
    ) -> Result<(), ClusterError> {
        match self.reserve().cover(content.len(), || replace(path, content)) {
            Err(error) if is_disk_full(&error) => even_if_full(replace, path, content),
            replaced => replaced,
        }
        .map_err(io_error_at(path))
    }

    /// Creates an empty file, with the space for one line that a process must be able to print.
    pub(in crate::cluster) fn create_output(&self, name: &str) -> Result<(), ClusterError> {
        let path = self.dir.join(name);
        self.remove_file(name)?;
        let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path);
        created.map_err(io_error_at(&path))?;
        let file = LogFile::open_existing(&path).map_err(io_error_at(&path))?;
        // The file system may lack the call, and the space is missed only on a full disk.
        let _ = self.reserve().cover(PAGE_BYTES, || file.allocate_past_end(0..PAGE_BYTES as u64));
        Ok(())
    }

    fn reserve(&self) -> Reserve {
        Reserve::at(self.dir.join(RESERVE))
    }

    /// Reads the state file without adjusting it to a copied or moved directory.
    pub(in crate::cluster) fn read_as_written(&self) -> Result<Option<ClusterState>, ClusterError> {
        // The state names processes to signal and files to write or remove, so it must not come
        // from another user.
        check_not_planted(&self.dir).map_err(io_error_at(&self.dir))?;
        let path = self.dir.join(STATE);
        let text = match fs::read(&path) {
            Ok(text) => text,
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                return Ok(None);
            }
            Err(error) => return Err(io_error_at(&path)(error)),
        };

        let state: ClusterState = serde_json::from_slice(&text)
            .map_err(|error| ClusterError::StateFile { path, reason: error.to_string() })?;
        Ok(Some(state).filter(|state| !state.nodes.is_empty()))
    }

    /// Atomically replaces the state file. A state without nodes removes the file instead; see
    /// [`Home::read`].
    pub fn write(&self, state: &ClusterState) -> Result<(), ClusterError> {
        if state.nodes.is_empty() {
            return self.forget();
        }
        if state.options != Options::default() || self.has_options() {
            self.write_private(OPTIONS, &serde_json::json!(state.options).to_string())?;
        }
        let path = self.dir.join(STATE);
        let text =
            serde_json::to_vec_pretty(state).map_err(|error| io_error_at(&path)(error.into()))?;
        self.put(replace_file, &path, &text)?;
        self.reserve().resize(RESERVE_BYTES);
        Ok(())
    }

    /// Removes the state file and nothing else.
    pub fn forget(&self) -> Result<(), ClusterError> {
        self.remove_file(STATE)
    }

    pub(in crate::cluster) fn remove_file(&self, name: &str) -> Result<(), ClusterError> {
        let path = self.dir.join(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error_at(&path)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Records the parent of the data directories, so that they can be found if the state file is
    /// lost.
    pub fn save_data_root(&self, dir: &Path) -> Result<(), ClusterError> {
        let path = self.dir.join(DATA);
        if dir == self.dir {
            // The default location needs no record, but a copied directory may still have the
            // original's.
            return self.remove_file(DATA);
        }
        if self.data().is_some_and(|recorded| recorded == dir) {
            return Ok(());
        }
        self.put(replace_file, &path, dir.as_os_str().as_bytes())
    }

    /// Returns the recorded parent of the data directories, or `None` if they are in the cluster's
    /// directory.
    pub fn data(&self) -> Option<PathBuf> {
        let recorded =
            fs::read(self.dir.join(DATA)).ok().filter(|recorded| !recorded.is_empty())?;
        Some(PathBuf::from(OsString::from_vec(recorded)))
    }

    /// Returns the secret with which the nodes authenticate each other.
    ///
    /// If its file is missing, the secret is recovered from a running node or generated, and then
    /// saved.
    pub fn secret(&self) -> Result<String, ClusterError> {
        if let Some(secret) = self.read_secret()? {
            return Ok(secret);
        }
        let path = self.dir.join(SECRET);
        let secret = match spawn::secret_of_nodes(&self.dir) {
            Some(secret) => secret,
            None => random_secret().map_err(io_error_at(&path))?,
        };
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&path)
            .map_err(io_error_at(&path))?;
        file.write_all(secret.as_bytes()).map_err(io_error_at(&path))?;
        Ok(secret)
    }

    /// Reads the secret file without creating it.
    pub(in crate::cluster) fn read_secret(&self) -> Result<Option<String>, ClusterError> {
        let path = self.dir.join(SECRET);
        match fs::read_to_string(&path) {
            Ok(secret) => Ok(Some(secret.trim().to_owned()).filter(|secret| !secret.is_empty())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error_at(&path)(error)),
        }
    }

    /// Removes klog's files other than node data, and the directory if it is then empty. Unrelated
    /// files are kept.
    pub fn remove(&self) -> Result<(), ClusterError> {
        self.remove_snapshots()?;
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries.map_err(io_error_at(&self.dir))?,
        };
        let mut names: Vec<String> =
            entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect();

        // Names such as ca.pem may be the user's own in a cluster that never had options.
        let had_options = self.has_options();
        names.retain(|name| {
            is_cluster_file(name)
                || had_options && credentials::is_generated(name.trim_end_matches(".tmp"))
        });
        // Remove the lock file last, so that waiting commands do not see a half-removed cluster.
        names.sort_by_key(|name| name == LOCK);
        for name in &names {
            self.remove_file(name)?;
        }

        let is_link_to_empty_dir = self.dir.is_symlink()
            && fs::read_dir(&self.dir).is_ok_and(|mut left| left.next().is_none());
        let removed = if is_link_to_empty_dir {
            fs::remove_file(&self.dir)
        } else {
            fs::remove_dir(&self.dir)
        };
        match removed {
            Err(error)
                if !matches!(
                    error.kind(),
                    io::ErrorKind::NotFound
                        | io::ErrorKind::DirectoryNotEmpty
                        | io::ErrorKind::NotADirectory
                ) =>
            {
                Err(io_error_at(&self.dir)(error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

/// Atomically replaces a file with one that only the owner can read.
fn replace_private(path: &Path, content: &[u8]) -> io::Result<()> {
    let temporary = path.with_added_extension("tmp");
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
    file.write_all(content)?;
    file.sync_data()?;
    fs::rename(&temporary, path)
}

/// Whether a cluster or a snapshot may have this name, which is also the name of its directory.
pub(super) fn is_valid_name(name: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    (1..=NAME_LEN_MAX).contains(&name.len())
        && !name.starts_with('.')
        && name.chars().all(is_allowed)
}

/// Returns `None` if the directory has been removed or its file system cannot lock directories.
fn lock_directory(path: &Path) -> Result<Option<File>, TryLockError> {
    let Ok(directory) = File::open(path) else { return Ok(None) };
    match directory.try_lock() {
        Ok(()) => Ok(Some(directory)),
        Err(TryLockError::Error(_)) => Ok(None),
        Err(busy) => Err(busy),
    }
}

/// Returns 32 random bytes in hex.
pub fn random_secret() -> io::Result<String> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(io::Error::other)?;
    Ok(hex::encode(bytes))
}

/// Whether klog writes a file of this name in a cluster's directory, including temporary files and
/// node logs.
fn is_cluster_file(name: &str) -> bool {
    let name = name.strip_suffix(".tmp").unwrap_or(name);
    let node_id = name.strip_prefix("node-").and_then(|name| name.strip_suffix(".log"));
    let producer = name.strip_prefix("traffic-").and_then(|name| name.split_once('.'));
    [STATE, DATA, SECRET, LOCK, RESERVE, OPTIONS, GRANTS, SEEDING, DEFINITION, SCHEMA_IDS, TRAFFIC]
        .contains(&name)
        || producer.is_some_and(|(index, extension)| {
            index.parse::<usize>().is_ok() && ["out", "log"].contains(&extension)
        })
        || Service::owns_file(name)
        || crate::broker::fault::store::owns_file(name)
        || node_id.is_some_and(|id| id.parse::<i32>().is_ok())
}

/// Whether `path` still refers to the open `file`.
pub(in crate::cluster) fn is_same_file(file: &File, path: &Path) -> bool {
    let held = file.metadata();
    let current = fs::metadata(path);
    held.is_ok_and(|held| {
        current.is_ok_and(|current| (held.dev(), held.ino()) == (current.dev(), current.ino()))
    })
}

/// Returns whether `error`, from reading `path` under `HOME`, means that the user has no such file.
///
/// In a container or under `su`, `HOME` often belongs to another user. "Permission denied"
/// therefore counts as absent, unless the parent of `path`, which is klog's own directory, is
/// visible.
pub fn is_absent(path: &Path, error: &io::Error) -> bool {
    let is_hidden = || {
        error.kind() == io::ErrorKind::PermissionDenied
            && path.parent().is_some_and(|own| own.symlink_metadata().is_err())
    };
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) || is_hidden()
}

/// Returns the sorted names of all named local clusters.
pub fn names() -> Result<Vec<String>, ClusterError> {
    let Some(root) = root() else { return Ok(Vec::new()) };
    let entries = match fs::read_dir(&root) {
        Ok(entries) => entries,
        Err(error) if is_absent(&root, &error) => return Ok(Vec::new()),
        Err(error) => return Err(io_error_at(&root)(error)),
    };
    let dirs = entries.filter_map(Result::ok).filter(|entry| entry.path().is_dir());
    let mut names: Vec<String> =
        dirs.filter_map(|entry| entry.file_name().into_string().ok()).collect();
    names.retain(|name| Home::named(name).is_ok());
    names.sort();
    Ok(names)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn names_must_be_valid_directory_names() {
        for good in ["dev", "a.b_c-9", &"x".repeat(64)] {
            assert!(Home::named(good).is_ok(), "{good}");
        }
        for bad in ["", ".", "..", ".hidden", "a/b", "a b", "ä", &"x".repeat(65)] {
            assert!(Home::named(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn secret_is_generated_once_and_private() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(&dir.path().join("dev"));
        assert!(home.create().unwrap());
        assert!(!home.create().unwrap());
        let secret = home.secret().unwrap();
        assert_eq!(secret.len(), 64);
        assert_eq!(home.secret().unwrap(), secret);
        assert_eq!(fs::metadata(home.dir().join(SECRET)).unwrap().mode() & 0o777, 0o600);
        assert_eq!(fs::metadata(home.dir()).unwrap().mode() & 0o777, 0o700);
    }

    #[test]
    fn invalid_state_error_names_file_and_line() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(dir.path());
        assert_eq!(home.read().unwrap(), None);
        fs::write(dir.path().join(STATE), "{\"name\": 3}").unwrap();
        let text = home.read().unwrap_err().to_string();
        assert!(text.contains(STATE) && text.contains("line 1"), "{text}");
    }

    #[tokio::test]
    async fn lock_is_exclusive() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(&dir.path().join("dev"));
        home.create().unwrap();
        let lock = home.lock().await.unwrap();
        let waiting = tokio::spawn({
            let home = home.clone();
            async move { home.lock().await }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        drop(lock);
        drop(waiting.await.unwrap().unwrap());

        // If the holder removes the cluster, the waiter gets an error instead of a lock on a
        // deleted file.
        let lock = home.lock().await.unwrap();
        let waiting = tokio::spawn({
            let home = home.clone();
            async move { home.lock().await }
        });
        tokio::task::yield_now().await;
        home.remove().unwrap();
        drop(lock);
        assert!(matches!(waiting.await.unwrap(), Err(ClusterError::Unknown { .. })));
    }

    /// Otherwise a subcommand would ignore the profile and connect to other brokers.
    #[test]
    fn unreadable_klog_directory_is_not_absent() {
        let dir = tempfile::tempdir().unwrap();
        let denied = io::Error::from(io::ErrorKind::PermissionDenied);
        let path = dir.path().join("klog/config.yaml");
        assert!(is_absent(&path, &denied));
        fs::create_dir(dir.path().join("klog")).unwrap();
        assert!(!is_absent(&path, &denied));
    }

    /// If two commands start a new cluster at once, the one that created the directory may get the
    /// lock second. It must not remove the cluster when it fails.
    #[tokio::test]
    async fn directory_is_unused_only_for_first_lock_holder() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::at(&dir.path().join("dev"));
        assert!(home.create().unwrap());
        let lock = home.lock().await.unwrap();
        assert!(home.is_unused().unwrap());
        home.secret().unwrap();
        drop(lock);
        let _turn = home.lock().await.unwrap();
        assert!(!home.is_unused().unwrap());
    }
}
