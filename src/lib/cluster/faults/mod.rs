//! Fault injection: network faults, paused nodes, request faults and request traces.

pub(super) mod heal;
pub(super) mod network;
pub(super) mod pause;
pub(super) mod requests;
pub(super) mod trace;
