//! Data directories under crashes, damage, full disks and failing system calls.

mod crash;
mod damage;
#[cfg(target_os = "linux")]
mod full_disk;
mod journal;
mod many_files;
#[cfg(target_os = "linux")]
mod small_disk;
#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod syscall_faults;
