//! The committed man pages, completions and reference tables match the declarations in the code.
//! `UPDATE_EXPECT=1` rewrites them.

mod client_properties;
mod configuration;
mod markdown;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use assert_cmd::Command;

use crate::support::cli::ok;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

fn klog(arguments: &[&str]) -> Vec<u8> {
    Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(arguments)
        .assert()
        .success()
        .get_output()
        .stdout
        .clone()
}

fn check(dir: &str, generated: &BTreeMap<String, Vec<u8>>) {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join(dir);
    if std::env::var_os("UPDATE_EXPECT").is_some() {
        let _ = fs::remove_dir_all(&dir);
        fs::create_dir_all(&dir).unwrap();
        for (name, text) in generated {
            fs::write(dir.join(name), text).unwrap();
        }
    }
    let committed = read(&dir);
    for (name, text) in generated {
        assert!(
            committed.get(name) == Some(text),
            "{} is stale: UPDATE_EXPECT=1 cargo test --test quick project::pages",
            dir.join(name).display()
        );
    }
    let names = |files: &BTreeMap<String, Vec<u8>>| files.keys().cloned().collect::<Vec<_>>();
    assert_eq!(names(&committed), names(generated), "files in {}", dir.display());
}

fn read(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let files: Vec<PathBuf> =
        fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    files
        .iter()
        .map(|path| {
            (path.file_name().unwrap().to_str().unwrap().to_owned(), fs::read(path).unwrap())
        })
        .collect()
}

#[test]
fn man_pages_are_up_to_date() {
    let dir = tempfile::tempdir().unwrap();
    klog(&["man", "-q", dir.path().to_str().unwrap()]);
    check("man", &read(dir.path()));
}

#[test]
fn completions_are_up_to_date() {
    let generated = [("bash", "klog.bash"), ("zsh", "_klog"), ("fish", "klog.fish")];
    check(
        "completions",
        &generated
            .into_iter()
            .map(|(shell, name)| (name.to_owned(), klog(&["completions", shell])))
            .collect(),
    );
}

/// Returns whether a program is installed. `.ci/run` installs all that these tests use.
fn has(program: &str) -> bool {
    std::process::Command::new(program)
        .arg("--version")
        .output()
        .inspect_err(|_| crate::support::skip(program))
        .is_ok()
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn man_pages_render_without_warnings() {
    if !has("man") || !has("groff") {
        return;
    }
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("man");
    for name in read(&dir).keys() {
        let mut man = Command::new("man");
        let output = man
            .env("MANWIDTH", "80")
            .env("LC_ALL", "C.UTF-8")
            .env("MAN_DISABLE_SECCOMP", "1") // building its filters takes longer than rendering
            .arg("--warnings")
            .arg("-l")
            .arg(dir.join(name))
            .output()
            .unwrap();
        assert!(
            output.status.success() && output.stderr.is_empty(),
            "{name}: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        let shown = String::from_utf8_lossy(&output.stdout);
        assert!(shown.to_lowercase().contains("klog"), "{name}");
        let help = String::from_utf8(klog(
            &name.trim_end_matches(".1").split('-').skip(1).chain(["--help"]).collect::<Vec<_>>(),
        ))
        .unwrap();
        let examples = help
            .split_once("Examples:")
            .map_or("", |(_, examples)| examples)
            .lines()
            .filter(|line| line.starts_with("  klog "));
        examples.for_each(|line| assert!(shown.contains(line.trim()), "{name} breaks{line}"));
    }
}

/// The input before the tab key, and the last argument after completion.
const COMPLETED: [(&str, &str); 28] = [
    ("klog prod", "produce"),
    ("klog produce --partitione", "--partitioner"),
    ("klog consume --isolation un", "uncommitted"),
    ("klog consume --isolation=un", "--isolation=uncommitted"),
    ("klog produce -z zs", "zstd"),
    ("klog topic create t -c clean", "cleanup.policy="),
    ("klog topic config set t cleanup.policy=co", "cleanup.policy=compact"),
    ("klog cluster fault add --error NOT_COO", "NOT_COORDINATOR"),
    ("klog topic l", "list"),
    ("klog topic ls --nam", "--names"),
    ("klog consume ord", "orders"),
    ("klog topic describe orders inv", "invoices"),
    ("klog group describe bil", "billing"),
    ("klog consume orders -g bil", "billing"),
    ("klog consume --group=bil", "--group=billing"),
    ("klog group reset billing -t ord", "orders"),
    ("klog group describe my", "my group"),
    ("klog group describe app:", "app:v1"),
    ("klog group describe x", "x$(echo${IFS}run)"),
    ("klog group describe \"my g", "my group"),
    ("klog consume 'ord", "orders"),
    ("klog -b $THERE topic delete ", "elsewhere"),
    ("klog topic delete --profile there ", "elsewhere"),
    ("klog --profile there consume --topic=", "--topic=elsewhere"),
    ("klog --profile th", "there"),
    ("klog consume orders --isol", "--isolation"),
    ("klog-consume ord", "orders"),
    ("klog-topic descr", "describe"),
];

/// Types each line into a shell on a terminal. `klog` is a shim that prints its last argument,
/// except for `--complete`.
fn check_completion(shell: &[&str], setup: &str, more: &[(&str, &str)]) {
    if !has(shell[0]) {
        return;
    }
    let here = Node::start();
    let there = Node::start();
    let home = tempfile::tempdir().unwrap();
    ok(&here, &["topic", "create", "orders", "invoices"], b"");
    ok(&there, &["topic", "create", "elsewhere"], b"");
    for group in
        ["billing", "my group", "app:v1", "x$(echo${IFS}run)", "z$(echo run)\u{378}", "zone"]
    {
        ok(&here, &["group", "reset", group, "--to", "0", "-t", "orders", "-y"], b"");
    }
    let config = home.path().join("config");
    for words in [
        &["set", "there", "-b", there.address()][..],
        &["set", "here", "-b", here.address()],
        &["use", "here"],
    ] {
        Command::new(env!("CARGO_BIN_EXE_klog"))
            .env("XDG_CONFIG_HOME", &config)
            .arg("profile")
            .args(words)
            .assert()
            .success();
    }
    // The default completion timeout is too short for an overloaded test machine.
    let shim = r#"#!/bin/sh
[ "$1" = --complete ] && exec "$REAL" "$@" -Xdefault.api.timeout.ms=60000
for last; do :; done
echo "got $LINE <$last>"
"#;
    fs::write(home.path().join("shim"), shim).unwrap();
    // Install the shim from another process. If a concurrent test forks while this one has the file
    // open, running it fails with ETXTBSY.
    let install = "for name in klog klog-consume klog-topic; do install shim $name; done";
    Command::new("sh").args(["-c", install]).current_dir(home.path()).assert().success();
    let mut command = std::process::Command::new("setsid");
    command
        .arg("--ctty")
        .args(shell)
        .current_dir(home.path())
        .envs(["HOME", "XDG_CONFIG_HOME", "XDG_DATA_HOME"].map(|name| (name, &config)));
    command
        .env("PATH", format!("{}:{}", home.path().display(), std::env::var("PATH").unwrap()))
        .env_remove("KLOG_BROKERS");
    command
        .env("REAL", env!("CARGO_BIN_EXE_klog"))
        .env("SCRIPTS", Path::new(env!("CARGO_MANIFEST_DIR")).join("completions"));
    let mut terminal = Terminal::start(command);
    terminal.press(&format!("{setup}\n"));
    for (number, (typed, word)) in COMPLETED.iter().chain(more).enumerate() {
        terminal.press(&format!("export LINE={number}; echo ready $LINE.\n"));
        terminal.wait_for_history(&format!("ready {number}."));
        terminal.press(&format!("{}\t\n", typed.replace("$THERE", there.address())));
        let got = until(typed, TEST_TIMEOUT, || {
            Some(
                terminal
                    .history()
                    .split_once(&format!("got {number} <"))?
                    .1
                    .split_once('>')?
                    .0
                    .to_owned(),
            )
        });
        assert_eq!(got, *word, "{typed}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn bash_completes_subcommands_flags_and_names() {
    check_completion(
        &["bash", "--norc", "-i"],
        "source $SCRIPTS/klog.bash",
        &[("klog group describe \"z", "zone"), ("klog consume orders -g shi", "shi")],
    );
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn fish_completes_subcommands_flags_and_names() {
    check_completion(&["fish", "--no-config", "-i"], "source $SCRIPTS/klog.fish", &[]);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn zsh_completes_subcommands_flags_and_names() {
    check_completion(
        &["zsh", "-f", "-i"],
        "fpath=($SCRIPTS $fpath); autoload -U compinit; compinit -u -D",
        &[],
    );
}

#[test]
fn help_json_lists_subcommands_and_flags() {
    let table: serde_json::Value = serde_json::from_slice(&klog(&["--help-json"])).unwrap();
    let commands = table["verbs"].as_array().unwrap();
    let consume = commands.iter().find(|command| command["name"] == "consume").unwrap();
    let offset =
        consume["flags"].as_array().unwrap().iter().find(|flag| flag["name"] == "offset").unwrap();
    assert_eq!((&offset["short"], &offset["value"]), (&"o".into(), &"POSITION".into()));
    assert!(
        commands
            .iter()
            .all(|command| command["runs"] == true
                || !command["verbs"].as_array().unwrap().is_empty())
    );
}

#[test]
fn help_json_after_a_command_prints_only_that_command() {
    fn check(path: &[&str], parent: &serde_json::Value) {
        for command in parent["verbs"].as_array().unwrap() {
            let path = [path, &[command["name"].as_str().unwrap()]].concat();
            let printed = klog(&[&path[..], &["--help-json"]].concat());
            let printed: serde_json::Value = serde_json::from_slice(&printed).unwrap();
            assert_eq!(&printed, command, "{path:?}");
            check(&path, command);
        }
    }
    check(&[], &serde_json::from_slice(&klog(&["--help-json"])).unwrap());
    let create = klog(&["topic", "create", "--help-json"]);
    assert_eq!(klog(&["--help-json", "topic", "create"]), create);
    assert_eq!(klog(&["topic", "create", "orders", "-q", "--help-json"]), create);
}

#[test]
fn links_man_and_completions_support_json() {
    let dir = tempfile::tempdir().unwrap();
    let json = |words: &[&str]| -> serde_json::Value {
        let output =
            Command::new(env!("CARGO_BIN_EXE_klog")).args(words).arg("--json").output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        serde_json::from_slice(&output.stdout).unwrap()
    };
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let links = json(&["links", &path("links")]);
    assert!(
        links["links"].as_array().unwrap().contains(&path("links/klog-produce").into()),
        "{links}"
    );
    assert_eq!(json(&["links", &path("links")]), links, "existing links are listed too");
    std::fs::remove_file(path("links/klog-produce")).unwrap();
    std::os::unix::fs::symlink(path("0.0.1/klog"), path("links/klog-produce")).unwrap();
    assert_eq!(json(&["links", &path("links")]), links, "a dangling link is replaced");
    let pages = json(&["man", &path("man")]);
    assert!(pages["pages"].as_array().unwrap().contains(&"klog-produce.1".into()), "{pages}");
    assert!(json(&["completions", "bash"])["script"].as_str().unwrap().contains("klog"));
}
