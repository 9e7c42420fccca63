//! Processes, ports and signals on the local machine.

mod addresses;
pub(super) mod ports;
pub(super) mod process;
pub(crate) mod signals;
pub(super) mod spawn;
