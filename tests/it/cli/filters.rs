//! A filter gives the right records or an error.

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};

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
    ] {
        for command in [copy, "topic redrive t --to to -y"] {
            run_words(&node, &format!("{command} {flags}"), "")
                .assert_failure(1, &["--jq edits the record at t-0, offset 0"]);
        }
    }
    assert_eq!(ok_words(&node, "consume to -e", ""), "");

    let selecting =
        [".", "select(.value.email)", "true", ".value.email", ".value.user", "{offset}"];
    for code in selecting.into_iter().chain(["false", "null", "empty"]) {
        ok_words(&node, &format!("{copy} --jq {code}"), "");
    }
    assert_eq!(ok_words(&node, "consume to -e", ""), record.repeat(selecting.len()));
}
