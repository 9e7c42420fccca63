//! A string that is borrowed from the record or the expression, or shared.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::rc::Rc;

use super::memory::Charge;

#[derive(Clone)]
pub(super) enum Text<'a> {
    Borrowed(&'a str),
    Shared(Rc<SharedText<'a>>),
}

pub(super) struct SharedText<'a> {
    text: String,
    /// The JSON string that it was decoded from, if any.
    source: Option<&'a str>,
    charge: Charge,
}

impl<'a> Text<'a> {
    pub fn decoded(text: String, json: &'a str) -> Text<'a> {
        Text::shared(text, Some(json))
    }

    fn shared(text: String, source: Option<&'a str>) -> Text<'a> {
        let charge = Charge::of(text.capacity());
        Text::Shared(Rc::new(SharedText { text, source, charge }))
    }

    /// Returns whether both are the same string of the record, not only equal ones.
    pub fn is(&self, other: &Text<'a>) -> bool {
        std::ptr::eq::<str>(self.source().unwrap_or(self), other.source().unwrap_or(other))
    }

    /// Returns the JSON string that the text was decoded from, if that has escapes.
    pub fn source(&self) -> Option<&'a str> {
        match self {
            Text::Borrowed(_) => None,
            Text::Shared(shared) => shared.source,
        }
    }

    /// Returns a part of the text, without a copy if it is borrowed.
    pub fn slice(&self, range: std::ops::Range<usize>) -> Text<'a> {
        match self {
            Text::Borrowed(text) => Text::Borrowed(&text[range]),
            Text::Shared(shared) => shared.text[range].to_owned().into(),
        }
    }

    pub fn append(mut self, suffix: &str) -> Text<'a> {
        if let Text::Shared(shared) = &mut self
            && let Some(SharedText { text, source, charge }) = Rc::get_mut(shared)
        {
            text.push_str(suffix);
            *source = None;
            charge.set(text.capacity());
            return self;
        }
        [&self, suffix].concat().into()
    }
}

impl Deref for Text<'_> {
    type Target = str;

    fn deref(&self) -> &str {
        match self {
            Text::Borrowed(text) => text,
            Text::Shared(shared) => &shared.text,
        }
    }
}

impl Borrow<str> for Text<'_> {
    fn borrow(&self) -> &str {
        self
    }
}

impl PartialEq for Text<'_> {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Text<'_> {}

impl Hash for Text<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl From<String> for Text<'_> {
    fn from(text: String) -> Self {
        Text::shared(text, None)
    }
}
