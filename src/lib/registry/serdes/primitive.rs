//! Numbers and UUIDs as Kafka's own serializers write them, and kcat's pack strings.

use crate::registry::Guid;
use crate::schema::DataError;

/// A sequence of binary fields. Its text form separates them with spaces.
#[derive(Clone, Debug)]
pub struct Primitive {
    fields: Vec<Field>,
    /// Whether bytes after the last field are an error.
    is_exact: bool,
}

#[derive(Clone, Copy, Debug)]
enum Field {
    Integer {
        bytes_len: usize,
        is_signed: bool,
        is_little_endian: bool,
    },
    Float,
    Double,
    /// Text, as `UUIDSerializer` writes it. 16 raw bytes are also read.
    Uuid,
    Char,
    /// All remaining bytes.
    Rest,
}

impl Primitive {
    /// Parses a name such as `int64` or a pack string such as `>q`.
    pub fn parse(text: &str) -> Option<Primitive> {
        let one = |field| Some(Primitive { fields: vec![field], is_exact: true });
        let pack = match text {
            "int16" => "h$",
            "int32" => "i$",
            "int64" => "q$",
            "float" => return one(Field::Float),
            "double" => return one(Field::Double),
            "uuid" => return one(Field::Uuid),
            pack => pack,
        };

        let mut fields = Vec::new();
        let mut is_little_endian = false;
        for letter in pack.strip_suffix('$').unwrap_or(pack).chars() {
            match letter {
                ' ' => {}
                '<' | '>' => is_little_endian = letter == '<',
                'c' => fields.push(Field::Char),
                's' => fields.push(Field::Rest),
                _ => {
                    let bytes_len = 1 << "bhiq".find(letter.to_ascii_lowercase())?;
                    fields.push(Field::Integer {
                        bytes_len,
                        is_signed: letter.is_lowercase(),
                        is_little_endian,
                    });
                }
            }
        }
        (!fields.is_empty()).then(|| Primitive { fields, is_exact: pack.ends_with('$') })
    }

    /// Appends the text form and returns whether it is a JSON number.
    pub(super) fn decode(&self, bytes: &[u8], out: &mut Vec<u8>) -> Result<bool, DataError> {
        let mismatch = || {
            let names: Vec<_> = self.fields.iter().map(|field| field.name()).collect();
            DataError::new(
                names.join(" + "),
                format!("{} byte{}", bytes.len(), if bytes.len() == 1 { "" } else { "s" }),
            )
        };
        let mut rest = bytes;
        let mut texts = Vec::new();
        for field in &self.fields {
            let text = field.decode(&mut rest).ok_or_else(mismatch)?;
            texts.push(text);
        }
        if self.is_exact && !rest.is_empty() {
            return Err(mismatch());
        }

        out.extend(texts.join(&b' '));
        Ok(matches!(self.fields[..], [Field::Integer { .. } | Field::Float | Field::Double])
            && out.last().is_some_and(u8::is_ascii_digit))
    }

    pub(super) fn encode(&self, mut text: &[u8], out: &mut Vec<u8>) -> Result<(), DataError> {
        for (index, field) in self.fields.iter().enumerate() {
            let is_last = index + 1 == self.fields.len();
            // The first byte of a character field can be a space.
            let end =
                if is_last { None } else { text.iter().skip(1).position(|byte| *byte == b' ') };
            let (word, rest) = text.split_at(end.map_or(text.len(), |end| end + 1));
            let mismatch = || {
                DataError::new(
                    field.name(),
                    format!("\"{}\"", word[..word.len().min(60)].escape_ascii()),
                )
            };
            out.extend(field.encode(word).ok_or_else(mismatch)?);
            text = rest.get(1..).unwrap_or_default();
        }
        Ok(())
    }
}

impl Field {
    fn name(self) -> String {
        match self {
            Field::Integer { bytes_len, is_signed, .. } => {
                format!("{}int{}", if is_signed { "" } else { "u" }, bytes_len * 8)
            }
            Field::Float => "float".to_owned(),
            Field::Double => "double".to_owned(),
            Field::Uuid => "uuid".to_owned(),
            Field::Char => "char".to_owned(),
            Field::Rest => "string".to_owned(),
        }
    }

    fn decode(self, input: &mut &[u8]) -> Option<Vec<u8>> {
        let text = match self {
            Field::Integer { bytes_len, is_signed, is_little_endian } => {
                let mut bytes = [0; 8];
                bytes[..bytes_len].copy_from_slice(input.split_off(..bytes_len)?);
                if is_little_endian {
                    bytes[..bytes_len].reverse();
                }
                let padding = 64 - bytes_len * 8;
                if is_signed {
                    (i64::from_be_bytes(bytes) >> padding).to_string()
                } else {
                    (u64::from_be_bytes(bytes) >> padding).to_string()
                }
            }
            Field::Float => {
                format!("{:?}", f32::from_be_bytes(input.split_off(..4)?.try_into().ok()?))
                    .replace("inf", "Infinity")
            }
            Field::Double => {
                format!("{:?}", f64::from_be_bytes(input.split_off(..8)?.try_into().ok()?))
                    .replace("inf", "Infinity")
            }
            Field::Uuid if input.len() == 16 => {
                Guid(std::mem::take(input).try_into().ok()?).to_string()
            }
            Field::Uuid => return self.encode(std::mem::take(input)),
            Field::Char => return Some(input.split_off(..1)?.to_vec()),
            Field::Rest => return Some(std::mem::take(input).to_vec()),
        };
        Some(text.into_bytes())
    }

    fn encode(self, word: &[u8]) -> Option<Vec<u8>> {
        let text = str::from_utf8(word).ok().map(|text| text.trim().trim_matches('"'));
        let is_numeral = word.iter().any(u8::is_ascii_digit);
        match self {
            Field::Integer { bytes_len, is_signed, is_little_endian } => {
                let count = 1i128 << (bytes_len * 8);
                let range = if is_signed { -count / 2..count / 2 } else { 0..count };
                let number = text?.parse::<i128>().ok().filter(|number| range.contains(number))?;
                let mut bytes = number.to_le_bytes()[..bytes_len].to_vec();
                if !is_little_endian {
                    bytes.reverse();
                }
                Some(bytes)
            }
            Field::Float => {
                let number: f32 = text?.parse().ok()?;
                (number.is_finite() == is_numeral).then(|| number.to_be_bytes().to_vec())
            }
            Field::Double => {
                let number: f64 = text?.parse().ok()?;
                (number.is_finite() == is_numeral).then(|| number.to_be_bytes().to_vec())
            }
            Field::Uuid => {
                text.filter(|text| text.len() == 36 && text.parse::<Guid>().is_ok()).map(Vec::from)
            }
            Field::Char => (word.len() == 1).then(|| word.to_vec()),
            Field::Rest => Some(word.to_vec()),
        }
    }
}
