//! Why an evaluation ends early, and the message for it.

use super::value::Value;
use super::write;
use crate::records::text::excerpt;

pub(super) type Outcome<'a, T = Value<'a>> = Result<T, Exception<'a>>;

/// An error or a jump.
pub(super) enum Exception<'a> {
    /// An error that jq has too. `try` catches it.
    Error(Box<Message<'a>>),
    /// The argument of `error`. `try` catches it.
    Raised(Box<Value<'a>>),
    /// An error that jq does not have. If `try` caught it, the result would differ from jq's.
    Fatal(Box<Message<'a>>),
    /// The expression touched the record's `key` or `value`, which is not UTF-8.
    Unreadable(&'static str),
    /// `break`, with the identity of its label.
    Break(usize),
    /// The consumer of a generator needs no more outputs.
    Stop,
}

/// A message that is formatted only if it is shown, with or without the data in it.
///
/// In the template, `%t` is the type of the next operand, `%v` its type and the start of its JSON,
/// `%j` the start of its JSON, and `%s` the text of a string.
pub(super) struct Message<'a> {
    template: &'static str,
    operands: Vec<Value<'a>>,
}

/// Which operands a message shows.
#[derive(Clone, Copy)]
pub(super) enum Quoting<'c> {
    All,
    /// Only strings that occur in this text of the expression.
    OnlyFrom(&'c str),
}

impl<'a> Exception<'a> {
    #[cold]
    pub fn error(template: &'static str, operands: &[&Value<'a>]) -> Exception<'a> {
        Exception::Error(Message::new(template, operands))
    }

    #[cold]
    pub fn fatal(template: &'static str, operands: &[&Value<'a>]) -> Exception<'a> {
        Exception::Fatal(Message::new(template, operands))
    }

    /// Returns the input of a `catch` handler, or the exception if `try` does not catch it.
    pub fn caught(self) -> Outcome<'a> {
        match self {
            Exception::Error(message) => Ok(message.format(Quoting::All).into()),
            Exception::Raised(value) => Ok(*value),
            other => Err(other),
        }
    }

    pub fn is_catchable(&self) -> bool {
        matches!(self, Exception::Error(_) | Exception::Raised(_))
    }

    /// Returns the message for a person.
    pub fn describe(&self, quoting: Quoting<'_>) -> String {
        let text = match self {
            Exception::Error(message) | Exception::Fatal(message) => message.format(quoting),
            Exception::Raised(value) if quoting.allows(value) => write::preview(value, 256),
            Exception::Raised(_) => "the expression called error".to_owned(),
            Exception::Unreadable(member) => format!("the {member} is not UTF-8"),
            Exception::Break(_) | Exception::Stop => "break without a label".to_owned(),
        };
        excerpt(text.as_bytes())
    }
}

impl<'a> Message<'a> {
    fn new(template: &'static str, operands: &[&Value<'a>]) -> Box<Message<'a>> {
        let operands = operands.iter().copied().cloned().collect();
        Box::new(Message { template, operands })
    }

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
