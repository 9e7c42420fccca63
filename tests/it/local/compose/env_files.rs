//! `.env` and `env_file`. The expected values are the output of `docker-compose config` 5.5.1.

use super::{BROKER, Project};

const RACK_IS_A_B: &str = "environment: {KAFKA_BROKER_RACK: '${A-unset}/${B-unset}'}";

/// The variables of the process, attributes of the broker, the files `a` and `b`, and its rack.
/// The project's `.env` sets `A` and `P` to `dot`.
const CASES: &[[&str; 5]] = &[
    ["", RACK_IS_A_B, "", "", "dot/unset"],
    ["COMPOSE_ENV_FILES=", RACK_IS_A_B, "", "", "dot/unset"],
    ["COMPOSE_ENV_FILES=b", RACK_IS_A_B, "", "B=b", "unset/b"],
    ["COMPOSE_ENV_FILES=a,,b", RACK_IS_A_B, "A=a", "B=${A}b\nA=${A}2\nB=$B$A", "a2/aba2"],
    ["COMPOSE_ENV_FILES=a A=own", RACK_IS_A_B, "A=a\nB=$A", "", "own/own"],
    ["COMPOSE_ENV_FILES=/dev/null", RACK_IS_A_B, "", "", "unset/unset"],
    ["", "env_file: [a, /dev/null]", "KAFKA_BROKER_RACK=a", "", "a"],
    ["COMPOSE_DISABLE_ENV_FILE=true", RACK_IS_A_B, "", "", "unset/unset"],
    ["COMPOSE_DISABLE_ENV_FILE=1 COMPOSE_ENV_FILES=a", RACK_IS_A_B, "A=a", "", "a/unset"],
    ["", "env_file: [a, b]", "X=a\nY=a\nP=a", "Y=b\nX\nKAFKA_BROKER_RACK=$X/$Y/$P", "a/b/dot"],
    [
        "",
        "env_file: [a, b]\n    environment: [X=env, P=env, Y]",
        "X=a\nY=a",
        "KAFKA_BROKER_RACK=$X/$P/$Y",
        "env/dot/a",
    ],
    ["KAFKA_BROKER_RACK=own", "env_file: a", "KAFKA_BROKER_RACK\n", "", "own"],
    ["", "env_file: [a, b, a]", "KAFKA_BROKER_RACK=a", "KAFKA_BROKER_RACK=b", "b"],
    ["", "env_file: [a, {path: c, required: no}]", "KAFKA_BROKER_RACK=a", "", "a"],
    [
        "",
        "env_file: [{path: a, format: raw}]",
        "# comment\n  KAFKA_BROKER_RACK=\"$P\" # text\r\n",
        "",
        "\"$P\" # text",
    ],
    ["", "env_file: [{path: a, format: raw}, b]", "X='$P'", "KAFKA_BROKER_RACK=$X", "'$P'"],
    ["", "env_file: a", "X=\"\\0101\" Y='y' # comment\nKAFKA_BROKER_RACK: $X$Y", "", "Ay"],
    ["", "environment: {KAFKA_BROKER_RACK: 010}", "", "", "8"],
    ["", "environment: {KAFKA_BROKER_RACK: '010'}", "", "", "010"],
    ["", "environment: {KAFKA_BROKER_RACK: 604_800}", "", "", "604800"],
];

fn rack(project: &Project, variables: &str, flags: &str) -> serde_json::Value {
    project.plan(variables, flags)["nodes"][0]["configs"]["broker.rack"].clone()
}

#[test]
fn variables_get_the_values_of_compose() {
    for [variables, attributes, a, b, expected] in CASES {
        let project = Project::new(&format!("{BROKER}    {attributes}\n"));
        let project = project.file(".env", "A=dot\nP=dot\n").file("a", a).file("b", b);
        assert_eq!(rack(&project, variables, ""), *expected, "{variables} {attributes} {a} {b}");
    }
}

#[test]
fn env_files_may_have_comments_in_a_legacy_encoding() {
    let project = Project::new(&format!("{BROKER}    env_file: a"))
        .file(".env", b"# caf\xe9\nA=dot")
        .file("a", b"# caf\xe9\nKAFKA_BROKER_RACK=$A");
    assert_eq!(rack(&project, "", ""), "dot");
}

#[test]
fn listed_files_are_relative_to_the_working_directory() {
    let project = Project::new("")
        .file("sub/compose.yml", format!("{BROKER}    {RACK_IS_A_B}"))
        .file("sub/a", "A=project")
        .file("a", "A=working");
    let output = project.klog("COMPOSE_ENV_FILES=a cluster up -f sub/compose.yml --dry-run --json");
    let plan = output.assert_success().json();
    assert_eq!(plan["nodes"][0]["configs"]["broker.rack"], "working/unset");
}

#[test]
fn env_file_of_an_included_project_refers_to_the_top_level_variables() {
    let project = Project::new("include: [sub/kafka.yml]")
        .file("sub/kafka.yml", format!("{BROKER}    env_file: a"))
        .file("sub/a", "KAFKA_BROKER_RACK=${A-unset}/${B-unset}")
        .file("sub/.env", "B=sub")
        .file(".env", "A=top");
    assert_eq!(rack(&project, "", ""), "top/unset");
}

#[test]
fn reset_variable_takes_its_value_from_the_env_file() {
    let project = Project::new(&format!(
        "{BROKER}    env_file: a\n    environment: {{KAFKA_BROKER_RACK: b}}"
    ))
    .file("a", "KAFKA_BROKER_RACK=a")
    .file("over.yml", "services: {kafka: {environment: {KAFKA_BROKER_RACK: !reset null}}}");
    assert_eq!(rack(&project, "", "-f over.yml"), "a");
}

#[test]
fn mistakes_are_errors() {
    for (variables, attributes, expected) in [
        ("COMPOSE_ENV_FILES=absent", "", "cannot read absent"),
        ("COMPOSE_DISABLE_ENV_FILE=yes", "", "must be true or false"),
        ("", "env_file: [{path: a, format: json}]", "the only 'format' of an env_file is 'raw'"),
        ("", "env_file: [{path: a, format: raw}]", "a, line 2: expected NAME=VALUE"),
    ] {
        Project::new(&format!("{BROKER}    {attributes}\n"))
            .file("a", "\nexport A=s3cret\n")
            .klog(&format!("{variables} cluster up -f compose.yml --dry-run"))
            .assert_failure(2, &[expected]);
    }
}
