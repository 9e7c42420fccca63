//! Likely mistakes in expressions and masks, each beside the nearest correct command.

use super::Scene;
use crate::support::proxy::ProxiedNode;
use crate::support::sandbox::CommandOutput;

/// Each edits the topic `$T`, or the file of that name, with `$E`, and prints the results.
const MAPS: &[&str] = &[
    r#"klog consume $T -e --map "$E""#,
    r#"klog consume $T -e --jq "$E | .value""#,
    r#"klog consume $T -e -g $T --map "$E" --exec cat"#,
    r#"klog consume $T -e --share $T -o start --map "$E""#,
    r#"klog topic copy $T $T-out --txn $T --map "$E"; klog consume $T-out -e"#,
    r#"klog produce $T-out --map "$E" < $T; klog consume $T-out -e"#,
];
/// Each selects from the topic `$T` with `$E`, and stores its progress.
const RESUMING_FILTERS: &[&str] = &[
    r#"klog consume $T -e -g $T --where "$E""#,
    r#"klog consume $T -e -g $T --where "$E" --exec cat"#,
    r#"klog consume $T -e --share $T -o start --jq "$E""#,
    r#"klog topic copy $T $T-out --txn $T --where "$E""#,
    r#"klog topic redrive $T --to back -y --where "$E""#,
];

/// One of the topics in a scene for expressions.
struct Subject<'a> {
    scene: &'a Scene,
    topic: String,
}

impl Subject<'_> {
    fn add(&self, value: &str) {
        let topic = &self.topic;
        self.scene.ok(&format!("tee -a {topic} <<< '{value}' | klog produce {topic} --create=1"));
    }

    fn run(&self, script: &str, code: &str) -> CommandOutput {
        self.scene.run(&format!("export SALT=s; T={} E='{code}'; {script}", self.topic))
    }
}

/// Runs `test` with a new topic for each script and case. They share one scene, which is faster.
fn for_each_expression<T>(scripts: &[&str], cases: &[T], test: fn(&Subject<'_>, &str, &T)) {
    let start = || ProxiedNode::with_arguments(&["--registry-listen", "127.0.0.1:0"]);
    let scene = &Scene { a: start(), b: start(), directory: tempfile::tempdir().unwrap() };
    scene.ok("klog topic create back");
    for (route, script) in scripts.iter().enumerate() {
        for (number, case) in cases.iter().enumerate() {
            eprintln!("case {number} on route: {script}");
            test(&Subject { scene, topic: format!("t{route}-{number}") }, script, case);
        }
    }
}

#[test]
fn a_typo_is_refused_and_the_nearest_correct_expression_runs() {
    let cases = [
        (r#"{"Host":1}"#, r#".value.host = "a""#, Err("nearest: Host")),
        (r#"{"req":{"host":1}}"#, ".value.host = 2", Ok(r#"{"req":{"host":1},"host":2}"#)),
        (r#"{"code":"500"}"#, ".value = [.value.code == 500]", Err("tonumber")),
        (r#"{"node":500}"#, ".value = [.value.code == 500]", Ok("[false]")),
        (
            r#"{"at":"2027-01-08T10:00:00.5Z"}"#,
            r#".value |= [.at >= "2027-01-08T10:00:00Z"]"#,
            Ok("[true]"),
        ),
    ];
    for_each_expression(MAPS, &cases, expect_result);
}

#[test]
fn a_mask_that_would_leak_is_refused_and_the_nearest_correct_one_runs() {
    let change = r#"{"before":{"email":"SECRET"},"after":{"email":"SECRET"}}"#;
    let mail = r#"{"email":"SECRET","to":"Ann <SECRET>"}"#;
    let cases = [
        (mail, ".value.email_address |= hmac(env.SALT)", Err("is not in")),
        (r#"{"id":1}"#, "del(.value.email_address?)", Ok(r#"{"id":1}"#)),
        (mail, ".value.email |= hmac(env.SALT)", Err("also in the field .to")),
        (change, "del(.value.after.email)", Err("has the same value")),
        (change, "del(.value[].email)", Ok(r#"{"before":{},"after":{}}"#)),
        (r#"{"meta":{"id":1}}"#, ".value.id |= tostring", Ok(r#"{"meta":{"id":1},"id":"null"}"#)),
        ("time=SECRET", "del(.value | objects | .time?)", Err("not valid JSON")),
        ("panic: out of time", "del(.value | objects | .time?)", Ok("panic: out of time")),
    ];
    for_each_expression(MAPS, &cases, expect_result);
}

/// A case is a value, an expression, and its result or a part of its error.
fn expect_result(subject: &Subject<'_>, script: &str, case: &(&str, &str, Result<&str, &str>)) {
    let (value, code, expected) = *case;
    subject.add(value);
    let output = subject.run(script, code);
    assert!(!format!("{output:?}").contains("SECRET"), "{output:?}");
    match expected {
        Ok(result) => assert_eq!(output.assert_success().stdout.trim_end(), result),
        Err(cause) => assert_eq!(output.assert_failure(1, &[cause]).stdout, ""),
    }
}

#[test]
fn a_likely_mistake_stops_only_a_first_run() {
    for_each_expression(RESUMING_FILTERS, &[true, false], |subject, script, has_progress| {
        let code = ".value.error != 1 and .value.code != 500";
        if *has_progress {
            subject.add("{}");
            subject.run(script, code).assert_success();
        }
        subject.add(r#"{"Error":1,"code":"500"}"#);
        let output = subject.run(script, code);
        let output = output.assert_failure(i32::from(!has_progress), &["(nearest: Error)"]);
        assert_eq!(output.stderr.matches("that was checked").count(), 1, "{output:?}");
    });
}

#[test]
fn a_mask_with_progress_runs_without_its_field() {
    for_each_expression(&MAPS[2..5], &[()], |subject, script, ()| {
        let code = "del(.value.email_address)";
        subject.add(r#"{"email_address":"SECRET"}"#);
        subject.run(script, code).assert_success();
        subject.run("klog topic trim $T -o 1 --yes", "").assert_success();
        subject.add(r#"{"id":1}"#);
        assert!(subject.run(script, code).assert_success().stdout.contains(r#"{"id":1}"#));
        subject.add(r#"{"billing_email_address":"a"}"#);
        subject.run(script, code).assert_success();
        subject.add(r#"{"emailAddress":"SECRET"}"#);
        subject.run(script, code).assert_failure(1, &["would not mask"]);
    });
}

#[test]
fn a_key_or_header_from_a_hashed_field_is_refused() {
    for_each_expression(&["--key-field", "--header-field"], &[()], |subject, flag, ()| {
        let script = r#"klog produce $T --input json --map "$E" -l $T"#;
        subject.add(r#"{"id":1,"email":"SECRET"}"#);
        let run = |field| {
            subject.run(&format!("{script} {flag} {field}"), ".value.email |= hmac(env.SALT)")
        };
        run("email").assert_failure(1, &["went through hmac"]);
        run("id").assert_success();
    });
}

#[test]
fn a_command_gets_the_variables_of_the_mapped_record() {
    for_each_expression(&["-g $T", "--share $T -o start"], &[()], |subject, group, ()| {
        let script = format!(
            r#"klog produce $T --create=1 -k SECRET -H to=SECRET -H id=7 <<< '{{}}'
            klog consume $T -e {group} --map "$E" --exec 'env | grep -E "RECORD_(KEY|HEADER)" | sort'"#
        );
        let output = subject.run(&script, r#".key = "k" | del(.headers.to)"#).assert_success();
        assert_eq!(output.stdout, "KLOG_RECORD_HEADER_ID=7\nKLOG_RECORD_KEY=k\n");
    });
}
