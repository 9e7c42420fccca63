//! Examples for Avro: parsing, canonical forms, the JSON mapping and compatibility.

use super::*;

const DECIMAL: &str = "{`type`:`bytes`,`logicalType`:`decimal`,`precision`:50,`scale`:2}";
const SMALL_DECIMAL: &str =
    "{`type`:`fixed`,`name`:`D`,`size`:3,`logicalType`:`decimal`,`precision`:4,`scale`:2}";
const TIMESTAMP: &str = "{`type`:`long`,`logicalType`:`timestamp-millis`}";
const DATE: &str = "{`type`:`int`,`logicalType`:`date`}";
const INTS: &str = "{`type`:`array`,`items`:`int`}";
const COLOR: &str = "{`type`:`enum`,`name`:`Color`,`symbols`:[`RED`,`BLUE`]}";
const ORDER: &str = "{`type`:`record`,`name`:`shop.Order`,`fields`:[{`name`:`id`,`type`:`long`},{`name`:`note`,`type`:[`null`,`string`]},
    {`name`:`items`,`default`:[],`type`:{`type`:`array`,`items`:[`null`,{`type`:`record`,`name`:`Item`,`fields`:[{`name`:`price`,`type`:`double`}]}]}}]}";

fn record(name: &str, fields: &str) -> String {
    format!("{{`type`:`record`,`name`:`{name}`,`fields`:[{fields}]}}")
}

#[test]
fn text_is_not_taken_for_the_bytes_of_a_decimal() {
    let schema = avro(DECIMAL);
    let encode =
        |text: &str| converted(&schema, &serde_json::Value::from(text).to_string(), Scalars::Typed);
    for text in ["", "\n", "£5", "5\r", "½", "néant", "1\u{a0}000", "\u{80}5", "1.", ".5"] {
        assert_contains(&encode(text), "expected decimal");
    }
    for stray in ('\0'..='\u{100}').filter(|c| !c.is_ascii_digit() && !matches!(c, '-' | '`')) {
        for text in ["12", "12.00"]
            .iter()
            .flat_map(|number| [format!("{stray}{number}"), format!("{number}{stray}")])
        {
            let result = encode(&text);
            assert!(
                result == "12.00" || result.starts_with("expected decimal"),
                "{text:?}: {result}"
            );
        }
    }
}

#[test]
fn avro_json_wraps_unions_and_ignores_logical_types() {
    let nullable = |inner: &str| format!("[`null`,{inner}]");
    let rows = [
        (nullable("`string`"), "null", "00"),
        (nullable("`string`"), "{`string`:`a`}", "020261"),
        (nullable(COLOR), "{`Color`:`BLUE`}", "0202"),
        (nullable(INTS), "{`array`:[1]}", "02020200"),
        (nullable(DATE), "{`int`:3}", "0206"),
        // As plain JSON, this number would be refused as seconds, and these strings as text.
        (TIMESTAMP.to_owned(), "1700000000", "80c49fd50c"),
        (DECIMAL.to_owned(), "`12`", "043132"),
        (nullable(SMALL_DECIMAL), "{`D`:`1.5`}", "02312e35"),
        (
            ORDER.to_owned(),
            "{`id`:1,`note`:{`string`:`a`},`items`:[null,{`shop.Item`:{`price`:0.5}}]}",
            "02020261040002000000000000e03f00",
        ),
    ];
    let options = crate::schema::DecodeOptions { is_standard_json: true, ..Default::default() };
    for (schema, json, expected) in rows {
        let schema = avro(schema);
        let mut payload = Vec::new();
        schema.encode(quoted(json).as_bytes(), Scalars::AvroJson, &mut payload).expect(json);
        assert_eq!(hex::encode(&payload), expected, "{json}");
        let mut printed = Vec::new();
        schema.decode_with(options, &payload, &mut printed).expect(json);
        assert_eq!(String::from_utf8_lossy(&printed), quoted(json));
    }

    // Without a wrapper, the rules of plain JSON apply.
    assert_eq!(converted(&avro(nullable("`string`")), "`a`", Scalars::AvroJson), "`a`");
    assert_eq!(converted(&avro(nullable(DECIMAL)), "`12.50`", Scalars::AvroJson), "12.50");
}

#[test]
fn payloads_print_as_plain_json() {
    let rows = [
        ("`long`", "ffffffffffffffffff01", "-9223372036854775808"),
        ("`float`", "cdcccc3d", "0.1"),
        ("`double`", "000000000000f0ff", "`-Infinity`"),
        ("`bytes`", "0641ff00", "`A\\u00ff\\u0000`"),
        (INTS, "03040204020600", "[1,2,3]"),
        (ORDER, "0202026100", "{`id`:1,`note`:`a`,`items`:[]}"),
        ("[`int`,`long`,`string`]", "0202", "{`long`:1}"),
        ("[`int`,`long`,`string`]", "0400", "``"),
        ("[`null`,`float`]", "020000c07f", "`NaN`"),
        ("[`string`,`float`]", "020000c07f", "{`float`:`NaN`}"),
        (DECIMAL, "02fb", "-0.05"),
        (
            DECIMAL,
            "22ff00000000000000000000000000000000",
            "-3402823669209384634633746074317682114.56",
        ),
        ("{`type`:`bytes`,`logicalType`:`big-decimal`}", "06027b02", "12.3"),
        ("{`type`:`bytes`,`logicalType`:`decimal`,`precision`:1,`scale`:2}", "0241", "`A`"),
        (DATE, "da05", "`1971-01-01`"),
        (DATE, "feffffff0f", "2147483647"),
        (TIMESTAMP, "01", "`1969-12-31T23:59:59.999Z`"),
        (
            "{`type`:`long`,`logicalType`:`local-timestamp-nanos`}",
            "02",
            "`1970-01-01T00:00:00.000000001`",
        ),
        ("{`type`:`long`,`logicalType`:`time-micros`}", "02", "`00:00:00.000001`"),
        (
            "{`type`:`fixed`,`name`:`U`,`size`:16,`logicalType`:`uuid`}",
            "000102030405060708090a0b0c0d0e0f",
            "`00010203-0405-0607-0809-0a0b0c0d0e0f`",
        ),
        (
            "{`type`:`fixed`,`name`:`D`,`size`:12,`logicalType`:`duration`}",
            "010000000200000003000000",
            "{`months`:1,`days`:2,`milliseconds`:3}",
        ),
        (
            ORDER,
            "0200040002",
            "field items[1].price: expected double, found the end of the payload",
        ),
        (COLOR, "04", "expected enum Color (RED, BLUE), found index 2"),
        (SMALL_DECIMAL, "002710", "100.00"),
        ("`string`", "02ff", "`\u{fffd}`"),
        ("`string`", "feffffffffffffffff01", "expected string, found the end of the payload"),
        ("`long`", "ffffffffffffffffff02", "expected long, found a number of more than 64 bits"),
        ("`int`", "800100", "64: expected a payload of 2 bytes, found 3 bytes"),
    ];
    check(&rows, |schema, hex| {
        let payload = hex::decode(hex).expect("hex");
        decoded(&avro(schema), &payload)
    });
}

#[test]
fn json_is_encoded_exactly_or_rejected() {
    let events =
        format!("[{},{}]", record("A", ""), record("B", "{`name`:`b`,`type`:`int`,`default`:0}"));
    let rows = [
        (ORDER, " { `id` : 1e3 }\r\n", "{`id`:1000,`note`:null,`items`:[]}"),
        (
            ORDER,
            "{`items`:[{`shop.Item`:{`price`:2}}],`note`:{`string`:`a`},`id`:1}",
            "{`id`:1,`note`:`a`,`items`:[{`price`:2.0}]}",
        ),
        (
            ORDER,
            "{`id`:1,`items`:[null,{`price`:`x`}]}",
            "field items[1].price: expected double, found `x`",
        ),
        (
            ORDER,
            "{`id`:1,`nots`:null}",
            "field nots: expected a field of record shop.Order, found an unknown field",
        ),
        (ORDER, "{`id`:1,`id`:2}", "field id: expected one value, found a duplicate key"),
        (ORDER, "{`id`:1,`note`:2}", "field note: expected null or string, found 2"),
        (ORDER, "{}", "field id: expected long, found no value"),
        (ORDER, "{`id`:1} x", "expected JSON.."),
        ("`long`", "9223372036854775808", "expected long.."),
        ("`long`", "1e2000000000", "expected long.."),
        ("`int`", "2147483648", "expected int.."),
        ("`int`", "1.5", "expected int.."),
        ("`float`", "1e39", "expected float.."),
        ("`bytes`", "`€`", "expected bytes.."),
        ("[`float`,`double`,`long`]", "9007199254740993", "{`long`:9007199254740993}"),
        ("[`float`,`double`,`long`]", "0.123456789012", "{`double`:0.123456789012}"),
        (&events, "{`b`:1}", "{`B`:{`b`:1}}"),
        (&events, "{`b`:true}", "field b: expected int, found true"),
        (
            &events,
            "{}",
            "expected a union wrapper such as {`A`: ...}, found an object that matches both A and \
             B",
        ),
        (DECIMAL, "`12.5`", "12.50"),
        (DECIMAL, "`\\u0004\\u00d2`", "12.34"),
        (&format!("[`null`,{DECIMAL}]"), "{`bytes`:`1`}", "0.49"),
        (
            DECIMAL,
            "`1`",
            "expected decimal(50,2), found `1` (write it as a number, without quotes)",
        ),
        (SMALL_DECIMAL, "`12`", "12.00"),
        (&format!("[`null`,{DECIMAL}]"), "`12`", "12.00"),
        (&format!("[`null`,{DECIMAL}]"), "{`bytes`:`1.`}", "125.90"),
        (&format!("[`null`,{DECIMAL}]"), "{`bytes`:`1.5`}", "expected decimal.."),
        (DECIMAL, "`12,50`", "expected decimal.."),
        (DECIMAL, "1.005", "expected decimal.."),
        (SMALL_DECIMAL, "100", "expected decimal.."),
        (TIMESTAMP, "1714564800000", "`2024-05-01T12:00:00.000Z`"),
        (TIMESTAMP, "`2024-05-01 14:00:00+02:00`", "`2024-05-01T12:00:00.000Z`"),
        (TIMESTAMP, "`9999-12-31T23:59:59Z`", "`9999-12-31T23:59:59.000Z`"),
        (TIMESTAMP, "`2024-05-01T12:00:00`", "expected timestamp-millis.."),
        (TIMESTAMP, "`2024-05-01T12:00:00.0001Z`", "expected timestamp-millis.."),
        (DATE, "`2024-05-01T12:00`", "expected date (such as `1970-01-31`).."),
        (
            &record("R", &format!("{{`name`:`a`,`type`:{DECIMAL},`default`:`1`}}")),
            "{}",
            "{`a`:0.49}",
        ),
        (
            &record("R", "{`name`:`a`,`type`:[`double`,`int`],`default`:1}"),
            "{}",
            "{`a`:{`double`:1.0}}",
        ),
        (
            &record("R", "{`name`:`a`,`type`:`int`,`default`:null}"),
            "{}",
            "field a: expected int, found no value, and the schema's default..",
        ),
    ];
    check(&rows, |schema, json| converted(&avro(schema), json, Scalars::Typed));
}

#[test]
fn csv_cells_take_their_types_from_the_schema() {
    let rows = [
        ("`long`", " 007 ", "{`a`:7}"),
        ("`string`", "007", "{`a`:`007`}"),
        ("`boolean`", "TRUE", "{`a`:true}"),
        ("`string`", "", "{`a`:``}"),
        ("[`string`,`null`]", "", "{`a`:null}"),
        ("[`null`,`double`]", "1.5", "{`a`:1.5}"),
        ("[`int`,`long`]", "{\\`long\\`:1}", "{`a`:{`long`:1}}"),
        ("`int`,`default`:3", "", "{`a`:3}"),
        (
            "{`type`:`bytes`,`logicalType`:`decimal`,`precision`:`9`,`scale`:2.0}",
            "12",
            "{`a`:12.00}",
        ),
        (DECIMAL, "12", "{`a`:12.00}"),
        (DATE, "2024-05-01", "{`a`:`2024-05-01`}"),
        (TIMESTAMP, "1714564800000", "{`a`:`2024-05-01T12:00:00.000Z`}"),
        (INTS, "[1, 2]", "{`a`:[1,2]}"),
        (DATE, "45413", "field a: expected date.."),
        ("`int`", "", "field a: expected int, found no value"),
        ("`double`", "1,5", "field a: expected double, found `1,5`"),
    ];
    check(&rows, |field, cell| {
        converted(
            &avro(record("R", &format!("{{`name`:`a`,`type`:{field}}}"))),
            &format!("{{`a`:`{cell}`}}"),
            Scalars::CsvCells,
        )
    });
}

#[test]
fn spelling_does_not_change_the_identity() {
    let stored = "{`type`:`record`,`name`:`R`,`namespace`:`n`,`doc`:`d`,`fields`:[{`name`:`a`,`type`:[`string`,`R`],`default`:`x`},{`name`:`b`,`type`:{`type`:`fixed`,`name`:`F`,`size`:1}},{`name`:`c`,`type`:{`type`:`int`,`z`:1,`y`:2}}]}";
    let respelled = "\u{feff}{`fields`: [{`default`:`x`, `type`:[{`type`:`string`}, `n.R`], `name`:`a`, `order`:`ascending`},
        {`name`:`b`,`type`:{`size`:1,`type`:`fixed`,`name`:`F`,`namespace`:`n`}}, {`name`:`c`,`type`:{`z`:1,`y`:2,`type`:`int`}}],
        `name`:`n.R`, `namespace`:`ignored`, `aliases`:[], `doc`:`\\u0064`, `type`:`record`}";
    let sorted = stored.replace("`z`:1,`y`:2", "`y`:2,`z`:1");
    assert_eq!(avro(respelled).stored(), quoted(stored));
    assert_eq!(avro(respelled).normalized(), quoted(&sorted));
    assert_eq!(avro(respelled).identity(), avro(sorted).identity());
    for (old, new) in
        [("`d`", "`e`"), ("`x`", "`y`"), ("`z`:1", "`z`:2"), ("`F`", "`F`,`namespace`:``")]
    {
        assert_ne!(avro(stored.replace(old, new)).identity(), avro(stored).identity(), "{new}");
    }
}

#[test]
fn names_resolve_to_references_and_invalid_schemas_are_explained() {
    let rows = [
        ("[`null`, `shop.Item`]", ORDER, "[`null`,`shop.Item`]"),
        (COLOR, COLOR, COLOR),
        (
            "/* é ` */ {`type`:`int`, // note\n`see`:`a//b`}",
            "`int` // note",
            "{`type`:`int`,`see`:`a//b`}",
        ),
        ("/*\n*/ `int` /*/", COLOR, "invalid JSON: trailing characters at line 2.."),
        ("`int`", "{", "reference 'other': invalid JSON.."),
        (&record("R", "{`name`:`a`,`type`:`Item`}"), ORDER, "field 'a': unknown type 'Item'.."),
        (&record("R", "{`name`:`a`}"), ORDER, "field 'a': `type` is missing"),
        (
            &record("R", "{`name`:`a`,`type`:`int`},{`name`:`a`,`type`:`int`}"),
            ORDER,
            "duplicate field 'a'",
        ),
        (&record("a-b", ""), ORDER, "invalid name 'a-b'.."),
        (&format!("[{COLOR},{COLOR}]"), ORDER, "type 'Color' is already defined.."),
        (&format!("[`int`,{DATE}]"), ORDER, "duplicate union branch 'int'"),
        ("[[]]", ORDER, "a union cannot contain another union"),
        (
            "{`type`:`fixed`,`name`:`F`,`size`:-1}",
            ORDER,
            "`size` must be a non-negative integer, found -1",
        ),
    ];
    check(&rows, |text, other| {
        parse(SchemaType::Avro, text, &[("other", other)])
            .map_or_else(|error| error, |schema| schema.stored())
            .replace('"', "`")
    });
}

#[test]
fn compatibility_follows_schema_resolution() {
    let one_field = record("R", "{`name`:`a`,`type`:`int`}");
    let rows = [
        ("`double`", "[`int`,`float`]", ""),
        ("`int`", "`long`", "TYPE_MISMATCH /"),
        ("[`null`,`int`]", "[`int`,`string`]", "MISSING_UNION_BRANCH /1"),
        (&one_field, &record("other.R", ""), "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0"),
        (&record("R", "{`name`:`b`,`type`:`int`,`default`:0}"), &one_field, ""),
        (
            &record("R", "{`name`:`b`,`type`:`string`,`aliases`:[`a`]}"),
            &one_field,
            "TYPE_MISMATCH /fields/0/type",
        ),
        (&record("S", ""), &one_field, "NAME_MISMATCH /name"),
        (
            "{`type`:`enum`,`name`:`E`,`aliases`:[`Color`],`symbols`:[`RED`]}",
            COLOR,
            "MISSING_ENUM_SYMBOLS /symbols",
        ),
        ("{`type`:`enum`,`name`:`Color`,`symbols`:[`RED`],`default`:`RED`}", COLOR, ""),
        ("{`type`:`fixed`,`name`:`D`,`size`:4}", SMALL_DECIMAL, "FIXED_SIZE_MISMATCH /size"),
    ];
    check(&rows, |reader, writer| verdict(&avro(reader), &avro(writer)));
}

#[test]
fn an_invalid_default_counts_as_none() {
    const MISSING: &str = "READER_FIELD_MISSING_DEFAULT_VALUE /fields/0";
    let inner =
        record("S", "{`name`:`a`,`type`:`int`,`default`:1},{`name`:`b`,`type`:[`null`,`int`]}");
    let rows = [
        ("`string`", "null", MISSING),
        ("[`string`,`null`]", "null", ""),
        ("[`null`,`string`]", "`null`", ""),
        ("[`null`,`int`]", "`1`", MISSING),
        ("`int`", "1.0", MISSING),
        ("`int`", "3000000000", MISSING),
        ("`long`", "3000000000", ""),
        ("`double`", "1", ""),
        ("`double`", "`NaN`", ""),
        ("`boolean`", "`false`", MISSING),
        (DATE, "`2020-01-01`", MISSING),
        (COLOR, "`RED`", ""),
        (COLOR, "`PINK`", MISSING),
        ("{`type`:`array`,`items`:`int`}", "[1,`2`]", MISSING),
        ("{`type`:`map`,`values`:`int`}", "{`a`:1}", ""),
        (&inner, "{`b`:1}", ""),
        (&inner, "{}", MISSING),
        ("`R`", "{}", MISSING),
    ];
    check(&rows, |field_type, default| {
        verdict(
            &avro(record("R", &format!("{{`name`:`f`,`type`:{field_type},`default`:{default}}}"))),
            &avro(record("R", "")),
        )
    });
}

#[test]
fn a_verdict_that_assumed_a_failed_pair_is_not_reused() {
    let inner = format!(
        "{{`name`:`inner`,`type`:{}}}",
        record("Inner", "{`name`:`outer`,`type`:[`null`,`Outer`]}")
    );
    let root = |first: String| {
        avro(record(
            "Root",
            &format!("{{`name`:`a`,`type`:{first}}},{{`name`:`b`,`type`:`Inner`}}"),
        ))
    };
    let reader = root(format!(
        "[{},{}]",
        record("Outer", &format!("{inner},{{`name`:`new`,`type`:`int`}}")),
        record("lenient.Outer", "")
    ));
    assert_contains(
        &verdict(&reader, &root(record("Outer", &inner))),
        "MISSING_UNION_BRANCH /fields/1/",
    );
}
