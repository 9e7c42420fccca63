//! `klog export`: prints a cluster as the file that `klog apply` takes.

use std::io::{self, Write as _};

use klog::internal::records::text::list_of;
use klog::internal::resources::Resources;
use klog::internal::tools::apply::{Kind, Selection, export};

use super::KindArgs;
use crate::args::patterns;
use crate::cmd::plan::{find_hidden, warn_hidden_subjects};
use crate::command::{Resource, Scope, Subcommand};
use crate::context::Context;
use crate::error::{Code, Failure};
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
             has neither Kafka's defaults nor passwords. It leaves out the topics of brokers and \
             other tools, as --prune does.\n\n\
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
    let selection = &Selection::new(patterns(&args.pattern)?);
    let session = &Session::open_current(ctx)?;
    let mut file = Resources::default();
    for (_, kind) in Kind::ALL.iter().filter(|(_, kind)| !args.kinds.without.contains(kind)) {
        let read = match kind {
            Kind::Schemas => read_schemas(&mut file, &args, selection, session, ctx),
            kind => export::read(&mut file, *kind, session, selection).map_err(anyhow::Error::from),
        };
        read.map_err(|error| out.cannot_read(*kind, error))?;
    }
    let hidden = check_visible(session, &args, selection)?;
    if hidden.is_none()
        && let Some(pattern) = selection.unmatched().next()
    {
        return Err(Failure::usage(format!("nothing matches '{pattern}'"))
            .hint("a pattern must match a whole name, as 'shop-.*' does")
            .into());
    }

    file.sasl = (file.users.is_some() || file.acls.is_some()).then_some("SCRAM-SHA-512");
    if out.json {
        out.print_json(&file)?;
    } else {
        output::ignore_broken_pipe(io::stdout().write_all(file.to_yaml().as_bytes()))?;
    }
    hidden.map_or(Ok(()), |failure| Err(failure.into()))
}

/// Returns a failure if the export lacks topics that the user may not describe. Pruning with such a
/// file would delete them.
fn check_visible(
    session: &Session,
    args: &ExportArgs,
    selection: &Selection,
) -> anyhow::Result<Option<Failure>> {
    if args.kinds.without.contains(&Kind::Topics) {
        return Ok(None);
    }
    let hidden = find_hidden(session, &|name| selection.would_select(name))?;
    if hidden.is_empty() {
        return Ok(None);
    }
    let message =
        format!("the export lacks topics that you may not describe: {}", list_of(&hidden));
    let hint = "select other topics with a pattern, or leave all out with --without topics";
    Ok(Some(Failure::failed(Code::TopicHidden, message).hint(hint)))
}

fn read_schemas(
    file: &mut Resources,
    args: &ExportArgs,
    selection: &Selection,
    session: &Session,
    ctx: &Context,
) -> anyhow::Result<()> {
    match session::registry::find(ctx, args.kinds.registry.registry.as_deref())? {
        Some(registry) if registry.is_glue() => {
            ctx.out.info("the schemas stay in AWS Glue, so the export has none");
        }
        Some(registry) => {
            export::read_schemas(file, &registry, selection)?;
            warn_hidden_subjects(session, selection)?;
        }
        None => ctx.out.info("no schema registry is configured, so the export has no schemas"),
    }
    Ok(())
}
