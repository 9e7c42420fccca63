//! Inspects and changes ACLs, users, groups, topics and replica assignments.

pub mod acls;
pub mod balance;
pub mod groups;
pub mod health;
pub mod hidden_topics;
pub mod ineffective;
pub mod item_results;
pub mod lag;
pub mod lag_age;
pub mod listeners;
pub mod marker_lag;
pub mod owned_topics;
pub mod quotas;
pub mod reassignment;
pub mod replicas;
pub mod required_acls;
pub mod reset;
pub mod retention;
pub mod service;
pub mod state_topics;
pub mod topic_config;
pub mod topics;
pub mod users;
pub mod wait;
