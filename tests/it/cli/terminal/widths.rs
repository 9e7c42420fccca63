//! Tables on a terminal of 80 columns.

use super::script;
use crate::support::consume_process::ConsumeProcess;
use crate::support::sandbox::Sandbox;

/// Runs `klog WORDS` and returns the screen. Asserts that every line of its tables fits.
#[track_caller]
fn screen_of(sandbox: &Sandbox, words: &str) -> String {
    let terminal = script(sandbox, &format!("stty cols 80; $K {words}; echo exit $?"));
    terminal.wait_for_text("exit 0");
    let screen = terminal.text();
    let mut tables = screen.lines().filter(|line| !line.starts_with("klog: "));
    assert!(tables.all(|line| line.chars().count() <= 80), "{screen}");
    screen
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux")]
fn tables_fit_and_pipes_keep_every_column() {
    let sandbox = Sandbox::with_nodes(3);
    let topic = "payments.card-authorizations.v2";
    sandbox.run(&format!("topic create {topic} -p 2")).assert_success();
    sandbox.produce(topic, "a");
    let words = ["consume", topic, "-g", "fraud-detection", "-o", "start"];
    let mut member = ConsumeProcess::spawn(&mut sandbox.command(&words));
    member.expect("a\n");

    let screen = screen_of(&sandbox, "group describe fraud-detection");
    assert!(screen.contains(&format!("GROUP: fraud-detection  TOPIC: {topic}")), "{screen}");
    let piped = sandbox.run("group describe fraud-detection").assert_success().stdout;
    assert!(piped.starts_with("GROUP\tTOPIC\tPARTITION\tCOMMITTED\tEND\tLAG\tMEMBER\t"), "{piped}");

    sandbox.cluster("stop 3").assert_success();
    let screen = screen_of(&sandbox, "cluster status");
    let whole_size = regex::Regex::new(r"\d [KM]iB").unwrap();
    assert!(screen.contains("MiB"), "{screen}");
    assert_eq!(whole_size.find_iter(&screen).count(), screen.matches("iB").count(), "{screen}");
}
