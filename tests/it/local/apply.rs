//! `klog apply` on a cluster with SASL, ACLs and a schema registry.

use std::fs;

use serde_json::Value;

use crate::support::sandbox::{CommandOutput, Sandbox, up_from};

const SECURED: &str = "sasl: SCRAM-SHA-512\nacls: []\nwith: registry\n";
const MONEY: &str = r#"{"type":"record","name":"Money","fields":[{"name":"cents","type":"long"}]}"#;
const MONEY_AS_TEXT: &str =
    r#"{"type":"record","name":"Money","fields":[{"name":"cents","type":"string"}]}"#;
const ORDER: &str =
    r#"{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}"#;

pub fn secured() -> Sandbox {
    let sandbox = Sandbox::new();
    up_from(&sandbox, SECURED).assert_success();
    sandbox
}

/// Runs `klog apply --json WORDS…` on a file with this text.
fn apply(sandbox: &Sandbox, yaml: &str, words: &str) -> CommandOutput {
    let file = sandbox.path("applied.yaml");
    fs::write(&file, yaml).unwrap();
    sandbox.run(format!("apply --json -f {} {words}", file.display()).trim_end())
}

/// Returns `KIND NAME WHAT: RESULT` for each step, with the error code in place of a result.
fn steps(output: &CommandOutput) -> Vec<String> {
    let line = |step: &Value| {
        let result = step.get("result").unwrap_or(&step["error"]["code"]);
        format!("{} {} {}: {result}", step["kind"], step["name"], step["what"]).replace('"', "")
    };
    let report: Value =
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    report["steps"].as_array().unwrap().iter().map(line).collect()
}

fn export(sandbox: &Sandbox) -> String {
    sandbox.run("export").assert_success().stdout
}

fn every_kind() -> String {
    format!(
        "nodes: 3
topics: {{shop-orders: {{partitions: 2, configs: {{retention.bytes: 1GiB}}}}}}
users: [{{name: shop-app, password: one}}]
acls: [{{user: shop-app, allow: read, topic: 'shop-*'}}]
quotas: [{{user: shop-app, limits: {{producer_byte_rate: 1MiB, request_percentage: 12.5}}}}]
group-configs: {{shop-workers: {{share.delivery.count.limit: 7}}}}
schemas:
- {{subject: shop-order, reference: Money=shop-money, schema: '{ORDER}'}}
- {{subject: shop-money, compatibility: full, schema: '{MONEY}'}}
"
    )
}

#[test]
fn one_plan_has_every_kind_and_a_second_run_changes_nothing() {
    let sandbox = secured();
    let plan = [
        "topic shop-orders create",
        "group-config shop-workers set share.delivery.count.limit",
        "quota user 'shop-app' set producer_byte_rate",
        "quota user 'shop-app' set request_percentage",
        "schema shop-money compatibility",
        "schema shop-money register",
        "schema shop-order register",
        "acl shop-app add",
        "user shop-app create",
    ];
    for (flag, code, result) in
        [("--check", 1, "differs"), ("--dry-run", 0, "would be done"), ("", 0, "done")]
    {
        assert_eq!(export(&sandbox), "{}\n");
        let output = apply(&sandbox, &every_kind(), flag);
        assert_eq!(steps(&output), plan.map(|step| format!("{step}: {result}")));
        assert_eq!(output.code, code);
        assert_eq!(output.stderr.matches("keys of a local cluster: nodes").count(), 1);
    }
    assert!(steps(&apply(&sandbox, &every_kind(), "--prune --check").assert_success()).is_empty());

    // The export is a file for a laptop.
    let exported = export(&sandbox);
    assert!(!exported.contains("password") && !exported.contains("name: klog"), "{exported}");
    let laptop = Sandbox::new();
    let up = up_from(&laptop, &exported).assert_success();
    assert!(up.stderr.contains("without a password are skipped: shop-app"), "{up:?}");
    assert_eq!(export(&laptop), exported.replace("users:\n- name: shop-app\n", ""));
}

#[test]
fn one_invalid_change_stops_all_others() {
    let sandbox = secured();
    let schemas =
        format!("[{{subject: m, schema: '{MONEY}'}}, {{subject: m, schema: '{MONEY_AS_TEXT}'}}]");
    for (yaml, failed) in [
        (format!("schemas: {schemas}"), "schema m register: incompatible_schema"),
        ("schemas: [{subject: m, schema: '{'}]".to_owned(), "schema m register: invalid_schema"),
        ("users: [{name: new}]".to_owned(), "user new create: password"),
        (
            "quotas: [{user: a, limits: {rate: 1}}]".to_owned(),
            "quota user 'a' set rate: INVALID_REQUEST",
        ),
        (
            "group-configs: {g: {no.such: 1}}".to_owned(),
            "group-config g set no.such: INVALID_CONFIG",
        ),
    ] {
        let output = apply(&sandbox, &format!("topics: {{t: {{}}}}\n{yaml}"), "");
        let steps = steps(&output);
        assert_eq!(
            (output.code, &*steps[0], &*steps[steps.len() - 1]),
            (1, "topic t create: not done", failed)
        );
        assert_eq!(export(&sandbox), "{}\n");
    }
}

#[test]
fn later_file_overrides_key_by_key() {
    let sandbox = secured();
    let directory = sandbox.path("kafka");
    fs::create_dir(&directory).unwrap();
    for (name, text) in [
        (
            "1.yaml",
            "topics: {t: {partitions: 2, configs: {retention.ms: 1d, segment.ms: 1h}}}\n\
          users: [{name: a, password: '${env:UNSET}', iterations: 5000}]\n\
          schemas: [{subject: m, file: m.avsc, compatibility: full}]",
        ),
        (
            "2.yml",
            "topics: {t: {configs: {retention.ms: 2d}}}\n\
          users: [{name: a, password: '${file:secrets:a}'}]\n\
          schemas: [{subject: m, compatibility: none}]",
        ),
        ("m.avsc", "\"long\""),
        ("secrets", "a=s3cret"),
    ] {
        fs::write(directory.join(name), text).unwrap();
    }
    sandbox.run(&format!("apply -f {}", directory.display())).assert_success();
    let expected = "sasl: SCRAM-SHA-512
topics:
  t:
    partitions: 2
    replicas: 1
    configs:
      retention.ms: 172800000
      segment.ms: 3600000
users:
- name: a
  iterations: 5000
schemas:
- subject: m
  version: 1
  compatibility: NONE
  type: avro
  schema: '\"long\"'
";
    assert_eq!(export(&sandbox), expected);
    sandbox.run("topic list -X sasl.username=a -X sasl.password=s3cret").assert_success();
}

#[test]
fn password_is_set_only_if_it_differs() {
    let sandbox = secured();
    let users = |password| format!("users: [{{name: a, password: {password}}}]");
    apply(&sandbox, &users("one"), "").assert_success();
    assert!(steps(&apply(&sandbox, &users("one"), "")).is_empty());
    let unconfirmed = apply(&sandbox, &users("two"), "");
    assert!(format!("{unconfirmed:?}").contains("Replace the password of a?"), "{unconfirmed:?}");
    assert_eq!(steps(&apply(&sandbox, &users("two"), "-y")), ["user a password: done"]);
    sandbox.run("topic list -X sasl.username=a -X sasl.password=two").assert_success();

    let without_sasl = Sandbox::with_nodes(1);
    apply(&without_sasl, &users("one"), "").assert_success();
    let checked = apply(&without_sasl, &users("two"), "--check");
    assert_eq!(steps(&checked), ["user a password: not compared"]);
    assert_eq!(checked.code, 1);
    apply(&without_sasl, "users: [{name: a}]", "--check").assert_success();
}

#[test]
fn dry_run_needs_neither_the_rights_nor_the_secrets_of_the_real_run() {
    let sandbox = secured();
    let reviewer = "users: [{name: review, password: pw}, {name: old, password: pw}]
acls: [{user: review, allow: [describe, describe-configs], topic: '*', group: '*', cluster: true}]";
    apply(&sandbox, reviewer, "").assert_success();
    let yaml = "topics: {t: {}}
users: [{name: new, password: '${env:UNSET}'}, {name: old, password: '${file:missing:old}'}]
acls: [{user: new, allow: [read, write], topic: t}]
quotas: [{user: new, limits: {producer_byte_rate: 1000}}]
group-configs: {g: {share.delivery.count.limit: 7}}";
    let as_reviewer = "-X sasl.username=review -X sasl.password=pw";
    let planned = apply(&sandbox, yaml, &format!("--dry-run {as_reviewer}")).assert_success();
    assert_eq!(
        steps(&planned),
        [
            "topic t create: not validated",
            "group-config g set share.delivery.count.limit: not validated",
            "quota user 'new' set producer_byte_rate: not validated",
            "acl new add: not validated",
            "acl new add: not validated",
            "user new create: not validated",
            "user old password: not compared",
        ]
    );
    assert_eq!(apply(&sandbox, yaml, "-y").code, 2);
    let denied = apply(&sandbox, "topics: {t: {}}", as_reviewer);
    assert_eq!(steps(&denied), ["topic t create: TOPIC_AUTHORIZATION_FAILED"]);

    sandbox.run("topic create kept old").assert_success();
    let prune = |flag: &str, pattern: &str| {
        apply(&sandbox, "topics: {kept: {}}", &format!("{flag} --prune {pattern} {as_reviewer}"))
    };
    assert_eq!(steps(&prune("--dry-run", "old")), ["topic old delete: not validated"]);
    sandbox.run("acl add describe --deny --user review --topic old").assert_success();
    let missed = prune("--check", "old");
    assert!(missed.code == 1 && format!("{missed:?}").contains("may not describe"), "{missed:?}");
    prune("--check", "kept").assert_success();
    let widening = apply(&sandbox, "acls: []", "--prune old");
    assert!(widening.stdout.contains("Let more users in by deleting 1 ACL?"), "{widening:?}");
}

#[test]
fn version_that_was_registered_by_hand_is_a_difference() {
    let sandbox = secured();
    let version = |kind: &str| format!("- {{subject: n, schema: '\"{kind}\"'}}\n");
    let first = format!("schemas:\n{}", version("int"));
    let second = format!("schemas:\n{}", version("long"));
    apply(&sandbox, &first, "").assert_success();
    apply(&sandbox, &second, "").assert_success();
    let checked = apply(&sandbox, &first, "--check");
    assert_eq!(steps(&checked), ["schema n latest: not declared"]);
    assert_eq!(checked.code, 1);
    let applied = apply(&sandbox, &first, "").assert_success();
    assert!(!applied.stderr.contains("already matches"), "{applied:?}");
    apply(&sandbox, &second, "--check").assert_success();
}

#[test]
fn prune_stays_within_its_pattern_and_the_kinds_of_the_file() {
    let sandbox = secured();
    apply(&sandbox, &every_kind().replace("shop", "bank"), "").assert_success();
    let others = export(&sandbox);
    apply(&sandbox, &every_kind(), "").assert_success();
    sandbox.run("acl add read --user shop-app --topic bank-orders").assert_success();

    assert_eq!(steps(&apply(&sandbox, "quotas: []", "--prune shop-.* --check")).len(), 2);
    assert!(apply(&sandbox, "# the export failed", "--prune -y").stdout.contains("is empty"));
    let file = "topics: {bank-orders: {}}\nusers:\nacls:\nquotas:\ngroup-configs:\nschemas:\n";
    assert!(apply(&sandbox, file, "--prune shop-.*").stdout.contains("Delete the users shop-app?"));
    apply(&sandbox, file, "--prune shop-.* -y").assert_success();
    assert_eq!(export(&sandbox), others);
}

#[test]
fn plan_that_locks_out_its_user_is_refused() {
    let sandbox = secured();
    let user = "users: [{name: ops, password: pw}]\n";
    let acl = "acls:\n- {user: ops, allow: all, cluster: true}\n";
    apply(&sandbox, &format!("{user}{acl}"), "").assert_success();
    let before = export(&sandbox);
    let as_ops = "-y --prune -X sasl.username=ops -X sasl.password=pw";
    for (yaml, refused) in [
        ("acls: []".to_owned(), "acl ops delete"),
        (format!("{acl}- {{user: '*', deny: alter, cluster: true}}"), "acl * add"),
        (format!("{acl}- {{user: ops, deny: all, cluster: true, from: 127.0.0.1}}"), "acl ops add"),
        (
            format!("{acl}- {{user: ops, deny: all, cluster: true, from: 127.0.0.0/8}}"),
            "acl ops add",
        ),
        (format!("{acl}- {{user: ops, deny: all, cluster: true, from: '::1'}}"), "acl ops add"),
        (format!("users: []\n{acl}"), "user ops delete"),
        (user.replace("pw", "new"), "user ops password"),
    ] {
        assert_eq!(steps(&apply(&sandbox, &yaml, as_ops)), [format!("{refused}: locked_out")]);
        assert_eq!(export(&sandbox), before);
    }
    let own = sandbox.run("user delete ops -y -X sasl.username=ops -X sasl.password=pw");
    own.assert_failure(1, &["who runs this command"]);
    let elsewhere = apply(&sandbox, &acl.replace("true", "true, from: 10.0.0.7"), as_ops);
    assert_eq!(steps(&elsewhere), ["acl ops add: locked_out", "acl ops delete: not done"]);
    let narrower = apply(&sandbox, &acl.replace("all,", "alter,"), as_ops);
    assert_eq!(steps(&narrower), ["acl ops add: done", "acl ops delete: done"]);
    let loopback = acl.replace("true", "true, from: '::1'");
    assert_eq!(steps(&apply(&sandbox, &loopback, as_ops)), steps(&narrower));
    assert_eq!(steps(&apply(&sandbox, "acls: []", as_ops)), ["acl ops delete: locked_out"]);
}

#[test]
fn export_names_the_flag_for_a_kind_that_it_may_not_read() {
    let sandbox = secured();
    apply(&sandbox, &every_kind(), "").assert_success();
    let as_app = "export -X sasl.username=shop-app -X sasl.password=one";
    let denied = sandbox.run(as_app).assert_failure(1, &["--without topics"]);
    assert_eq!(denied.stdout, "");
    sandbox.run(&format!("{as_app} --without topics")).assert_failure(1, &["--without users"]);
}

#[test]
fn history_with_gaps_and_incompatible_versions_keeps_its_references() {
    let sandbox = secured();
    let yaml = format!(
        "schemas:
- {{subject: a-order, version: 1, reference: 'Money=money:5', schema: '{ORDER}'}}
- {{subject: money, version: 2, schema: '{MONEY}'}}
- {{subject: money, version: 5, schema: '{MONEY_AS_TEXT}'}}"
    );
    apply(&sandbox, &yaml, "").assert_success();
    apply(&sandbox, &yaml, "--check").assert_success();
    let exported = sandbox.run("export a-order").assert_success().stdout;
    assert!(exported.contains("reference: Money=money:2\n"), "{exported}");
    assert_eq!(exported.matches("subject: money").count(), 2, "{exported}");
    assert!(!exported.contains("compatibility"), "{exported}");
    assert!(steps(&apply(&sandbox, "schemas: []", "--prune money")).is_empty());
}

#[test]
fn address_of_a_quota_may_have_any_spelling() {
    let sandbox = Sandbox::with_nodes(1);
    let yaml = "quotas: [{ip: '0:0:0:0:0:0:0:1', limits: {connection_creation_rate: 1000}}]";
    assert_eq!(steps(&apply(&sandbox, yaml, "--prune")).len(), 1);
    assert!(steps(&apply(&sandbox, yaml, "--prune")).is_empty());
}

#[test]
fn deleted_user_leaves_no_rights_to_the_next_of_that_name() {
    let sandbox = secured();
    let yaml = "users: [{name: a, password: pw}, {name: b, password: pw}]\n\
        acls: [{user: [a, ab, b, '*'], allow: read, topic: t}]";
    apply(&sandbox, yaml, "").assert_success();
    sandbox.run("user delete a").assert_failure(1, &["and 1 ACL (User:a may read topic 't')?"]);
    let users_in_acls = |words: &str| {
        sandbox.run(words).assert_success();
        let listed = sandbox.run("acl list --no-headers").stdout;
        Vec::from_iter(listed.lines().map(|line| line.split('\t').next().unwrap())).join(" ")
    };
    assert_eq!(users_in_acls("user delete a -y --mechanism SCRAM-SHA-256"), "* a ab b");
    assert_eq!(users_in_acls("user delete a -y"), "* ab b");
    assert_eq!(users_in_acls("user delete b -y --keep-acls"), "* ab b");

    // Without their deny ACLs, a token or a certificate for these names would have the rights of *.
    let yaml = "users: [{name: c, password: pw}, {name: d, password: pw}]\n\
        acls: [{user: [c, d], deny: read, topic: t}, {user: [c, d], allow: write, topic: t}]";
    apply(&sandbox, yaml, "-y").assert_success();
    assert_eq!(users_in_acls("user delete c -y"), "* ab b c d d");
    apply(&sandbox, "users: []", "--prune d -y").assert_success();
    assert_eq!(users_in_acls("user list"), "* ab b c d");
    assert_eq!(sandbox.run("acl list").stdout.matches("deny").count(), 2);
}

#[test]
fn reassignment_in_progress_is_neither_saved_nor_pruned() {
    let sandbox = Sandbox::new();
    let run = |words: &str| sandbox.run(words).assert_success().stdout;
    run("cluster up -d -n 2 --port auto --set default.replication.factor=1");
    run("topic create t --assign 1");
    sandbox.produce("t -z none", &format!("{}\n", "x".repeat(100_000)).repeat(60));
    let before = export(&sandbox);
    run("config set follower.replication.throttled.rate=1kB --broker 2");
    run("topic config set t follower.replication.throttled.replicas=0:2");
    run("topic replicas t -p 0 --assign 2 --no-wait -y");

    assert_eq!(export(&sandbox), before);
    assert!(steps(&apply(&sandbox, &before, "--prune")).is_empty());
    let saved = sandbox.path("saved").display().to_string();
    run(&format!("backup {saved}"));
    assert!(run("topic replicas --json").contains("\"t\""), "the partition is still moving");
    run(&format!("restore {saved} --prefix r"));
    assert_eq!(run("export rt"), before.replace("  t:", "  rt:"));
}

#[test]
fn plain_listener_with_other_defaults_than_kafkas() {
    let sandbox = Sandbox::new();
    let settings = "{allow.everyone.if.no.acl.found: true, log.retention.ms: 3600000}";
    up_from(&sandbox, &format!("sasl: PLAIN\nacls: []\nsettings: {settings}")).assert_success();
    let yaml = "topics: {t: {}}
users: [{name: a, password: pw}, {name: b, password: pw}, {name: c, password: pw}]
acls: [{user: [a, b], allow: read, topic: t}, {user: c, allow: read, topic: [t1, u]},
  {user: x, allow: read, topic: 'u*'}]";
    let created = apply(&sandbox, yaml, "").assert_success();
    assert!(created.stderr.contains("retention.ms=3600000 applies to 1 new topic"), "{created:?}");
    apply(&sandbox, yaml, "--check").assert_success();
    assert_eq!(apply(&sandbox, &yaml.replacen("pw", "new", 1), "--check").code, 1);

    // Without their last ACLs, `t` and `t1` would be open to everyone.
    let deleted = sandbox.run("user delete a b -y").assert_success();
    assert_eq!(deleted.stderr.matches("keeping an ACL").count(), 2, "{deleted:?}");
    let pruned = apply(&sandbox, "users: []", "--prune -y");
    assert_eq!(steps(&pruned), ["acl c delete: done", "user c delete: done"]);
    assert_eq!(sandbox.run("acl list --no-headers").stdout.lines().count(), 4);

    let colliding = apply(&sandbox, "topics: {n.x: {}, n_x: {}}", "");
    assert_eq!((colliding.code, &*steps(&colliding)[0]), (1, "topic n.x create: not done"));
}
