//! Turns the tree of subcommands into clap's parser, with klog's help layout, and into the output
//! of `--help-json`.

use clap::{Arg, ArgAction, Command, ValueHint};
use serde::Serialize;
use serde_json::{Value, json};

use super::global_args;
use crate::command::{Subcommand, value_name};

/// What `-h` prints instead of one line for each global option.
const GLOBALS_SUMMARY: &str = "Global:     -b BROKERS, -X KEY=VALUE, -F FILE, --profile NAME, \
     --proxy URL,\n            --address-map, --password-command, --json, --no-headers, -q, -v";

/// Returns the parser for the whole command line.
pub fn parser(root: &Subcommand) -> Command {
    to_clap(root)
        .version(env!("CARGO_PKG_VERSION"))
        .max_term_width(100)
        // Declared only for the help. It is handled before parsing, because it needs no subcommand.
        .arg(
            Arg::new("help-json")
                .long("help-json")
                .action(ArgAction::SetTrue)
                .help("Print all subcommands and flags as JSON"),
        )
        .args(global_args().iter().map(|arg| {
            apply_conventions(arg).global(true).hide_short_help(true).help_heading("Global options")
        }))
}

fn to_clap(command: &Subcommand) -> Command {
    let sections = [command.details.to_owned(), format_examples(command.examples)];
    Command::new(command.name)
        .aliases(command.alias())
        .about(command.about)
        .args(command.args.iter().map(apply_conventions))
        .subcommands(command.subcommands.iter().map(to_clap))
        .subcommand_required(command.handler.is_none())
        .arg_required_else_help(command.handler.is_none())
        .disable_help_subcommand(true)
        .after_help(format_secondary_flags(&command.args) + GLOBALS_SUMMARY)
        .after_long_help(
            sections.into_iter().filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\n\n"),
        )
}

/// Adds what all arguments have in common to one that clap derived.
fn apply_conventions(derived: &Arg) -> Arg {
    let mut long_help = full_help(derived);
    let choices = choices(derived);
    if !choices.is_empty() {
        // clap would also list the choices in `-h`, where they do not fit on the line.
        long_help += &format!(" [possible values: {}]", choices.join(", "));
    }
    let arg = derived.clone().long_help(long_help).display_order(None);
    if !arg.get_action().takes_values() {
        return arg.value_name(None);
    }
    // The help text states the default in its own words.
    let arg = arg
        .hide_default_value(true)
        .hide_possible_values(!choices.is_empty())
        .value_hint(ValueHint::Unknown);
    if !arg.is_positional() {
        // Values such as the offset `-5` start with a hyphen. `normalize` rejects a value that is a
        // known flag.
        arg.allow_hyphen_values(derived.get_num_args().is_none())
    } else if is_repeatable(derived) && !arg.is_required_set() {
        arg.num_args(0..)
    } else {
        arg
    }
}

/// Returns the summary and the details as one paragraph.
pub fn full_help(arg: &Arg) -> String {
    arg.get_long_help()
        .or(arg.get_help())
        .map(ToString::to_string)
        .unwrap_or_default()
        .replacen("\n\n", ". ", 1)
}

/// Returns the values that `arg` accepts, or nothing if it accepts any.
pub fn choices(arg: &Arg) -> Vec<String> {
    if !arg.get_action().takes_values() {
        return Vec::new();
    }
    arg.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()
}

pub fn is_repeatable(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

/// Lists the flags that `-h` only names, in lines of at most 80 columns.
fn format_secondary_flags(args: &[Arg]) -> String {
    let mut lines: Vec<String> = Vec::new();
    for arg in args.iter().filter(|arg| arg.is_hide_short_help_set()) {
        let Some(long) = arg.get_long() else { continue };
        let flag = arg
            .get_short()
            .map_or_else(|| format!("--{long}"), |letter| format!("-{letter}/--{long}"));
        match lines.last_mut() {
            Some(line) if line.len() + ", ,".len() + flag.len() <= 80 => {
                *line += &format!(", {flag}")
            }
            Some(_) => lines.push(format!("            {flag}")),
            None => lines.push(format!("More:       {flag}")),
        }
    }
    if lines.is_empty() { String::new() } else { lines.join(",\n") + "\n" }
}

fn format_examples(examples: &[(&str, &str)]) -> String {
    let lines: String = examples
        .iter()
        .map(|(line, description)| format!("\n  {line}\n      {description}"))
        .collect();
    if lines.is_empty() { lines } else { format!("Examples:{lines}") }
}

/// Describes all subcommands and flags, for tools that are built on klog.
pub fn to_json(root: &Subcommand) -> Value {
    let globals = global_args();
    let help = HelpJson {
        name: "klog",
        version: env!("CARGO_PKG_VERSION"),
        flags: globals.iter().map(FlagJson::new).collect(),
        verbs: root.subcommands.iter().map(SubcommandJson::new).collect(),
    };
    json!(help)
}

#[derive(Serialize)]
struct HelpJson<'a> {
    name: &'static str,
    version: &'static str,
    flags: Vec<FlagJson<'a>>,
    verbs: Vec<SubcommandJson<'a>>,
}

#[derive(Serialize)]
struct SubcommandJson<'a> {
    name: &'static str,
    about: &'static str,
    more: &'static str,
    examples: Vec<ExampleJson>,
    /// False for a group, which only has subcommands.
    runs: bool,
    flags: Vec<FlagJson<'a>>,
    verbs: Vec<SubcommandJson<'a>>,
}

impl SubcommandJson<'_> {
    fn new(command: &Subcommand) -> SubcommandJson<'_> {
        SubcommandJson {
            name: command.name,
            about: command.about,
            more: command.details,
            examples: command
                .examples
                .iter()
                .map(|&(line, what)| ExampleJson { line, what })
                .collect(),
            runs: command.handler.is_some(),
            flags: command.args.iter().map(FlagJson::new).collect(),
            verbs: command.subcommands.iter().map(SubcommandJson::new).collect(),
        }
    }
}

#[derive(Serialize)]
struct ExampleJson {
    line: &'static str,
    what: &'static str,
}

#[derive(Serialize)]
struct FlagJson<'a> {
    name: &'a str,
    short: Option<String>,
    value: Option<&'a str>,
    /// Whether the argument is positional.
    plain: bool,
    repeats: bool,
    without_value: Option<String>,
    choices: Vec<String>,
    required: bool,
    help: String,
}

impl FlagJson<'_> {
    fn new(arg: &Arg) -> FlagJson<'_> {
        FlagJson {
            name: arg.get_long().unwrap_or(arg.get_id().as_str()),
            short: arg.get_short().map(String::from),
            value: value_name(arg),
            plain: arg.is_positional(),
            repeats: is_repeatable(arg),
            without_value: default_missing_value(arg),
            choices: choices(arg),
            required: arg.is_required_set(),
            help: full_help(arg),
        }
    }
}

/// Returns the value that a flag with an optional value has without one. clap has no getter for it,
/// so this parses the bare flag.
fn default_missing_value(arg: &Arg) -> Option<String> {
    if !arg.is_require_equals_set() {
        return None;
    }
    let long = arg.get_long()?;
    let matches =
        Command::new("klog").arg(arg).try_get_matches_from(["klog", &format!("--{long}")]).ok()?;
    Some(matches.get_raw(arg.get_id().as_str())?.next()?.to_str()?.to_owned())
}
