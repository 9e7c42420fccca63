//! The connection of a subcommand to its brokers: a client, the runtime that drives it, and
//! confirmation prompts.

pub mod client_file;
mod config;
mod missing_topic;
pub mod profiles;
pub mod registry;
pub mod registry_keys;
pub mod startup;
pub mod target;
mod watch;

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use klog::client::{Client, ClientError, ConfigEntry, Isolation, Topics};
use klog::cluster::Home;
use klog::internal::cluster::GENERATED_USER;
use klog::internal::records::offset_expr::OffsetExpr;
use klog::internal::tools::apply::{self, Connection};
use klog::internal::tools::offsets::{self, Watermarks};
use klog::internal::tools::{Endpoint, Reporter};
use klog::types::{Offset, TopicName, TopicPartition};
use tokio::runtime::{Builder, Runtime};

use self::config::{BrokerSource, Brokers};
pub use self::config::{
    CommandProperties, IDEMPOTENCE, SessionConfig, belong_to, config, config_for_brokers,
    config_for_side, config_with, default_brokers, parse_brokers, warn_if_not_default,
};
use crate::args::ConfirmArgs;
use crate::context::Context;
use crate::error::{self, Failure, hints};
use crate::output::{Output, STATUS};
use crate::process::signals;

/// How long [`Session::prefer_current`] looks for a broker with a controller.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(3);
/// The number of runtime threads of [`Session::open_parallel`].
const WORKER_THREADS: usize = 2;
/// A request that takes longer gets the [`STILL_WAITING`] message.
const SLOW_REQUEST: Duration = Duration::from_secs(8);
const STILL_WAITING: &str = "still waiting for the brokers (timeout: -X default.api.timeout.ms=MS)";

/// A client and its runtime.
pub struct Session {
    runtime: Runtime,
    brokers: Brokers,
    is_tunneled: bool,
    /// Whether [`Session::block_on`] prints a message about a slow request.
    reports_slow_requests: bool,
    pub client: Client,
    pub out: Output,
}

impl Session {
    /// Connects on a single-threaded runtime, for a subcommand that sends a few requests.
    pub fn open(ctx: &Context) -> anyhow::Result<Session> {
        let runtime = signals::runtime(&mut Builder::new_current_thread())?;
        let config = config(ctx)?;
        let session = Session::connect(runtime, config)?;
        Ok(Session { reports_slow_requests: true, ..session })
    }

    /// Like [`Session::open`], but requires a broker with current metadata. Use it to plan a change
    /// from the current state, because an isolated broker could wrongly report that there is
    /// nothing to do.
    pub fn open_current(ctx: &Context) -> anyhow::Result<Session> {
        let session = Session::open(ctx)?;
        session.block_on(apply::catch_up(&session.client)).map_err(Failure::from)?;
        Ok(session)
    }

    /// Switches to a broker that can reach the controller, if one is found quickly. Use it in
    /// subcommands that work without a controller but rely on offsets or transaction state, which a
    /// former leader would report stale.
    pub fn prefer_current(&self) {
        let _ = self.block_on(async {
            tokio::time::timeout(CATCH_UP_TIMEOUT, self.client.admin().catch_up()).await
        });
    }

    /// Connects on a multi-threaded runtime, so that the client keeps working while the caller
    /// processes records.
    pub fn open_parallel(config: SessionConfig) -> anyhow::Result<Session> {
        crate::process::threads::check(WORKER_THREADS)?;
        let runtime = signals::runtime(Builder::new_multi_thread().worker_threads(WORKER_THREADS))?;
        let session = Session::connect(runtime, config)?;
        session
            .block_on(session.client.reach())
            .map_err(|error| connect_error(error, &session.brokers, session.out))?;
        STATUS.connected_clusters.add(1);
        Ok(session)
    }

    fn connect(
        runtime: Runtime,
        SessionConfig { client, is_tunneled, brokers, out, .. }: SessionConfig,
    ) -> anyhow::Result<Session> {
        client.security.check_files()?;
        out.hints.spelling.set_connection(&client);
        let client = runtime
            .block_on(Client::connect(client))
            .map_err(|error| connect_error(error, &brokers, out))?;
        runtime.spawn(watch::throttle(client.clone(), out).boxed());
        runtime.spawn(watch::failures(client.clone(), out).boxed());
        Ok(Session { runtime, brokers, is_tunneled, reports_slow_requests: false, client, out })
    }

    /// Returns the local cluster that the advertised brokers belong to.
    pub fn local_cluster(&self) -> Option<Home> {
        if self.is_tunneled {
            return None;
        }
        let brokers: Vec<String> =
            self.client.cluster().brokers.values().map(|broker| broker.address.clone()).collect();
        Home::serving(&brokers)
    }

    /// Returns the flag, with a leading space, that selects these brokers. It is for hints of a
    /// subcommand that uses two clusters.
    pub fn broker_flag(&self) -> String {
        match &self.brokers.source {
            BrokerSource::Profile(name) => hints::format_flag("--profile", Some(name)),
            BrokerSource::Explicit(_)
            | BrokerSource::Environment
            | BrokerSource::LocalCluster(_)
            | BrokerSource::Default => hints::format_flag("-b", Some(&self.brokers.list)),
        }
    }

    /// Asks for confirmation, and names the brokers in the prompt.
    pub fn confirm(&self, question: &str, yes: bool) -> Result<(), Failure> {
        let Brokers { list, source, .. } = &self.brokers;
        self.out.confirm(&format!("At {list} ({source}): {question}"), yes)
    }

    /// Like [`Session::confirm`], but also fails if one of `topics` was deleted and recreated while
    /// the prompt was shown.
    pub fn confirm_for_topics(
        &self,
        question: &str,
        yes: bool,
        topics: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        let before = self.client.cluster();
        self.confirm(question, yes)?;
        if yes {
            return Ok(());
        }
        let names: Vec<TopicName> =
            before.topics.keys().filter(|name| topics.contains(name.as_str())).cloned().collect();
        let now = self
            .block_on(self.client.metadata(Topics::Named(&names)))
            .map_err(|error| error::classify(&error.into()))?;
        match names.iter().find(|name| now.is_recreated(name, before.topic_id(name))) {
            Some(name) => {
                Err(Failure::outdated(&format!("topic '{name}' was deleted and recreated")))
            }
            None => Ok(()),
        }
    }

    /// Asks before a change of `topics`. A dry run shows the question instead, because a later run
    /// with `-y` would never show it.
    pub fn confirm_or_preview(
        &self,
        question: &str,
        confirm: ConfirmArgs,
        topics: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        if confirm.dry_run {
            self.out.info(format!("a real run would prompt: {question}"));
            return Ok(());
        }
        self.confirm_for_topics(question, confirm.yes, topics)
    }

    /// Calls `f` inside the runtime's context.
    pub fn enter<T>(&self, f: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        f()
    }

    /// Shuts the runtime down without waiting for its tasks.
    pub fn shutdown_background(self) {
        self.runtime.shutdown_background();
    }

    /// Runs `future` to completion.
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        let mut output = None;
        self.run(std::pin::pin!(async { output = Some(future.await) }));
        output.expect("the future has completed")
    }

    /// Fetches all configs of a topic, sorted by name.
    pub fn topic_configs(&self, topic: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        self.block_on(self.client.admin().topic_configs(topic))
    }

    /// Returns the client and its runtime, for the blocking functions of `tools`.
    pub fn endpoint(&self) -> Endpoint<'_> {
        Endpoint { client: &self.client, runtime: &self.runtime }
    }

    /// Blocks on [`offsets::list_partitions`].
    pub fn partitions(
        &self,
        topic: &str,
        selected: Option<&BTreeSet<i32>>,
    ) -> Result<Vec<TopicPartition>, ClientError> {
        self.block_on(offsets::list_partitions(&self.client, topic, selected))
    }

    /// Fetches the log start offsets and high watermarks.
    pub fn watermarks(&self, tps: &[TopicPartition]) -> Result<Watermarks, ClientError> {
        self.watermarks_at(tps, Isolation::ReadUncommitted)
    }

    /// Fetches the start and end offsets that a consumer sees at this isolation level.
    pub fn watermarks_at(
        &self,
        tps: &[TopicPartition],
        isolation: Isolation,
    ) -> Result<Watermarks, ClientError> {
        self.block_on(Watermarks::fetch(&self.client.admin(), tps, isolation))
    }

    /// Blocks on [`offsets::resolve`].
    pub fn resolve_offsets(
        &self,
        expr: OffsetExpr,
        watermarks: &Watermarks,
    ) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
        self.block_on(offsets::resolve(&self.client.admin(), expr, watermarks))
    }

    /// This is not generic, so that the runtime's loop is compiled once instead of once per future
    /// type.
    fn run(&self, mut future: std::pin::Pin<&mut dyn Future<Output = ()>>) {
        if !self.reports_slow_requests {
            self.runtime.block_on(future);
            return;
        }
        let out = self.out;
        self.runtime.block_on(async {
            tokio::select! {
                () = &mut future => return,
                () = tokio::time::sleep(SLOW_REQUEST) => {}
            }
            if self.client.throttled() < watch::NOTICEABLE_THROTTLE {
                out.info(STILL_WAITING);
            }
            future.await;
        });
    }
}

impl Connection for Session {
    fn client(&self) -> &Client {
        &self.client
    }

    fn reporter(&self) -> &dyn Reporter {
        &self.out
    }

    fn run(&self, future: std::pin::Pin<&mut dyn Future<Output = ()>>) {
        Session::run(self, future);
    }

    fn generated_user(&self) -> Option<&str> {
        self.local_cluster().map(|_| GENERATED_USER)
    }
}

/// Adds context to a connection error. It names the source of implicit brokers, which may be
/// outdated, and mentions a profile whose credentials were not used.
fn connect_error(error: ClientError, brokers: &Brokers, out: Output) -> anyhow::Error {
    // Suggest starting the existing local cluster. A new one would seem to have lost all topics.
    if let (BrokerSource::Default, ClientError::NoBroker { .. }) = (&brokers.source, &error)
        && let Ok(home) = Home::pick(None)
    {
        out.hints.set_local_cluster(&home, None, default_brokers);
    }
    let error = match brokers.source {
        BrokerSource::Explicit(_) | BrokerSource::Default => error.into(),
        BrokerSource::Environment | BrokerSource::Profile(_) | BrokerSource::LocalCluster(_) => {
            anyhow::Error::from(error).context(brokers.source.to_string())
        }
    };
    let Some(profile) = &brokers.unused_profile else { return error };
    let failure = error::classify(&error);
    let hint = format!(
        "the properties of profile '{profile}' apply only to its own brokers: pass --profile \
         {profile} with -b to use them here"
    );
    let hints: Vec<String> = out.hint(&failure).into_iter().chain([hint]).collect();
    failure.hint(hints.join("; ")).into()
}
