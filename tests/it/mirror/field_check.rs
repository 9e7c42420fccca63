//! `--map` refuses the names of fields and headers that seem to be misspelled.

use std::fs;

use serde_json::json;

use super::transform::{Follower, Side, until_holds};
use crate::support::Node;
use crate::support::cli::{ok_words, run_words};
use crate::support::sandbox::Sandbox;

/// Returns a node whose topic `t` has a tombstone, a record with few fields and one with all.
fn node_with_users() -> Node {
    let node = Node::start();
    let value = json!({
        "id": 2,
        "email": "SECRET",
        "user": { "phone": "SECRET" },
        "cards": [{ "number": "SECRET" }],
        "raw": r#"{"ssn":"SECRET"}"#,
        "logins": { "SECRET@example.com": 1 },
    });
    let headers = json!([{ "name": "token", "value": "SECRET" }]);
    let records = [
        json!({ "key": "a", "value": null }),
        json!({ "key": "b", "value": r#"{"id":1,"cards":[],"raw":"{}"}"# }),
        json!({ "key": "c", "value": value.to_string(), "headers": headers }),
    ];
    ok_words(&node, "produce t -J", &String::from_iter(records.map(|it| format!("{it}\n"))));
    node
}

#[test]
fn copy_creates_nothing_if_a_name_is_misspelled() {
    let node = node_with_users();
    let topics = ok_words(&node, "topic list --no-headers", "");
    // `@` stands for the name.
    let cases = [
        ("del(.value.@)", "email", "emial"),
        ("del(.value.@)", "email", "mail"),
        (".value.@|=length", "email", "Email"),
        ("del(.value.id,.value.@)", "email", "emial"),
        (r#"(.value.id,.value["@"])|=null"#, "email", "emial"),
        (".value.@+=1", "id", "di"),
        ("del(.value.user.@)", "phone", "email"),
        ("del(.value.@.phone)", "user", "usr"),
        ("del(.value.user?.@)", "phone", "phon"),
        ("del(.value.cards[]?.@)", "number", "nubmer"),
        (".value.cards|=map(del(.@))", "number", "nubmer"),
        (".value|=(.id=0|del(.@))", "email", "emial"),
        (".value.raw|=(fromjson|del(.@)|tojson)", "ssn", "snn"),
        ("{key,value:(.value|del(.@))}", "email", "emial"),
        ("if(.value.@)then(del(.value.@))else(.)end", "email", "emial"),
        ("try(del(.value.@))", "email", "emial"),
        ("del(..|objects|.@)", "phone", "phnoe"),
        (r#"delpaths([["value","@"]])"#, "email", "emial"),
        (r#"("id","@")as$f|del(.value[$f])"#, "email", "emial"),
        (r#".value|=if(.)then(with_entries(select(.key!="@")))else(.)end"#, "email", "emial"),
        (r#"del(.headers[]|select(.name=="@"))"#, "token", "Token"),
        ("del(.headers.@)", "token", "tokne"),
        (r#".headers|=map(select(.name|IN("@")|not))"#, "token", "tokn"),
        (r#"(.headers[]|select(.name=="@").value)="x""#, "token", "TOKEN"),
        (r#".value.@="x""#, "cards", "crads"),
    ];
    for (code, right, wrong) in cases {
        let copy = |name| format!("topic copy t c --map {}", code.replace('@', name));
        let refused = run_words(&node, &copy(wrong), "").assert_failure(1, &[wrong, "?"]);
        assert!(refused.stderr.contains("is not in any record of t"), "{code}: {refused:?}");
        ok_words(&node, &format!("{} --dry-run", copy(right)), "");
    }
    for flags in ["--dry-run", "--follow", "--txn id", "--on-error skip"] {
        run_words(&node, &format!("topic copy t c --map del(.value.emial) {flags}"), "")
            .assert_failure(1, &["field .value.emial", "(nearest: email)", "write .emial? if"]);
    }
    assert_eq!(ok_words(&node, "topic list --no-headers", ""), topics);
    let keys = run_words(&node, "topic copy t c --map del(.value.logins.example)", "");
    assert!(keys.code == 1 && !keys.stderr.contains("SECRET"), "{keys:?}");
}

#[test]
fn functions_are_checked_where_they_are_called() {
    let node = node_with_users();
    let copy = |field: &str| {
        let code = format!("def mask(f): f |= null; mask(.value.id) | mask(.value.{field})");
        let args = ["topic", "copy", "t", field, "-b", node.address(), "--map", &code];
        let output = Sandbox::new().command(&args).output().unwrap();
        output.status.code()
    };
    assert_eq!([copy("emial"), copy("email")], [Some(1), Some(0)]);
}

#[test]
fn copy_accepts_new_optional_and_unselected_fields() {
    let node = node_with_users();
    let accepted = [
        "del(.value.emial?)",
        r#"del(.headers[]|select(.name?=="tokn"))"#,
        ".value.card?=1",
        ".value.id2=1",
        ".value.meta.tmp=1|del(.value.meta.tmp)",
        ".value.Cards=.value.cards|del(.value.cards)",
        ".value|=.user|del(.value.phone)",
        ".value.phone?=1",
        ".value.phone=.value.user.phone",
        ".value+=.value.user|del(.value.phone)",
        "[del(.value.id),del(.value.email)][]",
        ".value.id=1,.value.id=2",
        "del(..|.phone?)",
        r#"select(all(.headers[];.name!="other"))"#,
        r#"del(.value.email) --where .key=="b""#,
        ".value.uid=.value.id",
        "del(.value.address?)",
    ];
    for (case, flags) in accepted.iter().enumerate() {
        ok_words(&node, &format!("topic copy t c{case} --map {flags}"), "");
    }
}

#[test]
fn assignment_is_refused_if_a_record_has_a_similar_name() {
    let node = node_with_users();
    for code in [r#".value.emial="x""#, r#".value+={emial:"x"}"#] {
        run_words(&node, &format!("topic copy t c --on-error skip --map {code}"), "")
            .assert_failure(1, &["(nearest: email)", "to add it"]);
    }
    assert_eq!(ok_words(&node, "topic list --no-headers", "").lines().count(), 1);
}

#[test]
fn assignment_adds_a_field_that_another_object_has() {
    let node = node_with_users();
    let codes = [
        ".value.phone=null",
        ".value.number=null",
        ".value.user.email=null",
        ".value.payload.email=null",
        ".value+={phone:null}",
    ];
    for (case, code) in codes.iter().enumerate() {
        ok_words(&node, &format!("topic copy t c{case} --map {code}"), "");
    }
    run_words(&node, "topic copy t c --map .value*={user:{phoen:null}}", "")
        .assert_failure(1, &["nearest: phone"]);
    // The first record has no item that could have the field.
    let input = "{\"id\":1,\"a\":[]}\n{\"id\":2,\"a\":[{\"id\":3}]}\n";
    ok_words(&node, "produce p --map .value.a[].id=0", input);
    assert_eq!(ok_words(&node, "consume p -e", ""), input.replace('3', "0"));
}

#[test]
fn edits_that_are_joined_by_a_comma_are_refused() {
    let node = node_with_users();
    for code in ["del(.value.id),del(.value.email)", "select(.key)|.value.id=0,.value.email|=0"] {
        run_words(&node, &format!("topic copy t c --map {code}"), "")
            .assert_failure(2, &["join the edits with |"]);
    }
}

#[test]
fn question_mark_does_not_pass_on_a_field_inside_text_or_an_array() {
    let node = Node::start();
    let cases = [
        ("del(.value.email?)", r#"k={"email":"SECRET""#),
        (".value|=del(.email?)", "k=email:SECRET"),
        (".value.email?|=null", r#"k=[{"email":"SECRET"}]"#),
        ("del(.value.raw?.email?)", r#"k={"raw":"{\"email\":\"SECRET\"}"}"#),
        ("del(.key.email?)", r#"{"email":"SECRET"}={}"#),
    ];
    for (case, (code, record)) in cases.into_iter().enumerate() {
        ok_words(&node, &format!("produce t{case} -K ="), record);
        let refused = run_words(&node, &format!("topic copy t{case} c{case} --map {code}"), "")
            .assert_failure(1, &["? only allows a field to be absent"]);
        assert!(!refused.stderr.contains("SECRET"), "{refused:?}");
    }
}

#[test]
fn mask_leaves_a_null_parent_null() {
    let node = Node::start();
    let unmasked = "{\"card\":null}\n{\"id\":1}\n";
    ok_words(&node, "produce t", &format!("{{\"card\":{{\"pin\":\"a\"}}}}\n{unmasked}"));
    ok_words(&node, r#"topic copy t c --map .value.card.pin|=hmac("k")"#, "");
    assert_eq!(ok_words(&node, "consume c -e -o 1", ""), unmasked);
    run_words(&node, r#"topic copy t d --map .card.pin|=hmac("k")"#, "")
        .assert_failure(2, &["fields are below .value"]);
}

#[test]
fn field_of_the_schema_needs_no_record() {
    let side = Side::start();
    let proto = "syntax = \"proto3\"; message Other { string mail = 1; }
        message User { string user_email = 1; Card card = 2; } message Card { string pin = 1; }";
    let avro = r#"{"type":"record","name":"User","fields":[{"name":"user_email","type":"string"},
        {"name":"card","default":null,"type":["null",
            {"type":"record","name":"Card","fields":[{"name":"pin","type":"string"}]}]}]}"#;
    let json = r##"{"type":"object","properties":{"user_email":{},"card":{"$ref":"#/$defs/c"}},
        "$defs":{"c":{"properties":{"pin":{}}}}}"##;
    for (topic, schema) in [
        ("proto", side.file("u.proto", proto) + "#User"),
        ("avro", side.file("u.avsc", avro)),
        ("json", side.file("u.json", json)),
    ] {
        let produce = format!("produce {topic} --value-schema {schema} --map");
        let record = "{\"user_email\":\"a\"}\n";
        side.ok(&format!("{produce} del(.value.card.pin)"), record);
        let copy = |code| side.run(&format!("topic copy {topic} c --dry-run --map {code}"), "");
        copy("del(.value.card.pin)").assert_success();
        for code in ["del(.value.userEmail)", "del(.value.mail)", "del(.value.pin)"] {
            copy(code).assert_failure(1, &["nor in its schema", "user_email"]);
        }
    }
    // The encoder would accept the JSON name.
    let schema = side.file("u.proto", proto) + "#User";
    let produce = format!("produce proto --value-schema {schema} --map del(.value.user_email)");
    side.run(&produce, "{\"userEmail\":\"a\"}\n").assert_failure(1, &[".value.userEmail is there"]);
}

#[test]
fn follow_on_an_empty_source_checks_the_first_record() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1", "");
    let follower = Follower::start(&node, &["--map", "del(.value.emial)"]);
    ok_words(&node, "produce t -K = -Z", "a=\n");
    until_holds(&node, "c -Z", "NULL\n");
    ok_words(&node, "produce t", "{\"email\":\"a\"}\n");
    follower.assert_exit(1, "would not mask the record at t-0, offset 1");
    assert_eq!(ok_words(&node, "consume c -e -Z", ""), "NULL\n");
}

#[test]
fn mask_of_a_copy_that_has_passed_no_record_is_checked_and_may_add_a_question_mark() {
    let node = Node::start();
    let copy = |code| run_words(&node, &format!("topic copy t c --txn id --map {code}"), "");
    ok_words(&node, "topic create t -p 1", "");
    copy("del(.value.email)").assert_success();
    ok_words(&node, "produce t", "{\"emails\":1}\n");
    copy("del(.value.email)").assert_failure(1, &["is not in any record"]);
    assert_eq!(ok_words(&node, "consume c -e", ""), "");
    copy("del(.value.email?)").assert_success();
    until_holds(&node, "c", "{\"emails\":1}\n");
}

#[test]
fn produce_stops_before_a_record_that_it_would_not_mask() {
    let side = Side::start();
    let input = "{\"email\":\"a\"}\n{\"id\":1}\n";
    let failed = side.file("failed", "");
    for code in ["del(.value.emial)", r#".value.emial="x""#] {
        run_words(&side.node, &format!("produce t --failed {failed} --map {code}"), input)
            .assert_failure(1, &[".value.emial", "nearest: email"]);
    }
    assert_eq!(fs::read_to_string(failed).unwrap(), "");
    ok_words(&side.node, "produce t --map del(.value.email)", input);
    assert_eq!(ok_words(&side.node, "consume t -e", ""), "{}\n{\"id\":1}\n");
}
