//! Parses the command line and runs the selected subcommand.

mod aliases;
mod completions;
mod fixed_values;
mod help;
mod links;
mod man;
mod normalize;
mod patterns;
mod synonyms;
#[cfg(test)]
mod tests;
mod usage_error;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{Arg, ArgMatches, Args as _, FromArgMatches as _};

use self::completions::Candidates;
use crate::args::{ConnectionArgs, OutputArgs};
use crate::cmd;
use crate::command::{Names, Scope, Subcommand, derived_args};
use crate::context::Context;
use crate::error::Failure;
use crate::error::hints::HintContext;
use crate::output::Output;

const HELP_JSON: &str = "--help-json";

/// Returns the tree of all subcommands.
pub fn root() -> Subcommand {
    let root = Subcommand::group(
        "klog",
        "A Kafka-compatible broker, command-line client and local cluster launcher",
    )
    .details(
        "The client subcommands work with both klog and Apache Kafka clusters. Run 'klog COMMAND \
         -h' for a summary of a subcommand, or 'klog COMMAND --help' for details and examples.\n\n\
         Data goes to stdout and diagnostics to stderr. The exit code is 0 on success, 1 on \
         failure and 2 for a usage error.",
    )
    .examples(&[
        ("klog cluster up -d", "Start a three-node cluster in the background"),
        ("seq 1 10 | klog produce numbers", "Produce one record per line"),
        ("klog consume numbers -e", "Print the records of a topic, then exit"),
        ("klog serve", "Run a broker on 127.0.0.1:9092"),
    ])
    .complete("profile", Names::Profiles)
    .complete("property", Names::Properties)
    .complete("set", Names::Configs(klog::internal::config::Scope::Broker))
    .complete("deserializer", Names::Fixed(fixed_values::DESERIALIZERS));
    let mut root = cmd::add_all(root)
        .section("Set up", [completions::command(), links::command(), man::command()]);
    root.propagate();
    root
}

/// Returns the options that every subcommand accepts, before or after its name.
fn global_args() -> Vec<Arg> {
    derived_args(|command| OutputArgs::augment_args(ConnectionArgs::augment_args(command)))
}

/// Returns whether `name` is a top-level subcommand.
pub fn is_subcommand(name: &str) -> bool {
    root().find(name).is_some()
}

/// Returns the path and scope of every subcommand below `parent`.
pub fn scopes(parent: &Subcommand) -> Vec<(String, Scope)> {
    let mut all = Vec::new();
    for child in &parent.subcommands {
        all.push((child.name.to_owned(), child.scope.unwrap_or(Scope::None)));
        all.extend(
            scopes(child)
                .into_iter()
                .map(|(path, scope)| (format!("{} {path}", child.name), scope)),
        );
    }
    all
}

/// Runs the command line, prints any error and returns the exit code.
pub fn run(args: Vec<OsString>) -> ExitCode {
    let root = root();
    if args.get(1).is_some_and(|arg| arg == "--complete") {
        return match completions::candidates(&root, &args[2..]) {
            Some(Candidates::ListedBy(command)) => run(command),
            Some(Candidates::Fixed(values)) if !values.is_empty() => {
                let printed = Output::default().line(values.join("\n"));
                printed.map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
            }
            Some(Candidates::Fixed(_)) | None => ExitCode::SUCCESS,
        };
    }
    let json_errors = args.iter().take_while(|arg| *arg != "--").any(|arg| arg == "--json");
    let mut out = Output { json_errors, ..Output::default() };
    match parse_and_run(&root, args, &mut out) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => out.report(&error),
    }
}

/// Updates `out` with the global options as soon as they are parsed.
fn parse_and_run(root: &Subcommand, args: Vec<OsString>, out: &mut Output) -> anyhow::Result<()> {
    let (args, command_name) = normalize::normalize(root, rewrite_help_subcommand(args))?;
    if args.get(1).is_some_and(|arg| arg == HELP_JSON) {
        return Ok(out.print_json(&help::to_json(root, &command_name))?);
    }
    let mut parser = help::parser_of(root, &command_name);
    let matches = match parser.try_get_matches_from_mut(args) {
        Ok(matches) => matches,
        // Only clap can tell the flag from a value or from an argument of another program.
        Err(error) if usage_error::is_unknown_flag(&error, HELP_JSON) => {
            return Ok(out.print_json(&help::to_json(root, &command_name))?);
        }
        Err(error) => return usage_error::handle(&error, parser, &command_name),
    };
    let (subcommand, matches) = selected(root, &matches);
    let handler = subcommand
        .handler
        .as_ref()
        .ok_or_else(|| Failure::usage("missing subcommand").hint("see 'klog --help'"))?;
    usage_error::reject_empty_names(subcommand, matches, parser, &command_name)?;

    let OutputArgs { json, no_headers, quiet, verbose } = OutputArgs::from_arg_matches(matches)?;
    let dry_run = matches!(matches.try_get_one("dry_run"), Ok(Some(true)));
    let hints: &HintContext = Box::leak(Box::new(HintContext::new(scopes(root), subcommand.acls)));
    *out = Output { json, quiet, verbose, headers: !no_headers, dry_run, hints, ..*out };
    hints.spelling.set_typed(typed_names(subcommand, matches));
    report_lock_waits(*out);
    patterns::warn_about_prefixes(subcommand, matches, *out);
    let ctx = Context {
        out: *out,
        connection: ConnectionArgs::from_arg_matches(matches)?.with_flags_as_properties(),
    };
    // Some hints are printed before the subcommand connects.
    if subcommand.scope == Some(Scope::Brokers) {
        ctx.repeat_broker_flags_in_hints();
    }
    handler(matches, &ctx)
}

/// Returns the topics and groups on the command line.
fn typed_names(subcommand: &Subcommand, matches: &ArgMatches) -> Vec<String> {
    let is_name = |arg: &&Arg| matches!(subcommand.names_for(arg), Names::Topics | Names::Groups);
    let args = subcommand.args.iter().filter(is_name);
    let values = args.filter_map(|arg| matches.get_raw(arg.get_id().as_str())).flatten();
    let mut names = Vec::new();
    for value in values.filter_map(|value| value.to_str()) {
        names.push(value.to_owned());
        // A topic may be followed by its partitions.
        names.extend(value.split_once(':').map(|(topic, _)| topic.to_owned()));
    }
    names
}

/// Prints a message when the subcommand waits for a local cluster's lock.
fn report_lock_waits(out: Output) {
    klog::internal::cluster::on_lock_wait(move |message| {
        // A message would corrupt the screen of a full-screen subcommand.
        if !crossterm::terminal::is_raw_mode_enabled().unwrap_or(false) {
            out.info(message);
        }
    });
}

/// Returns the innermost subcommand on the command line, and its arguments.
fn selected<'a>(
    parent: &'a Subcommand,
    matches: &'a ArgMatches,
) -> (&'a Subcommand, &'a ArgMatches) {
    match matches.subcommand() {
        Some((name, matches)) => {
            selected(parent.find(name).expect("the parser is built from this tree"), matches)
        }
        None => (parent, matches),
    }
}

/// Rewrites `klog help topic` to `klog topic --help`.
fn rewrite_help_subcommand(mut args: Vec<OsString>) -> Vec<OsString> {
    // The test fixtures start every command line with `--quiet`.
    let position = if args.get(1).is_some_and(|arg| arg == "--quiet") { 2 } else { 1 };
    if args.get(position).is_some_and(|arg| arg == "help") {
        args.remove(position);
        args.push("--help".into());
    }
    args
}
