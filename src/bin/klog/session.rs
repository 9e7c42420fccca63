//! Which brokers a verb talks to, and the connection to them: `-b`, then the file of `-F`, then `KLOG_BROKERS`, then the profile,
//! then a local cluster that runs, then localhost; and the question before something is destroyed there.
//! It must never know what a verb asks of them.

pub mod client_file;
pub mod profiles;
pub mod registry;

use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
use std::time::Duration;

use anyhow::Context;
use clap::ArgMatches;
use futures_util::FutureExt as _;
use klog::client::{Client, ClientConfig, ClientError, ConfigEntry, Isolation, LoginMechanism, Topics, with_port};
use klog::cluster::{self, ClusterError};
use klog::toolkit::Endpoint;
use klog::toolkit::format::offset_expr::OffsetExpr;
use klog::toolkit::offsets::{self, Watermarks};
use klog::types::{Offset, TopicName, TopicPartition};
use tokio::runtime::{Builder, Runtime};

use self::client_file::{BROKERS, ClientFile};
use self::profiles::{Picked, Profile, Profiles};
use crate::exit::cluster::{failure, no_controller};
use crate::exit::{self, Failure, advice};
use crate::flags::{in_kafkas_words, property, text, texts, typed_properties};
use crate::output::Talk;
use crate::process::signals;

/// How long a broker that has a controller is looked for, where one without will do.
const CURRENT_MAX: Duration = Duration::from_secs(3);

/// The threads on which the client of a verb works that moves much data.
const WORKERS_COUNT: usize = 2;
/// When a person begins to wonder why there is no answer.
const SLOW_AFTER: Duration = Duration::from_secs(8);

/// So much of a quota's pauses, in one or in many, looks like a command that hangs.
const PAUSES_TOLD: Duration = Duration::from_secs(2);

/// A client and what runs it.
pub struct Session {
    runtime: Runtime,
    named: Named,
    /// Where it is said that an answer takes long, for a verb that does nothing else.
    told_when_slow: Option<Talk>,
    /// The client.
    pub client: Client,
}

impl Session {
    /// Connects with what the flags say. One thread does, for a verb that asks and answers.
    pub fn open(matches: &ArgMatches, talk: Talk) -> anyhow::Result<Session> {
        let runtime = signals::runtime(&mut Builder::new_current_thread())?;
        Ok(Session { told_when_slow: Some(talk), ..Session::connect(runtime, config(matches, talk)?)? })
    }

    /// The same for a verb that decides what to change by what it is told: "there is nothing to do" must not be old news.
    pub fn open_current(matches: &ArgMatches, talk: Talk) -> anyhow::Result<Session> {
        let session = Session::open(matches, talk)?;
        match session.wait(session.client.admin().catch_up()) {
            Ok(()) => Ok(session),
            Err(error) if error.code().is_some() || matches!(error, ClientError::Timeout { .. }) => {
                Err(no_controller(session.client.config().api_timeout).into())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Goes on with a broker that is in touch with the controller, if one is soon: for a verb that works without a controller, and draws
    /// conclusions from positions, ends or transactions. A former leader tells old ones.
    pub fn prefer_current(&self) {
        let _ = self.wait(async { tokio::time::timeout(CURRENT_MAX, self.client.admin().catch_up()).await });
    }

    /// Connects with a changed configuration, for a verb that moves much data: the client works beside the caller's thread.
    pub fn open_parallel(target: Target) -> anyhow::Result<Session> {
        crate::process::threads::check(WORKERS_COUNT)?;
        let runtime = signals::runtime(Builder::new_multi_thread().worker_threads(WORKERS_COUNT))?;
        let talk = target.talk;
        let session = Session::connect(runtime, target)?;
        session.runtime.spawn(tell_quota(session.client.clone(), talk).boxed());
        session.wait(session.client.reach()).map_err(|error| told(error, &session.named))?;
        Ok(session)
    }

    fn connect(runtime: Runtime, Target { client, named, .. }: Target) -> anyhow::Result<Session> {
        client.security.check_files()?;
        let client = runtime.block_on(Client::connect(client)).map_err(|error| told(error, &named))?;
        Ok(Session { runtime, named, told_when_slow: None, client })
    }

    /// The flag, behind a blank, by which a suggested command reaches these brokers: for a verb that has others, too.
    pub fn flag(&self) -> String {
        match &self.named.by {
            By::Profile(name) => advice::flag("--profile", Some(name)),
            By::Typed(_) | By::Environment | By::Local(_) | By::Nobody => advice::flag("-b", Some(&self.named.brokers)),
        }
    }

    /// Asks before something is destroyed, and says whose brokers would do it.
    pub fn confirm(&self, talk: Talk, question: &str, yes: bool) -> Result<(), Failure> {
        let Named { brokers, by, .. } = &self.named;
        talk.confirm(&format!("At {brokers} ({by}): {question}"), yes)
    }

    /// The same about topics that were looked at. The answer does not hold for others that have got their names meanwhile.
    pub fn confirm_about(&self, talk: Talk, question: &str, yes: bool, topics: &BTreeSet<&str>) -> Result<(), Failure> {
        let before = self.client.cluster();
        self.confirm(talk, question, yes)?;
        if yes {
            return Ok(());
        }
        let names: Vec<TopicName> = before.topics.keys().filter(|name| topics.contains(name.as_str())).cloned().collect();
        let now = self.wait(self.client.metadata(Topics::Named(&names))).map_err(|error| exit::explain(&error.into()))?;
        match names.iter().find(|name| now.is_remade(name, before.topic_id(name))) {
            Some(name) => Err(Failure::outdated(&format!("topic '{name}' was deleted and recreated"))),
            None => Ok(()),
        }
    }

    /// Runs something that needs to be inside of the runtime.
    pub fn enter<T>(&self, inside: impl FnOnce() -> T) -> T {
        let _guard = self.runtime.enter();
        inside()
    }

    /// Ends without waiting for what is still under way.
    pub fn leave(self) {
        self.runtime.shutdown_background();
    }

    /// Waits for an answer.
    pub fn wait<F: Future>(&self, answer: F) -> F::Output {
        let mut output = None;
        self.run(std::pin::pin!(async { output = Some(answer.await) }));
        output.expect("it has run to its end")
    }

    /// All settings of a topic, in order of name.
    pub fn topic_settings(&self, topic: &str) -> Result<Vec<ConfigEntry>, ClientError> {
        self.wait(self.client.admin().topic_configs(topic))
    }

    /// Returns the client and its runtime, for the blocking functions of the toolkit.
    pub fn endpoint(&self) -> Endpoint<'_> {
        Endpoint { client: &self.client, runtime: &self.runtime }
    }

    /// Blocks on [`offsets::list_partitions`].
    pub fn partitions(&self, topic: &str, selected: Option<&BTreeSet<i32>>) -> Result<Vec<TopicPartition>, ClientError> {
        self.wait(offsets::list_partitions(&self.client, topic, selected))
    }

    /// Fetches the log start offsets and high watermarks.
    pub fn watermarks(&self, tps: &[TopicPartition]) -> Result<Watermarks, ClientError> {
        self.watermarks_at(tps, Isolation::ReadUncommitted)
    }

    /// Fetches the start and end offsets that a consumer sees at this isolation level.
    pub fn watermarks_at(&self, tps: &[TopicPartition], isolation: Isolation) -> Result<Watermarks, ClientError> {
        self.wait(Watermarks::fetch(&self.client.admin(), tps, isolation))
    }

    /// Blocks on [`offsets::resolve`].
    pub fn resolve_offsets(&self, expr: OffsetExpr, watermarks: &Watermarks) -> Result<Vec<(TopicPartition, Offset)>, ClientError> {
        self.wait(offsets::resolve(&self.client.admin(), expr, watermarks))
    }

    /// Not generic, or the runtime's loop would be compiled anew for each question that any verb asks.
    fn run(&self, mut answer: std::pin::Pin<&mut dyn Future<Output = ()>>) {
        let Some(talk) = self.told_when_slow else { return self.runtime.block_on(answer) };
        self.runtime.block_on(async {
            tokio::select! {
                () = &mut answer => return,
                () = tokio::time::sleep(SLOW_AFTER) => match self.client.throttled() {
                    pauses if pauses < PAUSES_TOLD => talk.note("still waiting for the brokers (timeout: -X default.api.timeout.ms=MS)"),
                    pauses => tell_pauses(pauses, talk),
                },
            }
            answer.await;
        });
    }
}

async fn tell_quota(client: Client, talk: Talk) {
    while client.throttled() < PAUSES_TOLD {
        tokio::time::sleep(PAUSES_TOLD / 2).await;
    }
    tell_pauses(client.throttled(), talk);
}

fn tell_pauses(pauses: Duration, talk: Talk) {
    talk.note(format!("throttled by a broker quota for {:.0} s so far (see 'klog quota list')", pauses.as_secs_f64().ceil()));
}

/// An error of brokers that were not typed says where they come from: an environment may be older than the cluster. A login that a profile
/// has and that did not count may be what was missing.
fn told(error: ClientError, named: &Named) -> anyhow::Error {
    // The cluster to start is the one that is there: another would seem to have lost all topics.
    if let (By::Nobody, ClientError::NoBroker { .. }) = (&named.by, &error)
        && let Ok(home) = cluster::Home::pick(None)
    {
        advice::is_about(&home, None, usual_brokers);
    }
    let error = match named.by {
        By::Typed(_) | By::Nobody => error.into(),
        By::Environment | By::Profile(_) | By::Local(_) => anyhow::Error::from(error).context(named.by.to_string()),
    };
    let Some(profile) = &named.left_out else { return error };
    let mut failure = exit::explain(&error);
    let hint =
        format!("the properties of profile '{profile}' apply only to its own brokers: pass --profile {profile} with -b to use them here");
    failure.hint = Some(failure.hint.iter().cloned().chain([hint]).collect::<Vec<_>>().join("; "));
    failure.into()
}

/// Whom a client asks, and how.
#[derive(Debug)]
pub struct Target {
    /// The client's settings.
    pub client: ClientConfig,
    named: Named,
    talk: Talk,
}

/// Brokers and who named them.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Named {
    brokers: String,
    by: By,
    /// The current profile, where it has properties that do not count because these are not its brokers.
    left_out: Option<String>,
}

/// Who says which brokers are asked.
#[derive(Clone, Debug, PartialEq, Eq)]
enum By {
    /// This flag, argument or file.
    Typed(String),
    /// `KLOG_BROKERS`.
    Environment,
    /// The profile of this name.
    Profile(String),
    /// The local cluster of this name, which runs.
    Local(String),
    Nobody,
}

impl fmt::Display for By {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            By::Typed(flag) => f.write_str(flag),
            By::Environment => f.write_str("KLOG_BROKERS"),
            By::Profile(name) => write!(f, "the profile '{name}'"),
            By::Local(name) => write!(f, "the local cluster '{name}'"),
            By::Nobody => f.write_str("the default"),
        }
    }
}

impl Named {
    fn new(brokers: impl Into<String>, by: By) -> Named {
        Named { brokers: brokers.into(), by, left_out: None }
    }
}

/// The client's settings as the flags, the environment and the profile say.
pub fn config(matches: &ArgMatches, talk: Talk) -> anyhow::Result<Target> {
    config_with(matches, talk, Own::default())
}

/// Properties that a verb sets itself.
#[derive(Clone, Copy, Debug, Default)]
pub struct Own<'a> {
    /// Whatever somebody sets counts more.
    pub defaults: &'a [(&'a str, &'a str)],
    /// What it needs to keep its promises. Only `-X` counts more: a profile or a file was not written with this verb in mind.
    pub needs: &'a [(&'a str, &'a str)],
}

/// The same with properties of a verb's own.
pub fn config_with(matches: &ArgMatches, talk: Talk, own: Own<'_>) -> anyhow::Result<Target> {
    let profiles = Profiles::read()?;
    let picked = profiles.pick(typed_profile(matches))?;
    let file = ClientFile::read(matches, talk)?;
    let on_line = typed_brokers(matches);
    let given = file.brokers_unless(on_line);
    // Either may have a password, which the brokers of the other are not to see.
    if let (None, Some((brokers, path)), Some(Picked { name, profile, typed: true })) = (on_line, given, picked)
        && !is_of(brokers, profile)
    {
        let failure = Failure::usage(format!("--profile {name} conflicts with {path}, which sets different brokers: {brokers}"));
        return Err(failure.hint("choose the brokers with -b; the properties of both then apply").into());
    }
    let environment = std::env::var("KLOG_BROKERS").ok();
    let (named, profile) = match choose(given, environment.as_deref(), picked)? {
        Some(chosen) => chosen,
        None => (local(talk)?, None),
    };
    if let (By::Profile(name), Some(Picked { typed: false, .. }), Some(local)) = (&named.by, picked, cluster::named_by_environment()) {
        talk.note(format!("using the brokers of the current profile '{name}'; ignoring {}={local}", cluster::VARIABLE));
    }
    aim_advice(matches);
    configure(matches, talk, Given { own, profile, password: password(), file }, named)
}

/// From here on suggested commands name the brokers as the command line does.
pub fn aim_advice(matches: &ArgMatches) {
    advice::is_at(typed_brokers(matches).map(|(brokers, _)| brokers), typed_profile(matches), client_file::typed(matches));
}

/// The brokers that the command line names itself, and by which flag.
pub fn typed_brokers(matches: &ArgMatches) -> Option<(&str, &'static str)> {
    let of_property = property(matches, BROKERS).map(|brokers| (brokers, "-X bootstrap.servers"));
    of_property.or_else(|| Some((text(matches, "brokers")?, "-b")))
}

/// One side of a verb that talks to two clusters, which `flag` names: a profile, which then counts for that side alone, or brokers.
pub fn config_of_side(matches: &ArgMatches, talk: Talk, flag: &str, own: Own<'_>) -> anyhow::Result<Target> {
    let place = text(matches, flag).unwrap_or_default();
    if let Some(path) = client_file::typed(matches) {
        let failure = Failure::usage(format!("cannot use -F {path}: its properties, including any password, would apply to both clusters"));
        return Err(failure.hint("create a profile for each cluster with 'klog profile set NAME -F FILE'").into());
    }
    if property(matches, BROKERS).is_some() {
        return Err(Failure::usage(format!("cannot use -X {BROKERS}: the brokers are set by {}", flag.to_uppercase())).into());
    }
    let profiles = Profiles::read()?;
    let (named, profile) = match profiles.profiles.get(place) {
        Some(profile) => (Named::new(&profile.brokers, By::Profile(place.to_owned())), Some(profile)),
        None => typed(place, &flag.to_uppercase(), profiles.pick(typed_profile(matches))?),
    };
    // What would count with -b is no help for one side.
    let named = Named { left_out: None, ..named };
    // There is one variable for both sides: it is no password of one that has its own.
    let has_own = |profile: &Profile| ["sasl.password", "sasl.jaas.config"].iter().any(|key| profile.properties.contains_key(*key));
    let password = password().filter(|_| !profile.is_some_and(has_own));
    configure(matches, talk, Given { own, profile, password, ..Given::default() }, named)
}

/// Brokers that no profile is about: those of a cluster that klog itself started.
pub fn config_of_own(matches: &ArgMatches, talk: Talk, brokers: &str, by: &str) -> anyhow::Result<Target> {
    let given = Given { password: password(), ..Given::default() };
    configure(matches, talk, given, Named::new(brokers, By::Typed(by.to_owned())))
}

/// The property that cannot be had with any acks.
pub const IDEMPOTENCE: &str = "enable.idempotence";
const VERIFIES: &str = "enable.ssl.certificate.verification";

/// What the environment gives.
fn password() -> Option<String> {
    std::env::var("KLOG_SASL_PASSWORD").ok().filter(|password| !password.is_empty())
}

fn typed_profile(matches: &ArgMatches) -> Option<&str> {
    matches.get_one::<String>("profile").map(String::as_str)
}

/// Who sets properties. Each counts more than the one before; then come the verb's needs, and `-X`.
#[derive(Default)]
struct Given<'a> {
    own: Own<'a>,
    profile: Option<&'a Profile>,
    file: ClientFile,
    password: Option<String>,
}

fn configure(matches: &ArgMatches, talk: Talk, given: Given<'_>, named: Named) -> anyhow::Result<Target> {
    let Given { own, profile, password, file } = given;
    talk.explain(format!("brokers {} ({})", named.brokers, named.by));
    let mut client = servers(&named.brokers, &named.by.to_string())?;
    // A secured local cluster supplies defaults. Its password is used only with its own user name.
    let local = cluster::Home::serving(&client.bootstrap_servers).and_then(|home| home.read().ok()?);
    let mut generated_user = None;
    if let Some(mut security) = local.map(|state| state.security()) {
        generated_user = security.login.then(|| (std::mem::take(&mut security.username), std::mem::take(&mut security.password)));
        client.security = security;
    }
    for (key, value) in own.defaults {
        client.set(key, value)?;
    }
    // What is set anew may be so because the profile's is of no use any more, such as a file that is gone.
    let later: Vec<&str> =
        file.properties.iter().map(|(key, _)| key.as_str()).chain(typed_properties(matches).map(|(key, _)| key)).collect();
    let of_profile = profile.map(|profile| file.leaves(profile, talk)).unwrap_or_default();
    for (key, value) in of_profile.iter().filter(|(key, _)| !later.iter().any(|later| client_file::replaces(later, key))) {
        set_property(&mut client, key, value)
            .with_context(|| format!("invalid profile in {}", profiles::path().unwrap_or_default().display()))?;
    }
    for (key, value) in &file.properties {
        set_property(&mut client, key, value).with_context(|| file.path.clone())?;
    }
    // Neither takes back the protocol that brokers are written with, here or in their profile.
    let in_profile = profile.filter(|profile| is_of(&named.brokers, profile)).map_or("", |profile| &profile.brokers);
    let as_written = ClientConfig::new(&format!("{},{in_profile}", named.brokers)).security;
    client.security.tls |= as_written.tls;
    client.security.login |= as_written.login;
    let saved_password = client.security.password.reveal().to_owned();
    for (key, value) in password.as_deref().map(|password| ("sasl.password", password)).iter().chain(own.needs) {
        client.set(key, value)?;
    }
    for property in texts(matches, "property") {
        let Some((key, value)) = property.split_once('=').map(in_kafkas_words) else {
            return Err(Failure::usage(format!("invalid -X '{}': expected KEY=VALUE", klog::types::shown_key(property))).into());
        };
        set_property(&mut client, key, value)?;
    }
    let lacks_user = client.security.username.is_empty() && client.security.mechanism != Some(LoginMechanism::OAuthBearer);
    if let Some((user, generated)) = generated_user.filter(|_| lacks_user) {
        client.security.username = user;
        // KLOG_SASL_PASSWORD alone is probably meant for another cluster.
        if saved_password.is_empty() && property(matches, "sasl.password").is_none() {
            client.security.password = generated;
        }
    }
    if client.security.login && !client.security.username.is_empty() {
        let used = client.security.password.reveal();
        if used.is_empty() {
            let _ = exit::PASSWORD_HINT.set("sasl.password is not set: pass the password in KLOG_SASL_PASSWORD");
        } else if password.as_deref() == Some(used) && !saved_password.is_empty() && saved_password != used {
            let _ = exit::PASSWORD_HINT.set("KLOG_SASL_PASSWORD overrode the password in the profile or -F file: unset it to use that one");
        }
    }
    // It holds for acks that come behind it, too: who has asked for it is not to lose it without a word.
    if let Some(wanted) = property(matches, IDEMPOTENCE) {
        client.set(IDEMPOTENCE, wanted)?;
    }
    // It may have been meant for other brokers, so a provider does not get it in place of a secret that was set.
    if let Some(password) = password.filter(|_| client.security.oauth.client_secret.reveal().is_empty()) {
        client.set("sasl.oauthbearer.client.secret", &password)?;
    }
    if client.security.tls && client.security.any_certificate && property(matches, VERIFIES).is_none() {
        talk.note(format!("broker certificates are not verified: {VERIFIES}=false"));
    }
    Ok(Target { client, named, talk })
}

/// Skips the properties of the schema registry, so that they cannot fail a subcommand that does not use it.
fn set_property(client: &mut ClientConfig, key: &str, value: &str) -> Result<(), klog::client::ConfigError> {
    if registry::is_property(key) { Ok(()) } else { client.set(key, value) }
}

/// `host:port` of `SASL_SSL://host:port`.
fn without_protocol(server: &str) -> &str {
    server.rsplit_once("://").map_or(server, |(_, server)| server)
}

/// A client of these brokers, where they can be some; `source` named them.
pub fn servers(servers: &str, source: &str) -> Result<ClientConfig, Failure> {
    let config = ClientConfig::new(servers);
    if config.bootstrap_servers.is_empty() {
        return Err(Failure::usage(format!("{source}: the broker list is empty")).hint("expected HOST:PORT[,HOST:PORT...]"));
    }
    // Two colons and more are an IPv6 address.
    let no_port = |server: &&String| {
        let server = without_protocol(server);
        let behind_host = server.rsplit_once(']').map_or(server, |(_, behind)| behind);
        server.is_empty() || behind_host.split_once(':').is_some_and(|(_, port)| !port.contains(':') && port.parse::<u16>().is_err())
    };
    match config.bootstrap_servers.iter().find(no_port) {
        Some(server) => Err(Failure::usage(format!("{source}: invalid broker address '{server}': expected HOST:PORT"))),
        None => Ok(config),
    }
}

/// The brokers, and the profile whose properties count with them. Those of a profile are for its own brokers: it may hold a password,
/// which is nobody else's to see. Who types both `-b` and `--profile` wants them together; who types a profile alone means its brokers, so
/// nothing is done at others that the environment names.
fn choose<'a>(given: Option<(&str, &str)>, environment: Option<&str>, picked: Option<Picked<'a>>) -> Result<Option<Chosen<'a>>, Failure> {
    let environment = environment.filter(|brokers| !brokers.is_empty());
    Ok(Some(match (given, environment, picked) {
        (Some((brokers, by)), _, _) => typed(brokers, by, picked),
        (None, Some(brokers), Some(Picked { name, profile, typed: true })) if !is_of(brokers, profile) => {
            let message = format!("--profile {name} conflicts with KLOG_BROKERS, which sets different brokers: {brokers}");
            let hint = format!("to use the profile's brokers, unset KLOG_BROKERS or pass -b {}", profile.brokers);
            return Err(Failure::usage(message).hint(hint));
        }
        (None, Some(brokers), _) => of_others(Named::new(brokers, By::Environment), picked),
        (None, None, Some(picked)) => (Named::new(&picked.profile.brokers, By::Profile(picked.name.to_owned())), Some(picked.profile)),
        (None, None, None) => return Ok(None),
    }))
}

/// Brokers, and the profile whose properties count with them.
type Chosen<'a> = (Named, Option<&'a Profile>);

/// Brokers that were typed.
fn typed<'a>(brokers: &str, flag: &str, picked: Option<Picked<'a>>) -> Chosen<'a> {
    let named = Named::new(brokers, By::Typed(flag.to_owned()));
    match picked {
        Some(Picked { profile, typed: true, .. }) => (named, Some(profile)),
        picked => of_others(named, picked),
    }
}

/// Brokers that somebody else than the profile names: its properties count where they are its own.
fn of_others(named: Named, picked: Option<Picked<'_>>) -> Chosen<'_> {
    match picked {
        Some(picked) if is_of(&named.brokers, picked.profile) => (named, Some(picked.profile)),
        Some(picked) if !picked.profile.properties.is_empty() => (Named { left_out: Some(picked.name.to_owned()), ..named }, None),
        Some(_) | None => (named, None),
    }
}

/// Whether all of these brokers are the profile's. The protocol before an address says nothing of who is there.
pub fn is_of(brokers: &str, profile: &Profile) -> bool {
    let addresses = |brokers: &str| ClientConfig::new(brokers).bootstrap_servers.iter().map(|server| with_port(server)).collect::<Vec<_>>();
    let its = addresses(&profile.brokers);
    addresses(brokers).iter().all(|address| its.contains(address))
}

/// The brokers of a command that names none, where somebody else does.
pub fn usual_brokers() -> Option<String> {
    let (profiles, environment) = (Profiles::read().ok()?, std::env::var("KLOG_BROKERS").ok());
    match choose(None, environment.as_deref(), profiles.pick(None).ok()?).ok()? {
        Some((named, _)) => Some(named.brokers),
        None => Some(cluster::running().ok()??.brokers),
    }
}

/// What is here: a local cluster, whose name a person has to know, or what might listen where Kafka does.
fn local(talk: Talk) -> Result<Named, Failure> {
    let which = |error: ClusterError| match error {
        several @ ClusterError::Several { .. } => {
            failure(several).hint("select a cluster with KLOG_CLUSTER=NAME, or brokers with -b HOST:PORT")
        }
        error => failure(error),
    };
    match cluster::running().map_err(which)? {
        Some(running) => {
            talk.note(format!("local cluster '{}'", running.name));
            Ok(Named::new(running.brokers, By::Local(running.name)))
        }
        // Whoever listens where Kafka does is not the one that was named.
        None => match cluster::named_by_environment() {
            Some(name) => {
                let failure =
                    Failure::failed("unreachable", format!("cluster '{name}' has no running nodes (selected by {})", cluster::VARIABLE));
                Err(failure.hint("start it with 'klog cluster up -d'"))
            }
            None => Ok(Named::new("localhost:9092", By::Nobody)),
        },
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::session::profiles::tests::example;

    #[test]
    fn the_first_who_names_brokers_wins() {
        let profiles = example();
        let (dev, prod) = (profiles.pick(None).unwrap(), profiles.pick(Some("prod")).unwrap());
        for (given, environment, picked, named) in [
            (Some("a:1"), Some("b:1"), dev, Some("a:1 (-b)")),
            (None, Some("b:1"), dev, Some("b:1 (KLOG_BROKERS)")),
            (None, Some(""), dev, Some("d:1 (the profile 'dev')")),
            (None, None, prod, Some("p:1,p:2 (the profile 'prod')")),
            (None, None, None, None),
        ] {
            let chosen =
                choose(given.zip(Some("-b")), environment, picked).unwrap().map(|(named, _)| format!("{} ({})", named.brokers, named.by));
            assert_eq!(chosen.as_deref(), named, "{given:?} {environment:?}");
        }
    }

    #[test]
    fn properties_of_a_profile_are_for_its_brokers() {
        let mut profiles = example();
        let typed = profiles.clone();
        let typed = typed.pick(Some("prod")).unwrap();
        profiles.current = Some("prod".to_owned());
        let current = profiles.pick(None).unwrap();
        for (given, environment, picked, count) in [
            (None, None, current, true),
            (Some("a:1"), None, current, false),
            (None, Some("a:1"), current, false),
            (Some("p:2"), None, current, true),
            (Some("SASL_SSL://p:2"), None, current, true),
            (None, Some("p:2,p:1"), current, true),
            (None, Some("p:2,a:1"), current, false),
            (Some("a:1"), None, typed, true),
            (None, Some("p:1"), typed, true),
        ] {
            let (named, profile) = choose(given.zip(Some("-b")), environment, picked).unwrap().unwrap();
            assert_eq!(profile.is_some(), count, "{named:?}");
            // Where they do not count, a connection that fails may have wanted them.
            assert_eq!(named.left_out.as_deref(), (!count).then_some("prod"), "{named:?}");
        }
        // Who types a profile means its brokers.
        let refused = choose(None, Some("a:1"), typed).unwrap_err();
        assert!(refused.to_string().contains("KLOG_BROKERS, which sets different brokers: a:1"), "{refused}");
    }

    #[test]
    fn brokers_are_a_profiles_with_or_without_their_port() {
        let profile = Profile { brokers: "[::1]:9092,h:9092".to_owned(), ..Profile::default() };
        assert_eq!(["[::1]", "h", "[::1]:1"].map(|brokers| is_of(brokers, &profile)), [true, true, false]);
    }
}
