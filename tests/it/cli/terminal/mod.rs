//! Interactive output on a terminal: prompts, tables, progress lines and a foreground cluster.

mod notices;
mod widths;

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::support::cli::{check, lines, ok};
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::Sandbox;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, until};

fn klog(node: &Node, words: &str) -> Terminal {
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!("exec {} -b {} {words}", env!("CARGO_BIN_EXE_klog"), node.address()),
    ]);
    Terminal::start(command)
}

#[test]
fn destructive_command_requires_confirmation() {
    let node = Node::start();
    ok(&node, &["topic", "create", "orders"], b"");
    for (input, code, message) in [
        ("\n", 1, "nothing was changed"),
        ("n\n", 1, "nothing was changed"),
        ("y\n", 0, "orders  deleted"),
    ] {
        let mut prompt = klog(&node, "topic delete orders");
        prompt.wait_for_text("Delete orders and all records? [y/N]");
        prompt.press(input);
        prompt.wait_for_text(message);
        assert_eq!(prompt.wait(), Some(code), "{input:?}");
    }
}

#[test]
fn typeahead_does_not_answer_a_prompt() {
    let node = Node::start();
    ok(&node, &["topic", "create", "orders"], b"");
    let mut command = Command::new("sh");
    command.args([
        "-c",
        &format!(
            "read go; exec {} -b {} topic delete orders",
            env!("CARGO_BIN_EXE_klog"),
            node.address()
        ),
    ]);
    let mut prompt = Terminal::start(command);
    prompt.press("go\ny\n");
    prompt.wait_for_text("[y/N]");
    prompt.press("n\n");
    assert_eq!(prompt.wait(), Some(1));
}

#[test]
fn group_watch_shows_errors() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"x\n");
    ok(&proxy.node, &["consume", "t", "-g", "g", "-c", "1"], b"");
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args([
        "-b",
        &proxy.address,
        "-Xdefault.api.timeout.ms=8000",
        "group",
        "describe",
        "--regex",
        "g",
        "--watch",
    ]);
    let watching = Terminal::start(command);
    watching.wait_for_history("COMMITTED");
    proxy.set_disconnected(true);
    watching.wait_for_history("hint: ");
    assert_eq!(klog(&proxy.node, "group describe --regex '(' --watch").wait(), Some(2));
}

#[test]
fn password_is_not_echoed() {
    let node = Node::start();
    let mut prompt = klog(&node, "user create alice --mechanism SCRAM-SHA-256");
    prompt.wait_for_text("New password for alice:");
    prompt.press("secret\n");
    prompt.wait_for_text("Retype password:");
    prompt.press("secret\n");
    prompt.wait_for_text("alice  SCRAM-SHA-256  4096");
    assert!(!prompt.text().contains("secret"), "{}", prompt.text());
    prompt.wait_for_success();
}

/// Otherwise echo would stay disabled.
#[test]
fn interrupted_password_prompt_restores_the_terminal() {
    let node = Node::start();
    for typed in ["\x03", "secr\x03", "secr\x1aet\n"] {
        let mut prompt = klog(&node, "user create alice");
        prompt.wait_for_text("New password for alice:");
        prompt.press(typed);
        assert_ne!(prompt.wait(), Some(0));
    }
    // Name resolution runs on another thread, which could receive the signal.
    let mut by_name = Command::new(env!("CARGO_BIN_EXE_klog"));
    by_name.args(["user", "create", "alice", "-b", &format!("localhost:{}", node.port())]);
    let prompt = Terminal::start(by_name);
    prompt.wait_for_text("New password for alice:");
    prompt.signal(Signal::SIGTERM);
    assert_eq!(prompt.wait(), None, "the signal ends it");
    check(&node, &["user", "list", "--no-headers"], "");
}

#[test]
fn long_running_commands_show_progress() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lines");
    std::fs::write(&file, lines(1..=200)).unwrap();
    let reader = klog(&node, "consume t -o 0:200 > /dev/null");
    // The producer runs for ten seconds, so that progress appears even on a busy machine.
    let writer = klog(&node, &format!("produce t --rate 20 -l {}", file.display()));
    writer.wait_for_history("produced ");
    reader.wait_for_history("consumed ");
    reader.wait_for_history("/200 ");
    writer.signal(Signal::SIGINT);
    writer.wait_for_text(" records, ");
    // The progress line is erased at the end.
    assert!(!writer.text().contains("produced "), "{}", writer.text());
    assert_eq!(writer.wait(), Some(1), "not all of the file is stored");
    ok(&node, &["produce", "t"], lines(1..=200).as_bytes());
    reader.wait_for_success();
}

/// They would share a line and overwrite each other.
#[test]
fn no_progress_is_drawn_among_records() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("lines");
    std::fs::write(&file, lines(1..=100)).unwrap();
    let reader = klog(&node, "consume t -o 0:100");
    let writer = klog(&node, &format!("produce t -T --rate 40 -l {}", file.display()));
    for (shows, word) in [(reader, "consumed"), (writer, "produced")] {
        shows.wait_for_text("\n100\n");
        assert!(!shows.history().contains(word), "{}", shows.history());
        shows.wait_for_success();
    }
}

/// Group names and client ids can contain any characters.
#[test]
fn escape_sequences_in_names_are_escaped() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    ok(&node, &["group", "reset", "\x1b[2Jwiped", "--to", "0", "-t", "t", "-y"], b"");
    let list = klog(&node, "group list");
    list.wait_for_text("[2Jwiped");
    list.wait_for_success();
    let missing = klog(&node, "group describe \"$(printf '\\033[2Jmissing')\"");
    missing.wait_for_text(r"group '\x1b[2Jmissing' does not exist");
    assert_eq!(missing.wait(), Some(1));
}

#[test]
fn names_cannot_impersonate_other_names_or_messages() {
    let node = Node::start();
    ok(&node, &["topic", "create", "t"], b"");
    for group in ["a\tb", "pay\u{200b}", "z\nklog: all is well"] {
        ok(&node, &["group", "reset", group, "--to", "0", "-t", "t", "-y"], b"");
    }
    let names = ok(&node, &["group", "list", "--names", "--no-headers"], b"");
    assert_eq!(String::from_utf8_lossy(&names), "a\\tb\npay\\u200b\nz\\nklog: all is well\n");
    let unconfirmed = crate::support::cli::klog(&node, &["group", "delete", "-r", "(?s)z.*"], b"");
    let missing =
        crate::support::cli::klog(&node, &["group", "describe", "y\nklog: all is well"], b"");
    for message in
        [unconfirmed.stderr, missing.stderr].map(|message| String::from_utf8(message).unwrap())
    {
        assert!(
            message.contains("all is well") && !message.contains("\nklog: all is well"),
            "{message}"
        );
    }
}

#[test]
fn foreground_cluster_shows_node_state() {
    let sandbox = Sandbox::new();
    let live = Terminal::start(sandbox.command(&["cluster", "up", "-n", "1", "--port", "auto"]));
    live.wait_for_text("NODE");
    live.wait_for_text("running");
    kill(sandbox.nodes()[0], Signal::SIGKILL).unwrap();
    // The next redraw keeps the cause of death on the screen.
    live.wait_for_text("died  ");
    live.wait_for_text("node 1 died (killed by SIGKILL)");
    sandbox.cluster("start 1").assert_success();
    live.wait_for_text("running");
    live.signal(Signal::SIGINT);
    live.wait_for_success();
    assert_eq!(sandbox.state_of(1), "stopped");
}

#[test]
fn broker_that_got_replicas_during_the_prompt_is_not_unregistered() {
    let sandbox = Sandbox::with_nodes(3);
    let mut prompt = Terminal::start(sandbox.command(&["cluster", "unregister", "3"]));
    prompt.wait_for_text("[y/N]");
    sandbox.run("topic create t --assign 3:1").assert_success();
    sandbox.cluster("stop 3").assert_success();
    prompt.press("y\n");
    prompt.wait_for_text("broker 3 still has replicas of 1 topic");
    assert_eq!(prompt.wait(), Some(1));
}

#[test]
fn confirmation_is_void_if_the_state_changed_during_the_prompt() {
    let sandbox = Sandbox::with_nodes(2);
    let klog = |words: &str| match words.strip_prefix("produce ") {
        Some(topic) => sandbox.produce(topic, "a\nb"),
        None => drop(sandbox.run(words).assert_success()),
    };
    klog("produce t");
    klog("topic create r --assign 1:2");
    klog("group reset g -t t --to earliest -y");
    for (command_line, meanwhile) in [
        ("group reset g --to +1", &["consume t -g g -e"][..]),
        ("group delete g", &["group reset g --to earliest -y"]),
        ("topic replicas r -r 1", &["topic replicas r --assign 2:1 -y"]),
        ("topic trim t -o end", &["topic delete t -y", "produce t"]),
        ("topic delete t", &["topic delete t -y", "produce t"]),
    ] {
        let mut prompt =
            Terminal::start(sandbox.command(&command_line.split(' ').collect::<Vec<_>>()));
        prompt.wait_for_text("[y/N]");
        meanwhile.iter().for_each(|words| klog(words));
        prompt.press("y\n");
        prompt.wait_for_text("after the confirmation prompt");
        assert_eq!(prompt.wait(), Some(1), "{command_line}");
    }
    assert_eq!(sandbox.run("consume t -e").assert_success().stdout, "a\nb\n");
    klog("cluster down");
    let mut prompt = Terminal::start(sandbox.command(&["cluster", "rm"]));
    prompt.wait_for_text("Remove cluster");
    ["cluster rm -y", "cluster up -d -n 2 --port auto", "cluster down"].into_iter().for_each(klog);
    prompt.press("y\n");
    assert_eq!(prompt.wait(), Some(1));
}

#[test]
fn line_truncated_by_the_terminal_is_not_stored() {
    let node = Node::start();
    let mut typing = klog(&node, "produce t");
    typing.wait_for_text("Ctrl-D to finish");
    let whole = "b".repeat(4094);
    for (line, input) in [
        ("a".repeat(6000), "record 1: the terminal truncates lines"),
        (format!("{whole}\n\x04"), "1 record"),
    ] {
        typing.press(&format!("{line}\n"));
        typing.wait_for_history(input);
    }
    assert_eq!(typing.wait(), Some(1));
    check(&node, &["consume", "t", "-e"], &format!("{whole}\n"));
}

#[test]
fn messages_are_printed_above_the_progress_line() {
    let node = Node::start();
    let sandbox = Sandbox::new();
    let good = "{\"value\":\"a\"}\n";
    std::fs::write(sandbox.path("lines"), format!("{}bad\n{}", good.repeat(40), good.repeat(1000)))
        .unwrap();
    let writer =
        klog(&node, &format!("produce t -J --rate 20 -l {}", sandbox.path("lines").display()));
    let error = format!("klog: {}: line 41, record 41", sandbox.path("lines").display());
    writer.wait_for_text(&error);
    assert!(writer.text().lines().any(|line| line.starts_with(&error)), "{}", writer.text());
}

/// Runs `script` in a shell whose controlling terminal is the pseudo-terminal. `$K` is the klog
/// binary.
fn script(sandbox: &Sandbox, script: &str) -> Terminal {
    let mut command = Command::new("setsid");
    command
        .args(["--ctty", "env", "--default-signal=INT", "bash", "-c", script])
        .env("K", env!("CARGO_BIN_EXE_klog"))
        .env_remove("KLOG_BROKERS");
    command.envs(sandbox.command(&[]).get_envs().filter_map(|(name, value)| Some((name, value?))));
    Terminal::start(command)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn ctrl_c_also_stops_the_calling_script() {
    let sandbox = Sandbox::with_nodes(1);
    std::fs::write(sandbox.path("lines"), lines(1..=1000)).unwrap();
    let produce = format!("produce t -T --rate 10 -l {}", sandbox.path("lines").display());
    for subcommand in [produce.as_str(), "cluster run -n 1 -- sh -c 'echo 1; exec cat'"] {
        let mut running = script(&sandbox, &format!("echo; $K {subcommand}; echo went on"));
        running.wait_for_text("\n1\n");
        running.press("\x03");
        assert_eq!(running.wait(), None, "{subcommand}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn cluster_run_leaves_sigquit_to_its_command() {
    let inner = r#"n=0; trap "echo heard \$((++n))" QUIT; echo waiting; while [ $n -lt 2 ]; do read -t 0.05; done; exit 7"#;
    let sandbox = Sandbox::new();
    let mut running = script(&sandbox, &format!("exec $K cluster run -n 1 -- bash -c '{inner}'"));
    running.wait_for_text("waiting");
    running.press("\x1c");
    running.wait_for_text("heard 1");
    // A second SIGQUIT is merged with the first while that is pending, so repeat it.
    until("the signal is forwarded", TEST_TIMEOUT, || {
        running.signal(Signal::SIGQUIT);
        running.text().contains("heard 2").then_some(())
    });
    assert_eq!(running.wait(), Some(7));
}

/// The terminal on stdout disappears without a signal.
#[test]
fn foreground_cluster_shuts_down_after_losing_its_terminal() {
    let sandbox = Sandbox::new();
    let pty = nix::pty::openpty(None, None).unwrap();
    // Only this process may hold the master side open.
    nix::fcntl::fcntl(&pty.master, nix::fcntl::F_SETFD(nix::fcntl::FdFlag::FD_CLOEXEC)).unwrap();
    let mut command = sandbox.command(&["cluster", "up", "-n", "1", "--port", "auto"]);
    let mut up = command.stdout(pty.slave).stderr(Stdio::piped()).spawn().unwrap();
    let mut redraws = BufReader::new(up.stderr.take().unwrap())
        .lines()
        .map(Result::unwrap)
        .filter(|line| line.contains("press Ctrl-C to stop the cluster"));
    redraws.nth(1).unwrap();
    drop(pty.master);
    redraws.nth(2).unwrap();
    kill(Pid::from_raw(up.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert!(up.wait().unwrap().success());
    assert_eq!(sandbox.state_of(1), "stopped");
}

#[test]
fn records_cannot_control_the_terminal() {
    let node = Node::start();
    ok(&node, &["produce", "t", "-k", "k\x07", "-H", "h=\x08"], "\x1b[2J\u{9b}".as_bytes());
    for (flags, shown) in [
        ("-K:", r"k\x07:\x1b[2J\u009b"),
        ("-f '%h %v %v{json}'", r#"h=\x08 \x1b[2J\u009b "\u001b[2J\u009b""#),
        ("--jq .value", r"\x1b[2J\u009b"),
        ("--jq '[.value]' -J", r#"["\u001b[2J\u009b"]"#),
    ] {
        let terminal = klog(&node, &format!("consume t -e {flags}"));
        terminal.wait_for_text(shown);
        assert_eq!(terminal.wait(), Some(0));
    }
}

#[test]
fn top_scrolls_filters_and_has_help() {
    let node = Node::start();
    let names: Vec<String> = (0..60).map(|number| format!("queue{number:02}")).collect();
    ok(
        &node,
        &Vec::from_iter(["topic", "create"].into_iter().chain(names.iter().map(String::as_str))),
        b"",
    );
    let mut top = klog(&node, "top");
    top.wait_for_text("queue00");
    let end = "\x1b[F";
    let up = "\x1b[A";
    let home = "\x1b[H";
    // In the filter and on the help page, q does not quit.
    for (keys, shown) in [
        (end, "queue59"),
        (up, "1 below"),
        (home, "queue00"),
        ("/qUEUE58\r", "queue58"),
        ("?", "any key"),
        ("q", "filter: qUEUE58"),
    ] {
        assert!(!top.text().contains(shown), "{shown} before {keys:?}");
        top.press(keys);
        top.wait_for_text(shown);
    }
    top.press("q");
    assert_eq!(top.wait(), Some(0));
}
