//! Which lines `produce --follow` ships after its files, its patterns or its topic have changed.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::time::{Duration, SystemTime};

use crate::support::cli::ok_words;
use crate::support::shipper::Shipper;
use crate::support::system::output_within;
use crate::support::{Node, TEST_TIMEOUT, until};

/// Runs the shipper once with more flags, and compares all records. `|` ends each.
#[track_caller]
fn ship(shipper: &mut Shipper, flags: &str, expected: &str) {
    assert_eq!(shipper.run_once(flags), Some(0));
    assert_eq!(shipper.records("%s|"), expected);
}

#[test]
fn naming_is_learned_from_the_known_file() {
    for names in [["app-1.log", "app-2.log", "app-3.log"], ["app3.log", "app2.log", "app1.log"]] {
        for is_compressed in [false, true] {
            let node = Node::start();
            let mut shipper = Shipper::new(node.address(), "t", "--follow app.log");
            shipper.append("app.log", "0\n");
            ship(&mut shipper, "", "0|");
            let time = SystemTime::now();
            for (number, name) in (1..).zip(names) {
                shipper.append("app.log", format!("{number}\n"));
                shipper.writer("app.log").set_modified(time).unwrap();
                shipper.rename("app.log", name);
                if is_compressed {
                    shipper.compress(name);
                }
            }
            shipper.append("app.log", "4\n");
            shipper.append("other-1.log", "no\n");
            ship(&mut shipper, "", "0|1|2|3|4|");
        }
    }
}

#[test]
fn files_that_a_link_has_passed_are_read() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow current");
    for (day, expected) in [(29, Some("29|")), (30, None), (31, None), (32, Some("29|30|31|32|"))] {
        shipper.append(&format!("w1-2027-{day}.log"), format!("{day}\n"));
        shipper.append(&format!("w2-2027-{day}.log"), "no\n");
        symlink(format!("w1-2027-{day}.log"), shipper.path("next")).unwrap();
        shipper.rename("next", "current");
        if let Some(expected) = expected {
            ship(&mut shipper, "", expected);
        }
    }
}

#[test]
fn last_line_is_sent_once_nothing_writes_to_its_file() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", r"--follow app.log --multiline ^\d");
    let mut writer = shipper.writer("app.log");
    writer.write_all(b"1\n2\n a\n ha").unwrap();
    writer.set_modified(SystemTime::now() - Duration::from_secs(60)).unwrap();
    ship(&mut shipper, "", "1|");
    shipper.wait_for_stderr("app.log: the last 8 bytes will be sent when");

    writer.write_all(b"lf").unwrap();
    drop(writer);
    if cfg!(feature = "portable") {
        return ship(&mut shipper, "", "1|");
    }
    shipper.start();
    until("the last line", TEST_TIMEOUT, || {
        (shipper.records("%s|") == "1|2\n a\n half|").then_some(())
    });
    shipper.append("app.log", "\r\n3\n");
    ship(&mut shipper, "", "1|2\n a\n half|3|");
}

#[test]
fn more_files_than_descriptors_are_shipped() {
    let node = Node::start();
    let shipper = Shipper::new(node.address(), "t", "");
    let run = || {
        let script = r#"ulimit -n 64 && exec "$0" produce t -b "$1" -e --follow '*.log'"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, env!("CARGO_BIN_EXE_klog"), node.address()]);
        command.current_dir(shipper.path("")).env("XDG_CONFIG_HOME", shipper.path(""));
        let output = output_within(&mut command, TEST_TIMEOUT);
        assert!(output.status.success(), "{output:?}");
        let mut numbers =
            Vec::from_iter(shipper.records("%s\\n").lines().map(|it| it.parse::<u32>().unwrap()));
        numbers.sort_unstable();
        numbers
    };
    for number in 0..100 {
        shipper.append(&format!("f{number}.log"), format!("{number}\n"));
    }
    assert_eq!(run(), Vec::from_iter(0..100));
    for number in 0..100 {
        let name = format!("f{number}.log");
        shipper.append(&name, format!("{}\n", number + 100));
        shipper.copy_truncate(&name, &format!("{name}.1"));
        shipper.append(&name, format!("{}\n", number + 200));
    }
    assert_eq!(run(), Vec::from_iter(0..300));
}

#[test]
fn positions_belong_to_the_id_of_a_topic() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow app.log --txn id");
    shipper.append("app.log", "1\n");
    ship(&mut shipper, "", "1|");
    let other = Shipper::new(node.address(), "u", "");
    let follow = format!("produce u -e --txn id --follow {}", shipper.path("app.log").display());
    other.klog(&follow).assert_success();
    assert_eq!(other.records("%s|"), "1|");
    shipper.append("app.log", "2\n");
    ship(&mut shipper, "", "1|2|");

    ok_words(&node, "topic delete t -y", "");
    ship(&mut shipper, "", "1|2|");
    shipper.start();
    shipper.append("app.log", "3\n");
    let wait_for = |expected| {
        until(expected, TEST_TIMEOUT, || (shipper.records("%s|") == expected).then_some(()))
    };
    wait_for("1|2|3|");
    ok_words(&node, "topic delete t -y", "");
    ok_words(&node, "topic create t", "");
    shipper.append("app.log", "4\n");
    wait_for("1|2|3|4|");
}

#[test]
fn changed_patterns_repeat_no_line() {
    for flags in ["", "--progress-topic p", "--txn id"] {
        let node = Node::start();
        let mut shipper = Shipper::new(node.address(), "t", flags);
        shipper.append("a.log", "a1\n");
        shipper.append("b.log", "b1\n");
        ship(&mut shipper, "--follow a.log", "a1|");
        ship(&mut shipper, "--follow a.log --follow b.log", "a1|b1|");
        shipper.append("a.log", "a2\n");
        shipper.append("b.log", "b2\n");
        ship(&mut shipper, "--follow *.log --exclude b*", "a1|b1|a2|");
        ship(&mut shipper, "--follow a.log", "a1|b1|a2|");
        ship(&mut shipper, "--follow b.log", "a1|b1|a2|b2|");
        ship(&mut shipper, "--follow a.log --follow b.log", "a1|b1|a2|b2|");
    }
}

#[test]
fn only_the_first_run_starts_at_the_end() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow *.log -o end");
    let mut writer = shipper.writer("a.log");
    writer.write_all(("old\n".repeat(100_000) + "ha").as_bytes()).unwrap();
    ship(&mut shipper, "", "");
    writer.write_all(b"lf\n").unwrap();
    shipper.append("b.log", "new\n");
    ship(&mut shipper, "", "half|new|");
}

#[test]
fn another_pattern_continues_a_run_that_only_skipped_lines() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "-o end --follow a.log");
    shipper.append("a.log", "old\n");
    ship(&mut shipper, "", "");
    shipper.append("a.log", "new\n");
    ship(&mut shipper, "--follow *.log", "new|");
}

#[test]
fn lost_lines_fail_the_run_after_the_others_are_shipped() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow *.log");
    shipper.append("app.log", "1\n");
    ship(&mut shipper, "", "1|");
    shipper.append("app.log", "2\n");
    File::create(shipper.path("app.log")).unwrap().write_all(b"3\n").unwrap();
    assert_eq!(shipper.run_once(""), Some(1));
    shipper.wait_for_stderr("1 file lost lines");
    assert_eq!(shipper.records("%s|"), "1|3|");
    // A log that has ended is no evidence of a loss.
    fs::remove_file(shipper.path("app.log")).unwrap();
    ship(&mut shipper, "", "1|3|");
}
