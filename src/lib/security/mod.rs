//! Authentication (SASL, JWTs, certificate subjects), authorization (ACLs), quota accounting and
//! TLS.
//!
//! Only `tls` does I/O. For the rest, callers pass in the time and random bytes.

mod acl;
mod authorizer;
mod jaas;
pub(crate) mod jwt;
mod quota;
mod rates;
mod sasl;
mod scram;
mod subject;
pub mod tls;

pub use acl::{
    Acl, AclEntry, AclFilter, AclOperation, CLUSTER_NAME, PatternFilter, PatternType, Permission,
    ResourceKind, USER_PREFIX,
};
pub use authorizer::{Acls, Authorizer, Requester};
pub use jaas::{DeclaredUsers, PLAIN_MODULE, jaas_options};
pub use quota::{EntityName, Quota, QuotaEntity, QuotaError, QuotaKey};
pub use rates::{QuotaClient, QuotaTracker, Quotas, Windows};
pub use sasl::{Login, LoginStep, Password, SaslMechanism};
pub use scram::{ClientExchange, Credential, Mechanism, ScramError};
pub use subject::{SubjectRules, subject_of};
