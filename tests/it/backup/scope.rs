//! A restore touches only what it was asked to.

use super::Scene;

#[test]
fn a_prefix_restores_only_the_named_groups() {
    let scene = Scene::new();
    scene.ok("seq 3 | a produce t; for g in g h; do a consume t -g $g -c 1; done; a backup dir");
    scene.ok("a restore dir --prefix old.; a restore dir --prefix new. --groups h");
    assert_eq!(scene.words("a group export g; a group export h"), "t,0,1 new.t,0,1 t,0,1");
}

#[test]
fn named_topics_change_no_other_subject() {
    let scene = Scene::with("with: registry");
    scene.ok(r#"for subject in common t-value; do
            a schema register $subject - --type avro <<< '"int"'
            b schema register $subject - --type avro <<< '"int"'
            a schema register $subject - --type avro <<< '"long"'
        done
        echo 1 | a produce plain; a produce t <<< 7; a produce copy --value-schema t-value <<< 7
        a backup dir"#);
    let latest = "b schema get common; b schema get t-value";
    scene.ok("b restore dir -t plain; a backup named -t plain; b restore named --prefix named.");
    scene.ok("b restore dir -t copy");
    assert_eq!(scene.words(latest), r#""int" "int""#);
    assert_eq!(scene.words("b consume copy -e -s avro"), "7");
}

#[test]
fn an_empty_topic_keeps_its_higher_limits() {
    let scene = Scene::new();
    scene.ok("a topic create u -c retention.ms=2d; for t in t u v; do echo 1 | a produce $t; done
        b topic create t u v -c retention.ms=-1; a backup dir
        b restore dir -t t -t u; b restore dir -t v -c retention.ms=1h");
    for (topic, is_kept) in [("t", true), ("u", true), ("v", false)] {
        let configs = scene.ok(&format!("b export {topic}"));
        assert_eq!(configs.contains("retention.ms: -1"), is_kept, "{configs}");
    }
}

#[test]
fn offsets_alone_return_only_to_the_saved_topic() {
    let scene = Scene::new();
    scene.ok("seq 5 | a produce t; a topic trim t -o 1 -y
        for g in g h; do a consume t -g $g -o start -c 2; done; a backup dir; b restore dir");
    let moment = scene.now();
    scene.ok("for g in g h; do a group reset $g --to 1 -y; done");
    let restore = "restore dir --groups g --offsets-only";
    let offsets = "a group export g; a group export h";
    assert_eq!(scene.words(&format!("a {restore}; {offsets}")), "t,0,3 t,0,1");

    // The next run saves the mistake.
    scene.ok("a group reset g --to 1 -y; a backup dir");
    assert_eq!(scene.words(&format!("a {restore} --until {moment}; {offsets}")), "t,0,3 t,0,1");
    let trimmed = scene.run(&format!("a topic trim t -o 4 -y; a {restore} --until {moment}"));
    assert!(trimmed.assert_success().stderr.contains("offset 3 of t-0, which has been deleted"));
    assert_eq!(scene.words("a group export g"), "t,0,4");
    scene.run(&format!("b {restore}")).assert_failure(1, &["'t' is not the saved one"]);
    scene.run(&format!("a {restore} --groups typo")).assert_failure(1, &["matches 'typo'"]);
    scene.run("a restore dir --offsets-only").assert_failure(2, &["--groups"]);
}
