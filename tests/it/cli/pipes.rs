//! `klog consume -g` and `--share` in shell pipelines whose reader fails or ends early.

use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use nix::sys::signal::Signal;
use tempfile::TempDir;

use crate::support::cli::{klog, lines, ok, text};
use crate::support::consume_process::ConsumeProcess;
use crate::support::system::output_within;
use crate::support::{Node, TEST_TIMEOUT, skip, until};

const GROUP_FLAGS: [&str; 2] = ["-g", "--share"];
const RECORDS_COUNT: u32 = 5000;
/// A reader that fails on its third record, and reads no further.
const LOOP: &str = "while read -r x; do [ $x != 3 ] || exit 1; done";

/// A broker whose topic `t` has the values 1 to [`RECORDS_COUNT`], and a working directory.
struct Shell {
    node: Node,
    directory: TempDir,
}

impl Shell {
    /// Returns `None` if the system does not report the exit status of a pipeline's processes.
    fn start() -> Option<Shell> {
        if cfg!(any(not(target_os = "linux"), feature = "portable")) {
            return None;
        }
        let system = nix::sys::utsname::uname().unwrap();
        let release = system.release().to_string_lossy();
        let version: Vec<u32> = release.split('.').map_while(|part| part.parse().ok()).collect();
        if version < vec![6, 15] {
            skip("Linux 6.15");
            return None;
        }
        let node = Node::start();
        ok(&node, &["produce", "t"], lines(1..=RECORDS_COUNT).as_bytes());
        Some(Shell { node, directory: tempfile::tempdir().unwrap() })
    }

    /// Runs `script`, and returns the exit code of its last pipeline's first command, and stderr.
    fn run(&self, script: &str) -> (Option<i32>, String) {
        let programs = Path::new(env!("CARGO_BIN_EXE_klog")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut command = Command::new("bash");
        command.args(["-c", &format!("{script}; exit ${{PIPESTATUS[0]}}")]);
        command.env("PATH", path).env("KLOG_BROKERS", self.node.address());
        let output = output_within(command.current_dir(self.directory.path()), TEST_TIMEOUT);
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    }

    /// Returns the committed offset, or the start offset of a share group.
    fn offset(&self, group: &str) -> u32 {
        let exported = text(&self.node, &["group", "export", group]);
        exported.trim().strip_prefix("t,0,").unwrap().parse().unwrap()
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn group_moves_back_if_its_reader_fails() {
    let Some(shell) = Shell::start() else { return };
    ok(&shell.node, &["topic", "create", "tiny", "-c", "max.message.bytes=1"], b"");
    let readers = [
        LOOP,
        "awk '$1 == 3000 { exit 1 }'",
        "sed 's/.*/&&&&&&&&&&&&&&&&&&&&&&&&&&&&&&&&/' | head -1",
        "sort > /dev/full",
        "cat | sort > /dev/full",
        // One record, because the broker would reject thousands with a request each.
        "tail -1 | klog produce tiny",
        "{ cat; kill -9 $BASHPID; }",
    ];
    for flag in GROUP_FLAGS {
        for (index, reader) in readers.iter().enumerate() {
            let group = format!("g{flag}{index}");
            let consume = format!("klog consume t {flag} {group} -X auto.commit.interval.ms=1");
            let (code, stderr) = shell.run(&format!("{consume} -c 1; {consume} -e | {reader}"));
            assert!(
                code == Some(1) && stderr.contains("the reader of stdout failed"),
                "{flag} {reader}: {code:?} {stderr}"
            );
            assert_eq!(shell.offset(&group), 1, "{flag} {reader}: {stderr}");
            assert!(stderr.contains("the next run starts at t-0 offset 1"), "{stderr}");
        }
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn healthy_reader_gets_its_records_committed() {
    let Some(shell) = Shell::start() else { return };
    let scripts = [
        ("TAKE -e | sort | wc -l", RECORDS_COUNT),
        ("TAKE | head -2", 2),
        ("TAKE -e | grep absent", RECORDS_COUNT),
        ("all=$(TAKE -e)", RECORDS_COUNT),
        ("all=$(TAKE -e | cat)", RECORDS_COUNT),
        ("TAKE -e > file", RECORDS_COUNT),
        ("TAKE -c 3 | while read -r x; do false; true; done", 3),
        ("TAKE -c 3 2>&1 | cat", 3),
        // None of these readers sees the end of its input while klog runs.
        ("timeout 60 TAKE -c 3 | sort", 3),
        ("{ TAKE -c 3; TAKE -c 3 | cat; true; } | cat", 6),
        ("TAKE -c 3 > >(cat)", 3),
        ("while read -r x; do env false; true; done < <(TAKE -c 3); true", 3),
    ];
    for flag in GROUP_FLAGS {
        for (index, (script, offset)) in scripts.iter().enumerate() {
            let group = format!("g{flag}{index}");
            let script = script.replace("TAKE", &format!("klog consume t {flag} {group}"));
            assert_eq!(shell.run(&script), (Some(0), String::new()), "{script}");
            assert_eq!(shell.offset(&group), *offset, "{script}");
        }
    }
}

/// `sort` fails only at the end of its input. [`Shell::run`] also waits for the process that outlives
/// klog, because that has the shell's stderr.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn group_moves_back_although_its_pipe_has_another_writer() {
    let Some(shell) = Shell::start() else { return };
    let scripts = [
        ("TAKE -e 2>&1 | sort > /dev/full", 1),
        ("timeout 60 TAKE -e | sort > /dev/full", 0),
        ("timeout 60 TAKE -e 2>&1 | cat | sort > /dev/full", 0),
        ("{ TAKE -e; true; } | sort > /dev/full", 0),
        ("TAKE -e > >(sort > /dev/full)", 0),
    ];
    for flag in GROUP_FLAGS {
        for (index, (script, expected)) in scripts.iter().enumerate() {
            let group = format!("g{flag}{index}");
            let script = format!("TAKE -c 1; {script}");
            let script = script.replace("TAKE", &format!("klog consume t {flag} {group}"));
            let (code, stderr) = shell.run(&script);
            assert!(
                code == Some(*expected)
                    && stderr.contains("'sort' ended with exit status: 2")
                    && stderr.contains("the next run starts at t-0 offset 1"),
                "{script}: {code:?} {stderr}"
            );
            assert_eq!(shell.offset(&group), 1, "{script}");
        }
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn error_of_a_run_reaches_the_reader_of_both_streams() {
    let Some(shell) = Shell::start() else { return };
    let failing = "--jq 'if .offset < 3 then .value else error(\"late\") end'";
    for flag in GROUP_FLAGS {
        let take = format!("klog consume t {flag} g{flag} -e {failing}");
        let outcome = shell.run(&format!("{take} 2>&1 | grep -c 'failed.*late' >&2"));
        assert_eq!(outcome, (Some(1), "1\n".to_owned()), "{flag}");
    }
}

#[test]
fn group_refuses_a_closed_stdout() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"1\n");
    for flag in GROUP_FLAGS {
        let take = ["consume", "t", "-e", flag, &format!("g{flag}")].map(str::to_owned);
        let mut command = Command::new("sh");
        command.args(["-c", r#""$0" "$@" >&-"#, env!("CARGO_BIN_EXE_klog"), "-b", node.address()]);
        let output = output_within(command.args(&take), TEST_TIMEOUT);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && stderr.contains("stdout is closed"), "{stderr}");
        assert_eq!(text(&node, &take.each_ref().map(String::as_str)), "1\n");
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn records_that_head_has_dropped_are_delivered_again() {
    let Some(shell) = Shell::start() else { return };
    for flag in GROUP_FLAGS {
        let group = format!("g{flag}");
        let (code, stderr) = shell.run(&format!("klog consume t {flag} {group} | head -1500"));
        let offset = shell.offset(&group);
        assert!(code == Some(0) && (1000..=1500).contains(&offset), "{offset} {code:?} {stderr}");
    }
}

/// As with Ctrl-C. `setsid` gives the pipeline its own process group.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn signal_to_a_whole_pipeline_moves_the_group_back_only_before_an_end() {
    let Some(shell) = Shell::start() else { return };
    for flag in GROUP_FLAGS {
        for (end, offset) in [("", RECORDS_COUNT), ("-c9999", 0)] {
            let group = format!("g{flag}{end}");
            let pipeline = format!(
                "trap : TERM; klog consume t {flag} {group} {end} | {{ head -{RECORDS_COUNT}; \
                 kill 0; }}"
            );
            let (_, stderr) = shell.run(&format!("setsid -w bash -c '{pipeline}'"));
            assert_eq!(shell.offset(&group), offset, "{group}: {stderr}");
        }
    }
}

#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn failed_job_is_released_in_a_share_group_with_other_members() {
    let Some(shell) = Shell::start() else { return };
    ok(&shell.node, &["produce", "other"], b"ready\n");
    ok(&shell.node, &["consume", "t", "other", "--share", "g", "-c", "0"], b"");
    let mut other = ConsumeProcess::start(&shell.node, &["other", "--share", "g"]);
    other.expect("ready\n");
    let (code, stderr) = shell.run(&format!("klog consume t --share g | {LOOP}"));
    assert!(
        code == Some(1) && stderr.contains("cannot move the group back to its unprocessed records"),
        "{code:?} {stderr}"
    );
    assert_eq!(text(&shell.node, &["consume", "t", "--share", "g", "-c", "1"]), "3\n");
}

/// The test is the parent of both processes, and reaps the reader only after klog.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs Linux's own calls")]
fn last_commit_waits_for_the_reader() {
    let Some(shell) = Shell::start() else { return };
    let (input, output) = std::io::pipe().unwrap();
    let (verdict, mut verdict_writer) = std::io::pipe().unwrap();
    let mut reader = Command::new("sh")
        .args(["-c", "cat > all; touch ended; read -r code <&2; exit $code"])
        .current_dir(shell.directory.path())
        .stdin(input)
        .stderr(verdict)
        .spawn()
        .unwrap();
    let mut consumer = Command::new(env!("CARGO_BIN_EXE_klog"))
        .args(["-b", shell.node.address(), "consume", "t", "-g", "g", "-e"])
        .stdout(output)
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let ended = shell.directory.path().join("ended");
    until("the input ends", TEST_TIMEOUT, || ended.exists().then_some(()));
    assert_eq!(consumer.try_wait().unwrap(), None);
    verdict_writer.write_all(b"7\n").unwrap();
    let status = until("klog exits", TEST_TIMEOUT, || consumer.try_wait().unwrap());
    assert_eq!((status.code(), reader.wait().unwrap().code()), (Some(1), Some(7)));
    assert_eq!(shell.offset("g"), 0);
}

/// klog never learns how its parent fares.
#[test]
fn parent_that_closes_the_pipe_early_counts_as_failed_unless_klog_is_stopped_too() {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=3000).as_bytes());
    for (group, is_stopped, code, offset) in [("failed", false, 1, 0), ("stopped", true, 0, 3000)] {
        let mut member = ConsumeProcess::start(&node, &["t", "-g", group]);
        member.expect(&lines(1..=3000));
        let exported = || klog(&node, &["group", "export", group], b"").stdout;
        until("all is committed", TEST_TIMEOUT, || (exported() == b"t,0,3000\n").then_some(()));
        if is_stopped {
            member.signal(Signal::SIGINT);
        }
        member.close_stdout();
        assert_eq!(member.wait().0, Some(code));
        assert_eq!(exported(), format!("t,0,{offset}\n").as_bytes());
    }
}
