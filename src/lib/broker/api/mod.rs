//! The Kafka API: turns a request frame into a response by calling the layers below. Never touches
//! a socket.

pub mod authorization;
pub mod buffer;
pub mod coalescer;
pub mod context;
pub mod dispatch;
pub mod node;
pub mod reply;

mod handlers;
mod late_faults;
mod quotas;
mod sequence_gaps;
