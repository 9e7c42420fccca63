//! Tests of Protobuf schemas. `DynamicMessage` is the oracle for the conversions.
#![allow(clippy::unwrap_used)]

use prost_reflect::DynamicMessage;
use prost_reflect::prost::Message;

use super::*;
use crate::schema::{Fields, SchemaType};

const ALL_TYPES: &str = r#"syntax = "proto3"; package t;
    import "google/protobuf/any.proto"; import "google/protobuf/duration.proto"; import "google/protobuf/field_mask.proto";
    import "google/protobuf/struct.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
    import "confluent/type/decimal.proto";
    message All {
      optional int32 i32 = 1; optional int64 i64 = 2; optional uint32 u32 = 3; optional uint64 u64 = 4; optional sint32 s32 = 5;
      optional sint64 s64 = 6; optional fixed32 f32 = 7; optional fixed64 f64 = 8; optional sfixed32 sf32 = 9; optional sfixed64 sf64 = 10;
      optional float float = 11; optional double double = 12; optional bytes bytes = 13;
      oneof choice { bool flag = 14; All child = 15; string long_name = 16; }
      optional Color color = 17; Lists lists = 18; google.protobuf.Any any = 19; google.protobuf.Duration duration = 20;
      google.protobuf.FieldMask mask = 21; google.protobuf.Value json = 22; google.protobuf.Timestamp time = 23;
      google.protobuf.BoolValue wrapped = 24; confluent.type.Decimal price = 25;
    }
    message Lists { int32 n = 1; repeated sint32 packed = 2; repeated All items = 3; map<int64, All> by_id = 4; map<bool, string> by_flag = 5; }
    enum Color { RED = 0; BLUE = -1; }"#;

const PROTO2: &str = r#"package p; import public "google/protobuf/descriptor.proto"; option java_package = "a\"\n\\é";
    message Old {
      required string id = 1 [default = "a\tb", json_name = "ID", (rule) = { weights { key: "b" value: 1 } weights { key: "a" value: 2 } level: LOW }];
      repeated group Line = 2 { optional bytes data = 1 [default = "\000\"\377"]; optional double ratio = 2 [default = -inf]; }
      repeated int32 numbers = 3 [packed = true, (tag) = "\001y", (tag) = "x"];
      message Inner { reserved 2, 5 to max; reserved "gone"; }
      extensions 100 to max;
    }
    message Rule { map<string, float> weights = 1; optional Level level = 2 [default = LOW]; }
    enum Level { option allow_alias = true; HIGH = 2; LOW = 1 [deprecated = true]; SMALL = 1; reserved -5 to -1; }
    extend Old { optional int32 extra = 100; }
    extend google.protobuf.FieldOptions { optional Rule rule = 5000; repeated bytes tag = 5001; }
    service Store { rpc Put (stream Old) returns (Rule) { option deprecated = true; } }"#;

/// Values of `All` as they are printed.
const VALUES: &[&str] = &[
    r#"{"i32":-2147483648,"i64":-9223372036854775808,"u32":4294967295,"u64":18446744073709551615,"s32":-2147483648,"s64":-9223372036854775807}"#,
    r#"{"i32":0,"f32":4294967295,"f64":9007199254740993,"sf32":-1,"sf64":-2,"float":0.1,"double":-1.5,"bytes":"/wA=","flag":false}"#,
    r#"{"float":"NaN","double":"-Infinity","child":{"long_name":"é\n,","color":7},"color":"BLUE"}"#,
    r#"{"lists":{"n":0,"packed":[0,-1],"items":[{},{"i32":1}],"by_id":{"-7":{}},"by_flag":{"true":"x"}}}"#,
    r#"{"any":{"@type":"type.googleapis.com/t.All","i32":1},"duration":"-0.500s","mask":"a.longName,b","wrapped":false}"#,
    r#"{"any":{"@type":"type.googleapis.com/google.protobuf.Duration","value":"10s"},"json":null,"time":"1969-12-31T23:59:59.000001Z"}"#,
    r#"{"json":{"a":[1.5,null,"x",true,{},[]]},"time":"9999-12-31T23:59:59Z"}"#,
];

fn parse_with(text: &str, references: &[(&str, &str)]) -> Result<Schema, String> {
    let references: Vec<_> = references
        .iter()
        .map(|&(name, text)| ResolvedReference { name: name.into(), text: text.into() })
        .collect();
    Schema::parse(SchemaType::Protobuf, text, &references).map_err(|error| error.to_string())
}

fn parse(text: &str) -> Schema {
    parse_with(text, &[]).unwrap_or_else(|error| panic!("{error}: {text}"))
}

fn encode(schema: &Schema, json: &str) -> Result<Vec<u8>, String> {
    let mut out = Vec::new();
    schema
        .encode(json.as_bytes(), Scalars::Typed, &mut out)
        .map(|()| out)
        .map_err(|error| error.to_string())
}

fn decode(schema: &Schema, payload: &[u8]) -> Result<String, String> {
    let mut out = Vec::new();
    schema
        .decode(payload, &mut out)
        .map(|_| String::from_utf8(out).unwrap())
        .map_err(|error| error.to_string())
}

fn first_message(schema: &Schema) -> prost_reflect::MessageDescriptor {
    schema.downcast::<ProtobufSchema>().unwrap().file.messages().next().unwrap()
}

#[test]
fn conversions_agree_with_the_oracle() {
    let all = parse(ALL_TYPES);
    let old = parse(PROTO2);
    let proto2 = (&old, r#"{"id":"","line":[{"ratio":2.0},{}],"numbers":[0],"[p.extra]":1}"#);
    for (schema, json) in VALUES.iter().map(|json| (&all, *json)).chain([proto2]) {
        let oracle = DynamicMessage::deserialize(
            first_message(schema),
            &mut serde_json::Deserializer::from_str(json),
        )
        .unwrap();
        assert_eq!(encode(schema, json), Ok(oracle.encode_to_vec()), "{json}");
        assert_eq!(decode(schema, &oracle.encode_to_vec()).unwrap(), json);
        assert_eq!(
            encode(schema, &serde_json::to_string(&oracle).unwrap()),
            Ok(oracle.encode_to_vec()),
            "{json}"
        );
    }
}

#[test]
fn values_outside_the_standard_mapping_round_trip() {
    let schema = parse(ALL_TYPES);
    for json in [
        r#"{"any":{"@type":"x/Other","@unknown":"CAE="},"price":-12.50,"@unknown":"mAYB"}"#,
        r#"{"duration":{"seconds":1,"nanos":-1},"mask":{"paths":["aB"]},"time":{"seconds":9223372036854775807,"nanos":0}}"#,
    ] {
        assert_eq!(decode(&schema, &encode(&schema, json).unwrap()).unwrap(), json);
    }
}

#[test]
fn merged_and_damaged_payloads_agree_with_the_oracle() {
    let schema = parse(ALL_TYPES);
    let mut rng = fastrand::Rng::with_seed(1);
    let mut accepted = 0;
    let payloads: Vec<_> = VALUES
        .iter()
        .chain(&[r#"{"child":{"i32":5}}"#])
        .map(|json| encode(&schema, json).unwrap())
        .collect();
    let tree = |json: &str| serde_json::from_str::<serde_json::Value>(json).unwrap();
    for round in 0..2000 {
        let mut payload: Vec<u8> =
            (0..3).flat_map(|_| rng.choice(&payloads).unwrap().clone()).collect();
        if round % 4 != 0 {
            *rng.choice(&mut payload).unwrap() = rng.u8(..);
        }
        match (
            decode(&schema, &payload),
            DynamicMessage::decode(first_message(&schema), &payload[..]),
        ) {
            (Ok(json), Ok(oracle)) if !json.contains(types::UNKNOWN_FIELDS) => {
                assert_eq!(tree(&json), tree(&decode(&schema, &oracle.encode_to_vec()).unwrap()));
                accepted += 1;
            }
            (Ok(json), _) => assert_eq!(encode(&schema, &json).err(), None, "{json}"),
            (Err(error), _) => assert!(round % 4 != 0, "{error}"),
        }
    }
    assert!(accepted > 600, "{accepted}");
}

/// Returns a choice among the members of a value.
fn some_fields(value: &serde_json::Value, rng: &mut fastrand::Rng) -> Fields {
    let mut fields = Fields::NONE;
    if rng.u8(..8) == 0 {
        return Fields::All;
    }
    for (name, member) in value.as_object().into_iter().flatten() {
        if rng.bool() {
            fields.add_child(Some(name.as_str())).add(&some_fields(member, rng));
        }
    }
    for item in value.as_array().into_iter().flatten() {
        fields.add_child(None).add(&some_fields(item, rng));
    }
    fields
}

/// Removes the members that `fields` does not use.
fn prune(value: &mut serde_json::Value, fields: &Fields) {
    if let Some(members) = value.as_object_mut() {
        members.retain(|name, _| fields.member(name).is_some());
        for (name, member) in members {
            prune(member, fields.member(name).unwrap());
        }
    }
    for item in value.as_array_mut().into_iter().flatten() {
        prune(item, fields.items());
    }
}

#[test]
fn unused_fields_change_neither_the_others_nor_the_errors() {
    const NESTED: &str = "message Outer { optional Inner one = 1; repeated Inner many = 2; \
        map<int32, Inner> by_id = 3; repeated group Line = 7 { required int32 n = 1; } } \
        message Inner { required int32 a = 1; repeated fixed32 b = 2 [packed = true]; \
        required string c = 3; }";
    const NESTED_VALUES: &[&str] = &[
        r#"{"one":{"a":1,"b":[1,2],"c":"x"},"many":[{"a":2,"c":""}],"line":[{"n":1}]}"#,
        r#"{"by_id":{"1":{"a":1,"c":"x"}},"@unknown":"mAYB"}"#,
    ];
    let mut rng = fastrand::Rng::with_seed(2);
    for (text, values) in [(ALL_TYPES, VALUES), (NESTED, NESTED_VALUES)] {
        let schema = parse(text);
        let payloads = Vec::from_iter(values.iter().map(|json| encode(&schema, json).unwrap()));
        let decode_only = |fields: &Fields, payload: &[u8]| {
            let mut out = Vec::new();
            let options = DecodeOptions { fields, ..DecodeOptions::default() };
            let outcome = schema.decode_with(options, payload, &mut out);
            let anomaly = outcome.map(|anomaly| anomaly.map(|it| it.error.to_string()));
            let value: serde_json::Value = serde_json::from_slice(&out).unwrap_or_default();
            (anomaly.map_err(|error| error.to_string()), value)
        };
        let (_, nothing) = decode_only(&Fields::NONE, &payloads[0]);
        assert_eq!(nothing.to_string(), "{}");

        for _ in 0..3000 {
            let mut payload: Vec<u8> =
                (0..2).flat_map(|_| rng.choice(&payloads).unwrap().clone()).collect();
            for _ in 0..rng.u8(..3) {
                let at = rng.usize(..payload.len());
                payload[at] = if rng.bool() { rng.u8(..) } else { rng.u8(..0x30) };
            }
            let (expected, mut whole) = decode_only(&Fields::All, &payload);
            let fields = some_fields(&whole, &mut rng);
            let (outcome, mut part) = decode_only(&fields, &payload);
            prune(&mut whole, &fields);
            prune(&mut part, &fields);
            assert_eq!((outcome, part), (expected, whole), "{fields:?} of {payload:?}");
        }
    }
}

#[test]
fn mismatches_name_the_field_and_the_type() {
    let schema = parse(ALL_TYPES);
    let old = parse(PROTO2);
    for (json, expected) in [
        (
            r#"{"lists":{"items":[{},{"i32":2147483648}]}}"#,
            "field lists.items[1].i32: expected int32, found 2147483648",
        ),
        (r#"{"lists":{"by_id":{"x":{}}}}"#, "field lists.by_id.x: expected int64, found \"x\""),
        (r#"{"i64":1.5}"#, "field i64: expected int64, found 1.5"),
        (r#"{"float":1e39}"#, "field float: expected float, found 1e39"),
        (r#"{"color":"red"}"#, "field color: expected enum t.Color (BLUE, RED), found \"red\""),
        (
            r#"{"flag":true,"child":{}}"#,
            "field child: expected no value, because 'flag' is in the same oneof, found an object",
        ),
        (
            r#"{"long_name":"","longName":""}"#,
            "field longName: expected one value, found a second one",
        ),
        (r#"{"nope":1}"#, "field nope: expected a field of t.All, found an unknown name"),
        (
            r#"{"time":1}"#,
            "field time: expected google.protobuf.Timestamp (such as \"2026-01-31T12:00:00Z\"), \
             found 1",
        ),
    ] {
        assert_eq!(encode(&schema, json).unwrap_err(), expected);
    }
    assert_eq!(
        schema.decode(b"\x7a\x02\x0a\x00", &mut Vec::new()).unwrap().unwrap().error.to_string(),
        "field child.i32: expected int32, found wire type 2"
    );
    let missing = "field id: expected string, found no value for this required field";
    assert_eq!([encode(&old, "{}").unwrap_err(), decode(&old, b"").unwrap_err()], [missing; 2]);
}

#[test]
fn csv_cells_take_the_type_of_their_field() {
    let schema = parse(ALL_TYPES);
    let mut out = Vec::new();
    let row = br#"{"i32":"","i64":" 1e3","long_name":" 007","color":"-1","json":"[1]","wrapped":"TRUE","price":"0.10"}"#;
    schema.encode(row, Scalars::CsvCells, &mut out).unwrap();
    assert_eq!(
        decode(&schema, &out).unwrap(),
        r#"{"i64":1000,"long_name":" 007","color":"BLUE","json":[1.0],"wrapped":true,"price":0.10}"#
    );
}

#[test]
fn records_nest_100_messages_deep() {
    let schema = parse("message M { map<string, M> m = 1; optional M n = 2; }");
    let nested =
        |depth| format!("{}{{\"m\":{{}}}}{}", r#"{"m":{"k":"#.repeat(depth), "}}".repeat(depth));
    let deepest = encode(&schema, &nested(99)).unwrap();
    assert_eq!(decode(&schema, &deepest), Ok(nested(99)));
    let mut deeper = Vec::new();
    prost_reflect::prost::encoding::bytes::encode(2, &deepest, &mut deeper);
    assert!(decode(&schema, &deeper).unwrap_err().contains("at most 100 levels"));
    assert!(encode(&schema, &nested(100)).unwrap_err().contains("at most 100 levels"));
}

#[test]
fn text_and_descriptors_convert_both_ways() {
    let connect = r#"syntax = "proto3"; message M { int32 a = 1 [(confluent.field_meta) = { params: [{key: "k", value: "v"}], tags: ["PII"] }]; }"#;
    for (text, excerpt) in [
        (ALL_TYPES, "  map<int64, .t.All> by_id = 4;\n"),
        (
            PROTO2,
            r#"[(p.rule) = {level: LOW, weights: [{key: "a", value: 2.0}, {key: "b", value: 1.0}]}, default = "a\x09b", json_name = "ID"]"#,
        ),
        (connect, r#"{params: [{key: "k", value: "v"}], tags: ["PII"]}"#),
    ] {
        let schema = parse(text);
        let converted = parse(&schema.serialized().unwrap());
        assert_eq!(schema.stored(), text);
        assert!(converted.stored().contains(excerpt), "{converted:?}");
        assert!(converted.downcast::<ProtobufSchema>().unwrap().has_options);
        assert_eq!(converted.identity(), schema.identity());
    }
    // Clients that do not skip known types register these.
    for file in prost_reflect::DescriptorPool::global().files() {
        assert!(
            parse(&STANDARD.encode(file.encode_to_vec()))
                .stored()
                .contains("package google.protobuf")
        );
    }
}

#[test]
fn identity_ignores_spelling_only() {
    let identity = |body: &str| parse(&format!("syntax = 'proto3'; package p; {body}")).identity();
    let base = identity("message A { B b = 1; int32 c_d = 2; } message B {}");
    assert_eq!(
        base,
        identity("// note\nmessage A{int32 c_d=0x2 [json_name='cD'];.p.B b=1;}message B{}")
    );
    assert_ne!(base, identity("message B {} message A { B b = 1; int32 c_d = 2; }"));
    assert_ne!(
        base,
        identity("message A { B b = 1; int32 c_d = 2 [deprecated = true]; } message B {}")
    );
    assert_ne!(
        base,
        identity("message A { B b = 1; int32 c_d = 2 [(undeclared) = 1]; } message B {}")
    );
}

#[test]
fn map_entries_count_in_message_indexes_only_if_a_descriptor_had_them() {
    let text = "syntax = 'proto3'; message A {} message B { map<string, A> m = 1; message C {} }";
    let as_protoc = protox::file::File::from_source("b.proto", text)
        .unwrap()
        .file_descriptor_proto()
        .encode_to_vec();
    let from_text = parse(text);
    let from_descriptor = parse(&parse(&STANDARD.encode(as_protoc)).stored());
    assert_ne!(from_text.identity(), from_descriptor.identity());
    assert_eq!(from_text.normalized(), from_descriptor.normalized());
    assert_eq!(from_text.incompatibilities(&from_descriptor), []);
    assert_eq!(from_text.with_message(Some("B.C")).unwrap().message_indexes().unwrap(), [1, 0]);
    assert_eq!(
        from_descriptor.with_message(Some("B.C")).unwrap().message_indexes().unwrap(),
        [1, 1]
    );
}

#[test]
fn public_imports_are_transitive() {
    let files = [
        ("a", "import public 'b';"),
        ("b", "import public 'c';"),
        ("c", "import public 'd';"),
        ("d", "message D {}"),
    ];
    assert_eq!(parse_with("import 'a'; message M { optional D d = 1; }", &files).err(), None);
}

#[test]
fn invalid_schemas_are_rejected_with_a_reason() {
    for (text, expected) in [
        (" ", "the schema is empty"),
        (&STANDARD.encode(b"\x22\x04\x0a\x02.A"), "'.A' is not a valid name"),
        ("nonsense", "expected .proto text or a base64"),
        ("edition = '2023';", "editions are not supported"),
        ("message A {\n optional int32 a 1; }", "line 2, column 19: expected"),
        (
            "message A { map<int32, A> m = 1; message B {\n optional C c = 1; } }",
            "line 2, column 11: name 'C' is not defined",
        ),
        ("import 'b.proto';", "import \"b.proto\": not found"),
        ("import 'loop.proto';", "the imports form a cycle"),
        ("message A { option map_entry = true; }", "map entry 'A' needs"),
        (&format!("{}{}", "message A {".repeat(40), "}".repeat(40)), "nested"),
        (&format!("option (a) = {{ s: '\">' {} }};", "a <".repeat(5000)), "nested more than 16"),
        (&format!("option (a){} = 1;", ".a".repeat(17)), "nested more than 16"),
        (&format!("package {};", "a".repeat(2000)), "longer than 1024 bytes"),
    ] {
        let error = parse_with(text, &[("loop.proto", "import 'loop.proto';")]).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn damaged_descriptors_are_rejected_or_can_be_stored() {
    let text = "syntax = 'proto3'; package p; enum E { Z = 0; }
                message A { map<int32, E> m = 1; oneof o { A a = 2; } optional E e = 3 [deprecated = true]; reserved 9; message B {} }";
    let bytes = STANDARD.decode(parse(text).serialized().unwrap()).unwrap();
    let mut rng = fastrand::Rng::with_seed(2);
    for _ in 0..500 {
        let mut bytes = bytes.clone();
        *rng.choice(&mut bytes).unwrap() ^= 1 << rng.u8(..8);
        if let Ok(schema) = parse_with(&STANDARD.encode(bytes), &[]) {
            assert_eq!(parse(&schema.normalized()).normalized(), schema.normalized());
        }
    }
}

#[test]
fn compatibility_follows_confluent() {
    let schema =
        |body: &str| parse(&format!("message M {{ {body} }} message N {{}} enum E {{ Z = 0; }}"));
    for (writer, reader, expected) in [
        (
            "optional int32 a = 1; optional M m = 2;",
            "optional E renamed = 1; optional M added = 3;",
            "",
        ),
        (
            "optional string a = 1; optional M m = 2;",
            "repeated bytes a = 1; repeated M m = 2; message Added {}",
            "",
        ),
        (
            "optional int32 a = 1; map<int32, M> m = 3;",
            "oneof o { int64 a = 1; M b = 2; } map<int64, M> renamed = 3;",
            "",
        ),
        ("optional int32 a = 1;", "oneof o { sint32 a = 1; }", "FIELD_SCALAR_KIND_CHANGED #/M/1"),
        (
            "map<int32, float> a = 1;",
            "map<int32, double> a = 1;",
            "FIELD_SCALAR_KIND_CHANGED #/M/AEntry/2",
        ),
        ("optional bytes a = 1;", "optional M a = 1;", "FIELD_KIND_CHANGED #/M/1"),
        ("map<int32, M> a = 1;", "repeated M a = 1;", "FIELD_KIND_CHANGED #/M/1"),
        ("optional M a = 1;", "optional N a = 1;", "FIELD_NAMED_TYPE_CHANGED #/M/1"),
        ("optional int32 a = 1;", "repeated int32 a = 1;", "FIELD_NUMERIC_LABEL_CHANGED #/M/1"),
        (
            "required M a = 1;",
            "required M b = 2;",
            "REQUIRED_FIELD_REMOVED #/M/1, REQUIRED_FIELD_ADDED #/M/2",
        ),
        ("message Inner {}", "", "MESSAGE_REMOVED #/M/Inner"),
        ("oneof o { M a = 1; M b = 2; }", "oneof o { M a = 1; }", "ONEOF_FIELD_REMOVED #/M/o/2"),
        (
            "optional M a = 1; optional M b = 2;",
            "oneof o { M a = 1; M b = 2; }",
            "MULTIPLE_FIELDS_MOVED_TO_ONEOF #/M/o",
        ),
        (
            "optional M a = 1; oneof o { M b = 2; }",
            "oneof o { M a = 1; M b = 2; }",
            "FIELD_MOVED_TO_EXISTING_ONEOF #/M/o",
        ),
    ] {
        let reasons = schema(reader).incompatibilities(&schema(writer));
        assert_eq!(
            reasons
                .iter()
                .map(|reason| format!("{} {}", reason.kind, reason.path))
                .collect::<Vec<_>>()
                .join(", "),
            expected
        );
    }
    assert_eq!(
        parse("package a;").incompatibilities(&parse("package b;"))[0].kind,
        "PACKAGE_CHANGED"
    );
    let [reader, writer] = ["string", "int32"].map(|name| {
        let imported =
            parse(&format!("message B {{ optional {name} id = 1; }}")).serialized().unwrap();
        parse_with("import 'b.proto'; message A { optional B b = 1; }", &[("b.proto", &imported)])
            .unwrap()
    });
    assert_eq!(
        reader.incompatibilities(&writer)[0].message,
        "field 'id' is string for the reader and int32 for the writer"
    );
}
