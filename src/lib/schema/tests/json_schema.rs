//! Examples for JSON Schema: references, validation, CSV cells and compatibility.

use super::*;

const ORDER: &str = "{`type`:`object`,`required`:[`id`],`additionalProperties`:false,`properties`:{`id`:{`type`:`integer`},
    `note`:{`type`:[`string`,`null`]},`paid`:{`type`:`boolean`},`size`:{`enum`:[1,2]},`items`:{`$ref`:`#/definitions/items`}},
    `definitions`:{`items`:{`type`:`array`,`items`:{`oneOf`:[{`type`:`null`},{`type`:`object`,`properties`:{`price`:{`minimum`:0}}}]}}}}";
const DRAFT_2020: &str = "`$schema`:`https://json-schema.org/draft/2020-12/schema`";

#[test]
fn values_are_validated_and_keep_their_text() {
    let rows = [
        (
            ORDER,
            "{ `note`: `a \\` b`,\n `id`: 18446744073709551617 }",
            "{`note`:`a \\` b`,`id`:18446744073709551617}",
        ),
        ("{`type`:`object`}", "{`unknown`: 1.10}", "{`unknown`:1.10}"),
        (ORDER, "{`id`:`1`}", "field id: expected integer, found `1`"),
        (ORDER, "{}", "field id: expected a required field, found no value"),
        (
            ORDER,
            "{`id`:1,`a b`:1}",
            "field [`a b`]: expected a property of the schema, found an unknown field",
        ),
        (
            ORDER,
            "{`id`:1,`items`:[null,{`price`:-1}]}",
            "field items[1].price: expected at least 0, found -1",
        ),
        (ORDER, "{`id`:1,`items`:[1]}", "field items[0]: expected null or object, found 1"),
        (ORDER, "{`id`:1}{", "expected JSON.."),
        (
            "{`$schema`:`urn:unknown`,`items`:[{`const`:1}]}",
            "[2]",
            "field [0]: expected 1, found 2",
        ),
        (
            "{`$schema`:`http://json-schema.org/draft-04/schema#`,`minimum`:1,`exclusiveMinimum`:true}",
            "1",
            "expected more than 1..",
        ),
        (
            &format!(
                "{{{DRAFT_2020},`$dynamicAnchor`:`a`,`type`:`array`,`items`:{{`$dynamicRef`:`#a`}}}}"
            ),
            "[[1]]",
            "field [0][0]: expected array..",
        ),
    ];
    check(&rows, |schema, json| converted(&json_schema(schema), json, Scalars::Typed));
    check(&rows, |schema, json| decoded(&json_schema(schema), quoted(json).as_bytes()));
}

#[test]
fn java_patterns_keep_their_meaning() {
    // The pattern, a string that matches and one that does not.
    for (pattern, matching, other) in [
        (r"^[\w-.]+$", "a-b.c", "a,b"),
        (r"^[\w-\.]+@([\w-]+\.)+[\w-]{2,4}$", "a.b@c-d.org", "a/b@c.org"),
        (r"^[+-\d]\_\<$", "-_<", ",_<"),
        (r"^\p{Alpha}\P{Digit}[\p{Punct}x-z]\Z", "ab[", "\u{e9}b["),
        (r"^\p{XDigit}\p{Alnum}$", "fz", "gz"),
        (r"(?i)^\Qa.b\E\h$", "A.B ", "axb "),
        (r"^[a-z&&[^x]][^a[b-c]]$", "ad", "xd"),
        (r"^(?>a+)(?=b)[\w-]++$", "aab-", "aac"),
    ] {
        for schema in [
            serde_json::json!({"pattern": pattern}),
            serde_json::json!({"items": {"pattern": pattern}, "$ref": "#/items"}),
        ] {
            let schema = json_schema(schema);
            assert_eq!(
                decoded(&schema, format!("{matching:?}").as_bytes()),
                format!("`{matching}`"),
                "{pattern}"
            );
            assert_contains(
                &decoded(&schema, format!("{other:?}").as_bytes()),
                "expected a string that matches",
            );
        }
    }
}

#[test]
fn forms_that_confluent_accepts_beyond_the_specification() {
    const DRAFT_4: &str = "`$schema`:`http://json-schema.org/draft-04/schema#`";
    let rows = [
        (
            "{`required`:[`a`,`a`],`type`:[`object`,`object`]}",
            "{}",
            "field a: expected a required field..",
        ),
        (&format!("{{{DRAFT_4},`required`:[],`enum`:[1,1],`exclusiveMinimum`:true}}"), "1", "1"),
        ("{`allOf`:[],`items`:[],`examples`:1,`$comment`:1,`minLength`:-1}", "[1]", "[1]"),
        ("{`anyOf`:[]}", "1", "expected.."),
        ("{`dependencies`:{`a`:[`b`,`b`]}}", "{`a`:1}", "field b: expected a required field.."),
        (
            "{`patternProperties`:{`^[\\\\w-.]$`:{`type`:`null`}}}",
            "{`-`:1}",
            "field -: expected null..",
        ),
        (
            "{`$ref`:`#/definitions/é«x»`,`definitions`:{`é«x»`:{`type`:`null`}}}",
            "1",
            "expected null..",
        ),
        (
            "{`type`:`null`,`definitions`:{`a`:{`type`:`int`},`b`:{`$ref`:`absent.json`}}}",
            "1",
            "expected null..",
        ),
        (&format!("{{{DRAFT_2020},`properties`:{{`a`:{{`$id`:`#/properties/a`}}}}}}"), "1", "1"),
        (
            "{`properties`:{`required`:{`const`:{`enum`:[]}}}}",
            "{`required`:{`enum`:[]}}",
            "{`required`:{`enum`:[]}}",
        ),
        (
            "{`$ref`:`#/definitions/a`,`definitions`:{`a`:{`type`:`int`}}}",
            "1",
            "invalid JSON Schema..",
        ),
        ("{`pattern`:`[a`}", "1", "invalid JSON Schema.."),
    ];
    check(&rows, |text, json| {
        parse(SchemaType::Json, text, &[])
            .map_or_else(|error| error, |schema| converted(&schema, json, Scalars::Typed))
    });
}

#[test]
fn csv_cells_take_their_types_from_the_schema() {
    let rows = [
        (
            ORDER,
            "{`id`:`1`,`note`:`2`,`paid`:`TRUE`,`size`:`2`,`items`:`[null]`}",
            "{`id`:1,`note`:`2`,`paid`:true,`size`:2,`items`:[null]}",
        ),
        (ORDER, "{`id`:`1`,`note`:``,`paid`:``}", "{`id`:1,`note`:null}"),
        (ORDER, "{`id`:`1,5`}", "field id: expected integer, found `1,5`"),
        (ORDER, "{`id`:`1`,`other`:``}", "field other: expected a property of the schema.."),
    ];
    check(&rows, |schema, json| converted(&json_schema(schema), json, Scalars::CsvCells));
}

#[test]
fn key_order_is_stored_but_is_not_part_of_the_identity() {
    let schema = json_schema("{ `type`: `number`, `maximum`: 1.50 }");
    assert_eq!(schema.stored(), quoted("{`type`:`number`,`maximum`:1.50}"));
    assert_eq!(schema.identity(), quoted("{`maximum`:1.50,`type`:`number`}"));
}

#[test]
fn only_given_references_are_resolved() {
    let references = [
        (
            "id.json",
            "{`$id`:`urn:shop:id`,`type`:`integer`,`definitions`:{`flag`:{`type`:`boolean`}}}",
        ),
        ("common/key.json", "{`$ref`:`id.json`}"),
        ("loop.json", "{`items`:{`$ref`:`deeper/loop.json`}}"),
    ];
    let directory = tempfile::tempdir().expect("a directory");
    std::fs::write(directory.path().join("local.json"), "{}").expect("a file");
    let rows = [
        ("{`$ref`:`id.json`}", "1", "1"),
        ("{`$ref`:`id.json#/definitions/flag`}", "1", "expected boolean.."),
        ("{`$ref`:`urn:shop:id`}", "true", "expected integer.."),
        (
            "{`$id`:`shop://schemas/order.json`,`allOf`:[{`$ref`:`common/key.json`}]}",
            "true",
            "expected integer..",
        ),
        (
            "{`$id`:`dir/order`,`items`:{`$ref`:`#/definitions/a`},`definitions`:{`a`:{`$ref`:`id.json`}}}",
            "[1]",
            "[1]",
        ),
        (
            "{`$ref`:`other.json`}",
            "1",
            "cannot resolve $ref 'other.json': add it as a reference; remote schemas are not \
             fetched",
        ),
        (
            &format!("{{`$ref`:`file://{}/local.json`}}", directory.path().display()),
            "1",
            "cannot resolve $ref..",
        ),
        ("{`$ref`:`#/missing`}", "1", "cannot resolve $ref.."),
        ("{`$ref`:`loop.json`}", "1", "cannot resolve $ref.."),
        (
            "{`properties`:{`a`:{`type`:`int`}}}",
            "1",
            "invalid JSON Schema: field properties.a.type: expected one of..",
        ),
        (&format!("{{{DRAFT_2020},`pattern`:`(`}}"), "1", "invalid JSON Schema.."),
        ("`string`", "1", "invalid JSON Schema.."),
    ];
    check(&rows, |text, json| {
        parse(SchemaType::Json, text, &references)
            .map_or_else(|error| error, |schema| converted(&schema, json, Scalars::Typed))
    });

    let with =
        |id| parse(SchemaType::Json, "{`items`:{`$ref`:`id`}}", &[("id", id)]).expect("valid");
    assert_eq!(
        verdict(&with("{`type`:`integer`}"), &with("{`type`:`number`}")),
        "TYPE_NARROWED #/items"
    );
}

#[test]
fn a_reader_may_be_wider_than_the_writer_but_not_narrower() {
    let closed = |members: &str| format!("`additionalProperties`:false,{members}");
    let object = "`type`:`object`";
    let property = "`properties`:{`a`:{`type`:`integer`}}";
    // The narrower schema, the wider one, and why the first cannot read the second.
    let rows = [
        ("`type`:`integer`", "`type`:`number`", "TYPE_NARROWED #/"),
        ("`type`:`string`", "", "TYPE_CHANGED #/"),
        ("`type`:`string`", "`type`:[`null`,`string`]", "SUM_TYPE_NARROWED #/"),
        (
            "`maxLength`:1,`minLength`:1",
            "`maxLength`:2",
            "MAX_LENGTH_DECREASED #/maxLength, MIN_LENGTH_ADDED #/minLength",
        ),
        ("`pattern`:`a`", "`type`:`string`", "PATTERN_ADDED #/pattern"),
        ("`minimum`:9007199254740993", "`minimum`:9007199254740992", "MINIMUM_INCREASED #/minimum"),
        ("`multipleOf`:0.3", "`multipleOf`:0.1", "MULTIPLE_OF_EXPANDED #/multipleOf"),
        ("`uniqueItems`:true", "`uniqueItems`:false", "UNIQUE_ITEMS_ADDED #/uniqueItems"),
        ("`const`:1", "`enum`:[2,1]", "ENUM_ARRAY_NARROWED #/enum"),
        (
            "`type`:`integer`,`enum`:[1]",
            "`type`:`integer`,`enum`:[1,2]",
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/, ENUM_ARRAY_NARROWED #/enum",
        ),
        ("`type`:`integer`,`enum`:[1]", "`type`:`integer`", "PRODUCT_TYPE_EXTENDED #/"),
        (
            "`oneOf`:[{`const`:1},{`const`:2}]",
            "`anyOf`:[{`const`:2},{`const`:1}]",
            "COMBINED_TYPE_CHANGED #/",
        ),
        (
            "`type`:[`null`,`integer`]",
            "`type`:[`null`,`number`]",
            "COMBINED_TYPE_SUBSCHEMAS_CHANGED #/, TYPE_NARROWED #/anyOf/1",
        ),
        ("`not`:{`type`:`number`}", "`not`:{`type`:`integer`}", "NOT_TYPE_EXTENDED #/"),
        (property, object, "OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a"),
        ("`properties`:{`a`:{`title`:`a`}}", object, ""),
        (
            &closed(object),
            &closed(property),
            "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL #/properties/a",
        ),
        (&closed(object), object, "ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties"),
        (
            &closed(property),
            &closed("`patternProperties`:{`^a`:{`type`:`number`}}"),
            "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN..",
        ),
        (
            "`additionalProperties`:{`const`:1}",
            object,
            "ADDITIONAL_PROPERTIES_NARROWED #/additionalProperties",
        ),
        (
            &format!("{property},`required`:[`a`]"),
            property,
            "REQUIRED_ATTRIBUTE_ADDED #/required/a",
        ),
        ("`properties`:{`a`:{`default`:1}},`required`:[`a`]", "`properties`:{`a`:{}}", ""),
        (
            &closed(&format!("{property},`required`:[`a`]")),
            "`additionalProperties`:{`type`:`integer`}",
            "REQUIRED_PROPERTY_ADDED_TO_UNOPEN..",
        ),
        (
            "`dependencies`:{`a`:[`b`,`c`]}",
            "`dependencies`:{`a`:[`b`]}",
            "DEPENDENCY_ARRAY_EXTENDED #/dependencies/a",
        ),
        (
            "`dependencies`:{`a`:{`minProperties`:2}}",
            object,
            "DEPENDENCY_SCHEMA_ADDED #/dependencies/a",
        ),
        (
            &format!("{DRAFT_2020},`unevaluatedProperties`:false"),
            object,
            "ADDITIONAL_PROPERTIES_REMOVED #/additionalProperties",
        ),
        (
            &format!("{DRAFT_2020},`contains`:{{}},`maxContains`:1"),
            "`contains`:{}",
            "MAX_CONTAINS_ADDED #/maxContains",
        ),
        (
            &format!("{property},`required`:[`a`]"),
            object,
            "REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL #/properties/a",
        ),
        (
            "`properties`:{`a`:{`$ref`:`#/$defs/a`}},`required`:[`a`],`$defs`:{`a`:{`default`:1}}",
            "`properties`:{`a`:{}}",
            "",
        ),
        ("`type`:`string`,`connect.type`:`bytes`", "`type`:`number`,`connect.type`:`bytes`", ""),
        ("`enum`:[]", "`enum`:[1]", "TYPE_CHANGED #/"),
        ("`items`:{`const`:1}", "`type`:`array`", "SCHEMA_ADDED #/items"),
        ("`items`:[{},{`const`:1}]", "`items`:[{}]", "ITEM_ADDED_TO_OPEN_CONTENT_MODEL #/items/1"),
        (
            &format!("{DRAFT_2020},`prefixItems`:[true],`items`:false"),
            "`items`:[{},{}],`additionalItems`:false",
            "ITEM_REMOVED_FROM_CLOSED..",
        ),
        ("`items`:{`$ref`:`#`},`maxItems`:1", "`items`:{`$ref`:`#`}", "MAX_ITEMS_ADDED #/maxItems"),
    ];
    check(&rows, |narrow, wide| {
        let [narrow, wide] = [narrow, wide].map(|members| json_schema(format!("{{{members}}}")));
        for (reader, writer) in [(&wide, &narrow), (&narrow, &narrow), (&wide, &wide)] {
            assert_eq!(verdict(reader, writer), "", "{reader:?} reading {writer:?}");
        }
        verdict(&narrow, &wide)
    });
}
