//! TLS, authentication, authorization, quotas and file permissions.

mod acl;
mod inter_broker;
mod oauth;
mod other_users;
mod tls;
mod users_and_quotas;
