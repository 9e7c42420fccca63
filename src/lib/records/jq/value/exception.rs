//! Why an evaluation ends early.

use super::Value;

pub(in crate::records::jq) type Outcome<'a, T = Value<'a>> = Result<T, Exception<'a>>;
pub(in crate::records::jq) type Flow<'a> = Outcome<'a, ()>;
/// Takes the outputs of an expression.
pub(in crate::records::jq) type Emit<'e, 'a, T = Value<'a>> = &'e mut dyn FnMut(T) -> Flow<'a>;

/// An error or a jump.
pub(in crate::records::jq) enum Exception<'a> {
    /// An error that jq has too. `try` catches it.
    Error(Box<Message<'a>>),
    /// The argument of `error`. `try` catches it.
    Raised(Box<Value<'a>>),
    /// An error that jq does not have. If `try` caught it, the result would differ from jq's.
    Fatal(Box<Message<'a>>),
    /// The expression touched the record's `key` or `value`, which is not UTF-8.
    Unreadable(&'static str),
    /// A result has data that the expression is meant to hide. This is the message.
    Unmasked(Box<str>),
    /// The key of a result has such data.
    UnmaskedKey,
    /// `break`, with the identity of its label.
    Break(usize),
    /// The consumer of a generator needs no more outputs.
    Stop,
}

/// A message that is formatted only if it is shown, with or without the data in it.
///
/// In the template, `%t` is the type of the next operand, `%v` its type and the start of its JSON,
/// `%j` the start of its JSON, and `%s` the text of a string.
pub(in crate::records::jq) struct Message<'a> {
    pub template: &'static str,
    pub operands: Vec<Value<'a>>,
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

    pub fn is_catchable(&self) -> bool {
        matches!(self, Exception::Error(_) | Exception::Raised(_))
    }
}

impl<'a> Message<'a> {
    fn new(template: &'static str, operands: &[&Value<'a>]) -> Box<Message<'a>> {
        let operands = operands.iter().copied().cloned().collect();
        Box::new(Message { template, operands })
    }
}
