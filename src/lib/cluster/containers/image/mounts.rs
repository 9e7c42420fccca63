//! The files of a container that can be read from outside it.

use std::io;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use crate::config::text;

/// The size limit of a mounted config file, script or keystore.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// How many entries of a mounted directory are listed.
const ENTRIES_MAX: usize = 1000;

/// The mounts of a container, each with its path in it. A later mount replaces an earlier one.
#[derive(Clone, Default)]
pub struct Mounts(pub Vec<(PathBuf, Mount)>);

#[derive(Clone)]
pub enum Mount {
    /// A file or directory of the host.
    Bind(PathBuf),
    /// A file whose text is in the Compose project.
    Inline(Rc<str>),
    /// A volume, or an external secret.
    Opaque,
}

impl Mounts {
    /// Returns the host's path of a file in the container. No other file of the host is reachable.
    pub fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        match self.source_of(path) {
            Mount::Bind(host)
                if host.metadata().is_ok_and(|metadata| {
                    !metadata.is_file() || metadata.len() > FILE_BYTES_MAX
                }) =>
            {
                Err(io::Error::other("it is not a regular file of at most 1 MiB"))
            }
            Mount::Bind(host) => Ok(host),
            Mount::Inline(_) => Err(io::Error::other("its content is inline; put it in a file")),
            Mount::Opaque => Err(io::Error::other("it is not in a bind mount of the service")),
        }
    }

    /// Whether the project supplies this path, even if the file is missing.
    pub fn covers(&self, path: &Path) -> bool {
        matches!(self.source_of(path), Mount::Inline(_)) || self.resolve(path).is_ok()
    }

    /// A file that cannot be inspected must fail when it is read, instead of being skipped.
    pub fn may_exist(&self, path: &Path) -> bool {
        matches!(self.source_of(path), Mount::Inline(_))
            || self.resolve(path).is_ok_and(|host| host.try_exists().unwrap_or(true))
    }

    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        match self.source_of(path) {
            Mount::Inline(text) => Ok(text.as_bytes().to_vec()),
            Mount::Bind(_) | Mount::Opaque => std::fs::read(self.resolve(path)?),
        }
    }

    pub fn read_text(&self, path: &Path) -> io::Result<String> {
        text::decode(&self.read(path)?)
    }

    /// Returns the container's paths of the mounted files, and of the files directly in mounted
    /// directories.
    pub fn files(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for (target, mount) in &self.0 {
            match mount {
                Mount::Bind(host) if host.is_dir() => {
                    let entries = host.read_dir().into_iter().flatten().flatten().take(ENTRIES_MAX);
                    for entry in entries {
                        if entry.path().is_file() {
                            files.push(target.join(entry.file_name()));
                        }
                    }
                }
                Mount::Bind(_) | Mount::Inline(_) | Mount::Opaque => files.push(target.clone()),
            }
        }
        files.sort();
        files.dedup();
        files
    }

    /// Returns where one file comes from.
    fn source_of(&self, path: &Path) -> Mount {
        let mut normal = PathBuf::from("/");
        for component in path.components() {
            match component {
                Component::ParentDir => {
                    normal.pop();
                }
                other => normal.push(other),
            }
        }
        let absolute = self.0.iter().filter(|(target, _)| target.is_absolute());
        let inside = absolute
            .filter_map(|(target, mount)| Some((target, mount, normal.strip_prefix(target).ok()?)));
        match inside.max_by_key(|(target, ..)| target.components().count()) {
            Some((_, Mount::Bind(host), rest)) => {
                Mount::Bind(host.components().chain(rest.components()).collect())
            }
            Some((_, inline @ Mount::Inline(_), rest)) if rest.as_os_str().is_empty() => {
                inline.clone()
            }
            Some(_) | None => Mount::Opaque,
        }
    }
}
