//! Turns clap's errors into one-line messages with a hint.

use std::any::TypeId;
use std::error::Error as _;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgMatches, Command};
use klog::internal::tools::ToolError;

use super::help::choices;
use super::synonyms;
use crate::args::InvalidValue;
use crate::command::{Subcommand, value_name};
use crate::error::{Failure, SilentExit, USAGE};

/// Prints the help or version, which clap also returns as errors. Anything else is a usage error.
pub fn handle(error: &clap::Error, parser: Command, command_name: &str) -> anyhow::Result<()> {
    if !error.use_stderr() {
        return Ok(error.print()?);
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        error.print()?;
        return Err(SilentExit(USAGE).into());
    }
    let suggestion = suggestion(error, &parser, command_name);
    if let Some(failure) = invalid_value(error, parser, command_name) {
        return Err(failure.into());
    }

    let (message, hint) = split_message(&error.render().to_string(), command_name);
    let is_positional =
        || error.get(ContextKind::InvalidArg).is_some_and(|arg| !arg.to_string().starts_with('-'));
    let hint = match (command_name, error.kind()) {
        ("klog produce", ErrorKind::UnknownArgument) if is_positional() => {
            "to read a file, use -l FILE".to_owned()
        }
        ("klog topic config", ErrorKind::InvalidSubcommand) => {
            format!("to show configs, use 'klog topic config get TOPIC'; {hint}")
        }
        _ => hint,
    };
    Err(Failure::usage(message).hint(suggestion.unwrap_or(hint)).into())
}

/// Returns whether parsing stopped at `flag`, which the command does not declare.
pub fn is_unknown_flag(error: &clap::Error, flag: &str) -> bool {
    error.kind() == ErrorKind::UnknownArgument
        && error.get(ContextKind::InvalidArg).is_some_and(|arg| arg.to_string() == flag)
}

/// Returns a hint that names what was probably meant. clap compares only spellings.
fn suggestion(error: &clap::Error, parser: &Command, command_name: &str) -> Option<String> {
    if error.kind() == ErrorKind::MissingRequiredArgument {
        return synonyms::for_missing_arguments(command_name);
    }
    let unknown_flag = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    if error.kind() == ErrorKind::UnknownArgument && unknown_flag.as_deref() == Some("--name") {
        return Some(format!(
            "to select a local cluster, set KLOG_CLUSTER=NAME; see '{command_name} --help'"
        ));
    }
    let typed = error.get(ContextKind::InvalidSubcommand)?.to_string();
    let question =
        synonyms::for_unknown(find_command(parser, command_name)?, command_name, &typed)?;
    Some(format!("{question} If not, see '{command_name} --help'"))
}

/// Fails if a positional argument, topic or group is empty, which usually means that a shell
/// variable is unset.
pub fn reject_empty_names(
    subcommand: &Subcommand,
    matches: &ArgMatches,
    parser: Command,
    command_name: &str,
) -> Result<(), Failure> {
    let is_empty = |arg: &Arg| {
        matches.get_raw(arg.get_id().as_str()).into_iter().flatten().any(|value| value.is_empty())
    };
    let Some(empty) = subcommand.args.iter().find(|arg| is_name(arg) && is_empty(arg)) else {
        return Ok(());
    };
    find_arg(parser, command_name, |arg| arg.get_id() == empty.get_id())
        .map_or(Ok(()), |arg| Err(empty_name(&arg, command_name)))
}

fn is_name(arg: &Arg) -> bool {
    let is_topic_or_group =
        value_name(arg).is_some_and(|name| name.starts_with("TOPIC") || name == "GROUP");
    (arg.is_positional() || is_topic_or_group)
        && !arg.is_trailing_var_arg_set()
        && choices(arg).is_empty()
}

fn empty_name(arg: &Arg, command_name: &str) -> Failure {
    Failure::usage(format!("invalid value '' for '{arg}': must not be empty"))
        .hint(format!("see '{command_name} --help'"))
}

/// Returns the failure for a value that its parser rejected, or `None` if clap's own message should
/// be used.
fn invalid_value(error: &clap::Error, parser: Command, command_name: &str) -> Option<Failure> {
    let label = error.get(ContextKind::InvalidArg)?.to_string();
    let value = error.get(ContextKind::InvalidValue)?.to_string();
    let arg = find_arg(parser, command_name, |arg| arg.to_string() == label)?;
    // clap also reports a flag without a value as an empty value, but then there is no source.
    if value.is_empty() && is_name(&arg) && (arg.is_positional() || error.source().is_some()) {
        return Some(empty_name(&arg, command_name));
    }

    let source = error.source()?;
    if let Some(failure) = source.downcast_ref::<Failure>() {
        return Some(failure.clone());
    }
    if let Some(error) = source.downcast_ref::<ToolError>() {
        return Some(error.into());
    }
    let not_an_integer = InvalidValue::not_an_integer();
    let InvalidValue { reason, hint } =
        source.downcast_ref().or(is_integer(&arg).then_some(&not_an_integer))?;
    let name = arg.get_long().map_or(label, |long| format!("--{long}"));
    Some(Failure {
        hint: hint.clone().map(Into::into),
        ..Failure::usage(format!("invalid {name} '{value}': {reason}"))
    })
}

fn is_integer(arg: &Arg) -> bool {
    let unsigned = [
        TypeId::of::<u8>(),
        TypeId::of::<u16>(),
        TypeId::of::<u32>(),
        TypeId::of::<u64>(),
        TypeId::of::<usize>(),
    ];
    let signed = [TypeId::of::<i16>(), TypeId::of::<i32>(), TypeId::of::<i64>()];
    unsigned.iter().chain(&signed).any(|id| arg.get_value_parser().type_id() == *id)
}

/// Finds an argument of the subcommand. The parser is built first, because only then can an
/// argument be displayed.
fn find_arg(
    mut parser: Command,
    command_name: &str,
    predicate: impl Fn(&Arg) -> bool,
) -> Option<Arg> {
    parser.build();
    find_command(&parser, command_name)?.get_arguments().find(|arg| predicate(arg)).cloned()
}

fn find_command<'a>(parser: &'a Command, command_name: &str) -> Option<&'a Command> {
    let mut names = command_name.split(' ').skip(1);
    names.try_fold(parser, |command, name| command.find_subcommand(name))
}

/// Reformats clap's paragraphs as a message and a hint.
pub fn split_message(text: &str, command_name: &str) -> (String, String) {
    // The tip about passing a flag as a value does not help with a misspelled flag.
    let is_noise = |line: &&str| {
        line.is_empty() || line.starts_with("Usage:") || line.contains("as a value, use '-- ")
    };
    let mut lines = text.lines().map(str::trim).filter(|line| !is_noise(line)).peekable();
    let mut message = lines.next().unwrap_or_default().trim_start_matches("error: ").to_owned();
    while let Some(missing) = lines.next_if(|line| line.starts_with(['<', '-'])) {
        if !message.ends_with([':', '>', '.']) {
            break;
        }
        message.push(' ');
        message.push_str(missing);
    }

    let see_help = format!("see '{command_name} --help'");
    let hints = lines.map(|line| {
        line.trim_start_matches("tip: ").trim_end_matches('.').trim_matches(['[', ']'])
    });
    let hints = hints.map(|line| line.replace("For more information, try '--help'", &see_help));
    (message, hints.collect::<Vec<_>>().join("; "))
}
