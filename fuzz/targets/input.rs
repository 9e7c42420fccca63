//! Fuzzes the input of `klog produce`. The first byte chooses the framing. Decoding and parsing
//! must yield records or an error, and each step must make progress.
#![no_main]

use std::io::Read as _;

use klog::internal::records::input::{
    Delimited, Delimiter, FieldMapping, Framing, InputDecoder, InputFormat, ParseStep, RecordParser,
};

const DECODED_BYTES_MAX: u64 = 1 << 20;

fn framing(choice: u8, input: &mut &[u8]) -> Option<Framing> {
    let fields = FieldMapping {
        key: (choice & 16 != 0).then(|| "a".to_owned()),
        timestamp: (choice & 32 != 0).then(|| "t".to_owned()),
        headers: Vec::new(),
    };
    Some(match choice % 8 {
        0 => Framing::Lines { key: Delimiter::new(b":") },
        1 => Framing::Delimited(Delimited { record: Delimiter::new(b"||")?, key: Delimiter::new(b":") }),
        2 => Framing::JsonLines,
        3 => Framing::Json(fields),
        4 | 5 => Framing::Csv(fields),
        6 => Framing::Tsv(fields),
        _ => {
            let format = input.split_off(..input.iter().position(|byte| *byte == b'\n')?)?;
            Framing::Format(InputFormat::parse(str::from_utf8(format).ok()?).ok()?)
        }
    })
}

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Some((choice, mut input)) = bytes.split_first() else { return };
    let Some(framing) = framing(*choice, &mut input) else { return };
    let mut decoded = Vec::new();
    let decoder = InputDecoder::new(Box::new(input), true);
    let _ = decoder.take(DECODED_BYTES_MAX).read_to_end(&mut decoded);

    let mut parser = RecordParser::new(&framing);
    let mut rest = &decoded[..];
    while !rest.is_empty() {
        let consumed = match parser.step(rest, true) {
            Ok(ParseStep::Record(_, consumed)) => consumed,
            Ok(ParseStep::Skip(consumed) | ParseStep::Padding(consumed)) => consumed,
            Ok(ParseStep::More) | Err(_) => return,
        };
        assert!(consumed > 0, "the parser does not advance");
        rest = &rest[consumed..];
    }
});
