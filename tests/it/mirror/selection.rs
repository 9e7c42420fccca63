//! Which topics `klog mirror` copies.

use crate::support::Node;
use crate::support::cli::{ok_words, run_words};
use crate::support::sandbox::{CommandOutput, Sandbox};

fn mirror(from: &Node, to: &Node, flags: &[&str]) -> CommandOutput {
    let sandbox = Sandbox::new();
    let mut command = sandbox.command(&["mirror", from.address(), to.address()]);
    CommandOutput::from_output(&command.args(flags).output().unwrap())
}

fn topics(node: &Node) -> Vec<String> {
    let names = ok_words(node, "topic list --names --no-headers", "");
    names.lines().map(str::to_owned).collect()
}

#[test]
fn mirror_spares_the_state_of_other_tools_except_schemas() {
    let from = Node::start();
    let to = Node::start();
    ok_words(&from, "topic create t _schemas __remote_log_metadata -p 1", "");
    ok_words(&from, "produce t", "1\n");
    ok_words(&from, "topic copy t c --txn a", "");
    ok_words(&from, "topic copy t d --txn b --progress-topic progress", "");
    let stderr = mirror(&from, &to, &[]).assert_success().stderr;
    assert!(stderr.contains("leaving out 3 topics of other tools"), "{stderr}");
    assert_eq!(topics(&to), ["_schemas", "c", "d", "t"]);

    mirror(&from, &to, &["-t", "progress"]).assert_success();
    run_words(&to, "topic describe progress", "").assert_success();
}
