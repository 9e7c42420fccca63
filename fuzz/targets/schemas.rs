//! Fuzzes the decoders of Avro, Protobuf and JSON Schema. The first byte chooses the schema. A
//! payload must yield valid JSON or an error, and encoding that JSON must not panic.
#![no_main]

use std::sync::LazyLock;

use klog::internal::schema::{DecodeOptions, Fields, Scalars, Schema, SchemaType};

static SCHEMAS: LazyLock<Vec<Schema>> = LazyLock::new(|| {
    let texts = [
        (SchemaType::Avro, include_str!("../../tests/clients/schemas/order.avsc")),
        (SchemaType::Avro, include_str!("../../tests/clients/schemas/payment.avsc")),
        (SchemaType::Avro, include_str!("../../tests/clients/schemas/customer.avsc")),
        (SchemaType::Protobuf, include_str!("../../tests/clients/schemas/order.proto")),
        (SchemaType::Protobuf, include_str!("../../tests/clients/schemas/customer.proto")),
        (SchemaType::Json, include_str!("../../tests/clients/schemas/order.json")),
    ];
    let parse = |(language, text)| Schema::parse(language, text, &[]).expect("it is valid");
    texts.map(parse).into()
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((choice, payload)) = bytes.split_first() else { return };
    let schema = &SCHEMAS[usize::from(*choice) % SCHEMAS.len()];
    let mut json = Vec::new();
    let options = DecodeOptions { fields: &Fields::All, marks_invalid_utf8: true };
    let whole = schema.decode_with(options, payload, &mut json);
    let options = DecodeOptions { fields: &Fields::NONE, ..options };
    let skipped = schema.decode_with(options, payload, &mut Vec::new());
    if whole.is_ok() {
        assert!(skipped.is_ok(), "a field can be decoded, but not skipped");
        serde_json::from_slice::<serde_json::Value>(&json).expect("the output is JSON");
        let _ = schema.encode(&json, Scalars::Marked, &mut Vec::new());
    }
    let _ = schema.encode(payload, Scalars::Typed, &mut Vec::new());
});
