//! Local clusters, which the `klog cluster` commands start and control.

mod apply;
mod balance;
mod compose;
mod data;
mod explanations;
mod export;
mod health;
mod membership;
mod open_clients;
mod read_only;
mod readiness;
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
