//! Translates the flags of Kafka's scripts, kcat and rpk. `docs/other-tools.md` lists them.

use clap::Command;
use klog::internal::records::time::parse_duration;

use crate::error::Failure;
use Action::{Alias, Convert, Hint};

#[derive(Clone, Copy)]
enum Action {
    /// Substitutes these arguments. `{}` stands for the flag's value.
    Alias(&'static str),
    /// Substitutes one argument, computed from the flag's value.
    Convert(fn(&str) -> Option<String>),
    /// Rejects the argument and names the equivalent.
    Hint(&'static str),
}

/// Space-separated spellings. `--flag=value` matches only that value, and `--flag=prefix*` any
/// value with that prefix.
type Rule = (&'static str, Action);

/// The rules of each command. The first match wins.
const RULES: &[(&str, &[Rule])] = &[
    ("klog", ROOT),
    ("klog produce", PRODUCE),
    ("klog consume", CONSUME),
    ("klog topic", TOPIC),
    ("klog topic create", TOPIC_CREATE),
    ("klog topic list", TOPIC_LIST),
    ("klog topic describe", TOPIC_DESCRIBE),
    ("klog topic grow", TOPIC_GROW),
    ("klog topic offsets", TOPIC_OFFSETS),
    ("klog group", GROUP),
    ("klog group list", GROUP_LIST),
    ("klog group describe", GROUP_DESCRIBE),
    ("klog group reset", GROUP_RESET),
];

/// Rules for every command, tried last.
const GLOBAL: &[Rule] = &[
    ("--bootstrap-server --bootstrap-servers --broker-list", Alias("--brokers={}")),
    ("--command-config --producer.config --consumer.config", Alias("--properties={}")),
    ("--command-property --producer-property --consumer-property", Alias("--property={}")),
    ("--isolation=read_committed", Alias("--isolation=committed")),
    ("--isolation=read_uncommitted", Alias("--isolation=uncommitted")),
    ("--zookeeper", Hint("connect to a broker with -b HOST:PORT")),
    (
        "--property=list --property=help --property=dump",
        Hint("'klog profile properties' lists the client properties"),
    ),
    ("--property=brokers=*", Hint("use -b HOST:PORT")),
    ("-C", Hint("the equivalent of 'kcat -C' is 'klog consume'")),
    ("-P", Hint("the equivalent of 'kcat -P' is 'klog produce'")),
    ("-G", Hint("the equivalent of 'kcat -G' is 'klog consume -g GROUP'")),
    ("-L", Hint("the equivalent of 'kcat -L' is 'klog topic describe'")),
    ("-Q", Hint("the equivalent of 'kcat -Q' is 'klog topic offsets'")),
];

const KCAT_TIMEOUT: Rule = ("-m", Hint("use -X default.api.timeout.ms=MS"));
const KCAT_DEBUG: Rule = ("-d", Hint("use -v"));
const ADMIN_TIMEOUT: Rule = ("--timeout", Alias("--property=default.api.timeout.ms={}"));
const RPK_JSON: Rule = ("--format=json", Alias("--json"));

const ROOT: &[Rule] =
    &[("-t --topic", Hint("put the subcommand first, as in 'klog consume -t TOPIC'"))];

const PRODUCE: &[Rule] = &[
    ("-P -E --partition=-1 --allow-auto-topic-creation", Alias("")),
    ("--acks=-1", Alias("--acks=all")),
    ("--input=jsonl --input=ndjson", Alias("--input=json")),
    ("--request-required-acks", Alias("--acks={}")),
    ("--compression-codec", Alias("--compression={}")),
    ("--tombstone", Alias("--null")),
    ("--batch-size --max-partition-memory-bytes", Alias("--property=batch.size={}")),
    ("--max-memory-bytes", Alias("--property=buffer.memory={}")),
    ("--max-message-bytes", Alias("--property=max.request.size={}")),
    ("--message-send-max-retries", Alias("--property=retries={}")),
    ("--metadata-expiry-ms", Alias("--property=metadata.max.age.ms={}")),
    ("--request-timeout-ms", Alias("--property=request.timeout.ms={}")),
    ("--retry-backoff-ms", Alias("--property=retry.backoff.ms={}")),
    (
        "--delivery-timeout",
        Convert(|value| {
            Some(format!("--property=delivery.timeout.ms={}", parse_duration(value)?.as_millis()))
        }),
    ),
    ("--output-format", Alias("--report={}")),
    // rpk means a format, and kcat's users an offset.
    (
        "-o",
        Convert(|value| {
            Some(format!("--{}={value}", if value.contains('%') { "report" } else { "offset" }))
        }),
    ),
    (
        "--timeout --max-block-ms",
        Hint("use -X linger.ms=MS to batch records, or -X delivery.timeout.ms=MS to limit retries"),
    ),
    (
        "--sync",
        Hint("klog waits for all acknowledgements before it exits; --report prints each one"),
    ),
    ("--socket-buffer-size", Hint("omit it: the kernel sizes the socket buffers")),
    (
        "--property=parse.* --property=key.separator=* --property=null.marker=* --reader-property \
         --reader-config --line-reader",
        Hint("use -K DELIM to read keys, -Z for tombstones, or -f FORMAT for other fields"),
    ),
    (
        "--format=json --format=csv",
        Hint("use --input json or --input csv for values, or -J for records with metadata"),
    ),
    (
        "--schema-id=topic --schema-key-id=topic",
        Hint("use --value-schema TOPIC-value or --key-schema TOPIC-key"),
    ),
    ("--schema-id", Alias("--value-schema=id:{}")),
    ("--schema-key-id", Alias("--key-schema=id:{}")),
    (
        "--schema-type --schema-key-type",
        Hint("append the message to the schema, as in --value-schema 'id:7#shop.Order'"),
    ),
    (
        "--property=value.schema* --property=key.schema*",
        Hint("use --value-schema or --key-schema with a file, a subject or id:N"),
    ),
    ("-c", Hint("use --count N")),
    KCAT_TIMEOUT,
    KCAT_DEBUG,
];

const CONSUME: &[Rule] = &[
    ("-C -E -u --max-messages=-1 --num=0 -n=0 --pretty-print=false", Alias("")),
    ("-G", Alias("--group={}")),
    ("--from-beginning", Alias("--offset=start")),
    ("--max-messages --num -n", Alias("--count={}")),
    ("--partition", Alias("--partitions={}")),
    ("--include --whitelist", Alias("--regex --topic={}")),
    (
        "--timeout-ms",
        Convert(|value| {
            let unit = if value.ends_with(|last: char| last.is_ascii_digit()) { "ms" } else { "" };
            Some(format!("--timeout={value}{unit}"))
        }),
    ),
    ("--isolation-level", Alias("--isolation={}")),
    ("--read-committed", Alias("--isolation=committed")),
    ("--print-control-records", Alias("--control")),
    ("--format=json --offset=json", Alias("--output=json")),
    ("--format=csv --offset=csv", Alias("--output=csv")),
    ("--rack", Alias("--property=client.rack={}")),
    ("--balancer", Alias("--property=partition.assignment.strategy={}")),
    ("--fetch-max-bytes", Alias("--property=fetch.max.bytes={}")),
    (
        "--fetch-max-wait",
        Convert(|value| {
            Some(format!("--property=fetch.max.wait.ms={}", parse_duration(value)?.as_millis()))
        }),
    ),
    (
        "--property=print.* --property=key.separator=* --property=line.separator=* --formatter \
         --formatter-property --formatter-config -O",
        Hint(r"use -K DELIM to print keys, or a format such as -f '%T %p %o %h %k %v\n'"),
    ),
    (
        "--key-deserializer --value-deserializer",
        Hint("use -s key=TYPE or -s value=TYPE, such as int64 or avro"),
    ),
    ("--use-schema-registry=key", Alias("--deserializer=key=auto")),
    ("--use-schema-registry=value", Alias("--deserializer=value=auto")),
    ("--use-schema-registry=key,value --use-schema-registry", Alias("--deserializer=auto")),
    ("--regex=http://* --regex=https://*", Hint("name the schema registry with --registry URL")),
    ("--skip-message-on-error", Alias("--on-error=skip")),
    ("--since", Hint("use -o @TIME, such as -o @-10m")),
    ("--meta-only", Hint("use --jq 'del(.value, .value_b64)'")),
    ("--pretty-print", Hint("pipe the output of -J through 'jq .'")),
    KCAT_TIMEOUT,
    KCAT_DEBUG,
];

const TOPIC: &[Rule] = &[
    ("--create", Alias("create")),
    ("--list", Alias("list")),
    ("--describe", Alias("describe")),
    ("--delete", Alias("delete")),
    ("trim-prefix", Alias("trim")),
    (
        "--alter alter alter-config add-partitions",
        Hint("use 'klog topic grow TOPIC N' or 'klog topic config set TOPIC KEY=VALUE'"),
    ),
    ("produce consume", Hint("use 'klog produce TOPIC' or 'klog consume TOPIC'")),
    ("--topic", Hint("put the action first, as in 'klog topic describe TOPIC'")),
];

const TOPIC_CREATE: &[Rule] = &[
    ("--replication-factor", Alias("--replicas={}")),
    ("--replica-assignment", Alias("--assign={}")),
    ("--topic-config", Alias("--config={}")),
    ("--dry -d", Alias("--dry-run")),
];

const TOPIC_LIST: &[Rule] = &[
    ("--exclude-internal", Alias("")),
    ("--detailed -d", Hint("use 'klog topic describe'")),
    RPK_JSON,
];

const TOPIC_DESCRIBE: &[Rule] = &[
    ("--print-all -a --print-configs -c --print-partitions --print-summary -s", Alias("")),
    ("--under-replicated-partitions", Alias("--health=under-replicated")),
    ("--unavailable-partitions", Alias("--health=offline")),
    ("--under-min-isr-partitions", Alias("--health=under-min-isr")),
    (
        "--at-min-isr-partitions --topics-with-overrides --topic-id --exclude-internal",
        Hint("filter the output of --json"),
    ),
    RPK_JSON,
];

const TOPIC_GROW: &[Rule] = &[
    ("--replica-assignment", Hint("use --assign and list only the new partitions")),
    (
        "--partitions --num -n",
        Hint("use 'klog topic grow TOPIC N' for a total, or +N to add partitions"),
    ),
];

const TOPIC_OFFSETS: &[Rule] =
    &[("--time", Hint("use -o @TIME; the start and end offsets are always shown"))];

const GROUP: &[Rule] = &[
    ("--list", Alias("list")),
    ("--describe", Alias("describe")),
    ("--delete", Alias("delete")),
    ("lag", Alias("describe")),
    ("--reset-offsets", Alias("reset")),
    // `rpk group seek --to N` means a timestamp, so an alias would skip records.
    ("seek", Hint("use 'klog group reset GROUP --to TARGET'; write a timestamp as @TIME")),
    ("--delete-offsets offset-delete", Hint("use 'klog group forget GROUP TOPIC'")),
    ("--group --all-groups", Hint("put the action first, as in 'klog group describe GROUP'")),
    ADMIN_TIMEOUT,
];

const GROUP_LIST: &[Rule] =
    &[("--state --states --type", Hint("filter the output of --json")), ADMIN_TIMEOUT, RPK_JSON];

const GROUP_DESCRIBE: &[Rule] = &[
    ("--members --offsets --state --print-summary --print-commits", Alias("")),
    ("--all-groups", Alias("--regex .*")),
    ADMIN_TIMEOUT,
    RPK_JSON,
];

const GROUP_RESET: &[Rule] = &[
    ("--all-topics --allow-new-topics", Alias("")),
    ("--to-earliest", Alias("--to=earliest")),
    ("--to-latest", Alias("--to=latest")),
    ("--to-current", Alias("--to=current")),
    ("--to-offset", Convert(|value| Some(format!("--to={}", value.parse::<u64>().ok()?)))),
    ("--shift-by", Convert(|value| Some(format!("--to={:+}", value.parse::<i64>().ok()?)))),
    (
        "--by-duration",
        Convert(|value| Some(format!("--to=@-{}ms", parse_duration(value)?.as_millis()))),
    ),
    // Kafka's script defaults to UTC, and `--to` to local time.
    (
        "--to-datetime",
        Convert(|value| {
            Some(format!(
                "--to=@{value}{}",
                if value.split_once('T')?.1.contains(['Z', '+', '-']) { "" } else { "Z" }
            ))
        }),
    ),
    ("--from-file", Alias("--to=file:{}")),
    ("--to-group", Alias("--to=group:{}")),
    ("--execute", Alias("--yes")),
    ("--to-file", Hint("use --to file:FILE with lines of topic,partition,offset")),
    ("--topics", Hint("repeat -t TOPIC")),
    (
        "--export",
        Hint("'klog group export GROUP' prints the committed offsets, and --dry-run the plan"),
    ),
    ("--all-groups", Hint("reset one group at a time; 'klog group list --names' lists them")),
    ADMIN_TIMEOUT,
];

/// The arguments that replace an alias. They may contain further aliases.
pub(super) struct Translation {
    pub words: Vec<String>,
    /// Whether the next argument was the alias's value.
    pub uses_next: bool,
}

/// Returns whether a rule exists for this flag, whatever its value.
pub(super) fn is_known(command_name: &str, flag: &str) -> bool {
    spellings(command_name).any(|(spelling, _)| spelling == flag)
}

/// Translates one argument of `command`. `next` is the following argument, unless that is a flag.
/// klog's own flags take precedence.
pub(super) fn translate(
    root: &Command,
    command: &Command,
    command_name: &str,
    word: &str,
    next: Option<&str>,
) -> Result<Option<Translation>, Failure> {
    let (typed, attached) = split_value(word);
    let own = own_long_name(root, command, typed);
    let value = attached.or(next);
    let assignment = format!("{}={}", own.as_deref().unwrap_or(typed), value.unwrap_or_default());
    let matches = |spelling: &str| match spelling.strip_suffix('*') {
        Some(prefix) => assignment.starts_with(prefix),
        None => spelling == assignment || (own.is_none() && spelling == typed),
    };
    let Some((spelling, action)) = spellings(command_name).find(|(spelling, _)| matches(spelling))
    else {
        return Ok(None);
    };

    let required = || {
        value
            .filter(|value| !value.is_empty())
            .ok_or_else(|| Failure::usage(format!("{typed} requires a value")))
    };
    let words = match action {
        Hint(hint) => {
            let shown = if spelling == typed {
                typed.to_owned()
            } else {
                format!("{typed} {}", required()?)
            };
            return Err(Failure::usage(format!("unexpected argument '{shown}' found")).hint(hint));
        }
        Convert(convert) => {
            let value = required()?;
            let invalid = || {
                Failure::usage(format!("invalid {typed} '{value}'"))
                    .hint(format!("see '{command_name} --help' for klog's own flags"))
            };
            vec![convert(value).ok_or_else(invalid)?]
        }
        Alias(template) if spelling != typed || template.contains("{}") => {
            expand(template, required()?)
        }
        Alias(_) if attached.is_some() && typed.starts_with("--") => {
            return Err(Failure::usage(format!("{typed} takes no value")));
        }
        Alias(template) => {
            // The rest of a group of short flags, as in `-Ce`.
            let words = expand(template, "")
                .into_iter()
                .chain(attached.map(|letters| format!("-{letters}")))
                .collect();
            return Ok(Some(Translation { words, uses_next: false }));
        }
    };
    Ok(Some(Translation { words, uses_next: attached.is_none() }))
}

/// Splits `--flag=value`, `-fvalue` or `-f=value` into the flag and its value.
fn split_value(word: &str) -> (&str, Option<&str>) {
    match word.split_at_checked(2) {
        Some(("--", _)) => {
            word.split_once('=').map_or((word, None), |(flag, value)| (flag, Some(value)))
        }
        Some((flag, rest)) if flag.starts_with('-') && !rest.is_empty() => {
            (flag, Some(rest.strip_prefix('=').unwrap_or(rest)))
        }
        _ => (word, None),
    }
}

/// Returns the long name, with its dashes, of klog's own flag that `typed` spells.
fn own_long_name(root: &Command, command: &Command, typed: &str) -> Option<String> {
    let flag = command.get_arguments().chain(root.get_arguments()).find(|flag| {
        flag.get_long().is_some_and(|long| typed.strip_prefix("--") == Some(long))
            || flag.get_short().is_some_and(|letter| typed.chars().eq(['-', letter]))
    })?;
    Some(format!("--{}", flag.get_long()?))
}

/// Returns the arguments of an [`Alias`], with `value` in place of `{}`.
fn expand(template: &str, value: &str) -> Vec<String> {
    template.split_whitespace().map(|word| word.replace("{}", value)).collect()
}

fn spellings(command_name: &str) -> impl Iterator<Item = (&'static str, Action)> {
    let rules = RULES
        .iter()
        .filter(move |(name, _)| *name == command_name)
        .flat_map(|(_, rules)| *rules)
        .chain(GLOBAL);
    rules.flat_map(|(spellings, action)| spellings.split(' ').map(|spelling| (spelling, *action)))
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use clap::error::ErrorKind;

    use super::super::{help, normalize, root};
    use super::*;
    use crate::command::Subcommand;
    use crate::output::Output;

    fn normalized(root: &Subcommand, line: &str) -> String {
        match normalize::normalize(root, line.split_whitespace().map(Into::into).collect()) {
            Ok((words, _)) => words.join(" ".as_ref()).into_string().unwrap(),
            Err(failure) => Output::default().hint(&failure).unwrap_or(failure.message),
        }
    }

    #[test]
    fn every_rule_applies_and_is_documented() {
        let root = root();
        let parser = help::parser(&root);
        let manual = include_str!("../../../../docs/other-tools.md");
        for (name, rules) in RULES.iter().chain(&[("klog topic offsets", GLOBAL)]) {
            for (spelling, action) in rules
                .iter()
                .flat_map(|(all, action)| all.split(' ').map(|spelling| (spelling, *action)))
            {
                assert!(
                    manual.contains(&format!("`{}`", spelling.replacen('=', " ", 1))),
                    "{spelling} is not documented"
                );
                let line = format!("{name} {spelling}");
                if let Alias(template) = action {
                    let words = normalized(
                        &root,
                        &format!("{line}{}", if template.contains("{}") { " 1" } else { "" }),
                    );
                    assert_eq!(words, format!("{name} {}", template.replace("{}", "1")).trim_end());
                    let error = parser
                        .clone()
                        .try_get_matches_from(words.split(' '))
                        .err()
                        .map(|error| error.kind());
                    assert!(
                        !matches!(
                            error,
                            Some(ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand)
                        ),
                        "{words}"
                    );
                } else if let Hint(hint) = action {
                    assert_eq!(normalized(&root, &line), hint);
                }
            }
        }
    }

    #[test]
    fn values_keep_their_meaning() {
        let root = root();
        for (line, expected) in [
            ("klog group reset --shift-by 5", "klog group reset --to=+5"),
            ("klog group reset --by-duration P1DT1H", "klog group reset --to=@-90000000ms"),
            (
                "klog group reset --to-datetime 2024-05-01T12:00:00.000",
                "klog group reset --to=@2024-05-01T12:00:00.000Z",
            ),
            (
                "klog group reset --to-datetime=2024-05-01T12:00-03:00",
                "klog group reset --to=@2024-05-01T12:00-03:00",
            ),
            ("klog group reset --execute=false", "--execute takes no value"),
            ("klog group reset --to-group --execute", "--to-group requires a value"),
            ("klog produce --request-required-acks -1 -k -P", "klog produce --acks=all -k -P"),
            (
                "klog produce --delivery-timeout 2s",
                "klog produce --property=delivery.timeout.ms=2000",
            ),
            ("klog consume --timeout-ms 500", "klog consume --timeout=500ms"),
            ("klog consume --timeout-ms 5s", "klog consume --timeout=5s"),
            ("klog consume -Ce -n5 -fjson -- -u", "klog consume -e --count=5 --output=json -- -u"),
            (
                "klog cluster run app --bootstrap-server x",
                "klog cluster run app --bootstrap-server x",
            ),
        ] {
            assert_eq!(normalized(&root, line), expected);
        }
    }
}
