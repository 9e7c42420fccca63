//! The primitive types of the Kafka protocol, and the `message!` macro that generates a struct with
//! its encoder and decoder.
//!
//! Decoding never trusts a length. Each count is checked against the remaining bytes, and the
//! memory of decoded arrays is charged to a budget proportional to the frame size
//! ([`limits::DECODE_BYTES_PER_FRAME_BYTE`]).

use bytes::Bytes;

use crate::types::{Uuid, limits};

/// A version of one message, and whether it uses the compact, tagged encoding (KIP-482).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version {
    /// The number in the request header.
    pub number: i16,
    /// Whether this version is a flexible one.
    pub flexible: bool,
}

/// An error from decoding a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The frame ends before the value does.
    #[error("the frame ends inside a value")]
    Truncated,
    /// A non-nullable field is null, or a client's string is too long.
    #[error("a length is negative, or a non-nullable field is null")]
    BadLength,
    /// A varint does not fit its type.
    #[error("a varint is too long")]
    BadVarint,
    /// The decoded value would take too much memory for the frame that holds it.
    #[error("the decoded value would not fit its memory budget")]
    OverBudget,
    /// A version outside the range of this message.
    #[error("version {version} of {api} is not supported")]
    UnsupportedVersion {
        /// Kafka's name of the API.
        api: &'static str,
        /// The requested version.
        version: i16,
    },
}

/// Decodes values from one frame. Byte strings and records share the frame's buffer instead of
/// being copied.
#[derive(Debug)]
pub struct Reader {
    frame: Bytes,
    position: usize,
    budget: usize,
    text_bytes_max: usize,
}

impl Reader {
    /// Creates a reader at the start of `frame`.
    pub fn new(frame: Bytes) -> Self {
        let budget = limits::DECODE_BYTES_MIN
            + frame.len().saturating_mul(limits::DECODE_BYTES_PER_FRAME_BYTE);
        Reader { frame, position: 0, budget, text_bytes_max: usize::MAX }
    }

    /// Creates a reader for a client's request. Like Kafka, it rejects strings over 32,767 bytes,
    /// which older versions and internal records cannot hold.
    pub fn of_client(frame: Bytes) -> Self {
        Reader { text_bytes_max: limits::TEXT_BYTES_MAX, ..Reader::new(frame) }
    }

    /// Returns the entire frame, including the part already read.
    pub fn frame(&self) -> &Bytes {
        &self.frame
    }

    /// Returns the number of unread bytes.
    pub fn left(&self) -> usize {
        self.frame.len() - self.position
    }

    /// Reads the next `n` bytes.
    pub fn take(&mut self, n: usize) -> Result<&[u8], DecodeError> {
        let end = self.position.checked_add(n).ok_or(DecodeError::Truncated)?;
        let taken = self.frame.get(self.position..end).ok_or(DecodeError::Truncated)?;
        self.position = end;
        Ok(taken)
    }

    /// Reads the next `n` bytes as a slice that shares the frame's buffer.
    pub fn take_shared(&mut self, n: usize) -> Result<Bytes, DecodeError> {
        let start = self.position;
        self.take(n)?;
        Ok(self.frame.slice(start..self.position))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], DecodeError> {
        self.take(N)?.try_into().map_err(|_| DecodeError::Truncated)
    }

    /// Reads an unsigned varint of at most 32 bits.
    pub fn uvarint(&mut self) -> Result<u32, DecodeError> {
        let mut value = 0u64;
        for shift in (0..35).step_by(7) {
            let [byte] = self.array()?;
            value |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(value).map_err(|_| DecodeError::BadVarint);
            }
        }
        Err(DecodeError::BadVarint)
    }

    /// Reads the length of a string, byte string or array; `None` is null. `narrow` selects the
    /// two-byte length of non-flexible strings.
    fn length(&mut self, v: Version, narrow: bool) -> Result<Option<usize>, DecodeError> {
        let length = if v.flexible {
            i64::from(self.uvarint()?) - 1
        } else if narrow {
            i64::from(i16::from_be_bytes(self.array()?))
        } else {
            i64::from(i32::from_be_bytes(self.array()?))
        };
        // Kafka treats any negative length as null.
        Ok(usize::try_from(length).ok())
    }

    /// Deducts memory from the budget.
    fn charge(&mut self, bytes_len: usize) -> Result<(), DecodeError> {
        self.budget = self.budget.checked_sub(bytes_len).ok_or(DecodeError::OverBudget)?;
        Ok(())
    }

    /// Reads a section of tagged fields. `known` receives each tag and a reader limited to that
    /// field, and ignores tags that it does not know.
    pub fn tagged(
        &mut self,
        known: &mut dyn FnMut(u32, &mut Reader) -> Result<(), DecodeError>,
    ) -> Result<(), DecodeError> {
        for _ in 0..self.uvarint()? {
            let tag = self.uvarint()?;
            let len = self.uvarint()? as usize;
            let field = self.take_shared(len)?;
            let mut inner = Reader { frame: field, position: 0, ..*self };
            known(tag, &mut inner)?;
            self.budget = inner.budget;
        }
        Ok(())
    }
}

/// A position in an encoded response where the sender inserts external bytes, such as a range of a
/// segment file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The position in [`Writer::bytes`] at which to insert them.
    pub at: usize,
    /// The caller's id for the external bytes, from [`Records::Elsewhere`].
    pub slot: u32,
    /// The length of the external bytes.
    pub bytes_len: usize,
}

/// A buffer that values are encoded into.
#[derive(Debug, Default)]
pub struct Writer {
    /// The encoded bytes.
    pub bytes: Vec<u8>,
    /// The external bytes to insert, in ascending order of position.
    pub gaps: Vec<Gap>,
    /// Whether a string exceeded `limits::TEXT_BYTES_MAX`, which every broker rejects. A
    /// non-flexible version truncates such a string.
    pub has_long_text: bool,
}

impl Writer {
    /// Adds raw bytes.
    pub fn put(&mut self, bytes: &[u8]) {
        self.bytes.extend_from_slice(bytes);
    }

    /// Adds an unsigned varint.
    pub fn put_uvarint(&mut self, mut n: u32) {
        while n >= 0x80 {
            self.bytes.push((n & 0x7f) as u8 | 0x80);
            n >>= 7;
        }
        self.bytes.push(n as u8);
    }

    fn put_length(&mut self, v: Version, narrow: bool, length: Option<usize>) {
        if v.flexible {
            self.put_uvarint(length.map_or(0, |n| to_u32(n) + 1));
        } else if narrow {
            let n = length.map_or(-1, |n| {
                i16::try_from(n).expect("non-flexible strings are truncated to fit")
            });
            self.put(&n.to_be_bytes());
        } else {
            let n = length.map_or(-1, |n| {
                i32::try_from(n).expect("callers keep arrays and byte strings below 2 GiB")
            });
            self.put(&n.to_be_bytes());
        }
    }

    /// Returns the length of the message, including external bytes.
    pub fn total_len(&self) -> usize {
        self.bytes.len() + self.gaps.iter().map(|gap| gap.bytes_len).sum::<usize>()
    }
}

fn to_u32(n: usize) -> u32 {
    u32::try_from(n).expect("callers keep lengths below 4 GiB")
}

/// A value with one encoding per version.
pub trait Wire: Sized {
    /// Writes the value.
    fn put(&self, v: Version, out: &mut Writer);
    /// Reads a value.
    fn get(v: Version, input: &mut Reader) -> Result<Self, DecodeError>;
    /// Returns the `throttle_time_ms` field of a response (KIP-219), if it has one.
    fn throttle_time_ms(&mut self) -> Option<&mut i32> {
        None
    }
    /// The first non-zero error code in a response, at any depth, in field order.
    fn first_error_code(&self) -> Option<i16> {
        None
    }
}

/// A value that may be null in some versions.
pub trait Nullable: Wire {
    /// Writes null or a value, in the nullable encoding.
    fn put_nullable(value: Option<&Self>, v: Version, out: &mut Writer);
    /// Reads null or a value.
    fn get_nullable(v: Version, input: &mut Reader) -> Result<Option<Self>, DecodeError>;
}

macro_rules! fixed {
    ($($t:ty)*) => { $(impl Wire for $t {
        fn put(&self, _: Version, out: &mut Writer) {
            out.put(&self.to_be_bytes());
        }
        fn get(_: Version, input: &mut Reader) -> Result<Self, DecodeError> {
            Ok(<$t>::from_be_bytes(input.array()?))
        }
    })* };
}
fixed!(i8 i16 i32 i64 u16 f64);

impl Wire for bool {
    fn put(&self, _: Version, out: &mut Writer) {
        out.put(&[u8::from(*self)]);
    }
    fn get(_: Version, input: &mut Reader) -> Result<Self, DecodeError> {
        let [byte] = input.array()?;
        Ok(byte != 0)
    }
}

impl Wire for Uuid {
    fn put(&self, _: Version, out: &mut Writer) {
        out.put(&self.to_bytes());
    }
    fn get(_: Version, input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Uuid::from_bytes(input.array()?))
    }
}

/// Implements [`Wire`] through [`Nullable`], for a type that encodes null as a special length.
macro_rules! by_length {
    ([$($g:tt)*] $t:ty $(, $method:item)?) => { impl<$($g)*> Wire for $t {
        $($method)?
        fn put(&self, v: Version, out: &mut Writer) {
            Self::put_nullable(Some(self), v, out);
        }
        fn get(v: Version, input: &mut Reader) -> Result<Self, DecodeError> {
            Self::get_nullable(v, input)?.ok_or(DecodeError::BadLength)
        }
    } };
}

by_length!([] String);
impl Nullable for String {
    fn put_nullable(value: Option<&Self>, v: Version, out: &mut Writer) {
        let mut text = value.map(String::as_str);
        if let Some(long) = text.filter(|text| text.len() > limits::TEXT_BYTES_MAX) {
            out.has_long_text = true;
            text = Some(if v.flexible { long } else { truncate_to_fit(long) });
        }
        out.put_length(v, true, text.map(str::len));
        out.put(text.unwrap_or_default().as_bytes());
    }
    fn get_nullable(v: Version, input: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let Some(n) = input.length(v, true)? else { return Ok(None) };
        // As in Kafka, invalid UTF-8 becomes replacement characters. A lookup of such a name then
        // finds nothing.
        let text = String::from_utf8_lossy(input.take(n)?).into_owned();
        if text.len() <= input.text_bytes_max {
            Ok(Some(text))
        } else {
            Err(DecodeError::BadLength)
        }
    }
}

by_length!([] Bytes);
impl Nullable for Bytes {
    fn put_nullable(value: Option<&Self>, v: Version, out: &mut Writer) {
        out.put_length(v, false, value.map(Bytes::len));
        out.put(value.map_or(&[], |bytes| bytes));
    }
    fn get_nullable(v: Version, input: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let Some(n) = input.length(v, false)? else { return Ok(None) };
        input.take_shared(n).map(Some)
    }
}

by_length!([T: Wire] Vec<T>, fn first_error_code(&self) -> Option<i16> {
    self.iter().find_map(T::first_error_code)
});
impl<T: Wire> Nullable for Vec<T> {
    fn put_nullable(value: Option<&Self>, v: Version, out: &mut Writer) {
        out.put_length(v, false, value.map(Vec::len));
        for item in value.map_or(&[][..], Vec::as_slice) {
            item.put(v, out);
        }
    }
    fn get_nullable(v: Version, input: &mut Reader) -> Result<Option<Self>, DecodeError> {
        let Some(n) = input.length(v, false)? else { return Ok(None) };
        // Every element takes at least one byte, so a larger count is invalid.
        if n > input.left() {
            return Err(DecodeError::Truncated);
        }
        input.charge(n.saturating_mul(size_of::<T>()))?;
        let mut items = Vec::with_capacity(n);
        for _ in 0..n {
            items.push(T::get(v, input)?);
        }
        Ok(Some(items))
    }
}

/// The record batches in a message, either in memory or as a reference to bytes that are sent
/// separately.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Records {
    /// A null field.
    #[default]
    Null,
    /// Batches in memory.
    Here(Bytes),
    /// Batches that the sender inserts at a `Gap`. Decoding never produces this variant.
    Elsewhere {
        /// The sender's id for them.
        slot: u32,
        /// Their length.
        bytes_len: usize,
    },
}

impl Records {
    /// No batches, but not null.
    pub const EMPTY: Records = Records::Here(Bytes::new());

    /// Returns the batches if they are in memory.
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Records::Here(bytes) => Some(bytes),
            Records::Null | Records::Elsewhere { .. } => None,
        }
    }
}

impl Wire for Records {
    fn put(&self, v: Version, out: &mut Writer) {
        match self {
            Records::Null => Bytes::put_nullable(None, v, out),
            Records::Here(bytes) => bytes.put(v, out),
            Records::Elsewhere { slot, bytes_len } => {
                out.put_length(v, false, Some(*bytes_len));
                out.gaps.push(Gap { at: out.bytes.len(), slot: *slot, bytes_len: *bytes_len });
            }
        }
    }
    fn get(v: Version, input: &mut Reader) -> Result<Self, DecodeError> {
        Ok(Bytes::get_nullable(v, input)?.map_or(Records::Null, Records::Here))
    }
}

/// Declares message structs. A field is `field: Type => versions; tag N; null versions; default
/// value`.
///
/// The `tag`, `null` and `default` parts are optional. A field with a `null` part must be an
/// `Option`. The tags of a struct must be in ascending order.
macro_rules! message {
    ($( $(#[$meta:meta])* $name:ident { $(
        $field:ident: $ty:ty => $range:expr
        $(; tag $tag:literal)? $(; null $null:expr)? $(; default $default:expr)?
    ),* $(,)? } )*) => { $(
        $(#[$meta])*
        #[derive(Clone, Debug, PartialEq)]
        pub struct $name { $(pub $field: $ty),* }

        impl Default for $name {
            fn default() -> Self {
                $name { $($field: message!(@default $($default)?)),* }
            }
        }

        impl $crate::protocol::codec::Wire for $name {
            #[allow(unused_variables)]
            fn put(&self, v: $crate::protocol::codec::Version, out: &mut $crate::protocol::codec::Writer) {
                $(message!(@put self.$field, v, out, $range, [$($tag)?], [$($null)?]);)*
                if v.flexible {
                    message!(@put_tags self, $name, v, out, $([$field, $range, $($tag)?])*);
                }
            }
            #[allow(unused_variables, unused_mut)]
            fn get(v: $crate::protocol::codec::Version, input: &mut $crate::protocol::codec::Reader)
                -> Result<Self, $crate::protocol::codec::DecodeError> {
                let mut message = $name::default();
                $(message!(@get message.$field, v, input, $range, [$($tag)?], [$($null)?]);)*
                if v.flexible {
                    input.tagged(&mut |tag, input| {
                        $(message!(
                            @get_tag message.$field, v, input, tag, $range, [$($tag)?], [$($null)?]
                        );)*
                        Ok(())
                    })?;
                }
                Ok(message)
            }
            #[inline]
            fn first_error_code(&self) -> Option<i16> {
                None$(.or(message!(@error self, $field, [$($null)?])))*
            }
            #[inline]
            #[allow(unused_mut, unused_assignments)]
            fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                let mut place = None;
                $(message!(@throttle place, self, $field);)*
                place
            }
        }

        #[cfg(test)]
        impl $crate::protocol::sample::Sample for $name {
            #[allow(unused_variables, unused_mut)]
            fn sample(
                v: $crate::protocol::codec::Version,
                dice: &mut $crate::protocol::sample::Dice,
            ) -> Self {
                let mut message = $name::default();
                $(if ($range).contains(&v.number) {
                    message.$field = message!(@sample v, dice, [$($null)?]);
                })*
                message
            }
        }

        // Few messages are nullable, and an inline function is compiled only if it is called.
        impl $crate::protocol::codec::Nullable for $name {
            #[inline]
            fn put_nullable(
                value: Option<&Self>,
                v: $crate::protocol::codec::Version,
                out: &mut $crate::protocol::codec::Writer,
            ) {
                match value {
                    None => out.put(&[0xff]),
                    Some(value) => {
                        out.put(&[1]);
                        $crate::protocol::codec::Wire::put(value, v, out);
                    }
                }
            }
            #[inline]
            fn get_nullable(
                v: $crate::protocol::codec::Version,
                input: &mut $crate::protocol::codec::Reader,
            )
                -> Result<Option<Self>, $crate::protocol::codec::DecodeError> {
                match <i8 as $crate::protocol::codec::Wire>::get(v, input)? {
                    -1 => Ok(None),
                    _ => <Self as $crate::protocol::codec::Wire>::get(v, input).map(Some),
                }
            }
        }
    )* };

    (@throttle $place:ident, $self:ident, throttle_time_ms) => {
        $place = Some(&mut $self.throttle_time_ms)
    };
    (@throttle $place:ident, $self:ident, $field:ident) => {};
    (@error $self:ident, error_code, []) => { ($self.error_code != 0).then_some($self.error_code) };
    (@error $self:ident, partition_error_code, []) => {
        ($self.partition_error_code != 0).then_some($self.partition_error_code)
    };
    (@error $self:ident, $field:ident, []) => {
        $crate::protocol::codec::Wire::first_error_code(&$self.$field)
    };
    (@error $self:ident, $field:ident, [$null:expr]) => {
        $self.$field.as_ref().and_then($crate::protocol::codec::Wire::first_error_code)
    };
    (@default) => { Default::default() };
    (@default $default:expr) => { $default };

    // An error message may quote long client input, so truncate it.
    (@put $message:ident.error_message, $v:ident, $out:ident, $range:expr, [], [$null:expr]) => {
        if ($range).contains(&$v.number) {
            let text = $crate::protocol::codec::shortened(&$message.error_message);
            $crate::protocol::codec::put_option(&text, ($null).contains(&$v.number), $v, $out);
        }
    };
    // An untagged field is written in declaration order. Tagged fields follow in `@put_tags`.
    (@put $value:expr, $v:ident, $out:ident, $range:expr, [], $null:tt) => {
        if ($range).contains(&$v.number) {
            message!(@put_value $value, $v, $out, $null);
        }
    };
    (@put $value:expr, $v:ident, $out:ident, $range:expr, [$tag:literal], $null:tt) => {};
    (@put_value $value:expr, $v:ident, $out:expr, []) => {
        $crate::protocol::codec::Wire::put(&$value, $v, $out)
    };
    (@put_value $value:expr, $v:ident, $out:expr, [$null:expr]) => {
        $crate::protocol::codec::put_option(&$value, ($null).contains(&$v.number), $v, $out)
    };
    (@get $place:expr, $v:ident, $input:ident, $range:expr, [], $null:tt) => {
        if ($range).contains(&$v.number) {
            $place = message!(@get_value $v, $input, $null);
        }
    };
    (@get $place:expr, $v:ident, $input:ident, $range:expr, [$tag:literal], $null:tt) => {};
    (@sample $v:ident, $dice:ident, []) => { $crate::protocol::sample::Sample::sample($v, $dice) };
    (@sample $v:ident, $dice:ident, [$null:expr]) => {
        $crate::protocol::sample::sample_option(($null).contains(&$v.number), $v, $dice)
    };
    (@get_value $v:ident, $input:ident, []) => { $crate::protocol::codec::Wire::get($v, $input)? };
    (@get_value $v:ident, $input:ident, [$null:expr]) => {
        $crate::protocol::codec::get_option(($null).contains(&$v.number), $v, $input)?
    };
    (@get_tag $place:expr, $v:ident, $input:ident, $number:ident, $range:expr, [], $null:tt) => {};
    (
        @get_tag $place:expr, $v:ident, $input:ident, $number:ident,
        $range:expr, [$tag:literal], $null:tt
    ) => {
        if $number == $tag && ($range).contains(&$v.number) {
            $place = message!(@get_value $v, $input, $null);
        }
    };

    // Only tagged fields that differ from their default are written. A struct without tagged fields
    // writes a count of zero.
    (
        @put_tags $self:ident, $name:ident, $v:ident, $out:ident, $([$field:ident, $range:expr,])*
    ) => {
        $out.put_uvarint(0)
    };
    (
        @put_tags $self:ident, $name:ident, $v:ident, $out:ident, $([$field:ident,
        $range:expr, $($tag:literal)?])*
    ) => {
        let default = $name::default();
        let mut fields = $crate::protocol::codec::TaggedFields::default();
        $($(
            if ($range).contains(&$v.number) && $self.$field != default.$field {
                fields.add($tag, |out| {
                    $crate::protocol::codec::TaggedValue::put_tagged(&$self.$field, $v, out)
                });
            }
        )?)*
        fields.finish($out);
    };
}
pub(crate) use message;

/// The value of a tagged field. It is written only if it differs from its default, so a nullable
/// one is never null.
pub trait TaggedValue {
    /// Writes the value.
    fn put_tagged(&self, v: Version, out: &mut Writer);
}
impl<T: Wire> TaggedValue for T {
    fn put_tagged(&self, v: Version, out: &mut Writer) {
        self.put(v, out);
    }
}
impl<T: Nullable> TaggedValue for Option<T> {
    fn put_tagged(&self, v: Version, out: &mut Writer) {
        T::put_nullable(self.as_ref(), v, out);
    }
}

/// Collects the tagged fields of one struct, which are written after their count.
#[derive(Default)]
pub struct TaggedFields {
    count: u32,
    written: Writer,
}

impl TaggedFields {
    /// Adds a field. Tags must be added in ascending order.
    pub fn add(&mut self, tag: u32, value: impl FnOnce(&mut Writer)) {
        let mut body = Writer::default();
        value(&mut body);
        assert!(body.gaps.is_empty(), "no tagged field holds records");
        self.count += 1;
        self.written.put_uvarint(tag);
        self.written.put_uvarint(to_u32(body.bytes.len()));
        self.written.put(&body.bytes);
    }

    /// Writes the count and the fields.
    pub fn finish(self, out: &mut Writer) {
        out.put_uvarint(self.count);
        out.put(&self.written.bytes);
    }
}

/// Returns the string truncated to the length that every version can encode.
pub fn shortened(text: &Option<String>) -> Option<String> {
    text.as_deref().map(|text| truncate_to_fit(text).to_owned())
}

fn truncate_to_fit(text: &str) -> &str {
    &text[..text.floor_char_boundary(limits::TEXT_BYTES_MAX)]
}

/// Writes an optional value. If this version does not allow null, `None` is written as the type's
/// default.
pub fn put_option<T: Nullable + Default>(
    value: &Option<T>,
    null_allowed: bool,
    v: Version,
    out: &mut Writer,
) {
    match (value, null_allowed) {
        (_, true) => T::put_nullable(value.as_ref(), v, out),
        (Some(value), false) => value.put(v, out),
        (None, false) => T::default().put(v, out),
    }
}

/// Reads an optional value. Null is an error if this version does not allow it.
pub fn get_option<T: Nullable>(
    null_allowed: bool,
    v: Version,
    input: &mut Reader,
) -> Result<Option<T>, DecodeError> {
    if null_allowed { T::get_nullable(v, input) } else { T::get(v, input).map(Some) }
}
