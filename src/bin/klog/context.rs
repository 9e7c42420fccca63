//! The state that every subcommand receives.

use klog::client::Property;

use crate::args::ConnectionArgs;
use crate::error::hints::format_flag;
use crate::output::Output;

/// The global options of one invocation.
#[derive(Clone, Debug, Default)]
pub struct Context {
    pub out: Output,
    pub connection: ConnectionArgs,
}

impl Context {
    /// Returns a copy that prints only data, warnings and errors.
    pub fn quiet(&self) -> Context {
        Context {
            out: Output { quiet: true, verbose: false, ..self.out },
            connection: self.connection.clone(),
        }
    }

    /// Makes suggested commands repeat the `-b`, `--profile`, `-F`, `--proxy` and `--address-map`
    /// flags of this invocation.
    pub fn repeat_broker_flags_in_hints(&self) {
        let ConnectionArgs { profile, file, .. } = &self.connection;
        let brokers = self.connection.explicit_brokers().map(|(brokers, _)| brokers);
        // An invalid proxy URL may contain a password.
        let flag = |name, key| {
            format_flag(name, self.connection.property(key).filter(|value| !value.contains('@')))
        };
        let route =
            flag("--proxy", Property::PROXY) + &flag("--address-map", Property::ADDRESS_MAP);
        self.out.hints.set_broker_flags(brokers, profile.as_deref(), file.as_deref(), &route);
    }
}
