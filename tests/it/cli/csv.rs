//! The columns of a CSV import or export. `scripts/cli/output.txt` covers the cells.

use crate::support::Node;
use crate::support::cli::{klog, ok_words, run_words};
use crate::support::console::Console;

#[test]
fn the_console_exports_the_same_table() {
    let node = Node::start();
    ok_words(&node, "produce t", "{\"a\":\"+49\"}\n{\"b\":\"=1\"}\n");
    let console = Console::start(&node);
    for (format, table) in [("csv", "a,b\n+49,\n,'=1\n"), ("exact.csv", "a,b\n+49,\n,=1\n")] {
        let body = console.get(&format!("/topics/t/export?format={format}&in=jq&q=.value"));
        assert!(body.contains(table), "{body}");
    }
}

#[test]
fn a_field_that_comes_after_the_header_stops_a_group_before_its_record() {
    let node = Node::start();
    for value in ["{\"a\":1}\n", "{\"b\":2}\n"] {
        ok_words(&node, "produce t", value);
    }
    let words = "consume t -e -g g -X max.partition.fetch.bytes=1 --output csv --jq .value";
    let output = klog(&node, &Vec::from_iter(words.split(' ')), b"");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("field 'b' is not among the columns"), "{stderr}");
    assert_eq!((output.status.code(), &output.stdout[..]), (Some(1), &b"a\n1\n"[..]));
    assert_eq!(ok_words(&node, words, ""), "b\n2\n");
}

#[test]
fn objects_and_other_results_do_not_share_a_table() {
    let node = Node::start();
    ok_words(&node, "produce t", "{\"a\":1,\"b\":2}\ntext\n{\"a\":3}\n");
    for start in 0..2 {
        let words = format!("consume t -e -o {start} --output csv --jq .value");
        run_words(&node, &words, "").assert_failure(1, &["only some results are objects"]);
    }
    let table = ok_words(&node, "consume t -e --output csv --jq .value|objects", "");
    assert_eq!(table, "a,b\n1,2\n3,\n");
}

#[test]
fn a_comment_that_may_be_the_header_of_only_words_is_refused() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1", "");
    for (input, advice) in [
        ("# first name, last name\nann, lee\nbob, ray\n", "remove its '#'"),
        ("# first name, last name\nann,lee\nbob,ray\n", "remove its '#'"),
        ("#note, x\nname,city\nann,rome\n", "--skip-lines 1"),
    ] {
        run_words(&node, "produce t --input csv", input).assert_failure(1, &[advice]);
    }
    assert_eq!(ok_words(&node, "consume t -e", ""), "");

    let ann = r#"{"name":"ann","city":"rome"}"#;
    let numbered = r##"{"#id":"a","name":"ann"}"##;
    let cases = [
        (" --allow-ambiguous", "# by Ann, in May\nname,city\nann,rome\n", ann),
        (" --skip-lines 1", "#note, x\nname,city\nann,rome\n", ann),
        (" --allow-ambiguous", "#id, name\na, ann\n", numbered),
        ("", "# by Ann in May\nname,city\nann,rome\n", ann),
        ("", "# by Ann, in May\nname,age\nann,30\n", r#"{"name":"ann","age":"30"}"#),
        ("", "# all our tags\ntag\nred\n", r#"{"tag":"red"}"#),
        ("", "#id,name\na,ann\n", numbered),
        ("", "#id, name\n1, ann\n", r##"{"#id":"1","name":"ann"}"##),
    ];
    for (flags, input, _) in cases {
        ok_words(&node, &format!("produce t --input csv{flags}"), input);
    }
    let expected = String::from_iter(cases.map(|(.., record)| format!("{record}\n")));
    assert_eq!(ok_words(&node, "consume t -e", ""), expected);
}
