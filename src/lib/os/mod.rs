//! Operating system primitives: mapped appends, `sendfile`, durable files, locks,
//! sockets and memory limits.
//!
//! This is the only module with `unsafe` code. It treats file contents as opaque bytes.

mod appender;
mod bind;
pub(crate) mod bridges;
mod budget;
mod direct;
mod disk;
mod durable;
mod file;
pub(crate) mod gssapi;
mod listener;
mod map;
mod memory;
mod permissions;
mod preallocate;
mod reserve;
mod sigbus;
pub(crate) mod socket;
pub mod sys;
#[cfg(feature = "registry")]
mod threads;

pub use appender::{Appender, MAPPED_BYTES, PrefaultJob, WriteBack};
pub use bind::{
    Acceptor, Ipv6LoopbackInUse, bind_ipv6_loopback, bind_listener, is_ipv6_loopback_in_use,
};
pub use budget::{BudgetGuard, ClientSocket, DESCRIPTORS, MAPPINGS, ResourceBudget};
pub(crate) use direct::{AlignedBuffer, BLOCK_BYTES};
pub use disk::{DirDisk, Disk};
pub use durable::{
    DiskSpace, LockFile, disk_space, even_if_full, is_disk_failure, is_disk_full, is_out_of_files,
    is_unsupported, is_unwritable, read_optional, remove_tree, replace_file, sync_all, sync_dir,
    write_file,
};
pub use file::{
    FileSlice, LONG_READ_BYTES_MIN, LogFile, SENDFILE_BYTES, SENDFILE_BYTES_MIN, Uncached,
    sendfile, write_back_gently,
};
pub use listener::inherited_listener;
pub use map::ReadMap;
pub(crate) use memory::usable_memory;
pub use memory::{PrivateMemory, keep_heaps_small, memory_limit};
pub use permissions::{check_not_planted, make_private};
pub use preallocate::{FullLen, is_excessive};
pub use reserve::{Loan, Reserve};
#[doc(inline)]
pub use sys::{accept_unpaced, boot_id, mount_id, stop_listening, terminate_with_parent};
#[cfg(feature = "registry")]
pub(crate) use threads::map_in_threads;

/// The assumed page size. Larger pages affect only performance.
pub const PAGE_BYTES: usize = 4096;
