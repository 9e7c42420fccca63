//! `klog browse` on a terminal of 80 by 24 cells.

use std::process::Command;

use klog::internal::protocol::api::ApiKey;
use nix::sys::signal::Signal;
use regex::Regex;
use serde_json::{Value, json};

use crate::support::cli::{klog, lines, ok, recreate_topic, text};
use crate::support::proxy::ProxiedNode;
use crate::support::raw::RawConnection;
use crate::support::sandbox::Sandbox;
use crate::support::terminal::Terminal;
use crate::support::{Node, TEST_TIMEOUT, shutdown_signals, txn, until};

const ESC: &str = "\x1b";
const PAGE_UP: &str = "\x1b[5~";
const PAGE_DOWN: &str = "\x1b[6~";
const CLEAR_LINE: &str = "\x15";
/// 2023-11-14 22:00:00 UTC.
const START_MS: u64 = 1_699_999_200_000;

fn browse(address: &str, arguments: &[&str]) -> Terminal {
    let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
    command.args(["browse", "-b", address]).args(arguments).env("TZ", "UTC");
    let terminal = Terminal::with_size(command, 80, 24);
    // Keys are accepted only after the first frame.
    terminal.wait_for_text("q quit");
    terminal
}

/// Creates `orders` with three partitions. Record N is N seconds after [`START_MS`], at offset
/// N / 3 of partition N % 3.
fn produce_orders(node: &Node, count: u64) {
    ok(node, &["topic", "create", "orders", "-p", "3", "-c", "retention.ms=-1"], b"");
    let record = |id: u64| {
        let record = json!({
            "partition": id % 3,
            "timestamp": START_MS + id * 1000,
            "key": format!("order-{id}"),
            "headers": { "source": format!("shop{}", id % 100) },
            "value": json!({ "id": id, "note": format!("Note.{id}!") }).to_string(),
        });
        format!("{record}\n")
    };
    ok(
        node,
        &["produce", "orders", "-J", "--allow-expired"],
        String::from_iter((0..count).map(record)).as_bytes(),
    );
}

#[track_caller]
fn wait_for_selection(terminal: &Terminal, id: u64) {
    terminal.wait_for_text(&format!("key    order-{id}\n"));
}

/// Presses `c`, and returns the ids that each command on the screen prints.
fn run_shown_commands(terminal: &mut Terminal) -> Vec<Vec<u64>> {
    terminal.press("c");
    terminal.wait_for_text("Press any key");
    let screen = terminal.text();
    terminal.press("x");
    terminal.wait_for_text("q quit");
    let run = |command: &str| {
        let script = format!("\"$0\" {command}");
        let output =
            Command::new("sh").args(["-c", &script, env!("CARGO_BIN_EXE_klog")]).output().unwrap();
        assert!(output.status.success(), "{script}: {output:?}");
        let id = |line: &str| {
            let record: Value = serde_json::from_str(line).unwrap();
            record["key"].as_str().unwrap().trim_start_matches("order-").parse().unwrap()
        };
        let mut ids: Vec<u64> = String::from_utf8(output.stdout).unwrap().lines().map(id).collect();
        ids.sort_unstable();
        ids
    };
    let commands = screen.split("\n\n").filter_map(|block| block.split_once("\nklog "));
    commands.map(|(_, command)| run(command)).collect()
}

#[test]
fn picker_opens_a_topic_with_its_newest_record_in_detail() {
    let node = Node::start();
    produce_orders(&node, 30);
    ok(&node, &["topic", "create", "empty"], b"");
    let mut terminal = browse(node.address(), &[]);
    terminal.wait_for_text("orders  3           1");
    terminal.press("/ORD\r");
    terminal.wait_for_text("30 records in total");
    terminal.wait_for_text(concat!(
        "TIME                 PART  OFFSET  KEY       VALUE\n",
        "2023-11-14 22:00:29  2     9       order-29  {\"id\":29,\"note\":\"Note.29!\"}\n",
        "2023-11-14 22:00:28  1     9       order-28  {\"id\":28,\"note\":\"Note.28!\"}\n",
    ));
    terminal.wait_for_text("partition 2, offset 9, 2023-11-14 22:00:29.000 +00:00");
    terminal.wait_for_text(concat!(
        "key    order-29\n",
        "header source: shop29\n",
        "value  {\n",
        "         \"id\": 29,\n",
        "         \"note\": \"Note.29!\"\n",
        "       }\n",
    ));
    terminal.press("?");
    terminal.wait_for_text("Press any key to return.");
    terminal.press("q");
    terminal.wait_for_text("q quit");
    terminal.press(ESC);
    terminal.wait_for_text("'ORD' matches 1 of 2 topics");
    terminal.press("/\x1b[A\r");
    terminal.wait_for_text("0 records in total");
    terminal.press("q");
    terminal.wait_for_success();
}

/// The topic is longer than the list's bound, so both ends drop records and read them again.
#[test]
fn scrolling_passes_every_record_once_in_both_directions() {
    let node = Node::start();
    produce_orders(&node, 1301);
    let mut terminal = browse(node.address(), &["orders"]);
    let settle = |terminal: &Terminal, id| {
        wait_for_selection(terminal, id);
        until("loading ends", TEST_TIMEOUT, || {
            (!terminal.text().contains("Loading")).then_some(())
        });
    };
    // A page has ten rows.
    for page in (1..=130).rev() {
        settle(&terminal, page * 10);
        terminal.press(PAGE_DOWN);
    }
    terminal.wait_for_text("1000 records loaded; scroll up for newer ones");
    for page in 0..130 {
        settle(&terminal, page * 10);
        terminal.press(PAGE_UP);
    }
    wait_for_selection(&terminal, 1300);
    terminal.wait_for_text("1000 records loaded; scroll down for older ones");
}

#[test]
fn records_cannot_control_the_terminal() {
    let node = Node::start();
    let attack = "\x1b]0;x\x07\x1b[31;5m\u{9b}2J\u{202e}\r\x08";
    let header = format!("n{attack}=v{attack}");
    let produce = |value: &[u8]| {
        ok(&node, &["produce", "t", "-D", "|", "-k", attack, "-H", &header], value);
    };
    produce(b"\x00\x1b[31;5m\x9b\xff");
    produce("{\"\u{9b}\":\"\u{202e}\u{7f}\"}".as_bytes());
    produce(format!("text{attack}").as_bytes());
    let mut terminal = browse(node.address(), &["t"]);
    let escaped = r"\x1b]0;x\x07\x1b[31;5m\u009b2J\u202e\r\x08";
    for label in ["key    ", "header n", "value  text"] {
        terminal.wait_for_text(&format!("{label}{escaped}"));
    }
    terminal.press("j");
    terminal.wait_for_text(r#""\u009b": "\u202e\x7f""#);
    terminal.press("j\r");
    terminal.wait_for_text("0000  00 1b 5b 33 31 3b 35 6d 9b ff");
    // The message of a jq error quotes the record.
    terminal.press("\r/.key | error\r");
    terminal.wait_for_text("Incomplete: 0 matches");

    let output = String::from_utf8(terminal.output()).unwrap();
    assert!(!output.contains("\x1b[31;5m"), "{output:?}");
    let printed = Regex::new(r"\x1b\[[?\d;]*[HJKhlm]").unwrap().replace_all(&output, "");
    // The last escape sequence may be incomplete.
    let printed = printed.rsplit_once("Incomplete").map_or(&*printed, |(before, _)| before);
    assert!(!printed.contains(|c: char| c.is_control() || c == '\u{202e}'), "{printed:?}");
}

#[test]
fn long_value_scrolls_and_says_what_is_left_out() {
    let node = Node::start();
    let value = json!({ "numbers": Vec::from_iter(100_000..110_000) }).to_string();
    ok(&node, &["produce", "t"], value.as_bytes());
    let mut terminal = browse(node.address(), &["t"]);
    terminal.wait_for_text("           100000,\n");
    terminal.press("\rG");
    terminal.wait_for_text(&format!("… {} more bytes are not shown", value.len() - (64 << 10)));
}

#[test]
fn records_are_decoded_with_their_schema_or_the_given_type() {
    let node = Node::start_with(&["--registry-listen", "127.0.0.1:0"]);
    let url = node.ready_line().rsplit_once("registry ").unwrap().1.trim().trim_end_matches(')');
    let schema = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/clients/schemas/customer.avsc");
    let arguments = ["produce", "t", "-k", "AB", "--registry", url, "--value-schema", schema];
    ok(&node, &arguments, br#"{"name":"Ada"}"#);
    let terminal = browse(node.address(), &["t", "--registry", url, "-s", "key=int16"]);
    terminal.wait_for_text("key    16706\nvalue  {\n         \"name\": \"Ada\"\n");
}

#[test]
fn terminal_is_restored_after_a_signal() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"one\n");
    for signal in shutdown_signals().into_iter().chain([Signal::SIGQUIT]) {
        let terminal = browse(node.address(), &["t"]);
        terminal.wait_for_text("1 record in total");
        assert!(terminal.is_alternate_screen());
        terminal.signal(signal);
        terminal.wait_for_success();
    }
}

#[test]
fn terminal_is_restored_after_an_error() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"one\n");
    let mut terminal = browse(node.address(), &["t"]);
    terminal.wait_for_text("1 record in total");
    terminal.fail_writes();
    terminal.press("?");
    assert_eq!(terminal.wait_for_original_mode(), Some(1));
}

#[test]
fn mistakes_are_reported_before_the_screen_opens() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"one\n");
    for (arguments, code, message) in [
        (&["missing"][..], 1, "topic 'missing' does not exist"),
        (&["t", "-p", "1"], 1, "no partition 1"),
        (&["t", "-s", "xml"], 2, "unknown deserializer"),
        (&["t", "--json"], 2, "no JSON output"),
    ] {
        let mut command = Command::new(env!("CARGO_BIN_EXE_klog"));
        command.args(["browse", "-b", node.address()]).args(arguments);
        let terminal = Terminal::start(command);
        terminal.wait_for_history(message);
        assert!(!String::from_utf8_lossy(&terminal.output()).contains("\x1b[?1049h"));
        assert_eq!(terminal.wait(), Some(code), "{arguments:?}");
    }
}

#[test]
fn without_a_terminal_it_points_to_consume() {
    let node = Node::start();
    let output = klog(&node, &["browse", "orders"], b"");
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(2), &b""[..]), "{stderr}");
    for part in ["needs a terminal", "klog consume", "orders --tail 20", node.address()] {
        assert!(stderr.contains(part), "{stderr}");
    }
}

#[test]
fn it_joins_no_group_whatever_the_properties_say() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"one\n");
    proxy.wait_until_idle();
    // Joining and committing both start with this request.
    proxy.before(ApiKey::FindCoordinator, |_, _| {});
    let mut terminal = browse(&proxy.address, &["t", "-Xgroup.id=g", "-Xenable.auto.commit=true"]);
    terminal.wait_for_text("1 record in total");
    terminal.press("f");
    terminal.wait_for_text("waiting for new ones");
    terminal.press("q");
    terminal.wait_for_success();
    proxy.wait_until_idle();
    assert!(!proxy.all_hooks_ran());
    assert_eq!(text(&proxy.node, &["group", "list", "--no-headers"]), "");
    assert_eq!(text(&proxy.node, &["consume", "t", "-e"]), "one\n");
}

#[test]
fn search_finds_what_its_consume_command_prints() {
    let node = Node::start();
    produce_orders(&node, 700);
    let mut terminal = browse(node.address(), &["orders"]);
    // Tab moves on from the mode of the previous search.
    for (keys, title, expected) in [
        ("note.7!", "value: note.7!", &[7][..]),
        (".value.id % 300 == 1", "jq: .value.id % 300 == 1", &[1, 301, 601]),
        ("select(.key == \"order-5\")", "jq: select(", &[5]),
        ("\torder-699", "key: order-699", &[699]),
        ("\tsource:shop42", "header: source:shop42", &[42, 142, 242, 342, 442, 542, 642]),
        ("\t:1[12],", "regex: :1[12],", &[11, 12]),
    ] {
        terminal.press(&format!("/{CLEAR_LINE}{keys}\r"));
        terminal.wait_for_text(&format!("orders  {title}"));
        let newest = expected[expected.len() - 1];
        wait_for_selection(&terminal, newest);
        let noun = if expected.len() == 1 { "match" } else { "matches" };
        terminal.wait_for_text(&format!("{} {noun} in total", expected.len()));
        assert_eq!(run_shown_commands(&mut terminal), [expected, &[newest]], "{keys}");
    }

    terminal.press("/(\r");
    terminal.wait_for_text("Invalid regular expression: unclosed group");
    terminal.press(&format!("{CLEAR_LINE}\t.value |\r"));
    terminal.wait_for_text("Error: invalid jq expression");
    terminal.wait_for_text("Incomplete: 0 matches");
    terminal.press(ESC);
    wait_for_selection(&terminal, 699);
}

#[test]
fn search_that_waits_for_the_broker_can_be_cancelled_and_continued() {
    let proxy = ProxiedNode::start();
    produce_orders(&proxy.node, 700);
    let mut terminal =
        browse(&proxy.address, &["orders", "-p", "0", "-Xrequest.timeout.ms=600000"]);
    terminal.wait_for_text("100 records loaded");
    // The first window has 100 of the 234 offsets.
    proxy.before(ApiKey::Fetch, |_, _| {});
    let held = proxy.hold_next(ApiKey::Fetch);
    terminal.press("/00!\r");
    terminal.wait_for_text("Searching: 42% of 234 offsets, 1 match so far");
    until("the second fetch is held", TEST_TIMEOUT, || proxy.all_hooks_ran().then_some(()));
    terminal.press(ESC);
    terminal.wait_for_text("Cancelled at 42%: 1 match so far");
    assert_eq!(held.recv_timeout(TEST_TIMEOUT), Ok(false), "the scan disconnects");
    terminal.press(" ");
    terminal.wait_for_text("2 matches in total");
}

#[test]
fn failed_scan_is_not_shown_as_complete() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], lines(1..=300).as_bytes());
    let mut terminal = browse(&proxy.address, &["t"]);
    terminal.wait_for_text("100 records loaded");
    proxy.before(ApiKey::Fetch, |_, _| {});
    proxy.before(ApiKey::Fetch, |_, klog| {
        klog(&["topic", "delete", "t", "-y"]);
        klog(&["topic", "create", "t"]);
    });
    terminal.press("/99\r");
    terminal.wait_for_text("deleted and recreated");
    terminal.wait_for_text("Incomplete: 1 match before the error");
    terminal.press("r");
    terminal.wait_for_text("0 matches in total");
}

#[test]
fn unavailable_partition_is_named() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1,2").assert_success();
    sandbox.produce("t -p 0", "kept");
    sandbox.produce("t -p 1", "lost");
    sandbox.cluster("stop 2").assert_success();
    let terminal = Terminal::with_size(sandbox.command(&["browse", "t"]), 80, 24);
    terminal.wait_for_text("Records of partition 1 are missing");
    terminal.wait_for_text("value  kept");
    terminal.wait_for_text("Incomplete: 1 record");
}

/// The timeout is longer than the test's, so the list must not wait for the missing leader.
#[test]
fn following_picks_up_a_partition_that_was_offline() {
    let sandbox = Sandbox::with_nodes(3);
    sandbox.run("topic create t --assign 1,2").assert_success();
    sandbox.produce("t -p 1", "earlier");
    sandbox.produce("t -p 0", "kept");
    sandbox.cluster("stop 2").assert_success();
    let command = sandbox.command(&["browse", "t", "-Xdefault.api.timeout.ms=600000"]);
    let mut terminal = Terminal::with_size(command, 80, 24);
    terminal.wait_for_text("partition 1 are missing: no leader at the last attempt. r reloads");
    terminal.press("f");
    terminal.wait_for_text("Incomplete: 1 record loaded, waiting for new ones");

    sandbox.cluster("start 2").assert_success();
    sandbox.produce("t -p 1", "later");
    terminal.wait_for_text("value  later");
    terminal.wait_for_text("\n3 records loaded, waiting for new ones");
    assert!(!terminal.text().contains("missing"), "{}", terminal.text());
}

#[test]
fn following_resumes_after_an_outage() {
    let proxy = ProxiedNode::start();
    ok(&proxy.node, &["produce", "t"], b"old\n");
    let mut terminal = browse(&proxy.address, &["t", "-Xdefault.api.timeout.ms=2000"]);
    terminal.press("f");
    terminal.wait_for_text("1 record loaded, waiting for new ones");
    proxy.set_disconnected(true);
    terminal.wait_for_text("Waiting for the cluster, and retrying: 1 record so far");
    proxy.set_disconnected(false);
    ok(&proxy.node, &["produce", "t"], b"new\n");
    terminal.wait_for_text("value  new");
    terminal.wait_for_text("\n\n2 records loaded, waiting for new ones");
}

#[test]
fn records_that_load_above_the_visible_rows_are_counted() {
    let node = Node::start();
    ok(&node, &["produce", "t"], lines(1..=30).as_bytes());
    let mut terminal = browse(node.address(), &["t"]);
    terminal.wait_for_text("30 records in total");
    ok(&node, &["produce", "t"], lines(31..=32).as_bytes());
    // The two keys may be handled before or after the first poll.
    terminal.press(&format!("ff{PAGE_DOWN}"));
    terminal.wait_for_text("32 records in total");
    terminal.wait_for_text(" newer above\n");
}

/// The test's terminal gives every code point a cell, so it disagrees with klog on each sequence.
#[test]
fn text_of_disputed_width_leaves_nothing_in_other_rows() {
    let node = Node::start();
    let emoji = "👨\u{200d}👩\u{200d}👧\u{200d}👦❤\u{fe0f}🇩🇪e\u{301}".repeat(20);
    ok(&node, &["produce", "t", "-k", &emoji], emoji.as_bytes());
    ok(&node, &["produce", "t"], lines(1..=30).as_bytes());
    let mut terminal = browse(node.address(), &["t"]);
    terminal.wait_for_text("31 records in total");
    terminal.wait_for_text("value  30");
    let before = terminal.text();
    terminal.press("G");
    terminal.wait_for_text("partition 0, offset 0,");
    terminal.wait_for_text("👨");
    terminal.press("g");
    terminal.wait_for_text(&before);

    // With line wrap, text that is wider than expected would continue in the next row.
    let has_written = |text| String::from_utf8_lossy(&terminal.output()).contains(text);
    assert!(has_written("\x1b[?7l"));
    terminal.signal(Signal::SIGTERM);
    until("line wrap is restored", TEST_TIMEOUT, || has_written("\x1b[?7h").then_some(()));
}

#[test]
fn open_transaction_is_named() {
    let node = Node::start();
    ok(&node, &["produce", txn::TOPIC], b"one\n");
    let mut conn = RawConnection::connect(node.address()).unwrap();
    let producer = txn::init(&mut conn);
    txn::add_partition(&mut conn, &producer);
    txn::produce(&mut conn, 9, &producer, 0);
    let committed = browse(node.address(), &[txn::TOPIC]);
    committed.wait_for_text("An open transaction hides the newest records");
    committed.wait_for_text("Incomplete: 1 record");
    let uncommitted = browse(node.address(), &[txn::TOPIC, "--isolation", "uncommitted"]);
    uncommitted.wait_for_text("2 records in total");
}

#[test]
fn jumps_to_a_time_an_offset_and_both_ends() {
    let node = Node::start();
    produce_orders(&node, 700);
    let mut terminal = browse(node.address(), &["orders"]);
    terminal.press("tnoon\r");
    terminal.wait_for_text("'noon' is not a valid time");
    terminal.press(&format!("{CLEAR_LINE}2023-11-14 22:05:00\r"));
    wait_for_selection(&terminal, 300);
    terminal.wait_for_text("200 records loaded; scroll for newer and older ones");
    terminal.wait_for_text("order-303");
    terminal.wait_for_text("order-297");
    assert_eq!(run_shown_commands(&mut terminal), [Vec::from_iter(300..700), vec![300]]);

    terminal.press("t2030-01-01\r");
    terminal.wait_for_text("No record was found from that time on");
    terminal.press("o1:50\r");
    wait_for_selection(&terminal, 151);
    terminal.wait_for_text("orders  partition 1");
    terminal.press("o5000\r");
    terminal.wait_for_text("Offset 5000 has no record");
    wait_for_selection(&terminal, 697);
    terminal.press("p\rG");
    wait_for_selection(&terminal, 0);
    terminal.press("g");
    wait_for_selection(&terminal, 699);
}

#[test]
fn follows_new_records_until_the_selection_moves() {
    let node = Node::start();
    ok(&node, &["produce", "t"], b"old\n");
    let mut terminal = browse(node.address(), &["t"]);
    terminal.press("f");
    terminal.wait_for_text("1 record loaded, waiting for new ones");
    ok(&node, &["topic", "grow", "t", "2"], b"");
    ok(&node, &["produce", "t", "-p", "1"], b"new\n");
    terminal.wait_for_text("value  new");
    terminal.wait_for_text("2 records loaded, waiting for new ones");

    // A burst is skipped by following, and read when the user scrolls to it.
    ok(&node, &["produce", "t", "-p", "0"], lines(1..=250).as_bytes());
    terminal.wait_for_text("value  250");
    until("all records are loaded", TEST_TIMEOUT, || {
        terminal.press(PAGE_DOWN);
        terminal.text().contains("252 records in total").then_some(())
    });
    assert!(!terminal.text().contains("FOLLOWING"));

    terminal.press("f");
    terminal.wait_for_text("FOLLOWING");
    recreate_topic(&node, "t", "other\n");
    terminal.wait_for_text("Incomplete: 252 records before the error");
    terminal.press("r");
    terminal.wait_for_text("1 record loaded, waiting for new ones");
}
