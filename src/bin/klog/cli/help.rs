//! Turns the tree of subcommands into clap's parser, with klog's help layout, and into the output
//! of `--help-json`.

use std::convert::Infallible;

use clap::builder::Styles;
use clap::{Arg, ArgAction, Command, ValueHint};
use klog::internal::tools::admin::listeners::with_loopback_host;
use serde::Serialize;
use serde_json::{Value, json};

use super::global_args;
use crate::command::{Subcommand, value_name};

/// What a help page prints instead of the global options. Only `klog --help` describes them.
const GLOBALS_SUMMARY: &str = "Global:     -b BROKERS, -X KEY=VALUE, -F FILE, --profile NAME, \
     --proxy URL,\n            --address-map, --password-command, --json, --no-headers, -q, -v";
const GLOBALS_REFERENCE: &str = "\n            'klog --help' describes these options.";
/// The width that `-h` is written for.
const SHORT_HELP_WIDTH: usize = 80;

/// Returns the parser for the whole command line.
pub fn parser(root: &Subcommand) -> Command {
    build_parser(root, &|_| true)
}

/// Returns the parser for one command, such as `klog topic list`. The other subcommands are only
/// listed, because building all of them would be most of the work of a short command.
pub fn parser_of(root: &Subcommand, command_name: &str) -> Command {
    build_parser(root, &|name| command_name.split(' ').any(|word| word == name))
}

/// Returns the parser of a subcommand, without the global options and its children's arguments.
pub fn own_parser(command: &Subcommand) -> Command {
    to_clap(command, &|_| false)
}

fn build_parser(root: &Subcommand, is_needed: &dyn Fn(&str) -> bool) -> Command {
    let as_global = |arg: &Arg| {
        apply_conventions(arg).global(true).hide_short_help(true).help_heading("Global options")
    };
    let globals: Vec<Arg> = global_args().iter().map(as_global).collect();
    // A subcommand's own copy takes the place of the one that it would inherit.
    let hidden = || globals.iter().map(|arg| arg.clone().hide_long_help(true));
    let with_globals = |subcommand: Command| {
        if is_needed(subcommand.get_name()) { subcommand.args(hidden()) } else { subcommand }
    };
    to_clap(root, is_needed)
        .after_long_help(format_notes(root, ""))
        .mut_subcommands(with_globals)
        .version(env!("CARGO_PKG_VERSION"))
        .max_term_width(100)
        // Declared only for the help. It is handled before parsing, because it needs no subcommand.
        .arg(
            Arg::new("help-json")
                .long("help-json")
                .action(ArgAction::SetTrue)
                .help("Print the flags of one command, or of all, as JSON"),
        )
        .args(&globals)
}

/// Returns what the help of a subcommand's parent shows.
fn listed(command: &Subcommand) -> Command {
    Command::new(command.name).aliases(command.alias()).about(command.about)
}

fn to_clap(command: &Subcommand, is_needed: &dyn Fn(&str) -> bool) -> Command {
    let child_parser = |child: &Subcommand| {
        if is_needed(child.name) { to_clap(child, is_needed) } else { listed(child) }
    };
    let secondary = format_secondary_flags(&command.args);
    let parser = listed(command)
        .args(command.args.iter().map(apply_conventions))
        .subcommands(command.subcommands.iter().map(child_parser))
        .subcommand_required(command.handler.is_none())
        .arg_required_else_help(command.handler.is_none())
        .disable_help_subcommand(true)
        .after_help(secondary + GLOBALS_SUMMARY + &format_short_example(command.examples))
        .after_long_help(format_notes(command, &format!("{GLOBALS_SUMMARY}{GLOBALS_REFERENCE}")));
    if command.subcommands.iter().any(|child| child.heading.is_some()) {
        parser.help_template(template_with_headings(command))
    } else {
        parser
    }
}

/// Returns clap's usual template, with the subcommands under their headings. clap itself has
/// headings only for flags.
fn template_with_headings(command: &Subcommand) -> String {
    let styles = Styles::default();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let width = command.subcommands.iter().map(|child| child.name.len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for section in command.subcommands.chunk_by(|one, other| one.heading == other.heading) {
        let heading = section[0].heading.unwrap_or("Commands");
        template += &format!("\n{header}{heading}:{header:#}\n");
        for Subcommand { name, about, .. } in section {
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template + &format!("\n{header}Options:{header:#}\n{{options}}{{after-help}}")
}

/// Returns the text below the flags in `--help`.
fn format_notes(command: &Subcommand, globals: &str) -> String {
    let examples = format_examples(command.examples);
    let sections = [globals, command.details, &examples];
    Vec::from_iter(sections.into_iter().filter(|text| !text.is_empty())).join("\n\n")
}

/// Returns the line of `-h` with the first example that fits.
fn format_short_example(examples: &[(&str, &str)]) -> String {
    let mut lines = examples.iter().map(|(line, _)| format!("Example:    {line}"));
    let fitting = lines.find(|line| line.chars().count() <= SHORT_HELP_WIDTH);
    fitting.map(|line| format!("\n{line}")).unwrap_or_default()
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
    let is_listen_address = value_name(derived) == Some("HOST:PORT")
        && derived.get_long().is_some_and(|long| long == "http" || long.ends_with("listen"));
    let arg = if is_listen_address {
        arg.value_parser(|text: &str| Ok::<_, Infallible>(with_loopback_host(text)))
    } else {
        arg
    };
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

/// Lists the flags that `-h` only names, in lines that fit its width.
fn format_secondary_flags(args: &[Arg]) -> String {
    let mut lines: Vec<String> = Vec::new();
    for arg in args.iter().filter(|arg| arg.is_hide_short_help_set()) {
        let Some(long) = arg.get_long() else { continue };
        let flag = arg
            .get_short()
            .map_or_else(|| format!("--{long}"), |letter| format!("-{letter}/--{long}"));
        match lines.last_mut() {
            Some(line) if line.len() + ", ,".len() + flag.len() <= SHORT_HELP_WIDTH => {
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

/// Describes a command such as `klog topic create`, or all for `klog`, for tools that are built on
/// klog.
pub fn to_json(root: &Subcommand, command_name: &str) -> Value {
    let command = command_name.split(' ').skip(1).try_fold(root, Subcommand::find);
    if let Some(command) = command.filter(|_| command_name != root.name) {
        return json!(SubcommandJson::new(command));
    }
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
