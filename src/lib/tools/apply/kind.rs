//! The kinds of resources that a file declares.

use crate::resources::Resources;

/// A top-level key of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Topics,
    Users,
    Acls,
    Quotas,
    GroupConfigs,
    Schemas,
}

impl Kind {
    /// Each kind with its key.
    pub const ALL: &[(&str, Kind)] = &[
        ("topics", Kind::Topics),
        ("users", Kind::Users),
        ("acls", Kind::Acls),
        ("quotas", Kind::Quotas),
        ("group-configs", Kind::GroupConfigs),
        ("schemas", Kind::Schemas),
    ];

    pub fn key(self) -> &'static str {
        Kind::ALL[self as usize].0
    }

    pub fn remove_from(self, resources: &mut Resources) {
        match self {
            Kind::Topics => resources.topics = None,
            Kind::Users => resources.users = None,
            Kind::Acls => resources.acls = None,
            Kind::Quotas => resources.quotas = None,
            Kind::GroupConfigs => resources.group_configs = None,
            Kind::Schemas => resources.schemas = None,
        }
    }
}
