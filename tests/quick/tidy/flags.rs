//! Checks the flags that messages name, so that a renamed or moved flag leaves no message outdated.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;
use std::sync::LazyLock;

use regex::Regex;
use serde_json::Value;

use super::lexer::literals;
use super::{assert_none, sources};

/// The subcommands that the messages under a path in `src/lib/` belong to. The first matching row
/// applies. Other files may name only global flags, unless the message names the subcommand.
const OWNERS: &[(&str, &[&str])] = &[
    ("broker/", &["serve"]),
    ("cluster/definition/environment.rs", &["produce"]),
    ("cluster/lifecycle/services.rs", &["cluster up", "schema serve", "console", "rest"]),
    ("cluster/store/recovery.rs", &["serve"]),
    ("cluster/system/spawn.rs", &["serve"]),
    ("cluster/", &["cluster up"]),
    ("console/pages/acls.rs", &["acl add"]),
    ("console/pages/cluster.rs", &["cluster kill"]),
    ("console/pages/configs.rs", &["config set"]),
    ("console/pages/groups.rs", &["group reset", "topic describe"]),
    ("console/pages/redrive.rs", &["topic redrive"]),
    ("console/pages/schemas.rs", &["schema register"]),
    ("console/pages/users.rs", &["user delete"]),
    ("console/scan/", &["consume"]),
    ("registry/selectors.rs", &["schema register"]),
    ("registry/server/", &["schema serve"]),
    ("records/input", &["produce"]),
    ("records/", &["consume"]),
    ("rest/", &["rest"]),
    ("schema/generate/", &["produce"]),
    ("tools/admin/acls.rs", &["acl add"]),
    ("tools/admin/balance/", &["cluster balance"]),
    ("tools/admin/lag.rs", &["mirror"]),
    ("tools/admin/listeners.rs", &["serve"]),
    ("tools/admin/quotas.rs", &["quota set"]),
    ("tools/admin/required_acls.rs", &["acl add"]),
    ("tools/admin/reset.rs", &["group reset"]),
    ("tools/apply/", &["apply"]),
    ("tools/backup/", &["backup", "restore"]),
    ("tools/copy/mirror/", &["mirror"]),
    ("tools/copy/redrive/", &["topic redrive"]),
    ("tools/copy/", &["topic copy", "mirror"]),
    ("tools/write/target/", &["produce", "topic copy"]),
    ("tools/write/create", &["topic copy", "mirror"]),
    ("tools/write/job/", &["topic copy"]),
    ("tools/log_end.rs", &["topic copy"]),
    ("tools/follow/", &["produce"]),
    ("tools/read/count/", &["topic count"]),
    ("tools/read/diff/", &["topic diff"]),
    ("tools/read/", &["consume", "topic copy"]),
];

/// Matches `klog` and its arguments, up to the end of the quotation, clause or shell command.
static COMMAND_LINE: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?:^|[^\w-])klog ((?: '[^'\n]*'|,\S|[^\n'`|;,()&])*)"#).unwrap()
});
static FLAG: LazyLock<Regex> =
    LazyLock::new(|| Regex::new(r"(?:^|[^\w-])--([a-z][a-z0-9-]*)").unwrap());

/// The long flags of each subcommand, such as `topic create`. The global flags are under "".
struct Flags(BTreeMap<String, BTreeSet<String>>);

impl Flags {
    fn of_binary() -> Flags {
        let output = Command::new(env!("CARGO_BIN_EXE_klog")).arg("--help-json").output().unwrap();
        let root: Value = serde_json::from_slice(&output.stdout).unwrap();
        let mut flags = BTreeMap::new();
        let mut commands = vec![(String::new(), &root)];
        while let Some((path, command)) = commands.pop() {
            for child in command["verbs"].as_array().unwrap() {
                commands.push((join(&path, child["name"].as_str().unwrap()), child));
            }
            let arguments = command["flags"].as_array().unwrap().iter();
            let options = arguments.filter(|argument| argument["plain"] == false);
            let names = options.map(|flag| flag["name"].as_str().unwrap().to_owned());
            flags.insert(path, names.collect());
        }
        Flags(flags)
    }

    fn accepts(&self, command: &str, flag: &str) -> bool {
        flag == "help" || self.0[""].contains(flag) || self.0[command].contains(flag)
    }

    /// Returns the subcommand that `arguments` start with, or "" if there is none.
    fn subcommand(&self, arguments: &str) -> String {
        let mut path = String::new();
        for word in arguments.split([' ', '{']) {
            let longer = join(&path, word);
            if !self.0.contains_key(&longer) {
                break;
            }
            path = longer;
        }
        path
    }

    /// Returns the flags in `klog SUBCOMMAND …` that this subcommand lacks.
    fn wrong_in_command_lines(&self, message: &str) -> Vec<String> {
        let mut wrong = Vec::new();
        for arguments in command_lines(message) {
            let command = self.subcommand(arguments);
            if command.is_empty() {
                continue;
            }
            // In `klog cluster {action}`, the placeholder may be any subcommand of `cluster`.
            let has_placeholder = arguments[command.len()..].starts_with(" {");
            let is_candidate = |other: &&String| {
                **other == command || has_placeholder && other.starts_with(&format!("{command} "))
            };
            for flag in flags_in(arguments) {
                if !self.0.keys().filter(is_candidate).any(|other| self.accepts(other, flag)) {
                    wrong.push(format!("'klog {command}' has no --{flag}"));
                }
            }
        }
        wrong
    }

    /// Returns the flags that belong neither to `owners` nor to a subcommand that `message` names.
    fn wrong_for_owners(&self, message: &str, owners: &[&str]) -> Vec<String> {
        let named = command_lines(message).map(|arguments| self.subcommand(arguments));
        let commands: Vec<String> =
            owners.iter().map(|owner| (*owner).to_owned()).chain(named).collect();
        let is_known = |flag: &str| {
            self.accepts("", flag) || commands.iter().any(|command| self.accepts(command, flag))
        };
        flags_in(message)
            .filter(|flag| !is_known(flag))
            .map(|flag| format!("--{flag} is not a flag of {commands:?}"))
            .collect()
    }
}

#[test]
fn messages_name_only_flags_of_their_subcommands() {
    let flags = Flags::of_binary();
    let mut bad = Vec::new();
    for source in sources("src") {
        let in_library = source.path.strip_prefix("src/lib/");
        let row = OWNERS.iter().find(|(path, _)| in_library.unwrap_or("").starts_with(path));
        let owners = row.map_or(&[][..], |(_, owners)| owners);
        // Test code follows the last line of `code`.
        let literals = literals(&source.text);
        for literal in literals.iter().filter(|literal| literal.line <= source.code.len()) {
            let mut wrong = flags.wrong_in_command_lines(&literal.text);
            // The binary and `containers` also name the flags of other programs, which they
            // translate.
            if in_library.is_some() && source.module != "cluster::containers" {
                wrong.extend(flags.wrong_for_owners(&literal.text, owners));
            }
            bad.extend(wrong.iter().map(|why| format!("{}:{}: {why}", source.path, literal.line)));
        }
    }
    assert_none(bad);
}

#[test]
fn flag_of_another_subcommand_is_rejected() {
    let flags = Flags::of_binary();
    for (message, wrong_count) in [
        ("run 'klog cluster elect --unclean --json', or use --data", 0),
        ("run 'klog cluster elect --data DIR'", 1),
        ("klog consume t --jq '.a, .b' --unclean | sort --stable", 1),
        ("klog cluster {action} --rolling --unclean --peers", 1),
        ("klog cluster run --tls -- cargo test --lib", 0),
        ("klog log verify --folder DIR", 1),
    ] {
        assert_eq!(flags.wrong_in_command_lines(message).len(), wrong_count, "{message}");
    }
    assert_eq!(flags.wrong_for_owners("use --data or --unclean", &["serve"]).len(), 1);
    assert!(flags.wrong_for_owners("pass --unclean to 'klog cluster elect'", &[]).is_empty());
}

/// Returns the arguments of each `klog` command in `message`, up to any `--`.
fn command_lines(message: &str) -> impl Iterator<Item = &str> {
    let lines = COMMAND_LINE.captures_iter(message).map(|found| found.get(1).unwrap().as_str());
    lines.map(|line| line.split_once(" -- ").map_or(line, |(own, _)| own))
}

/// Omits a name that ends in a hyphen, because a placeholder completes it.
fn flags_in(text: &str) -> impl Iterator<Item = &str> {
    let names = FLAG.captures_iter(text).map(|found| found.get(1).unwrap().as_str());
    names.filter(|name| !name.ends_with('-'))
}

fn join(path: &str, word: &str) -> String {
    format!("{path} {word}").trim_start().to_owned()
}
