//! Runs production [`Server`](crate::broker::Server)s and klog's own clients on simulated machines,
//! and checks them from outside. `host::simulated` provides the machines and their network.
//!
//! A run has three phases. The cluster starts and gets its topics. Faults and operators then act
//! while clients work. Finally all faults end, and the cluster must recover in bounded time.
//!
//! | File | Contents |
//! |---|---|
//! | `plan.rs` | What a seed draws: the size, timeouts, faults and workloads |
//! | `run.rs` | The phases of one run |
//! | `world.rs` | What the tasks of a run share, and the first violation |
//! | `nodes.rs` | Starting, stopping, crashing and restoring nodes; exits that are not allowed |
//! | `faults/`, `operator.rs` | The faults; changes through the admin client |
//! | `workloads/` | The clients, each with the checks of its history |
//! | `containment.rs` | The check that a fault does not spread to healthy nodes |
//! | `convergence.rs` | The checks of the nodes' metadata and files after the recovery |
//! | `log.rs` | The nodes' log, and panics |
//! | `tests.rs`, `scenarios/` | The seeds and planted bugs; scripted runs |

mod containment;
mod convergence;
mod faults;
mod log;
mod nodes;
mod operator;
mod plan;
mod run;
mod scenarios;
#[cfg(test)]
mod tests;
mod workloads;
mod world;
