//! One rule for the names in an expression holds on every route.

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};

const ORDERS: &str = concat!(
    "{\"id\":1}\n",
    "{\"id\":2,\"status\":\"FAILED\",\"date\":5,\"user\":{\"email\":\"SECRET\"}}\n",
    "{\"id\":3,\"status\":\"OK\",\"rate\":7}\n",
);
/// `@` stands for the expression.
const ROUTES: &[&str] = &[
    "consume t -e --where @",
    "consume t -e -g g --where @ --exec cat",
    "consume t -e --tail 5 --where @",
    "consume t -e --jq @",
    "consume t -e --share s --jq @",
    "consume t -e --map select(@)",
    "topic count t --where @",
    "topic count t --by @",
    "topic count t --sum @|length",
    "topic copy t to --append --where @",
    "topic copy t to --append --map select(@)",
    "topic redrive t --to to -y --again --where @",
    "produce to --where @",
    "produce to --map select(@)",
];

fn node_with_orders() -> Node {
    let node = Node::start();
    ok_words(&node, "topic create t to -p 1", "");
    ok_words(&node, "produce t -H trace=7", ORDERS);
    node
}

#[test]
fn a_near_miss_is_an_error_before_anything_is_printed_committed_or_written() {
    let node = node_with_orders();
    for route in ROUTES {
        for (code, nearest) in [
            (".value.stauts", "status"),
            (".value.Status", "status"),
            (".value.user.e_mail", "email"),
        ] {
            let words = route.replace('@', code);
            let output = run_words(&node, &words, ORDERS)
                .assert_failure(1, &[&format!("(nearest: {nearest})"), "? if it may be absent"]);
            assert!(output.stdout.is_empty() && !output.stderr.contains("SECRET"), "{words}");
        }
        run_words(&node, &route.replace('@', ".status"), ORDERS)
            .assert_failure(2, &[".value.status"]);
    }
    assert_eq!(ok_words(&node, "consume to -e", ""), "");
    assert_eq!(ok_words(&node, "consume t -e -g g", ""), ORDERS);
}

#[test]
fn a_field_that_is_merely_absent_or_has_a_question_mark_is_no_error() {
    let node = node_with_orders();
    for route in ROUTES.iter().filter(|route| !route.contains("--share")) {
        // Only the last record has `rate`, and an earlier one has `date`.
        for code in
            [".value.coupon.id", ".value.stauts?", ".value.rate", ".value.email", ".value.gate"]
        {
            ok_words(&node, &route.replace('@', code), ORDERS);
        }
    }
    assert_eq!(ok_words(&node, "consume t -e -o 1:2 --jq .value.rate", ""), "null\n");
}

#[test]
fn headers_have_names_and_grep_searches_the_value() {
    let node = node_with_orders();
    assert_eq!(ok_words(&node, r#"consume t -e --where .headers.trace=="7""#, ""), ORDERS);
    run_words(&node, "consume t -e --where .headers.trcae", "")
        .assert_failure(1, &["nearest: trace"]);
    run_words(&node, "consume t -e --where .headers.trace==7", "").assert_failure(1, &["tonumber"]);
    assert_eq!(ok_words(&node, "consume t -e --grep FAILED --jq .value.id", ""), "2\n");
}

#[test]
fn consume_edits_and_produce_selects() {
    let node = node_with_orders();
    let edit = "select(.value.id>1)|.key=(.value.id,0)|.value|={status}";
    assert_eq!(
        ok_words(&node, &format!("consume t -e -c 1 -K = --map {edit}"), ""),
        "2={\"status\":\"FAILED\"}\n0={\"status\":\"FAILED\"}\n"
    );
    let jq = "consume t -e -c 1 --map .value.id+=1|.headers.a=1 --jq [.value.id,.headers.a]";
    assert_eq!(ok_words(&node, jq, ""), "[2,\"1\"]\n");
    run_words(&node, "consume t -e --map . --on-error raw", "").assert_failure(2, &["unedited"]);

    ok_words(
        &node,
        "produce to --where .value.id>1 --where .value.rate --map .value|={id}",
        ORDERS,
    );
    assert_eq!(ok_words(&node, "consume to -e", ""), "{\"id\":3}\n");
}

#[test]
fn an_empty_cell_is_left_out_of_a_mean() {
    let node = Node::start();
    ok_words(&node, "produce t --input csv", "name,age\na,30\nb,\nc,41\n");
    let output = run_words(&node, "topic count t --avg .value.age --json", "").assert_success();
    assert_eq!(output.json()["avg"][".value.age"], 35.5);
    let failed = run_words(&node, "topic count t --avg .value.name", "");
    assert!(!failed.assert_failure(1, &["is not a number"]).stderr.contains("try"));
}
