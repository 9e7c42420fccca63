//! The tree of a YAML document.

/// A YAML value, with its aliases and merge keys expanded.
#[derive(Clone, Debug, Default)]
pub struct Node {
    /// The type, and the children.
    pub value: Value,
    /// The text of a scalar as it was written, so that `1.50` keeps its zero.
    pub text: String,
    /// Whether this is a scalar without quotes.
    pub is_plain: bool,
    /// The name of a local tag such as `!reset`.
    pub tag: Option<String>,
    /// The line, from 1.
    pub line: usize,
    /// The column, from 1.
    pub(super) column: usize,
    /// The position among the nodes that are written in the file.
    pub(super) index: usize,
}

/// The type and the children of a [`Node`].
#[derive(Clone, Debug)]
pub enum Value {
    /// A value without children.
    Scalar(ScalarType),
    /// A sequence.
    List(Vec<Node>),
    /// A mapping with distinct scalar keys. Merged entries come first.
    Map(Vec<(Node, Node)>),
}

/// What YAML takes a scalar for.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs)]
pub enum ScalarType {
    Null,
    Bool(bool),
    Unsigned(u128),
    Signed(i128),
    Float(f64),
    Text,
}

impl Default for Value {
    fn default() -> Value {
        Value::Scalar(ScalarType::Null)
    }
}

impl ScalarType {
    /// Resolves a scalar without quotes by YAML's core schema. Digits with a leading zero are text.
    pub(super) fn of_plain(text: &str) -> ScalarType {
        let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
        let is_negative = text.starts_with('-');
        let (radix, digits) = match unsigned.split_at_checked(2) {
            Some(("0x", digits)) => (16, digits),
            Some(("0o", digits)) => (8, digits),
            Some(("0b", digits)) => (2, digits),
            Some(_) | None => (10, unsigned),
        };
        if digits.chars().all(|digit| digit.is_digit(radix)) {
            if radix == 10 && digits.len() > 1 && digits.starts_with('0') {
                return ScalarType::Text;
            }
            match u128::from_str_radix(digits, radix) {
                Ok(value) if !is_negative => return ScalarType::Unsigned(value),
                Ok(value) if let Some(value) = 0_i128.checked_sub_unsigned(value) => {
                    return ScalarType::Signed(value);
                }
                Ok(_) | Err(_) => {}
            }
        }
        match (text, unsigned) {
            ("" | "~" | "null" | "Null" | "NULL", _) => ScalarType::Null,
            ("true" | "True" | "TRUE", _) => ScalarType::Bool(true),
            ("false" | "False" | "FALSE", _) => ScalarType::Bool(false),
            (".nan" | ".NaN" | ".NAN", _) => ScalarType::Float(f64::NAN),
            (_, ".inf" | ".Inf" | ".INF") => {
                ScalarType::Float(if is_negative { f64::NEG_INFINITY } else { f64::INFINITY })
            }
            _ => {
                let number = text.parse().ok().filter(|number: &f64| number.is_finite());
                number.map_or(ScalarType::Text, ScalarType::Float)
            }
        }
    }
}

impl Node {
    pub(super) fn is_null(&self) -> bool {
        matches!(self.value, Value::Scalar(ScalarType::Null))
    }

    pub(super) fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    /// Returns the node with this index, and its path such as `.users[0].name`. A key has the path
    /// of its mapping.
    pub(super) fn find(&self, index: usize) -> Option<(&Node, String)> {
        if self.index == index {
            return Some((self, String::new()));
        }
        match &self.value {
            Value::Scalar(_) => None,
            Value::List(items) => items.iter().enumerate().find_map(|(position, item)| {
                item.find(index).map(|(node, path)| (node, format!("[{position}]{path}")))
            }),
            Value::Map(entries) => entries.iter().find_map(|(key, value)| {
                let in_value =
                    || value.find(index).map(|(node, path)| (node, format!(".{}{path}", key.text)));
                key.find(index).or_else(in_value)
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_scalars_have_the_types_that_the_writer_assumes() {
        let texts = "~ null nil true TRUE yes 0 -0 7 +7 -7 +-7 010 -010 0x1F -0x1F 0x 0x+1 0o17 0b11 1_0 \
            1.50 .5 1e9 1e999 .inf -.inf .nan inf NaN + 7d";
        for text in texts.split(' ') {
            let expected: serde_yaml::Value = serde_yaml::from_str(text).expect(text);
            let is_equal = match ScalarType::of_plain(text) {
                ScalarType::Null => expected.is_null(),
                ScalarType::Bool(value) => expected == value,
                ScalarType::Unsigned(value) => expected.as_u64().map(u128::from) == Some(value),
                ScalarType::Signed(value) => expected.as_i64().map(i128::from) == Some(value),
                ScalarType::Float(value) => {
                    expected.as_f64().is_some_and(|it| it.total_cmp(&value).is_eq())
                }
                ScalarType::Text => expected == text,
            };
            assert!(is_equal, "{text}");
        }
    }
}
