//! A map hides what it should in every record, and keeps everything else.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::transform::Side;
use crate::support::Node;
use crate::support::cli::{ok_words, run_words};
use crate::support::random::Xorshift;

const AVRO: &str = r#"{"type":"record","name":"R","fields":[{"name":"n","type":"long"},
    {"name":"text","type":"string"},{"name":"tags","type":{"type":"map","values":"string"}},
    {"name":"raw","type":"bytes"},{"name":"ratio","type":["null","double"]}]}"#;
const PROTO: &str =
    "syntax = \"proto2\"; message R { optional int64 n = 1; optional string text = 2;
    repeated string tags = 3; optional bytes raw = 4; optional double ratio = 5; }";

#[test]
fn a_record_that_a_mask_would_miss_is_a_bad_record() {
    let node = Node::start();
    let mask = r#"--map .value.email|=hmac("k")"#;
    for (case, record) in [
        r#"k={"Email":"SECRET"}"#,
        r#"k={"contact":{"email":"SECRET"}}"#,
        r#"k={"email":"SECRET","url":"/?to=%53ECRET"}"#,
    ]
    .into_iter()
    .enumerate()
    {
        let input = format!("k={{\"email\":\"a@b\"}}\nk={{}}\n{record}\n");
        ok_words(&node, &format!("produce t{case} -K ="), &input);
        for words in [
            format!("topic copy t{case} c{case} {mask}"),
            format!("consume t{case} -e -J {mask}"),
            format!("produce p{case} -K = {mask}"),
        ] {
            let output = run_words(&node, &words, &input).assert_failure(1, &["would not mask"]);
            assert!(!format!("{output:?}").contains("SECRET"), "{words}: {output:?}");
        }
        assert_eq!(run_words(&node, &format!("topic describe c{case}"), "").code, 1);
        ok_words(&node, &format!("topic copy t{case} c{case} --on-error skip {mask}"), "");
        assert_eq!(ok_words(&node, &format!("consume c{case} -e"), "").lines().count(), 2);
    }
}

#[test]
fn a_key_that_a_mask_would_miss_cannot_be_skipped() {
    let node = Node::start();
    ok_words(&node, "topic create t dlt -p 1", "");
    // Compaction has left only the tombstone of the first key.
    let input = "SECRET@a=\nuser:SECRET@b={\"email\":\"SECRET@b\"}\nuser:SECRET@b=\n";
    ok_words(&node, "produce t -K = -Z", input);
    for (case, mask) in [r#".value.email|=hmac("k")"#, "del(.value.email)"].iter().enumerate() {
        for flags in ["", "--on-error skip", "--dead-letter dlt"] {
            let words = format!("topic copy t c --map {mask} {flags}");
            let output = run_words(&node, words.trim_end(), "").assert_failure(1, &["in the key"]);
            assert!(!format!("{output:?}").contains("SECRET"), "{words}: {output:?}");
            assert_eq!(run_words(&node, "topic describe c", "").code, 1);
        }
        let consume = format!("consume t -e -o 1 -J --on-error skip --map {mask}");
        assert_eq!(run_words(&node, &consume, "").assert_failure(1, &["in the key"]).stdout, "");

        ok_words(&node, &format!(r#"topic copy t c{case} --map .key|=hmac("k")|{mask}"#), "");
        let copied = ok_words(&node, &format!("consume c{case} -e -J"), "");
        assert!(copied.lines().count() == 3 && !copied.contains("SECRET"), "{copied}");
    }
    ok_words(&node, "produce orders -K =", "order-1={\"id\":\"order-1\"}\n");
    assert_eq!(ok_words(&node, "consume orders -e -K = --map del(.value.id)", ""), "order-1={}\n");
}

#[test]
fn a_small_number_in_the_key_can_be_skipped_only_if_another_record_differs() {
    let node = Node::start();
    ok_words(&node, "topic create users orders dlt -p 1", "");
    ok_words(&node, "produce users -K = -Z", "7={\"id\":7}\n8={\"id\":8}\n7=\n");
    // The record that differs comes after the chance match.
    ok_words(&node, "produce orders -K = -Z", "7={\"id\":7}\n8={\"id\":3}\n7=\n");
    let masks =
        [r#".value.id|=hmac("k")"#, r#".value.id?|=hmac("k")"#, r#".value|={id:(.id|hmac("k"))}"#];
    for (case, mask) in masks.iter().enumerate() {
        for flags in ["--on-error skip", "--dead-letter dlt"] {
            run_words(&node, &format!("topic copy users c {flags} --map {mask}"), "")
                .assert_failure(1, &["in the key"]);
            assert_eq!(run_words(&node, "topic describe c", "").code, 1);
        }
        let consume = format!("consume users -e -J --on-error skip --map {mask}");
        assert_eq!(run_words(&node, &consume, "").assert_failure(1, &["in the key"]).stdout, "");

        ok_words(&node, &format!(r#"topic copy users u{case} --map .key|=hmac("k")|{mask}"#), "");
        ok_words(&node, &format!("topic copy orders o{case} --on-error skip --map {mask}"), "");
        assert_eq!(ok_words(&node, &format!("consume o{case} -e -f %k,"), ""), "8,7,");
    }
}

#[test]
fn a_tombstone_does_not_pass_a_key_that_other_records_show_to_be_the_hashed_field() {
    let node = Node::start();
    ok_words(&node, "topic create users orders -p 1", "");
    ok_words(&node, "produce users -K = -Z", "1234567=\n7=\n8={\"id\":8,\"mail\":\"ann\"}\n");
    ok_words(&node, "produce orders -K = -Z", "7=\n7={\"id\":7}\n8={\"id\":3}\n");
    let mask = r#".value.id|=hmac("k")"#;
    for flags in ["-J --map", "-J --on-error skip --map", "-J -o 1 --map", "--jq"] {
        let refused = run_words(&node, &format!("consume users -c 1 {flags} {mask}"), "");
        assert_eq!(refused.assert_failure(1, &["in the key"]).stdout, "", "{flags}");
    }

    let first_key = |topic: &str, map: &str| {
        ok_words(&node, &format!("consume {topic} -c 1 -f %k --map {map}"), "")
    };
    assert_eq!(first_key("orders", mask), "7");
    assert_eq!(first_key("users", r#"del(.value.id)|.value.mail|=hmac("k")"#), "1234567");
    assert_eq!(first_key("users", &format!(r#".key|=hmac("k")|{mask}"#)).len(), 64);
}

#[test]
fn a_tombstone_does_not_pass_a_key_that_other_records_show_to_be_a_deleted_address() {
    let node = Node::start();
    ok_words(&node, "topic create users mails -p 1", "");
    ok_words(&node, "produce users -K = -Z", "a@x.org=\nb@x.org={\"mail\":\"b@x.org\"}\n");
    ok_words(&node, "produce mails -K = -Z", "1@relay=\n2@relay={\"mail\":\"b@x.org\"}\n");
    for command in
        ["consume users -c 1 -J --map", "consume users -c 1 --jq", "topic copy users c --map"]
    {
        let refused = run_words(&node, &format!("{command} del(.value.mail)"), "");
        assert_eq!(refused.assert_failure(1, &["in the key"]).stdout, "", "{command}");
    }
    assert_eq!(ok_words(&node, "consume mails -c 1 -f %k --map del(.value.mail)", ""), "1@relay");

    let hashed = |map: &str| ok_words(&node, &format!("consume users -e -J --map {map}"), "");
    let together = hashed(r#"(.key,.value.mail)|=hmac("k")"#);
    assert_eq!(together, hashed(r#".key|=hmac("k")|.value.mail|=hmac("k")"#));
    assert_eq!((together.lines().count(), together.contains('@')), (2, false));
}

#[test]
fn a_group_with_progress_trusts_only_the_masks_that_it_has_found() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1", "");
    ok_words(&node, "produce t", "{\"email\":\"a\",\"phone\":\"b\"}\n");
    let run = |flags: &str| run_words(&node, &format!("consume t -e -g {flags}"), "");
    run("plain").assert_success();
    run("g --map del(.value.email)").assert_success();
    ok_words(&node, "topic trim t -o 1 --yes", "");
    ok_words(&node, "produce t", "{\"phone\":\"SECRET\"}\n");
    for flags in [
        "plain --map del(.value.phone_no)",
        "g --map del(.value.email,.value.phone_no)",
        "g --jq del(.value.phone_no)",
        "g --map del(.value.phone_no) --exec cat",
    ] {
        assert_eq!(run(flags).assert_failure(1, &["phone_no is not in any record"]).stdout, "");
    }

    // No record has `email` any more.
    let both = "g --map del(.value.email,.value.phone)";
    assert_eq!(run(both).assert_success().stdout, "{}\n");
    ok_words(&node, "group reset g -t t --to 1 -y", "");
    assert_eq!(run(both).assert_success().stdout, "{}\n");
}

#[test]
fn a_commit_without_a_record_does_not_make_a_group_trust_its_mask() {
    let node = Node::start();
    ok_words(&node, "topic create t -p 1", "");
    ok_words(&node, "produce t", "{}\n");
    ok_words(&node, "topic trim t -o 1 --yes", "");
    let words = "consume t -e -g g --on-error skip --map del(.value.phone_no)";
    ok_words(&node, words, "");
    ok_words(&node, "produce t", "{\"phone\":\"SECRET\"}\n");
    assert_eq!(run_words(&node, words, "").assert_failure(1, &["not in any record"]).stdout, "");
}

#[test]
fn each_topic_must_have_a_name() {
    let node = Node::start();
    ok_words(&node, "produce a", "{\"email\":\"a\",\"user_id\":1}\n");
    ok_words(&node, "produce b", "{\"address\":\"SECRET\",\"userId\":1}\n");
    ok_words(&node, "produce c", "{}\n{\"email\":\"a\"}\n");
    for flags in ["--map del(.value.email)", "--where .value.user_id"] {
        let refused = run_words(&node, &format!("consume a b -e {flags}"), "");
        assert_eq!(refused.assert_failure(1, &["is not in any record of b"]).stdout, "");
        ok_words(&node, &format!("consume a c -e {flags}"), "");
    }
}

#[test]
fn a_parallel_map_keeps_the_order_and_stops_at_a_bad_record() {
    let node = Node::start();
    let numbers = |range: std::ops::Range<u32>| String::from_iter(range.map(|n| format!("{n}\n")));
    ok_words(
        &node,
        "produce t --create=1",
        &format!("{}x\n{}", numbers(0..900), numbers(900..999)),
    );
    run_words(&node, "topic copy t c --map .value+=1", "").assert_failure(1, &["offset 900"]);
    assert!(numbers(1..901).starts_with(&ok_words(&node, "consume c -e", "")));
    run_words(&node, "topic copy t d --map .value+=1 --on-error skip", "")
        .assert_failure(0, &["skipped 1 record"]);
    assert_eq!(ok_words(&node, "consume d -e", ""), numbers(1..1000));
}

/// Returns up to 12 pieces: Latin-1, UTF-8, what JSON escapes, and the last code points.
fn text(rng: &mut Xorshift) -> Vec<u8> {
    let pieces: [&[u8]; 8] = [
        b"a",
        b"\xfc",
        b"\xf6",
        b"\xc3\xa9",
        b"\"\\",
        b"\n\0",
        b"\xf4\x8f\xbf\xbc",
        b"\xef\xbf\xbd",
    ];
    (0..rng.below(13)).flat_map(|_| pieces[rng.below(pieces.len())].to_vec()).collect()
}

/// Returns the bytes before and after a field `n`, which is below 64.
fn value_around(format: &str, rng: &mut Xorshift) -> [Vec<u8>; 2] {
    let [name, tag, raw] = [(); 3].map(|()| text(rng));
    let ratio = (rng.below(1000) as f64 / 7.0).to_le_bytes();
    let avro = |bytes: &[u8]| [&[2 * bytes.len() as u8], bytes].concat();
    let proto = |field: u8, bytes: &[u8]| [&[field << 3 | 2, bytes.len() as u8], bytes].concat();
    match format {
        "avro" => {
            let tags = [vec![2], avro(&tag), avro(&name), vec![0]].concat();
            let after = [avro(&name), tags, avro(&raw), vec![2], ratio.into()].concat();
            [vec![0, 0, 0, 0, 1], after]
        }
        "proto" => {
            // The last field is not in the schema.
            let known = [proto(2, &name), proto(3, &tag), proto(4, &raw), vec![41], ratio.into()];
            [vec![0, 0, 0, 0, 2, 0, 8], [known.concat(), proto(9, &raw)].concat()]
        }
        _ => {
            let name =
                Value::from(String::from_utf8_lossy(&name)).to_string().replace('é', "\\u00e9");
            [format!("{{ \"text\":{name}, \"n\": ").into(), b", \"x\": [1.50, 1e2] }".into()]
        }
    }
}

#[test]
fn a_map_of_one_field_keeps_all_others() {
    let side = Side::start();
    side.ok(&format!("schema register avro-value {}", side.file("r.avsc", AVRO)), "");
    side.ok(&format!("schema register proto-value {}", side.file("r.proto", PROTO)), "");
    let mut rng = Xorshift(113);
    for format in ["avro", "proto", "json"] {
        let mut input = String::new();
        let mut expected = Vec::new();
        for offset in 0..100 {
            let n = rng.below(60) as u8;
            let [before, after] = value_around(format, &mut rng);
            let value = |n: u8| {
                let number = match format {
                    "avro" => vec![2 * n],
                    "proto" => vec![n],
                    _ => n.to_string().into(),
                };
                (offset % 10 != 0).then(|| [&before[..], &number, &after].concat())
            };
            let key = [b"k", &text(&mut rng)[..]].concat();
            let header = text(&mut rng);
            let mut record = json!({
                "key_b64": STANDARD.encode(&key),
                "timestamp": 1_700_000_000_000_u64 + offset,
                "headers": [{ "name": "h", "value_b64": STANDARD.encode(&header) }],
            });
            let mut line = |n| {
                match value(n) {
                    Some(bytes) => record["value_b64"] = STANDARD.encode(bytes).into(),
                    None => record["value"] = Value::Null,
                }
                format!("{record}\n")
            };
            input += &line(n);
            expected.push(line(n + 1));
        }
        let create = "--create=1 -J --allow-expired";
        ok_words(&side.node, &format!("produce {format} {create}"), &input);
        ok_words(&side.node, &format!("produce {format}-right {create}"), &expected.concat());
        side.ok(&format!("topic copy {format} {format}-got --map .value.n+=1"), "");
        ok_words(&side.node, &format!("topic diff {format}-got {format}-right --raw"), "");
    }
}

#[test]
fn skipping_the_unused_fields_of_avro_changes_no_result() {
    let side = Side::start();
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"id","type":"long"},
        {"name":"user","type":["null",{"type":"record","name":"U","fields":[
            {"name":"city","type":"string"},{"name":"age","type":"int"}]}]},
        {"name":"tags","type":{"type":"map","values":"U"}},
        {"name":"items","type":{"type":"array","items":"U"}},{"name":"last","type":"boolean"}]}"#;
    let generate = format!(
        "produce t --generate --count 50 --seed 1 --value-schema {}",
        side.file("r.avsc", schema)
    );
    side.ok(&generate, "");
    for code in [
        ".value.last",
        ".value.user.age",
        ".value.user|length",
        "[.value.items[].age]",
        ".value.items[0]//.value.user",
        ".value.items|map(select(.age>30))",
        ".value.items[1:][0].city",
        "[.value.tags[].city]",
        "any(.value.items[];.age>50)",
        "(.value.user//{}).city",
        "(.value)as{user:{$age},items:[$first]}|[$age,$first]",
        ".value|has(\"last\"),{id}",
        "[.value[]|type]",
        "reduce(.value.items[])as$i(0;.+$i.age)",
        ".value|getpath([\"user\",\"city\"])",
    ] {
        // The first step needs the whole value.
        let whole = side.ok(&format!("consume t -e --jq .value|=(.+{{}})|{code}"), "");
        assert_eq!(side.ok(&format!("consume t -e --jq {code}"), ""), whole, "{code}");
    }
}
