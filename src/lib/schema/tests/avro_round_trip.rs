//! For random Avro schemas and payloads, encoding what was decoded restores the payload.

use fastrand::Rng;
use serde_json::{Value, json};

use super::*;

/// Strings, keys and field names that look like wrappers or like values of other types.
const NAMES: [&str; 7] = ["string", "map", "int", "null", "NaN", "T1", "months"];
const TEXTS: [&str; 6] = ["", "1.5", "1970-01-01", "Infinity", "\"\\\n\0,", "é€😀"];

type PayloadWriter = Box<dyn Fn(&mut Rng) -> Vec<u8>>;

fn long(value: i64) -> Vec<u8> {
    let zigzag = u128::from(value.unsigned_abs()) * 2 - u128::from(value < 0);
    let last = zigzag.max(1).ilog2() / 7;
    (0..=last).map(|at| (zigzag >> (7 * at)) as u8 & 0x7f | u8::from(at < last) << 7).collect()
}

fn sized(bytes: &[u8]) -> Vec<u8> {
    [&long(bytes.len() as i64), bytes].concat()
}

fn pick<T: Copy>(rng: &mut Rng, choices: &[T]) -> T {
    choices[rng.usize(..choices.len())]
}

fn integer(rng: &mut Rng) -> i64 {
    if rng.u8(..8) == 0 {
        pick(rng, &[i64::MIN, i64::MAX, 0, -1])
    } else {
        rng.i64(..) >> rng.u32(..64)
    }
}

fn double(rng: &mut Rng) -> f64 {
    let any = [f64::from_bits(rng.u64(..)), f32::from_bits(rng.u32(..)).into()]
        .map(|value| if value.is_nan() { 0.0 } else { value });
    pick(rng, &[any[0], any[1], f64::NAN, f64::INFINITY, f64::NEG_INFINITY, -0.0, 1.0])
}

fn text(rng: &mut Rng) -> Vec<u8> {
    sized(if rng.bool() { pick(rng, &NAMES) } else { pick(rng, &TEXTS) }.as_bytes())
}

fn bytes(rng: &mut Rng, len: usize) -> Vec<u8> {
    (0..len)
        .map(|_| if rng.bool() { rng.u8(..) } else { pick(rng, &[0, 0x7f, 0x80, 0xff]) })
        .collect()
}

fn unscaled(rng: &mut Rng) -> Vec<u8> {
    let len = rng.usize(1..24);
    let mut bytes = bytes(rng, len);
    while matches!(bytes[..], [0, 0..0x80, ..] | [0xff, 0x80..=0xff, ..]) {
        bytes.remove(0);
    }
    sized(&bytes)
}

fn block(item: impl Fn(&mut Rng) -> Vec<u8> + 'static) -> PayloadWriter {
    Box::new(move |rng| match rng.i64(0..3) {
        0 => vec![0],
        count => {
            long(count).into_iter().chain((0..count).flat_map(|_| item(rng))).chain([0]).collect()
        }
    })
}

fn scalar(rng: &mut Rng, name: &str) -> (Value, PayloadWriter) {
    let logical = |base: &str, logical: &str| json!({"type": base, "logicalType": logical});
    let fixed = |size: usize, logical: &str| json!({"type": "fixed", "name": name, "size": size, "logicalType": logical, "precision": 21});
    let (schema, write): (Value, fn(&mut Rng) -> Vec<u8>) = match rng.u8(..16) {
        0 => (json!("null"), |_| Vec::new()),
        1 => (json!("boolean"), |rng| vec![rng.u8(..2)]),
        2 => (logical("int", pick(rng, &["unknown", "date", "time-millis"])), |rng| {
            long((integer(rng) as i32).into())
        }),
        3 => (logical("long", pick(rng, &["unknown", "time-micros"])), |rng| long(integer(rng))),
        4 => {
            let name = format!(
                "{}timestamp-{}",
                pick(rng, &["", "local-"]),
                pick(rng, &["millis", "micros", "nanos"])
            );
            (logical("long", &name), |rng| long(integer(rng)))
        }
        5 => (json!("float"), |rng| (double(rng) as f32).to_le_bytes().into()),
        6 => (json!("double"), |rng| double(rng).to_le_bytes().into()),
        7 => (logical("string", pick(rng, &["unknown", "uuid"])), text),
        8 => (json!("bytes"), |rng| if rng.bool() { text(rng) } else { unscaled(rng) }),
        9 => (
            json!({"type": "bytes", "logicalType": "decimal", "precision": 60, "scale": rng.u8(..=60)}),
            unscaled,
        ),
        10 => (logical("bytes", "big-decimal"), |rng| {
            sized(&[unscaled(rng), long((integer(rng) as i32).into())].concat())
        }),
        11 => (fixed(9, "decimal"), |rng| i128::from(integer(rng)).to_be_bytes()[7..].into()),
        12 => (fixed(16, "uuid"), |rng| bytes(rng, 16)),
        13 => (fixed(12, "duration"), |rng| bytes(rng, 12)),
        14 => (fixed(3, "unknown"), |rng| bytes(rng, 3)),
        _ => (json!({"type": "enum", "name": name, "symbols": NAMES}), |rng| {
            long(rng.i64(0..NAMES.len() as i64))
        }),
    };
    (schema, Box::new(write))
}

fn generate(rng: &mut Rng, names_count: &mut usize, depth: usize) -> (Value, PayloadWriter) {
    let name = format!("{}T{names_count}", pick(rng, &["", "", "a.", "a.b."]));
    *names_count += 1;
    let kind = rng.usize(..5 + depth * 3);
    if kind >= 5 || depth == 4 {
        return scalar(rng, &name);
    }
    let mut children: Vec<_> =
        (0..rng.usize(1..5)).map(|_| generate(rng, names_count, depth + 1)).collect();
    match kind {
        0 => (json!({"type": "array", "items": children[0].0}), block(children.remove(0).1)),
        1 => (
            json!({"type": "map", "values": children[0].0}),
            block(move |rng| [text(rng), children[0].1(rng)].concat()),
        ),
        2 => {
            let mut names = NAMES;
            rng.shuffle(&mut names);
            let fields: Value = children
                .iter()
                .zip(names)
                .map(|(child, name)| json!({"name": name, "type": child.0}))
                .collect();
            let write =
                move |rng: &mut Rng| children.iter().flat_map(|child| child.1(rng)).collect();
            (json!({"type": "record", "name": name, "fields": fields}), Box::new(write))
        }
        _ => {
            children.push(scalar(rng, &name));
            let mut labels = std::collections::HashSet::new();
            children.retain(|(child, _)| {
                !child.is_array()
                    && labels
                        .insert(child.get("name").or(child.get("type")).unwrap_or(child).clone())
            });
            let schema = children.iter().map(|child| child.0.clone()).collect();
            let write = move |rng: &mut Rng| {
                let at = rng.usize(..children.len());
                [long(at as i64), children[at].1(rng)].concat()
            };
            (schema, Box::new(write))
        }
    }
}

/// Returns the JSON of a payload and the payload of that JSON, or `None` if the payload is invalid.
fn round_trip(schema: &Schema, payload: &[u8]) -> Option<(String, Vec<u8>)> {
    let mut json = Vec::new();
    let mut encoded = Vec::new();
    schema.decode(payload, &mut json).ok()?;
    let json = String::from_utf8(json).expect("UTF-8");
    let result = schema.encode(json.as_bytes(), Scalars::Typed, &mut encoded);
    // A decimal that exceeds its precision is read, but never written.
    if result.as_ref().is_err_and(|error| error.expected.contains("decimal(")) {
        return None;
    }
    assert_eq!(result, Ok(()), "{schema:?}\n{json}");
    Some((json, encoded))
}

#[test]
fn encode_restores_what_decode_printed() {
    for seed in 0..1000 {
        let rng = &mut Rng::with_seed(seed);
        let (text, write) = generate(rng, &mut 0, 0);
        let schema = avro(text);
        let stored = avro(schema.stored());
        assert_eq!(
            (stored.stored(), stored.identity()),
            (schema.stored(), schema.identity()),
            "seed {seed}"
        );
        assert_eq!(verdict(&stored, &schema), "", "seed {seed}");
        for _ in 0..15 {
            let mut payload = write(rng);
            let (json, encoded) = round_trip(&schema, &payload).expect("a valid payload");
            assert_eq!(encoded, payload, "seed {seed}: {schema:?}\n{json}");

            // A damaged payload may still be valid without being the shortest encoding of its
            // value.
            let at = rng.usize(..=payload.len());
            payload.splice(at..payload.len().min(at + 1), [rng.u8(..)]);
            if let Some((json, encoded)) = round_trip(&schema, &payload) {
                assert_eq!(round_trip(&stored, &encoded), Some((json, encoded)), "seed {seed}");
            }
        }
    }
}
