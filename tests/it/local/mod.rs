//! Local clusters, which the `klog cluster` commands start and control.

mod compose;
mod data;
mod health;
mod membership;
mod open_clients;
mod request_faults;
mod restart;
mod run;
mod safety;
mod secured;
mod services;
mod state;
mod topics;
mod up;
mod wait;
