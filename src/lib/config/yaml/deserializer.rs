//! Deserializes a [`Node`]. A string gets a scalar as it was written, whatever its type.

use std::fmt;

use serde::de::value::{MapDeserializer, SeqDeserializer, StrDeserializer};
use serde::de::{self, Deserializer, Error as _, IntoDeserializer, Unexpected, Visitor};
use serde::forward_to_deserialize_any;

use super::tree::{Node, ScalarType, Value};

/// An error, and the innermost node that was being read.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    pub(super) message: String,
    pub(super) index: Option<usize>,
}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        Error { message: message.to_string(), index: None }
    }
}

impl Node {
    fn locate(&self, error: Error) -> Error {
        Error { index: error.index.or(Some(self.index)), message: error.message }
    }

    fn mismatch(&self, expected: &dyn de::Expected) -> Error {
        // A number is not quoted, because it may be a password.
        let found = match &self.value {
            Value::List(_) => Unexpected::Seq,
            Value::Map(_) => Unexpected::Map,
            Value::Scalar(ScalarType::Null) => Unexpected::Unit,
            Value::Scalar(ScalarType::Bool(value)) => Unexpected::Bool(*value),
            Value::Scalar(ScalarType::Text) => Unexpected::Str(&self.text),
            Value::Scalar(
                ScalarType::Unsigned(_) | ScalarType::Signed(_) | ScalarType::Float(_),
            ) => Unexpected::Other("number"),
        };
        self.locate(Error::invalid_type(found, expected))
    }
}

impl IntoDeserializer<'_, Error> for &Node {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> Deserializer<'de> for &Node {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        // YAML takes the start of a password such as `!abc def` for a tag.
        if self.tag.is_some() {
            return Err(self.locate(Error::custom("put a value that starts with '!' in quotes")));
        }
        let scalar_type = match &self.value {
            Value::List(_) => return self.deserialize_seq(visitor),
            Value::Map(_) => return self.deserialize_map(visitor),
            Value::Scalar(scalar_type) => *scalar_type,
        };
        let result = match scalar_type {
            ScalarType::Null => visitor.visit_unit(),
            ScalarType::Bool(value) => visitor.visit_bool(value),
            ScalarType::Unsigned(value) => match u64::try_from(value) {
                Ok(value) => visitor.visit_u64(value),
                Err(_) => visitor.visit_u128(value),
            },
            ScalarType::Signed(value) => match i64::try_from(value) {
                Ok(value) => visitor.visit_i64(value),
                Err(_) => visitor.visit_i128(value),
            },
            ScalarType::Float(value) => visitor.visit_f64(value),
            ScalarType::Text => visitor.visit_str(&self.text),
        };
        result.map_err(|error| self.locate(error))
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.value {
            Value::Scalar(_) if self.tag.is_some() => self.deserialize_any(visitor),
            Value::Scalar(_) => visitor.visit_str(&self.text).map_err(|error| self.locate(error)),
            Value::List(_) | Value::Map(_) => Err(self.mismatch(&visitor)),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let is_none = self.is_null() && self.tag.is_none();
        if is_none { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let items: &[Node] = match &self.value {
            Value::List(items) => items,
            Value::Scalar(ScalarType::Null) => &[],
            Value::Scalar(_) | Value::Map(_) => return Err(self.mismatch(&visitor)),
        };
        let items = SeqDeserializer::<_, Error>::new(items.iter());
        visitor.visit_seq(items).map_err(|error| self.locate(error))
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        let entries: &[(Node, Node)] = match &self.value {
            Value::Map(entries) => entries,
            Value::Scalar(ScalarType::Null) => &[],
            Value::Scalar(_) | Value::List(_) => return Err(self.mismatch(&visitor)),
        };
        let entries = entries.iter().map(|(key, value)| (key, value));
        let entries = MapDeserializer::<_, Error>::new(entries);
        visitor.visit_map(entries).map_err(|error| self.locate(error))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        self.deserialize_map(visitor)
    }

    /// Reads only variants without fields.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        _variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        let name = StrDeserializer::<Error>::new(&self.text);
        visitor.visit_enum(name).map_err(|error| self.locate(error))
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct ignored_any
    }
}
