//! Checks the declarations of all subcommands, and the wording of usage errors.
#![allow(clippy::unwrap_used)]

use clap::Command;

use super::*;
use crate::error::classify;

fn parser() -> Command {
    help::parser(&root())
}

/// Calls `check` with every subcommand and its `-h` and `--help` texts.
fn for_each_help(parser: Command, check: fn(&Subcommand, &str, &str)) {
    let root = root();
    let mut parser = parser;
    parser.build();
    let mut pending = vec![(parser, &root)];
    while let Some((mut parser, command)) = pending.pop() {
        check(command, &parser.render_help().to_string(), &parser.render_long_help().to_string());
        pending.extend(parser.get_subcommands().cloned().zip(&command.subcommands));
    }
}

fn unwrapped_parser() -> Command {
    parser().term_width(10_000).max_term_width(10_000)
}

#[test]
fn clap_accepts_the_declarations() {
    parser().debug_assert();
}

#[test]
fn help_fits_100_columns() {
    for_each_help(parser(), |command, _, long| {
        long.lines()
            .for_each(|line| assert!(line.chars().count() <= 100, "{}: {line}", command.name));
    });
}

#[test]
fn short_help_fits_one_screen_and_names_every_flag() {
    for_each_help(unwrapped_parser(), |command, short, _| {
        // Each subcommand and heading of these needs a line.
        let lines_max = match command.name {
            "cluster" | "klog" => 49,
            "produce" => 44,
            _ => 37,
        };
        assert!(short.lines().count() <= lines_max, "too many lines:\n{short}");
        for line in short.lines() {
            assert!(
                line.chars().count() <= 80,
                "{}: move details to a second paragraph: {line}",
                command.name
            );
        }
        for arg in command.args.iter().chain(&global_args()) {
            let Some(long) = arg.get_long() else { continue };
            let name = arg
                .get_short()
                .map_or_else(|| format!(" --{long}"), |letter| format!(" -{letter}"));
            assert!(short.contains(&name), "{}:{name} is missing", command.name);
        }
    });
}

#[test]
fn long_help_has_details_choices_and_examples() {
    for_each_help(unwrapped_parser(), |command, short, long| {
        let args = if command.name == "klog" { global_args() } else { command.args.to_vec() };
        let texts: Vec<String> = args
            .iter()
            .flat_map(|arg| help::choices(arg).into_iter().chain([help::full_help(arg)]))
            .collect();
        for text in texts
            .iter()
            .map(String::as_str)
            .chain(command.details.lines())
            .chain(command.examples.iter().map(|(line, _)| *line))
        {
            assert!(long.contains(text), "{}: missing from --help: {text}", command.name);
        }
        assert!(!short.contains("Examples:"), "{short}");
    });
}

#[test]
fn short_help_has_one_example() {
    for_each_help(unwrapped_parser(), |command, short, _| {
        let shown: Vec<&str> =
            short.lines().filter_map(|line| line.strip_prefix("Example:    ")).collect();
        assert!(
            matches!(shown[..], [line] if command.examples.iter().any(|(own, _)| *own == line)),
            "{}: add an example of at most 68 characters:\n{short}",
            command.name
        );
    });
}

#[test]
fn only_the_top_page_describes_the_global_options() {
    for_each_help(unwrapped_parser(), |command, _, long| {
        let is_top = command.name == "klog";
        assert_eq!(long.contains("Connect through a SOCKS5 proxy"), is_top, "{long}");
        assert_eq!(long.contains("'klog --help' describes these options"), !is_top, "{long}");
    });
}

#[test]
fn cluster_lists_its_subcommands_under_headings() {
    for_each_help(unwrapped_parser(), |command, short, long| {
        if command.name != "cluster" {
            return;
        }
        for page in [short, long] {
            for child in &command.subcommands {
                let heading = format!("{}:\n", child.heading.unwrap());
                let section = page.split("\n\n").find(|text| text.starts_with(&heading)).unwrap();
                assert!(section.contains(&format!("\n  {} ", child.name)), "{page}");
            }
        }
    });
}

#[test]
fn documented_defaults_match_the_declared_ones() {
    for_each_help(parser(), |command, _, _| {
        for arg in command.args.iter() {
            let help = help::full_help(arg);
            if let (Some(default), true) =
                (arg.get_default_values().first(), help.contains("[default: "))
            {
                assert!(
                    help.contains(&format!("[default: {}]", default.display())),
                    "{}: {help}",
                    command.name
                );
            }
        }
    });
}

/// The parser looks the flag up by this id to mark the output of a dry run.
#[test]
fn dry_run_flags_share_one_id() {
    for_each_help(parser(), |command, _, _| {
        assert!(
            command
                .args
                .iter()
                .all(|arg| arg.get_long() != Some("dry-run") || arg.get_id() == "dry_run"),
            "{}",
            command.name
        );
    });
}

#[test]
fn help_works_as_a_subcommand() {
    let rewrite =
        |args: &[&str]| rewrite_help_subcommand(args.iter().map(OsString::from).collect());
    assert_eq!(rewrite(&["klog", "help", "topic", "list"]), ["klog", "topic", "list", "--help"]);
    assert_eq!(rewrite(&["klog", "consume", "help"]), ["klog", "consume", "help"]);
}

#[test]
fn cluster_run_needs_no_double_dash() {
    for line in ["klog cluster run -n 1 ls -l -n", "klog cluster run -n 1 -- ls -l -n"] {
        let matches = parser().try_get_matches_from(line.split(' ')).unwrap();
        let run = matches
            .subcommand_matches("cluster")
            .and_then(|cluster| cluster.subcommand_matches("run"))
            .unwrap();
        let command: Vec<&OsString> = run.get_many("command").unwrap().collect();
        assert_eq!(command, ["ls", "-l", "-n"]);
        assert_eq!(run.get_one::<usize>("nodes"), Some(&1));
    }
}

/// Only the parser runs here, so each of these errors is reported before any I/O.
#[test]
fn usage_errors_are_one_sentence_and_a_hint() {
    for (line, message, hint) in [
        (
            "man",
            "the following required arguments were not provided: <DIR>",
            Some("see 'klog man --help'"),
        ),
        (
            "cluster delete",
            "unrecognized subcommand 'delete'",
            Some("did you mean 'klog cluster rm'? If not, see 'klog cluster --help'"),
        ),
        (
            "topic rm t",
            "unrecognized subcommand 'rm'",
            Some("did you mean 'klog topic delete'? If not, see 'klog topic --help'"),
        ),
        (
            "cluster stop",
            "the following required arguments were not provided: <N>...",
            Some(
                "did you mean 'klog cluster down', which stops the whole cluster? If not, name a \
                 node, as in 'klog cluster stop 2'",
            ),
        ),
        ("produce --nope", "unexpected argument '--nope' found", Some("see 'klog produce --help'")),
        ("produce t file", "unexpected argument 'file' found", Some("to read a file, use -l FILE")),
        (
            "-b group topic ls --zzz",
            "unexpected argument '--zzz' found",
            Some("see 'klog topic list --help'"),
        ),
        (
            "consme",
            "unrecognized subcommand 'consme'",
            Some("some similar subcommands exist: 'console', 'consume'; see 'klog --help'"),
        ),
        (
            "topic trim t -o 1 -p x",
            "invalid partition list 'x'",
            Some("use comma-separated numbers and ranges, e.g. 0,1,5-7"),
        ),
        (
            "topic create t -r 40000",
            "invalid --replicas '40000': not an integer, or out of range",
            None,
        ),
        (
            "txn list --longer-than x",
            "invalid --longer-than 'x': not a duration, or out of range",
            Some("examples: 10s, 2m, 500ms"),
        ),
        (
            "topic grow t ",
            "invalid value '' for '<N>': must not be empty",
            Some("see 'klog topic grow --help'"),
        ),
    ] {
        let args = ["klog"].into_iter().chain(line.split(' ')).map(OsString::from).collect();
        let (args, command_name) = normalize::normalize(&root(), args).unwrap();
        let error = parser().try_get_matches_from(args).unwrap_err();
        let failure = classify(&usage_error::handle(&error, parser(), &command_name).unwrap_err());
        assert_eq!(
            (failure.message.as_str(), failure.hint, failure.status),
            (message, hint.map(Into::into), crate::error::USAGE)
        );
    }
}

#[test]
fn every_subcommand_has_an_example_that_parses() {
    check_examples(&parser(), &root());
}

fn check_examples(parser: &Command, command: &Subcommand) {
    assert!(!command.examples.is_empty(), "{} has no example", command.name);
    for (line, _) in command.examples {
        let commands = commands(line);
        assert!(
            commands.iter().flatten().any(|word| word == command.name),
            "{line}: no example of {}",
            command.name
        );
        for words in commands {
            if let Err(error) = parser.clone().try_get_matches_from(&words) {
                panic!("{words:?}: {error}");
            }
        }
    }
    command.subcommands.iter().for_each(|child| check_examples(parser, child));
}

/// Returns the arguments of every `klog` command in a shell command line.
fn commands(line: &str) -> Vec<Vec<String>> {
    let mut commands = vec![Vec::new()];
    for (index, part) in line.split('\'').enumerate() {
        // Quoted text is one word, or part of one.
        let words: Vec<&str> = if index % 2 == 1 { vec![part] } else { part.split(' ').collect() };
        for (nth, word) in words.into_iter().enumerate() {
            match (nth, commands.last_mut()) {
                (0, Some(command)) if !command.is_empty() => {
                    command.last_mut().map(|last: &mut String| last.push_str(word)).unwrap()
                }
                (_, Some(command)) if !["|", "&&", ">", "<"].contains(&word) => {
                    command.push(word.to_owned())
                }
                _ => commands.push(Vec::new()),
            }
        }
    }
    commands.iter_mut().for_each(|words| words.retain(|word| !word.is_empty()));
    commands.retain(|words| words.first().is_some_and(|word| word == "klog"));
    commands
}
