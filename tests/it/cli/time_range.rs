//! A time range selects records by their own timestamps, in `klog consume` and in the console.

use crate::support::Node;
use crate::support::cli::{check, klog, ok};
use crate::support::console::Console;
use crate::support::produce_process::{open_transaction, wait_for_exit};

/// The timestamp of hour 0.
const START_MS: i64 = 1_700_000_000_000;

fn ms(hour: i64) -> i64 {
    START_MS + hour * 3_600_000
}

fn range(start: i64, end: i64) -> String {
    format!("@{}:@{}", ms(start), ms(end))
}

/// Creates topic `t`, with one record for each hour. Its key is `hN`.
fn node_with(hours: impl IntoIterator<Item = i64>, flags: &[&str]) -> Node {
    let node = Node::start();
    ok(&node, &["topic", "create", "t", "-c", "retention.ms=-1"], b"");
    let input: String = hours
        .into_iter()
        .map(|hour| format!("{{\"id\":\"h{hour}\",\"at\":{}}}\n", ms(hour)))
        .collect();
    ok(
        &node,
        &[
            &["produce", "t", "--input", "json", "--key-field", "id", "--timestamp-field", "at"][..],
            &["--allow-expired"],
            flags,
        ]
        .concat(),
        input.as_bytes(),
    );
    node
}

#[track_caller]
fn check_keys(node: &Node, flags: &[&str], expected: &str) {
    check(node, &[&["consume", "t", "-f", "%k "], flags].concat(), expected);
}

#[test]
fn transaction_markers_neither_end_nor_start_a_range() {
    let node = node_with(0..6, &["--txn", "import", "--txn-every", "2"]);
    check_keys(&node, &["-o", &range(1, 5)], "h1 h2 h3 h4 ");
    check_keys(&node, &["-o", &range(3, 5)], "h3 h4 ");
    check_keys(&node, &["-o", &range(3, 5), "--order", "time"], "h3 h4 ");
    check_keys(&node, &["-o", &format!("@{}", ms(3)), "-e", "-c", "2"], "h3 h4 ");
    check_keys(&node, &["-o", &range(3, 4), "-g", "g"], "h3 ");
    check_keys(&node, &["-o", &range(5, 6), "-g", "g"], "h4 h5 ");
}

#[test]
fn late_records_are_printed_and_early_ones_are_not() {
    let node = node_with([2, 9, 0, 3, 5, 1, 7], &[]);
    check_keys(&node, &["-o", &range(1, 5)], "h2 h3 h1 ");
    check_keys(&node, &["-o", &format!(":@{}", ms(2))], "h0 h1 ");
    check_keys(&node, &["-o", &format!("@{}:end", ms(5))], "h9 h5 h7 ");
    // Without an end, a time is only a position.
    check_keys(&node, &["-o", &format!("@{}", ms(5)), "-c", "3"], "h9 h0 h3 ");
}

#[test]
fn a_late_record_is_found_behind_any_number_of_newer_ones() {
    let node = node_with([1], &[]);
    for (key, hour, count) in [("h9", 9, 150_000), ("h3", 3, 1), ("h9", 9, 1)] {
        ok(
            &node,
            &["produce", "t", "-k", key, "--allow-expired", "--timestamp", &ms(hour).to_string()],
            &b"\n".repeat(count),
        );
    }
    let range = range(0, 5);
    for flags in [&[][..], &["--order", "time"], &["--last-per-key"]] {
        check_keys(&node, &[&["-o", &range], flags].concat(), "h1 h3 ");
    }
    ok(&node, &["topic", "create", "u", "-c", "retention.ms=-1"], b"");
    ok(&node, &["topic", "copy", "t", "u", "--append", "-o", &range], b"");
    check(&node, &["consume", "u", "-e", "-f", "%k "], "h1 h3 ");
    let console = Console::start(&node);
    let body = console.get(&format!("/topics/t/export?format=csv&from=@{}&to=@{}", ms(0), ms(5)));
    assert_eq!(["h1", "h3", "h9"].map(|key| body.contains(key)), [true, true, false], "{body}");
}

#[test]
fn a_range_waits_for_an_open_transaction_after_a_newer_record() {
    let node = node_with([1, 9], &[]);
    let (child, stdin) = open_transaction(&node, "t", "open");
    let output = klog(&node, &["consume", "t", "--timeout", "100ms", "-o", &range(0, 5)], b"");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn a_group_commits_no_record_that_is_newer_than_its_range() {
    let node = node_with([1, 9, 2], &[]);
    let output = klog(&node, &["consume", "t", "-g", "g", "-f", "%k ", "-o", &range(0, 5)], b"");
    assert_eq!(output.stdout, b"h1 ");
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("t-0: the group stops at offset 1"),
        "{output:?}"
    );
    check_keys(&node, &["-g", "g", "-e"], "h9 h2 ");
}

#[test]
fn an_open_transaction_after_a_marker_is_reported() {
    let node = node_with([1], &["--txn", "import"]);
    let (child, stdin) = open_transaction(&node, "t", "open");
    let output = klog(&node, &["consume", "t", "--timeout", "100ms", "-o", &range(0, 5)], b"");
    assert_eq!(output.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&output.stderr)
            .contains("only up to offset 2 of 4 because of an open transaction"),
        "{output:?}"
    );
    drop(stdin);
    assert_eq!(wait_for_exit(child).0, Some(0));
}

#[test]
fn the_console_selects_the_same_records() {
    let node = node_with([2, 9, 0, 3, 5, 1, 7], &["--txn", "import", "--txn-every", "2"]);
    let console = Console::start(&node);
    for path in ["export?format=jsonl", "scan?", "scan?before=0-99"] {
        let body = console.get(&format!("/topics/t/{path}&from=@{}&to=@{}", ms(1), ms(5)));
        // A random topic id may contain a key, but not its value.
        let shown: Vec<i64> =
            (0..10).filter(|hour| body.contains(&format!(":{}}}", ms(*hour)))).collect();
        assert_eq!(shown, [1, 2, 3], "{path}: {body}");
    }
}

#[test]
fn a_group_whose_range_was_empty_gets_the_late_records_in_its_next_run() {
    let node = node_with([9, 2], &[]);
    for (group, first) in [("a", range(0, 5)), ("b", format!(":@{}", ms(5)))] {
        check_keys(&node, &["-g", group, "-o", &first], "");
        check_keys(&node, &["-g", group, "-o", &range(5, 10)], "h9 h2 ");
    }
}

#[test]
fn the_console_reports_progress_while_it_looks_for_late_records() {
    let node = node_with([1, 7, 8, 9], &[]);
    let console = Console::start(&node);
    let body = console.get(&format!("/topics/t/scan?to=@{}", ms(5)));
    let first = body.lines().find(|line| line.contains("\"scanned\"")).unwrap();
    assert!(first.contains("\"scanned\":0") && first.contains("\"total\":4"), "{body}");
    assert!(body.contains(&format!(":{}}}", ms(1))), "{body}");
}
