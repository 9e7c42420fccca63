//! Connects to the source and the target of `klog topic copy` and `klog topic diff`.

use anyhow::Context as _;
use klog::client::Partitioner;
use klog::internal::tools::copy::{CLIENT_PROPERTIES, require_acks};

use super::args::CopyArgs;
use crate::context::Context;
use crate::error::hints::Hint;
use crate::error::{self, Failure, SilentExit};
use crate::session::{self, CommandProperties, Session, SessionConfig};

/// Without transactions, a record that timed out may be stored or not. So a copy or mirror that
/// follows never gives up on one.
pub const UNLIMITED_DELIVERY: &[(&str, &str)] = &[("delivery.timeout.ms", "2147483647")];

/// One session, or two with `--to`.
pub struct Clusters {
    pub source: Session,
    target: Option<Session>,
}

impl Clusters {
    pub(super) fn connect(
        args: &CopyArgs,
        ctx: &Context,
        target_ctx: Option<&Context>,
    ) -> anyhow::Result<Clusters> {
        let defaults = if args.follow && args.txn.is_none() { UNLIMITED_DELIVERY } else { &[] };
        Clusters::open(ctx, target_ctx, defaults)
    }

    /// Connects with these defaults for the client properties.
    pub fn open(
        ctx: &Context,
        target_ctx: Option<&Context>,
        defaults: &[(&str, &str)],
    ) -> anyhow::Result<Clusters> {
        let source = config_with_defaults(ctx, defaults)?;
        let Some(target_ctx) = target_ctx else {
            return Ok(Clusters { source: connect(source)?, target: None });
        };

        let target = config_with_defaults(target_ctx, defaults).context("target cluster")?;
        let security = &target.client.security;
        let lacks_password =
            security.password.reveal().is_empty() && !security.has_external_credentials();
        if security.login && !security.username.is_empty() && lacks_password {
            let failure = Failure::usage(
                "the target has no password: KLOG_SASL_PASSWORD applies only to the source",
            );
            return Err(failure
                .hint("set sasl.password or sasl.password.command in its profile")
                .into());
        }
        let source = Session::open_parallel(source).context("source cluster")?;
        source.prefer_current();
        Ok(Clusters { source, target: Some(connect(target).context("target cluster")?) })
    }

    pub fn target(&self) -> &Session {
        self.target.as_ref().unwrap_or(&self.source)
    }

    pub fn are_two(&self) -> bool {
        self.target.is_some()
    }

    /// Makes the commands in the hint of an error use the source. All others use the target.
    pub fn source_error(&self, error: anyhow::Error) -> anyhow::Error {
        if !self.are_two() || error.is::<SilentExit>() {
            return error;
        }
        let mut failure = error::classify(&error.context("source cluster"));
        if let Some(Hint::Text(text)) = &mut failure.hint {
            *text = self.source.out.hints.add_broker_flags(text, &self.source.broker_flag());
        }
        failure.into()
    }
}

/// Returns the config with the client properties for copying records.
pub fn client_config(ctx: &Context) -> anyhow::Result<SessionConfig> {
    config_with_defaults(ctx, &[])
}

pub fn connect(config: SessionConfig) -> anyhow::Result<Session> {
    let session = Session::open_parallel(config)?;
    require_acks(session.endpoint())?;
    session.prefer_current();
    Ok(session)
}

fn config_with_defaults(ctx: &Context, defaults: &[(&str, &str)]) -> anyhow::Result<SessionConfig> {
    let mut config =
        session::config_with(ctx, CommandProperties { defaults, required: CLIENT_PROPERTIES })?;
    // Partition by key, so that the records of a key stay in order. A profile may still choose the
    // hash function.
    let is_explicit = ctx.connection.property("partitioner").is_some();
    if !is_explicit
        && matches!(config.client.producer.partitioner, Partitioner::Random | Partitioner::Sticky)
    {
        config.client.producer.partitioner = Partitioner::Murmur2;
    }
    Ok(config)
}
