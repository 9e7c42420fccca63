//! The flags that `klog cluster up` and `run` share, which define a local cluster.

use std::collections::BTreeMap;
use std::path::PathBuf;

use klog::cluster::{Environment, Home, PortChoice, Topic};
use klog::internal::cluster::containers::compose::{self, Project, Summary};
use klog::internal::cluster::{
    DEFAULT_NAME, Description, NODES_MAX, OptionChange, named_by_environment,
};
use klog::internal::config;
use klog::internal::resources::cap_replicas;

use super::compose::check_owner;
use super::{NamedClusterArgs, select_home};
use crate::args::items;
use crate::context::Context;
use crate::error::Failure;
use crate::output::Output;
use crate::output::report::count_of;

#[derive(clap::Args)]
pub struct DefinitionArgs {
    /// Read a cluster.yaml or a Docker Compose file
    ///
    /// Repeat it for Compose files that override the first.
    #[arg(short, long)]
    file: Vec<PathBuf>,
    /// Require TLS, with a generated CA and certificate
    #[arg(long)]
    tls: bool,
    /// Require SASL, with a generated user
    ///
    /// One of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER. Every user may do everything,
    /// unless you add --set authorizer.class.name=StandardAuthorizer.
    #[arg(long, value_name = "MECHANISM")]
    sasl: Option<String>,
    /// Add a listener that containers reach at HOST
    ///
    /// A name such as host.docker.internal binds loopback and the container bridges, or all
    /// interfaces with --sasl. An IPv4 address binds only itself, and needs --sasl unless it is on
    /// a bridge. HOST@ADDRESS binds ADDRESS, such as 0.0.0.0, even without --sasl.
    #[arg(long, value_name = "HOST")]
    expose: Option<String>,
    /// Also run services: registry, console, rest
    ///
    /// Separate them with commas. SERVICE:PORT sets the port.
    #[arg(long, value_name = "SERVICES")]
    with: Vec<String>,
    /// Run a schema registry that applies the ACLs
    ///
    /// Any registry does so if the nodes have an authorizer, unless you pass --without
    /// registry-authorize. This flag undoes that, and needs --sasl.
    #[arg(long)]
    registry_authorize: bool,
    /// Turn off saved options or services
    ///
    /// Any of tls, sasl, expose, registry, registry-authorize, console and rest, separated by
    /// commas.
    #[arg(long, value_name = "NAMES")]
    without: Vec<String>,
    /// Set a broker config on every node (repeatable)
    #[arg(long, value_name = "KEY=VALUE", value_parser = crate::args::config_text)]
    set: Vec<String>,
}

impl DefinitionArgs {
    pub fn has_file(&self) -> bool {
        !self.file.is_empty()
    }

    /// Like [`Self::load_with_ports`], with free ports instead of those that a Compose file
    /// publishes.
    pub fn load(&self, out: Output) -> Result<(Description, Environment), Failure> {
        self.load_with_ports(Some(PortChoice::Auto), &|_| None, out)
            .map(|(description, environment, _)| (description, environment))
    }

    /// Reads the files of `-f`, applies the option flags on top of them, and resolves the secrets
    /// in them. `port` replaces the ports of a Compose file. For `saved_expose`, see
    /// [`compose::Flags`].
    pub fn load_with_ports(
        &self,
        port: Option<PortChoice>,
        saved_expose: &dyn Fn(&str) -> Option<String>,
        out: Output,
    ) -> Result<(Description, Environment, Option<Summary>), Failure> {
        let changes = self.option_changes()?;

        if let Some((first, overrides)) = compose_files(&self.file)? {
            let (mut description, mut environment, summary) = compose::load(
                first,
                overrides,
                &compose::Flags { port, changes: &changes, saved_expose },
                &|warning| out.warn(warning),
            )?;
            let by_flag = self.broker_configs(BTreeMap::new())?;
            for node in description.nodes.iter_mut().flatten() {
                node.settings.retain(|key, _| !by_flag.contains_key(key));
            }
            environment.changes.extend(changes);
            return Ok((description, environment, Some(summary)));
        }

        let (description, mut environment) = match self.file.first() {
            Some(file) => Environment::read(file)?,
            None => Default::default(),
        };
        if self.has_file() {
            environment.changes.push(OptionChange::Compose(None));
        }
        environment.changes.extend(changes);
        super::secrets::resolve(&mut environment)?;
        if let users @ [_, ..] = &environment.users_without_password()[..] {
            out.warn(format!("users without a password are skipped: {}", users.join(", ")));
        }
        for (name, topics_count) in environment.dropped_configs() {
            let topics = count_of(*topics_count as u64, "topic");
            out.warn(format!(
                "{name} is dropped from {topics}, because only other brokers accept it"
            ));
        }
        Ok((description, environment, None))
    }

    /// Parses the flags that turn options and services on or off.
    fn option_changes(&self) -> Result<Vec<OptionChange>, Failure> {
        let mut changes = Vec::new();
        if self.tls {
            changes.push(OptionChange::Tls(true));
        }
        if self.registry_authorize {
            changes.push(OptionChange::RegistryAuthorize(true));
        }

        let mut add =
            |flag: &str, values: Vec<&str>, parse: fn(&str) -> Result<OptionChange, String>| {
                for value in values {
                    let change = parse(value)
                        .map_err(|reason| Failure::usage(format!("--{flag}: {reason}")))?;
                    changes.push(change);
                }
                Ok::<(), Failure>(())
            };
        add("sasl", Vec::from_iter(self.sasl.as_deref()), OptionChange::sasl)?;
        add("expose", Vec::from_iter(self.expose.as_deref()), OptionChange::expose)?;
        add("with", self.with.iter().flat_map(|list| items(list)).collect(), OptionChange::with)?;
        add(
            "without",
            self.without.iter().flat_map(|list| items(list)).collect(),
            OptionChange::without,
        )?;
        Ok(changes)
    }

    /// Applies `--set` on top of the broker configs from the file.
    pub fn broker_configs(
        &self,
        mut configs: BTreeMap<String, String>,
    ) -> Result<BTreeMap<String, String>, Failure> {
        for assignment in &self.set {
            config::set(&mut configs, assignment)
                .map_err(|error| Failure::usage(error.to_string()))?;
        }
        Ok(configs)
    }
}

/// Selects an existing cluster by its name or by the file that defines it.
#[derive(clap::Args)]
pub struct DefinedClusterArgs {
    #[command(flatten)]
    named: NamedClusterArgs,
    /// Select the cluster of a cluster.yaml or Compose file
    #[arg(short, long)]
    file: Vec<PathBuf>,
}

impl DefinedClusterArgs {
    pub fn home(&self, ctx: &Context) -> Result<Home, Failure> {
        let Some(file) = self.file.first() else { return self.named.home(ctx) };
        let Some((first, overrides)) = compose_files(&self.file)? else {
            let (description, _) = Environment::read(file)?;
            let name = description
                .name
                .or_else(named_by_environment)
                .unwrap_or_else(|| DEFAULT_NAME.to_owned());
            return select_home(Some(self.named.name()?.unwrap_or(&name)), ctx.out);
        };
        let project = Project::read(first, overrides)?;
        let home = select_home(Some(self.named.name()?.unwrap_or(&project.name)), ctx.out)?;
        check_owner(&home, &project.directory)?;
        Ok(home)
    }
}

/// Splits the files of `-f` into the first and the others, if they are Compose files.
fn compose_files(files: &[PathBuf]) -> Result<Option<(&PathBuf, &[PathBuf])>, Failure> {
    const HINT: &str = "start the cluster from one file, and add the others with 'klog apply'";
    match files {
        _ if files.iter().any(|file| compose::is_compose_file(file)) => Ok(files.split_first()),
        [file] if file.is_dir() => {
            Err(Failure::usage(format!("{} is a directory", file.display())).hint(HINT))
        }
        [] | [_] => Ok(None),
        _ => Err(Failure::usage("-f can be repeated only for Docker Compose files").hint(HINT)),
    }
}

pub fn parse_node_count(text: &str) -> Result<usize, Failure> {
    let count = text.parse().ok().filter(|count| (1..=NODES_MAX).contains(count));
    count.ok_or_else(|| {
        Failure::usage(format!(
            "invalid value {text:?} for -n: expected a number of nodes from 1 to {NODES_MAX}"
        ))
    })
}

/// Fits the topics of a file to the cluster, which may be smaller than the one that it describes.
pub fn fit_replicas(topics: &mut [Topic], nodes_count: usize, out: Output) {
    let capped_count = cap_replicas(topics, nodes_count);
    if capped_count > 0 {
        out.warn(format!(
            "the replication factor of {} is lowered to {nodes_count}, the number of nodes",
            count_of(capped_count as u64, "topic")
        ));
    }
}

/// Warns about broker configs that the launcher overrides or cannot pass to the nodes.
pub fn warn_ignored_configs(plan: &klog::cluster::Plan, out: Output) {
    let all = || plan.nodes.iter().flatten().map(|node| &node.settings).chain([&plan.settings]);
    for (keys, instead) in [
        (
            &["node.id", "broker.id", "controller.quorum.voters"][..],
            "node ids start at 1, or come from the file given to 'klog cluster up -f' or from \
             'klog cluster run --first-node-id'",
        ),
        (&["log.dirs", "log.dir"], "set the data directory with 'klog cluster up --data DIR'"),
    ] {
        for key in keys.iter().filter(|key| all().any(|settings| settings.contains_key(**key))) {
            out.warn(format!("{key} is ignored in a local cluster: {instead}"));
        }
    }

    for key in all()
        .flat_map(BTreeMap::keys)
        .filter(|key| config::start_key(key).is_some_and(config::Key::is_sensitive))
    {
        out.warn(format!(
            "{key} is ignored in a local cluster: it would be visible to all users on the node's \
             command line"
        ));
    }
    if all().any(|settings| settings.contains_key("listeners")) {
        out.warn(
            "the first address in listeners is ignored in a local cluster: set the ports with \
             'klog cluster up --port' or 'klog cluster run --port'",
        );
    }

    let nodes_count =
        || plan.nodes.as_ref().map(Vec::len).or_else(|| Some(plan.home.read().ok()??.nodes.len()));
    if plan.settings.contains_key("advertised.listeners") && nodes_count() != Some(1) {
        out.warn(
            "advertised.listeners is the same for all nodes, so clients can reach at most one; \
             set it per node with 'klog cluster up -f'",
        );
    }
}
