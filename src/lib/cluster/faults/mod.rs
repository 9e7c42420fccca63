//! Fault injection: network faults, paused nodes, request faults and request traces.

pub(crate) mod heal;
pub(crate) mod network;
pub(crate) mod pause;
pub(crate) mod requests;
pub(crate) mod trace;
