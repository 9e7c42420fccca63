//! Reads the scalars of Avro's binary encoding, and skips values.

use std::borrow::Cow;

use super::{AvroSchema, Type, TypeId};
use crate::schema::json::lossy_text;
use crate::schema::{DataError, marks};

/// Past these limits a value is decoded instead of skipped, so that the decoder's limits apply.
const SKIP_DEPTH_MAX: usize = 32;
const SKIP_STEPS_MIN: usize = 256;

/// The unread part of a payload.
#[derive(Clone, Copy)]
pub(super) struct Input<'a>(pub &'a [u8]);

impl<'a> Input<'a> {
    #[inline]
    pub fn take(&mut self, len: usize) -> Result<&'a [u8], Failure> {
        self.0.split_off(..len).ok_or_else(|| found("the end of the payload"))
    }

    #[inline]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        Ok(self.take(N)?.try_into().expect("N bytes were taken"))
    }

    #[inline]
    pub fn long(&mut self) -> Result<i64, Failure> {
        let mut zigzag = 0;
        let mut shift = 0;
        loop {
            let [byte] = self.array()?;
            if shift == 63 && byte > 1 {
                return Err(found("a number of more than 64 bits"));
            }
            zigzag |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
            shift += 7;
        }
    }

    pub fn int(&mut self) -> Result<i32, Failure> {
        let value = self.long()?;
        value.try_into().map_err(|_| found(value))
    }

    #[inline]
    pub fn bytes(&mut self) -> Result<&'a [u8], Failure> {
        let len = self.long()?;
        self.take(len.try_into().map_err(|_| found(format_args!("length {len}")))?)
    }

    pub fn string(&mut self, invalid_utf8: InvalidUtf8) -> Result<Cow<'a, str>, Failure> {
        let bytes = self.bytes()?;
        match invalid_utf8 {
            InvalidUtf8::Replace => Ok(lossy_text(bytes)),
            InvalidUtf8::Mark => Ok(marks::mark(bytes)),
            InvalidUtf8::Reject => {
                str::from_utf8(bytes).map(Cow::Borrowed).map_err(|_| found("invalid UTF-8"))
            }
        }
    }

    pub fn choice<'t, T>(&mut self, choices: &'t [T]) -> Result<&'t T, Failure> {
        let index = self.long()?;
        usize::try_from(index)
            .ok()
            .and_then(|index| choices.get(index))
            .ok_or_else(|| found(format_args!("index {index}")))
    }

    /// Returns whether an array or a map has another item. `left` counts the unread items of the
    /// current block.
    pub fn next_item(&mut self, left: &mut u64) -> Result<bool, Failure> {
        if *left == 0 {
            let count = self.long()?;
            if count < 0 {
                let _block_bytes = self.long()?;
            }
            *left = count.unsigned_abs();
        }
        if *left == 0 {
            return Ok(false);
        }
        *left -= 1;
        Ok(true)
    }

    /// Moves past a value. Returns false, and stays in place, if the value is malformed, deeply
    /// nested or made of many empty parts.
    #[inline]
    pub fn skip(&mut self, schema: &AvroSchema, id: TypeId) -> bool {
        let mut rest = *self;
        let mut steps_left = SKIP_STEPS_MIN + self.0.len();
        let is_skipped = rest.skip_value(schema, id, 0, &mut steps_left).is_some();
        if is_skipped {
            *self = rest;
        }
        is_skipped
    }

    #[inline(always)]
    fn skip_value(
        &mut self,
        schema: &AvroSchema,
        id: TypeId,
        depth: usize,
        steps_left: &mut usize,
    ) -> Option<()> {
        *steps_left = steps_left.checked_sub(1)?;
        match schema.get(id) {
            Type::Null => Some(()),
            Type::Boolean => matches!(self.array(), Ok([0 | 1])).then_some(()),
            Type::Int(_) => self.int().ok().map(drop),
            Type::Long(_) => self.long().ok().map(drop),
            Type::Float => self.take(4).ok().map(drop),
            Type::Double => self.take(8).ok().map(drop),
            Type::String { .. } | Type::Bytes(_) => self.bytes().ok().map(drop),
            Type::Fixed(_, size, _) => self.take(*size).ok().map(drop),
            Type::Enum(_, enumeration) => self.choice(&enumeration.symbols).ok().map(drop),
            nested => self.skip_children(schema, nested, depth + 1, steps_left),
        }
    }

    fn skip_children(
        &mut self,
        schema: &AvroSchema,
        parent: &Type,
        depth: usize,
        steps_left: &mut usize,
    ) -> Option<()> {
        match parent {
            _ if depth > SKIP_DEPTH_MAX => return None,
            Type::Record(_, record) => {
                for field in &record.fields {
                    self.skip_value(schema, field.type_id, depth, steps_left)?;
                }
            }
            Type::Union(union) => {
                let branch = self.choice(&union.branches).ok()?;
                self.skip_value(schema, branch.type_id, depth, steps_left)?;
            }
            Type::Array(child) | Type::Map(child) => {
                let mut left = 0;
                while self.next_item(&mut left).ok()? {
                    if matches!(parent, Type::Map(_)) {
                        self.bytes().ok()?;
                    }
                    self.skip_value(schema, *child, depth, steps_left)?;
                }
            }
            _ => return None,
        }
        Some(())
    }
}

/// What becomes of a string that is not UTF-8.
#[derive(Clone, Copy)]
pub(super) enum InvalidUtf8 {
    /// The invalid bytes become U+FFFD. This is for showing a record, whose bytes stay stored.
    Replace,
    /// They become [`marks`].
    Mark,
    Reject,
}

/// Why a value cannot be read.
pub(super) enum Failure {
    /// What the payload holds in place of the current type.
    Found(String),
    /// The error of a value inside the current one.
    Nested(Box<DataError>),
}

#[cold]
pub(super) fn found(what: impl ToString) -> Failure {
    Failure::Found(what.to_string())
}
