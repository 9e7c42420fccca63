//! Deprecated aliases for the names that earlier klog releases used.

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    AclEntry as Rule, EntityName as Named, QuotaClient as Who, QuotaTracker as Ledger,
    Requester as Asker,
};
