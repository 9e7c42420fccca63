//! Schemas keep their ids, or the records get the target's.

use super::Scene;

/// `register CLUSTER SUBJECT FIELD…` registers a record of optional numbers.
const REGISTER: &str = r#"register() {
    local cluster=$1 subject=$2 fields=; shift 2
    for name; do fields+="{\"name\":\"$name\",\"type\":\"int\",\"default\":0},"; done
    $cluster schema register $subject - --type avro <<< "{\"type\":\"record\",\"name\":\"R\",\"fields\":[${fields%,}]}"
}
"#;
/// The first version of `t-value` is soft-deleted, and a record uses it.
const FILL: &str = r#"register a unused-value u; register a t-value x; a produce t <<< '{"x":1}'
    register a t-value x y; a produce t <<< '{"x":2,"y":3}'; a schema delete t-value:1 -y
    a schema compatibility t-value FULL; echo 1 | a produce unused --value-schema raw"#;
const DECODED: &str = r#"{"x":1} {"x":2,"y":3}"#;

fn filled() -> Scene {
    let scene = Scene::with("with: registry");
    scene.ok(&format!("{REGISTER}{FILL}"));
    scene
}

#[test]
fn ids_stay_with_or_without_a_known_registry() {
    // Brokers that are named by their address have no known registry.
    for [from, to] in [["a", "b"], ["klog -b $A", "klog -b $B"]] {
        let scene = filled();
        let brokers = format!("A={}; B={}", scene.a.brokers(), scene.b.brokers());
        scene.ok(&format!("{brokers}; {from} backup dir; {to} restore dir; {to} restore dir"));
        scene.wait_for("test \"$(a export)\" = \"$(b export)\"");
        assert_eq!(scene.words("b consume t -e -s avro"), DECODED);
        assert_eq!(
            scene.ok("b consume t -e -f %s | od -c"),
            scene.ok("a consume t -e -f %s | od -c")
        );
        scene.ok(&format!("{REGISTER}register b t-value x y z"));
    }
}

#[test]
fn records_get_the_ids_of_a_registry_that_uses_theirs() {
    let scene = filled();
    // This number looks like a record of schema 3.
    scene.ok(
        "echo 50496002:50496002 | a produce binary -K: --key-schema int64 --value-schema int64",
    );
    scene.ok("a backup dir");
    scene.ok(&format!("{REGISTER}for name in p q r s; do register b $name $name; done"));
    let unnamed = format!("klog -b {} restore dir", scene.b.brokers());
    scene.run(&unnamed).assert_failure(1, &["is another schema", "--registry"]);

    scene.ok("b restore dir -t t -t binary; b restore dir -t t");
    assert_eq!(scene.words("b consume t -e -s avro"), DECODED);
    assert_eq!(scene.words("b consume binary -e -s int64 -f %k:%s"), "50496002:50496002");
    let subjects = scene.ok("b schema list");
    assert!(subjects.contains("t-value") && !subjects.contains("unused"), "{subjects}");
}

#[test]
fn a_schema_that_was_deleted_permanently_still_decodes_old_records() {
    let scene = filled();
    scene.ok("a backup dir; a schema delete t-value -y; a schema delete t-value --permanent -y");
    scene.ok(&format!("{REGISTER}register a t-value other; a backup dir; b restore dir"));
    assert_eq!(scene.words("b consume t -e -s avro"), DECODED);
}

#[test]
fn a_restore_beside_the_original_leaves_its_latest_schema() {
    let scene = filled();
    scene.ok(&format!(
        "{REGISTER}register a t-value x y bad; a backup dir; a schema delete t-value:3 -y"
    ));
    let latest = "a schema get t-value";
    for (prefix, change) in [
        ("soft.", "true"),
        ("hard.", "a schema delete t-value:3 --permanent -y"),
        (
            "other.",
            "a schema delete t-value -y; a schema delete t-value --permanent -y; register a t-value other",
        ),
    ] {
        scene.ok(&format!("{REGISTER}{change}"));
        let before = scene.ok(latest);
        scene.ok(&format!("a restore dir -t t --prefix {prefix}"));
        assert_eq!(scene.ok(latest), before, "{prefix}");
        assert_eq!(scene.words(&format!("a consume {prefix}t -e -s avro")), DECODED);
    }
}

#[test]
fn an_incompatible_subject_of_the_same_name_is_left_alone() {
    let scene = filled();
    scene.ok(r#"a backup dir; b schema register t-value - --type avro <<< '"string"'"#);
    assert_eq!(scene.words("b restore dir; b restore dir; b consume t -e -s avro"), DECODED);
    assert_eq!(scene.words("b schema get t-value"), r#""string""#);
}

#[test]
fn a_run_stores_only_the_changed_schemas() {
    let scene = filled();
    scene.ok(&format!("{REGISTER}a backup dir; register a t-value x y z; a backup dir"));
    let run = scene.ok("cat dir/runs/*2.json");
    assert!(run.matches("fields").count() == 1 && !run.contains("unused-value"), "{run}");
    scene.ok("a schema delete t-value:2 -y; a schema compatibility t-value NONE; a backup dir");
    scene.ok("b restore dir");
    scene.wait_for("test \"$(a export)\" = \"$(b export)\"");
}
