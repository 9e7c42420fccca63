//! `klog completions`, and the hidden `klog --complete`.
//!
//! clap's scripts complete subcommands, flags and the choices that clap checks. For other values, a
//! script passes the words of the line to `klog --complete`. That prints fixed values itself, and
//! for topics, groups, profiles and clusters runs the subcommand that lists them.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, Write as _};

use clap::Arg;
use clap_complete::Shell;
use klog::internal::cluster::FaultSpec;
use serde_json::json;

use super::{fixed_values, global_args, help};
use crate::args;
use crate::command::{Names, Subcommand, value_name};
use crate::context::Context;

const SHELLS: &[(&str, Shell)] =
    &[("bash", Shell::Bash), ("zsh", Shell::Zsh), ("fish", Shell::Fish)];

/// The flags that are passed on to the subcommand that lists the names.
const CONNECTION_FLAGS: [&str; 7] =
    ["brokers", "property", "properties", "profile", "proxy", "address-map", "password-command"];

/// A short timeout, because the shell blocks during the lookup.
const TIMEOUT_PROPERTY: &str = "default.api.timeout.ms=3000";

#[derive(clap::Args)]
struct CompletionsArgs {
    /// Target shell: bash, zsh or fish
    #[arg(value_parser = args::choice(SHELLS))]
    shell: Shell,
}

pub fn command() -> Subcommand {
    Subcommand::new("completions", "Print a shell completion script", run).examples(&[(
        "klog completions bash > /etc/bash_completion.d/klog",
        "Install bash completion for all users",
    )])
}

fn run(CompletionsArgs { shell }: CompletionsArgs, ctx: &Context) -> anyhow::Result<()> {
    let script = script(&super::root(), shell);
    if ctx.out.json {
        return Ok(ctx.out.print_json(&json!({ "shell": shell.to_string(), "script": script }))?);
    }
    Ok(io::stdout().write_all(script.as_bytes())?)
}

fn script(root: &Subcommand, shell: Shell) -> String {
    // In zsh, a colon ends the value name, and the text after it is run as a command.
    let mut parser =
        if shell == Shell::Zsh { escape_colons(help::parser(root)) } else { help::parser(root) };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut parser, "klog", &mut script);
    let script = with_alias(&String::from_utf8_lossy(&script), shell);
    let links = root
        .subcommands
        .iter()
        .map(|command| format!("klog-{}", command.name))
        .collect::<Vec<_>>()
        .join(" ");

    match shell {
        Shell::Bash => script + &BASH.replace("LINKS", &links),
        Shell::Zsh => {
            // zsh completes no flags after `*::`, which is right only if the remaining words belong
            // to another command.
            let script =
                script.replace("\n'*::", "\n'*:").replace("\n'*:command -- ", "\n'*::command -- ");
            let script = script.replace("compdef klog\n", &format!("compdef klog {links}\n"));
            script
                .replace("compdef _klog klog\n", &format!("compdef _klog klog {links}\n"))
                .replacen("_klog() {", ZSH, 1)
        }
        Shell::Fish => {
            script
                + &FISH
                    .replace("LINKS", &links)
                    .replace("FLAGS", &String::from_iter(fish_name_flags(root, &global_args())))
        }
        _ => script,
    }
}

/// Makes the script accept `ls` for `list`. clap does that only for a visible alias, with which `l`
/// would be ambiguous.
fn with_alias(script: &str, shell: Shell) -> String {
    let line = |line: &str| match shell {
        Shell::Bash if let Some(before) = line.strip_suffix(",list)\n") => {
            format!("{before},list|{},ls)\n", before.trim_start())
        }
        Shell::Zsh => line.replace("(list)\n", "(list|ls)\n"),
        Shell::Fish if let Some((condition, rest)) = line.split_once("\" ") => {
            format!("{}\" {rest}", condition.replace(" list", " list ls"))
        }
        _ => line.to_owned(),
    };
    script.split_inclusive('\n').map(line).collect()
}

fn escape_colons(command: clap::Command) -> clap::Command {
    let escape = |flag: clap::Arg| {
        let name =
            flag.get_value_names().and_then(<[_]>::first).map(|name| name.replace(':', r"\:"));
        match name {
            Some(name) => flag.value_name(name),
            None => flag,
        }
    };
    command.mut_args(escape).mut_subcommands(escape_colons)
}

/// Returns the flags that take names, in the syntax of fish's `complete`. `args` are those of
/// `command`.
fn fish_name_flags(command: &Subcommand, args: &[Arg]) -> BTreeSet<String> {
    let flags =
        args.iter().filter(|arg| takes_next_word(arg) && command.names_for(arg) != Names::None);
    let spellings = |arg: &Arg| {
        [
            arg.get_short().map(|letter| format!(" -s {letter}")),
            arg.get_long().map(|long| format!(" -l {long}")),
        ]
    };
    flags
        .flat_map(spellings)
        .flatten()
        .chain(command.subcommands.iter().flat_map(|child| fish_name_flags(child, &child.args)))
        .collect()
}

/// The completions of one word.
pub enum Candidates {
    /// The fixed values that start with the word.
    Fixed(Vec<String>),
    /// The command line that prints them.
    ListedBy(Vec<OsString>),
}

/// Returns the candidates for the word at the cursor, or `None` if clap's script completes it.
///
/// `request` is the index of that word, followed by all words after `klog`.
pub fn candidates(root: &Subcommand, request: &[OsString]) -> Option<Candidates> {
    let words: Vec<&str> = request.iter().map(|word| word.to_str().unwrap_or_default()).collect();
    let (cursor, words) = words.split_first()?;
    let cursor: usize = cursor.parse().ok()?;
    let globals = global_args();
    let CursorWord { arg, names, word, connection } =
        find_cursor_word(root, &globals, words, cursor)?;

    let owned = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect();
    let mut values: Vec<String> = match names {
        Names::None => return None,
        Names::Topics => return listed_by("klog topic list --names", &connection),
        Names::Groups => return listed_by("klog group list --names", &connection),
        Names::Profiles => return listed_by("klog profile list", &connection),
        Names::Clusters => return listed_by("klog cluster list", &connection),
        Names::Fixed(values) => owned(values),
        Names::Configs(scope) => fixed_values::configs(scope, word),
        Names::Properties => fixed_values::properties(word),
        Names::Errors => owned(&FaultSpec::error_names()),
        Names::Apis => owned(&FaultSpec::api_names()),
    };
    if value_name(arg) == Some("KEY=VALUE") && !word.contains('=') {
        for key in &mut values {
            key.push('=');
        }
    }
    // Without a match, the shell falls back to file names, which some of these arguments accept.
    values.retain(|value| value.starts_with(word));
    Some(Candidates::Fixed(values))
}

/// The word at the cursor, and what the rest of the line says about it.
struct CursorWord<'a> {
    /// The argument that the word is a value of.
    arg: &'a Arg,
    names: Names,
    /// The value so far.
    word: &'a str,
    /// The flags for the subcommand that lists the names.
    connection: Vec<String>,
}

/// Parses the line. Returns `None` if the word at index `cursor` is not the value of an argument.
fn find_cursor_word<'a>(
    root: &'a Subcommand,
    globals: &'a [Arg],
    words: &[&'a str],
    cursor: usize,
) -> Option<CursorWord<'a>> {
    let mut command = root;
    let mut positional_count = 0;
    // The argument at the cursor, with its completions and the text so far.
    let mut at_cursor = None;
    let mut connection = vec![format!("--property={TIMEOUT_PROPERTY}")];
    // The flag whose value the next word is.
    let mut pending = None::<&Arg>;
    for (index, word) in words.iter().copied().enumerate() {
        let (arg, value) = match pending.take() {
            Some(arg) if !(takes_several_words(arg) && word.starts_with('-')) => (arg, Some(word)),
            _ if word.starts_with('-') => {
                match find_flag(command.args.iter().chain(globals), word) {
                    Some(found) => found,
                    None => continue,
                }
            }
            _ => {
                if index != cursor
                    && let Some(child) = command.find(word)
                {
                    command = child;
                    continue;
                }
                positional_count += 1;
                match nth_positional(command, positional_count) {
                    Some(arg) if !arg.is_trailing_var_arg_set() => (arg, Some(word)),
                    _ => break,
                }
            }
        };

        pending = Some(arg).filter(|arg| value.is_none() || takes_several_words(arg));
        match (value, arg.get_long()) {
            (Some(value), _) if index == cursor => {
                at_cursor = Some((arg, command.names_for(arg), value))
            }
            (Some(value), Some(long)) if CONNECTION_FLAGS.contains(&long) => {
                connection.push(format!("--{long}={value}"))
            }
            _ => {}
        }
    }

    let (arg, names, word) = at_cursor?;
    Some(CursorWord { arg, names, word, connection })
}

fn listed_by(list: &str, connection: &[String]) -> Option<Candidates> {
    // Only the shell can expand variables and command substitutions.
    if connection.iter().any(|flag| flag.contains(['$', '`'])) {
        return None;
    }
    let words = list.split(' ').chain(["-q", "--no-headers"]);
    let words = words.chain(connection.iter().map(String::as_str));
    Some(Candidates::ListedBy(words.map(OsString::from).collect()))
}

fn takes_next_word(arg: &Arg) -> bool {
    !arg.is_positional() && arg.get_action().takes_values() && !arg.is_require_equals_set()
}

fn takes_several_words(arg: &Arg) -> bool {
    !arg.is_positional() && arg.get_num_args().is_some_and(|range| range.max_values() > 1)
}

/// Finds the flag with a value that `word` names. Also returns the value if it is part of the word.
fn find_flag<'a, 'w>(
    args: impl Iterator<Item = &'a Arg> + Clone,
    word: &'w str,
) -> Option<(&'a Arg, Option<&'w str>)> {
    let flags = || args.clone().filter(|arg| takes_next_word(arg));
    if let Some(long) = word.strip_prefix("--") {
        let (long, value) =
            long.split_once('=').map_or((long, None), |(long, value)| (long, Some(value)));
        return Some((flags().find(|arg| arg.get_long() == Some(long))?, value));
    }
    let (arg, letter) = word
        .chars()
        .find_map(|letter| Some((flags().find(|arg| arg.get_short() == Some(letter))?, letter)))?;
    let value = word.split_once(letter).map(|(_, value)| value).filter(|value| !value.is_empty());
    Some((arg, value.map(|value| value.strip_prefix('=').unwrap_or(value))))
}

/// Returns the argument that receives positional word `number`, counting from 1.
fn nth_positional(command: &Subcommand, number: usize) -> Option<&Arg> {
    let positionals = command.args.iter().filter(|arg| arg.is_positional());
    positionals
        .zip(1..=number)
        .find(|(arg, position)| *position == number || help::is_repeatable(arg))
        .map(|(arg, _)| arg)
}

/// Names are untrusted, so the script never expands them and quotes each candidate. It splits the
/// line itself, because `COMP_WORDS` also splits at `:` and `=`.
const BASH: &str = r#"
# Complete names, such as topics, and fixed values, such as config keys.
_klog_live() {
    local program="${1##*/}" head="${COMP_LINE:0:COMP_POINT}" quote="" word piece names="" name
    local -a before line verb=()
    [[ $program == klog-* ]] && verb=("${program#klog-}")
    # Bash replaces only $2: what follows an open quote, else the end of the word.
    head="${head%"$2"}"
    [[ $head == *[\'\"] ]] && quote="${head: -1}"
    IFS= read piece <<< "$2"
    # The x stands for that, which may be nothing yet.
    read -a before <<< "${head%"$quote"}x"
    read -a line <<< "${head%"$quote"}x${COMP_LINE:COMP_POINT}"
    word="${before[${#before[@]} - 1]%x}$piece"
    line[${#before[@]} - 1]="$word"
    line=("${verb[@]}" "${line[@]:1}")
    [[ $word == --*=* ]] && word="${word#*=}"
    if ! [[ $head =~ [\<\>][[:space:]]*[\'\"]?$ ]]; then
        names="$(klog --complete $((${#verb[@]} + ${#before[@]} - 2)) "${line[@]//[\'\"]/}" 2>/dev/null)"
    fi
    if [ -n "$names" ]; then
        COMPREPLY=()
        compopt +o bashdefault +o default
        while IFS=$'\t' read -r name _; do
            [[ $name == "$word"* ]] || continue
            name="${name#"${word%"$piece"}"}"
            # Between quotes nothing can be quoted.
            if [ -z "$quote" ]; then printf -v name %q "$name"; elif [[ $name == *[^[:alnum:]\ ._:/-]* ]]; then continue; fi
            # Two of this form would share a beginning that leaves a quote open.
            [[ $name == \$\'* ]] || COMPREPLY+=("$name")
        done <<< "$names"
        # The value follows a key without a space.
        [[ ${COMPREPLY[0]-} == *= ]] && compopt -o nospace
        return 0
    fi
    local -a COMP_WORDS=(klog "${verb[@]}" "${COMP_WORDS[@]:1}")
    local COMP_CWORD=$((COMP_CWORD + ${#verb[@]}))
    local flag="${COMP_WORDS[COMP_CWORD - 1]}"
    [[ $flag == = ]] && flag="${COMP_WORDS[COMP_CWORD - 2]}"
    _klog klog "$2" "$flag"
}
complete -F _klog_live -o bashdefault -o default klog LINKS
"#;

/// Replaces the first line of clap's function.
const ZSH: &str = r#"_klog() {
    if [[ ${words[1]:t} == klog-* ]]; then
        words=(klog "${${words[1]:t}#klog-}" "${(@)words[2,-1]}")
        ((CURRENT += 1))
    fi
    # Complete names, such as topics, and fixed values, such as config keys.
    local -a names=(${(f)"$(klog --complete $((CURRENT - 2)) "${(@Q)words[2,-1]}" 2>/dev/null)"})
    if (($#names)); then
        compset -P 1 '--*='
        names=("${(@)names%%$'\t'*}")
        # The value follows a key without a space.
        compadd -S '' -- "${(@M)names:#*=}"
        compadd -- "${(@)names:#*=}"
        ((compstate[nmatches]))
    else
        _klog_table "$@"
    fi
}

_klog_table() {"#;

/// fish does not pass the words after the cursor.
const FISH: &str = r#"
# Complete names, such as topics, and fixed values, such as config keys.
function __klog_has_names
    set -l before (commandline -opc)
    set -l word (commandline -ct)
    set -g __klog_names (klog --complete (math (count $before) - 1) $before[2..] "$word" 2>/dev/null | string replace -r '\t.*' '')
    set -q __klog_names[1]
end
complete -c klog -n __klog_has_names -f -a '$__klog_names'
complete -c klog -n __klog_has_namesFLAGS -x -a '$__klog_names'
for link in LINKS
    complete -c $link -w (string replace - ' ' $link)
end
"#;

#[cfg(test)]
mod tests {
    use super::*;

    /// The cursor is at `|`.
    fn complete(line: &str) -> Option<Candidates> {
        let cursor = line.split(' ').position(|word| word.ends_with('|')).unwrap_or_default();
        let request: Vec<OsString> =
            format!("{cursor} {}", line.replace('|', "")).split(' ').map(OsString::from).collect();
        candidates(&super::super::root(), &request)
    }

    #[track_caller]
    fn check(line: &str, expected: &str) {
        let listing = match complete(line) {
            Some(Candidates::ListedBy(words)) => words.join(" ".as_ref()).display().to_string(),
            Some(Candidates::Fixed(values)) => values.join(" "),
            None => String::new(),
        };
        let always = [
            "klog ",
            " list",
            " --names",
            &format!(" -q --no-headers --property={TIMEOUT_PROPERTY}"),
        ];
        assert_eq!(
            always.iter().fold(listing, |listing, words| listing.replace(words, "")),
            expected
        );
    }

    #[test]
    fn position_decides_which_names_are_listed() {
        check("consume|", "");
        check("consume a b |", "topic");
        check("consume a -eg |", "group");
        check("consume --group=b|", "group");
        check("consume -g|", "");
        check("consume --isolation |", "");
        check("produce -l a |", "");
        check("produce -l a -t |", "topic");
        check("topic grow a |", "");
        check("topic ls |", "topic");
        check("group reset |", "group");
        check("group reset g -t |", "topic");
        check("--profile |", "profile");
        check("cluster down --name |", "cluster");
        check("cluster run ls --profile |", "");
    }

    #[test]
    fn fixed_values_need_no_cluster() {
        check("produce t -z |", "none gzip snappy lz4 zstd");
        check("bench produce --compression=z|", "zstd");
        check("consume t -s av|", "avro");
        check("consume t -s order.|", "");
        check("cluster fault add --error NOT_COO|", "NOT_COORDINATOR");
        check("cluster trace --api Prod|", "Produce");
        check("cluster up --sasl SC|", "SCRAM-SHA-256 SCRAM-SHA-512");
        check("schema compatibility s FU|", "FULL FULL_TRANSITIVE");
        check("quota set prod|", "producer_byte_rate=");
    }

    #[test]
    fn config_keys_are_followed_by_their_values() {
        check("topic create t -c clean|", "cleanup.policy=");
        check(
            "topic config set t cleanup.policy=|",
            "cleanup.policy=compact cleanup.policy=delete",
        );
        check("topic config unset t clean|", "cleanup.policy");
        check("group config get g share.iso|", "share.isolation.level");
        check("config set auto.create.topics.enable=f|", "auto.create.topics.enable=false");
        check("serve --set num.part|", "num.partitions=");
        check("serve --config |", "");
        check("-X ling|", "linger.ms=");
        check("consume t -X acks=|", "acks=0 acks=1 acks=all");
        check("consume t -X ssl.truststore.location=|", "");
        check("profile unset p ling|", "linger.ms");
    }

    #[test]
    fn names_come_from_the_brokers_on_the_line() {
        check(
            "-b h:1 topic delete | -Xa=b --profile=p",
            "topic --brokers=h:1 --property=a=b --profile=p",
        );
        check("-b $B topic delete |", "");
    }
}
