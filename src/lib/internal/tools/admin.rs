//! The parts of `tools::admin` that are used.

pub mod acls {
    pub use crate::tools::admin::acls::{
        ANY, ESCAPED_STAR, applies_to_user, check_subnets, combine, display_name, is_for,
        operation_named, principal_of, user_of,
    };
}

pub mod balance {
    pub use crate::tools::admin::balance::{Balance, Load, Pace, Throttles, cordoned_brokers};
}

pub mod groups {
    pub use crate::tools::admin::groups::{
        DEAD, GroupState, PartitionLag, TopicReader, describe, fetch_lags, fetch_offsets, readers,
    };
}

pub mod health {
    pub use crate::tools::admin::health::{
        BrokerHealth, BrokerState, Brokers, Controller, Registrations, Trouble, diagnose,
        fetch_quorum, is_full, probe_brokers,
    };
}

pub mod hidden_topics {
    pub use crate::tools::admin::hidden_topics::hidden_topics;
}

pub mod ineffective {
    pub use crate::tools::admin::ineffective::{
        note_ineffective_configs, note_ineffective_topic_configs,
    };
}

pub mod lag {
    pub use crate::tools::admin::lag::{LagSnapshot, TotalLag};
}

pub mod lag_age {
    pub use crate::tools::admin::lag_age::{LagAges, format_age};
}

pub mod listeners {
    pub use crate::tools::admin::listeners::{
        Listeners, check_standalone, host_of, parse_advertised_address, parse_host_port,
        parse_listen_address, parse_voters, wildcard_host, with_default_host, with_loopback_host,
    };
}

pub mod marker_lag {
    pub use crate::tools::admin::marker_lag::explain;
}

pub mod owned_topics {
    pub use crate::tools::admin::owned_topics::{SparedTopics, describe_spared};
}

pub mod quotas {
    pub use crate::tools::admin::quotas::{check_names, describe_entity};
}

pub mod reassignment {
    pub use crate::tools::admin::reassignment::{Disks, Planner, ReplicaChange};
}

pub mod replicas {
    pub use crate::tools::admin::replicas::{ReplicaState, describe};
}

pub mod required_acls {
    pub use crate::tools::admin::required_acls::{ASK_ADMIN, RequiredAcls, Resource};
}

pub mod reset {
    pub use crate::tools::admin::reset::{ResetPlan, ResetTarget, TopicSelection};
}

pub mod retention {
    pub use crate::tools::admin::retention::{LossCheck, growth_question, keep_expired};
}

pub mod state_topics {
    pub use crate::tools::admin::state_topics::{check_growable, dependents};
}

pub mod topic_config {
    pub use crate::tools::admin::topic_config::{
        Configs, DESCRIBE_TIMEOUT, affects_retention, effective, effective_after, is_set_by,
        lower_defaults, lowered_default, may_retain_less, overrides, policy_of, value_after,
        values_equal,
    };
}

pub mod topics {
    pub use crate::tools::admin::topics::is_already_deleted;
}

pub mod users {
    pub use crate::tools::admin::users::{
        delete, delete_acls, fetch_credentials, keep_last_acls, new_credentials, orphaned_acls,
        set_password,
    };
}

pub mod wait {
    pub use crate::tools::admin::wait::{
        GroupWait, Shortfall, TopicWait, matched_topics, missing_members, poll,
    };
}

pub mod service {
    pub use crate::tools::admin::service::server;
}
