//! Fuzzes the decoders of Avro, Protobuf and JSON Schema. The first byte chooses the schema. A
//! payload must yield valid JSON or an error, and encoding that JSON must not panic.
#![no_main]

use std::sync::LazyLock;

use klog::internal::schema::{
    DecodeOptions, Fields, ResolvedReference, Scalars, Schema, SchemaType,
};

macro_rules! text {
    ($file:literal) => {
        include_str!(concat!("../../tests/clients/schemas/", $file))
    };
}

static SCHEMAS: LazyLock<Vec<Schema>> = LazyLock::new(|| {
    let payments = [text!("payment.avsc"), text!("payment.proto"), text!("payment.json")];
    let orders = [
        (text!("order.avsc"), "shop.Customer", text!("customer.avsc")),
        (text!("order.proto"), "customer.proto", text!("customer.proto")),
        (text!("order.json"), "customer.json", text!("customer.json")),
    ];
    let languages = [SchemaType::Avro, SchemaType::Protobuf, SchemaType::Json];
    let mut schemas = Vec::new();
    for ((language, payment), (order, name, text)) in
        languages.into_iter().zip(payments).zip(orders)
    {
        let customer = ResolvedReference { name: name.to_owned(), text: text.to_owned() };
        schemas.push(Schema::parse(language, payment, &[]).expect("it is valid"));
        schemas.push(Schema::parse(language, order, &[customer]).expect("it is valid"));
    }
    schemas
});

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((choice, payload)) = bytes.split_first() else { return };
    let schema = &SCHEMAS[usize::from(*choice) % SCHEMAS.len()];
    let mut json = Vec::new();
    let options = DecodeOptions { marks_invalid_utf8: true, ..DecodeOptions::default() };
    let whole = schema.decode_with(options, payload, &mut json);
    let options = DecodeOptions { fields: &Fields::NONE, ..options };
    let skipped = schema.decode_with(options, payload, &mut Vec::new());
    if whole.is_ok() {
        assert!(skipped.is_ok(), "a field can be decoded, but not skipped");
        // A decimal can exceed the range of `serde_json::Value`.
        serde_json::from_slice::<&serde_json::value::RawValue>(&json).expect("the output is JSON");
        let _ = schema.encode(&json, Scalars::Marked, &mut Vec::new());
    }
    let _ = schema.encode(payload, Scalars::Typed, &mut Vec::new());
});
