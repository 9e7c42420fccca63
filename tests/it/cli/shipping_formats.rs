//! `produce --follow` on tables, other encodings, and the logs of containers.

use std::fs;
use std::io::Write as _;
use std::time::{Duration, SystemTime};

use crate::support::cli::ok_words;
use crate::support::shipper::Shipper;
use crate::support::{Node, TEST_TIMEOUT, until};

#[test]
fn each_table_keeps_its_header_across_runs() {
    let node = Node::start();
    let flags = "--follow *.csv --input csv --encoding windows-1252 --key-field id";
    let mut shipper = Shipper::new(node.address(), "t", flags);
    let mut writer = shipper.writer("a.csv");
    writer.write_all(b"# export\r\nid;name\r\n1;Ren\xe9\r\n2;\"two\r\n").unwrap();
    assert_eq!(shipper.run_once(""), Some(0));
    writer.write_all(b"lines\"\r\n").unwrap();
    assert_eq!(shipper.run_once(""), Some(0));
    shipper.append("b.csv", "\u{feff}city,id\nKöln,3\n");
    assert_eq!(shipper.run_once(""), Some(0));
    let expected =
        r#"1{"id":"1","name":"René"}2{"id":"2","name":"two\r\nlines"}3{"city":"Köln","id":"3"}"#;
    assert_eq!(shipper.records("%k%s"), expected);

    shipper.append("c.csv", "name,city\nann,rome\n");
    assert_eq!(shipper.run_once(""), Some(1));
    shipper.wait_for_stderr("c.csv: no column 'id'");
}

#[test]
fn truncated_table_keeps_its_columns_until_it_has_a_header() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow a.csv --input csv");
    shipper.append("a.csv", "name,city\nann,rome\n");
    assert_eq!(shipper.run_once(""), Some(0));
    shipper.copy_truncate("a.csv", "a.csv.1");
    for rows in ["bob,oslo\n", "cy,bern\n"] {
        shipper.append("a.csv", rows);
        assert_eq!(shipper.run_once(""), Some(0));
    }
    shipper.rename("a.csv", "a.csv.2");
    shipper.append("a.csv", "name,job\ndi,cook\n");
    assert_eq!(shipper.run_once(""), Some(0));
    let rows = [("ann", "rome"), ("bob", "oslo"), ("cy", "bern")];
    let rows = rows.map(|(name, city)| format!(r#"{{"name":"{name}","city":"{city}"}}"#));
    assert_eq!(shipper.records("%s"), rows.concat() + r#"{"name":"di","job":"cook"}"#);
}

#[test]
fn line_in_another_encoding_is_a_bad_record() {
    let node = Node::start();
    let mut shipper =
        Shipper::new(node.address(), "t", "--follow a.log --encoding shift_jis --failed bad");
    shipper.append("a.log", b"\x93\xfa\n\x93\n\x96\x7b\n");
    assert_eq!(shipper.run_once(""), Some(1));
    assert_eq!(shipper.records("%s|"), "日|本|");
    shipper.wait_for_stderr("a.log: line 2, record 2: not valid Shift_JIS");
}

#[test]
fn map_sees_the_added_headers() {
    let node = Node::start();
    let map = r#"--map .key=.headers.env+(.headers.file|split("/")|last)"#;
    let mut shipper = Shipper::new(node.address(), "t", &format!("--follow a.log -H env=x {map}"));
    shipper.append("a.log", "1\n");
    assert_eq!(shipper.run_once(""), Some(0));
    assert_eq!(shipper.records("%k,%h{%k,}"), "xa.log,env,file,");
}

#[test]
fn docker_log_on_stdin_is_joined() {
    let node = Node::start();
    let line = |text: &str| {
        format!("{{\"log\":\"{text}\",\"stream\":\"stderr\",\"time\":\"2001-01-01T00:00:00Z\"}}\n")
    };
    let input = ["1 fai", r"led\n", r" at a\n", r"2\n"].map(line).concat();
    ok_words(&node, r"produce t --input docker --multiline ^\d", &input);
    let expected = "978307200000,stream=stderr,1 failed\n at a|978307200000,stream=stderr,2|";
    assert_eq!(ok_words(&node, "consume t -e -f %T,%h,%s|", ""), expected);
}

/// Returns CRI lines of one moment.
fn cri(lines: &[&str]) -> String {
    lines.iter().map(|line| format!("2001-01-01T00:00:00Z {line}\n")).collect()
}

fn wait_for_records(shipper: &Shipper, expected: &str) {
    until(expected, TEST_TIMEOUT, || (shipper.records("%s|") == expected).then_some(()));
}

#[test]
fn idle_part_holds_back_no_other_stream_and_is_sent() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow a.log --input cri");
    let _runtime = shipper.writer("a.log");
    shipper.append("a.log", cri(&["stderr P Loading", "stdout F 1", "stdout F 2"]));
    shipper.start();
    until("all is sent", TEST_TIMEOUT, || {
        let records = shipper.records("%s|");
        ["1|2|Loading|", "Loading|1|2|"].contains(&records.as_str()).then_some(())
    });
    let before = shipper.records("%s|");
    shipper.append("a.log", cri(&["stderr F done"]));
    wait_for_records(&shipper, &format!("{before}done|"));
}

#[test]
fn nuls_at_the_start_of_a_container_log_are_a_bad_line() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow a.log --input cri");
    shipper.append("a.log", "\0".repeat(100) + &cri(&["stdout F 1"]));
    assert_eq!(shipper.run_once(""), Some(1));
    assert!(shipper.stderr().contains("not a valid line"), "{}", shipper.stderr());
    assert_eq!(shipper.records("%s|"), "1|");
}

/// Each run is killed while one stream is ahead of the other.
#[test]
fn killed_shipper_sends_each_line_of_both_streams_once() {
    let node = Node::start();
    let flags = r"--follow a.log --input cri --multiline ^\d --rate 200 --txn x";
    let mut shipper = Shipper::new(node.address(), "t", flags);
    let mut expected = Vec::new();
    for round in 0..4 {
        let mut lines = vec![format!("stderr F {round} failed"), "stderr P  at".to_owned()];
        for number in 0..50 {
            lines.push(format!("stdout F {round}.{number}"));
            lines.push("stdout F  more".to_owned());
            expected.push(format!("{round}.{number}\n more"));
        }
        lines.push("stderr F  main".to_owned());
        expected.push(format!("{round} failed\n at main"));
        shipper.append("a.log", cri(&Vec::from_iter(lines.iter().map(String::as_str))));
        shipper.start();
        let text = format!("{round}.1\n");
        until(&text, TEST_TIMEOUT, || {
            let read = shipper.klog("consume t --timeout 200ms").stdout;
            read.contains(&text).then_some(())
        });
        shipper.kill();
    }
    assert_eq!(shipper.run_once(""), Some(0));
    let records = shipper.records("%s|");
    let mut records = Vec::from_iter(records.split_terminator('|'));
    records.sort_unstable();
    expected.sort();
    assert_eq!(records, expected);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs to detect writers")]
fn part_is_joined_across_runs() {
    let node = Node::start();
    let mut shipper = Shipper::new(node.address(), "t", "--follow a.log --input cri");
    // A file with a writer and a later date does not look idle to a run with -e.
    let runtime = shipper.writer("a.log");
    for (lines, expected) in [
        (&["stderr P a", "stdout F 1"][..], "1|"),
        (&["stdout F 2", "stdout P 3", "stderr F b"], "1|ab|2|"),
        (&["stdout F 4"], "1|ab|2|34|"),
    ] {
        shipper.append("a.log", cri(lines));
        runtime.set_modified(SystemTime::now() + Duration::from_secs(600)).unwrap();
        assert_eq!(shipper.run_once(""), Some(0));
        assert_eq!(shipper.records("%s|"), expected);
    }
}

/// The kubelet compresses a file one rotation later, and gives it the time of that.
#[test]
fn daemon_set_ships_the_files_of_the_kubelet_in_order() {
    let node = Node::start();
    let manifest: serde_yaml::Value =
        serde_yaml::from_str(include_str!("../../../examples/daemonset.yaml")).unwrap();
    let container = &manifest["spec"]["template"]["spec"]["containers"][0];
    let words = container["args"].as_sequence().unwrap().iter().map(|word| word.as_str().unwrap());
    let words =
        Vec::from_iter(words).join(" ").replace("/var/log/", "").replace("$(NODE_NAME)", "n1");
    let flags = words.strip_prefix("produce logs ").unwrap().replace("0.0.0.0:9400", "127.0.0.1:0");
    let mut shipper = Shipper::new(node.address(), "logs", &flags);

    let start = SystemTime::now() + Duration::from_secs(60);
    let write = |shipper: &Shipper, name: &str, number: u64| {
        let time = "2001-01-01T00:00:00.123456789Z";
        shipper.append(name, format!("{time} stdout P line\n{time} stdout F {number}\n"));
        shipper.writer(name).set_modified(start + Duration::from_secs(2 * number)).unwrap();
    };
    let (app, own) = ("pods/shop_web-1_0f3c/app", "pods/logging_klog-x_77aa/klog");
    fs::create_dir(shipper.path("klog")).unwrap();
    for directory in [app, own] {
        fs::create_dir_all(shipper.path(directory)).unwrap();
        write(&shipper, &format!("{directory}/0.log"), 0);
    }
    assert_eq!(shipper.run_once(""), Some(0));
    let (live, rotated) =
        (format!("{app}/0.log"), |number| format!("{app}/0.log.20270101-00000{number}"));
    for number in 0..4 {
        if number > 0 {
            shipper.compress(&rotated(number - 1));
            let compressed = shipper.writer(&format!("{}.gz", rotated(number - 1)));
            compressed.set_modified(start + Duration::from_secs(2 * number + 1)).unwrap();
        }
        shipper.rename(&live, &rotated(number));
        write(&shipper, &live, number + 1);
    }
    assert_eq!(shipper.run_once(""), Some(0));
    assert_eq!(shipper.records("%s|"), "line0|line1|line2|line3|line4|");
    let file = shipper.path(&live).canonicalize().unwrap();
    let headers = format!(
        "stream=stdout,node=n1,file={},namespace=shop,pod=web-1,container=app",
        file.display()
    );
    assert_eq!(shipper.records("%k,%T,%h|"), format!("web-1,978307200123,{headers}|").repeat(5));
}
