//! Keeps the names of earlier releases compiling.

#[doc(hidden)]
#[deprecated = "renamed"]
pub use super::{
    InitParams as Init, TxnCoordinatorConfig as TxnRules, TxnMarkers as Marking, TxnRequest as Ask,
    TxnResponse as Replied, TxnResult as Ending,
};
