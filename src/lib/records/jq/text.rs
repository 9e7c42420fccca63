//! A string that is borrowed from the record or the expression, or shared.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::rc::Rc;

#[derive(Clone)]
pub(super) enum Text<'a> {
    Borrowed(&'a str),
    /// With the JSON string that it was decoded from, if any.
    Shared(Rc<(String, Option<&'a str>)>),
}

impl<'a> Text<'a> {
    pub fn decoded(text: String, json: &'a str) -> Text<'a> {
        Text::Shared(Rc::new((text, Some(json))))
    }

    /// Returns the JSON string that the text was decoded from, if that has escapes.
    pub fn source(&self) -> Option<&'a str> {
        match self {
            Text::Borrowed(_) => None,
            Text::Shared(shared) => shared.1,
        }
    }

    /// Returns a part of the text, without a copy if it is borrowed.
    pub fn slice(&self, range: std::ops::Range<usize>) -> Text<'a> {
        match self {
            Text::Borrowed(text) => Text::Borrowed(&text[range]),
            Text::Shared(shared) => shared.0[range].to_owned().into(),
        }
    }

    pub fn append(mut self, suffix: &str) -> Text<'a> {
        if let Text::Shared(shared) = &mut self
            && let Some((text, source)) = Rc::get_mut(shared)
        {
            text.push_str(suffix);
            *source = None;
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
            Text::Shared(shared) => &shared.0,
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
        Text::Shared(Rc::new((text, None)))
    }
}
