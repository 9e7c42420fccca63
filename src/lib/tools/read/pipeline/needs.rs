//! The ways in which a stage uses a record's key and value.

use serde::{Deserialize, Serialize};

/// Why a key or a value is decoded, which decides what a failure means. The strongest need counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Need {
    /// It is never decoded.
    #[default]
    Unused,
    /// It keeps its stored bytes, unless the user chose a deserializer. It is then `Read`.
    Optional,
    /// A person looks at it. Any failure is only a warning.
    Displayed,
    /// The result may include it. If it does not match a schema, it keeps its stored bytes, because
    /// a big-endian number can look like a schema id. With a chosen deserializer, it is `Read`.
    Passed,
    /// The result depends on its content. A failure makes a bad record.
    Read,
    /// Like `Read`, and the result would be wrong for encoded bytes. So a schema id also makes a
    /// bad record if no registry is known.
    Parsed,
}

/// A stage's needs for both parts of a record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    /// The need for the key.
    pub key: Need,
    /// The need for the value.
    pub value: Need,
}

impl Needs {
    /// Returns the same need for the key and the value.
    pub const fn both(need: Need) -> Needs {
        Needs { key: need, value: need }
    }

    pub(super) const fn of_key(need: Need) -> Needs {
        Needs { key: need, value: Need::Unused }
    }

    /// Returns the stronger need for each part.
    pub fn max(self, other: Needs) -> Needs {
        Needs { key: self.key.max(other.key), value: self.value.max(other.value) }
    }
}
