//! A filter gives the right records or an error.

use crate::support::cli::{check, ok_words, run_words};
use crate::support::consume_process::ConsumeProcess;
use crate::support::{Node, TEST_TIMEOUT, until};

#[test]
fn copy_and_redrive_reject_an_expression_that_edits() {
    let node = Node::start();
    let record = "{\"email\":\"a@b\",\"user\":{\"id\":1}}\n";
    ok_words(&node, "produce t", record);
    ok_words(&node, "topic create to -p 1", "");
    let copy = "topic copy t to --append";

    for flags in [
        r#"--jq .value.email="x""#,
        "--jq del(.value.email) --on-error skip",
        "--jq .value|del(.email)",
        "--jq .+{value:1}",
        "--jq pick(.value.user)",
        "--jq {key,value:{id:.value.user.id}}",
        "--jq .value+{email:null}",
        "--jq [del(.value.email)]",
    ] {
        for command in [copy, "topic redrive t --to to -y"] {
            run_words(&node, &format!("{command} {flags}"), "")
                .assert_failure(1, &["--jq edits the record at t-0, offset 0"]);
        }
    }
    assert_eq!(ok_words(&node, "consume to -e", ""), "");

    let selecting = [".", "select(.value.email)", "true", ".value.email", ".value.user"];
    for code in selecting.into_iter().chain(["false", "null", "empty"]) {
        ok_words(&node, &format!("{copy} --jq {code}"), "");
    }
    assert_eq!(ok_words(&node, "consume to -e", ""), record.repeat(selecting.len()));
}

#[test]
fn scanning_is_not_idle_time() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 2", "");
    ok_words(&node, "produce t -p 0", "0\n");
    ok_words(&node, "produce t -p 1", "1\n");

    // The other partition takes longer than the timeout, and is the first in one of the runs.
    let slow = "now as $start | 0 | until(now - $start > 2.2; .) | empty";
    for wanted in 0..2 {
        let code = format!("if .value == {wanted} then .value else {slow} end");
        let arguments = ["consume", "t", "-c", "1", "--timeout", "2s", "--jq", &code];
        let expected = format!("{wanted}\n");
        check(&node, &arguments, &expected);
        let group = format!("g{wanted}");
        let exec = ["-g", &group, "-o", "start", "--exec", "cat"];
        check(&node, &[&arguments[..], &exec].concat(), &expected);
    }
}

#[test]
fn new_records_that_a_filter_drops_do_not_prevent_the_timeout() {
    let node = Node::start();
    ok_words(&node, "produce t", "old\n");
    let mut consumer = ConsumeProcess::start(&node, &["t", "--grep", "v:old", "--timeout", "2s"]);
    consumer.expect("old");
    until("the consumer times out", TEST_TIMEOUT, || {
        ok_words(&node, "produce t", "new\n");
        consumer.child.try_wait().unwrap()
    });
    let (code, rest, stderr) = consumer.wait();
    assert_eq!((code, rest.as_str()), (Some(0), ""), "{stderr}");
}

#[test]
fn a_binary_value_that_an_expression_reads_is_a_bad_record() {
    let node = Node::start();
    ok_words(&node, "produce t -J", "{\"key\":\"k\",\"value_b64\":\"/w==\"}\n");
    ok_words(&node, "produce t -k k", "{\"n\":1}\n");
    let cause = "offset 0: the value is not UTF-8";
    for command in [
        "consume t -e --jq select(.value.n==1)",
        "consume t -e --jq del(.value.n)",
        "consume t -e --jq try(.value.n)",
        "topic copy t copied --jq .value.n==1",
    ] {
        let output = run_words(&node, command, "").assert_failure(1, &[cause]);
        assert_eq!(output.stdout, "", "{command}");
    }

    for (flags, expected, notice) in [
        (".value.n --on-error skip", "1\n", "skipped 1 record"),
        (".value.n --on-error raw", "null\n1\n", "left 1 record undecoded"),
        (".value_b64", "/w==\nnull\n", ""),
        (".value_b64//.value.n", "/w==\n1\n", ""),
        (".key", "k\nk\n", ""),
    ] {
        let output = run_words(&node, &format!("consume t -e --jq {flags}"), "").assert_success();
        assert_eq!(output.stdout, expected, "{flags}");
        assert!(output.stderr.contains(notice), "{flags}: {output:?}");
    }
    let dump = ok_words(&node, "consume t -c 1 -J", "");
    assert_eq!(ok_words(&node, "consume t -c 1 -J --jq select(.key)", ""), dump);
}

#[test]
fn a_mistake_in_an_expression_neither_selects_nor_commits() {
    let node = Node::start();
    ok_words(&node, "produce t -H source=web", "{\"total\":\"5\"}\n");
    run_words(&node, "consume t -e --where .value.total>10", "").assert_failure(1, &["tonumber"]);
    run_words(&node, r#"consume t -e -g g --on-error skip --jq .topic|test("(")"#, "")
        .assert_failure(2, &["invalid pattern"]);
    let by_header = r#"consume t -e -g g --where (.headers|from_entries).source=="web""#;
    assert_eq!(ok_words(&node, by_header, ""), "{\"total\":\"5\"}\n");
}

#[test]
fn json_that_nests_too_deeply_is_a_bad_record() {
    let node = Node::start();
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    ok_words(&node, "produce t -k k", &format!("{deep}\n\"text\"\n"));
    let command = "consume t -e --jq .value|fromjson";
    run_words(&node, command, "").assert_failure(1, &["offset 0", "nested deeper"]);
    assert_eq!(ok_words(&node, &format!("{command} --on-error skip"), ""), "text\n");
}

#[test]
fn a_field_without_value_before_it_is_a_usage_error() {
    let node = Node::start();
    ok_words(&node, "produce t", "{\"email\":\"a@b\",\"n\":1}\n");
    for command in [
        "topic copy t masked --map del(.email)",
        "topic copy t masked --map select(.value.n)|.value.n=2|del(.key,.email)",
        "consume t -e --jq del(.email)",
        "consume t -e --where .email!=null",
    ] {
        run_words(&node, command, "").assert_failure(2, &["no member 'email'"]);
    }
    for code in [".value|del(.email)", "del(..|objects|.email)|.value", ".x=1|del(.x)|.value|{n}"] {
        assert_eq!(ok_words(&node, &format!("consume t -e --jq {code}"), ""), "{\"n\":1}\n");
    }
}

#[test]
fn what_jq_computes_differently_is_an_error_whose_hint_omits_try() {
    let node = Node::start();
    ok_words(&node, "produce t", "éa\n");
    for (code, cause) in [
        (".value>1", "tonumber"),
        ("[foreach(.value)as$x(0,1;$x)]", "one initial value"),
        ("[reduce(.value)as$x(0,1;$x)]", "one initial value"),
        (r#".value|gsub("";"-")"#, "multi-byte"),
        (r#".value|[scan("b*")]"#, "multi-byte"),
    ] {
        let output = run_words(&node, &format!("consume t -e --jq try({code})"), "")
            .assert_failure(1, &[cause, "--on-error skip"]);
        assert!(!output.stderr.contains("try"), "{output:?}");
    }
    for (code, expected) in [
        (r#".value|gsub("\\s*";"")|gsub("^";"-")"#, "-éa\n"),
        ("[3,1]|[path(index(1))?,path(indices(1))]", "[[[1],0],[[1]]]\n"),
        ("[3,1,1]|[index(1),rindex(1),rindex(2),try(del(indices(1)))]", "[1,2,null]\n"),
    ] {
        assert_eq!(ok_words(&node, &format!("consume t -e --jq {code}"), ""), expected, "{code}");
    }
}
