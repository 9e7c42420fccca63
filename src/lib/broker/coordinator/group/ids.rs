//! The ids, epochs and protocols of members, which both requests and records contain.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

macro_rules! text {
    ($(#[$meta:meta])* $name:ident) => {
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(Arc<str>);

        impl $name {
            /// Wraps a string.
            pub fn new(text: &str) -> $name {
                $name(text.into())
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

text! {
    /// A member id. It is never empty: the empty string on the wire becomes `None`.
    MemberId
}
text! {
    /// The id that a static member is configured with (`group.instance.id`, KIP-345). It is not
    /// validated.
    InstanceId
}

/// The generation of a classic group, or an epoch of a consumer group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Generation(i32);

impl Generation {
    /// Returns `None` for a negative number, which means "not a member" on the wire.
    pub fn new(number: i32) -> Option<Generation> {
        (number >= 0).then_some(Generation(number))
    }

    /// Returns the number, which is never negative.
    pub fn get(self) -> i32 {
        self.0
    }

    /// Returns the next generation, wrapping to 1 on overflow.
    pub fn next(self) -> Generation {
        Generation(self.0.checked_add(1).unwrap_or(1))
    }
}

/// An embedded protocol that a classic member supports. For consumers, this is an assignor and a
/// subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Protocol {
    /// The protocol's name, such as `range`.
    pub name: Arc<str>,
    /// Metadata for the group leader. The coordinator reads it only if it is a consumer's
    /// subscription.
    pub metadata: Bytes,
}
