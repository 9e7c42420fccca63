//! The broker configs of Kafka 4.4 that klog accepts without implementing them. A row in `keys.rs`
//! takes precedence over these lists.

use std::sync::LazyLock;

use super::{ConfigError, Key, Kind, Rule, Scope, key};

/// Keys that are safe to ignore, by type.
#[rustfmt::skip]
const IGNORED: &[(Kind, &str)] = &[
    (Kind::Boolean, "
        controller.quorum.auto.join.enable follower.fetch.last.tiered.offset.enable sasl.oauthbearer.assertion.claim.jti.include
        ssl.allow.dn.changes ssl.allow.san.changes transaction.two.phase.commit.enable unstable.api.versions.enable
        unstable.feature.versions.enable group.consumer.assignor.offload.enable group.share.assignor.offload.enable
        group.streams.assignor.offload.enable sasl.oauthbearer.allow.unverified.audience sasl.oauthbearer.allow.unverified.issuer"),
    (Kind::Class, "
        sasl.client.callback.handler.class sasl.login.callback.handler.class sasl.login.class sasl.oauthbearer.jwt.retriever.class
        group.streams.topology.description.plugin.class"),
    (Kind::Double, "
        log.cleaner.io.buffer.load.factor remote.log.manager.task.retry.jitter sasl.kerberos.ticket.renew.jitter
        sasl.kerberos.ticket.renew.window.factor sasl.login.refresh.window.factor sasl.login.refresh.window.jitter"),
    (Kind::Int, "
        add.partitions.to.txn.retry.backoff.max.ms add.partitions.to.txn.retry.backoff.ms alter.log.dirs.replication.quota.window.num
        alter.log.dirs.replication.quota.window.size.seconds
        controller.quorum.append.linger.ms controller.quorum.election.backoff.max.ms controller.quorum.fetch.max.bytes
        controller.quorum.fetch.snapshot.max.bytes controller.quorum.request.timeout.ms controller.quorum.retry.backoff.ms
        controller.quota.window.num controller.quota.window.size.seconds delete.records.purgatory.purge.interval.requests
        fetch.purgatory.purge.interval.requests group.consumer.max.assignment.interval.ms group.consumer.min.assignment.interval.ms
        group.consumer.regex.refresh.interval.ms group.coordinator.background.threads group.coordinator.cached.buffer.max.bytes
        group.coordinator.threads group.share.assignment.interval.ms group.share.delivery.count.limit group.share.heartbeat.interval.ms
        group.share.initialize.retry.interval.ms group.share.max.assignment.interval.ms group.share.max.delivery.count.limit
        group.share.max.heartbeat.interval.ms group.share.max.partition.max.record.locks group.share.max.record.lock.duration.ms
        group.share.max.session.timeout.ms group.share.max.share.sessions group.share.max.size group.share.min.assignment.interval.ms
        group.share.min.delivery.count.limit group.share.min.heartbeat.interval.ms group.share.min.partition.max.record.locks
        group.share.min.record.lock.duration.ms group.share.min.session.timeout.ms group.share.partition.max.record.locks
        group.share.record.lock.duration.ms group.share.session.timeout.ms group.streams.max.assignment.interval.ms
        group.streams.min.assignment.interval.ms initial.broker.registration.timeout.ms
        internal.metadata.log.segment.bytes internal.metadata.max.batch.size.in.bytes kafka.metrics.polling.interval.secs
        metadata.log.segment.bytes metadata.max.idle.interval.ms metrics.num.samples num.replica.alter.log.dirs.threads
        producer.purgatory.purge.interval.requests remote.fetch.max.wait.ms remote.log.manager.copier.thread.pool.size
        remote.log.manager.copy.quota.window.num remote.log.manager.copy.quota.window.size.seconds
        remote.log.manager.expiration.thread.pool.size remote.log.manager.fetch.quota.window.num
        remote.log.manager.fetch.quota.window.size.seconds remote.log.manager.follower.thread.pool.size
        remote.log.manager.thread.pool.size remote.log.metadata.custom.metadata.max.bytes remote.log.reader.max.pending.tasks
        remote.log.reader.threads replication.quota.window.num replication.quota.window.size.seconds sasl.login.connect.timeout.ms
        sasl.login.read.timeout.ms sasl.oauthbearer.assertion.claim.exp.seconds sasl.oauthbearer.assertion.claim.nbf.seconds
        sasl.oauthbearer.clock.skew.seconds share.coordinator.append.linger.ms
        share.coordinator.cached.buffer.max.bytes share.coordinator.cold.partition.snapshot.interval.ms
        share.coordinator.load.buffer.size share.coordinator.snapshot.update.records.per.snapshot
        share.coordinator.state.topic.compression.codec share.coordinator.state.topic.prune.interval.ms
        share.coordinator.state.topic.segment.bytes share.coordinator.threads share.coordinator.write.timeout.ms
        share.fetch.purgatory.purge.interval.requests telemetry.max.bytes transaction.state.log.load.buffer.size
        max.decompressed.message.bytes"),
    (Kind::List, "
        early.start.listeners group.share.assignors kafka.metrics.reporters sasl.kerberos.principal.to.local.rules
        group.streams.assignors"),
    (Kind::Long, "
        controller.performance.always.log.threshold.ms controller.performance.sample.period.ms delegation.token.expiry.check.interval.ms
        delegation.token.expiry.time.ms delegation.token.max.lifetime.ms internal.metadata.delete.delay.millis
        log.dir.failure.timeout.ms metadata.log.max.snapshot.interval.ms metadata.log.segment.ms metadata.max.retention.bytes
        metadata.max.retention.ms metrics.sample.window.ms remote.list.offsets.request.timeout.ms
        remote.log.index.file.cache.total.size.bytes remote.log.index.file.cache.ttl.ms remote.log.manager.copy.max.bytes.per.second
        remote.log.manager.fetch.max.bytes.per.second remote.log.manager.task.interval.ms remote.log.manager.task.retry.backoff.max.ms
        remote.log.manager.task.retry.backoff.ms sasl.kerberos.min.time.before.relogin sasl.login.retry.backoff.max.ms
        sasl.login.retry.backoff.ms sasl.oauthbearer.jwks.endpoint.refresh.ms sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms
        sasl.oauthbearer.jwks.endpoint.retry.backoff.ms server.max.startup.time.ms socket.connection.setup.timeout.max.ms
        socket.connection.setup.timeout.ms unclean.leader.election.interval.ms
        log.remote.copy.lag.bytes log.remote.copy.lag.ms"),
    (Kind::Password, "
        sasl.oauthbearer.assertion.private.key.passphrase sasl.oauthbearer.client.credentials.client.secret"),
    (Kind::Short, "
        sasl.login.refresh.buffer.seconds sasl.login.refresh.min.period.seconds"),
    (Kind::Text, "
        group.share.persister.class.name metadata.log.dir metrics.recording.level remote.log.metadata.manager.class.name
        remote.log.metadata.manager.class.path remote.log.metadata.manager.impl.prefix remote.log.metadata.manager.listener.name
        remote.log.storage.manager.class.name remote.log.storage.manager.class.path remote.log.storage.manager.impl.prefix
        sasl.kerberos.kinit.cmd sasl.kerberos.service.name sasl.oauthbearer.assertion.algorithm sasl.oauthbearer.assertion.claim.aud
        sasl.oauthbearer.assertion.claim.iss sasl.oauthbearer.assertion.claim.sub sasl.oauthbearer.assertion.file
        sasl.oauthbearer.assertion.private.key.file sasl.oauthbearer.assertion.template.file
        sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.scope sasl.oauthbearer.scope.claim.name
        sasl.oauthbearer.sub.claim.name sasl.oauthbearer.token.endpoint.url ssl.keymanager.algorithm ssl.secure.random.implementation
        group.share.dlq.manager.class.name"),
];

/// Keys that plug Java code into a security decision. They must be empty or have one of these
/// values, which describe what klog does.
const SECURITY_PLUGINS: &[(&str, &[&str])] = &[
    ("alter.config.policy.class.name", &[]),
    ("client.quota.callback.class", &[]),
    ("create.topic.policy.class.name", &[]),
    (
        "sasl.oauthbearer.jwt.validator.class",
        &[
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator",
            "org.apache.kafka.common.security.oauthbearer.BrokerJwtValidator",
        ],
    ),
    (
        "sasl.server.callback.handler.class",
        &[
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler",
            "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
        ],
    ),
    ("security.providers", &[]),
    ("ssl.engine.factory.class", &["org.apache.kafka.common.security.ssl.DefaultSslEngineFactory"]),
    ("ssl.provider", &[]),
    ("ssl.trustmanager.algorithm", &["PKIX", "SunX509"]),
];

static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let new = |name, kind, dynamic, doc| Key {
        scope: Scope::Broker,
        name,
        kind,
        default: None,
        rule: Rule::Any,
        dynamic,
        synonyms: &[],
        doc,
    };
    let ignored =
        IGNORED.iter().flat_map(|(kind, names)| names.split_whitespace().map(|name| (name, *kind)));
    // A dynamic password would be stored in the metadata log although klog never uses it.
    let ignored = ignored.map(|(name, kind)| {
        new(
            name,
            kind,
            kind != Kind::Password,
            "A Kafka config. Ignored. klog does not implement it.",
        )
    });
    let plugins = SECURITY_PLUGINS.iter().map(|(name, _)| {
        new(name, Kind::Text, false, "A Java plugin. klog supports only the default.")
    });
    ignored.chain(plugins).filter(|listed| key(Scope::Broker, listed.name).is_none()).collect()
});

/// All of these keys.
pub(crate) fn keys() -> impl Iterator<Item = &'static Key> {
    KEYS.iter()
}

/// Fails if the value selects a security plugin.
pub(super) fn check_plugin(name: &'static str, value: &str) -> Result<(), ConfigError> {
    let is_custom = SECURITY_PLUGINS.iter().any(|(plugin, defaults)| {
        *plugin == name && !value.is_empty() && !defaults.contains(&value)
    });
    if is_custom && key(Scope::Broker, name).is_none() {
        let allowed = "klog cannot load Java plugins, and ignoring this one could weaken \
             security; remove it to start without it";
        return Err(ConfigError::NotAllowed {
            name,
            value: value.to_owned(),
            allowed: allowed.to_owned(),
        });
    }
    Ok(())
}
