//! Words an error, with or without the data in it.

use super::value::Value;
use super::value::exception::{Exception, Message, Outcome};
use super::write;
use crate::records::text::excerpt;

/// Which operands a message shows.
#[derive(Clone, Copy)]
pub(super) enum Quoting<'c> {
    All,
    /// Only strings that occur in this text of the expression.
    OnlyFrom(&'c str),
}

impl<'a> Exception<'a> {
    /// Returns the input of a `catch` handler, or the exception if `try` does not catch it.
    pub fn caught(self) -> Outcome<'a> {
        match self {
            Exception::Error(message) => Ok(message.format(Quoting::All).into()),
            Exception::Raised(value) => Ok(*value),
            other => Err(other),
        }
    }

    /// Returns the message for a person.
    pub fn describe(&self, quoting: Quoting<'_>) -> String {
        let text = match self {
            Exception::Error(message) | Exception::Fatal(message) => message.format(quoting),
            Exception::Raised(value) if quoting.allows(value) => write::preview(value, 256),
            Exception::Raised(_) => "the expression called error".to_owned(),
            Exception::Unreadable(member) => format!("the {member} is not UTF-8"),
            Exception::Unmasked(message) => return message.to_string(),
            Exception::UnmaskedKey => {
                return "a value that went through hmac or del is also in the key".to_owned();
            }
            Exception::Break(_) | Exception::Stop => "break without a label".to_owned(),
        };
        excerpt(text.as_bytes())
    }
}

impl Message<'_> {
    fn format(&self, quoting: Quoting<'_>) -> String {
        let mut pieces = self.template.split('%');
        let mut text = pieces.next().unwrap_or_default().to_owned();
        for (piece, operand) in pieces.zip(&self.operands) {
            let (conversion, rest) = piece.split_at(1);
            let kind = operand.type_name();
            text += &match (conversion, quoting.allows(operand)) {
                ("t", _) | ("v", false) => kind.to_owned(),
                ("v", true) => format!("{kind} ({})", write::preview(operand, 14)),
                ("j", true) => write::preview(operand, 29),
                (_, true) => operand.as_str().unwrap_or_default().to_owned(),
                (_, false) => "…".to_owned(),
            };
            text += rest;
        }
        text
    }
}

impl Quoting<'_> {
    fn allows(self, value: &Value<'_>) -> bool {
        match self {
            Quoting::All => true,
            Quoting::OnlyFrom(code) => value.as_str().is_some_and(|text| code.contains(text)),
        }
    }
}
