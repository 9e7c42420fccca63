//! `klog export`: prints a cluster as the file that `klog apply` takes.

use std::io::{self, Write as _};

use klog::internal::cluster::{Resources, TopicMap};

use super::selection::Selection;
use super::{Kind, KindArgs, acls, limits, schemas, topics, users};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::Failure;
use crate::output;
use crate::session::{self, Session};

#[derive(clap::Args)]
struct ExportArgs {
    /// Export only what has a matching whole name [default: all]
    #[arg(value_name = "REGEX")]
    pattern: Vec<String>,
    #[command(flatten)]
    kinds: KindArgs,
}

pub fn command() -> Subcommand {
    Subcommand::new("export", "Print topics, users, ACLs, quotas and schemas as YAML", run)
        .details(
            "The output is a cluster.yaml for 'klog apply' and 'klog cluster up'. It is sorted, and \
             has neither defaults nor passwords. It leaves out the topics of brokers and other \
             tools, as --prune does.\n\n\
             A pattern matches the name of a topic, user, group or subject, the resource name of an \
             ACL, or the user, client ID or address of a quota.",
        )
        .examples(&[
            ("klog export --profile prod > cluster.yaml", "Save the definition of a cluster"),
            ("klog export 'shop-.*' --without users,quotas", "Print what starts with shop-"),
        ])
        .acls(&[(Resource::Topic, "describe-configs"), (Resource::Cluster, "describe describe-configs")])
        .scope(Scope::Brokers)
}

fn run(args: ExportArgs, ctx: &Context) -> anyhow::Result<()> {
    let out = ctx.out;
    let selection = &Selection::new(&args.pattern)?;
    let session = &Session::open_current(ctx)?;
    let mut file = Resources::default();
    for (_, kind) in Kind::ALL.iter().filter(|(_, kind)| !args.kinds.without.contains(kind)) {
        let read = match kind {
            Kind::Schemas => read_schemas(&mut file, &args, selection, ctx),
            kind => read(&mut file, *kind, session, selection),
        };
        read.map_err(|error| kind.cannot_read(error, out))?;
    }
    if let Some(pattern) = selection.unmatched().next() {
        return Err(Failure::usage(format!("nothing matches '{pattern}'"))
            .hint("a pattern must match a whole name, as 'shop-.*' does")
            .into());
    }

    file.sasl = (file.users.is_some() || file.acls.is_some()).then_some("SCRAM-SHA-512");
    if out.json {
        return Ok(out.print_json(&file)?);
    }
    Ok(output::ignore_broken_pipe(io::stdout().write_all(file.to_yaml().as_bytes()))?)
}

/// Sets the key of a kind that the brokers have.
pub(super) fn read(
    file: &mut Resources,
    kind: Kind,
    session: &Session,
    selection: &Selection,
) -> anyhow::Result<()> {
    match kind {
        Kind::Topics => {
            file.topics = unless_empty(topics::export(session, selection)?).map(TopicMap)
        }
        Kind::Users => file.users = unless_empty(users::export(session, selection)?),
        Kind::Acls => file.acls = unless_empty(acls::export(session, selection)?),
        Kind::Quotas => file.quotas = unless_empty(limits::export_quotas(session, selection)?),
        Kind::GroupConfigs => {
            file.group_configs = Some(limits::export_group_configs(session, selection)?)
                .filter(|groups| !groups.is_empty());
        }
        Kind::Schemas => {}
    }
    Ok(())
}

fn read_schemas(
    file: &mut Resources,
    args: &ExportArgs,
    selection: &Selection,
    ctx: &Context,
) -> anyhow::Result<()> {
    match session::registry::find(ctx, args.kinds.registry.registry.as_deref())? {
        Some(registry) => {
            file.schemas = unless_empty(schemas::export(&registry, selection, ctx.out)?)
        }
        None => ctx.out.info("no schema registry is configured, so the export has no schemas"),
    }
    Ok(())
}

fn unless_empty<T>(items: Vec<T>) -> Option<Vec<T>> {
    (!items.is_empty()).then_some(items)
}
